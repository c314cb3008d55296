//! Builds the ZAB configuration.

use crate::settings::{Settings, to_usize};
use config::EnsembleConfig;
use zab::{Config, DiskLogSyncLimit, ZabLimits};

pub(super) fn config(settings: &Settings, ensemble: &EnsembleConfig) -> Config {
    Config {
        me: ensemble.me,
        committed: ensemble.committed.clone(),
        last_seen: ensemble.last_seen.clone(),
        reconfig: settings.config.features.reconfig,
        multi_address: ensemble.rules.multi_address,
        listen_on_all: ensemble.listen_on_all_addresses,
        observer_port: ensemble.observer_port,
        limits: limits(settings, ensemble),
    }
}

fn limits(settings: &Settings, ensemble: &EnsembleConfig) -> ZabLimits {
    let (times, storage) = (&ensemble.times, &settings.config.storage);
    let read_log = match ensemble.log_per_snapshot {
        Some(_) => DiskLogSyncLimit::Host,
        None => DiskLogSyncLimit::Never,
    };
    // A packet must be large enough for a proposal of the largest stored record, and also for the
    // largest client request.
    let packet_size_max = settings.keeper.field_size_max.saturating_add(PACKET_EXTRA_BYTES);
    ZabLimits {
        tick: settings.config.sessions.tick,
        init: times.init_ticks,
        sync: times.sync_ticks,
        notify_min: times.notify_min,
        notify_max: times.notify_max,
        connect_retry: times.learner_connect_retry,
        opening: times.election_handshake,
        recent_entries: to_usize(storage.commit_log_txns),
        recent_bytes: settings.recent_log_bytes(),
        packet_size_max,
        force_snapshot: ensemble.force_snapshot,
        read_log,
        snapshots_max: to_usize(ensemble.snapshot_syncs_max),
        differences_max: to_usize(ensemble.difference_syncs_max),
        disloyal_wait: times.epoch_wait_after_revote,
        ..ZabLimits::default()
    }
}

/// How much larger a packet can be than the record in it: headers, and the ids of a client.
const PACKET_EXTRA_BYTES: usize = 64 * 1024;

#[cfg(test)]
mod tests {
    use super::DiskLogSyncLimit;
    use crate::settings::Settings;
    use config::ConfigSources;
    use std::time::Duration;

    fn zab_config(settings: &Settings) -> zab::Config {
        super::config(settings, settings.config.ensemble.as_ref().expect("an ensemble"))
    }

    fn settings(lines: &str, id: u64) -> Settings {
        let text = format!(
            "dataDir=/d\nclientPort=2181\ntickTime=2000\ninitLimit=7\nsyncLimit=3\n\
             server.1=a:1:2\nserver.2=b:3:4|c:3:5\nserver.258=d:1:2\n{lines}"
        );
        let sources = ConfigSources::new().file("zoo.cfg", text.as_bytes()).my_id(id);
        let loaded = sources.option("multiAddress.enabled", "true").config();
        Settings::new(loaded.expect("the file is valid").config, String::new())
    }

    #[test]
    fn engine_config_reflects_the_file() {
        let settings =
            settings("commitLogCount=700\nreconfigEnabled=true\nquorumListenOnAllIPs=true", 258);
        assert_eq!(settings.keeper.server_id, 2);
        let zab = zab_config(&settings);
        assert_eq!((zab.me.0, zab.committed.servers().len(), zab.last_seen), (258, 3, None));
        assert!(
            zab.reconfig && zab.multi_address && zab.listen_on_all && !zab.limits.force_snapshot
        );
        assert_eq!(zab.limits.init_time(), Duration::from_secs(14));
        assert_eq!(zab.limits.sync_time(), Duration::from_secs(6));
        assert_eq!(zab.limits.recent_entries, 700);
        assert_eq!(zab.limits.read_log, DiskLogSyncLimit::Host);
        let never = zab_config(&self::settings("snapshotSizeFactor=-1", 1));
        assert_eq!(never.limits.read_log, DiskLogSyncLimit::Never);
    }
}
