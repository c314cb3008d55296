//! The quorum protocol between members. Packet boundaries must not depend on how the bytes arrive.
//! A decoded value must encode to the original bytes. If it has several encodings, it must at least
//! round-trip to the same value.

use jute::{Decode, Encode, Reader};
use wire::quorum::{
    self, ActiveSessionList, ForwardedRequest, InitialMessage, InitialMessageForm, LearnerInfo,
    Membership, MembershipRules, Notification, OrderedRequest, Packet, ReconfigCommit,
    RevalidateReply, RevalidateRequest,
};
use zab::StoredEnsembleState;

/// The maximum accepted packet size, in bytes.
const PACKET_SIZE_MAX: usize = 4096;

/// A stream of packets.
pub(crate) fn packets(mut stream: &[u8]) {
    let len = |bytes: &[u8]| quorum::packet_len(bytes, PACKET_SIZE_MAX);
    while let Ok(Some(end)) = len(stream) {
        assert!(end <= PACKET_SIZE_MAX);
        assert_eq!(len(&stream[..end]), Ok(Some(end)));
        assert_eq!(len(&stream[..end - 1]), Ok(None));
        let (bytes, rest) = stream.split_at(end);
        let packet = Packet::decode(bytes).expect("a whole packet");
        assert_eq!(encoded(&packet), bytes);
        if let Some(ids) = packet.auth_ids {
            assert_eq!(ids.to_vec().len(), ids.len());
        }
        data(packet.data);
        stream = rest;
    }
    if let Ok(packet) = Packet::decode(stream) {
        assert!(stream.len() > PACKET_SIZE_MAX, "{packet:?} would have been found");
    }
    data(Some(stream));
}

/// Decodes the bytes as each kind of packet payload.
fn data(bytes: Option<&[u8]>) {
    quorum::decode_leader_info(bytes).ok();
    if let Ok(epoch) = quorum::decode_epoch_ack(bytes) {
        assert!(bytes.is_some_and(|bytes| bytes.starts_with(&quorum::encode_epoch_ack(epoch))));
    }
    if let Ok(Some(info)) = LearnerInfo::decode(bytes) {
        assert_eq!(LearnerInfo::decode(Some(&encoded(&info))), Ok(Some(info)));
    }
    if let Ok(touches) = ActiveSessionList::decode(bytes) {
        let mut again = Vec::new();
        touches.iter().for_each(|(id, timeout)| quorum::put_touch(&mut again, id, timeout));
        assert_eq!(again, bytes.unwrap_or_default());
    }
    let bytes = bytes.unwrap_or_default();
    check_round_trip::<ForwardedRequest<'_>>(bytes);
    check_round_trip::<ReconfigCommit<'_>>(bytes);
    check_round_trip::<RevalidateRequest>(bytes);
    if let Ok(reply) = RevalidateReply::decode(&mut Reader::new(bytes)) {
        assert_eq!(RevalidateReply::decode(&mut Reader::new(&encoded(&reply))), Ok(reply));
    }
}

/// Checks that a decoded value encodes to the original bytes.
fn check_round_trip<'a, T: Decode<'a> + Encode>(bytes: &'a [u8]) {
    let mut reader = Reader::new(bytes);
    if let Ok(value) = T::decode(&mut reader) {
        assert_eq!(encoded(&value), bytes[..bytes.len() - reader.rest().len()]);
    }
}

fn encoded(value: &impl Encode) -> Vec<u8> {
    let mut bytes = Vec::new();
    value.encode(&mut bytes);
    bytes
}

/// An [`OrderedRequest`], which must round-trip.
pub(crate) fn ordered_request(data: &[u8]) {
    let Ok((request, ids)) = OrderedRequest::decode(data) else { return };
    let (owned, mut again) = (ids.to_vec(), Vec::new());
    request.encode(&owned, &mut again);
    let (same, ids) = OrderedRequest::decode(&again).expect("it was written just now");
    assert_eq!((same, ids.to_vec()), (request, owned));
}

/// The opening of an election link.
pub(crate) fn opening(data: &[u8]) {
    let len = quorum::opening_len(data);
    let Ok(message) = InitialMessage::decode(data) else { return };
    let end = len.expect("it decodes").expect("it is whole");
    assert_eq!(quorum::opening_len(&data[..end]), Ok(Some(end)));
    assert_eq!(quorum::opening_len(&data[..end - 1]), Ok(None));
    if message.form == InitialMessageForm::Bare || !message.addresses.is_empty() {
        let long: usize = message.addresses.iter().map(|address| address.host.len() + 10).sum();
        // Encoding writes IPv6 addresses in full, which can exceed the size limit. Skip the round
        // trip in that case.
        if long <= quorum::ADDRESSES_SIZE_MAX {
            assert_eq!(InitialMessage::decode(&encoded(&message)), Ok(message));
        }
    }
}

/// Decodes the bytes as a single election message, and then as a stream of such messages.
pub(crate) fn notifications(data: &[u8]) {
    notification(data);
    let mut stream = data;
    while let Ok(Some(end)) = quorum::message_len(stream) {
        assert_eq!(quorum::message_len(&stream[..end]), Ok(Some(end)));
        assert_eq!(quorum::message_len(&stream[..end - 1]), Ok(None));
        notification(&stream[4..end]);
        stream = &stream[end..];
    }
}

fn notification(message: &[u8]) {
    let Ok(vote) = Notification::decode(message) else { return };
    let mut bytes = Vec::new();
    quorum::put_notification(&mut bytes, &vote);
    let again = Notification::decode(&bytes[4..]).expect("just written");
    let config = if vote.version > 1 { Some(vote.config.unwrap_or_default()) } else { None };
    // The older message formats have no configuration, and their version field does not round-trip.
    let version = if vote.version > 1 { vote.version } else { 0 };
    assert_eq!(again, Notification { config, version, ..vote });
}

/// The first line lists the joining servers, the second the leaving servers, and the rest is a
/// configuration.
pub(crate) fn membership(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let (joining, rest) = text.split_once('\n').unwrap_or(("", &text));
    let (leaving, rest) = rest.split_once('\n').unwrap_or(("", rest));
    for rules in
        [MembershipRules::DEFAULT, MembershipRules { multi_address: true, standalone: false }]
    {
        for text in [&*text, rest] {
            let Ok(membership) = Membership::parse(text, &rules) else { continue };
            check(&membership, &rules);
            let next = membership.with_joiners_leavers(Some(joining), Some(leaving), &rules);
            next.iter().for_each(|next| check(next, &rules));
        }
        let replaced = Membership::from_new_members(&text, &rules);
        replaced.iter().for_each(|next| check(next, &rules));
    }
}

fn check(membership: &Membership, rules: &MembershipRules) {
    let printed = membership.to_string();
    let again = Membership::parse(&printed, rules).expect("just printed");
    assert_eq!(again, *membership);
    assert_eq!(again.to_string(), printed);
    let file = Membership::parse(&membership.file_text(), rules).expect("just printed");
    assert!(file.has_same_members(membership));
    let voters: Vec<i64> = membership.voters().collect();
    assert_eq!(voters.len() + membership.observers().count(), membership.servers().len());
    let outweighs = voters.iter().any(|id| membership.weight(*id) > 0);
    let all = membership.is_quorum(voters.iter().copied());
    assert!(outweighs || !all, "votes that weigh nothing decide nothing");
    assert!(all || membership.has_groups() || voters.is_empty());
    let (odd, even): (Vec<i64>, Vec<i64>) = voters.iter().partition(|id| **id % 2 != 0);
    assert!(!membership.is_quorum(odd) || !membership.is_quorum(even));
}

/// A ZAB member stores parts of the state that its leader reports, and must read them at its next
/// start.
pub(crate) fn ensemble_state(data: &[u8]) {
    let Some(state) = StoredEnsembleState::parse(&String::from_utf8_lossy(data)) else { return };
    let printed = state.to_string();
    let again = StoredEnsembleState::parse(&printed).expect("just printed");
    assert_eq!(again.voters(), state.voters());
    assert_eq!(again.to_string(), printed);
}
