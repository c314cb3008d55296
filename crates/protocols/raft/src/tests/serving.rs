//! When a member starts to serve, and which messages reach its service.

use super::harness::{Cluster, Setup, text_item};
use super::{append, elected_in, entry, follower, snapshot};
use crate::frames::Message;
use crate::status::Role;
use base::{NodeId, Zxid};
use broadcast::{LinkId, ServingRole};
use replication::ReadIndexMessage;
use sim_kit::cluster::scenarios::cluster_with_fake_peers;

fn number_asked(cluster: &mut Cluster, link: LinkId) -> Option<u64> {
    let heard = cluster.take_received(2, link).expect("the connection exists");
    let number = |message: &Message| {
        let Message::Read(ReadIndexMessage::Request { number, .. }) = message else { return None };
        Some(*number)
    };
    heard.iter().find_map(number)
}

#[test]
fn a_snapshot_is_served_once_all_of_it_is_known_to_be_committed() {
    let (mut cluster, link) = follower();
    cluster.send_as_fake_peer(2, link, &snapshot(10, 1));
    let state = (1..=12).map(|at| (Zxid(at), text_item(&format!("1.{at}")))).collect();
    cluster.send_snapshot(2, link, state);
    assert_eq!(cluster.status(1).committed, 10);
    let number = number_asked(&mut cluster, link).expect("it requests the current commit position");
    let beat = Message::Heartbeat { term: 1, commit: 10, round: 1, beat: false };
    cluster.send_as_fake_peer(2, link, &beat);
    assert_eq!(
        cluster.members[&1].view,
        ServingRole::WithoutQuorum,
        "that was sent before the snapshot was complete"
    );
    cluster.send_as_fake_peer(
        2,
        link,
        &Message::Read(ReadIndexMessage::Response { number, at: None }),
    );
    assert_eq!(number_asked(&mut cluster, link), None);
    cluster.send_as_fake_peer(2, link, &beat);
    let number = number_asked(&mut cluster, link).expect("it asks again");
    cluster.send_as_fake_peer(
        2,
        link,
        &Message::Read(ReadIndexMessage::Response { number, at: Some(Zxid(12)) }),
    );
    cluster.send_as_fake_peer(2, link, &append(1, (10, 1), 11, vec![entry(1, 11)]));
    assert_eq!(
        cluster.members[&1].view,
        ServingRole::WithoutQuorum,
        "the snapshot may contain part of 12"
    );
    cluster.send_as_fake_peer(2, link, &append(1, (11, 1), 12, vec![entry(1, 12)]));
    assert_eq!(cluster.members[&1].view, ServingRole::Replica { primary: NodeId(2) });
}

#[test]
fn a_follower_serves_once_it_has_the_leaders_first_commit_index() {
    let (mut cluster, link) = follower();
    cluster.send_as_fake_peer(2, link, &append(1, (0, 1), 3, vec![entry(1, 1), entry(1, 2)]));
    assert_eq!(
        cluster.members[&1].view,
        ServingRole::WithoutQuorum,
        "its own state may hold some of 3"
    );
    cluster.send_as_fake_peer(2, link, &append(1, (2, 1), 3, vec![entry(1, 3)]));
    assert_eq!(cluster.members[&1].view, ServingRole::Replica { primary: NodeId(2) });
    // When a new connection replaces the previous one, the messages and reads of the previous one
    // are lost.
    let other = cluster.dial_as(2, 1);
    assert_ne!(cluster.members[&1].view, ServingRole::Replica { primary: NodeId(2) });
    cluster.send_as_fake_peer(2, other, &append(1, (3, 1), 3, vec![]));
    assert_eq!(cluster.members[&1].view, ServingRole::Replica { primary: NodeId(2) });
}

#[test]
fn a_forwarded_message_is_handled_in_its_own_term_once_there_is_a_primary() {
    let mut cluster = elected_in(5);
    assert_eq!(cluster.status(1).role, Role::Leader);
    let forward = |term, text| Message::Forward { term, message: text_item(text) };
    cluster.reply_as(2, 1, &forward(5, "early"));
    assert!(cluster.members[&1].messages.is_empty(), "no service may propose yet");
    cluster.reply_as(2, 1, &Message::AppendResponse { term: 5, index: 1, hint: None });
    assert_eq!(cluster.members[&1].messages, [text_item("early")]);
    cluster.reply_as(2, 1, &forward(4, "late"));
    cluster.reply_as(2, 1, &forward(5, "in time"));
    assert_eq!(cluster.members[&1].messages, [text_item("early"), text_item("in time")]);
}

#[test]
fn an_empty_outsider_cannot_found_a_separate_ensemble() {
    let mut cluster = cluster_with_fake_peers::<Setup>();
    let ask = |cluster: &mut Cluster, id, last| {
        let link = cluster.dial_as(id, 1);
        let (last_index, last_term, transfer) = (last, last, false);
        let vote = Message::Vote { term: 1, last_index, last_term, pre: true, transfer };
        cluster.send_as_fake_peer(id, link, &vote);
        let heard = cluster.take_received(id, link).expect("it answers");
        heard.iter().any(|message| matches!(message, Message::VoteResponse { granted: true, .. }))
    };
    assert!(!ask(&mut cluster, 9, 0), "one that is to be added later");
    assert!(ask(&mut cluster, 2, 0));
    assert!(ask(&mut cluster, 9, 1), "a member added by an entry that this member lacks");
}
