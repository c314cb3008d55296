//! Tests that run whole ensembles of replicas.

mod crashes;
mod dialling;
mod pace;
mod partitions;
mod removal;
mod room;
mod settings;
mod steps;
mod udp;

use room::{Room, Setup, ms};

#[test]
fn an_item_of_any_member_is_applied_by_all() {
    let mut room = Room::of(3);
    room.elect();
    for id in 1..=3 {
        room.propose(id, &["a", "b"]);
        room.run(ms(100));
    }
    room.assert_all(&["a", "b", "a", "b", "a", "b"]);
}

#[test]
fn an_item_as_large_as_a_frame_is_applied_in_order_with_small_ones() {
    let mut room = Room::empty(&[1, 2, 3], &[]);
    room.setup.limits.frame_size_max = 100_000;
    let large = "x".repeat(room.setup.limits.frame_size_max);
    (1..=3).for_each(|id| room.start(id));
    room.elect();
    room.propose(2, &["a", &large, "b"]);
    room.run(ms(1000));
    room.assert_all(&["a", &large, "b"]);
}

/// Member 2 lacks a packet from member 3, so it does not deliver its own item before the ring
/// breaks. Member 1 does, and supplies the item to the next ring.
#[test]
fn an_item_that_only_others_had_when_the_ring_broke_counts_once() {
    let mut room = Room::of(3);
    room.elect();
    room.propose(3, &["0"]); // member 3 now holds the token
    room.net.block(3, 2);
    room.propose(3, &["a"]);
    let contexts = room.propose_only(2, &["b", "c"]);
    let last = |room: &Room, id| room.members[&id].engine.log.last_index();
    while last(&room, 1) < 3 {
        for (conn, side) in room.net.deliverable() {
            room.arrive(conn, side);
        }
    }
    room.net.block(1, 2); // member 1 would retransmit the packet
    room.flow();
    assert_eq!(last(&room, 2), 1);
    room.crash(3);
    room.heal_anew();
    room.run(ms(1000));
    assert_eq!(room.state(2), ["0", "a", "b", "c"]);
    for context in contexts {
        assert_eq!(room.outcome(2, context), Some(None), "its client gets the answer");
    }
}

#[test]
fn a_member_with_other_settings_is_left_out_and_says_why() {
    let mut room = Room::empty(&[1, 2, 3], &[]);
    room.setup.odd = Some(3);
    (1..=3).for_each(|id| room.start(id));
    room.run(ms(1000));
    room.propose(1, &["a"]);
    room.run(ms(1000));
    assert_eq!((room.state(2), room.state(3)), (vec!["a".to_owned()], vec![]));
    for (id, theirs, own) in [(1, "true", "false"), (3, "false", "true")] {
        let reason = room.members[&id].events.iter().find_map(|event| {
            if let trace::Ensemble::LinkRefused { reason, .. } = event {
                Some(&**reason)
            } else {
                None
            }
        });
        let expected = format!(
            "the peer has b=\"{theirs}\", but this member has b={own}: with Totem all members need \
             the same value"
        );
        assert_eq!(reason, Some(&*expected), "of {id}");
    }
}

#[test]
fn reconfiguration_succeeds_during_writes() {
    let mut room = Room::of(5);
    room.elect();
    room.propose(2, &["a", &::room::members_item(&[1, 2, 3], &[]), "b"]);
    room.until("two are left out", |room| {
        let configuration = room.status(1).configuration;
        !configuration.is_joint() && configuration.members().count() == 3
    });
    room.propose(3, &["c"]);
    room.run(ms(100));
    room.crash(4);
    room.crash(5);
    room.propose(1, &["d"]);
    room.run(ms(100));
    assert_eq!(room.state(2).last().map(String::as_str), Some("d"), "three are enough");
}

#[test]
fn random_simulations_uphold_the_engine_contract() {
    if let Some(reached) = ::room::chaos::run::<Setup>("REPLICA", 150) {
        assert!(reached.applied > 60 && reached.led > 60 && reached.reads > 60, "{reached:?}");
        assert!(reached.states > 0 && reached.changes > 5, "{reached:?}");
    }
}

/// Golden transcripts. `docs/protocols/totem.md` explains how to read them.
#[test]
fn scripts_match_their_golden_transcripts() {
    let scripts = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scripts");
    ::room::scripts::check::<Setup>(&scripts);
}
