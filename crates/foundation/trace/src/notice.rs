//! Events about a member's status in its ensemble, about differences between the members'
//! configuration files, and about clients that reach a limit.

use crate::ensemble::NodeIdsDisplay;
use crate::{Level, Refusal};
use base::{NodeId, SessionId, Zxid};
use std::fmt;
use std::net::IpAddr;

/// Something that an operator should know about a member or its configuration.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum OperatorNotice {
    /// The member has bootstrapped or joined an ensemble, or the upgrade of its ensemble has
    /// finished.
    Identified {
        /// The identity of the ensemble.
        identity: u64,
    },
    /// The member may have lost data that it acknowledged, and temporarily does not count toward
    /// any quorum.
    VoteSuspended {
        /// How the member detected this.
        reason: &'static str,
    },
    /// The member has caught up from the other members and votes again.
    VoteRestored,
    /// The member's tree differs from those of the other members, so it has stopped serving.
    Diverged {
        /// The position at which the digests differ.
        zxid: Zxid,
    },
    /// The member has no data, and founds no ensemble while a voter that may have some is missing.
    FoundingAwaitsVoters {
        /// The voters that have not shown that they are empty too.
        missing: Vec<NodeId>,
    },
    /// Empty members founded this member's ensemble, and a voter that was absent has turned up with
    /// another history. The member has stopped serving.
    FoundedWithout {
        /// That voter.
        peer: NodeId,
    },
    /// The member drops transactions that it has applied, because its leader lacks them. It keeps a
    /// copy.
    Dropped {
        /// The last transaction that is known to stay.
        after: Zxid,
        /// The last transaction that was applied.
        last: Zxid,
        /// Whether the member knows that they were committed. It does not after a restart.
        committed: bool,
    },
    /// A state transfer was given up because it took longer than `initLimit`.
    TransferTimedOut {
        /// The member at the other end of the transfer.
        peer: NodeId,
        /// The limit, in milliseconds.
        limit_ms: u64,
    },
    /// Another member has a different value for a setting that should be the same on all members.
    SettingDiffers {
        /// The other member.
        peer: NodeId,
        /// The name of the setting.
        name: String,
        /// This member's value.
        ours: String,
        /// The other member's value.
        theirs: String,
    },
    /// The members in the configuration file differ from the active membership.
    MembersDiffer {
        /// The active membership.
        in_force: String,
        /// The members in the file.
        file: String,
        /// What the membership change is waiting for.
        reason: String,
    },
    /// The member's disk lacks transactions that were committed too long ago, so the member has
    /// disconnected its clients.
    DiskBehind {
        /// The limit, in milliseconds.
        limit_ms: u64,
    },
    /// The member's disk has caught up, and the member accepts clients again.
    DiskCaughtUp,
    /// The leader's disk stays slower than a quorum of the others, so it lets another member lead.
    SlowLeaderDisk,
    /// The member has refused a client's write because it exceeds a limit.
    WriteRefused {
        /// The client's session.
        session: SessionId,
        /// The client's address, if the request carries it.
        address: Option<IpAddr>,
        /// The configuration key of the limit.
        limit: &'static str,
        /// The value of the limit.
        max: u64,
    },
    /// An elected leader cannot complete a reconfiguration, because too many of the new voters are
    /// down or ahead of it.
    ReconfigurationStalled {
        /// The ids of the voters before the change.
        old: String,
        /// The ids of the voters after the change.
        new: String,
    },
    /// The member has refused a peer, or the peer has refused it. The event that reports the end of
    /// their connection repeats the text.
    Refused {
        /// The other member.
        peer: NodeId,
        /// Why the two do not work together.
        refusal: Refusal,
    },
}

impl OperatorNotice {
    pub(crate) fn level(&self) -> Level {
        match self {
            OperatorNotice::Identified { .. }
            | OperatorNotice::VoteRestored
            | OperatorNotice::DiskCaughtUp => Level::Info,
            OperatorNotice::Diverged { .. } | OperatorNotice::FoundedWithout { .. } => Level::Error,
            OperatorNotice::VoteSuspended { .. }
            | OperatorNotice::FoundingAwaitsVoters { .. }
            | OperatorNotice::Dropped { .. }
            | OperatorNotice::TransferTimedOut { .. }
            | OperatorNotice::SettingDiffers { .. }
            | OperatorNotice::MembersDiffer { .. }
            | OperatorNotice::DiskBehind { .. }
            | OperatorNotice::SlowLeaderDisk
            | OperatorNotice::ReconfigurationStalled { .. }
            | OperatorNotice::WriteRefused { .. } => Level::Warn,
            OperatorNotice::Refused { .. } => Level::Debug,
        }
    }

    pub(crate) fn message(&self) -> &'static str {
        match self {
            OperatorNotice::Identified { .. } => "this member belongs to an ensemble",
            OperatorNotice::VoteSuspended { .. } => {
                "this member does not vote until it has caught up with a quorum of the others"
            }
            OperatorNotice::VoteRestored => "this member has caught up, and its vote counts",
            OperatorNotice::Diverged { .. } => {
                "this member's tree differs from the ensemble's, and it has stopped serving. Restart \
                 it: it then moves its files aside and fetches the ensemble's data. If several \
                 members report this, first read \"A member has diverged\" in docs/operating/runbook.md"
            }
            OperatorNotice::FoundingAwaitsVoters { .. } => {
                "this member has no data, and a new ensemble needs all voters, because one of them \
                 may have the data of an existing one. Start the missing voters, with the same \
                 server lines"
            }
            OperatorNotice::FoundedWithout { .. } => {
                "this ensemble was founded without a voter that has other data, so this member does \
                 not serve. Only one of the two histories can stay; see \"Two histories\" in \
                 docs/operating/ensembles.md"
            }
            OperatorNotice::Dropped { .. } => {
                "this member drops transactions that its leader lacks, and keeps a copy in \
                 version-2.dropped.*. They may be acknowledged writes if other members have lost \
                 data or were restored from copies"
            }
            OperatorNotice::TransferTimedOut { .. } => {
                "a state transfer did not finish within initLimit, and starts over. If this \
                 repeats, raise initLimit on all members"
            }
            OperatorNotice::SettingDiffers { .. } => "a setting differs between members",
            OperatorNotice::MembersDiffer { .. } => "the server lines are not in effect yet",
            OperatorNotice::DiskBehind { .. } => {
                "this member's disk is too far behind the ensemble, so it sends its clients to other \
                 members until the disk has caught up"
            }
            OperatorNotice::DiskCaughtUp => {
                "this member's disk has caught up, and it accepts clients again"
            }
            OperatorNotice::SlowLeaderDisk => {
                "this leader's disk stays slower than those of the others, so it lets another member \
                 lead"
            }
            OperatorNotice::WriteRefused { .. } => "a write exceeds a limit",
            OperatorNotice::Refused { .. } => "admission is refused",
            OperatorNotice::ReconfigurationStalled { .. } => {
                "an interrupted reconfig leaves the ensemble without a leader. Start all old and new \
                 voters; if this still repeats, see \"Dynamic reconfiguration\" in \
                 docs/operating/ensembles.md"
            }
        }
    }

    pub(crate) fn write_fields(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            OperatorNotice::Identified { identity } => write!(f, " identity={identity:016x}"),
            OperatorNotice::VoteSuspended { reason } => write!(f, " reason={reason:?}"),
            OperatorNotice::VoteRestored
            | OperatorNotice::DiskCaughtUp
            | OperatorNotice::SlowLeaderDisk => Ok(()),
            OperatorNotice::DiskBehind { limit_ms } => write!(f, " limit_ms={limit_ms}"),
            OperatorNotice::Diverged { zxid } => write!(f, " zxid={zxid}"),
            OperatorNotice::FoundingAwaitsVoters { missing } => {
                write!(f, " missing={}", NodeIdsDisplay(missing))
            }
            OperatorNotice::FoundedWithout { peer } => write!(f, " peer={}", peer.0),
            OperatorNotice::Refused { peer, refusal } => {
                write!(f, " peer={} reason={}", peer.0, refusal.reason.name())
            }
            OperatorNotice::Dropped { after, last, committed } => {
                write!(f, " after={after} last={last} known_committed={committed}")
            }
            OperatorNotice::TransferTimedOut { peer, limit_ms } => {
                write!(f, " peer={} limit_ms={limit_ms}", peer.0)
            }
            OperatorNotice::SettingDiffers { peer, name, ours, theirs } => {
                write!(f, " peer={} setting={name} here={ours:?} there={theirs:?}", peer.0)
            }
            OperatorNotice::MembersDiffer { in_force, file, reason } => {
                write!(f, " in_force={in_force:?} file={file:?} reason={reason:?}")
            }
            OperatorNotice::WriteRefused { session, limit, max, .. } => {
                write!(f, " session={session} limit={limit} max={max}")
            }
            OperatorNotice::ReconfigurationStalled { old, new } => {
                write!(f, " old_voters={old} new_voters={new}")
            }
        }
    }
}
