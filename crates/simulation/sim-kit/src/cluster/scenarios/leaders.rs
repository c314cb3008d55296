//! The tests of engines that have one leader at a time: Raft and Paxos.

use crate::cluster::{Cluster, ClusterHarness, ClusterProtocol, ms};
use base::{Lsn, NodeId};
use broadcast::{Input, ReadLevel, RejectionReason, ServingRole, UndeliveredOutcome};
use replication::{LeaseConfig, MeshEngine, ReplicationLimits};

/// What these tests need of an engine beyond [`ClusterProtocol`].
pub trait LeaderProtocol: ClusterProtocol<Engine: MeshEngine> {
    /// The limits with which members start.
    fn limits_mut(&mut self) -> &mut ReplicationLimits;

    /// Makes the members start with leases.
    fn set_lease(&mut self, lease: LeaseConfig);

    /// Whether the engine leads, and `node` is responsive, has caught up and may vote.
    fn is_synced(engine: &Self::Engine, node: NodeId) -> bool;

    /// The index or slot at which the engine's log ends.
    fn log_end(engine: &Self::Engine) -> u64;
}

/// Waits until a member other than member 1 is primary, and returns that member.
pub fn successor_of_1<P: ClusterProtocol>(cluster: &mut Cluster<P>) -> u64 {
    cluster.run_until("another one leads", |cluster| cluster.primary().is_some_and(|id| id != 1));
    cluster.primary().expect("it was seen")
}

/// The voters in force at a member.
pub fn voters<P: LeaderProtocol>(cluster: &Cluster<P>, id: u64) -> Vec<u64> {
    cluster.members[&id].engine.members_in_force().voters().map(|node| node.0).collect()
}

/// A cluster led by member 1, with one committed item and a lease of 800 ms: the election timeout
/// is 1000 ms, and clocks may drift by 25 %.
#[must_use]
pub fn led_by_1_with_leases<P: LeaderProtocol>() -> Cluster<P> {
    let lease = LeaseConfig { drift_percent: 25 };
    let mut cluster = Cluster::led_by_1_with(3, |setup: &mut P| setup.set_lease(lease));
    cluster.propose(1, &["a"]);
    cluster.advance_time(ms(300));
    cluster
}

/// An isolated leader answers reads while its lease lasts, which ends before its leadership does.
pub fn lease_answers_until_it_expires<P: LeaderProtocol>() {
    let mut cluster = led_by_1_with_leases::<P>();
    cluster.isolate(1);
    let read = cluster.read(1, ReadLevel::Linearizable);
    assert_eq!(cluster.read_position(1, read), Some(1), "at once");
    cluster.advance_time(ms(810));
    assert_eq!(cluster.primary(), Some(1));
    let read = cluster.read(1, ReadLevel::Linearizable);
    assert_eq!(cluster.read_position(1, read), None, "the lease has expired");
}

/// Reads at a leader whose clock has stopped while another member has committed an item.
///
/// # Panics
/// Always, because the cluster detects the stale read.
pub fn read_with_a_stopped_clock<P: LeaderProtocol>() {
    let mut cluster = led_by_1_with_leases::<P>();
    let paused_at = cluster.now;
    cluster.isolate(1);
    cluster.pause(1);
    let leader = successor_of_1(&mut cluster);
    cluster.propose(leader, &["b"]);
    assert_eq!(cluster.applied_items(leader), ["a", "b"]);
    cluster.resume(1);
    cluster.now = paused_at;
    cluster.request_read(1, ReadLevel::Linearizable);
}

/// A paused follower does not count as synced until it resumes.
pub fn paused_follower_is_not_synced<P: LeaderProtocol>() {
    let mut cluster = Cluster::<P>::led_by_1(3);
    cluster.propose(1, &["a"]);
    let is_synced = |cluster: &Cluster<P>| P::is_synced(&cluster.members[&1].engine, NodeId(3));
    assert!(is_synced(&cluster));
    cluster.pause(3);
    cluster.advance_time(ms(1_200));
    assert!(!is_synced(&cluster));
    cluster.resume(3);
    cluster.run_until("it is synced again", is_synced);
}

/// Starts member 3, and checks that it follows but counts for no commit and no read. Member 1 leads
/// and has committed `a`, member 2 is paused, and member 3 has lost its disk.
pub fn lost_member_does_not_count<P: LeaderProtocol>(cluster: &mut Cluster<P>) {
    cluster.start(3);
    cluster.advance_time(ms(400));
    cluster.propose(1, &["b"]);
    let read = cluster.read(1, ReadLevel::Linearizable);
    cluster.advance_time(ms(200));
    let (leader, lost) = (&cluster.members[&1], &cluster.members[&3]);
    assert_eq!(P::log_end(&lost.engine), P::log_end(&leader.engine), "it follows");
    assert_eq!(cluster.applied_items(1), ["a"]);
    assert_eq!(cluster.read_position(1, read), None);
    assert!(!lost.engine.membership_status().votes && cluster.disks[&3].is_lost());
    assert_eq!(lost.view, ServingRole::WithoutQuorum);
    assert!(!P::is_synced(&leader.engine, NodeId(3)));
}

/// An ensemble that is restarted as a whole keeps its items, and accepts more.
pub fn restart_of_all_members_loses_nothing<P: LeaderProtocol>() {
    let mut cluster = Cluster::<P>::with_voters(3);
    let leader = cluster.wait_for_agreed_primary();
    cluster.propose(leader, &["a", "b"]);
    (1..=3).for_each(|id| cluster.restart(id));
    assert!(cluster.applied_items(1).is_empty(), "the commit position is not known yet");
    let leader = cluster.wait_for_agreed_primary();
    cluster.advance_time(ms(500));
    cluster.assert_all_applied(&["a", "b"]);
    cluster.propose(leader, &["c"]);
    cluster.assert_all_applied(&["a", "b", "c"]);
}

/// A restarted member leads only once the records of its new run are durable.
pub fn completions_of_an_earlier_run_mean_nothing<P: LeaderProtocol>() {
    let mut cluster = Cluster::<P>::with_voters(1);
    cluster.wait_for_agreed_primary();
    cluster.restart(1);
    cluster.suspend_syncs(1);
    cluster.feed_input(1, Input::Durable { upto: Lsn(0) });
    cluster.advance_time(ms(5_000));
    assert_eq!(cluster.primary(), None, "its own vote or promise is not durable in this run");
    cluster.resume_syncs(1);
    cluster.wait_for_agreed_primary();
}

/// A leader refuses a reconfiguration while another one is in progress.
pub fn one_reconfiguration_at_a_time<P: LeaderProtocol>() {
    let mut cluster = Cluster::<P>::led_by_1(3);
    [2, 3].into_iter().for_each(|id| cluster.suspend_syncs(id));
    cluster.propose(1, &["members 1,2 "]);
    assert!(!P::may_reconfigure(&cluster.members[&1].engine));
    let second = cluster.propose(1, &["members 1,3 "])[0];
    let refused = Some(Some(UndeliveredOutcome::Rejected(RejectionReason::Reconfiguring)));
    assert_eq!(cluster.proposal_outcome(1, second), refused);
    [2, 3].into_iter().for_each(|id| cluster.resume_syncs(id));
    cluster.advance_time(ms(500));
    assert_eq!(voters(&cluster, 1), [1, 2]);
    assert!(P::may_reconfigure(&cluster.members[&1].engine));
}

/// One snapshot is enough for a member to catch up, even with the smallest window and retention.
pub fn one_snapshot_is_enough<P: LeaderProtocol>() {
    let mut cluster = Cluster::<P>::empty(&[1, 2, 3], &[]);
    let limits = cluster.setup.limits_mut();
    (limits.recent_entries, limits.recent_bytes, limits.append_size_max) = (1, 1, 100);
    (limits.inflight_max, limits.inflight_bytes_max) = (1, 100);
    super::catches_up_with_one_snapshot(cluster);
}
