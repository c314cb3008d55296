//! Logs that begin with an imported state: which are compatible, and which must be kept apart.

use super::room::{Room, item, members, ms};
use crate::{HISTORY, ROUND};
use base::Zxid;
use broadcast::Base;

/// The last zxid of another engine's log: the fifth entry of epoch 3.
const AT: Zxid = Zxid(3 << 32 | 5);
const MOVED: u64 = 1 << 61 | 7;

/// Members whose logs begin with an imported state, each given by id, zxid and history.
fn moved(begins: &[(u64, Zxid, u64)]) -> Room {
    let mut room = Room::empty(&[1, 2, 3], &[]);
    for (id, at, history) in begins {
        let configuration = crate::beginning(members(&[1, 2, 3], &[]));
        let (index, period) = (at.0.cast_unsigned(), 3);
        let base = Base { index, period, at: *at, configuration };
        let state = vec![(*at, item("moved"))];
        let registers = [(ROUND, 3), (HISTORY, history.cast_signed())];
        room.disks.entry(*id).or_default().begin(base, registers, state);
    }
    let strangers = begins.iter().filter(|(_, _, history)| *history != MOVED);
    room.strangers = strangers.map(|(id, ..)| *id).collect();
    (1..=3).for_each(|id| room.start(id));
    room
}

#[test]
fn the_order_continues_after_an_imported_state() {
    let mut room = moved(&[(1, AT, MOVED), (2, AT, MOVED), (3, AT, MOVED)]);
    let leader = room.elect();
    assert!(room.status(leader).promised.round > 3);
    ["a", "b", "c"].into_iter().for_each(|text| drop(room.propose(leader, &[text])));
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
        let leader = room.lead();
        assert!(leader != 3, "a quorum is of one history");
        room.propose(leader, &["a"]);
        room.run(ms(3_000));
        assert_eq!(room.state(3 - leader), ["moved", "a"]);
        assert_eq!(room.state(3), ["moved"], "nothing of another history is applied");
        let told = room.told(3);
        assert!(told.iter().any(|line| line.contains("began with another state")), "{told:?}");
        room.crash(leader);
        room.run(ms(5_000));
        assert_eq!(room.primary(), None, "with the other one alone there is no quorum");
    }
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
