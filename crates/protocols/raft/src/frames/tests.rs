//! Codec tests: round trips, truncated frames and flipped bits.

use super::Message;
use crate::log::{Entry, EntryPayload};
use crate::tests::of;
use base::Zxid;
use broadcast::ReadLevel;
use bytes::Bytes;
use replication::ReadIndexMessage;
use replication::frames::frame_len;
use std::sync::Arc;

fn all() -> Vec<Message> {
    let item = EntryPayload::Item(Bytes::from_static(b"an item"));
    let entries = vec![
        Entry::new(3, Zxid(4), EntryPayload::NoOp),
        Entry::new(3, Zxid(5), item),
        Entry::new(4, Zxid(5), EntryPayload::Configuration(Arc::new(of(&[1, 2, 3], &[4])))),
    ];
    let joint = of(&[1, 2, 3], &[]).enter_joint(&of(&[2, 4], &[3]));
    let message = Bytes::from_static(b"a message");
    vec![
        Message::Vote { term: 9, last_index: 8, last_term: 7, pre: true, transfer: false },
        Message::Vote { term: 9, last_index: 8, last_term: 7, pre: false, transfer: true },
        Message::VoteResponse { term: 9, pre: false, granted: true },
        Message::Append { term: 9, prev_index: 8, prev_term: 7, commit: 6, entries },
        Message::Append { term: 9, prev_index: 8, prev_term: 7, commit: 6, entries: vec![] },
        Message::AppendResponse { term: 9, index: 8, hint: None },
        Message::AppendResponse { term: 9, index: 8, hint: Some((3, 2)) },
        Message::Heartbeat { term: 9, commit: 8, round: 7, beat: true },
        Message::HeartbeatResponse { term: 9, round: 7 },
        Message::Commit { term: 9, commit: 8 },
        Message::Snapshot {
            term: 9,
            history: 5,
            index: 8,
            index_term: 7,
            at: Zxid(6),
            configuration: joint,
        },
        Message::TimeoutNow { term: 9 },
        Message::Read(ReadIndexMessage::Request { number: 3, level: ReadLevel::Proposed }),
        Message::Read(ReadIndexMessage::Response { number: 3, at: Some(Zxid(5)) }),
        Message::Read(ReadIndexMessage::Response { number: 3, at: None }),
        Message::Forward { term: 3, message: message.clone() },
        Message::Answer { term: 3, after: 7, message: message.clone() },
        Message::Touch { term: 3, message },
    ]
}

#[test]
fn messages_round_trip_and_damage_is_found() {
    sim_kit::cluster::scenarios::check_codec(&all());
}

#[test]
fn lengths_are_checked_before_buffering() {
    assert_eq!(frame_len(&[1, 0, 0], 10), Ok(None));
    assert!(frame_len(&[11, 0, 0, 0], 10).is_err());
    assert!(frame_len(&[0, 0, 0, 0], 10).is_err());
    assert_eq!(frame_len(&[1, 0, 0, 0, 0, 0, 0, 0], 10), Ok(None));
    assert_eq!(frame_len(&[1, 0, 0, 0, 0, 0, 0, 0, 9], 10), Ok(Some(9)));
}
