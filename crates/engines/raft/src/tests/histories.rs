//! Logs that begin with an imported state: which are compatible, and which must be kept apart.

use super::room::{CLUSTER, Room, item, members, ms};
use crate::frames::{Message, VERSION};
use crate::{HISTORY, TERM};
use base::{NodeId, Zxid};
use broadcast::Base;
use replication::Greeting;

/// The last zxid of another engine's log: the fifth entry of epoch 3.
const AT: Zxid = Zxid(3 << 32 | 5);
const MOVED: u64 = 1 << 63 | 7;

/// Members whose logs begin with an imported state, each given by id, zxid and history.
fn moved(begins: &[(u64, Zxid, u64)]) -> Room {
    let mut room = Room::empty(&[1, 2, 3], &[]);
    for (id, at, history) in begins {
        let mut configuration = Vec::new();
        members(&[1, 2, 3], &[]).encode(&mut configuration);
        let (index, period) = (at.0.cast_unsigned(), 3);
        let base = Base { index, period, at: *at, configuration: configuration.into() };
        let state = vec![(*at, item("moved"))];
        let registers = [(TERM, 3), (HISTORY, history.cast_signed())];
        room.disks.entry(*id).or_default().begin(base, registers, state);
    }
    let strangers = begins.iter().filter(|(_, _, history)| *history != MOVED);
    room.strangers = strangers.map(|(id, ..)| *id).collect();
    (1..=3).for_each(|id| room.start(id));
    room
}

fn refusals(room: &Room, id: u64) -> Vec<&str> {
    let reasons = room.members[&id].events.iter().filter_map(|event| {
        let trace::Ensemble::LinkRefused { reason, .. } = event else { return None };
        Some(reason.as_str())
    });
    reasons.collect()
}

#[test]
fn the_order_continues_after_an_imported_state() {
    let mut room = moved(&[(1, AT, MOVED), (2, AT, MOVED), (3, AT, MOVED)]);
    let leader = room.elect();
    assert!(room.status(leader).term > 3);
    for text in ["a", "b", "c"] {
        room.propose(leader, &[text]);
    }
    room.assert_all(&["moved", "a", "b", "c"]);
    assert_eq!(room.order().last().map(|(at, _)| *at), Some(Zxid(AT.0 + 3)));
    (1..=3).for_each(|id| room.restart(id));
    let leader = room.elect();
    room.propose(leader, &["d"]);
    room.assert_all(&["moved", "a", "b", "c", "d"]);
}

#[test]
fn members_that_began_with_other_states_do_not_count_each_other() {
    for (at, history) in [(Zxid(AT.0 + 2), MOVED + 1), (AT, MOVED + 1), (Zxid(9), MOVED + 2)] {
        let mut room = moved(&[(1, AT, MOVED), (2, AT, MOVED), (3, at, history)]);
        room.until("one of two leads", |room| room.primary().is_some());
        let leader = room.primary().expect("one leads");
        assert!(leader != 3, "a quorum is of one history");
        room.propose(leader, &["a", "b", "c"]);
        room.run(ms(5_000));
        assert_eq!(room.state(3 - leader), ["moved", "a", "b", "c"]);
        assert_eq!(room.state(3), ["moved"], "nothing of another history is applied");
        for id in 1..=3 {
            let told = refusals(&room, id);
            assert!(
                told.iter().any(|reason| reason.contains("began with another state")),
                "{told:?}"
            );
        }
        // The member with the other history completes no quorum, however new its log is.
        room.crash(leader);
        room.run(ms(5_000));
        assert_eq!(room.primary(), None);
    }
}

#[test]
fn an_empty_start_is_incompatible_with_an_imported_history() {
    let mut room = moved(&[(1, AT, MOVED), (2, AT, MOVED), (3, AT, MOVED)]);
    room.play(9);
    let (version, cluster, history) = (VERSION, CLUSTER, 1);
    let (from, to) = (NodeId(9), NodeId(1));
    let link = room.dial_silently(9, 1);
    room.say(9, link, &Message::Greeting(Greeting { version, cluster, history, from }, Some(to)));
    assert_eq!(room.heard(9, link), None, "the connection is closed");
}

#[test]
fn an_empty_member_adopts_the_history_of_its_leaders_snapshot() {
    let mut room = moved(&[(1, AT, MOVED), (2, AT, MOVED)]);
    room.elect_one(1);
    room.propose(1, &["a"]);
    room.run(ms(1_000));
    assert_eq!(room.state(3), ["moved", "a"]);
    assert_eq!(room.members[&3].engine.core.history(), MOVED);
    room.restart(3);
    assert_eq!(room.members[&3].engine.core.history(), MOVED, "for good");
    room.propose(1, &["b"]);
    room.run(ms(1_000));
    room.assert_all(&["moved", "a", "b"]);
}
