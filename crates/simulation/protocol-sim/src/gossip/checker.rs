//! The invariants that must hold at every moment. Their names are those in
//! `docs/internals/protocols.md`.

use crate::gossip::cluster::{GossipCluster, MemberNotification, NotificationKind};
use base::Time;
use sim_kit::Violation;
use std::collections::BTreeMap;
use std::time::Duration;
use swim::{DATAGRAM_MAX, MemberEvent, MemberLiveness, Name, SEAL_MAX};

/// A member's view of another member at the last check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct LastSeenPeerState {
    version: (u64, u32),
    state: MemberLiveness,
    is_private: bool,
}

/// Checks the members after each input.
#[derive(Debug, Default)]
pub(crate) struct Checker {
    /// For each host, how often its process has started, and the current process's view of the
    /// members.
    peer_views: BTreeMap<usize, (u32, BTreeMap<Name, LastSeenPeerState>)>,
    /// The highest generation and incarnation that each member has announced for itself.
    announced_versions: BTreeMap<Name, (u64, u32)>,
    /// How often each broadcast was received, by host, start count and payload.
    broadcast_receipts: BTreeMap<(usize, u32, Vec<u8>), u32>,
    /// For each host, the time until which a fault affected the host or its network.
    faulty_until: BTreeMap<usize, Time>,
    /// Whether members forget departed members in this run. If so, a member may later learn of a
    /// forgotten member again.
    pub(crate) forgets_departed: bool,
    pub(crate) violation: Option<Violation>,
}

/// A member that no fault has affected for this long must not be declared dead. The value exceeds
/// 15 s, the longest time for which a stalled process is suspected.
const FAULT_RECOVERY_TIME: Duration = Duration::from_secs(20);

impl Checker {
    /// Records that a fault affects a host until this time.
    pub(crate) fn record_fault(&mut self, host: usize, until: Time) {
        let known = self.faulty_until.entry(host).or_default();
        *known = until.max(*known);
    }

    fn is_fault_free(&self, now: Time, host: usize) -> bool {
        self.faulty_until.get(&host).is_none_or(|until| now.since(*until) > FAULT_RECOVERY_TIME)
    }

    /// Records a violation, unless there is an earlier one.
    pub(crate) fn record_violation(&mut self, rule: &'static str, what: String) {
        self.violation.get_or_insert(Violation::new(rule, what));
    }

    /// Checks all members that have had an input.
    pub(crate) fn check_members_with_input(&mut self, cluster: &mut GossipCluster) {
        let mut touched = cluster.members_with_input.as_mut().map_or_default(std::mem::take);
        touched.sort();
        touched.dedup();
        for host in touched {
            self.check_member(cluster, host);
        }
        if cluster.traffic.largest > DATAGRAM_MAX - SEAL_MAX {
            self.record_violation("G6", format!("a datagram of {} bytes", cluster.traffic.largest));
        }
        for said in std::mem::take(&mut cluster.notifications) {
            self.check_notification(cluster, &said);
        }
    }

    fn check_member(&mut self, cluster: &GossipCluster, host: usize) {
        let Some(swim) = &cluster.hosts[host].swim else { return };
        let (me, life) = (swim.me(), cluster.hosts[host].start_count);
        let own = self.announced_versions.entry(me.name.clone()).or_default();
        *own = (*own).max((me.generation, me.incarnation));
        if swim.local_health() > 8 {
            self.record_violation("G7", format!("health {}", swim.local_health()));
        }
        let before = self.peer_views.remove(&host).filter(|(known, _)| *known == life);
        let before = before.map_or_default(|(_, views)| views);
        let mut views = BTreeMap::new();
        for seen in swim.members() {
            let version = (seen.record.generation, seen.record.incarnation);
            let view =
                LastSeenPeerState { version, state: seen.state, is_private: seen.is_private };
            let name = &seen.record.name;
            let before = before
                .get(name)
                .filter(|b| b.state != MemberLiveness::Left || !self.forgets_departed);
            if let Some(before) = before.filter(|before| is_regression(before, &view)) {
                let what = format!("{} had {before:?} for {name}", me.name);
                self.record_violation("G1", format!("{what}, and now {view:?}"));
            }
            if self.announced_versions.get(name).is_none_or(|own| *own < version) {
                self.record_violation("G2", format!("{} knows {name} in {version:?}", me.name));
            }
            views.insert(name.clone(), view);
        }
        for (name, before) in before.iter().filter(|(name, _)| !views.contains_key(*name)) {
            if before.state.is_living() {
                self.record_violation("G1", format!("{} has forgotten {name}", me.name));
            }
        }
        self.peer_views.insert(host, (life, views));
    }

    fn check_notification(&mut self, cluster: &GossipCluster, said: &MemberNotification) {
        match &said.what {
            NotificationKind::Event(MemberEvent::Failed(name)) => {
                let subject = cluster.hosts.iter().position(|host| *host.name == **name);
                let lives = subject.is_some_and(|subject| {
                    cluster.hosts[subject].is_running() && self.is_fault_free(said.at, subject)
                });
                if lives && self.is_fault_free(said.at, said.by) {
                    self.record_violation("G3", format!("{} declared {name} dead", said.by));
                }
            }
            NotificationKind::BroadcastReceived(bytes) => {
                let key = (said.by, cluster.hosts[said.by].start_count, bytes.to_vec());
                let times = self.broadcast_receipts.entry(key).or_default();
                *times += 1;
                if *times > 1 {
                    self.record_violation(
                        "a broadcast arrives once",
                        format!("{} has received {bytes:?} again", said.by),
                    );
                }
            }
            NotificationKind::Event(_)
            | NotificationKind::Gone
            | NotificationKind::Answered(..) => {}
        }
    }

    /// How many members have received a broadcast.
    pub(crate) fn broadcast_receiver_count(&self, rumour: &[u8]) -> usize {
        self.broadcast_receipts.keys().filter(|(_, _, bytes)| bytes == rumour).count()
    }
}

/// Whether a member's new view of a peer is older than its previous view. It does not count as
/// older if the member retracts a conclusion that it reached while it was isolated.
fn is_regression(before: &LastSeenPeerState, after: &LastSeenPeerState) -> bool {
    let is_free = before.is_private && before.version == after.version;
    !is_free && (after.version, after.state) < (before.version, before.state)
}
