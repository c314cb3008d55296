//! Peers that run other releases. The test acts as member 2, and sends what they send.

use super::harness::{Cluster, Setup};
use super::steps::decide;
use crate::replica::message::LinkMessage;
use broadcast::LinkId;
use replication::frames::{put_frame, put_words};
use sim_kit::cluster::scenarios::{self, assert_refused};
use trace::RefusalReason;

/// The only voter, with one committed item. Member 2 is a learner that it cannot dial.
fn serving_alone() -> Cluster {
    let mut cluster = Cluster::empty(&[1], &[2]);
    cluster.setup.files = [(1, "q=1")].into();
    cluster.net.refuse_dials(1, 2);
    cluster.start(1);
    decide(&mut cluster, 1, "a");
    cluster
}

fn announce(cluster: &mut Cluster, link: LinkId, lines: &[&str]) {
    let settings = lines.iter().map(|line| (*line).to_owned()).collect();
    cluster.send_as_fake_peer(2, link, &LinkMessage::Announcement { settings, is_back: false });
}

const LINES_OF_1_0: [&str; 5] =
    ["q=1", "evidence=file", "origin=q=1", "file=q=1", "condition=absent"];

#[test]
fn a_peer_is_refused_until_it_introduces_itself() {
    scenarios::refuses_peer_until_it_introduces_itself::<Setup>();
}

#[test]
fn a_member_that_offers_no_feed_is_refused_with_advice() {
    let mut cluster = serving_alone();
    let link = cluster.dial_as(2, 1);
    announce(&mut cluster, link, &LINES_OF_1_0);
    assert_refused(&mut cluster, link, broadcast::UPGRADE_ADVICE);
    assert!(cluster.has_refusal(1, RefusalReason::IncompatibleRelease));
    decide(&mut cluster, 1, "b");
}

/// Without these two lines, 1.2 would take this member for one of an older release.
#[test]
fn the_announcement_has_the_lines_that_1_2_looks_for() {
    let mut cluster = serving_alone();
    let link = cluster.dial_without_greeting(2, 1);
    cluster.send_bytes(2, link, Cluster::handshake(Cluster::greeting(2, Some(1))));
    let received = cluster.take_received(2, link).unwrap();
    let LinkMessage::Announcement { settings, .. } = &received[0] else { panic!("{received:?}") };
    for line in ["evidence=file", "feed=1"] {
        assert!(settings.contains(&line.to_owned()), "{settings:?}");
    }
}

#[test]
fn a_member_of_1_2_that_fetches_before_it_subscribes_gets_one_snapshot() {
    let mut cluster = serving_alone();
    let link = cluster.dial_as(2, 1);
    announce(&mut cluster, link, &[&LINES_OF_1_0[..], &["feed=1"]].concat());
    let snapshots = |cluster: &mut Cluster| {
        let received = cluster.take_received(2, link).expect("the connection stays open");
        received.iter().filter(|message| matches!(message, LinkMessage::State(_))).count()
    };
    for log_end in [&[][..], &[7, 1]] {
        let mut fetch = Vec::new();
        put_frame(&mut fetch, |out| {
            out.push(5);
            put_words(out, log_end);
        });
        cluster.send_bytes(2, link, fetch.into());
    }
    assert_eq!(snapshots(&mut cluster), 0);
    cluster.send_as_fake_peer(2, link, &LinkMessage::Subscribe { log_end: None });
    assert_eq!(snapshots(&mut cluster), 1);
}
