//! The broadcast phase, with and without failures.

use super::harness::{Cluster, ClusterHarness, ensemble_text};
use super::{at, ms, z};
use crate::QUORUM;
use broadcast::{RejectionReason, ServingRole, UndeliveredOutcome};
use trace::EnsembleEvent as Event;
use wire::quorum::PeerState;

#[test]
fn survivors_keep_a_prefix_of_pipelined_proposals() {
    for reached in 0..=4 {
        let mut cluster = Cluster::elected(3);
        cluster.hold(3, 2, QUORUM);
        cluster.hold(3, 1, QUORUM);
        cluster.propose(3, &["a", "b", "c", "d"]);
        cluster.release_some(3, 2, reached);
        cluster.crash(3);
        cluster.heal();
        cluster.elect();
        assert_eq!(cluster.applied_items(1), ["a", "b", "c", "d"][..reached]);
        cluster.propose(2, &["e"]);
        cluster.start_and_elect(&[3]);
        let mut expected = vec!["a", "b", "c", "d"][..reached].to_vec();
        expected.push("e");
        cluster.assert_all_applied(&expected);
    }
}

/// The scenario that the Zab paper uses to show that Paxos is not enough. The primary P1 has the
/// proposals A and B in flight, and Paxos could keep B but lose A.
#[test]
fn no_later_entry_of_a_primary_is_kept_without_the_earlier_one() {
    let mut cluster = Cluster::elected(3);
    cluster.hold(3, 1, QUORUM);
    cluster.hold(3, 2, QUORUM);
    cluster.propose(3, &["A", "B"]);
    cluster.crash(3);
    cluster.heal();
    assert_eq!(cluster.elect(), 2);
    cluster.propose(2, &["C"]);
    cluster.start_and_elect(&[3]);
    cluster.crash(2);
    cluster.elect();
    cluster.start_and_elect(&[2]);
    cluster.assert_all_applied(&["C"]);
}

#[test]
fn entries_commit_in_order() {
    let mut cluster = Cluster::elected(3);
    cluster.crash(2);
    cluster.play(2);
    cluster.advance_time(ms(100));
    let link = cluster.learner(2, 3, wire::quorum::PacketKind::FollowerInfo);
    cluster.promised_before(2, link, 0);
    cluster.ack(2, link, z(1, 0));
    cluster.hold_disk(1);
    cluster.hold_disk(3);
    cluster.propose(3, &["a", "b"]);
    cluster.ack(2, link, z(1, 2));
    assert_eq!(cluster.status(3).committed, at(1, 0), "2 alone has them");
    cluster.sync_disk(3, 1);
    assert_eq!(cluster.status(3).committed, at(1, 1), "all up to a is on two disks");
    cluster.release_disk(3);
    assert_eq!(cluster.status(3).committed, at(1, 2));
}

#[test]
fn data_from_an_older_connection_is_ignored() {
    let mut cluster = Cluster::elected(3);
    cluster.hold(3, 1, QUORUM);
    cluster.propose(3, &["a"]);
    cluster.part(1, 3); // messages in flight are lost
    cluster.heal();
    cluster.elect();
    cluster.propose(3, &["b"]);
    cluster.assert_all_applied(&["a", "b"]);
}

#[test]
fn leader_without_quorum_steps_down_with_outcomes_unknown() {
    let mut cluster = Cluster::elected(3);
    cluster.hold(3, 1, QUORUM);
    cluster.hold(3, 2, QUORUM);
    let lost = cluster.propose(3, &["lost"]);
    cluster.isolate(3);
    assert_eq!(
        cluster.view(3),
        ServingRole::WithoutQuorum,
        "at once: the links of its quorum are gone"
    );
    assert_eq!(cluster.status(3).role, PeerState::Looking);
    assert_eq!(cluster.outcome(3, lost[0]), None, "the view says it: unknown");
    let refused = cluster.propose(3, &["refused"]);
    let not_primary = UndeliveredOutcome::Rejected(RejectionReason::NotPrimary);
    assert_eq!(cluster.outcome(3, refused[0]), Some(not_primary));
}

#[test]
fn leader_with_silent_followers_steps_down_within_sync_limit() {
    let mut cluster = Cluster::elected(3);
    for follower in [1, 2] {
        cluster.hold(3, follower, QUORUM);
        cluster.hold(follower, 3, QUORUM);
    }
    cluster.advance_time(ms(12_000));
    assert_eq!(cluster.count(3, "stopped leading"), 1, "syncLimit is 10 s");
    assert!(cluster.serving().is_empty());
}

/// The leader's own write becomes durable last. By then, the follower that completed the leader's
/// quorum has crashed.
#[test]
fn leader_that_lost_its_quorum_before_it_was_established_steps_down() {
    let mut cluster = Cluster::empty(&ensemble_text(3, 0));
    cluster.restart(1);
    cluster.restart(3);
    cluster.hold_disk(3);
    cluster.advance_time(ms(300));
    cluster.sync_disk(3, 1);
    cluster.crash(1);
    cluster.release_disk(3);
    cluster.advance_time(ms(3_000));
    assert_eq!(cluster.leaders(), []);
}

#[test]
fn write_without_quorum_survives_everywhere_or_nowhere() {
    for survives in [false, true] {
        let mut cluster = Cluster::elected(3);
        cluster.crash(1);
        cluster.hold(2, 3, QUORUM);
        if !survives {
            cluster.hold(3, 2, QUORUM);
        }
        cluster.propose(3, &["x"]);
        cluster.crash(3);
        cluster.heal();
        cluster.start_and_elect(&[1]);
        cluster.start_and_elect(&[3]);
        cluster.assert_all_applied(if survives { &["x"] } else { &[] });
    }
}

#[test]
fn old_leaders_uncommitted_tail_is_truncated() {
    let mut cluster = Cluster::elected(3);
    cluster.propose(3, &["a"]);
    cluster.hold(3, 1, QUORUM);
    cluster.hold(3, 2, QUORUM);
    cluster.propose(3, &["void"]);
    cluster.isolate(3);
    cluster.run_until("2 leads", |cluster| cluster.leaders() == [2]);
    assert_eq!(cluster.applied_items(3), ["a"], "what no quorum had was never applied");
    cluster.heal();
    cluster.elect();
    cluster.propose(2, &["b"]);
    cluster.assert_all_applied(&["a", "b"]);
    assert_eq!(cluster.on_disk(3), ["a", "b"]);
}

#[test]
fn old_leaders_tail_survives_if_a_follower_has_it() {
    let mut cluster = Cluster::elected(3);
    cluster.hold(3, 1, QUORUM);
    cluster.hold(2, 3, QUORUM);
    cluster.hold(1, 3, QUORUM);
    cluster.propose(3, &["kept"]);
    cluster.isolate(3);
    cluster.run_until("2 leads", |cluster| cluster.leaders() == [2]);
    cluster.heal();
    cluster.elect();
    cluster.assert_all_applied(&["kept"]);
}

#[test]
fn zk_1277_epoch_ends_before_the_counter_overflows() {
    let mut cluster = Cluster::empty(&ensemble_text(3, 0));
    cluster.setup.limits.counter_max = 4;
    cluster.start_all();
    let mut texts = Vec::new();
    for n in 0..10 {
        let leader = cluster.elect();
        let text = format!("{n}");
        cluster.propose(leader, &[&text]);
        texts.push(text);
    }
    cluster.elect();
    cluster.assert_all_applied(&texts.iter().map(String::as_str).collect::<Vec<_>>());
    assert_eq!(cluster.epochs(1).1, 3, "two epochs of four, and a third one");
}

#[test]
fn batch_that_crosses_the_counter_limit_is_kept() {
    let mut cluster = Cluster::elected_with(3, 0, |setup| setup.limits.counter_max = 2);
    cluster.propose(3, &["a", "b", "c"]);
    cluster.elect();
    cluster.assert_all_applied(&["a", "b", "c"]);
}

#[test]
fn slow_follower_is_dropped_and_rejoins() {
    let mut cluster = Cluster::elected(3);
    cluster.hold_disk(1);
    cluster.propose(3, &["a"]);
    assert_eq!(cluster.applied_items(3), ["a"], "the others go on");
    cluster.advance_time(ms(12_000));
    assert_eq!(cluster.lost(3)[0], "1: the learner did not acknowledge in time");
    cluster.propose(3, &["b"]);
    cluster.release_disk(1);
    cluster.elect();
    cluster.assert_all_applied(&["a", "b"]);
}

#[test]
fn followers_commit_without_the_leaders_disk_and_the_leader_applies_once_durable() {
    let mut cluster = Cluster::elected(3);
    cluster.hold_disk(3);
    cluster.propose(3, &["a"]);
    assert_eq!([1, 2].map(|id| cluster.applied_items(id)), [["a"], ["a"]]);
    assert!(cluster.applied_items(3).is_empty(), "its own disk is behind");
    cluster.release_disk(3);
    cluster.assert_all_applied(&["a"]);
}

#[test]
fn paused_leader_detects_that_it_was_deposed() {
    let mut cluster = Cluster::elected(3);
    cluster.propose(3, &["a"]);
    cluster.pause(3);
    cluster.advance_time(ms(15_000));
    assert_eq!(cluster.leaders(), [2, 3], "the followers have left it, and it does not know");
    let read = cluster.read(3, broadcast::ReadLevel::Linearizable);
    cluster.propose(3, &["void"]);
    cluster.resume(3);
    cluster.elect();
    assert_eq!(cluster.read_at(3, read), None);
    cluster.assert_all_applied(&["a"]);
}

#[test]
fn leader_that_receives_no_responses_steps_down() {
    let mut cluster = Cluster::elected(3);
    cluster.hold(1, 3, QUORUM);
    cluster.hold(2, 3, QUORUM);
    cluster.propose(3, &["a"]);
    cluster.advance_time(ms(12_000));
    let stepped_down = |event: &trace::EnsembleEvent| matches!(event, Event::SteppedDown { .. });
    assert!(cluster.events(3).iter().any(stepped_down));
    cluster.heal();
    cluster.elect();
    cluster.assert_all_applied(&["a"]);
}

#[test]
fn only_the_proposal_with_a_wrong_zxid_is_rejected() {
    let mut cluster = Cluster::elected(1);
    cluster.propose(1, &["a"]);
    let item = super::harness::text_item("b");
    let wrong = cluster.propose_at(1, at(1, 7), item.clone());
    let out_of_order = UndeliveredOutcome::Rejected(RejectionReason::OutOfOrder);
    assert_eq!(cluster.outcome(1, wrong), Some(out_of_order));
    cluster.propose_at(1, at(1, 2), item);
    cluster.assert_all_applied(&["a", "b"]);
}
