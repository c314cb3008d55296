//! Replication and commitment.

use super::harness::{Cluster, ClusterHarness, ms, text_item};
use super::{append, entry, follower};
use crate::frames::Message;
use crate::{ReplicationState, Role};
use base::{NodeId, Zxid};
use broadcast::{Input, RejectionReason, UndeliveredOutcome};

fn accepted(term: u64, index: u64) -> Option<Vec<Message>> {
    Some(vec![Message::AppendResponse { term, index, hint: None }])
}

fn rejected(term: u64, index: u64, hint: (u64, u64)) -> Option<Vec<Message>> {
    Some(vec![Message::AppendResponse { term, index, hint: Some(hint) }])
}

#[test]
fn scenario_39_proposals_reach_all_members_and_the_proposer_gets_the_outcome() {
    let mut cluster = Cluster::with_voters(5);
    let leader = cluster.wait_for_agreed_primary();
    let contexts = cluster.propose(leader, &["a", "b", "c"]);
    cluster.advance_time(ms(200));
    cluster.assert_all_applied(&["a", "b", "c"]);
    assert!(
        contexts.iter().all(|context| cluster.proposal_outcome(leader, *context) == Some(None))
    );
}

#[test]
fn scenario_39_a_forwarded_request_reaches_the_primary_and_is_answered() {
    let mut cluster = Cluster::with_voters(3);
    let leader = cluster.wait_for_agreed_primary();
    let replica = if leader == 1 { 2 } else { 1 };
    cluster.session_report = text_item("beat");
    cluster.feed_input(replica, Input::Forward { message: text_item("do it") });
    cluster.run_until_idle();
    assert!(cluster.members[&leader].messages.contains(&text_item("do it")));
    let to = cluster.members[&leader].forwarder.expect("it was forwarded");
    cluster.submit_texts(leader, &["it"]);
    cluster.feed_input(leader, Input::Answer { to, message: text_item("done") });
    cluster.advance_time(ms(300));
    assert!(cluster.members[&replica].messages.contains(&text_item("done")));
    let beats = cluster.members[&leader].messages.iter().filter(|message| ***message == *b"beat");
    assert!(beats.count() >= 2, "the replicas' services respond to heartbeats");
}

#[test]
fn scenario_44_the_matrix_of_appends() {
    let (mut cluster, link) = follower();
    let mut say = |message: Message| {
        cluster.send_as_fake_peer(2, link, &message);
        let last = cluster.take_received(2, link).and_then(|mut heard| heard.pop());
        (last.map(|last| vec![last]), cluster.status(1))
    };
    let (heard, _) = say(append(1, (0, 0), 0, vec![entry(1, 1), entry(1, 2)]));
    assert_eq!(heard, accepted(1, 2));
    let (heard, _) = say(append(1, (5, 1), 0, vec![]));
    assert_eq!(heard, rejected(1, 5, (2, 1)), "the previous entry is missing");
    let (heard, status) = say(append(2, (2, 2), 0, vec![entry(2, 3)]));
    assert_eq!(
        (heard, status.last_index),
        (rejected(2, 2, (2, 1)), 2),
        "the previous entry differs"
    );
    let (heard, status) = say(append(2, (1, 1), 0, vec![entry(2, 2), entry(2, 3)]));
    assert_eq!(
        (heard, status.last_index),
        (accepted(2, 3), 3),
        "conflicting entries are truncated"
    );
    let (heard, status) = say(append(2, (1, 1), 0, vec![entry(2, 2)]));
    assert_eq!((heard, status.last_index), (accepted(2, 3), 3), "matching entries are kept");
    let (_, status) = say(append(2, (3, 2), 99, vec![]));
    assert_eq!(status.committed, 3, "no further than the log");
    let (heard, status) = say(append(2, (1, 1), 0, vec![]));
    assert_eq!((heard, status.committed), (accepted(2, 3), 3), "late, and committed long ago");
    assert_eq!(cluster.applied_items(1), ["1.1", "2.2", "2.3"]);
}

#[test]
fn scenario_43_messages_of_an_earlier_term_are_answered_with_the_current_one() {
    let (mut cluster, link) = follower();
    cluster.send_as_fake_peer(2, link, &append(4, (0, 0), 0, vec![entry(4, 1)]));
    cluster.take_received(2, link);
    let old = cluster.dial_as(3, 1);
    cluster.send_as_fake_peer(3, old, &append(3, (0, 0), 0, vec![entry(3, 1)]));
    assert_eq!(cluster.take_received(3, old), rejected(4, 0, (0, 0)));
    assert_eq!((cluster.status(1).leader, cluster.status(1).term), (Some(NodeId(2)), 4));
}

#[test]
fn scenario_45_a_follower_commits_only_matching_entries() {
    let (mut cluster, link) = follower();
    cluster.send_as_fake_peer(
        2,
        link,
        &append(1, (0, 0), 0, vec![entry(1, 1), entry(1, 2), entry(1, 3)]),
    );
    let other = cluster.dial_as(3, 1);
    // The leader of term 2 shares only the first entry with this follower, and has committed a
    // different second entry.
    cluster.send_as_fake_peer(3, other, &append(2, (1, 1), 0, vec![]));
    cluster.send_as_fake_peer(3, other, &Message::Commit { term: 2, commit: 3 });
    assert_eq!(cluster.status(1).committed, 1);
    cluster.send_as_fake_peer(
        3,
        other,
        &Message::Heartbeat { term: 2, commit: 2, round: 1, beat: false },
    );
    assert_eq!(cluster.status(1).committed, 1);
}

#[test]
fn scenario_112_an_acknowledgement_waits_for_the_disk() {
    let (mut cluster, link) = follower();
    cluster.suspend_syncs(1);
    cluster.send_as_fake_peer(2, link, &append(1, (0, 0), 0, vec![entry(1, 1), entry(1, 2)]));
    assert_eq!(cluster.take_received(2, link), Some(vec![]));
    cluster.sync_disk(1, 2); // persists the term and the first entry
    cluster.run_until_idle();
    assert_eq!(cluster.take_received(2, link), accepted(1, 1));
    cluster.resume_syncs(1);
    assert_eq!(cluster.take_received(2, link), accepted(1, 2));
}

#[test]
fn a_leader_counts_itself_when_its_disk_has_it_and_others_without() {
    let mut cluster = Cluster::led_by_1(3);
    [2, 3].into_iter().for_each(|id| cluster.suspend_syncs(id));
    cluster.propose(1, &["a"]);
    assert_eq!(cluster.status(1).committed_at, Zxid(0), "its own disk is one of three");
    cluster.resume_syncs(2);
    assert_eq!(cluster.status(1).committed_at, Zxid(1));
    cluster.suspend_syncs(1);
    cluster.resume_syncs(3);
    cluster.propose(1, &["b"]);
    assert_eq!(cluster.status(1).committed_at, Zxid(2), "without its own disk");
    assert_eq!(cluster.applied_items(1), ["a"], "nothing is applied before it is durable here");
    cluster.resume_syncs(1);
    assert_eq!(cluster.applied_items(1), ["a", "b"]);
}

/// An entry of an earlier term is not committed merely because a majority has stored it. It is
/// committed only together with a later entry of the leader's term. See figure 8 of Ongaro,
/// Ousterhout, "In search of an understandable consensus algorithm", USENIX ATC 2014.
#[test]
fn scenarios_40_41_an_old_entry_is_committed_with_one_of_the_own_term() {
    let (mut cluster, link) = follower();
    cluster.send_as_fake_peer(2, link, &append(1, (0, 0), 0, vec![entry(1, 1)]));
    // Member 1 stands for election in term 2, and member 2 votes for it.
    cluster.send_as_fake_peer(2, link, &Message::TimeoutNow { term: 1 });
    let term = cluster.status(1).term;
    assert_eq!((cluster.status(1).role, term), (Role::Candidate, 2));
    cluster.reply_as(2, 1, &Message::VoteResponse { term, pre: false, granted: true });
    assert_eq!(cluster.status(1).role, Role::Leader);
    cluster.reply_as(2, 1, &Message::AppendResponse { term, index: 1, hint: None });
    assert_eq!(cluster.status(1).committed, 0, "the entry of term 1 is on two of three");
    cluster.reply_as(2, 1, &Message::AppendResponse { term, index: 2, hint: None });
    assert_eq!(cluster.status(1).committed, 2);
    assert_eq!(cluster.applied_items(1), ["1.1"]);
    assert_eq!(cluster.primary(), Some(1), "and only now the service may propose");
}

/// A new leader repairs diverging logs with few probes: figure 7 of the same paper.
#[test]
fn scenario_47_diverging_logs_are_repaired_with_one_probe_per_term() {
    let (mut cluster, link) = follower();
    let terms = [1, 1, 1, 4, 4, 5, 5, 6, 6, 6];
    let entries = (1..).zip(terms).map(|(at, term)| entry(term, at)).collect();
    cluster.send_as_fake_peer(2, link, &append(6, (0, 0), 0, entries));
    cluster.send_as_fake_peer(2, link, &Message::TimeoutNow { term: 6 });
    cluster.take_requests_from(3, 1);
    cluster.reply_as(2, 1, &Message::VoteResponse { term: 7, pre: false, granted: true });
    // A follower with terms 1 1 1 2 2 2 3 3 3 3 3: figure 7, (f).
    let prev = |heard: Vec<Message>| match &heard[..] {
        [Message::Append { prev_index, prev_term, .. }] => (*prev_index, *prev_term),
        other => panic!("{other:?}"),
    };
    assert_eq!(prev(cluster.take_requests_from(3, 1)), (10, 6));
    let hint = Some((10, 3));
    cluster.reply_as(3, 1, &Message::AppendResponse { term: 7, index: 10, hint });
    assert_eq!(
        prev(cluster.take_requests_from(3, 1)),
        (3, 1),
        "nothing of the terms 2 and 3 is here"
    );
}

#[test]
fn scenario_50_a_commit_reaches_followers_at_once() {
    let mut cluster = Cluster::with_voters(3);
    let leader = cluster.wait_for_agreed_primary();
    cluster.propose(leader, &["a"]);
    cluster.assert_all_applied(&["a"]);
}

#[test]
fn scenarios_51_116_refused_proposals_carry_their_reason() {
    let mut cluster = Cluster::with_voters_tuned(1, |setup| setup.limits.uncommitted_bytes_max = 5);
    cluster.wait_for_agreed_primary();
    cluster.suspend_syncs(1);
    let contexts = cluster.propose(1, &["a first one, however large"]);
    assert_eq!(cluster.proposal_outcome(1, contexts[0]), None);
    let contexts = cluster.propose(1, &["b"]);
    let full = Some(Some(UndeliveredOutcome::Rejected(RejectionReason::Full)));
    assert_eq!(cluster.proposal_outcome(1, contexts[0]), full);
    let contexts = cluster.propose(1, &["c"]);
    let order = Some(Some(UndeliveredOutcome::Rejected(RejectionReason::OutOfOrder)));
    assert_eq!(cluster.proposal_outcome(1, contexts[0]), order, "its zxid is not the next one");
    cluster.resume_syncs(1);
    assert_eq!(cluster.applied_items(1).len(), 1);
}

#[test]
fn scenario_116_a_follower_refuses_proposals_and_a_deposed_leader_reports_it() {
    let mut cluster = Cluster::led_by_1(3);
    let contexts = cluster.propose(2, &["a"]);
    let refused = Some(Some(UndeliveredOutcome::Rejected(RejectionReason::NotPrimary)));
    assert_eq!(cluster.proposal_outcome(2, contexts[0]), refused);
    cluster.isolate(1);
    let contexts = cluster.propose(1, &["lost"]);
    cluster.advance_time(ms(5_000));
    assert_eq!(cluster.proposal_outcome(1, contexts[0]), None, "the outcome is unknown");
    assert_eq!(cluster.members[&1].view, broadcast::ServingRole::WithoutQuorum);
    let leader = cluster.wait_for_primary();
    cluster.propose(leader, &["b"]);
    cluster.heal_and_reset_links();
    cluster.wait_for_agreed_primary();
    cluster.advance_time(ms(1_000));
    cluster.assert_all_applied(&["b"]);
}

#[test]
fn scenario_115_a_proposal_with_unknown_outcome_is_applied_at_most_once() {
    let mut cluster = Cluster::led_by_1(3);
    // One proposal that the next leader has, and one that it lacks.
    [2, 3].into_iter().for_each(|id| cluster.suspend_syncs(id));
    let contexts = cluster.propose(1, &["kept"]);
    cluster.isolate(1);
    [2, 3].into_iter().for_each(|id| cluster.resume_syncs(id));
    let lost = cluster.propose(1, &["lost"]);
    cluster
        .run_until("another leads", |cluster| cluster.primary().is_some_and(|leader| leader != 1));
    assert_eq!(
        (cluster.proposal_outcome(1, contexts[0]), cluster.proposal_outcome(1, lost[0])),
        (None, None)
    );
    // The new leader appends another item before the old leader reconnects.
    let leader = cluster.primary().expect("it was seen");
    cluster.propose(leader, &["again"]);
    cluster.heal_and_reset_links();
    cluster.wait_for_agreed_primary();
    cluster.advance_time(ms(1_000));
    cluster.assert_all_applied(&["kept", "again"]);
}

#[test]
fn scenarios_56_58_the_window_bounds_the_frames_in_flight_to_a_silent_follower() {
    let mut cluster = Cluster::led_by_1_with(3, |setup| {
        (setup.limits.inflight_max, setup.limits.append_size_max) = (3, 1);
    });
    cluster.suspend_syncs(3);
    for n in 0..20 {
        cluster.propose(1, &[&format!("{n}")]);
    }
    assert_eq!(cluster.status(1).committed_at, Zxid(20), "the other members continue");
    assert_eq!(cluster.status(3).last, Zxid(3), "three frames of one entry");
    assert_eq!(cluster.status(1).followers[&NodeId(3)].1, ReplicationState::Replicate);
    cluster.resume_syncs(3);
    cluster.advance_time(ms(100));
    assert_eq!(cluster.applied_items(3).len(), 20);
}

/// A cluster of three in which member 1 leads term 2. The test plays the other two members.
fn leader(append_size_max: usize) -> Cluster {
    let mut cluster = Cluster::empty(&[1, 2, 3], &[]);
    cluster.setup.limits.append_size_max = append_size_max;
    [2, 3].into_iter().for_each(|id| cluster.make_fake_peer(id));
    cluster.start(1);
    let link = cluster.dial_as(2, 1);
    cluster.send_as_fake_peer(2, link, &Message::TimeoutNow { term: 1 });
    cluster.reply_as(2, 1, &Message::VoteResponse { term: 2, pre: false, granted: true });
    cluster.reply_as(2, 1, &Message::AppendResponse { term: 2, index: 1, hint: None });
    assert_eq!(cluster.primary(), Some(1));
    cluster
}

fn sizes(heard: &[Message]) -> Vec<usize> {
    let count = |message: &Message| {
        let Message::Append { entries, .. } = message else { return None };
        Some(entries.len())
    };
    heard.iter().filter_map(count).collect()
}

#[test]
fn scenario_46_a_heartbeat_response_repeats_a_pending_probe() {
    let mut cluster = leader(1 << 20);
    cluster.advance_time(ms(110));
    [2, 3].into_iter().for_each(|id| {
        cluster.take_requests_from(id, 1);
        cluster.reply_as(id, 1, &Message::HeartbeatResponse { term: 2, round: 1 });
    });
    assert_eq!(sizes(&cluster.take_requests_from(2, 1)), [0_usize; 0], "it has all");
    assert_eq!(sizes(&cluster.take_requests_from(3, 1)), [0], "a probe without entries");
}

#[test]
fn scenario_53_entries_travel_in_frames_of_bounded_size() {
    // An entry of one byte takes 22 bytes of a frame.
    let mut cluster = leader(60);
    [2, 3].into_iter().for_each(|id| drop(cluster.take_requests_from(id, 1)));
    let texts: Vec<String> = (0..9).map(|n| n.to_string()).collect();
    cluster.propose(1, &texts.iter().map(String::as_str).collect::<Vec<_>>());
    assert_eq!(sizes(&cluster.take_requests_from(2, 1)), [2, 2, 2, 2, 1]);
    assert_eq!(
        sizes(&cluster.take_requests_from(3, 1)),
        [0_usize; 0],
        "its first frame is not answered"
    );
    cluster.reply_as(3, 1, &Message::AppendResponse { term: 2, index: 1, hint: None });
    assert_eq!(sizes(&cluster.take_requests_from(3, 1)), [2, 2, 2, 2, 1]);
}

#[test]
fn scenario_107_two_appends_being_written_are_acknowledged_one_by_one() {
    let (mut cluster, link) = follower();
    cluster.suspend_syncs(1);
    cluster.send_as_fake_peer(2, link, &append(1, (0, 0), 0, vec![entry(1, 1)]));
    cluster.send_as_fake_peer(2, link, &append(1, (1, 1), 0, vec![entry(1, 2)]));
    assert_eq!(cluster.take_received(2, link), Some(vec![]), "nothing is durable");
    let pending = cluster.disks[&1].pending_write_count();
    cluster.sync_disk(1, pending - 1);
    cluster.run_until_idle();
    assert_eq!(cluster.take_received(2, link), accepted(1, 1));
    cluster.resume_syncs(1);
    assert_eq!(cluster.take_received(2, link), accepted(1, 2));
}

#[test]
fn scenario_109_a_leader_whose_disk_is_slow_is_replaced_and_keeps_what_was_decided() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.suspend_syncs(1);
    cluster.propose(1, &["a"]);
    assert_eq!(
        (cluster.applied_items(1).len(), cluster.applied_items(2).len()),
        (0, 1),
        "the entry is not on its own disk"
    );
    cluster.feed_input(1, Input::TransferRequested { to: NodeId(2) });
    cluster.run_until("2 leads", |cluster| cluster.primary() == Some(2));
    cluster.propose(2, &["b"]);
    cluster.crash(1);
    cluster.start(1);
    cluster.wait_for_agreed_primary();
    cluster.advance_time(ms(500));
    cluster.assert_all_applied(&["a", "b"]);
}

/// A leader with a full window sends nothing more. A follower that stays on the same connection
/// after a failed PreVote must therefore still acknowledge the earlier entries.
#[test]
fn scenario_59_a_follower_that_resumes_acknowledges_earlier_entries() {
    let (mut cluster, link) = follower();
    cluster.suspend_syncs(1);
    cluster.send_as_fake_peer(2, link, &append(1, (0, 0), 0, vec![entry(1, 1), entry(1, 2)]));
    cluster.expire_election_timeout(1);
    assert_eq!(cluster.status(1).role, Role::PreCandidate);
    cluster.resume_syncs(1);
    cluster.take_received(2, link);
    cluster.send_as_fake_peer(
        2,
        link,
        &Message::Heartbeat { term: 1, commit: 2, round: 1, beat: false },
    );
    let heard = cluster.take_received(2, link).unwrap_or_default();
    let accepted = Message::AppendResponse { term: 1, index: 2, hint: None };
    assert!(heard.contains(&accepted), "{heard:?}");
    assert_eq!(cluster.status(1).committed, 2, "and knows what of it is committed");
}

#[test]
fn scenario_60_a_follower_that_comes_back_is_served_at_once() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.propose(1, &["a"]);
    cluster.restart(3);
    cluster.advance_time(ms(600));
    assert_eq!(cluster.status(1).followers[&NodeId(3)].1, ReplicationState::Replicate);
    cluster.propose(1, &["b"]);
    cluster.assert_all_applied(&["a", "b"]);
}

#[test]
fn scenario_54_a_batch_of_proposals_shares_one_frame() {
    let mut cluster = Cluster::led_by_1(2);
    let texts: Vec<String> = (0..100).map(|n| n.to_string()).collect();
    let texts: Vec<&str> = texts.iter().map(String::as_str).collect();
    cluster.submit_texts(1, &texts);
    let frames = cluster.net.in_flight_count(2);
    assert_eq!(frames, 1, "one burst for one follower");
    cluster.run_until_idle();
    assert_eq!(cluster.applied_items(2).len(), 100);
}

#[test]
fn a_follower_stays_silent_after_a_disk_failure() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.feed_input(2, Input::DiskFailed { at: base::Lsn(9) });
    assert_eq!(cluster.status(2).role, Role::Silent);
    cluster.propose(1, &["a"]);
    cluster.advance_time(ms(5_000));
    assert_eq!(cluster.applied_items(3), ["a"]);
    assert!(cluster.applied_items(2).is_empty(), "scenario 113");
    let contexts = cluster.propose(2, &["b"]);
    let refused = Some(Some(UndeliveredOutcome::Rejected(RejectionReason::DiskFailed)));
    assert_eq!(cluster.proposal_outcome(2, contexts[0]), refused);
}
