//! Ensemble events: the few log lines that show an operator how an election went, and why.

use crate::{Level, OperatorNotice};
use base::{NodeId, Zxid};
use std::fmt;

/// How a leader synchronizes a learner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SyncMethod {
    /// The leader sends the transactions that the learner is missing.
    Diff,
    /// The learner removes the entries at the end of its log that the leader does not have, and
    /// then receives the missing transactions.
    Trunc,
    /// The leader sends a full snapshot.
    Snap,
}

impl SyncMethod {
    /// The name on the wire and in `mntr`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            SyncMethod::Diff => "DIFF",
            SyncMethod::Trunc => "TRUNC",
            SyncMethod::Snap => "SNAP",
        }
    }
}

/// An event between the members of an ensemble.
///
/// Every engine reports in ZAB's terms. With Raft, both round and epoch mean the term, and a
/// learner is any member that follows the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EnsembleEvent {
    /// This member has no leader and starts an election.
    ElectionStarted {
        /// The election round. Votes count only within one round.
        round: i64,
        /// The last zxid of this member's history.
        zxid: Zxid,
        /// The epoch of this member's history.
        epoch: i64,
    },
    /// This member has learned of a better candidate and now votes for it.
    VoteChanged {
        /// The election round.
        round: i64,
        /// The new candidate.
        leader: NodeId,
        /// The last zxid of the candidate's history.
        zxid: Zxid,
        /// The epoch of the candidate's history.
        epoch: i64,
    },
    /// The election has run for a long time without a result. The lists show an operator which
    /// servers to check.
    ElectionStalled {
        /// The election round.
        round: i64,
        /// How long this member has been looking for a leader, in ms.
        since_ms: u64,
        /// Voters whose votes were received, including this member.
        voted: Vec<NodeId>,
        /// Voters that have not responded, or may not vote yet.
        missing: Vec<NodeId>,
    },
    /// A quorum has agreed on a leader.
    ElectionDecided {
        /// The election round.
        round: i64,
        /// The member that won.
        leader: NodeId,
        /// The last zxid of the winner's history.
        zxid: Zxid,
        /// The epoch of the winner's history.
        epoch: i64,
        /// The members that voted for the winner, as far as this member knows.
        supporters: Vec<NodeId>,
        /// Voters that this member could not reach. If there are many, the next failure may leave
        /// no quorum.
        unreachable: Vec<NodeId>,
        /// How long this member was looking for a leader, in ms.
        took_ms: u64,
    },
    /// This member was elected and is connected to a quorum. It proposes an epoch that no leader
    /// has used before.
    EpochProposed {
        /// The new epoch.
        epoch: i64,
    },
    /// A quorum has promised this leader that it will reject older epochs, so no earlier leader can
    /// commit any more.
    EpochAgreed {
        /// The new epoch.
        epoch: i64,
        /// The voters that have promised, the leader included.
        promised: Vec<NodeId>,
    },
    /// This member has promised its leader that it will reject older epochs.
    EpochPromised {
        /// The leader that proposed the epoch.
        leader: NodeId,
        /// The new epoch.
        epoch: i64,
    },
    /// This leader sends a learner the part of the history that the learner lacks.
    LearnerSynced {
        /// The member being synchronized.
        learner: NodeId,
        /// The synchronization method. Snapshots (`SNAP`) are expensive. Frequent snapshots mean
        /// that the leader retains too little of its log for members that restart.
        method: SyncMethod,
        /// The learner's last zxid before synchronization.
        from: Zxid,
        /// The last zxid sent in this synchronization. Later transactions follow by normal
        /// broadcast.
        upto: Zxid,
    },
    /// A quorum has this leader's history, and the service starts to accept writes.
    Established {
        /// The leader's epoch.
        epoch: i64,
        /// The members of that quorum.
        supporters: Vec<NodeId>,
    },
    /// A learner has this leader's history, and serves clients.
    LearnerJoined {
        /// The member that has joined.
        learner: NodeId,
    },
    /// The connection to a learner was lost, or this leader closed it.
    LearnerLost {
        /// The disconnected member.
        learner: NodeId,
        /// A human-readable cause.
        reason: String,
    },
    /// A voter that elected this member is looking for another leader, while this member is still
    /// waiting for its quorum.
    VoterChangedMind {
        /// The voter.
        voter: NodeId,
    },
    /// This member stops leading.
    SteppedDown {
        /// The epoch in which it led; 0 if it had no epoch yet.
        epoch: i64,
        /// A human-readable cause.
        reason: String,
    },
    /// This member has its leader's history, and serves clients.
    Joined {
        /// The leader that this member synchronized with.
        leader: NodeId,
        /// The leader's epoch.
        epoch: i64,
        /// The synchronization method.
        method: SyncMethod,
    },
    /// This member stops following, or could not join.
    LeaderLost {
        /// The former leader.
        leader: NodeId,
        /// A human-readable cause.
        reason: String,
    },
    /// This member closed a peer's connection because the peer sent invalid data or timed out. A
    /// wrong address, id or cluster shows up as this event.
    LinkRefused {
        /// The number of the connection.
        link: u64,
        /// The peer, if it has identified itself.
        peer: Option<NodeId>,
        /// A human-readable cause.
        reason: String,
    },
    /// A port for peer connections could not be bound. The member retries until it succeeds.
    ListenFailed {
        /// The purpose of the port, such as `election` or `quorum`.
        port: &'static str,
        /// A human-readable cause.
        reason: String,
    },
    /// A new ensemble configuration has taken effect.
    ConfigurationChanged {
        /// The configuration version, by which operators can identify it on each member.
        version: i64,
    },
    /// The configuration file and the journal have different addresses for a member. The file takes
    /// precedence.
    MemberMoved {
        /// The member with two addresses.
        peer: NodeId,
        /// The address in the journal, which is not used.
        journal: String,
        /// The address in the configuration file. This address takes precedence.
        file: String,
    },
    /// The configuration file and the journal have different addresses for a member. The journal
    /// takes precedence, because the ensemble was reconfigured after the file was written.
    MemberNotMoved {
        /// The member with two addresses.
        peer: NodeId,
        /// The address in the journal, which is used.
        journal: String,
        /// The address in the file, which is not used.
        file: String,
        /// The version of the reconfiguration that is newer than the file.
        version: i64,
    },
    /// The status of this member has changed, or its configuration file differs from those of other
    /// members.
    Notice(OperatorNotice),
}

impl EnsembleEvent {
    pub(crate) fn level(&self) -> Level {
        match self {
            EnsembleEvent::ElectionStalled { .. }
            | EnsembleEvent::LinkRefused { .. }
            | EnsembleEvent::ListenFailed { .. }
            | EnsembleEvent::MemberNotMoved { .. } => Level::Warn,
            EnsembleEvent::Notice(notice) => notice.level(),
            EnsembleEvent::ElectionStarted { .. }
            | EnsembleEvent::ElectionDecided { .. }
            | EnsembleEvent::EpochAgreed { .. }
            | EnsembleEvent::LearnerSynced { .. }
            | EnsembleEvent::Established { .. }
            | EnsembleEvent::LearnerJoined { .. }
            | EnsembleEvent::LearnerLost { .. }
            | EnsembleEvent::VoterChangedMind { .. }
            | EnsembleEvent::SteppedDown { .. }
            | EnsembleEvent::Joined { .. }
            | EnsembleEvent::LeaderLost { .. }
            | EnsembleEvent::ConfigurationChanged { .. }
            | EnsembleEvent::MemberMoved { .. } => Level::Info,
            EnsembleEvent::VoteChanged { .. }
            | EnsembleEvent::EpochProposed { .. }
            | EnsembleEvent::EpochPromised { .. } => Level::Debug,
        }
    }

    pub(crate) fn message(&self) -> &'static str {
        match self {
            EnsembleEvent::ElectionStarted { .. } => "looking for a leader",
            EnsembleEvent::VoteChanged { .. } => "voting for another member",
            EnsembleEvent::ElectionStalled { .. } => {
                "there is no leader yet: this member has no quorum; `quorate ensemble status` names \
                 the cause. If the missing voters are permanently lost, see \"Recover from a lost \
                 quorum\" in docs/operating/runbook.md"
            }
            EnsembleEvent::Notice(notice) => notice.message(),
            EnsembleEvent::ElectionDecided { .. } => "the election is decided",
            EnsembleEvent::EpochProposed { .. } => "proposing a new epoch",
            EnsembleEvent::EpochAgreed { .. } => "a quorum has promised the new epoch",
            EnsembleEvent::EpochPromised { .. } => "promised the leader's epoch",
            EnsembleEvent::LearnerSynced { .. } => "synchronizing a learner",
            EnsembleEvent::Established { .. } => "leading: a quorum has this member's history",
            EnsembleEvent::LearnerJoined { .. } => "a learner has joined",
            EnsembleEvent::LearnerLost { .. } => "lost a learner",
            EnsembleEvent::VoterChangedMind { .. } => {
                "a voter that elected this member is looking for a leader again"
            }
            EnsembleEvent::SteppedDown { .. } => "stopped leading",
            EnsembleEvent::Joined { .. } => "following: this member has the leader's history",
            EnsembleEvent::LeaderLost { .. } => "stopped following",
            EnsembleEvent::LinkRefused { .. } => {
                "closed a connection on the quorum or election port"
            }
            EnsembleEvent::ListenFailed { .. } => {
                "cannot bind the quorum or election port; retrying"
            }
            EnsembleEvent::ConfigurationChanged { .. } => "the ensemble has a new configuration",
            EnsembleEvent::MemberMoved { .. } => {
                "using a member's address from the configuration file, which differs from the \
                 journal"
            }
            EnsembleEvent::MemberNotMoved { .. } => {
                "using a member's address from the journal, because the configuration file is \
                 older; if all members have moved, put their new addresses in dynamic files of \
                 this version, or start them with reconfigEnabled=false"
            }
        }
    }
}

/// Formats member ids as `1,2,3`.
pub(crate) struct NodeIdsDisplay<'a>(pub(crate) &'a [NodeId]);

impl fmt::Display for NodeIdsDisplay<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (n, node) in self.0.iter().enumerate() {
            let separator = if n == 0 { "" } else { "," };
            write!(f, "{separator}{}", node.0)?;
        }
        Ok(())
    }
}

impl EnsembleEvent {
    /// Writes the fields that follow the event's message, as `name=value`.
    pub(crate) fn write_fields(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            EnsembleEvent::ElectionStarted { round, zxid, epoch } => {
                write!(f, " round={round} zxid={zxid} epoch={epoch:#x}")
            }
            EnsembleEvent::VoteChanged { round, leader, zxid, epoch } => {
                write!(f, " round={round} leader={} zxid={zxid} epoch={epoch:#x}", leader.0)
            }
            EnsembleEvent::ElectionStalled { round, since_ms, voted, missing } => {
                let (voted, missing) = (NodeIdsDisplay(voted), NodeIdsDisplay(missing));
                write!(f, " round={round} since_ms={since_ms} voted={voted} missing={missing}")
            }
            EnsembleEvent::ElectionDecided {
                round,
                leader,
                zxid,
                epoch,
                supporters,
                unreachable,
                took_ms,
            } => {
                let (leader, supporters) = (leader.0, NodeIdsDisplay(supporters));
                write!(f, " round={round} leader={leader} zxid={zxid} epoch={epoch:#x}")?;
                write!(f, " supporters={supporters} took_ms={took_ms}")?;
                if unreachable.is_empty() {
                    return Ok(());
                }
                write!(f, " unreachable={}", NodeIdsDisplay(unreachable))
            }
            EnsembleEvent::Notice(notice) => notice.write_fields(f),
            EnsembleEvent::EpochProposed { epoch } => write!(f, " epoch={epoch:#x}"),
            EnsembleEvent::EpochPromised { leader, epoch } => {
                write!(f, " leader={} epoch={epoch:#x}", leader.0)
            }
            EnsembleEvent::EpochAgreed { epoch, promised } => {
                write!(f, " epoch={epoch:#x} promised={}", NodeIdsDisplay(promised))
            }
            EnsembleEvent::LearnerSynced { learner, method, from, upto } => {
                let (peer, method) = (learner.0, method.name());
                write!(f, " peer={peer} method={method} from={from} upto={upto}")
            }
            EnsembleEvent::Established { epoch, supporters } => {
                write!(f, " epoch={epoch:#x} supporters={}", NodeIdsDisplay(supporters))
            }
            EnsembleEvent::LearnerJoined { learner } => write!(f, " peer={}", learner.0),
            EnsembleEvent::LearnerLost { learner, reason } => {
                write!(f, " peer={} reason={reason:?}", learner.0)
            }
            EnsembleEvent::VoterChangedMind { voter } => write!(f, " peer={}", voter.0),
            EnsembleEvent::SteppedDown { epoch, reason } => {
                write!(f, " epoch={epoch:#x} reason={reason:?}")
            }
            EnsembleEvent::Joined { leader, epoch, method } => {
                write!(f, " leader={} epoch={epoch:#x} method={}", leader.0, method.name())
            }
            EnsembleEvent::LeaderLost { leader, reason } => {
                write!(f, " leader={} reason={reason:?}", leader.0)
            }
            EnsembleEvent::LinkRefused { link, peer, reason } => match peer {
                Some(peer) => write!(f, " link={link:x} peer={} reason={reason:?}", peer.0),
                None => write!(f, " link={link:x} peer=unknown reason={reason:?}"),
            },
            EnsembleEvent::ListenFailed { port, reason } => {
                write!(f, " port={port} reason={reason:?}")
            }
            EnsembleEvent::ConfigurationChanged { version } => write!(f, " version={version:x}"),
            EnsembleEvent::MemberMoved { peer, journal, file } => {
                write!(f, " peer={} journal={journal:?} file={file:?}", peer.0)
            }
            EnsembleEvent::MemberNotMoved { peer, journal, file, version } => {
                write!(f, " peer={} journal={journal:?} file={file:?} version={version:x}", peer.0)
            }
        }
    }
}
