//! Members that reach each other only in part: the same kinds for the simulator and for real
//! processes.
//!
//! Source: Ng, Haridi, Carbone, "Omni-Paxos: breaking the barriers of partial connectivity", 2023.

use crate::partition::pairs;
use std::time::Duration;

/// Which connections fail. What is sent on them does not arrive, and nobody is told.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Damage {
    /// Of five members all reach only one, which does not lead.
    QuorumLoss,
    /// Of five members the leader is cut off, and the others reach only one, whose log is behind.
    Constrained,
    /// Of three members the leader and another one do not reach each other.
    Chained,
    /// Of three members the leader hears nobody, and all hear it.
    Deaf,
    /// Of three members nobody hears the leader, and it hears all.
    Mute,
    /// Of three members the leader loses all connections for three seconds in every six.
    Flapping,
}

impl Damage {
    /// All kinds.
    pub const ALL: [Damage; 6] = [
        Damage::QuorumLoss,
        Damage::Constrained,
        Damage::Chained,
        Damage::Deaf,
        Damage::Mute,
        Damage::Flapping,
    ];
    /// How long members stay like that. If writes stop for as long, they stop until it is mended.
    pub const LASTS: Duration = Duration::from_secs(30);
    /// How long connections that flap stay as they are.
    pub const FLAP: Duration = Duration::from_secs(3);
    /// How long the one that is behind hears nothing of the leader before.
    pub const LAG: Duration = Duration::from_secs(1);
    /// Clients write many times a second, so shorter stops show nothing.
    pub const STOP_MIN: Duration = Duration::from_millis(250);

    /// The name for people.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Damage::QuorumLoss => "quorum-loss",
            Damage::Constrained => "constrained election",
            Damage::Chained => "chained",
            Damage::Deaf => "one-way: the leader hears nobody",
            Damage::Mute => "one-way: nobody hears the leader",
            Damage::Flapping => "flapping",
        }
    }

    /// How many members there are.
    #[must_use]
    pub const fn members(self) -> usize {
        match self {
            Damage::QuorumLoss | Damage::Constrained => 5,
            Damage::Chained | Damage::Deaf | Damage::Mute | Damage::Flapping => 3,
        }
    }

    /// The directions that fail, as pairs of sender and receiver. `hub` is a member that does not
    /// lead.
    #[must_use]
    pub fn blocked(self, leader: usize, hub: usize) -> Vec<(usize, usize)> {
        let blocks = |(from, to): &(usize, usize)| {
            let of = |member: usize| *from == member || *to == member;
            match self {
                Damage::QuorumLoss | Damage::Chained => !of(hub),
                Damage::Constrained => !of(hub) || of(leader),
                Damage::Deaf => *to == leader,
                Damage::Mute => *from == leader,
                Damage::Flapping => of(leader),
            }
        };
        pairs(self.members()).filter(blocks).collect()
    }

    /// Whether connections fail this long after the beginning.
    #[must_use]
    pub fn is_on(self, after: Duration) -> bool {
        self != Damage::Flapping || (after.as_millis() / Damage::FLAP.as_millis()).is_multiple_of(2)
    }

    /// A time without writes as text: the median of some runs, or the worst.
    #[must_use]
    pub fn show(stopped: Duration) -> String {
        if stopped + Duration::from_secs(1) >= Damage::LASTS {
            return "until it is mended".to_owned();
        }
        format!("{:.1} s", stopped.as_secs_f64())
    }
}
