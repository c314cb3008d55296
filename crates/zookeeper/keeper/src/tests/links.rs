//! Tests of messages between members: invalid messages, messages that are held until a `sync` is
//! answered, and lost links.

use super::ensemble::{Cluster, Downstream, Ensemble};
use super::harness::{create, request};
use crate::ReplicaMessage;
use base::{NodeId, SessionId};
use bytes::Bytes;
use jute::Encode;
use wire::OpCode;
use wire::quorum::{ForwardedRequest, PacketKind, put_packet, put_packet_with_data, put_request};

pub(super) fn forwarded(session_id: i64, op: i32, body: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    put_request(&mut bytes, &ForwardedRequest { session_id, cxid: 1, op, body }, None);
    bytes
}

fn packet(kind: PacketKind, data: Option<&[u8]>) -> Vec<u8> {
    let mut bytes = Vec::new();
    put_packet(&mut bytes, kind, -1, data);
    bytes
}

#[test]
fn invalid_message_closes_only_its_link() {
    let served_by_replicas = OpCode::ALL.iter().filter(|op| {
        !matches!(
            op,
            OpCode::Create
                | OpCode::Create2
                | OpCode::CreateContainer
                | OpCode::CreateTtl
                | OpCode::Delete
                | OpCode::DeleteContainer
                | OpCode::SetData
                | OpCode::SetAcl
                | OpCode::Multi
                | OpCode::Check
                | OpCode::Reconfig
                | OpCode::CreateSession
                | OpCode::CloseSession
                | OpCode::Sync
        )
    });
    let mut bad: Vec<Vec<u8>> =
        served_by_replicas.map(|op| forwarded(77, op.number(), b"")).collect();
    bad.push(forwarded(77, 9999, b""));
    bad.push(forwarded(0, OpCode::Create.number(), b""));
    bad.push(forwarded(77, OpCode::CreateSession.number(), b"abc"));
    bad.push(packet(PacketKind::Request, None));
    bad.push(packet(PacketKind::Request, Some(&[0; 15])));
    bad.push(packet(PacketKind::Revalidate, Some(&[0; 11])));
    bad.push(packet(PacketKind::Revalidate, None));
    bad.push(packet(PacketKind::Sync, None));
    bad.push(packet(PacketKind::Proposal, Some(&[0; 64])));
    bad.push(vec![]);
    bad.push(vec![0; 19]);
    let mut good = forwarded(77, OpCode::CreateSession.number(), &6000_i32.to_be_bytes());
    for bytes in bad {
        let mut ensemble = Ensemble::new();
        let (from, other) = (ensemble.link(1), ensemble.link(2));
        let message = |from, bytes: &[u8]| ReplicaMessage {
            from,
            node: NodeId(1),
            bytes: Bytes::copy_from_slice(bytes),
        };
        ensemble[0].forwarded(&[
            message(from, &bytes),
            message(from, &good),
            message(other, &good),
        ]);
        let refused = std::mem::take(&mut ensemble[0].outgoing.refused);
        assert_eq!(refused.iter().map(|r| r.link).collect::<Vec<_>>(), [from], "{bytes:?}");
        assert_eq!(ensemble[0].pending(), 1, "the other link's");
        assert!(ensemble[0].outgoing.is_empty());
        ensemble.run();
        assert_eq!(ensemble[2].tree.session_timeout(SessionId(77)), Some(6000));
        ensemble.check_agreement();
    }
    good.truncate(good.len() - 1);
    let mut ensemble = Ensemble::new();
    let link = ensemble.link(1);
    let fixture = &mut ensemble[0];
    fixture.keeper.record_session_activity(link, &good, fixture.now, &mut fixture.outgoing);
    assert_eq!(fixture.outgoing.refused.len(), 1);
}

#[test]
fn invalid_client_request_fails_without_closing_the_link() {
    for op in [OpCode::Check, OpCode::DeleteContainer, OpCode::SetData, OpCode::Multi] {
        let mut ensemble = Ensemble::new();
        let client = ensemble.session(1);
        ensemble.inject(0, forwarded(client.id.0, op.number(), b"not a request"));
        assert!(ensemble[0].outgoing.refused.is_empty());
        assert_eq!(ensemble[0].pending(), 1, "its failure has a place in the order");
        ensemble.run();
        ensemble.check_agreement();
    }
}

#[test]
fn replica_rejects_unsolicited_messages() {
    let mut ensemble = Ensemble::new();
    let client = ensemble.session(1);
    let mut reply = Vec::new();
    put_packet_with_data(&mut reply, PacketKind::Revalidate, -1, |out| {
        wire::quorum::RevalidateReply { session_id: client.id.0, is_valid: false }.encode(out);
    });
    let messages = [
        reply,
        packet(PacketKind::Sync, None),
        packet(PacketKind::Revalidate, Some(&[0; 8])),
        packet(PacketKind::Commit, None),
        vec![1, 2, 3],
    ];
    for message in &messages {
        ensemble[1].in_section(|keeper, context| keeper.handle_primary_message(context, message));
    }
    let events = ensemble[1].events();
    let refused = events.iter().filter(|e| matches!(e, trace::Event::MessageRefused { .. }));
    assert_eq!(refused.count(), messages.len());
    assert_eq!(ensemble.call(client, request(1, OpCode::Create, create("/x", b"", 0))), [(1, 0)]);
}

#[test]
fn non_primary_ignores_forwarded_messages() {
    let mut ensemble = Ensemble::new();
    ensemble.inject(2, forwarded(77, OpCode::CreateSession.number(), &[0; 4]));
    assert!(ensemble[2].outgoing.is_empty() && ensemble[2].pending() == 0);
}

#[test]
fn sessions_survive_the_loss_of_their_link() {
    let mut ensemble = Ensemble::new();
    let client = ensemble.session(1);
    ensemble.send(client, request(1, OpCode::Create, create("/x", b"", 1)));
    ensemble.send(client, request(2, OpCode::Sync, |out| jute::put_string(out, "/")));
    ensemble.carry_from(1);
    let lost = ensemble.link(1);
    ensemble[0].keeper.link_lost(lost);
    let fixture = &mut ensemble[1];
    fixture.keeper.lose_quorum();
    fixture.answer_ready();
    assert!(ensemble.is_closed(client));
    ensemble.answer_read();
    ensemble.decide();
    assert!(ensemble.mail[1].iter().all(|mail| matches!(mail, Downstream::Delivery(..))));
    let again = ensemble.resume(client, 2);
    assert_eq!(ensemble[2].established(again.slot).0, client.id);
    assert!(ensemble[2].tree.find("/x").is_some());
}

/// A ZooKeeper replica waits for the response to the request that it forwarded first, whether that
/// is a sync or a write.
#[test]
fn requests_after_a_sync_wait_for_the_sync_response() {
    let mut ensemble = Ensemble::new();
    let (client, other) = (ensemble.session(1), ensemble.session(2));
    ensemble.send(client, request(1, OpCode::Create, create("/before", b"", 0)));
    ensemble.send(client, request(2, OpCode::Sync, |out| jute::put_string(out, "/")));
    ensemble.send(client, request(3, OpCode::Create, create("/behind", b"", 0)));
    ensemble.send(other, request(1, OpCode::Create, create("/other", b"", 0)));
    ensemble.carry_from(1);
    ensemble.carry_from(2);
    assert_eq!(ensemble[0].pending(), 2, "what is behind the sync is not proposed");
    ensemble.decide();
    ensemble.answer_read();
    let came: Vec<bool> =
        ensemble.mail[1].iter().map(|m| matches!(m, Downstream::Message(_))).collect();
    assert_eq!(came, [false, true], "the message follows what was before it");
    ensemble.run();
    assert_eq!(ensemble.got(client), [(1, 0), (2, 0), (3, 0)]);
    ensemble.check_agreement();
}

#[test]
fn requests_held_for_a_sync_are_dropped_with_the_link() {
    let mut ensemble = Ensemble::new();
    let client = ensemble.session(1);
    ensemble.send(client, request(1, OpCode::Create, create("/before", b"", 0)));
    ensemble.send(client, request(2, OpCode::Sync, |out| jute::put_string(out, "/")));
    ensemble.send(client, request(3, OpCode::Create, create("/behind", b"", 0)));
    ensemble.carry_from(1);
    let lost = ensemble.link(1);
    ensemble[0].keeper.link_lost(lost);
    assert!(ensemble[0].keeper.take_released_messages().is_empty());
    assert_eq!(ensemble[0].pending(), 1);
}
