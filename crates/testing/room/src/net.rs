//! Connections: two queues each, that a test can hold, and pairs that cannot reach each other.

use base::Zxid;
use broadcast::{Item, LinkId};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// What travels.
#[derive(Clone, Debug)]
pub(crate) enum Wire {
    Up,
    Bytes(Bytes),
    State(Vec<(Zxid, Item)>),
    Down(&'static str),
}

/// One side of a connection.
#[derive(Clone, Debug)]
pub(crate) struct Side {
    pub(crate) node: u64,
    pub(crate) link: LinkId,
    /// What is on its way to this side.
    pub(crate) queue: VecDeque<Wire>,
    pub(crate) gone: bool,
}

/// The net. A connection's first side has dialled.
#[derive(Default)]
pub struct Net {
    pub(crate) conns: BTreeMap<u64, [Side; 2]>,
    numbers: u64,
    /// Directions in which nothing arrives, for now.
    blocked: BTreeSet<(u64, u64)>,
    /// Pairs of which the first cannot open a connection to the second.
    undialable: BTreeSet<(u64, u64)>,
}

impl Net {
    pub(crate) fn dial(&mut self, from: (u64, LinkId), to: Option<u64>) -> u64 {
        self.numbers += 1;
        let side = |(node, link), first| Side { node, link, queue: [first].into(), gone: false };
        let accepted = LinkId::accepted(self.numbers);
        let sides = match to {
            Some(to) => [side(from, Wire::Up), side((to, accepted), Wire::Up)],
            None => {
                let mut nobody = side((0, accepted), Wire::Up);
                nobody.gone = true;
                [side(from, Wire::Down("nobody is there")), nobody]
            }
        };
        self.conns.insert(self.numbers, sides);
        self.numbers
    }

    pub(crate) fn find(&self, node: u64, link: LinkId) -> Option<(u64, usize)> {
        self.conns.iter().find_map(|(conn, sides)| {
            let side = sides.iter().position(|side| side.node == node && side.link == link)?;
            Some((*conn, side))
        })
    }

    /// Sides to which something can arrive now.
    pub fn deliverable(&self) -> Vec<(u64, usize)> {
        let both =
            self.conns.iter().flat_map(|(conn, sides)| [(*conn, 0, sides), (*conn, 1, sides)]);
        let open = both.filter(|(_, side, sides)| {
            let to = &sides[*side];
            let pair = (sides[1 - side].node, to.node);
            !to.gone && !to.queue.is_empty() && !self.blocked.contains(&pair)
        });
        open.map(|(conn, side, _)| (conn, side)).collect()
    }

    /// This side leaves: the other hears of it behind all that was sent.
    pub(crate) fn leave(&mut self, conn: u64, side: usize) {
        let Some(sides) = self.conns.get_mut(&conn) else { return };
        sides[side].gone = true;
        sides[1 - side].queue.push_back(Wire::Down("the other side has closed"));
        if sides.iter().all(|side| side.gone) {
            self.conns.remove(&conn);
        }
    }

    /// A process is gone: what it has sent may still arrive.
    pub(crate) fn abandon(&mut self, node: u64) {
        let of_it = |(conn, sides): (&u64, &[Side; 2])| {
            let side = sides.iter().position(|side| side.node == node && !side.gone)?;
            Some((*conn, side))
        };
        let these: Vec<(u64, usize)> = self.conns.iter().filter_map(of_it).collect();
        these.into_iter().for_each(|(conn, side)| self.leave(conn, side));
    }

    /// The host of a member loses power: its peers do not learn that the connections have ended.
    pub fn leave_half_open(&mut self, node: u64) {
        // No member has the id 0, so a later process does not take these sides for its own.
        let sides = self.conns.values_mut().flatten().filter(|side| side.node == node);
        sides.for_each(|side| (side.node, side.gone) = (0, true));
    }

    /// A connection breaks at once for both.
    pub fn reset(&mut self, conn: u64) {
        if let Some(sides) = self.conns.get_mut(&conn) {
            sides.iter_mut().for_each(|side| side.queue = [Wire::Down("it broke")].into());
        }
    }

    /// All connections.
    pub fn all(&self) -> Vec<u64> {
        self.conns.keys().copied().collect()
    }

    /// Nothing gets from one to the other until it is let through again; nothing is lost.
    pub fn block(&mut self, from: u64, to: u64) {
        self.blocked.insert((from, to));
    }

    /// Lets through again what goes from one to the other.
    pub fn unblock(&mut self, from: u64, to: u64) {
        self.blocked.remove(&(from, to));
    }

    /// New connections from one member to the other fail, as behind a one-way firewall. Connections
    /// that the other member dials work in both directions.
    pub fn refuse_dials(&mut self, from: u64, to: u64) {
        self.undialable.insert((from, to));
    }

    pub(crate) fn can_dial(&self, from: u64, to: u64) -> bool {
        !self.blocked.contains(&(from, to)) && !self.undialable.contains(&(from, to))
    }

    /// How many pieces are on their way to a member.
    pub fn waiting(&self, to: u64) -> usize {
        let sides = self.conns.values().flatten().filter(|side| side.node == to);
        sides.map(|side| side.queue.len()).sum()
    }

    /// Everything reaches everybody again.
    pub fn unblock_all(&mut self) {
        self.blocked.clear();
        self.undialable.clear();
    }
}
