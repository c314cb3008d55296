//! Tests that several engines must pass in the same way. Each function panics if its test fails.

mod codec;
pub mod leaders;

pub use codec::check_codec;

use super::chaos::{self, RandomRun};
use super::{Cluster, ClusterHarness, ClusterProtocol, ms, text_item};
use base::{NodeId, Zxid};
use broadcast::{Input, LinkId, LogBase, ReadLevel, ServingRole};
use bytes::Bytes;
use replication::{EngineMessage, HandshakeGreeting};
use trace::RefusalReason;

/// Checks that the third member catches up with a single snapshot, although the other two keep
/// writing while it stores that snapshot. `cluster` must have three voters that are not running
/// yet. They must be configured to keep few entries and bytes in memory.
pub fn catches_up_with_one_snapshot<P: ClusterProtocol>(mut cluster: Cluster<P>) {
    write_during_a_transfer(&mut cluster);
    cluster.resume_syncs(3);
    cluster.wait_for_agreed_primary();
    cluster.advance_time(ms(500));
    cluster.assert_all_applied(&["a"; 40]);
    assert_eq!(cluster.installed_snapshot_count(), 1);
}

/// Writes 20 items before the third member starts, and 20 while it receives its snapshot. Its
/// disk stays held.
pub fn write_during_a_transfer<P: ClusterProtocol>(cluster: &mut Cluster<P>) {
    (1..=2).for_each(|id| cluster.start(id));
    let write = |cluster: &mut Cluster<P>| {
        let primary = cluster.wait_for_primary();
        (0..20).for_each(|_| drop(cluster.propose(primary, &["a"])));
    };
    cluster.wait_for_agreed_primary();
    write(cluster);
    cluster.start(3);
    cluster.suspend_syncs(3);
    while cluster.members[&3].host.fetching.is_none() {
        assert!(cluster.now.as_millis() < 60_000, "no snapshot arrives");
        cluster.sync_disk(3, 1);
        cluster.advance_time(ms(1));
    }
    write(cluster);
    assert_eq!((cluster.applied_order().len(), cluster.installed_snapshot_count()), (40, 0));
}

/// Checks that random runs keep all invariants, converge, and do enough work to be meaningful.
pub fn check_random_runs<P: ClusterProtocol>(name: &str) {
    if let Some(coverage) = chaos::run_seeds::<P>(name, 150) {
        assert!(coverage.applied > 1000 && coverage.led > 300, "the run has too little activity");
        assert!(coverage.reads > 300 && coverage.states > 25, "the run has too little activity");
        assert!(coverage.changes > 50, "the run has too little activity");
    }
}

/// The same seed gives the same run.
pub fn check_determinism<P: ClusterProtocol>() {
    let run = || {
        let mut run = RandomRun::<P>::new(5);
        (0..800).for_each(|_| run.step());
        (run.cluster.now, run.cluster.applied_order().to_vec(), run.cluster.led_period_count())
    };
    assert_eq!(run(), run());
}

/// Three voters: member 1 is real, and members 2 and 3 are fake peers.
#[must_use]
pub fn cluster_with_fake_peers<P: ClusterProtocol>() -> Cluster<P> {
    let mut cluster = Cluster::empty(&[1, 2, 3], &[]);
    [2, 3].into_iter().for_each(|id| cluster.make_fake_peer(id));
    cluster.start(1);
    cluster
}

/// Asserts that member 1 has closed this link to member 2, and has reported exactly one reason.
#[track_caller]
pub fn assert_refused<P: ClusterProtocol>(cluster: &mut Cluster<P>, link: LinkId, reason: &str) {
    assert!(cluster.take_received(2, link).is_none(), "the connection is closed");
    let reasons = cluster.connection_refusals(1);
    assert!(reasons.len() == 1 && reasons[0].contains(reason), "{reasons:?}");
}

/// Checks that a member refuses incompatible greetings, and refuses `request` if no greeting
/// precedes it. The closure `check` verifies that the member's status is unchanged.
pub fn refuses_incompatible_peers<P: ClusterProtocol>(
    request: P::Message,
    check: impl Fn(P::Status),
) {
    let hello = Cluster::<P>::handshake;
    let good = Cluster::<P>::greeting(2, Some(1));
    for (bytes, reason) in [
        (hello(HandshakeGreeting { cluster: 9, ..good }), "cluster 0x9"),
        (hello(HandshakeGreeting { version: good.version + 1, ..good }), "version 2"),
        (hello(HandshakeGreeting { to: Some(NodeId(3)), ..good }), "looks for 3"),
        (hello(HandshakeGreeting { from: NodeId(1), ..good }), "member 1 looks for 1"),
        (hello(HandshakeGreeting { to: None, ..good }), "did not send a greeting"),
        (request.to_frame(), "did not send a greeting"),
    ] {
        let mut cluster = cluster_with_fake_peers::<P>();
        let link = cluster.dial_without_greeting(2, 1);
        cluster.send_bytes(2, link, bytes);
        assert_refused(&mut cluster, link, reason);
        check(cluster.status(1));
    }
}

/// Checks that a member refuses a greeting without an introduction, and tells the operator what to
/// do. A member of 1.2 may omit its introduction once, so the next attempt must succeed, and such
/// an attempt must not disturb a connection that works.
pub fn refuses_peer_until_it_introduces_itself<P: ClusterProtocol>() {
    let call_without_introduction = |cluster: &mut Cluster<P>| {
        let link = cluster.dial_without_greeting(2, 1);
        let hello = Cluster::<P>::greeting_frame(Cluster::<P>::greeting(2, Some(1)));
        cluster.send_bytes(2, link, hello);
        link
    };
    let mut cluster = Cluster::<P>::empty(&[1, 2, 3], &[]);
    cluster.net.refuse_dials(1, 2);
    cluster.start(1);
    let refused = call_without_introduction(&mut cluster);
    assert_refused(&mut cluster, refused, broadcast::UPGRADE_ADVICE);
    assert!(cluster.has_refusal(1, RefusalReason::IncompatibleRelease));
    cluster.take_events(1);

    let introduced = cluster.dial_as(2, 1);
    let delayed = call_without_introduction(&mut cluster);
    assert_refused(&mut cluster, delayed, "has not introduced itself this time");
    assert!(!cluster.has_refusal(1, RefusalReason::IncompatibleRelease));
    assert!(cluster.take_received(2, introduced).is_some(), "the connection stays open");
}

/// Checks that unreadable bytes, such as a corrupted copy of `request`, close only the connection
/// on which they arrive.
pub fn closes_on_unreadable_bytes<P: ClusterProtocol>(request: &P::Message) {
    let mut corrupted = request.to_frame().to_vec();
    corrupted[9] ^= 1;
    for (bytes, reason) in [
        (corrupted, "checksum"),
        (b"GET / HTTP/1.1\r\n\r\n".to_vec(), "exceeds the size limit"),
        (vec![0; 20], "empty"),
    ] {
        let mut cluster = cluster_with_fake_peers::<P>();
        let (other, link) = (cluster.dial_as(3, 1), cluster.dial_as(2, 1));
        cluster.send_bytes(2, link, Bytes::new());
        cluster.send_bytes(2, link, bytes.into());
        assert_refused(&mut cluster, link, reason);
        assert!(cluster.take_received(3, other).is_some(), "the other connection stays open");
    }
}

/// A connection without a greeting times out.
pub fn silent_connection_times_out<P: ClusterProtocol>() {
    let mut cluster = cluster_with_fake_peers::<P>();
    let link = cluster.dial_without_greeting(2, 1);
    cluster.advance_time(ms(6_000));
    assert_refused(&mut cluster, link, "handshake timed out");
}

/// A follower or a learner whose messages are lost stops serving, although it could still receive
/// the leader's. It serves again when its messages arrive.
pub fn follower_that_cannot_send_stops_serving<P: ClusterProtocol>() {
    for mute in [3, 4] {
        let mut cluster = Cluster::<P>::empty(&[1, 2, 3], &[4]);
        (1..=4).for_each(|id| cluster.start(id));
        cluster.make_primary(1);
        let timeout = P::new(&[1], &[]).election_timeout();
        let serves =
            |cluster: &Cluster<P>| cluster.nodes()[&mute].view != ServingRole::WithoutQuorum;
        (1..=4).for_each(|id| cluster.net.block(mute, id));
        cluster.advance_time(timeout * 3 / 2);
        assert!(serves(&cluster), "{mute} stops too early");
        cluster.advance_time(timeout);
        assert!(!serves(&cluster), "{mute} keeps serving");
        cluster.propose(1, &["a"]);
        cluster.heal();
        cluster.run_until("it serves again", serves);
        cluster.assert_all_applied(&["a"]);
        assert_eq!(cluster.primary(), Some(1));
    }
}

/// Reads of both levels see the last commit at the leader, the followers and a learner.
pub fn reads_at_all_members<P: ClusterProtocol>() {
    let mut cluster = Cluster::<P>::empty(&[1, 2, 3], &[4]);
    (1..=4).for_each(|id| cluster.start(id));
    cluster.make_primary(1);
    cluster.propose(1, &["a"]);
    for id in 1..=4 {
        for level in [ReadLevel::Linearizable, ReadLevel::Proposed] {
            let read = cluster.read(id, level);
            assert_eq!(cluster.read_position(id, read), Some(1), "at {id}");
        }
    }
}

/// A read of the level `Proposed` waits until earlier proposals are committed.
pub fn read_waits_for_proposals<P: ClusterProtocol>() {
    let mut cluster = Cluster::<P>::with_voters(3);
    cluster.make_primary(1);
    [2, 3].into_iter().for_each(|id| cluster.suspend_syncs(id));
    cluster.propose(1, &["a"]);
    let read = cluster.read(1, ReadLevel::Proposed);
    assert_eq!(cluster.read_position(1, read), None);
    cluster.resume_syncs(3);
    assert_eq!(cluster.read_position(1, read), Some(1));
    cluster.feed_input(1, Input::TimerExpired);
}

/// Describes how an engine stores a state that was imported from another engine.
pub struct ImportScenario<P: ClusterProtocol> {
    /// The encoded configuration of voters 1 to 3.
    pub configuration: Bytes,
    /// The names of the registers for the leadership period and for the history.
    pub registers: [&'static str; 2],
    /// The id of the imported history.
    pub history: u64,
    /// Returns the term or round of a member.
    pub period_of: fn(&P::Engine) -> u64,
    /// Returns the id of a member's history.
    pub history_of: fn(&P::Engine) -> u64,
}

impl<P: ClusterProtocol> ImportScenario<P> {
    /// Starts three voters. Members 1 and 2 begin with the imported state. The parameter `third`
    /// gives the zxid and history id of member 3's initial state. If it is `None`, member 3 begins
    /// with an empty disk.
    #[must_use]
    pub fn start_cluster(&self, third: Option<(Zxid, u64)>) -> Cluster<P> {
        let mut cluster = Cluster::empty(&[1, 2, 3], &[]);
        for (id, (at, history)) in
            (1..).zip([(IMPORTED_ZXID, self.history); 2].into_iter().chain(third))
        {
            let configuration = self.configuration.clone();
            let base = LogBase { index: at.0.cast_unsigned(), period: 3, at, configuration };
            let registers = self.registers.into_iter().zip([3, history.cast_signed()]);
            cluster.disks.entry(id).or_default().init_from_import(
                base,
                registers,
                vec![(at, text_item("moved"))],
            );
            cluster.foreign.extend((history != self.history).then_some(id));
        }
        (1..=3).for_each(|id| cluster.start(id));
        cluster
    }

    /// Checks that new entries follow the imported state, both before and after a restart.
    pub fn order_continues(&self) {
        let mut cluster = self.start_cluster(Some((IMPORTED_ZXID, self.history)));
        let leader = cluster.wait_for_agreed_primary();
        assert!((self.period_of)(&cluster.members[&leader].engine) > 3);
        for text in ["a", "b", "c"] {
            cluster.propose(leader, &[text]);
        }
        cluster.assert_all_applied(&["moved", "a", "b", "c"]);
        assert_eq!(
            cluster.applied_order().last().map(|(at, _)| *at),
            Some(Zxid(IMPORTED_ZXID.0 + 3))
        );
        (1..=3).for_each(|id| cluster.restart(id));
        let leader = cluster.wait_for_agreed_primary();
        cluster.propose(leader, &["d"]);
        cluster.assert_all_applied(&["moved", "a", "b", "c", "d"]);
    }

    /// A member with a different history id does not count toward a quorum, however recent its log
    /// is.
    pub fn other_histories_do_not_count(&self) {
        for (at, offset) in [(Zxid(IMPORTED_ZXID.0 + 2), 1), (IMPORTED_ZXID, 1), (Zxid(9), 2)] {
            let mut cluster = self.start_cluster(Some((at, self.history + offset)));
            let leader = cluster.wait_for_primary();
            assert!(leader != 3, "a quorum has one history");
            cluster.propose(leader, &["a", "b", "c"]);
            for time in [3_000, 2_000] {
                cluster.advance_time(ms(time));
                assert_eq!(cluster.applied_items(3 - leader), ["moved", "a", "b", "c"]);
                assert_eq!(
                    cluster.applied_items(3),
                    ["moved"],
                    "nothing of another history is applied"
                );
                for id in 1..=3 {
                    assert!(cluster.has_refusal(id, RefusalReason::OtherInitialState), "{id}");
                }
            }
            cluster.crash(leader);
            cluster.advance_time(ms(5_000));
            assert_eq!(cluster.primary(), None);
        }
    }

    /// An empty member adopts the history of its leader's snapshot, and keeps it across a restart.
    pub fn empty_member_adopts_history(&self) {
        let mut cluster = self.start_cluster(None);
        cluster.make_primary(1);
        cluster.propose(1, &["a"]);
        cluster.advance_time(ms(1_000));
        assert_eq!(cluster.applied_items(3), ["moved", "a"]);
        assert_eq!((self.history_of)(&cluster.members[&3].engine), self.history);
        cluster.restart(3);
        assert_eq!((self.history_of)(&cluster.members[&3].engine), self.history);
        cluster.propose(1, &["b"]);
        cluster.advance_time(ms(1_000));
        cluster.assert_all_applied(&["moved", "a", "b"]);
    }
}

/// The last zxid of an imported state: the fifth entry of epoch 3.
pub const IMPORTED_ZXID: Zxid = Zxid(3 << 32 | 5);
