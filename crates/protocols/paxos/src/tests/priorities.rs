//! A voter with a higher priority takes over only if it can lead.

use super::harness::{Cluster, ClusterHarness, ms};
use super::{alone, ballot, hand_over};
use crate::election::ConnectivityReport;
use crate::message::Message;
use base::NodeId;

/// Voter 1 leads. The last voter has the highest priority and is not started yet.
fn without_the_preferred_voter(voters: u64, accept: u16) -> Cluster {
    let mut cluster = Cluster::led_by_1_with(voters, |setup| {
        setup.accept = accept;
        setup.priorities = [(1, 5)].into();
    });
    cluster.crash(voters);
    cluster.setup.priorities.insert(voters, 10);
    cluster
}

#[test]
fn a_preferred_voter_that_cannot_dial_a_quorum_does_not_disturb_the_leader() {
    // If `accept` is 1, a new leader needs the promises of all voters.
    for (voters, accept) in [(5, 0), (4, 0), (3, 1)] {
        let mut cluster = without_the_preferred_voter(voters, accept);
        let before = cluster.status(1).promised;
        (2..voters).for_each(|other| cluster.net.refuse_dials(voters, other));
        cluster.start(voters);
        cluster.advance_time(ms(20_000));
        assert_eq!((cluster.primary(), cluster.status(1).promised), (Some(1), before));
        cluster.propose(1, &["a"]);
        cluster.assert_all_applied(&["a"]);

        cluster.net.unblock_all();
        cluster.run_until("the preferred voter leads", |cluster| cluster.primary() == Some(voters));
    }
}

/// Member 1 runs the real engine. The test plays member 2, which follows member 1, has a higher
/// priority and ignores every hand-over.
#[test]
fn failed_hand_overs_are_retried_less_and_less_often() {
    let mut cluster = alone();
    let link = hand_over(&mut cluster, ballot(1, 2));
    let mut attempts = Vec::new();
    let began = cluster.now;
    while cluster.now.since(began) < ms(100_000) {
        let is_free = cluster.primary().is_none();
        let receives_from = vec![NodeId(1)];
        let report =
            ConnectivityReport { round: 0, chosen: 0, priority: 9, is_free, receives_from };
        cluster.send_as_fake_peer(2, link, &Message::Reach(report));
        for message in cluster.take_requests_from(2, 1) {
            attempts.extend(matches!(message, Message::HandOver { .. }).then_some(cluster.now));
            answers(&message).iter().for_each(|answer| cluster.reply_as(2, 1, answer));
        }
        cluster.advance_time(ms(50));
    }
    let waits: Vec<u64> = attempts.windows(2).map(|at| at[1].since(at[0]).as_secs()).collect();
    assert_eq!(waits, [4, 8, 16, 32, 32]);
}

/// The responses of an acceptor that has no votes.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other messages need no answer")]
fn answers(message: &Message) -> Vec<Message> {
    match *message {
        Message::Prepare { ballot, .. } => vec![Message::Promise { ballot, chosen: 0 }],
        Message::Lead { ballot, chosen, beat: false, .. } => {
            vec![Message::Follow { ballot, upto: chosen, votes: true }]
        }
        Message::Lead { ballot, round, .. } => vec![Message::Led { ballot, round }],
        Message::Accept { ref run, .. } => {
            vec![Message::Accepted { ballot: run.ballot, upto: run.last() }]
        }
        _ => Vec::new(),
    }
}

#[test]
fn a_preferred_voter_that_has_led_takes_over_again_without_a_wait() {
    let mut cluster = without_the_preferred_voter(3, 0);
    for _ in 0..5 {
        let began = cluster.now;
        cluster.start(3);
        cluster.run_until("the preferred voter leads", |cluster| cluster.primary() == Some(3));
        assert!(cluster.now.since(began) < ms(2_000), "{:?}", cluster.now.since(began));
        cluster.wait_for_agreed_primary();
        cluster.crash(3);
        cluster.run_until("the next voter leads", |cluster| cluster.primary() == Some(1));
    }
}
