//! When a member starts to serve, and which messages reach its service.

use super::harness::{Cluster, item, members};
use crate::frames::Message;
use crate::log::{Entry, Payload};
use crate::status::Role;
use base::{NodeId, Zxid};
use broadcast::{LinkId, View};
use replication::ReadIndex;

/// A cluster of three in which only member 1 runs the engine. The test acts as the other members.
fn alone() -> Cluster {
    let mut cluster = Cluster::empty(&[1, 2, 3], &[]);
    [2, 3].into_iter().for_each(|id| cluster.play(id));
    cluster.start(1);
    cluster
}

fn entries(from: i64, to: i64) -> Vec<Entry> {
    let entry = |at| Entry::new(1, Zxid(at), Payload::Item(item("x")));
    (from..=to).map(entry).collect()
}

fn append(prev_index: u64, commit: u64, entries: Vec<Entry>) -> Message {
    Message::Append { term: 1, prev_index, prev_term: 1, commit, entries }
}

fn number_asked(cluster: &mut Cluster, link: LinkId) -> Option<u64> {
    let heard = cluster.received(2, link).expect("the connection exists");
    let number = |message: &Message| {
        if let Message::Read(ReadIndex::Request { number, .. }) = message {
            Some(*number)
        } else {
            None
        }
    };
    heard.iter().find_map(number)
}

#[test]
fn a_snapshot_is_served_once_all_of_it_is_known_to_be_committed() {
    let mut cluster = alone();
    let link = cluster.dial_as(2, 1);
    let configuration = members(&[1, 2, 3], &[]);
    let (index, index_term, at, history) = (10, 1, Zxid(10), 1);
    let message = Message::Snapshot { term: 1, history, index, index_term, at, configuration };
    cluster.send(2, link, &message);
    cluster.send_snapshot(2, link, (1..=12).map(|at| (Zxid(at), item("x"))).collect());
    assert_eq!(cluster.status(1).committed, 10);
    let number = number_asked(&mut cluster, link).expect("it requests the current commit position");
    let beat = Message::Heartbeat { term: 1, commit: 10, round: 1, beat: false };
    cluster.send(2, link, &beat);
    assert_eq!(
        cluster.members[&1].view,
        View::WithoutQuorum,
        "that was sent before the snapshot was complete"
    );
    cluster.send(2, link, &Message::Read(ReadIndex::Response { number, at: None }));
    assert_eq!(number_asked(&mut cluster, link), None);
    cluster.send(2, link, &beat);
    let number = number_asked(&mut cluster, link).expect("it asks again");
    cluster.send(2, link, &Message::Read(ReadIndex::Response { number, at: Some(Zxid(12)) }));
    cluster.send(2, link, &append(10, 11, entries(11, 11)));
    assert_eq!(
        cluster.members[&1].view,
        View::WithoutQuorum,
        "the snapshot may contain part of 12"
    );
    cluster.send(2, link, &append(11, 12, entries(12, 12)));
    assert_eq!(cluster.members[&1].view, View::Replica { primary: NodeId(2) });
}

#[test]
fn a_follower_serves_once_it_has_the_leaders_first_commit_index() {
    let mut cluster = alone();
    let link = cluster.dial_as(2, 1);
    cluster.send(2, link, &append(0, 3, entries(1, 2)));
    assert_eq!(cluster.members[&1].view, View::WithoutQuorum, "its own state may hold some of 3");
    cluster.send(2, link, &append(2, 3, entries(3, 3)));
    assert_eq!(cluster.members[&1].view, View::Replica { primary: NodeId(2) });
    // When a new connection replaces the previous one, the messages and reads of the previous one
    // are lost.
    let other = cluster.dial_as(2, 1);
    assert_ne!(cluster.members[&1].view, View::Replica { primary: NodeId(2) });
    cluster.send(2, other, &append(3, 3, Vec::new()));
    assert_eq!(cluster.members[&1].view, View::Replica { primary: NodeId(2) });
}

#[test]
fn a_forwarded_message_is_handled_in_its_own_term_once_there_is_a_primary() {
    let mut cluster = alone();
    let link = cluster.dial_as(2, 1);
    cluster.send(2, link, &Message::TimeoutNow { term: 4 });
    cluster.answer_as(2, 1, &Message::VoteResponse { term: 5, pre: false, granted: true });
    assert_eq!(cluster.status(1).role, Role::Leader);
    let forward = |term, text| Message::Forward { term, letter: item(text) };
    cluster.answer_as(2, 1, &forward(5, "early"));
    assert!(cluster.members[&1].messages.is_empty(), "no service may propose yet");
    cluster.answer_as(2, 1, &Message::AppendResponse { term: 5, index: 1, hint: None });
    assert_eq!(cluster.members[&1].messages, [item("early")]);
    cluster.answer_as(2, 1, &forward(4, "late"));
    cluster.answer_as(2, 1, &forward(5, "in time"));
    assert_eq!(cluster.members[&1].messages, [item("early"), item("in time")]);
}

#[test]
fn an_empty_outsider_cannot_found_a_separate_ensemble() {
    let mut cluster = alone();
    let ask = |cluster: &mut Cluster, id, last| {
        let link = cluster.dial_as(id, 1);
        let (last_index, last_term, transfer) = (last, last, false);
        let vote = Message::Vote { term: 1, last_index, last_term, pre: true, transfer };
        cluster.send(id, link, &vote);
        let heard = cluster.received(id, link).expect("it answers");
        heard.iter().any(|message| matches!(message, Message::VoteResponse { granted: true, .. }))
    };
    assert!(!ask(&mut cluster, 9, 0), "one that is to be added later");
    assert!(ask(&mut cluster, 2, 0));
    assert!(ask(&mut cluster, 9, 1), "a member added by an entry that this member lacks");
}
