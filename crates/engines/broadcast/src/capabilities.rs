//! The engines that a member can run: a row for each, with all that others ask about it.
//!
//! Hosts and tools never ask which engine it is, only what it keeps and what it can do. So a new
//! engine is its crate, a module in `node` that adapts it, and a row here.

use crate::view::Order;
use std::fmt;

/// An engine of an ensemble, by its row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum EngineKind {
    /// ZooKeeper's atomic broadcast.
    Zab,
    /// Raft.
    Raft,
    /// Multi-Paxos.
    Paxos,
    /// Totem's token ring.
    Totem,
}

/// What others must know of an engine before it runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Capabilities {
    /// Its name in `engine=`, in messages and in notes on the disk: it never changes.
    pub name: &'static str,
    /// Its name in a sentence.
    pub title: &'static str,
    /// The folder of its data below `dataDir` and `dataLogDir`; empty if it is these themselves.
    /// Two engines never share one, so that none takes the other's data for its own.
    pub folder: &'static str,
    /// What it keeps there beside snapshots.
    pub store: Store,
    /// What it puts into its order.
    pub order: Order,
    /// Whether it is ZooKeeper's own protocol: then Java's servers can be members, and ZooKeeper's
    /// settings for elections and learners count.
    pub is_zookeepers: bool,
    /// Whether a quorum may be made of groups and weights; else it is a majority.
    pub has_groups: bool,
    /// Whether an oracle may let one of two voters go on without the other.
    pub has_oracle: bool,
    /// Whether a leader may answer linearizable reads on a lease.
    pub has_leases: bool,
    /// Whether operators choose how many voters must have a write, and which member leads.
    pub has_choice: bool,
    /// Whether its messages may travel by UDP, beside the connections that all engines have.
    pub has_datagrams: bool,
}

/// What an engine keeps on the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Store {
    /// ZooKeeper's transaction logs and epoch files: the log holds decided entries and the tail that
    /// the next leader may take back.
    TxnLog,
    /// A journal with a log of the engine's own, whose entries may be undecided or void.
    Journal,
}

impl EngineKind {
    /// All engines, the default first.
    pub const ALL: [EngineKind; 4] =
        [EngineKind::Zab, EngineKind::Raft, EngineKind::Paxos, EngineKind::Totem];

    /// The names of all, for lists of what is allowed.
    pub const NAMES: [&str; EngineKind::ALL.len()] = {
        let mut names = [""; EngineKind::ALL.len()];
        let mut at = 0;
        while at < names.len() {
            names[at] = EngineKind::ALL[at].name();
            at += 1;
        }
        names
    };

    /// Its row.
    #[must_use]
    pub const fn capabilities(self) -> Capabilities {
        match self {
            EngineKind::Zab => Capabilities {
                name: "zab",
                title: "ZAB",
                folder: "",
                store: Store::TxnLog,
                order: Order::Transactions,
                is_zookeepers: true,
                has_groups: true,
                has_oracle: true,
                has_leases: false,
                has_choice: false,
                has_datagrams: false,
            },
            EngineKind::Raft => Capabilities {
                name: "raft",
                title: "Raft",
                folder: "raft",
                store: Store::Journal,
                order: Order::Transactions,
                is_zookeepers: false,
                has_groups: false,
                has_oracle: false,
                has_leases: true,
                has_choice: false,
                has_datagrams: false,
            },
            EngineKind::Paxos => Capabilities {
                name: "paxos",
                title: "Paxos",
                folder: "paxos",
                store: Store::Journal,
                order: Order::Transactions,
                is_zookeepers: false,
                has_groups: false,
                has_oracle: false,
                has_leases: true,
                has_choice: true,
                has_datagrams: false,
            },
            EngineKind::Totem => Capabilities {
                name: "totem",
                title: "Totem",
                folder: "totem",
                store: Store::Journal,
                order: Order::Requests,
                is_zookeepers: false,
                has_groups: false,
                has_oracle: false,
                has_leases: false,
                has_choice: false,
                has_datagrams: true,
            },
        }
    }

    /// Its name in `engine=`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        self.capabilities().name
    }

    /// The engine of that name, in letters of any case.
    #[must_use]
    pub fn named(name: &str) -> Option<EngineKind> {
        EngineKind::ALL.into_iter().find(|kind| kind.name().eq_ignore_ascii_case(name))
    }
}

impl fmt::Display for EngineKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::EngineKind;

    #[test]
    fn no_two_engines_share_a_name_or_a_folder() {
        for (at, one) in EngineKind::ALL.into_iter().enumerate() {
            assert_eq!(EngineKind::named(&one.name().to_uppercase()), Some(one));
            for other in &EngineKind::ALL[at + 1..] {
                assert_ne!(one.name(), other.name());
                assert_ne!(one.capabilities().folder, other.capabilities().folder);
            }
        }
        assert_eq!(EngineKind::named("none"), None);
    }
}
