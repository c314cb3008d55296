//! Messages and roles as data, for traces and the laboratory.

use crate::ELECTION;
use crate::engine::{Role, Zab};
use broadcast::PortId;
use trace::view::{
    MessageDescription, RoleCategory, RoleDescription, comma_separated, format_zxid,
};
use wire::quorum::{
    InitialMessage, Notification, Packet, PacketKind, PeerState, ServerState, message_len,
    packet_len,
};

/// Decodes the whole messages at the start of `bytes`, which a member has sent on this channel.
#[must_use]
pub fn decode(port_id: PortId, mut bytes: &[u8]) -> Vec<MessageDescription> {
    let mut messages = Vec::new();
    if port_id == ELECTION {
        while let Ok(Some(len)) = message_len(bytes) {
            messages.extend(Notification::decode(&bytes[4..len]).ok().map(|it| vote_view(&it)));
            bytes = &bytes[len..];
        }
        if messages.is_empty() && InitialMessage::decode(bytes).is_ok() {
            let about = "Opens a connection for votes, and names the sender.";
            messages.push(MessageDescription::new("Greeting", about).routine());
        }
        return messages;
    }
    while let Ok(Some(len)) = packet_len(bytes, usize::MAX) {
        let Ok(decoded) = Packet::decode(&bytes[..len]) else { break };
        let view = decoded.kind().map(packet_view);
        let has_zxid = decoded.zxid > 0;
        let fields: &[(_, &dyn std::fmt::Display)] = &[("zxid", &format_zxid(decoded.zxid))];
        messages.extend(view.map(|view| view.with(&fields[..usize::from(has_zxid)])));
        bytes = &bytes[len..];
    }
    messages
}

fn vote_view(vote: &Notification<'_>) -> MessageDescription {
    let state = match vote.state {
        ServerState::Looking => "looking",
        ServerState::Following => "following",
        ServerState::Leading => "leading",
        ServerState::Observing => "observing",
    };
    let about =
        "Names the best candidate that the sender knows: highest epoch, then zxid, then id.";
    MessageDescription::new("Vote", about).with(&[
        ("for", &vote.leader),
        ("zxid", &format_zxid(vote.zxid)),
        ("epoch", &vote.peer_epoch),
        ("round", &vote.election_epoch),
        ("sender is", &state),
    ])
}

fn packet_view(kind: PacketKind) -> MessageDescription {
    let (name, about) = match kind {
        PacketKind::Request => ("REQUEST", "Passes a client's write or sync to the leader."),
        PacketKind::Proposal => {
            ("PROPOSAL", "Asks a follower to log a transaction, not to apply it.")
        }
        PacketKind::Ack => {
            ("ACK", "Confirms that everything up to the zxid is on the sender's disk.")
        }
        PacketKind::Commit => {
            ("COMMIT", "Says that a quorum has the proposal, so it may be applied.")
        }
        PacketKind::Ping => {
            let about = "The leader's heartbeat, or the response that lists active sessions.";
            return MessageDescription::new("PING", about).routine();
        }
        PacketKind::Revalidate => ("REVALIDATE", "Checks a reconnecting session with the leader."),
        PacketKind::Sync => {
            ("SYNC", "Answers a sync, after everything that was proposed before it.")
        }
        PacketKind::Inform => ("INFORM", "Gives an observer a transaction that is committed."),
        PacketKind::CommitAndActivate => ("COMMITANDACTIVATE", "Commits a new configuration."),
        PacketKind::InformAndActivate => {
            ("INFORMANDACTIVATE", "Gives an observer a committed configuration.")
        }
        PacketKind::FollowerInfo => {
            ("FOLLOWERINFO", "Discovery: tells the leader the highest epoch promised so far.")
        }
        PacketKind::ObserverInfo => ("OBSERVERINFO", "Discovery: introduces an observer."),
        PacketKind::LeaderInfo => ("LEADERINFO", "Discovery: proposes the new epoch."),
        PacketKind::AckEpoch => {
            ("ACKEPOCH", "Discovery: promises the epoch, and reports where the sender's log ends.")
        }
        PacketKind::Diff => ("DIFF", "Synchronization: the missing transactions follow."),
        PacketKind::Trunc => {
            ("TRUNC", "Synchronization: discard the uncommitted entries after this zxid.")
        }
        PacketKind::Snap => ("SNAP", "Synchronization: a copy of the whole tree follows."),
        PacketKind::NewLeader => {
            ("NEWLEADER", "Synchronization: the history is complete; store it with the new epoch.")
        }
        PacketKind::UpToDate => {
            ("UPTODATE", "From the leader: clients may be served. From a learner: its progress.")
        }
    };
    MessageDescription::new(name, about)
}

impl Zab {
    /// This member's role, epoch and progress.
    #[must_use]
    pub fn view(&self) -> RoleDescription {
        let (status, epoch_status, new) =
            (self.status(), self.epoch_status(), RoleDescription::new);
        let role = match (status.role, status.serving) {
            (PeerState::Silent, _) => RoleDescription::silent(),
            (PeerState::Looking, _) => {
                new(RoleCategory::Unsettled, "looking", "It has no leader, and exchanges votes.")
            }
            (PeerState::Leading, false) => new(
                RoleCategory::Unsettled,
                "elected",
                "It won the election, and must synchronize a quorum before it serves.",
            ),
            (PeerState::Following | PeerState::Observing, false) => new(
                RoleCategory::Unsettled,
                "joining",
                "It is learning the leader's epoch and history.",
            ),
            (PeerState::Leading, true) => {
                new(RoleCategory::Leading, "leader", "It orders all writes of this epoch.")
            }
            (PeerState::Following, true) => new(
                RoleCategory::Normal,
                "follower",
                "It logs and acknowledges the leader's proposals.",
            ),
            (PeerState::Observing, true) => new(
                RoleCategory::Normal,
                "observer",
                "It receives committed writes and serves reads, but does not vote.",
            ),
        }
        .with(&[
            ("epoch", &epoch_status.current_epoch),
            ("last zxid", &format_zxid(epoch_status.last.0)),
            ("leader", &comma_separated(status.leader.map(|node| node.0))),
            ("promised epoch", &epoch_status.accepted_epoch),
        ]);
        let Role::Looking(election) = &self.role else { return role };
        let Some((candidate, voters)) = election.tally() else { return role };
        let voters = comma_separated(voters.iter().map(|node| node.0));
        role.with(&[("votes for", &candidate.0), ("same vote from", &voters)])
    }
}
