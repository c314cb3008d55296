//! Elections: safety and liveness.

use super::harness::{Cluster, ClusterHarness, ms};
use super::{append, follower};
use crate::Role;
use crate::frames::Message;
use crate::log::{Entry, EntryPayload};
use base::NodeId;
use broadcast::Input;
use std::time::Duration;

#[test]
fn scenarios_1_2_10_a_group_elects_one_with_and_without_prevote() {
    for (size, dead, pre_vote) in
        [(1, 0, true), (1, 0, false), (3, 0, true), (3, 1, false), (5, 2, true), (5, 0, false)]
    {
        let mut cluster = Cluster::empty(&(1..=size).collect::<Vec<_>>(), &[]);
        cluster.setup.pre_vote = pre_vote;
        (1..=size - dead).for_each(|id| cluster.start(id));
        let leader = cluster.wait_for_agreed_primary();
        cluster.propose(leader, &["a", "b"]);
        cluster.advance_time(ms(500));
        cluster.assert_all_applied(&["a", "b"]);
    }
}

#[test]
fn scenario_1_no_leader_is_elected_without_a_quorum() {
    let mut cluster = Cluster::empty(&[1, 2, 3, 4, 5], &[]);
    [1, 2].into_iter().for_each(|id| cluster.start(id));
    cluster.advance_time(ms(20_000));
    assert_eq!(cluster.primary(), None);
    assert_eq!(cluster.status(1).term, 0, "a pre-candidate raises no term");
}

#[test]
fn scenario_3_every_member_can_lead() {
    let mut cluster = Cluster::with_voters(3);
    for id in [1, 2, 3, 1] {
        cluster.make_primary(id);
        cluster.propose(id, &["x"]);
    }
    cluster.advance_time(ms(500));
    cluster.assert_all_applied(&["x"; 4]);
}

#[test]
fn scenario_4_a_candidate_without_committed_entries_is_not_elected() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.isolate(3);
    cluster.propose(1, &["a"]);
    cluster.advance_time(ms(300));
    cluster.crash(1);
    cluster.heal_and_reset_links();
    let leader = cluster.wait_for_agreed_primary();
    assert_eq!(leader, 2, "3 lacks what 1 and 2 committed");
    cluster.assert_all_applied(&["a"]);
}

fn vote(term: u64, last: (u64, u64), pre: bool) -> Message {
    let (last_index, last_term) = last;
    Message::Vote { term, last_index, last_term, pre, transfer: false }
}

#[test]
fn scenario_5_a_vote_is_given_once_in_a_term() {
    let (mut cluster, link) = follower();
    cluster.send_as_fake_peer(2, link, &vote(5, (0, 0), false));
    let granted = |term, granted| vec![Message::VoteResponse { term, pre: false, granted }];
    assert_eq!(cluster.take_received(2, link), Some(granted(5, true)));
    let other = cluster.dial_as(3, 1);
    cluster.send_as_fake_peer(3, other, &vote(5, (9, 4), false));
    assert_eq!(
        cluster.take_received(3, other),
        Some(granted(5, false)),
        "the vote is already cast"
    );
    cluster.send_as_fake_peer(2, link, &vote(5, (0, 0), false));
    assert_eq!(cluster.take_received(2, link), Some(granted(5, true)), "the same one asks again");
    cluster.restart(1);
    let other = cluster.dial_as(3, 1);
    cluster.send_as_fake_peer(3, other, &vote(5, (9, 4), false));
    assert_eq!(cluster.take_received(3, other), Some(granted(5, false)), "also after a restart");
    cluster.send_as_fake_peer(3, other, &vote(6, (9, 4), false));
    assert_eq!(cluster.take_received(3, other), Some(granted(6, true)));
}

#[test]
fn refused_candidates_do_not_postpone_an_election() {
    let (mut cluster, link) = follower();
    let log = vec![super::entry(1, 1)];
    cluster.send_as_fake_peer(2, link, &append(1, (0, 0), 0, log));
    cluster.expire_election_timeout(1);
    let mut campaigns = 0;
    for term in 2..20 {
        cluster.send_as_fake_peer(2, link, &vote(term, (0, 0), false));
        assert_eq!((cluster.status(1).term, cluster.status(1).role), (term, Role::Follower));
        cluster.advance_time(ms(300));
        campaigns += u32::from(cluster.status(1).role == Role::PreCandidate);
    }
    assert!(campaigns >= 2, "{campaigns} campaigns in five election timeouts");
}

#[test]
fn scenario_6_a_prevote_changes_nothing() {
    let (mut cluster, link) = follower();
    cluster.send_as_fake_peer(2, link, &vote(5, (0, 0), true));
    let answer = |term, granted| vec![Message::VoteResponse { term, pre: true, granted }];
    assert_eq!(
        cluster.take_received(2, link),
        Some(answer(5, true)),
        "with the term that was asked for"
    );
    assert_eq!((cluster.status(1).term, cluster.status(1).vote), (0, None));
    cluster.send_as_fake_peer(2, link, &vote(7, (0, 0), false));
    cluster.take_received(2, link);
    cluster.send_as_fake_peer(2, link, &vote(7, (0, 0), true));
    assert_eq!(cluster.take_received(2, link), Some(answer(7, false)), "with its own");
}

#[test]
fn scenario_111_a_vote_is_sent_when_it_is_durable() {
    let (mut cluster, link) = follower();
    cluster.suspend_syncs(1);
    cluster.send_as_fake_peer(2, link, &vote(5, (0, 0), false));
    assert_eq!(cluster.take_received(2, link), Some(vec![]));
    cluster.sync_disk(1, 2); // persists term and vote, but not the term of the vote
    cluster.run_until_idle();
    assert_eq!(cluster.take_received(2, link), Some(vec![]));
    cluster.resume_syncs(1);
    assert_eq!(cluster.take_received(2, link).map(|heard| heard.len()), Some(1));
}

#[test]
fn scenario_12_its_own_vote_counts_when_it_is_durable() {
    let mut cluster = Cluster::with_voters(1);
    cluster.suspend_syncs(1);
    cluster.advance_time(ms(5_000));
    assert_eq!(cluster.status(1).role, Role::Candidate);
    cluster.resume_syncs(1);
    assert_eq!(cluster.status(1).role, Role::Leader);
}

#[test]
fn a_candidate_does_not_lead_before_its_term_is_durable() {
    let mut cluster = Cluster::with_voters_tuned(5, |setup| setup.pre_vote = false);
    cluster.run_until_idle();
    cluster.suspend_syncs(1);
    cluster.expire_election_timeout(1);
    cluster.run_until_idle();
    assert_eq!(cluster.status(1).role, Role::Candidate, "a quorum has voted for it");
    cluster.resume_syncs(1);
    assert_eq!(cluster.status(1).role, Role::Leader);
}

#[test]
fn scenario_9_a_candidate_concedes_to_the_leader_of_its_term() {
    let (mut cluster, link) = follower();
    cluster.setup.pre_vote = false;
    cluster.restart(1);
    cluster.advance_time(ms(2_500));
    assert_eq!(cluster.status(1).role, Role::Candidate);
    let term = cluster.status(1).term;
    assert_eq!(cluster.take_received(2, link), None, "of the run before");
    let link = cluster.dial_as(2, 1);
    cluster.send_as_fake_peer(2, link, &append(term, (0, 0), 0, vec![]));
    assert_eq!(
        (cluster.status(1).role, cluster.status(1).leader),
        (Role::Follower, Some(NodeId(2)))
    );
}

#[test]
fn scenario_11_timeouts_are_random_and_within_their_bounds() {
    let first_asks = |pre_vote: bool, role: Role| -> Vec<u128> {
        let first = |seed| {
            let mut cluster = Cluster::empty(&[1, 2, 3], &[]).with_seed(seed);
            cluster.setup.pre_vote = pre_vote;
            cluster.start(1);
            cluster.run_until("it asks", |cluster| cluster.status(1).role == role);
            cluster.now.as_millis().into()
        };
        (0..40).map(first).collect()
    };
    let spread = |all: &[u128], unit: u128| {
        let seen: std::collections::BTreeSet<u128> = all.iter().map(|ms| ms / unit).collect();
        assert!(seen.len() > 6, "{all:?}");
    };
    let waits = first_asks(false, Role::Candidate);
    assert!(waits.iter().all(|ms| (1000..2000).contains(ms)), "{waits:?}");
    spread(&waits, 100);
    // A PreVote is not disruptive, and no leader is known at startup.
    let waits = first_asks(true, Role::PreCandidate);
    assert!(waits.iter().all(|ms| (50..250).contains(ms)), "{waits:?}");
    spread(&waits, 20);
}

/// In a cluster of five whose leader is member 3, returns the member that replaces that leader, and
/// how long the replacement took.
fn replacement(seed: u64, gone: Option<u64>) -> (Option<u64>, Duration) {
    let mut cluster = Cluster::empty(&[1, 2, 3, 4, 5], &[]).with_seed(seed);
    (1..=5).for_each(|id| cluster.start(id));
    cluster.make_primary(3);
    cluster.advance_time(ms(500)); // all members are up to date
    gone.into_iter().for_each(|id| cluster.crash(id));
    let start = cluster.now;
    cluster.crash(3);
    cluster.run_until("another leads", |cluster| cluster.primary().is_some());
    (cluster.primary(), cluster.now.since(start))
}

#[test]
fn voters_take_turns_by_their_ids_when_the_leaders_connection_breaks() {
    for seed in 0..40 {
        let (leader, time) = replacement(seed, None);
        assert!(leader == Some(5) && time < ms(30), "{leader:?} after {time:?}");
        let (leader, time) = replacement(seed, Some(5));
        assert!(leader == Some(4), "{leader:?} after {time:?}");
        assert!(time >= ms(50) && time < ms(80), "{leader:?} after {time:?}");
    }
}

#[test]
fn scenarios_15_18_a_learner_never_campaigns_but_votes_on_request() {
    let mut cluster = Cluster::empty(&[2, 3], &[1]);
    [2, 3].into_iter().for_each(|id| cluster.make_fake_peer(id));
    cluster.start(1);
    cluster.advance_time(ms(10_000));
    assert_eq!((cluster.status(1).role, cluster.status(1).term), (Role::Follower, 0));
    let link = cluster.dial_as(2, 1);
    cluster.send_as_fake_peer(2, link, &vote(2, (0, 0), false));
    let granted = Message::VoteResponse { term: 2, pre: false, granted: true };
    assert_eq!(cluster.take_received(2, link), Some(vec![granted]));
    cluster.send_as_fake_peer(2, link, &Message::TimeoutNow { term: 2 });
    assert_eq!(cluster.status(1).role, Role::Follower, "scenario 17");
}

#[test]
fn scenarios_27_28_a_leader_without_a_quorum_steps_down() {
    let mut cluster = Cluster::with_voters(3);
    let leader = cluster.wait_for_agreed_primary();
    let followers: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    cluster.block_between(leader, followers[0]);
    cluster.advance_time(ms(5_000));
    assert_eq!(cluster.status(leader).role, Role::Leader, "two of three are connected");
    cluster.block_between(leader, followers[1]);
    cluster.advance_time(ms(1_200));
    assert_eq!(cluster.status(leader).role, Role::Follower);
    assert_eq!(cluster.status(leader).leader, None);
}

#[test]
fn scenario_33_a_partitioned_member_causes_no_disruption() {
    let mut cluster = Cluster::led_by_1(3);
    let term = cluster.status(1).term;
    cluster.isolate(3);
    cluster.advance_time(ms(20_000));
    cluster.heal_and_reset_links();
    cluster.wait_for_agreed_primary();
    assert_eq!((cluster.primary(), cluster.status(1).term), (Some(1), term));
}

#[test]
fn scenarios_32_30_without_prevote_a_higher_term_forces_a_new_election() {
    let mut cluster = Cluster::led_by_1_with(3, |setup| setup.pre_vote = false);
    cluster.isolate(3);
    cluster.advance_time(ms(20_000));
    let term = cluster.status(3).term;
    assert!(term > cluster.status(1).term, "it stood for election all the time");
    cluster.heal_and_reset_links();
    cluster.wait_for_agreed_primary();
    assert!(cluster.status(1).term >= term, "the stuck candidate is freed by its answer");
}

#[test]
fn scenarios_24_29_a_follower_with_a_live_leader_refuses_votes() {
    let (mut cluster, link) = follower();
    cluster.send_as_fake_peer(2, link, &append(3, (0, 0), 0, vec![]));
    cluster.take_received(2, link);
    let other = cluster.dial_as(3, 1);
    cluster.send_as_fake_peer(3, other, &vote(9, (9, 9), false));
    assert_eq!(cluster.take_received(3, other), Some(vec![]), "not even the term is taken");
    assert_eq!(cluster.status(1).term, 3);
    cluster.send_as_fake_peer(3, other, &vote(9, (9, 9), true));
    let refused = Message::VoteResponse { term: 3, pre: true, granted: false };
    assert_eq!(cluster.take_received(3, other), Some(vec![refused]));
    let transfer =
        Message::Vote { term: 9, last_index: 9, last_term: 9, pre: false, transfer: true };
    cluster.send_as_fake_peer(3, other, &transfer);
    let granted = Message::VoteResponse { term: 9, pre: false, granted: true };
    assert_eq!(cluster.take_received(3, other), Some(vec![granted]), "the leader itself wants it");
}

#[test]
fn scenario_20_a_member_that_missed_terms_rejoins() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.isolate(3);
    for id in [2, 1, 2] {
        let leader = cluster.primary().expect("one leads");
        cluster.feed_input(leader, Input::TransferRequested { to: NodeId(id) });
        cluster.run_until("it leads", |cluster| cluster.primary() == Some(id));
    }
    assert!(cluster.status(3).term < cluster.status(2).term);
    cluster.heal_and_reset_links();
    cluster.crash(1);
    let leader = cluster.wait_for_agreed_primary();
    cluster.propose(leader, &["a"]);
    cluster.advance_time(ms(500));
    cluster.assert_all_applied(&["a"]);
}

#[test]
fn scenarios_21_38_members_with_different_settings_make_progress() {
    let mut cluster = Cluster::with_voters_tuned(3, |setup| {
        (setup.pre_vote, setup.check_quorum) = (false, false)
    });
    let mut texts = Vec::new();
    for (id, pre_vote, check_quorum) in
        [(1, true, false), (2, false, true), (3, true, true), (1, true, true), (2, true, true)]
    {
        let leader = cluster.wait_for_agreed_primary();
        texts.push(format!("{}", texts.len()));
        cluster.propose(leader, &[texts.last().expect("one was pushed")]);
        (cluster.setup.pre_vote, cluster.setup.check_quorum) = (pre_vote, check_quorum);
        cluster.advance_time(ms(300));
        cluster.restart(id);
    }
    cluster.wait_for_agreed_primary();
    cluster.advance_time(ms(1_000));
    assert_eq!(cluster.applied_items(3), texts, "the cluster made progress in every combination");
}

#[test]
fn scenario_22_a_pre_candidate_of_a_later_term_is_freed() {
    let mut cluster = Cluster::empty(&[1, 2, 3], &[]);
    [1, 2].into_iter().for_each(|id| cluster.start(id));
    cluster.setup.pre_vote = false;
    cluster.start(3);
    cluster.make_primary(1);
    cluster.isolate(3);
    cluster.advance_time(ms(10_000));
    cluster.restart(3);
    let ahead = cluster.status(3).term;
    assert!(ahead > cluster.status(1).term + 2, "it stood for election again and again");
    cluster.crash(3);
    cluster.setup.pre_vote = true;
    cluster.start(3);
    cluster.heal_and_reset_links();
    let leader = cluster.wait_for_agreed_primary();
    assert!(cluster.status(leader).term > ahead, "the members continue in a common term");
}

#[test]
fn scenario_23_concurrent_prevotes_end_in_an_election() {
    let mut cluster = Cluster::with_voters(4);
    let leader = cluster.wait_for_agreed_primary();
    cluster.crash(leader);
    cluster.run_until_idle();
    let others: Vec<u64> = (1..=4).filter(|id| *id != leader).collect();
    cluster.block_between(others[0], others[1]);
    [others[0], others[1]].into_iter().for_each(|id| cluster.expire_election_timeout(id));
    cluster.heal();
    let leader = cluster.wait_for_agreed_primary();
    cluster.propose(leader, &["a"]);
    cluster.advance_time(ms(500));
    cluster.assert_all_applied(&["a"]);
}

/// A configuration takes effect once it is in the log, so a candidate needs both majorities of an
/// uncommitted joint configuration.
#[test]
fn scenario_19_a_candidate_with_a_joint_configuration_needs_both_majorities() {
    let mut cluster = Cluster::empty(&[1, 2, 3], &[]);
    [2, 3, 4, 5].into_iter().for_each(|id| cluster.make_fake_peer(id));
    cluster.start(1);
    let link = cluster.dial_as(2, 1);
    let change = EntryPayload::Item(super::harness::text_item("members 1,4,5 "));
    let entries = vec![Entry::new(1, base::Zxid(1), change)];
    cluster.send_as_fake_peer(2, link, &append(1, (0, 0), 0, entries));
    cluster.send_as_fake_peer(2, link, &Message::TimeoutNow { term: 1 });
    let granted = Message::VoteResponse { term: 2, pre: false, granted: true };
    [2, 3].into_iter().for_each(|id| cluster.reply_as(id, 1, &granted));
    assert_eq!(cluster.status(1).role, Role::Candidate, "all of the old half are not enough");
    cluster.reply_as(4, 1, &granted);
    assert_eq!(cluster.status(1).role, Role::Leader);
}

#[test]
fn scenario_7_two_candidates_and_one_of_them_wins() {
    let mut cluster = Cluster::with_voters_tuned(3, |setup| setup.pre_vote = false);
    cluster.run_until_idle();
    cluster.block_between(1, 3);
    [1, 3].into_iter().for_each(|id| cluster.expire_election_timeout(id));
    cluster.heal();
    let leader = cluster.wait_for_agreed_primary();
    cluster.propose(leader, &["a"]);
    cluster.advance_time(ms(500));
    cluster.assert_all_applied(&["a"]);
}

#[test]
fn a_stalled_election_reports_missing_voters_with_back_off() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.crash(1);
    cluster.crash(2);
    cluster.take_events(3);
    cluster.advance_time(ms(60_000));
    let events = cluster.take_events(3);
    let stalled = events.iter().filter(|line| line.starts_with("there is no leader yet"));
    let stalled: Vec<&String> = stalled.collect();
    assert!((2..=4).contains(&stalled.len()), "{events:?}");
    assert!(stalled.iter().all(|line| line.contains("voted=3 missing=1,2")), "{events:?}");
    cluster.start(2);
    cluster.wait_for_agreed_primary();
    cluster.take_events(3);
    cluster.advance_time(ms(60_000));
    assert!(cluster.take_events(3).is_empty(), "with a leader nothing is missing");
}

#[test]
fn a_follower_reports_a_silent_leader() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.take_events(3);
    cluster.pause(1);
    cluster.advance_time(ms(3_000));
    let events = cluster.take_events(3);
    let is_lost = |line: &String| line.starts_with("stopped following leader=1");
    assert_eq!(events.iter().filter(|line| is_lost(line)).count(), 1, "{events:?}");
}
