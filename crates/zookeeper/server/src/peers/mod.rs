//! Connections to the other members, called links. [`PeerLinks`] executes the member's outputs
//! `Listen`, `Dial`, `Send` and `Close`, and reports link events.
//!
//! [`PeerLinks`] belongs to the member's driver and never blocks. Each link also has a task
//! ([`task`]) on one worker's runtime, alongside the client tasks. When that task has read
//! something, it puts the bytes in the inbox, and the same worker then drives the member. The
//! driving thread writes the member's output itself, with one call for all frames of a link. So no
//! thread has to be woken between the arrival of a message and the response.
//!
//! Guarantee: the peer receives a prefix of what was sent, in order. The member's first event for a
//! link is link-up, and its last is link-down. Once the member has closed a link, it receives no
//! further events for that link. Once it has closed a port, it receives no new links from that
//! port. Datagram links ([`udp`]) have weaker guarantees.

mod bulk;
mod chunk_source;
mod dial;
mod link;
mod link_context;
mod link_setup;
mod listen;
mod login;
pub(crate) mod other_members;
mod probe;
mod queue_stats;
mod reachability;
mod resolver;
mod send_queue;
mod socket;
mod spool;
mod spool_files;
mod task;
#[cfg(test)]
mod tests;
mod udp;

pub(crate) use chunk_source::ChunkSource;
pub use dial::{PeerConnection, PeerDialer};
pub(crate) use link_context::{LinkContext, LinkEvent, LinkEventSink, PeerSettings, WorkerRuntime};
pub(crate) use link_setup::PeerTlsConfig;
pub(crate) use login::PeerAuthenticator;
pub(crate) use probe::{ProbeResponse, ProbeResult};
pub(crate) use queue_stats::QueueStats;
pub(crate) use reachability::{ReachabilityProber, probe_members_once};
pub(crate) use send_queue::{BulkProgress, SendQueueLimits};

use crate::process::sync::lock;
use base::{NodeId, WallTime};
use broadcast::{Addresses, LinkId, PortId};
use bytes::Bytes;
use link::PeerLink;
use listen::PeerListener;
use node::Input;
use sockets::canonical_address;
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinHandle};
use udp::UdpTransport;
use wire::quorum::Membership;

/// The links and ports, as the member's driver sees them.
#[derive(Debug)]
pub(crate) struct PeerLinks {
    context: Arc<LinkContext>,
    open: BTreeMap<LinkId, OpenLink>,
    /// The tasks of links that are not up yet, and of all outgoing datagram links.
    dial_tasks: BTreeMap<LinkId, AbortHandle>,
    /// The task that looks up the members' host names.
    dns_refresh_task: Option<AbortHandle>,
    ports: BTreeMap<PortId, PeerListenPort>,
    udp: Option<Box<UdpTransport>>,
    /// Datagrams that were read but not yet passed to the member.
    datagrams: VecDeque<Bytes>,
    /// How many times a port has been opened. The count serves as the listener's generation number;
    /// events from an earlier generation are ignored.
    listener_generation: u64,
    /// Links whose frames [`PeerLinks::flush`] has to write.
    unsent: Vec<LinkId>,
    /// See [`PeerLinks::set_paced_link`].
    paced: Option<LinkId>,
    /// The most recently closed link and its peer's address, for logging.
    last_closed: Option<(LinkId, SocketAddr)>,
    /// The last queue statistics of each learner whose link has closed since the previous call of
    /// [`PeerLinks::take_queue_stats`].
    closed_queue_stats: Vec<(NodeId, QueueStats)>,
    /// The response to a test connection ([`probe`]).
    pub(crate) probe_response: ProbeResponse,
}

#[derive(Debug)]
struct OpenLink {
    link: Arc<PeerLink>,
    /// The frames that the member has sent since the last flush.
    frames: Vec<Bytes>,
    /// The peer's id, if it is a learner of this member.
    learner: Option<NodeId>,
    /// Whether the link was accepted and has delivered nothing yet.
    may_be_probe: bool,
    silence: bulk::SilenceTracker,
}

/// The port of a channel.
#[derive(Debug)]
struct PeerListenPort {
    /// The generation and addresses of the current listener; `None` while the port is closed.
    current: Option<(u64, Addresses)>,
    /// The most recent listener task. The next listener task waits for this one to end, because
    /// only then is the port free.
    task: JoinHandle<()>,
    /// Whether that task has bound the addresses. The channel closes when the task ends.
    is_bound: watch::Receiver<bool>,
}

impl PeerLinks {
    pub(crate) fn new(context: Arc<LinkContext>) -> PeerLinks {
        PeerLinks {
            context,
            open: BTreeMap::new(),
            dial_tasks: BTreeMap::new(),
            dns_refresh_task: None,
            ports: BTreeMap::new(),
            udp: None,
            datagrams: VecDeque::new(),
            listener_generation: 0,
            unsent: Vec::new(),
            paced: None,
            last_closed: None,
            closed_queue_stats: Vec::new(),
            probe_response: ProbeResponse::default(),
        }
    }

    /// From now on, tracks the addresses of the members in `membership`, accepts their
    /// certificates, and accepts Kerberos tickets only from their hosts.
    pub(crate) fn set_members(&mut self, membership: &Membership) {
        self.dns_refresh_task.iter().for_each(AbortHandle::abort);
        self.dns_refresh_task =
            self.context.start_dns_refresh(member_hosts(membership).map(str::to_owned).collect());
        if let Some(logins) = &self.context.settings.logins {
            logins.hosts.replace(member_hosts(membership));
        }
        if let Some(tls) = &self.context.settings.tls {
            *lock(&tls.hosts) = member_hosts(membership).map(str::to_owned).collect();
        }
    }

    /// The peer's address, if the link is open or was the last to close.
    pub(crate) fn remote_address(&self, link: LinkId) -> Option<SocketAddr> {
        if let Some(open) = self.open.get(&link) {
            return peer_address(&open.link);
        }
        self.last_closed.filter(|(gone, _)| *gone == link).map(|(_, remote)| remote)
    }

    /// Takes the queue statistics that were collected for learners since the last call. The
    /// function `learner` maps a link to the id of its peer, if that peer is a learner.
    pub(crate) fn take_queue_stats(
        &mut self,
        learner: impl Fn(LinkId) -> Option<NodeId>,
    ) -> Vec<(NodeId, QueueStats)> {
        let mut all = std::mem::take(&mut self.closed_queue_stats);
        for (id, open) in &mut self.open {
            open.learner = learner(*id);
            match open.learner {
                Some(node) => all.push((node, open.link.take_queue_stats())),
                None => open.link.reset_queue_stats(),
            }
        }
        all
    }

    fn record_closed_link(&mut self, link: &PeerLink, learner: Option<NodeId>) {
        self.closed_queue_stats.extend(learner.map(|node| (node, link.take_queue_stats())));
        if let Some(remote) = peer_address(link) {
            self.last_closed = Some((link.id, remote));
        }
    }

    /// Buffers a frame; [`PeerLinks::flush`] writes it.
    pub(crate) fn send(&mut self, link: LinkId, frame: Bytes) {
        let Some(open) = self.open.get_mut(&link) else {
            if let Some(udp) = &mut self.udp {
                udp.send(link, frame);
            }
            return;
        };
        if frame.is_empty() {
            return;
        }
        if open.frames.is_empty() {
            self.unsent.push(link);
        }
        open.frames.push(frame);
    }

    /// Writes as much of the buffered frames as the sockets accept. The links' tasks write the
    /// rest.
    pub(crate) fn flush(&mut self) {
        for link in self.unsent.drain(..) {
            if let Some(OpenLink { link, frames, .. }) = self.open.get_mut(&link) {
                link.send(frames);
            }
        }
        if let Some(udp) = &mut self.udp {
            udp.flush();
        }
    }

    /// Sends the bytes of a source after everything sent earlier.
    pub(crate) fn send_chunk_source(&mut self, link: LinkId, source: Box<dyn ChunkSource>) {
        if let Some(OpenLink { link, frames, .. }) = self.open.get_mut(&link) {
            link.send(frames);
            link.send_chunk_source(source);
        }
    }

    /// Limits the link given in `paced` to one read per round. All other links deliver everything
    /// that has arrived.
    pub(crate) fn set_paced_link(&mut self, paced: Option<LinkId>) {
        if std::mem::replace(&mut self.paced, paced) != paced {
            self.open.iter().for_each(|(id, open)| open.link.set_read_pacing(paced == Some(*id)));
        }
    }

    /// Starts connecting to another member. The link is later reported as up or down.
    pub(crate) fn dial(&mut self, link: LinkId, port_id: PortId, to: Addresses) {
        let place = self.context.next_runtime();
        let waits = self.context.settings.dials_only_when_bound && !port_id.carries_datagrams();
        let own_port = self.ports.get(&port_id).filter(|_| waits).map(|port| port.is_bound.clone());
        let dial =
            dial::dial_peer(Arc::clone(&self.context), place.clone(), link, port_id, to, own_port);
        let task = place.runtime.spawn(dial);
        self.dial_tasks.insert(link, task.abort_handle());
    }

    /// Closes a link once all its output is written, or cancels dialling it.
    pub(crate) fn close(&mut self, link: LinkId) {
        if let Some(dialling) = self.dial_tasks.remove(&link) {
            dialling.abort();
        }
        if let Some(OpenLink { link, mut frames, learner, .. }) = self.open.remove(&link) {
            link.send(&mut frames);
            self.record_closed_link(&link, learner);
            link.close();
        } else if let Some(udp) = &mut self.udp {
            udp.close_link(link);
        }
    }

    /// Opens a channel's port at these addresses, replacing any earlier ones.
    pub(crate) fn listen(&mut self, port_id: PortId, addresses: Addresses) {
        let before = match self.ports.remove(&port_id) {
            Some(port) if port.current.as_ref().is_some_and(|(_, known)| *known == addresses) => {
                self.ports.insert(port_id, port);
                return;
            }
            before => before,
        };
        self.close_udp(port_id);
        let before = before.map(|port| {
            port.task.abort();
            port.task
        });
        self.listener_generation += 1;
        let generation = self.listener_generation;
        let current = Some((generation, Arc::clone(&addresses)));
        let context = Arc::clone(&self.context);
        let worker_runtime = self.context.next_runtime().clone();
        let runtime = worker_runtime.runtime.clone();
        let (sender, is_bound) = watch::channel(false);
        let listener = PeerListener {
            context,
            worker_runtime,
            channel: port_id,
            generation,
            addresses,
            is_bound: sender,
        };
        let task = runtime.spawn(listener.run(before));
        self.ports.insert(port_id, PeerListenPort { current, task, is_bound });
    }

    /// Closes a channel's port. Links that it has accepted stay open.
    pub(crate) fn unlisten(&mut self, port_id: PortId) {
        if let Some(port) = self.ports.get_mut(&port_id) {
            port.current = None;
            port.task.abort();
        }
        self.close_udp(port_id);
    }

    fn close_udp(&mut self, port_id: PortId) {
        if let Some(mut udp) = self.udp.take_if(|udp| udp.channel == port_id) {
            udp.flush();
            self.datagrams.clear();
        }
    }

    /// The next datagram that [`PeerLinks::event_to_input`] has read.
    pub(crate) fn next_datagram(&mut self, wall: WallTime) -> Option<Input> {
        let link = self.udp.as_ref()?.receive_link;
        Some(Input::Received { link, bytes: self.datagrams.pop_front()?, wall })
    }

    /// The counters of the datagram port.
    pub(crate) fn udp_counters(&self) -> datagrams::PortCounters {
        self.udp.as_ref().map_or_default(|udp| udp.counters())
    }

    /// Whether the event holds bytes from a link that is no longer open.
    pub(crate) fn is_obsolete(&self, event: &LinkEvent) -> bool {
        matches!(event, LinkEvent::Received { link, .. } if !self.open.contains_key(link))
    }

    /// Converts a link event into an input for the member; `None` if the event is obsolete. The
    /// caller must then call [`PeerLinks::next_datagram`] to get any datagrams that were read.
    pub(crate) fn event_to_input(&mut self, event: LinkEvent, wall: WallTime) -> Option<Input> {
        match event {
            LinkEvent::Up { link, listening } => self.handle_link_up(link, listening),
            LinkEvent::Down { link, reason } => {
                let was_dialling = self.dial_tasks.remove(&link).is_some();
                let open = self.open.remove(&link);
                open.iter().for_each(|open| self.record_closed_link(&open.link, open.learner));
                (was_dialling || open.is_some()).then_some(Input::LinkDown { link, reason })
            }
            LinkEvent::Received { link, bytes } => {
                let open = self.open.get_mut(&link)?;
                open.link.record_handled(bytes.len());
                open.silence.has_received = true;
                if std::mem::take(&mut open.may_be_probe) && bytes == probe::PROBE_REQUEST[..] {
                    return Some(self.respond_to_probe(link));
                }
                Some(Input::Received { link, bytes, wall })
            }
            LinkEvent::ListenFailed { channel: port_id, listening, reason } => {
                if !self.is_current_listener(port_id, listening) {
                    return None;
                }
                self.unlisten(port_id);
                Some(Input::ListenFailed { channel: port_id, reason })
            }
            LinkEvent::UdpOpened { udp, listening } => {
                let (link, port_id) = (udp.receive_link, udp.channel);
                self.udp = Some(self.is_current_listener(port_id, listening).then_some(udp)?);
                Some(Input::LinkUp { link, channel: port_id })
            }
            LinkEvent::UdpDialled { link, to } => {
                self.dial_tasks.get(&link)?;
                let Some(udp) = &mut self.udp else {
                    self.close(link);
                    return Some(Input::LinkDown { link, reason: PortId::NO_DATAGRAMS.to_owned() });
                };
                udp.add_link(link, to).then_some(Input::LinkUp { link, channel: udp.channel })
            }
            LinkEvent::UdpReadable => {
                self.udp.as_mut()?.read(|datagram| self.datagrams.push_back(datagram));
                self.next_datagram(wall)
            }
            LinkEvent::DiskReadResult(input) => Some(input),
        }
    }

    #[cold]
    fn respond_to_probe(&mut self, link: LinkId) -> Input {
        self.send(link, self.probe_response.encode());
        self.close(link);
        Input::LinkDown { link, reason: "it was a test connection".to_owned() }
    }

    fn handle_link_up(&mut self, link: Arc<PeerLink>, listening: Option<u64>) -> Option<Input> {
        let (id, port_id) = (link.id, link.channel);
        let is_wanted = match listening {
            None => self.dial_tasks.remove(&id).is_some(),
            Some(listening) => self.is_current_listener(port_id, listening),
        };
        if !is_wanted {
            link.close();
            return None;
        }
        let may_be_probe = listening.is_some();
        let (frames, silence) = Default::default();
        self.open.insert(id, OpenLink { link, frames, learner: None, may_be_probe, silence });
        Some(Input::LinkUp { link: id, channel: port_id })
    }

    fn is_current_listener(&self, port_id: PortId, listening: u64) -> bool {
        let current = self.ports.get(&port_id).and_then(|port| port.current.as_ref());
        current.is_some_and(|(number, _)| *number == listening)
    }
}

/// The hosts on which the members run, as the configuration names them.
pub(crate) fn member_hosts(membership: &Membership) -> impl Iterator<Item = &str> {
    let addresses = membership.servers().flat_map(|server| server.addresses());
    addresses.map(|address| address.host.as_str())
}

fn peer_address(link: &PeerLink) -> Option<SocketAddr> {
    link.socket().stream().peer_addr().ok().map(canonical_address)
}
