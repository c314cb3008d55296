//! Methods through which a host queries or calls the member's engine directly, without passing an
//! input.

use super::Member;
use crate::contract::Output;
use crate::shared::SharedTreeAccess;
use base::{NodeId, Time, Zxid};
use broadcast::{LinkId, OrderingMode};
use trace::view::{LogEntryDescription, SummarizeItem};
use wire::quorum::{Membership, PeerStatus};

impl<S: SharedTreeAccess> Member<S> {
    /// The member's role and progress in its ensemble; `None` on a standalone server.
    #[must_use]
    pub fn status(&self) -> Option<PeerStatus> {
        let status = self.engine.status()?;
        Some(PeerStatus { serving: status.serving && !self.is_disk_behind(), ..status })
    }

    /// The member's role in its engine's own terms; `None` on a standalone server.
    #[must_use]
    pub fn role_view(&self) -> Option<trace::view::RoleDescription> {
        self.engine.view()
    }

    /// The last `count` entries of the log, with their indexes and terms; `None` unless the engine
    /// is Raft or Multi-Paxos.
    #[must_use]
    pub fn log_view(&self, count: u64, summary: SummarizeItem) -> Option<Vec<LogEntryDescription>> {
        self.engine.log_view(count, summary)
    }

    /// The members of this member's ring; `None` unless the engine is Totem.
    #[must_use]
    pub fn ring_members(&self) -> Option<Vec<NodeId>> {
        Some(self.engine.replica()?.status().members)
    }

    /// With Totem over UDP, the paths on which this member's datagrams do not reach a peer.
    pub fn broken_udp_paths(&self) -> Vec<(NodeId, totem::replica::UdpPath)> {
        self.engine.replica().map_or_default(|it| it.broken_udp_paths().collect())
    }

    /// With Totem, the last configuration in the log, which may not be committed yet.
    pub fn ring_configuration(&self) -> Option<replication::Configuration> {
        Some(self.engine.replica()?.status().configuration)
    }

    /// Whether the engine is Totem, and is forming a new ring.
    #[must_use]
    pub fn is_ring_broken(&self) -> bool {
        self.engine.replica().is_some_and(|replica| !replica.is_ring_operational())
    }

    /// Whether the engine is Totem, and stays out of the ring because of a slow disk.
    #[must_use]
    pub fn is_withdrawn_for_slow_disk(&self) -> bool {
        self.engine.replica().is_some_and(|replica| replica.is_withdrawn_for_slow_disk())
    }

    /// When a heartbeat last arrived from the leader or, on a leader, from a follower. Zero if
    /// there was none, or if the engine has no leader.
    #[must_use]
    pub fn last_heartbeat(&self) -> Time {
        if self.write_path.has_primary() { self.last_heartbeat } else { Time::ZERO }
    }

    /// The member's ensemble identity, and the settings in which it differs from other members.
    /// `None` on a standalone server.
    #[must_use]
    pub fn membership_status(&self) -> Option<replication::MembershipStatus> {
        self.engine.relations()
    }

    /// The members by which Raft, Paxos or Totem counts quorums.
    #[must_use]
    pub fn logged_members(&self) -> Option<&replication::Configuration> {
        self.engine.logged_members()
    }

    /// Passes the member the contents of its configuration file, for comparison with the other
    /// members' files: the server lines, and settings as `name=value`. Call it right after the
    /// start.
    pub fn set_config_file(
        &mut self,
        now: Time,
        members: &Membership,
        settings: Vec<String>,
        out: &mut Vec<Output>,
    ) {
        self.engine.set_file(members, settings, &mut self.engine_out);
        self.exchange_until_idle(now, out);
        self.take_events(out);
    }

    /// Sets when this member founds an ensemble if it has no data. Call it right after the start,
    /// and whenever the value changes.
    pub fn set_bootstrap(
        &mut self,
        now: Time,
        bootstrap: broadcast::BootstrapPolicy,
        out: &mut Vec<Output>,
    ) {
        self.engine.set_bootstrap(now, bootstrap, &mut self.engine_out);
        self.exchange_until_idle(now, out);
        self.take_events(out);
    }

    /// The version of the committed configuration; `None` on a standalone server.
    #[must_use]
    pub fn configuration_version(&self) -> Option<i64> {
        Some(self.engine.configuration()?.version())
    }

    /// The last committed position that this member knows of; `None` on a standalone server.
    #[must_use]
    pub fn committed(&self) -> Option<Zxid> {
        self.engine.committed()
    }

    /// The learner on a connection and the last proposal that it acknowledged, or `None` if the
    /// peer is not one of this member's learners.
    #[must_use]
    pub fn learner_on_link(&self, link: LinkId) -> Option<(NodeId, Zxid)> {
        self.engine.learner(link)
    }

    /// The member on a link, if this member may send it a snapshot or entries.
    #[must_use]
    pub fn peer_on_link(&self, link: LinkId) -> Option<NodeId> {
        self.engine.peer(link)
    }

    /// The member that should lead if this leader stops. `None` if this member does not lead, or
    /// its engine cannot transfer leadership.
    #[must_use]
    pub fn successor(&self) -> Option<NodeId> {
        self.engine.successor()
    }

    /// Whether the last reconfiguration is complete, so that only the new members vote. Until then
    /// the old members are needed as well.
    pub fn is_reconfig_complete(&self) -> bool {
        self.engine.has_reconfigured()
    }

    /// The metrics of the Totem ring, or `None` with another engine.
    pub fn ring_metrics(&self) -> Option<totem::RingMetrics> {
        self.engine.ring()
    }

    /// Whether this member's log holds transactions or requests.
    pub fn order(&self) -> OrderingMode {
        self.engine.order()
    }

    /// Whether one member prepares all writes. Otherwise the members pass a token, and the whole
    /// ring waits while the member that holds it is busy.
    pub fn has_primary(&self) -> bool {
        self.write_path.has_primary()
    }

    /// The byte offset of the time in the items of [`Member::for_each_logged_item`]. A transaction
    /// has the primary's time, and a request that of the member that received it from the client.
    pub fn entry_time_offset(&self) -> usize {
        self.write_path.entry_time_offset()
    }

    /// Calls `take` with the zxid and the bytes of each transaction or request that an output
    /// writes to the log.
    pub fn for_each_logged_item(&self, output: &Output, mut take: impl FnMut(Zxid, &[u8])) {
        if let Output::Append { at, record, .. } = output {
            take(*at, record);
        } else if let Output::Slot { slot, .. } = output {
            self.engine.each_item(slot, &mut take);
        }
    }
}
