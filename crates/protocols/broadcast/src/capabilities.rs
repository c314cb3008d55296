//! The table of engines that a member can run, with the capabilities of each.
//!
//! Hosts and tools never branch on the kind of engine, only on what the engine stores and what it
//! supports. `ARCHITECTURE.md` lists the places that must be changed to add an engine.

use crate::view::OrderingMode;
use std::fmt;

/// What an operator can do about a member whose release is too old to work with this one.
pub const UPGRADE_ADVICE: &str =
    "upgrade through 1.2, or stop all members and upgrade them together";

/// The engine that an ensemble runs.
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

/// The properties of an engine that hosts and tools need to know before the engine runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Capabilities {
    /// The name used in `engine=`, in messages and in files on disk. It never changes.
    pub name: &'static str,
    /// The display name, for use in prose.
    pub title: &'static str,
    /// The engine's subdirectory of `dataDir` and `dataLogDir`; empty if the engine uses those
    /// directories directly. No two engines share a directory, so one cannot mistake another's data
    /// for its own.
    pub directory: &'static str,
    /// The kind of log that the engine stores in its directory, in addition to snapshots.
    pub store: LogFormat,
    /// Whether it orders transactions or requests.
    pub order: OrderingMode,
    /// Whether this is ZooKeeper's own protocol. If so, ZooKeeper servers can be members, and
    /// ZooKeeper's election and learner settings apply.
    pub is_zookeepers: bool,
    /// Whether quorums can be defined by groups and weights. Otherwise a quorum is a majority.
    pub has_groups: bool,
    /// Whether the engine supports ZooKeeper's quorum oracle, which can allow one of two voters to
    /// continue without the other.
    pub has_oracle: bool,
    /// Whether a leader can serve linearizable reads under a lease.
    pub has_leases: bool,
    /// Whether operators can choose the size of the write quorum and which member leads.
    pub has_choice: bool,
    /// Whether messages can be sent over UDP, in addition to the connections that every engine
    /// uses.
    pub has_datagrams: bool,
}

/// The kind of log that an engine stores on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// ZooKeeper's transaction logs and epoch files. The log holds the committed entries, followed
    /// by a tail that the next leader may truncate.
    TxnLog,
    /// A journal that holds the engine's own log, whose entries may be uncommitted or obsolete.
    Journal,
}

impl EngineKind {
    /// All engines, the default first.
    pub const ALL: [EngineKind; 4] =
        [EngineKind::Zab, EngineKind::Raft, EngineKind::Paxos, EngineKind::Totem];

    /// The names of all engines, for listing the allowed values.
    pub const NAMES: [&str; EngineKind::ALL.len()] = {
        let mut names = [""; EngineKind::ALL.len()];
        let mut at = 0;
        while at < names.len() {
            names[at] = EngineKind::ALL[at].name();
            at += 1;
        }
        names
    };

    /// The capabilities of this engine.
    #[must_use]
    pub const fn capabilities(self) -> Capabilities {
        match self {
            EngineKind::Zab => Capabilities {
                name: "zab",
                title: "ZAB",
                directory: "",
                store: LogFormat::TxnLog,
                order: OrderingMode::Transactions,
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
                directory: "raft",
                store: LogFormat::Journal,
                order: OrderingMode::Transactions,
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
                directory: "paxos",
                store: LogFormat::Journal,
                order: OrderingMode::Transactions,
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
                directory: "totem",
                store: LogFormat::Journal,
                order: OrderingMode::Requests,
                is_zookeepers: false,
                has_groups: false,
                has_oracle: false,
                has_leases: false,
                has_choice: false,
                has_datagrams: true,
            },
        }
    }

    /// The name used in `engine=`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        self.capabilities().name
    }

    /// Looks up an engine by name, ignoring case.
    #[must_use]
    pub fn from_name(name: &str) -> Option<EngineKind> {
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
    fn no_two_engines_share_a_name_or_a_directory() {
        for (at, one) in EngineKind::ALL.into_iter().enumerate() {
            assert_eq!(EngineKind::from_name(&one.name().to_uppercase()), Some(one));
            for other in &EngineKind::ALL[at + 1..] {
                assert_ne!(one.name(), other.name());
                assert_ne!(one.capabilities().directory, other.capabilities().directory);
            }
        }
        assert_eq!(EngineKind::from_name("none"), None);
    }
}
