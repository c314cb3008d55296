//! Unknown peers and protocol violations: each closes only its own connection, with one reason.

use super::harness::Setup;
use super::{accept, alone, assert_reported, ballot, elected, lead, no_op};
use crate::message::Message;
use crate::status::Role;
use sim_kit::cluster::scenarios::{self, assert_refused};

#[test]
fn incompatible_peers_are_refused() {
    scenarios::refuses_incompatible_peers::<Setup>(
        Message::HandOver { ballot: ballot(9, 2) },
        |status| {
            assert_eq!(status.promised, crate::Ballot::ZERO);
        },
    );
}

#[test]
fn a_peer_is_refused_until_it_introduces_itself() {
    scenarios::refuses_peer_until_it_introduces_itself::<Setup>();
}

#[test]
fn bytes_that_cannot_be_read_close_one_connection_only() {
    scenarios::closes_on_unreadable_bytes::<Setup>(&Message::HandOver { ballot: ballot(1, 2) });
}

#[test]
fn a_silent_connection_times_out() {
    scenarios::silent_connection_times_out::<Setup>();
}

#[test]
fn invalid_leader_messages_are_refused() {
    let (own, other) = (ballot(3, 2), ballot(3, 3));
    for (message, reason) in [
        (lead(other, 0), "member 2 claims to lead ballot 3.3"),
        (accept(0, own, 1, vec![]), "slots 1 to 0 do not follow slot 0"),
        (accept(0, own, 7, vec![no_op(own)]), "slots 7 to 7 do not follow slot 0"),
        (Message::Led { ballot: own, round: 1 }, "wrong direction"),
    ] {
        let mut cluster = alone();
        let link = cluster.dial_as(2, 1);
        cluster.send_as_fake_peer(2, link, &message);
        assert_refused(&mut cluster, link, reason);
        assert_eq!(cluster.status(1).last_slot, 0);
    }
}

#[test]
fn accepting_an_unproposed_slot_assert_refused() {
    let own = ballot(5, 1);
    for message in [
        Message::Follow { ballot: own, upto: 9, votes: true },
        Message::Accepted { ballot: own, upto: 9 },
    ] {
        let (mut cluster, _) = elected();
        assert_eq!(cluster.status(1).role, Role::Leader);
        cluster.reply_as(2, 1, &message);
        assert_reported(&mut cluster, "the last proposed slot is 1");
        assert_eq!(cluster.status(1).chosen, 0);
    }
}
