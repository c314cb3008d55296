//! What happens between the members of an ensemble: a few lines that tell an operator what an
//! election did, and why.

use crate::{Level, Notice};
use base::{NodeId, Zxid};
use std::fmt;

/// How a leader gives its history to a learner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SyncMethod {
    /// The learner gets the transactions that it lacks.
    Diff,
    /// The learner drops the end of its log, which the leader does not have, and then gets the
    /// transactions that it lacks.
    Trunc,
    /// The learner gets the leader's whole state.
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

/// Something that happened between the members of an ensemble.
///
/// Every engine reports in these terms, which are ZAB's. With Raft a round and an epoch are a term,
/// and a learner is any member that follows the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ensemble {
    /// This member has no leader, and begins to look for one.
    ElectionStarted {
        /// The number of the election: votes count only within one round.
        round: i64,
        /// The end of this member's history.
        zxid: Zxid,
        /// The epoch of this member's history.
        epoch: i64,
    },
    /// This member has heard of a better candidate, and votes for that one from now on.
    VoteChanged {
        /// The number of the election.
        round: i64,
        /// The new candidate.
        leader: NodeId,
        /// The end of the candidate's history.
        zxid: Zxid,
        /// The epoch of the candidate's history.
        epoch: i64,
    },
    /// The election has lasted for long without a result. The lists show an operator which servers
    /// to look at.
    ElectionStalled {
        /// The number of the election.
        round: i64,
        /// How long this member has been looking, in ms.
        since_ms: u64,
        /// Voters whose votes have come, this member included.
        voted: Vec<NodeId>,
        /// Voters that are silent, or may not vote yet.
        missing: Vec<NodeId>,
    },
    /// A quorum has agreed on a leader.
    ElectionDecided {
        /// The number of the election.
        round: i64,
        /// The member that won.
        leader: NodeId,
        /// The end of the winner's history.
        zxid: Zxid,
        /// The epoch of the winner's history.
        epoch: i64,
        /// The members that voted for the winner, as far as this one knows.
        supporters: Vec<NodeId>,
        /// Voters that this member could not reach. If there are many, the next failure may leave
        /// no quorum.
        unreachable: Vec<NodeId>,
        /// How long this member has been looking, in ms.
        took_ms: u64,
    },
    /// This member was elected and has a quorum of connections: it proposes an epoch that no leader
    /// has had before.
    EpochProposed {
        /// The new epoch.
        epoch: i64,
    },
    /// A quorum has promised this leader to take part in no older epoch, so no earlier leader can
    /// decide anything any more.
    EpochAgreed {
        /// The new epoch.
        epoch: i64,
        /// The voters that have promised, the leader included.
        promised: Vec<NodeId>,
    },
    /// This member has promised its leader to take part in no older epoch.
    EpochPromised {
        /// The leader that proposed the epoch.
        leader: NodeId,
        /// The new epoch.
        epoch: i64,
    },
    /// This leader sends a learner what it lacks.
    LearnerSynced {
        /// The member that gets it.
        learner: NodeId,
        /// How it gets it. Many whole states (`SNAP`) are a load: the leader then keeps too little
        /// of its log for members that restart.
        method: SyncMethod,
        /// The end of the learner's history before.
        from: Zxid,
        /// The end of what it is sent now; what is new follows by itself.
        upto: Zxid,
    },
    /// A quorum has this leader's history, and its service begins to take writes.
    Established {
        /// The epoch in which it leads.
        epoch: i64,
        /// The members of that quorum.
        supporters: Vec<NodeId>,
    },
    /// A learner has this leader's history, and serves clients.
    LearnerJoined {
        /// The member that has joined.
        learner: NodeId,
    },
    /// The connection of a learner is gone, or this leader has closed it.
    LearnerLost {
        /// The member at its other end.
        learner: NodeId,
        /// The cause, for people.
        reason: String,
    },
    /// A voter that elected this member looks for another leader, while this one is still waiting
    /// for its quorum.
    VoterChangedMind {
        /// The voter.
        voter: NodeId,
    },
    /// This member stops leading.
    SteppedDown {
        /// The epoch in which it has led; 0 if it had none yet.
        epoch: i64,
        /// The cause, for people.
        reason: String,
    },
    /// This member has its leader's history, and serves clients.
    Joined {
        /// The member that it got the history from.
        leader: NodeId,
        /// The leader's epoch.
        epoch: i64,
        /// How it got the history.
        method: SyncMethod,
    },
    /// This member stops following, or could not join.
    LeaderLost {
        /// The leader that it has followed.
        leader: NodeId,
        /// The cause, for people.
        reason: String,
    },
    /// This member has closed the connection of another one, because it sent what cannot be right,
    /// or nothing in time. A wrong address, id or cluster shows here.
    LinkRefused {
        /// The number of the connection.
        link: u64,
        /// The member at the other end, if it has said who it is.
        peer: Option<NodeId>,
        /// The cause, for people.
        reason: String,
    },
    /// A port for other members could not be opened. It is tried again until it can be.
    ListenFailed {
        /// What the port is for, such as `election` or `quorum`.
        port: &'static str,
        /// The cause, for people.
        reason: String,
    },
    /// Another configuration of the ensemble counts from now on.
    ConfigurationChanged {
        /// Its version, by which operators recognise it on each member.
        version: i64,
    },
    /// The configuration file names another address of a member than the journal does. The file
    /// counts.
    MemberMoved {
        /// The member with two addresses.
        peer: NodeId,
        /// The address in the journal, which is not used.
        journal: String,
        /// The address in the file, which is used.
        file: String,
    },
    /// The configuration file names another address of a member than the journal does. The journal
    /// counts, because the members were changed after the file was written.
    MemberNotMoved {
        /// The member with two addresses.
        peer: NodeId,
        /// The address in the journal, which is used.
        journal: String,
        /// The address in the file, which is not used.
        file: String,
        /// The version of the change that is newer than the file.
        version: i64,
    },
    /// The standing of this member has changed, or its file differs from the others'.
    Notice(Notice),
}

impl Ensemble {
    pub(crate) fn level(&self) -> Level {
        match self {
            Ensemble::ElectionStalled { .. }
            | Ensemble::LinkRefused { .. }
            | Ensemble::ListenFailed { .. }
            | Ensemble::MemberNotMoved { .. } => Level::Warn,
            Ensemble::Notice(notice) => notice.level(),
            Ensemble::ElectionStarted { .. }
            | Ensemble::ElectionDecided { .. }
            | Ensemble::EpochAgreed { .. }
            | Ensemble::LearnerSynced { .. }
            | Ensemble::Established { .. }
            | Ensemble::LearnerJoined { .. }
            | Ensemble::LearnerLost { .. }
            | Ensemble::VoterChangedMind { .. }
            | Ensemble::SteppedDown { .. }
            | Ensemble::Joined { .. }
            | Ensemble::LeaderLost { .. }
            | Ensemble::ConfigurationChanged { .. }
            | Ensemble::MemberMoved { .. } => Level::Info,
            Ensemble::VoteChanged { .. }
            | Ensemble::EpochProposed { .. }
            | Ensemble::EpochPromised { .. } => Level::Debug,
        }
    }

    pub(crate) fn message(&self) -> &'static str {
        match self {
            Ensemble::ElectionStarted { .. } => "looking for a leader",
            Ensemble::VoteChanged { .. } => "voting for another member",
            Ensemble::ElectionStalled { .. } => {
                "there is no leader yet: this member has no quorum; if the missing voters are \
                 permanently lost, see \"Recover from a lost quorum\" in \
                 docs/operating/ensembles.md"
            }
            Ensemble::Notice(notice) => notice.message(),
            Ensemble::ElectionDecided { .. } => "the election is decided",
            Ensemble::EpochProposed { .. } => "proposing a new epoch",
            Ensemble::EpochAgreed { .. } => "a quorum has promised the new epoch",
            Ensemble::EpochPromised { .. } => "promised the leader's epoch",
            Ensemble::LearnerSynced { .. } => "synchronizing a learner",
            Ensemble::Established { .. } => "leading: a quorum has this member's history",
            Ensemble::LearnerJoined { .. } => "a learner has joined",
            Ensemble::LearnerLost { .. } => "a learner is lost",
            Ensemble::VoterChangedMind { .. } => {
                "a voter that elected this member is looking for a leader again"
            }
            Ensemble::SteppedDown { .. } => "leading no more",
            Ensemble::Joined { .. } => "following: this member has the leader's history",
            Ensemble::LeaderLost { .. } => "following no more",
            Ensemble::LinkRefused { .. } => "refused a connection to the quorum or election port",
            Ensemble::ListenFailed { .. } => "cannot bind the quorum or election port; retrying",
            Ensemble::ConfigurationChanged { .. } => "the ensemble has a new configuration",
            Ensemble::MemberMoved { .. } => {
                "using a member's address from the configuration file, which differs from the \
                 journal"
            }
            Ensemble::MemberNotMoved { .. } => {
                "using a member's address from the journal, because the configuration file is \
                 older; if all members have moved, put their new addresses in dynamic files of \
                 this version, or start them with reconfigEnabled=false"
            }
        }
    }
}

/// Members, as `1, 2, 3`.
struct Nodes<'a>(&'a [NodeId]);

impl fmt::Display for Nodes<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (n, node) in self.0.iter().enumerate() {
            let separator = if n == 0 { "" } else { "," };
            write!(f, "{separator}{}", node.0)?;
        }
        Ok(())
    }
}

impl Ensemble {
    /// Writes the fields of the event behind its message, as `name=value`.
    pub(crate) fn fields(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Ensemble::ElectionStarted { round, zxid, epoch } => {
                write!(f, " round={round} zxid={zxid} epoch={epoch:#x}")
            }
            Ensemble::VoteChanged { round, leader, zxid, epoch } => {
                write!(f, " round={round} leader={} zxid={zxid} epoch={epoch:#x}", leader.0)
            }
            Ensemble::ElectionStalled { round, since_ms, voted, missing } => {
                let (voted, missing) = (Nodes(voted), Nodes(missing));
                write!(f, " round={round} since_ms={since_ms} voted={voted} missing={missing}")
            }
            Ensemble::ElectionDecided {
                round,
                leader,
                zxid,
                epoch,
                supporters,
                unreachable,
                took_ms,
            } => {
                let (leader, supporters) = (leader.0, Nodes(supporters));
                write!(f, " round={round} leader={leader} zxid={zxid} epoch={epoch:#x}")?;
                write!(f, " supporters={supporters} took_ms={took_ms}")?;
                if unreachable.is_empty() {
                    return Ok(());
                }
                write!(f, " unreachable={}", Nodes(unreachable))
            }
            Ensemble::Notice(notice) => notice.fields(f),
            Ensemble::EpochProposed { epoch } => write!(f, " epoch={epoch:#x}"),
            Ensemble::EpochPromised { leader, epoch } => {
                write!(f, " leader={} epoch={epoch:#x}", leader.0)
            }
            Ensemble::EpochAgreed { epoch, promised } => {
                write!(f, " epoch={epoch:#x} promised={}", Nodes(promised))
            }
            Ensemble::LearnerSynced { learner, method, from, upto } => {
                let (peer, method) = (learner.0, method.name());
                write!(f, " peer={peer} method={method} from={from} upto={upto}")
            }
            Ensemble::Established { epoch, supporters } => {
                write!(f, " epoch={epoch:#x} supporters={}", Nodes(supporters))
            }
            Ensemble::LearnerJoined { learner } => write!(f, " peer={}", learner.0),
            Ensemble::LearnerLost { learner, reason } => {
                write!(f, " peer={} reason={reason:?}", learner.0)
            }
            Ensemble::VoterChangedMind { voter } => write!(f, " peer={}", voter.0),
            Ensemble::SteppedDown { epoch, reason } => {
                write!(f, " epoch={epoch:#x} reason={reason:?}")
            }
            Ensemble::Joined { leader, epoch, method } => {
                write!(f, " leader={} epoch={epoch:#x} method={}", leader.0, method.name())
            }
            Ensemble::LeaderLost { leader, reason } => {
                write!(f, " leader={} reason={reason:?}", leader.0)
            }
            Ensemble::LinkRefused { link, peer, reason } => match peer {
                Some(peer) => write!(f, " link={link:x} peer={} reason={reason:?}", peer.0),
                None => write!(f, " link={link:x} peer=unknown reason={reason:?}"),
            },
            Ensemble::ListenFailed { port, reason } => write!(f, " port={port} reason={reason:?}"),
            Ensemble::ConfigurationChanged { version } => write!(f, " version={version:x}"),
            Ensemble::MemberMoved { peer, journal, file } => {
                write!(f, " peer={} journal={journal:?} file={file:?}", peer.0)
            }
            Ensemble::MemberNotMoved { peer, journal, file, version } => {
                write!(f, " peer={} journal={journal:?} file={file:?} version={version:x}", peer.0)
            }
        }
    }
}
