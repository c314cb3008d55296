//! Fake peers: members that run no engine. The test sends and receives their messages itself.

use super::net::Packet;
use super::{CLUSTER_ID, Cluster, ClusterHarness, ClusterProtocol};
use base::{NodeId, Zxid};
use broadcast::{ItemBytes, LinkId};
use bytes::Bytes;
use replication::{EngineMessage, HandshakeGreeting};

impl<P: ClusterProtocol> Cluster<P> {
    /// Makes this member a fake peer, which accepts all connections.
    pub fn make_fake_peer(&mut self, id: u64) {
        self.fake_peers.insert(id);
    }

    /// Whether this member is a fake peer.
    #[must_use]
    pub fn is_fake_peer(&self, id: u64) -> bool {
        self.fake_peers.contains(&id)
    }

    /// The greeting of a compatible member: a `Hello` for the member `to`, or else a `Welcome`.
    #[must_use]
    pub fn greeting(id: u64, to: Option<u64>) -> HandshakeGreeting {
        HandshakeGreeting {
            version: P::Message::VERSION,
            cluster: CLUSTER_ID,
            history: 0,
            from: NodeId(id),
            to: to.map(NodeId),
        }
    }

    /// The bytes with which a fake peer opens a connection: an introduction, and this greeting.
    #[must_use]
    pub fn handshake(greeting: HandshakeGreeting) -> Bytes {
        let mut bytes = Vec::new();
        replication::put_anonymous_introduction(greeting.from, &mut bytes);
        bytes.extend(Self::greeting_frame(greeting));
        bytes.into()
    }

    /// The greeting alone.
    #[must_use]
    pub fn greeting_frame(greeting: HandshakeGreeting) -> Bytes {
        let mut bytes = Vec::new();
        greeting.put(P::Message::MAGIC, &mut bytes);
        bytes.into()
    }

    /// Sends the greeting of a fake peer that was dialled.
    pub(super) fn send_greeting(&mut self, conn: u64, id: u64) {
        let welcome = Self::handshake(Self::greeting(id, None));
        self.net.send(conn, 1, Packet::Bytes(welcome));
    }

    /// Connects a fake peer to a real member, and exchanges greetings.
    pub fn dial_as(&mut self, id: u64, to: u64) -> LinkId {
        let link = self.dial_without_greeting(id, to);
        self.send_bytes(id, link, Self::handshake(Self::greeting(id, Some(to))));
        self.take_received(id, link);
        link
    }

    /// Connects a fake peer to a real member without a greeting.
    pub fn dial_without_greeting(&mut self, id: u64, to: u64) -> LinkId {
        self.make_fake_peer(id);
        let link = LinkId(1000 + self.new_context().0);
        self.net.dial((id, link), Some(to));
        self.run_until_idle();
        link
    }

    /// Sends a message from a fake peer.
    pub fn send_as_fake_peer(&mut self, id: u64, link: LinkId, message: &P::Message) {
        self.send_bytes(id, link, message.to_frame());
    }

    /// Sends arbitrary bytes from a fake peer.
    pub fn send_bytes(&mut self, id: u64, link: LinkId, bytes: ItemBytes) {
        self.send_packet(id, link, Packet::Bytes(bytes));
        self.run_until_idle();
    }

    /// Takes the messages that a fake peer has received on a link; `None` if the link is closed.
    pub fn take_received(&mut self, id: u64, link: LinkId) -> Option<Vec<P::Message>> {
        let (conn, side) = self.net.find_connection(id, link)?;
        let queue = std::mem::take(&mut self.net.conns.get_mut(&conn)?[side].queue);
        let mut received = Vec::new();
        for wire in queue {
            match wire {
                Packet::Bytes(bytes) => received.extend(P::Message::decode_all(&bytes)),
                Packet::Up | Packet::State(_) => {}
                Packet::Down(_) => return None,
            }
        }
        Some(received)
    }

    /// Takes the messages that a fake peer has received on the connections that the member `from`
    /// has dialled.
    pub fn take_requests_from(&mut self, id: u64, from: u64) -> Vec<P::Message> {
        let links: Vec<LinkId> = self.dialled_links(from, id).collect();
        let received = links.into_iter().filter_map(|link| self.take_received(id, link));
        received.collect::<Vec<_>>().concat()
    }

    /// Sends a message from a fake peer on the connection that the member `to` has dialled.
    pub fn reply_as(&mut self, id: u64, to: u64, message: &P::Message) {
        let link = self.dialled_links(to, id).next().expect("the member has dialled");
        self.send_as_fake_peer(id, link, message);
    }

    /// The accepting ends of the connections that `from` has dialled to `to`, and has not closed.
    fn dialled_links(&self, from: u64, to: u64) -> impl Iterator<Item = LinkId> {
        self.net.conns.values().filter_map(move |[dialler, acceptor]| {
            (dialler.node == from && acceptor.node == to && !dialler.gone).then_some(acceptor.link)
        })
    }

    /// Sends a snapshot from a fake peer, after its earlier messages on the link.
    pub fn send_snapshot(&mut self, id: u64, link: LinkId, state: Vec<(Zxid, ItemBytes)>) {
        self.send_packet(id, link, Packet::State(state));
        self.run_until_idle();
    }
}
