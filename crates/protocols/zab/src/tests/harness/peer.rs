//! A fake peer, whose bytes the test sends and receives.

use super::{Cluster, ClusterHarness};
use crate::{ELECTION, QUORUM};
use base::Zxid;
use broadcast::{Input, LinkId, PortId};
use bytes::Bytes;
use jute::Encode;
use std::collections::BTreeMap;
use wire::quorum::{
    Address, InitialMessage, InitialMessageForm, LearnerInfo, Notification, Packet, PacketKind,
    ServerState, encode_epoch_ack, encode_leader_info, message_len, opening_len, packet_len,
    put_notification, put_packet,
};

/// The bytes that a fake peer has received, by link.
#[derive(Default)]
pub(super) struct Peer {
    links: BTreeMap<LinkId, (PortId, Vec<u8>)>,
    dialled: u64,
}

impl Peer {
    pub(super) fn take(&mut self, input: Input) {
        match input {
            Input::LinkUp { link, channel: port_id } => {
                self.links.insert(link, (port_id, Vec::new()));
            }
            Input::Received { link, bytes } => {
                if let Some((_, received)) = self.links.get_mut(&link) {
                    received.extend_from_slice(&bytes);
                }
            }
            _ => {}
        }
    }
}

/// A packet without ids.
pub(in crate::tests) fn packet(kind: PacketKind, zxid: i64, data: Option<&[u8]>) -> Vec<u8> {
    let mut bytes = Vec::new();
    put_packet(&mut bytes, kind, zxid, data);
    bytes
}

impl Cluster {
    /// From now on the test scripts this member as a fake peer.
    pub(in crate::tests) fn play(&mut self, id: u64) {
        self.peers.insert(id, Peer::default());
    }

    /// The peer connects to a member's port.
    pub(in crate::tests) fn call(&mut self, id: u64, to: u64, port_id: PortId) -> LinkId {
        let peer = self.peers.get_mut(&id).expect("the member is a fake peer");
        peer.dialled += 1;
        let link = LinkId(peer.dialled);
        self.dial((id, link), port_id, &format!("m{to}:0"));
        self.run_until_idle();
        link
    }

    /// The peer sends these bytes.
    pub(in crate::tests) fn send(&mut self, id: u64, link: LinkId, bytes: &[u8]) {
        self.send_frame((id, link), &Bytes::copy_from_slice(bytes));
        self.run_until_idle();
    }

    /// The peer closes the link.
    pub(in crate::tests) fn hang_up(&mut self, id: u64, link: LinkId) {
        self.close((id, link));
        self.run_until_idle();
    }

    /// True while the real member keeps the link open.
    pub(in crate::tests) fn connected(&self, id: u64, link: LinkId) -> bool {
        self.is_open((id, link))
    }

    /// The kind and zxid of each packet that the peer has received, without pings.
    pub(in crate::tests) fn received(&self, id: u64, link: LinkId) -> Vec<(PacketKind, Zxid)> {
        self.packets(id, link).into_iter().filter(|(kind, _)| *kind != PacketKind::Ping).collect()
    }

    fn packets(&self, id: u64, link: LinkId) -> Vec<(PacketKind, Zxid)> {
        let mut rest = &self.peers[&id].links[&link].1[..];
        let mut received = Vec::new();
        while let Ok(Some(size)) = packet_len(rest, usize::MAX) {
            let packet = Packet::decode(&rest[..size]).expect("a good packet");
            received.push((packet.kind().expect("a known type"), Zxid(packet.zxid)));
            rest = &rest[size..];
        }
        received
    }

    /// The votes that the peer has received: the sender's state, the leader, the round.
    pub(in crate::tests) fn votes(&self, id: u64, link: LinkId) -> Vec<(ServerState, i64, i64)> {
        let mut rest = &self.peers[&id].links[&link].1[..];
        if link.is_accepted()
            && let Ok(Some(size)) = opening_len(rest)
        {
            rest = &rest[size..];
        }
        let mut votes = Vec::new();
        while let Ok(Some(size)) = message_len(rest) {
            let vote = Notification::decode(&rest[4..size]).expect("a good vote");
            votes.push((vote.state, vote.leader, vote.election_epoch));
            rest = &rest[size..];
        }
        votes
    }

    /// The number of pings that the peer has received.
    pub(in crate::tests) fn pings(&self, id: u64, link: LinkId) -> usize {
        self.packets(id, link).iter().filter(|(kind, _)| *kind == PacketKind::Ping).count()
    }

    /// The latest link on this channel that a member opened to the peer.
    pub(in crate::tests) fn link_to(&self, id: u64, port_id: PortId) -> LinkId {
        let links = self.peers[&id].links.iter().rev();
        let mut accepted = links.filter(|(link, (c, _))| link.is_accepted() && *c == port_id);
        *accepted.next().expect("a member has called").0
    }

    /// The peer sends an election notification.
    pub(in crate::tests) fn vote(
        &mut self,
        id: u64,
        link: LinkId,
        state: ServerState,
        (leader, epoch, zxid, round): (i64, i64, i64, i64),
    ) {
        let (peer_epoch, election_epoch) = (epoch, round);
        let version = 2;
        let config = Some("");
        let vote =
            Notification { state, leader, zxid, election_epoch, peer_epoch, version, config };
        let mut bytes = Vec::new();
        put_notification(&mut bytes, &vote);
        self.send(id, link, &bytes);
    }

    /// The peer connects to a member's election port and sends its id.
    pub(in crate::tests) fn open(&mut self, id: u64, to: u64) -> LinkId {
        let link = self.call(id, to, ELECTION);
        let addresses = vec![Address::new(&format!("m{id}"), 3888)];
        let server_id = id as i64;
        let mut bytes = Vec::new();
        InitialMessage { form: InitialMessageForm::V1, server_id, addresses }.encode(&mut bytes);
        self.send(id, link, &bytes);
        link
    }

    /// The peer votes for a real member in the first round, so that the member becomes leader.
    pub(in crate::tests) fn support(&mut self, id: u64, leader: u64) {
        let link = self.link_to(id, ELECTION);
        let (epoch, last) = self.members[&leader].engine.core.history_rank();
        let round = self.marks(leader).round;
        self.vote(id, link, ServerState::Looking, (leader as i64, epoch, last.0, round));
        self.advance_time(std::time::Duration::from_millis(250));
    }

    /// The peer connects to a leader as a learner.
    pub(in crate::tests) fn learner(&mut self, id: u64, leader: u64, info: PacketKind) -> LinkId {
        let link = self.call(id, leader, QUORUM);
        self.introduce(id, link, info);
        link
    }

    /// The peer sends FOLLOWERINFO or OBSERVERINFO.
    pub(in crate::tests) fn introduce(&mut self, id: u64, link: LinkId, info: PacketKind) {
        let mut data = Vec::new();
        LearnerInfo::new(id as i64, 0).encode(&mut data);
        self.send(id, link, &packet(info, 0, Some(&data)));
    }

    /// The peer promises the epoch, and reports its current epoch and last zxid.
    pub(in crate::tests) fn promise(&mut self, id: u64, link: LinkId, current: u32, last: i64) {
        let data = encode_epoch_ack(Some(current));
        self.send(id, link, &packet(PacketKind::AckEpoch, last, Some(&data)));
    }

    /// The peer reports that it had promised the epoch before.
    pub(in crate::tests) fn promised_before(&mut self, id: u64, link: LinkId, last: i64) {
        let data = encode_epoch_ack(None);
        self.send(id, link, &packet(PacketKind::AckEpoch, last, Some(&data)));
    }

    /// The peer acknowledges NEWLEADER, or a proposal.
    pub(in crate::tests) fn ack(&mut self, id: u64, link: LinkId, at: i64) {
        self.send(id, link, &packet(PacketKind::Ack, at, None));
    }

    /// Makes a real member elect the peer and connect to it. `of` is the real member's id, and must
    /// be smaller than the peer's.
    pub(in crate::tests) fn lead(&mut self, id: u64, of: u64, epoch: i64, zxid: i64) -> LinkId {
        let link = self.open(id, of);
        let round = self.marks(of).round;
        self.vote(id, link, ServerState::Looking, (id as i64, epoch, zxid, round));
        self.advance_time(std::time::Duration::from_millis(250));
        self.link_to(id, QUORUM)
    }

    /// The peer, as leader, proposes an epoch with LEADERINFO.
    pub(in crate::tests) fn offer(&mut self, id: u64, link: LinkId, epoch: i64) {
        let info = encode_leader_info();
        self.send(id, link, &packet(PacketKind::LeaderInfo, epoch << 32, Some(&info)));
    }
}
