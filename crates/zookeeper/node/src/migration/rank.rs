//! Orders the survivors of an ensemble by how recent their histories are.
//!
//! The zxid alone does not give that order: a deposed leader may have logged many transactions that
//! were never committed, and lack a few later ones that were. As in an election, the term is
//! compared first.

use base::{NodeId, Zxid};
use broadcast::EngineKind;
use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

/// How recent a survivor's history is. Its text is `ID:ENGINE:TERM:ZXID`, which an operator can
/// copy from one host to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SurvivorLogPosition {
    pub(super) member: NodeId,
    pub(super) engine: EngineKind,
    /// The epoch, term or ring in which the history was last extended, and 0. With Paxos, the round
    /// and the proposer of that ballot.
    pub(super) term: (u64, u64),
    pub(super) zxid: Zxid,
}

impl SurvivorLogPosition {
    /// The survivor's id.
    #[must_use]
    pub fn member(&self) -> NodeId {
        self.member
    }

    /// The greater history has every committed write of the other. `None` if the engines differ.
    #[must_use]
    pub fn compare(&self, other: &SurvivorLogPosition) -> Option<Ordering> {
        let order = (self.term, self.zxid).cmp(&(other.term, other.zxid));
        (self.engine == other.engine).then_some(order)
    }
}

impl fmt::Display for SurvivorLogPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SurvivorLogPosition { member, engine, term: (round, proposer), zxid } = self;
        write!(f, "{}:{engine}:{round}", member.0)?;
        if *proposer != 0 {
            write!(f, ".{proposer}")?;
        }
        write!(f, ":{zxid}")
    }
}

impl FromStr for SurvivorLogPosition {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<SurvivorLogPosition, &'static str> {
        parse(text.trim()).ok_or("expected the rank that --check prints, such as 2:raft:5:0x1c")
    }
}

fn parse(text: &str) -> Option<SurvivorLogPosition> {
    let [member, engine, term, zxid] = Vec::from_iter(text.split(':'))[..] else { return None };
    let (round, proposer) = term.split_once('.').unwrap_or((term, "0"));
    Some(SurvivorLogPosition {
        member: NodeId(member.parse().ok()?),
        engine: *EngineKind::ALL.iter().find(|kind| kind.name() == engine)?,
        term: (round.parse().ok()?, proposer.parse().ok()?),
        zxid: Zxid(u64::from_str_radix(zxid.strip_prefix("0x")?, 16).ok()?.cast_signed()),
    })
}

#[cfg(test)]
mod tests {
    use super::{Ordering, SurvivorLogPosition};

    #[test]
    fn the_term_ranks_before_the_zxid() {
        let compare = |a: &str, b: &str| {
            a.parse::<SurvivorLogPosition>().unwrap().compare(&b.parse().unwrap())
        };
        assert_eq!(compare("1:raft:1:0x70", "2:raft:2:0x1c"), Some(Ordering::Less));
        assert_eq!(compare("1:raft:2:0x70", "2:raft:2:0x1c"), Some(Ordering::Greater));
        assert_eq!(compare("1:paxos:3.1:0x70", "2:paxos:3.2:0x1c"), Some(Ordering::Less));
        assert_eq!(compare("1:zab:2:0x5", "2:zab:2:0x5"), Some(Ordering::Equal));
        assert_eq!(compare("1:zab:2:0x5", "2:totem:2:0x5"), None);
    }

    #[test]
    fn a_rank_is_read_as_it_is_printed() {
        for text in ["1:zab:10:0xa00000005", "255:paxos:3.2:0x0"] {
            assert_eq!(text.parse::<SurvivorLogPosition>().unwrap().to_string(), text);
        }
        for text in ["", "1:raft:2", "1:raft:2:1c", "1:other:2:0x1", "1:raft:2:0x1:5"] {
            assert!(text.parse::<SurvivorLogPosition>().is_err(), "{text}");
        }
    }
}
