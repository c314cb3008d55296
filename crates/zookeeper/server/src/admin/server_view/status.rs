//! The data for `qsts` and `qwch`. The console polls `qsts`, so the cost of `qsts` must not grow
//! with the number of znodes, connections or open files.

use super::ServerView;
use crate::process::sync::lock;
use base::{NodeId, SessionId};
use member_status::{MemberStatus, ServerDataSource, ServerMode, WatchListEntry};
use node::PeerState;
use std::sync::atomic::Ordering;
use storage::Disk;
use totem::replica::UdpPath;

impl ServerView {
    pub(super) fn own_status(&self) -> MemberStatus {
        let (server, sizes) = (self.server_summary(), self.directory_sizes());
        let dirs = self.service.settings.dirs();
        let dirs = [dirs.snapshots(), dirs.logs()];
        let free = dirs.iter().map(|dir| storage::StdDisk.free_space(dir));
        let is_shared = dirs[0] == dirs[1];
        let ephemerals = self.service.shared.tree().ephemerals_count();
        let watches = lock(&self.service.shared.watches).count();
        let status = self.add_ensemble_status(MemberStatus {
            version: server.version,
            role: self.mode.map(|mode| mode.name().to_owned()),
            zxid: server.zxid.to_string(),
            requests: server.traffic.packets_received,
            latency: (server.traffic.latency.count(), server.traffic.latency.sum()),
            connections: server.connections as u64,
            outstanding: server.outstanding,
            znodes: server.node_count,
            ephemerals: Some(ephemerals as u64),
            watches: Some(watches as u64),
            disk_used_bytes: Some(sizes.data + if is_shared { 0 } else { sizes.log }),
            disk_free_bytes: free.min().filter(|free| *free != u64::MAX),
            certificate_expiry: self.certificate_expiries().into_iter().flatten().min(),
            alarms: self.service.published.alarms.raised(),
            ..MemberStatus::default()
        });
        // The admin server responds until the process exits, but a quorum must not rely on it.
        match self.service.is_stopping() {
            true => MemberStatus { role: None, cause: Some("is stopping".to_owned()), ..status },
            false => status,
        }
    }

    fn add_ensemble_status(&self, own: MemberStatus) -> MemberStatus {
        let (Some(ensemble), Some(role_status)) = (&self.config().ensemble, &self.role_status)
        else {
            return own;
        };
        let (status, relations) = (&role_status.status, role_status.relations.as_ref());
        let elections = lock(&self.service.published.elections).clone();
        let id = |node: &NodeId| node.0.cast_signed();
        // With `leaderServes=no` a leader has no `mode`, because it serves no clients. That does
        // not mean that the ensemble has lost its quorum.
        let leads = status.serving && status.role == PeerState::Leading;
        let links =
            self.service.prober.poll_results(id(&ensemble.me), ensemble.engine.kind, status);
        let details = &role_status.details;
        let unreachable = |path| {
            details.broken_udp_paths.iter().filter(|it| it.1 == path).map(|it| id(&it.0)).collect()
        };
        MemberStatus {
            server_lines: details.server_lines.as_ref().map(ToString::to_string),
            former_server_lines: lock(&self.service.published.former_server_lines).clone(),
            is_reconfig_enabled: self.config().features.reconfig,
            is_empty: !details.has_data,
            awaits_init: !details.has_data
                && role_status.ensemble_id_hex().is_none()
                && ensemble.engine.bootstrap == config::BootstrapPolicy::Never
                && !self.service.published.is_initialized.load(Ordering::Relaxed),
            udp_unreachable: unreachable(UdpPath::Unicast),
            multicast_unreachable: unreachable(UdpPath::Multicast),
            id: Some(id(&ensemble.me)),
            instance: Some(format!("{:016x}", self.service.instance)),
            links: Some(links),
            engine: Some(ensemble.engine.kind.name().to_owned()),
            identity: role_status.ensemble_id_hex(),
            role: if leads { Some(ServerMode::Leader.name().to_owned()) } else { own.role },
            phase: Some(role_status.peer_state()),
            is_vote_suspended: relations.is_some_and(|relations| !relations.votes),
            missing_voters: elections.missing.iter().map(id).collect(),
            refusals: if status.serving { Vec::new() } else { elections.refusals.to_status() },
            cause: elections.interruption.map(|(_, cause)| cause),
            membership: Some(status.configuration.to_string()),
            write_quorum: ensemble.engine.write_quorum,
            synced: leads
                .then(|| status.followers.iter().chain(&status.observers).map(id).collect()),
            differing_settings: role_status.differing_settings().unwrap_or_default(),
            elections: elections.recent.into(),
            transfers: lock(&self.service.published.transfers).clone(),
            received_snapshot_bytes: *lock(&self.service.published.received_snapshot_bytes),
            ..own
        }
    }

    /// When the certificates of the client port and of the quorum ports expire.
    pub(super) fn certificate_expiries(&self) -> [Option<i64>; 2] {
        let client = self.service.handshakes.as_ref().map(|it| &it.tls);
        let quorum = self.service.peer_tls.as_ref().map(|it| &it.server);
        [client, quorum].map(|server| Some(server?.expiry()?.not_after))
    }

    pub(super) fn session_watches(&self, session: SessionId) -> Vec<WatchListEntry> {
        let connection = self.service.shared.table.all().iter().find_map(|entry| {
            let connection = &entry.lock().connection;
            (connection.session() == session).then(|| connection.id())
        });
        let Some(connection) = connection else { return Vec::new() };
        let watch = |(path, kind): (&str, &str)| WatchListEntry {
            path: path.to_owned(),
            kind: kind.to_owned(),
        };
        lock(&self.service.shared.watches)
            .of_connection(connection, WATCHES_MAX)
            .take(WATCHES_MAX)
            .map(watch)
            .collect()
    }
}

/// The maximum number of watches listed for one session. It is limited because writes are blocked
/// while the watches are copied.
const WATCHES_MAX: usize = 1_001;

#[cfg(test)]
mod tests {
    use super::ServerView;
    use crate::server;
    use std::sync::atomic::Ordering;

    #[test]
    fn a_server_that_is_stopping_reports_no_role() {
        let runtime = crate::process::build_worker_runtime().unwrap();
        let state = server::build_test_service(std::slice::from_ref(&runtime));
        assert!(ServerView::of(&state).own_status().role.is_some());
        state.stopping.store(true, Ordering::Relaxed);
        assert_eq!(ServerView::of(&state).own_status().role, None);
    }
}
