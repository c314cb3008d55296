//! Elections: votes, rounds, and which notifications are trusted.

use super::harness::{Cluster, ClusterHarness, ensemble_text};
use super::{alone, ms, z};
use crate::ELECTION;
use wire::quorum::ServerState::{Following, Leading, Looking};
use wire::quorum::{PacketKind, PeerState};

/// The minimum interval between retransmissions of a vote.
const NOTIFY_MIN: std::time::Duration = ms(200);

#[test]
fn three_fresh_servers_have_a_leader_and_no_transaction() {
    let cluster = Cluster::elected(3);
    for id in 1..=3 {
        assert_eq!(cluster.epochs(id), (1, 1), "member {id}");
    }
    cluster.assert_all_applied(&[]);
    assert_eq!(cluster.leaders(), [3]);
}

#[test]
fn votes_are_ranked_by_epoch_then_zxid_then_id() {
    let mut cluster = Cluster::empty(&ensemble_text(3, 0));
    cluster.prepare_disk(1, (2, 2), &[(z(1, 1), "a")]);
    cluster.prepare_disk(2, (1, 1), &[(z(1, 1), "a"), (z(1, 2), "void")]);
    cluster.prepare_disk(3, (1, 1), &[(z(1, 1), "a")]);
    cluster.start_all();
    assert_eq!(cluster.elect(), 1, "the epoch");
    cluster.assert_all_applied(&["a"]);

    let mut cluster = Cluster::with_logs([&["a"], &["a", "b"], &["a"]]);
    cluster.start_all();
    assert_eq!(cluster.elect(), 2, "the zxid");
    cluster.assert_all_applied(&["a", "b"]);
}

#[test]
fn vote_from_an_older_round_gets_a_response_but_is_not_counted() {
    let mut cluster = alone(3, 3);
    let link = cluster.link_to(1, ELECTION);
    let before = cluster.votes(1, link).len();
    cluster.vote(1, link, Looking, (3, 0, 0, 0));
    cluster.advance_time(ms(150));
    assert_eq!(cluster.votes(1, link)[before..], [(Looking, 3, 1)], "the answer");
    cluster.advance_time(ms(300));
    assert_eq!(cluster.status(3).role, PeerState::Looking);
}

#[test]
fn vote_from_a_newer_round_starts_that_round() {
    let mut cluster = alone(3, 5);
    let [one, two] = [1, 2].map(|id| cluster.link_to(id, ELECTION));
    cluster.vote(1, one, Looking, (3, 0, 0, 1));
    cluster.vote(2, two, Looking, (1, 0, 0, 7));
    assert_eq!(cluster.marks(3).round, 7);
    cluster.advance_time(ms(300));
    assert_eq!(cluster.status(3).role, PeerState::Looking, "the vote of round 1 is forgotten");
    assert_eq!(
        cluster.votes(2, two).last(),
        Some(&(Looking, 3, 7)),
        "its own vote is the better one"
    );
}

#[test]
fn vote_from_a_newer_round_is_compared_with_the_initial_vote() {
    let mut cluster = alone(2, 5);
    let [three, one] = [cluster.open(3, 2), cluster.link_to(1, ELECTION)];
    cluster.vote(3, three, Looking, (3, 4, z(4, 9), 1));
    assert_eq!(cluster.votes(1, one).last(), Some(&(Looking, 3, 1)), "the better one is adopted");
    cluster.vote(1, one, Looking, (1, 0, 0, 2));
    assert_eq!(cluster.votes(1, one).last(), Some(&(Looking, 2, 2)), "3 has to say it again");
}

#[test]
fn lost_votes_are_retransmitted() {
    let mut cluster = Cluster::empty(&ensemble_text(3, 0));
    cluster.start_all();
    (1..=3).for_each(|id| cluster.isolate(id));
    cluster.advance_time(ms(5_000));
    assert_eq!(cluster.leader(), None);
    cluster.heal();
    cluster.elect();
}

#[test]
fn joining_member_needs_a_quorum_of_final_votes_and_the_leaders_own() {
    let mut cluster = alone(1, 3);
    let two = cluster.open(2, 1);
    cluster.vote(2, two, Following, (3, 1, 0, 5));
    cluster.advance_time(ms(500));
    assert_eq!(cluster.status(1).role, PeerState::Looking, "one vote");
    let three = cluster.open(3, 1);
    cluster.vote(3, three, Leading, (3, 1, 0, 5));
    assert_eq!((cluster.status(1).role, cluster.marks(1).round), (PeerState::Following, 5));
}

#[test]
fn dead_leader_is_not_followed_even_if_a_quorum_reports_it() {
    let mut cluster = alone(1, 5);
    for id in [2, 3, 4] {
        let link = cluster.open(id, 1);
        cluster.vote(id, link, Following, (5, 1, 0, 5));
    }
    cluster.advance_time(ms(2_000));
    assert_eq!(cluster.status(1).role, PeerState::Looking);
}

#[test]
fn leader_without_support_is_not_followed() {
    let mut cluster = alone(1, 3);
    let three = cluster.open(3, 1);
    cluster.vote(3, three, Leading, (3, 9, z(9, 9), 5));
    cluster.advance_time(ms(2_000));
    assert_eq!(cluster.status(1).role, PeerState::Looking);
}

#[test]
fn vote_for_a_non_member_is_ignored() {
    let mut cluster = alone(1, 3);
    for id in [2, 3] {
        let link = cluster.open(id, 1);
        cluster.vote(id, link, Looking, (9, 9, z(9, 9), 1));
        cluster.vote(id, link, Following, (9, 9, z(9, 9), 1));
    }
    cluster.advance_time(ms(2_000));
    assert_eq!(cluster.status(1).role, PeerState::Looking);
}

#[test]
fn votes_of_observers_and_non_members_do_not_count() {
    let mut cluster = Cluster::empty(&ensemble_text(3, 1));
    [2, 3, 4, 7].into_iter().for_each(|id| cluster.play(id));
    cluster.start_all();
    for id in [4, 7] {
        let link = cluster.open(id, 1);
        cluster.vote(id, link, Looking, (1, 0, 0, 1));
        assert!(!cluster.votes(id, link).is_empty(), "they are answered: so they learn who leads");
    }
    cluster.advance_time(ms(500));
    assert_eq!(cluster.status(1).role, PeerState::Looking);
}

#[test]
fn better_vote_may_arrive_during_the_finalize_wait() {
    let mut cluster = alone(2, 3);
    let one = cluster.link_to(1, ELECTION);
    cluster.vote(1, one, Looking, (2, 0, 0, 1));
    cluster.advance_time(ms(100));
    assert_eq!(cluster.status(2).role, PeerState::Looking, "it waits for 3");
    let three = cluster.open(3, 2);
    cluster.vote(3, three, Looking, (3, 0, 0, 1));
    cluster.advance_time(ms(300));
    let status = cluster.status(2);
    assert_eq!((status.role, status.leader), (PeerState::Following, Some(base::NodeId(3))));
}

/// Member 2 cannot reach 3, so it leads as soon as 1 votes for it. The better vote of 3 is still on
/// its way to 1.
fn elected_too_early() -> Cluster {
    let mut cluster = Cluster::empty(&ensemble_text(3, 0));
    cluster.part(2, 3);
    cluster.restart(3);
    cluster.advance_time(ms(10));
    cluster.hold(3, 1, ELECTION);
    cluster.restart(1);
    cluster.restart(2);
    cluster.advance_time(ms(10));
    assert_eq!([1, 2].map(|id| cluster.status(id).role), [PeerState::Looking, PeerState::Leading]);
    cluster
}

#[test]
fn leader_follows_the_better_candidate_to_which_its_voter_switches() {
    let mut cluster = elected_too_early();
    cluster.heal();
    cluster.advance_time(ms(10));
    assert_eq!((cluster.leader(), cluster.serving()), (Some(3), vec![1, 2, 3]));
}

/// In each new round, 2 could again win the first vote of 1, and lose it to 3.
#[test]
fn leader_that_loses_its_voter_does_not_start_a_new_round() {
    let mut cluster = elected_too_early();
    cluster.release(3, 1, ELECTION);
    cluster.advance_time(ms(300));
    assert_eq!((cluster.leader(), cluster.serving()), (Some(3), vec![1, 3]));
    assert_eq!([1, 2, 3].map(|id| cluster.marks(id).round), [1; 3]);
}

#[test]
fn leader_waits_while_its_remaining_voters_are_a_quorum() {
    let mut cluster = alone(4, 5);
    let [one, two, three] = [1, 2, 3].map(|id| cluster.link_to(id, ELECTION));
    for (id, link) in [(1, one), (2, two), (3, three)] {
        cluster.vote(id, link, Looking, (4, 0, 0, 1));
    }
    cluster.advance_time(ms(300));
    cluster.vote(1, one, Looking, (5, 0, 0, 1));
    assert_eq!(cluster.count(4, "stopped leading"), 0);
    cluster.vote(2, two, Looking, (5, 0, 0, 2));
    assert_eq!(cluster.votes(2, two).last(), Some(&(Looking, 5, 2)));
}

#[test]
fn established_leader_ignores_a_better_vote_of_its_voter() {
    let mut cluster = alone(2, 3);
    cluster.support(1, 2);
    let learner = cluster.learner(1, 2, PacketKind::FollowerInfo);
    cluster.promise(1, learner, 0, 0);
    cluster.ack(1, learner, z(1, 0));
    let one = cluster.link_to(1, ELECTION);
    cluster.vote(1, one, Looking, (3, 0, 0, 1));
    assert_eq!((cluster.leaders(), cluster.count(2, "stopped leading")), (vec![2], 0));
}

/// An ensemble in which member 3 is a real observer and members 1 and 2 are scripted participants.
/// Also returns the observer's links to them.
fn observing() -> (Cluster, [broadcast::LinkId; 2]) {
    let mut cluster = Cluster::empty(&ensemble_text(2, 1));
    [1, 2].into_iter().for_each(|id| cluster.play(id));
    cluster.start_all();
    cluster.run_until_idle();
    let links = [1, 2].map(|id| cluster.link_to(id, ELECTION));
    (cluster, links)
}

#[test]
fn non_voter_adopts_the_voters_round_even_if_earlier() {
    let (mut cluster, [one, two]) = observing();
    cluster.vote(1, one, Looking, (1, 0, 0, 7));
    assert_eq!(cluster.votes(1, one).last(), Some(&(Looking, 1, 7)));
    cluster.hang_up(1, one);
    cluster.vote(2, two, Looking, (2, 0, 0, 4));
    cluster.advance_time(NOTIFY_MIN);
    assert_eq!(cluster.votes(2, two).last(), Some(&(Looking, 2, 4)), "and says what they say");
    cluster.advance_time(ms(10));
    let one = cluster.link_to(1, ELECTION);
    cluster.vote(1, one, Looking, (2, 0, 0, 4));
    cluster.advance_time(ms(300));
    assert_eq!((cluster.status(3).role, cluster.marks(3).round), (PeerState::Observing, 4));
}

#[test]
fn non_voter_does_not_oscillate_between_partitioned_voters() {
    let (mut cluster, [one, two]) = observing();
    cluster.vote(1, one, Looking, (1, 0, 0, 7));
    let before = cluster.votes(1, one).len();
    for _ in 0..20 {
        cluster.vote(2, two, Looking, (2, 0, 0, 4));
        cluster.vote(1, one, Looking, (1, 0, 0, 7));
    }
    assert_eq!(cluster.votes(1, one).len(), before, "nothing new is to be said");
    cluster.vote(2, two, Looking, (2, 0, 0, 4));
    cluster.advance_time(NOTIFY_MIN);
    assert_eq!(cluster.marks(3).round, 7, "1 is there still");
    cluster.vote(1, one, Following, (2, 0, 0, 4));
    cluster.vote(2, two, Looking, (2, 0, 0, 5));
    cluster.advance_time(NOTIFY_MIN);
    assert_eq!(cluster.votes(2, two).last(), Some(&(Looking, 2, 5)), "1 looks no more");
}

/// Members 1 and 2 are in different rounds, and their notifications cross in flight. Both must
/// settle on the higher round.
#[test]
fn two_members_without_a_vote_do_not_chase_each_others_rounds() {
    let mut cluster = Cluster::empty(&ensemble_text(5, 0));
    [3, 4, 5].into_iter().for_each(|id| cluster.play(id));
    cluster.start_all();
    for id in [1, 2] {
        cluster.lose_disk(id);
        cluster.restart(id);
    }
    cluster.advance_time(ms(100));
    cluster.hold(1, 2, ELECTION);
    cluster.hold(2, 1, ELECTION);
    for (id, round) in [(1, 17), (2, 16)] {
        let link = cluster.open(3, id);
        cluster.vote(3, link, Looking, (3, 0, 0, round));
        assert_eq!(cluster.marks(id).round, round);
        cluster.part(3, id);
    }
    cluster.release(1, 2, ELECTION);
    cluster.release(2, 1, ELECTION);
    cluster.advance_time(NOTIFY_MIN);
    assert_eq!([1, 2].map(|id| cluster.marks(id).round), [17, 17]);
}

/// If two members consider each other non-voters, each treats the other's response as a new
/// request. Without a rate limit they would respond to each other endlessly.
#[test]
fn looking_member_rate_limits_responses_to_non_voters() {
    let (mut cluster, _) = observing();
    cluster.play(4);
    let four = cluster.open(4, 3);
    let ask = |cluster: &mut Cluster| {
        (0..20).for_each(|_| cluster.vote(4, four, Looking, (4, 0, 0, 1)));
        cluster.votes(4, four).len()
    };
    assert_eq!(ask(&mut cluster), 1);
    cluster.advance_time(ms(200));
    assert_eq!(ask(&mut cluster), 2, "it may have asked anew");
}

#[test]
fn voter_never_returns_to_an_earlier_round() {
    let mut cluster = alone(3, 5);
    let [one, two] = [1, 2].map(|id| cluster.link_to(id, ELECTION));
    cluster.vote(1, one, Looking, (1, 0, 0, 7));
    assert_eq!(cluster.votes(1, one).last(), Some(&(Looking, 3, 7)));
    cluster.hang_up(1, one);
    cluster.vote(2, two, Looking, (2, 0, 0, 4));
    assert_eq!(cluster.votes(2, two).last(), Some(&(Looking, 3, 7)));
}

#[test]
fn an_uninitialised_member_does_not_count() {
    let mut cluster = alone(3, 3);
    let one = cluster.link_to(1, ELECTION);
    cluster.vote(1, one, Looking, (3, 0, -1, 1));
    cluster.advance_time(ms(500));
    assert_eq!(cluster.status(3).role, PeerState::Looking);
}

#[test]
fn election_ends_immediately_when_all_reachable_voters_agree() {
    let mut cluster = Cluster::of(3);
    cluster.advance_time(ms(10));
    assert_eq!(cluster.leader(), Some(3), "all agree");
    let mut cluster = Cluster::empty(&ensemble_text(3, 0));
    cluster.restart(1);
    cluster.restart(2);
    cluster.advance_time(ms(10));
    assert_eq!(cluster.leader(), Some(2), "3 refuses connections");
}

#[test]
fn member_with_lost_disk_is_not_elected_by_stale_votes() {
    assert_not_elected_by_stale_votes(|cluster| cluster.lose_disk(2), (1, z(1, 5)));
    assert_not_elected_by_stale_votes(|cluster| cluster.lose_disk(2), (0, 0));
}

#[test]
fn member_with_an_earlier_history_is_not_elected_by_stale_votes() {
    assert_not_elected_by_stale_votes(|cluster| cluster.crash(2), (1, z(1, 5)));
    assert_not_elected_by_stale_votes(|cluster| cluster.replace_disk(2), (1, z(1, 5)));
}

/// Members 1 and 3 still send the votes that they cast for member 2 before it lost entries.
fn assert_not_elected_by_stale_votes(stop: fn(&mut Cluster), (epoch, zxid): (i64, i64)) {
    let mut cluster = Cluster::of(3);
    cluster.advance_time(ms(10));
    cluster.crash(1);
    cluster.crash(3);
    stop(&mut cluster);
    cluster.restart(2);
    for id in [1, 3] {
        cluster.play(id);
    }
    for state in [Looking, Following] {
        for id in [1, 3] {
            let link = cluster.open(id, 2);
            cluster.vote(id, link, state, (2, epoch, zxid, 7));
        }
        cluster.advance_time(ms(1_000));
        assert_eq!(cluster.status(2).role, PeerState::Looking, "{state:?}");
    }
}

/// An empty voter would wait for the echoed vote of the earlier round forever.
#[test]
fn a_wiped_leader_retracts_its_echo_when_the_survivors_vote_for_it() {
    let mut cluster = Cluster::of(5);
    cluster.advance_time(ms(10));
    [1, 3, 4, 5].into_iter().for_each(|id| cluster.crash(id));
    cluster.lose_disk(2);
    cluster.restart(2);
    cluster.play(3);
    let link = cluster.open(3, 2);
    let candidate = |cluster: &Cluster| cluster.votes(3, link).last().map(|(_, leader, _)| *leader);
    cluster.vote(3, link, Looking, (3, 1, z(1, 4), 7));
    assert_eq!(candidate(&cluster), Some(3));
    cluster.vote(3, link, Looking, (2, 1, z(1, 5), 8));
    assert!(!matches!(candidate(&cluster), Some(2 | 3)));
}

/// An exiting process may still accept a connection, but will never connect back.
#[test]
fn lost_voter_that_only_accepts_a_connection_is_not_waited_for() {
    let mut cluster = alone(1, 3);
    let (two, three) = (cluster.open(2, 1), cluster.open(3, 1));
    cluster.hang_up(3, three);
    cluster.vote(2, two, Looking, (2, 0, 0, 1));
    cluster.advance_time(ms(10));
    assert_eq!(cluster.status(1).role, PeerState::Following);
}

#[test]
fn two_halves_bridged_by_one_member_elect_a_leader() {
    let mut cluster = Cluster::empty(&ensemble_text(5, 0));
    for (a, b) in [(1, 4), (1, 5), (2, 4), (2, 5)] {
        cluster.part(a, b); // 3 reaches all
    }
    cluster.start_all();
    cluster.run_until("there is a leader", |cluster| cluster.leader().is_some());
}

#[test]
fn members_without_weight_neither_lead_nor_count() {
    let text = "server.1=m1:2888:3888\nserver.2=m2:2888:3888\nserver.3=m3:2888:3888\n\
                group.1=1:2:3\nweight.1=1\nweight.2=1\nweight.3=0\n";
    let mut cluster = Cluster::empty(text);
    cluster.restart(1);
    cluster.restart(3);
    cluster.run_until_stable();
    assert_eq!(cluster.leader(), None, "3 has no weight");
    assert_eq!(cluster.start_and_elect(&[2]), 2, "of those with weight");
    cluster.crash(1);
    cluster.run_until_stable();
    assert_eq!(cluster.leader(), None);
}

#[test]
fn quorum_of_groups_is_necessary_and_sufficient() {
    let mut text = ensemble_text(9, 0);
    text.push_str("group.1=1:2:3\ngroup.2=4:5:6\ngroup.3=7:8:9\n");
    (1..=9).for_each(|id| text.push_str(&format!("weight.{id}=1\n")));
    let mut cluster = Cluster::empty(&text);
    [1, 2, 4].into_iter().for_each(|id| cluster.restart(id));
    cluster.run_until_stable();
    assert_eq!(cluster.leader(), None, "one group only");
    assert_eq!(cluster.start_and_elect(&[5]), 5, "two groups of three, four members of nine");
    cluster.propose(5, &["a"]);
    cluster.assert_all_applied(&["a"]);
    cluster.crash(4);
    cluster.run_until_stable();
    assert_eq!(cluster.leader(), None);
}

#[test]
fn a_member_that_rejoins_a_failing_leader_takes_part_in_the_next_election() {
    let mut cluster = alone(1, 3);
    let first_attempt = cluster.lead(3, 1, 0, 0);
    cluster.hang_up(3, first_attempt);
    let (two, three) = (cluster.open(2, 1), cluster.open(3, 1));
    cluster.vote(2, two, Following, (3, 0, 0, 1));
    cluster.vote(3, three, Leading, (3, 0, 0, 1));
    cluster.vote(2, two, Looking, (2, 0, 0, 2));
    cluster.vote(3, three, Looking, (3, 0, 0, 1));
    assert_eq!(cluster.votes(2, two).last(), Some(&(Following, 3, 1)), "3 may still lead");
    cluster.vote(3, three, Looking, (3, 0, 0, 2));
    assert_eq!(cluster.votes(2, two).last(), Some(&(Looking, 3, 2)));
}
