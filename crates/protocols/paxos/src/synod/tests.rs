//! Tests of quorum sizes and of the codec. The tests of whole decisions are in `protocol-sim`.

use super::{BODY_SIZE_MAX, Config, ConfigError, DurableRecord, Message, VALUE_SIZE_MAX, Vote};
use crate::Ballot;
use base::{NodeId, Rng};
use bytes::{BufMut, Bytes};
use replication::frames::{HEADER, frame_len, put_frame};

#[test]
fn quorums_that_can_miss_each_other_are_refused() {
    let config = || Config::new(NodeId(1), (1..=7).map(NodeId)).unwrap();
    assert!(config().with_quorums(5, 3).is_ok());
    let refused = config().with_quorums(4, 3).unwrap_err();
    assert_eq!(refused, ConfigError::Disjoint { prepare: 4, accept: 3, members: 7 });
    assert_eq!(
        refused.to_string(),
        "quorums of 4 (prepare) and 3 (accept) of 7 members need not share a member; the sizes \
         must add up to more than 7"
    );
    for (prepare, accept, size) in [(0, 7, 0), (8, 1, 8), (7, 0, 0), (1, 9, 9)] {
        let refused = config().with_quorums(prepare, accept).unwrap_err();
        assert_eq!(refused, ConfigError::NoQuorum { size, members: 7 });
    }
    let refused = Config::new(NodeId(4), [1, 2, 3].map(NodeId)).unwrap_err();
    assert_eq!(refused, ConfigError::NotAMember(NodeId(4)));
}

fn ballot(round: u64, node: u64) -> Ballot {
    Ballot { round, node: NodeId(node) }
}

fn vote(round: u64, node: u64, value: &'static str) -> Vote {
    Vote { ballot: ballot(round, node), value: Bytes::from_static(value.as_bytes()) }
}

fn promise(round: u64, node: u64, vote: Option<Vote>) -> Message {
    Message::Promise { ballot: ballot(round, node), vote }
}

fn prepare(round: u64, node: u64) -> Message {
    Message::Prepare { ballot: ballot(round, node) }
}

fn accept(round: u64, node: u64, value: &'static str) -> Message {
    let Vote { ballot, value } = vote(round, node, value);
    Message::Accept { ballot, value }
}

fn messages() -> Vec<Message> {
    vec![
        prepare(1, 2),
        promise(3, 4, None),
        promise(3, 4, Some(vote(2, 5, "a value"))),
        accept(5, 6, "a value"),
        accept(5, 6, ""),
        Message::Accepted(vote(7, 8, "a value")),
        Message::Nack { promised: ballot(9, u64::MAX) },
        Message::Ask,
        Message::Chosen { value: Bytes::from_static(b"a value") },
    ]
}

fn records() -> Vec<DurableRecord> {
    let acceptor = |vote| DurableRecord::Acceptor { promised: ballot(3, 4), vote };
    vec![
        DurableRecord::FIRST,
        acceptor(None),
        acceptor(Some(vote(3, 4, "a value"))),
        DurableRecord::Lost,
    ]
}

#[test]
fn all_come_out_as_they_went_in() {
    for message in messages() {
        let bytes = message.encode();
        assert_eq!(frame_len(&bytes, BODY_SIZE_MAX), Ok(Some(bytes.len())));
        assert_eq!(Message::decode(&bytes).as_ref(), Ok(&message));
        assert!(DurableRecord::decode(&bytes).is_err(), "a message is no record");
    }
    for record in records() {
        assert_eq!(DurableRecord::decode(&record.encode()).as_ref(), Ok(&record));
        assert!(Message::decode(&record.encode()).is_err(), "a record is no message");
    }
}

#[test]
fn flipped_bits_and_cut_ends_are_found() {
    let encoded = messages().iter().map(Message::encode).collect::<Vec<_>>();
    for bytes in encoded.into_iter().chain(records().iter().map(DurableRecord::encode)) {
        let is_refused = |wrong: Bytes| {
            assert!(Message::decode(&wrong).is_err() && DurableRecord::decode(&wrong).is_err());
        };
        for bit in 0..bytes.len() * 8 {
            let mut wrong = bytes.to_vec();
            wrong[bit / 8] ^= 1 << (bit % 8);
            is_refused(wrong.into());
        }
        (0..bytes.len()).for_each(|len| is_refused(bytes.slice(..len)));
        is_refused([&bytes[..], &[0]].concat().into());
    }
}

#[test]
fn whatever_is_read_under_a_good_checksum_says_the_same_again() {
    let mut rng = Rng::new(1);
    let (mut read, mut refused) = (0, 0);
    for _ in 0..20_000 {
        let all = messages();
        let mut body = rng.pick(&all).encode()[HEADER..].to_vec();
        for _ in 0..rng.below(3) {
            let at = rng.below(body.len() as u64) as usize;
            body[at] = rng.next_u64() as u8;
        }
        body.truncate(rng.between(1, 2 * body.len() as u64) as usize);
        let mut wrong = Vec::new();
        put_frame(&mut wrong, |out| out.extend_from_slice(&body));
        let wrong = Bytes::from(wrong);
        match Message::decode(&wrong) {
            Ok(message) => {
                assert_eq!(message.encode(), wrong);
                read += 1;
            }
            Err(_) => refused += 1,
        }
        let _may_be_either = DurableRecord::decode(&wrong);
        let noise: Vec<u8> = (0..rng.below(60)).map(|_| rng.next_u64() as u8).collect();
        assert!(Message::decode(&noise.into()).is_err());
    }
    assert!(read > 1000 && refused > 1000, "{read} read, {refused} refused");
}

#[test]
fn the_longest_value_fits_and_no_longer_one() {
    let largest = |len| {
        let vote = Vote { ballot: ballot(1, 1), value: vec![7; len].into() };
        Message::Promise { ballot: ballot(1, 1), vote: Some(vote) }
    };
    let message = largest(VALUE_SIZE_MAX);
    assert_eq!(message.encode().len(), HEADER + BODY_SIZE_MAX);
    assert_eq!(Message::decode(&message.encode()), Ok(message));
    assert!(Message::decode(&largest(VALUE_SIZE_MAX + 1).encode()).is_err());
    let long = Message::Chosen { value: vec![7; VALUE_SIZE_MAX + 1].into() };
    assert_eq!(Message::decode(&long.encode()), Err("its value is longer than any may be"));
}

#[test]
fn what_no_member_says_is_refused() {
    let highest = Message::Nack { promised: crate::Ballot { round: u64::MAX, node: NodeId(1) } };
    assert_eq!(Message::decode(&highest.encode()), Err("its round is higher than any may be"));
    let above = promise(1, 1, Some(vote(2, 2, "a")));
    let reason = "its vote is in a higher ballot than its promise";
    assert_eq!(Message::decode(&above.encode()), Err(reason));
    let mut unknown = Vec::new();
    put_frame(&mut unknown, |out| out.put_u8(99));
    assert_eq!(Message::decode(&unknown.into()), Err("it is of no kind that there is"));
}
