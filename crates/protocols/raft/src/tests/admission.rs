//! Empty, wiped and restored disks, and members of other ensembles.

use super::harness::{Cluster, ClusterHarness, Setup, ms};
use super::recover;
use crate::candidate::VoteRequest;
use crate::{PEERS, PersistedState};
use base::{Machine, NodeId, Time};
use broadcast::{BootstrapPolicy, Input, LinkId, Output, ServingRole};
use bytes::Bytes;
use replication::{HandshakeGreeting, MeshEngine as _};
use sim_kit::cluster::Disk;
use sim_kit::cluster::scenarios::leaders;
use trace::RefusalReason;

/// A cluster whose members store their identity. No member is started yet.
pub(super) fn prepared(voters: &[u64]) -> Cluster {
    let mut cluster = Cluster::empty(voters, &[]);
    cluster.setup.stores_identity = true;
    cluster
}

/// A cluster of these members, led by the first one, with one item in the log.
pub(super) fn founded(voters: &[u64]) -> Cluster {
    let mut cluster = prepared(voters);
    voters.iter().for_each(|id| cluster.start(*id));
    cluster.make_primary(voters[0]);
    cluster.propose(voters[0], &["a"]);
    cluster
}

/// Empties a data directory, so that the member has no record of its past.
fn wipe(cluster: &mut Cluster, id: u64) {
    cluster.lose_disk(id);
    cluster.disks.insert(id, Disk::default());
}

pub(super) fn votes(cluster: &Cluster, id: u64) -> bool {
    cluster.members[&id].engine.membership_status().votes
}

fn identity(cluster: &Cluster, id: u64) -> Option<u64> {
    cluster.members[&id].engine.membership_status().identity
}

fn hello_from_2() -> Bytes {
    Cluster::handshake(HandshakeGreeting { cluster: 1, ..Cluster::greeting(2, Some(1)) })
}

/// Starts members 2 and 3, which lack `b`, and checks that they elect no leader without member 1.
fn they_wait_for_the_first(cluster: &mut Cluster) {
    [2, 3].into_iter().for_each(|id| cluster.start(id));
    cluster.advance_time(ms(10_000));
    assert_eq!(cluster.primary(), None);
    cluster.start(1);
    cluster.wait_for_agreed_primary();
    cluster.advance_time(ms(500));
    cluster.assert_all_applied(&["a", "b"]);
}

#[test]
fn founders_share_a_random_identity_and_keep_it() {
    let mut cluster = founded(&[1, 2, 3]);
    let first = identity(&cluster, 1).expect("it is founded");
    (1..=3).for_each(|id| cluster.restart(id));
    assert!((1..=3).all(|id| identity(&cluster, id) == Some(first) && votes(&cluster, id)));
    let mut other = prepared(&[1]).with_seed(99);
    other.start(1);
    other.wait_for_agreed_primary();
    assert!(identity(&other, 1).is_some_and(|second| second != first));
}

#[test]
fn a_quorum_of_empty_members_waits_for_the_others_before_it_founds() {
    let mut cluster = prepared(&[1, 2, 3]);
    [1, 2].into_iter().for_each(|id| cluster.start(id));
    cluster.advance_time(ms(1_500));
    assert_eq!(identity(&cluster, 1), None, "member 3 may have data");
    cluster.wait_for_agreed_primary();
    cluster.start(3);
    cluster.advance_time(ms(1_000));
    assert!(votes(&cluster, 3) && identity(&cluster, 3) == identity(&cluster, 1));
}

#[test]
fn explicit_founding_needs_one_permission_and_all_voters() {
    let mut cluster = prepared(&[1, 2, 3]);
    let set = |cluster: &mut Cluster, id, bootstrap| {
        let now = cluster.now;
        cluster.members.get_mut(&id).expect("it runs").engine.set_bootstrap(bootstrap, now);
    };
    (1..=3).for_each(|id| cluster.isolate(id));
    for (id, bootstrap) in
        [(1, BootstrapPolicy::All), (2, BootstrapPolicy::Never), (3, BootstrapPolicy::Never)]
    {
        cluster.start(id);
        set(&mut cluster, id, bootstrap);
    }
    for absent in [3, 1] {
        cluster.heal_and_reset_links();
        cluster.isolate(absent);
        cluster.advance_time(ms(10_000));
        assert!((1..=3).all(|id| identity(&cluster, id).is_none()), "without {absent}");
    }
    cluster.heal_and_reset_links();
    cluster.wait_for_agreed_primary();
}

#[test]
fn provisional_ensemble_stops_while_a_missing_voter_has_another_history() {
    let voters = [1, 2, 3, 4, 5];
    let mut older = prepared(&voters).with_seed(99);
    voters.into_iter().for_each(|id| older.start(id));
    older.wait_for_agreed_primary();
    older.crash(5);
    let mut cluster = prepared(&voters);
    (1..=4).for_each(|id| cluster.start(id));
    cluster.wait_for_agreed_primary();
    // Only member 1 meets the voter, and the others would be a quorum without member 1.
    (2..=4).for_each(|id| cluster.block_between(id, 5));
    cluster.disks.insert(5, older.disks[&5].clone());
    cluster.start(5);
    cluster.advance_time(ms(10_000));
    assert_eq!(cluster.primary(), None);
    assert!(voters.into_iter().all(|id| cluster.has_refusal(id, RefusalReason::TwoHistories)));
    voters.into_iter().for_each(|id| cluster.crash(id));
    (2..=4).for_each(|id| cluster.start(id));
    cluster.advance_time(ms(10_000));
    assert_eq!(cluster.primary(), None, "a restart does not end it");
    cluster.disks.insert(5, Disk::default());
    cluster.heal_and_reset_links();
    [1, 5].into_iter().for_each(|id| cluster.start(id));
    cluster.wait_for_agreed_primary();
}

#[test]
fn an_earlier_disk_counts_as_lost_for_a_member_that_has_not_met_the_later_one() {
    let mut cluster = founded(&[1, 2, 3]);
    let earlier = cluster.disks[&3].clone();
    wipe(&mut cluster, 3);
    cluster.block_between(2, 3);
    cluster.start(3);
    cluster.run_until("it votes again", |cluster| votes(cluster, 3));
    cluster.crash(2);
    cluster.propose(1, &["b"]);
    cluster.crash(1);
    cluster.lose_disk(3);
    cluster.disks.insert(3, earlier);
    cluster.heal_and_reset_links();
    they_wait_for_the_first(&mut cluster);
}

#[test]
fn a_disk_that_never_voted_does_not_outdate_the_readmitted_one() {
    let mut cluster = founded(&[1, 2, 3, 4, 5]);
    // Member 4 alone sees the second disk of member 5, while its other connections look open.
    (1..=3).for_each(|id| cluster.pause(id));
    wipe(&mut cluster, 5);
    cluster.start(5);
    cluster.advance_time(ms(200));
    assert!(!votes(&cluster, 5));
    wipe(&mut cluster, 5);
    (1..=4).for_each(|id| cluster.crash(id));
    [1, 2, 3, 5].into_iter().for_each(|id| cluster.start(id));
    cluster.run_until("it votes again", |cluster| votes(cluster, 5));
    (1..=2).for_each(|id| cluster.crash(id));
    cluster.start(4);
    cluster.advance_time(ms(10_000));
    assert!(votes(&cluster, 5) && cluster.primary().is_some());
}

#[test]
fn a_half_open_connection_to_a_wiped_disk_founds_nothing() {
    let mut cluster = prepared(&[1, 2, 3]);
    [1, 2].into_iter().for_each(|id| cluster.start(id));
    cluster.advance_time(ms(1_000));
    cluster.net.leave_half_open(2);
    wipe(&mut cluster, 2);
    cluster.start(2);
    cluster.wait_for_agreed_primary();
    assert!(votes(&cluster, 2) && identity(&cluster, 2) == identity(&cluster, 1));
}

#[test]
fn an_empty_member_with_other_voters_is_no_longer_a_founder() {
    for (voters, is_founder) in [([1, 2, 3], true), ([1, 2, 4], false)] {
        let mut cluster = prepared(&[1, 2, 3]);
        [1, 2].into_iter().for_each(|id| cluster.start(id));
        cluster.advance_time(ms(1_000));
        // Member 1 does not notice the crash, and founds the ensemble with member 2.
        cluster.isolate(2);
        cluster.crash(2);
        cluster.advance_time(ms(3_000));
        cluster.setup.initial = sim_kit::cluster::configuration(&voters, &[]);
        cluster.start(2);
        cluster.advance_time(ms(100));
        cluster.restart(2);
        cluster.heal_and_reset_links();
        cluster.advance_time(ms(3_000));
        assert!(identity(&cluster, 2).is_some());
        assert_eq!(votes(&cluster, 2), is_founder);
    }
}

#[test]
fn founders_that_saw_different_quorums_elect_a_leader() {
    let mut cluster = prepared(&[1, 2, 3, 4]);
    [(1, 2), (3, 4), (2, 4)].into_iter().for_each(|(one, other)| cluster.block_between(one, other));
    (1..=4).for_each(|id| cluster.start(id));
    cluster.advance_time(ms(500));
    // Member 1 forms a founding quorum with members 3 and 4, and member 3 forms one with members 1
    // and 2, but none of their messages arrive.
    (1..=4).for_each(|id| cluster.isolate(id));
    cluster.advance_time(ms(3_000));
    [2, 4].into_iter().for_each(|id| cluster.restart(id));
    for (one, other) in [(1, 2), (3, 4)] {
        cluster.net.unblock(one, other);
        cluster.net.unblock(other, one);
    }
    cluster.advance_time(ms(3_000));
    assert!([2, 4].into_iter().all(|id| identity(&cluster, id).is_some() && !votes(&cluster, id)));
    cluster.restart(2);
    cluster.heal_and_reset_links();
    cluster.wait_for_agreed_primary();
}

#[test]
fn a_single_voter_dials_a_new_voter_that_cannot_dial() {
    let mut cluster = founded(&[1]);
    cluster.setup.initial = sim_kit::cluster::configuration(&[1, 2, 3], &[]);
    cluster.restart(1);
    assert!(!votes(&cluster, 1));
    cluster.net.refuse_dials(2, 1);
    cluster.start(2);
    cluster.advance_time(ms(10_000));
    assert!(votes(&cluster, 1));
}

#[test]
fn an_empty_member_that_cannot_dial_joins_its_callers_after_a_while() {
    let mut cluster = founded(&[1, 2, 3]);
    wipe(&mut cluster, 3);
    [1, 2].into_iter().for_each(|id| cluster.net.refuse_dials(3, id));
    cluster.start(3);
    cluster.advance_time(ms(2_000));
    assert_eq!(identity(&cluster, 3), None, "the callers may be of another ensemble");
    cluster.run_until("it votes", |cluster| votes(cluster, 3));
    assert_eq!(identity(&cluster, 3), identity(&cluster, 1));
}

#[test]
fn a_wiped_member_and_a_lagging_one_are_no_quorum() {
    let mut cluster = founded(&[1, 2, 3]);
    cluster.crash(2);
    cluster.propose(1, &["b"]);
    cluster.crash(1);
    wipe(&mut cluster, 3);
    they_wait_for_the_first(&mut cluster);
    assert!(votes(&cluster, 3));
}

#[test]
fn a_wiped_member_counts_for_no_commit_and_no_read() {
    let mut cluster = founded(&[1, 2, 3]);
    cluster.pause(2);
    wipe(&mut cluster, 3);
    leaders::lost_member_does_not_count(&mut cluster);
}

#[test]
fn wiped_members_get_their_votes_back_one_after_the_other() {
    for voters in [&[1, 2][..], &[1, 2, 3]] {
        let mut cluster = founded(voters);
        for id in voters {
            wipe(&mut cluster, *id);
            cluster.start(*id);
            cluster.run_until("it votes again", |cluster| votes(cluster, *id));
            cluster.advance_time(ms(100));
        }
        voters.iter().for_each(|id| cluster.restart(*id));
        cluster.wait_for_agreed_primary();
        cluster.advance_time(ms(500));
        cluster.assert_all_applied(&["a"]);
    }
}

#[test]
fn an_old_copy_of_a_disk_counts_as_lost() {
    let mut cluster = founded(&[1, 2, 3]);
    cluster.crash(3);
    let copy = cluster.disks[&3].clone();
    cluster.start(3);
    cluster.advance_time(ms(500));
    cluster.crash(2);
    cluster.propose(1, &["b"]);
    cluster.crash(1);
    cluster.lose_disk(3);
    cluster.disks.insert(3, copy);
    for _ in 0..3 {
        cluster.start(3); // restarts in isolation must not hide the old copy
        cluster.advance_time(ms(100));
        cluster.crash(3);
    }
    they_wait_for_the_first(&mut cluster);
}

/// Member 3 has restarted several times while only member 2 was running, so only member 2 knows of
/// those starts.
#[test]
fn a_readmitted_member_keeps_its_vote_when_it_meets_another_witness() {
    let mut cluster = founded(&[1, 2, 3, 4, 5]);
    cluster.crash(3);
    let copy = cluster.disks[&3].clone();
    cluster.start(3);
    cluster.advance_time(ms(500));
    [1, 3, 4, 5].into_iter().for_each(|id| cluster.crash(id));
    for _ in 0..5 {
        cluster.start(3);
        cluster.advance_time(ms(500));
        cluster.crash(3);
    }
    cluster.start(3);
    cluster.crash(2);
    cluster.lose_disk(3);
    cluster.disks.insert(3, copy);
    [1, 3, 4, 5].into_iter().for_each(|id| cluster.start(id));
    cluster.wait_for_agreed_primary();
    cluster.advance_time(ms(2000));
    [3, 4, 5].into_iter().for_each(|id| cluster.crash(id));
    [2, 3].into_iter().for_each(|id| cluster.start(id));
    cluster.advance_time(ms(10_000));
    assert!(cluster.primary().is_some());
}

#[test]
fn a_member_of_another_ensemble_is_refused_and_both_sides_say_why() {
    let mut other = prepared(&[1, 2, 3]).with_seed(99);
    (1..=3).for_each(|id| other.start(id));
    other.wait_for_agreed_primary();
    other.crash(3);
    let mut cluster = founded(&[1, 2, 3]);
    cluster.lose_disk(3);
    cluster.disks.insert(3, other.disks[&3].clone());
    cluster.start(3);
    cluster.advance_time(ms(1_000));
    for id in [1, 3] {
        assert!(cluster.has_refusal(id, RefusalReason::OtherEnsemble));
        let log = cluster.take_events(id).join("\n");
        assert!(log.contains("to another one, ensemble"), "{log}");
    }
    assert_eq!(
        (cluster.primary(), cluster.members[&3].view),
        (Some(1), ServingRole::WithoutQuorum)
    );
}

#[test]
fn data_without_an_identity_gets_one_when_all_members_are_upgraded() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.propose(1, &["a"]);
    cluster.setup.stores_identity = true;
    for id in 1..=3 {
        assert!((1..=3).all(|id| identity(&cluster, id).is_none()));
        cluster.restart(id);
        cluster.advance_time(ms(3_000));
        cluster.assert_all_applied(&["a"]);
    }
    assert!(identity(&cluster, 1).is_some());
    assert!(
        (2..=3).all(|id| identity(&cluster, id) == identity(&cluster, 1) && votes(&cluster, id))
    );
}

#[test]
fn a_paused_follower_is_not_synced() {
    leaders::paused_follower_is_not_synced::<Setup>();
}

#[test]
fn a_delayed_greeting_does_not_close_the_connection_that_has_replaced_it() {
    let mut raft = recover(&[1, 2], PersistedState::default()).expect("an empty disk is good");
    let mut out = Vec::new();
    let [old, new] = [1, 2].map(LinkId::accepted);
    for link in [old, new] {
        raft.handle(Time::ZERO, Input::LinkUp { link, channel: PEERS }, &mut out);
    }
    for link in [new, old] {
        raft.handle(Time::ZERO, Input::Received { link, bytes: hello_from_2() }, &mut out);
    }
    assert!(
        out.contains(&Output::Close { link: old }) && !out.contains(&Output::Close { link: new })
    );
}

#[test]
fn a_member_that_belongs_to_no_ensemble_gives_no_vote() {
    for stores_identity in [false, true] {
        let mut cluster = prepared(&[1, 2, 3]);
        cluster.setup.stores_identity = stores_identity;
        cluster.start(1);
        let raft = &mut cluster.node_mut(1).engine;
        let (from, link) = (NodeId(2), LinkId::accepted(1));
        let request =
            VoteRequest { term: 2, last_index: 5, last_term: 1, pre: false, transfer: true };
        raft.handle_vote_request(from, link, &request, Time::ZERO, &mut Vec::new());
        assert_eq!(raft.core.vote, (!stores_identity).then_some(from));
    }
}

/// Member 3 has data, and calls as a release without introductions does. It cannot be dialled,
/// because it would close the connection at the introduction.
fn call_without_introduction(cluster: &mut Cluster, to: u64) {
    (1..=2).for_each(|id| cluster.net.refuse_dials(id, 3));
    let link = cluster.dial_without_greeting(3, to);
    let greeting = HandshakeGreeting { history: 1, ..Cluster::greeting(3, Some(to)) };
    cluster.send_bytes(3, link, Cluster::greeting_frame(greeting));
    assert_eq!(cluster.take_received(3, link), None, "the connection is closed");
}

#[test]
fn empty_members_found_nothing_while_a_voter_calls_without_an_introduction() {
    let mut cluster = prepared(&[1, 2, 3]);
    (1..=2).for_each(|id| cluster.start(id));
    for _ in 0..50 {
        (1..=2).for_each(|id| call_without_introduction(&mut cluster, id));
        cluster.advance_time(ms(200));
    }
    for id in 1..=2 {
        assert_eq!(identity(&cluster, id), None);
        assert!(cluster.has_refusal(id, RefusalReason::IncompatibleRelease));
    }
}

#[test]
fn founders_stop_if_the_missing_voter_calls_with_data_and_without_an_introduction() {
    let mut cluster = prepared(&[1, 2, 3]);
    (1..=2).for_each(|id| cluster.start(id));
    cluster.wait_for_agreed_primary();
    call_without_introduction(&mut cluster, 1);
    cluster.advance_time(ms(10_000));
    assert_eq!(cluster.primary(), None);
    assert!((1..=2).all(|id| cluster.has_refusal(id, RefusalReason::TwoHistories)));
}

#[test]
fn data_without_an_identity_gets_one_when_all_members_are_upgraded_together() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.propose(1, &["a"]);
    (1..=3).for_each(|id| cluster.crash(id));
    cluster.setup.stores_identity = true;
    (1..=3).for_each(|id| cluster.start(id));
    cluster.advance_time(ms(3_000));
    cluster.assert_all_applied(&["a"]);
    let first = identity(&cluster, 1).expect("all members have met");
    assert!((1..=3).all(|id| identity(&cluster, id) == Some(first) && votes(&cluster, id)));
}

#[test]
fn a_wiped_member_does_not_report_a_running_voter_as_missing() {
    let mut cluster = founded(&[1, 2, 3]);
    cluster.crash(1);
    wipe(&mut cluster, 3);
    cluster.start(3);
    cluster.advance_time(ms(60_000));
    let events = cluster.take_events(3);
    let report = events.iter().rfind(|line| line.starts_with("there is no leader yet"));
    assert!(report.unwrap().ends_with("voted=2 missing=1,3"), "{events:?}");
}
