//! Up to where a follower's service must have applied the log before it may serve.
//!
//! A state is written while further entries are applied, so it can hold some of those and not
//! others. Only when all of them are applied does it show what the state was at one moment.

use base::Zxid;

/// How far the service must be. After a state has come: `Fetched`, then `Asked`, then `At`; or
/// `Refused`, and again `Fetched` with the next heartbeat.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) enum Whole {
    /// The state is this member's own, and the leader has not said yet how far it has committed.
    /// The first such index will do, since the state holds nothing that is not committed.
    #[default]
    Unheard,
    /// Up to this index.
    From(u64),
    /// A state from the leader is installed, and the leader must be asked how far it has committed
    /// by now: what it said before may be older than the end of the state.
    Fetched,
    /// The leader was asked, by the question of this number.
    Asked(u64),
    /// The leader could not say; it is asked again after its next heartbeat.
    Refused,
    /// Up to this zxid.
    At(Zxid),
}

impl Whole {
    /// The leader says how far it has committed.
    #[inline]
    pub(crate) fn says(&mut self, commit: u64) {
        if *self == Whole::Unheard {
            *self = Whole::From(commit);
        }
    }

    /// A heartbeat came: a leader that could not answer may be able to now.
    pub(crate) fn heartbeat(&mut self) {
        if *self == Whole::Refused {
            *self = Whole::Fetched;
        }
    }

    /// Takes the leader's answer if it is that to the last question. Returns whether it was.
    pub(crate) fn answered(&mut self, number: u64, at: Option<Zxid>) -> bool {
        let is_it = *self == Whole::Asked(number);
        if is_it {
            *self = at.map_or(Whole::Refused, Whole::At);
        }
        is_it
    }

    /// Whether a member that has delivered everything up to here may serve.
    pub(crate) fn is_reached(&self, committed: u64, committed_at: Zxid) -> bool {
        match self {
            Whole::From(from) => *from <= committed,
            Whole::At(place) => *place <= committed_at,
            Whole::Unheard | Whole::Fetched | Whole::Asked(_) | Whole::Refused => false,
        }
    }
}
