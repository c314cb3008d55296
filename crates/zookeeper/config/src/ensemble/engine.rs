//! Selects the engine of an ensemble and reports the settings that the engine does not support.

use broadcast::{BootstrapPolicy, EngineKind, LogFormat};
use wire::quorum::Membership;

use super::udp;
use crate::model::EngineSettings;
use crate::settings::ResolvedSettings;

/// Returns the configured engine. Warns about keys that have no effect with this engine. `group.N`
/// lines are an error if the engine supports only majority quorums.
pub(super) fn build_engine(
    settings: &mut ResolvedSettings,
    committed: &Membership,
) -> EngineSettings {
    let kind = configured_engine(settings);
    let capabilities = kind.capabilities();
    let has_journal = capabilities.store == LogFormat::Journal;
    let own = [
        (has_journal, &["quorate.cluster", "quorate.hostsFile", "quorate.join"][..]),
        (capabilities.has_leases, &["quorate.leaseDriftPercent"]),
        (capabilities.has_choice, &[WRITE_QUORUM, "quorate.paxos.priority"]),
        (capabilities.has_datagrams, udp::KEYS),
    ];
    for key in own.iter().filter(|(is_known, _)| !is_known).flat_map(|(_, keys)| *keys) {
        settings.warn_of_no_effect(key, &format!("engine is {kind}"));
    }
    let zookeepers = [(capabilities.is_zookeepers, OF_ZAB), (!has_journal, OF_TXN_LOGS)];
    for (key, why) in zookeepers.iter().filter(|(is_known, _)| !is_known).flat_map(|(_, k)| *k) {
        settings.warn_of_no_effect(key, &why.replace("{}", capabilities.title));
    }
    if !capabilities.has_oracle {
        let wrong = format!("{} has no oracle: it always needs a majority", capabilities.title);
        settings.reject_key("oraclePath", &wrong, "omit the key");
    }
    if committed.has_groups() && !capabilities.has_groups {
        let wrong =
            format!("{} uses majority quorums, but groups are configured", capabilities.title);
        let with_groups = EngineKind::ALL.into_iter().filter(|k| k.capabilities().has_groups);
        let names: Vec<&str> = with_groups.map(EngineKind::name).collect();
        settings.reject_key(
            "engine",
            &wrong,
            &format!("{}, or no group.G and weight.N", names.join(", ")),
        );
    }
    let write_quorum =
        if capabilities.has_choice { write_quorum(settings, committed) } else { None };
    let priority = settings.int_if_set("quorate.paxos.priority").unwrap_or(0);
    let drift = settings.int_if_set("quorate.leaseDriftPercent");
    let lease_drift_percent = drift.and_then(|percent| percent.try_into().ok());
    let bootstrap =
        settings.text("quorate.bootstrap").and_then(|name| BootstrapPolicy::from_name(&name));
    EngineSettings {
        kind,
        bootstrap: bootstrap.unwrap_or_default(),
        cluster: settings.text("quorate.cluster").unwrap_or_default(),
        joins: has_journal && settings.bool("quorate.join"),
        lease_drift_percent: lease_drift_percent.filter(|_| capabilities.has_leases),
        write_quorum,
        priority: priority.try_into().unwrap_or(0),
        udp: if capabilities.has_datagrams {
            udp::read_udp_transport(settings, committed)
        } else {
            None
        },
    }
}

/// Returns the write quorum size. A size above the number of voters is normally an error. But if
/// the ensemble has been reconfigured, voters may have been removed. The server then starts with a
/// warning, and a write needs all voters.
fn write_quorum(settings: &mut ResolvedSettings, committed: &Membership) -> Option<u16> {
    let wanted = settings.int_if_set(WRITE_QUORUM)?;
    let voters = committed.voters().count();
    let size = u16::try_from(wanted).ok().filter(|size| usize::from(*size) <= voters);
    if size.is_some() {
        return size;
    }
    let wrong = format!("there are {voters} voters");
    if committed.version() > 0 {
        let text = format!("{WRITE_QUORUM}: {wrong}, so all of them must accept each write");
        settings.warn_key(WRITE_QUORUM, text);
        return u16::try_from(voters).ok();
    }
    settings.reject_key(WRITE_QUORUM, &wrong, &format!("1 to {voters}"));
    None
}

const WRITE_QUORUM: &str = "quorate.paxos.writeQuorum";
/// Keys that apply only to ZAB. If another engine is used, such a key causes a warning with the
/// reason listed here. In a reason, `{}` is replaced by the engine's name. `syncLimit` is not
/// listed, because every ensemble's file has it.
const OF_ZAB: &[(&str, &str)] = &[
    ("observerMasterPort", "with {} observers replicate from the leader"),
    ("fastleader.minNotificationInterval", OWN_ELECTION_REASON),
    ("fastleader.maxNotificationInterval", OWN_ELECTION_REASON),
    ("leader.maxTimeToWaitForEpoch", OWN_ELECTION_REASON),
    ("leader.maxConcurrentSnapSyncs", LEARNER_SYNC_REASON),
    ("leader.maxConcurrentDiffSyncs", LEARNER_SYNC_REASON),
    ("snapshotSizeFactor", LEARNER_SYNC_REASON),
    ("forceSnapshotSync", LEARNER_SYNC_REASON),
];
/// Keys that apply only to ZooKeeper's transaction log format.
const OF_TXN_LOGS: &[(&str, &str)] = &[
    ("preAllocSize", OWN_JOURNAL_REASON),
    ("txnLogSizeLimitInKb", OWN_JOURNAL_REASON),
    ("forceSync", OWN_JOURNAL_REASON),
];
const OWN_ELECTION_REASON: &str = "{} has its own election protocol";
const LEARNER_SYNC_REASON: &str =
    "a {} leader sends the log entries that it has in memory, or else a snapshot";
const OWN_JOURNAL_REASON: &str =
    "{} has its own journal, in segments of 64 MiB, and always syncs it";

/// Rejects any engine other than the default on a standalone server.
pub(super) fn reject_engine_if_standalone(settings: &mut ResolvedSettings) {
    let default = EngineKind::ALL[0];
    if configured_engine(settings) != default {
        let allowed = format!(
            "{default}, or the servers of an ensemble (a single one with standaloneEnabled=false)"
        );
        settings.reject_key("engine", "this server is standalone", &allowed);
    }
}

/// Returns the engine named in the file, or the default if the name is invalid (which was already
/// reported).
fn configured_engine(settings: &ResolvedSettings) -> EngineKind {
    let named = settings.text("engine").and_then(|name| EngineKind::from_name(&name));
    named.unwrap_or(EngineKind::ALL[0])
}
