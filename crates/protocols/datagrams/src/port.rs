//! The port of one member: sending, receiving and crash detection.

use crate::link::SendSocket;
use crate::options::Options;
use crate::outbox::{Outbox, RUN_MAX_BYTES, Recipient};
use crate::receive::ReceiveSocket;
use crate::sockets;
use crate::waker::Waker;
use base::NodeId;
use bytes::Bytes;
use keyring::{DatagramCipher, DropCounts, OVERHEAD_MAX, ProcessRunId};
use platform::{DatagramPoller, Interest};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsFd, BorrowedFd};
use std::time::{Duration, Instant};

/// Sends and receives the datagrams of one member.
#[derive(Debug)]
pub struct UdpEndpoint {
    me: NodeId,
    address: SocketAddr,
    guard: DatagramCipher,
    outbox: Outbox,
    links: BTreeMap<NodeId, SendSocket>,
    receive_socket: ReceiveSocket,
    group: Option<MulticastSockets>,
    /// Watches all sockets and the waker.
    poller: DatagramPoller,
    waker: Waker,
    probe_every: Duration,
    next_probe: Instant,
    counters: PortCounters,
}

/// The multicast or broadcast sockets.
#[derive(Debug)]
struct MulticastSockets {
    link: SendSocket,
    receive_socket: ReceiveSocket,
    /// Unicast events. They are held back until all earlier multicast or broadcast datagrams have
    /// been read.
    held_events: Vec<PortEvent>,
}

/// An event reported by a port.
#[derive(Debug)]
pub enum PortEvent {
    /// A message from a member. It shares an allocation with messages received at about the same
    /// time. Copy it if you keep it for a long time, so that the allocation can be freed.
    Received {
        /// The sender.
        from: NodeId,
        /// The payload.
        message: Bytes,
    },
    /// No process listens on the given member's port: the member has crashed or has not started
    /// yet. Messages that it sent earlier are reported before this event. The event repeats only
    /// after another message from the member.
    Closed(NodeId),
    /// Datagrams cannot reach the given member (or the group, if `None`); the error gives the
    /// cause. The event repeats only after another message from that destination.
    Unreachable(Option<NodeId>, io::Error),
}

/// A port's counters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PortCounters {
    /// Datagrams sent. With unicast, a datagram for all members counts once per copy.
    pub sent: u64,
    /// Datagrams that the kernel did not accept.
    pub unsent: u64,
    /// Messages received from other members.
    pub received: u64,
    /// Receive calls that failed.
    pub unheard: u64,
    /// Datagrams that were received and dropped.
    pub refused: DropCounts,
}

/// A message is longer than [`MESSAGE_MAX`], and was not sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MessageTooLong;

impl UdpEndpoint {
    /// Opens the port of a member.
    ///
    /// # Errors
    /// If the bind address, the group address or the interface cannot be used. An unreachable
    /// member is not an error; it is reported as an event.
    pub fn open(options: Options) -> io::Result<UdpEndpoint> {
        let mut salt = [0; 8];
        getrandom::fill(&mut salt).map_err(io::Error::other)?;
        let run_id =
            ProcessRunId { incarnation: options.incarnation, salt: u64::from_ne_bytes(salt) };
        let poller = DatagramPoller::new()?;
        let waker = Waker::new()?;
        let socket = ReceiveSocket::new(sockets::open_receive_socket(options.bind)?)?;
        let address = socket.socket.local_addr()?;
        poller.register(&waker, WAKER_TOKEN, Interest::Readable)?;
        poller.register(&socket.socket, RECEIVE_TOKEN, Interest::Readable)?;
        let group = match sockets::open_group_sockets(address, &options.reach)? {
            None => None,
            Some((hears, sends)) => {
                let socket = ReceiveSocket::new(hears)?;
                poller.register(&socket.socket, RECEIVE_TOKEN, Interest::Readable)?;
                let send_socket = SendSocket::new(sends.peer_addr()?, Ok(sends));
                Some(MulticastSockets {
                    link: send_socket,
                    receive_socket: socket,
                    held_events: Vec::new(),
                })
            }
        };
        let mut endpoint = UdpEndpoint {
            me: options.me,
            address,
            guard: DatagramCipher::new(&options.group, options.me, run_id, options.keys),
            outbox: Outbox::default(),
            links: BTreeMap::new(),
            receive_socket: socket,
            group,
            poller,
            waker,
            probe_every: options.probe_every,
            next_probe: Instant::now(),
            counters: PortCounters::default(),
        };
        endpoint.set_members(&options.members);
        Ok(endpoint)
    }

    /// The address this member listens on.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Replaces the members' addresses. Links to unchanged members are kept.
    pub fn set_members(&mut self, members: &BTreeMap<NodeId, SocketAddr>) {
        self.flush();
        self.links.retain(|member, socket| members.get(member) == Some(&socket.to));
        for (member, to) in members.iter().filter(|(member, _)| **member != self.me) {
            if !self.links.contains_key(member) {
                let socket =
                    SendSocket::new(*to, sockets::open_connected_socket(self.address, *to));
                register_link_errors(&self.poller, &socket);
                self.links.insert(*member, socket);
            }
        }
        self.wake_if_events_pending();
    }

    /// Sends a message to all other members as one datagram, concatenating the parts.
    ///
    /// The datagram is sent by the next [`UdpEndpoint::flush`] or [`UdpEndpoint::wait`], or as soon
    /// as enough data is queued to fill one system call.
    ///
    /// # Errors
    /// If the message is longer than [`MESSAGE_MAX`].
    pub fn send_all(&mut self, parts: &[&[u8]]) -> Result<(), MessageTooLong> {
        self.encode_and_queue(Recipient::All, parts)
    }

    /// Sends a message to one member, like [`UdpEndpoint::send_all`]. Nothing is sent if the
    /// recipient is not in the member list.
    ///
    /// # Errors
    /// If the message is longer than [`MESSAGE_MAX`].
    pub fn send(&mut self, to: NodeId, parts: &[&[u8]]) -> Result<(), MessageTooLong> {
        self.encode_and_queue(Recipient::One(to), parts)
    }

    fn encode_and_queue(
        &mut self,
        recipient: Recipient,
        parts: &[&[u8]],
    ) -> Result<(), MessageTooLong> {
        let length = parts.iter().map(|part| part.len()).sum::<usize>();
        if length > MESSAGE_MAX {
            return Err(MessageTooLong);
        }
        // Flush early: peers can start on the queued data, and it is still in the CPU cache.
        if self.outbox.bytes.len() + length + OVERHEAD_MAX > RUN_MAX_BYTES {
            self.flush();
        }
        self.guard.seal(parts, &mut self.outbox.bytes);
        self.outbox.add(recipient);
        Ok(())
    }

    /// Sends all queued datagrams.
    pub fn flush(&mut self) {
        if self.outbox.is_empty() {
            return;
        }
        let UdpEndpoint { outbox, links: sockets, group, receive_socket: socket, counters, .. } =
            self;
        if let Some(MulticastSockets { link: send_socket, .. }) = group {
            for batch in outbox.batches(|recipient| recipient == Recipient::All) {
                send_socket.send(&outbox.bytes, &batch, &socket.socket_state, counters);
            }
        }
        // Send to the token's recipient last, because that member forwards the token immediately.
        // The other members should receive the earlier messages before the token reaches them.
        // Otherwise they would request retransmission.
        for is_last in [false, true] {
            for (member, send_socket) in &mut *sockets {
                if outbox.has_unicast_to(*member) != is_last {
                    continue;
                }
                let wanted = |recipient| {
                    recipient == Recipient::One(*member)
                        || recipient == Recipient::All && group.is_none()
                };
                for batch in outbox.batches(wanted) {
                    send_socket.send(&outbox.bytes, &batch, &socket.socket_state, counters);
                }
            }
        }
        outbox.clear();
        self.wake_if_events_pending();
    }

    /// Flushes, then blocks until a datagram arrives, a [`Waker`] fires or the deadline passes.
    /// Spurious wakeups are possible.
    pub fn wait(&mut self, deadline: Option<Instant>) {
        self.flush();
        loop {
            let now = Instant::now();
            self.probe_idle_links(now);
            let is_due = deadline.is_some_and(|deadline| deadline <= now);
            let until = deadline.map_or(self.next_probe, |deadline| deadline.min(self.next_probe));
            let timeout = if is_due { Duration::ZERO } else { until - now };
            if self.poll_sockets(timeout) || is_due {
                return;
            }
        }
    }

    /// Polls the sockets and the waker. Returns whether any of them is ready. May return early.
    fn poll_sockets(&mut self, timeout: Duration) -> bool {
        self.poller.wait(timeout, |token| match token {
            WAKER_TOKEN => self.waker.consume_wakeup(),
            LINK_TOKEN => {
                self.links.values_mut().for_each(SendSocket::take_error);
                self.group.iter_mut().for_each(|group| group.link.take_error());
            }
            _ => {}
        })
    }

    /// Sends an empty datagram to each member whose link has been idle since the last probe.
    fn probe_idle_links(&mut self, now: Instant) {
        if now < self.next_probe {
            return;
        }
        self.next_probe = now + self.probe_every;
        for socket in self.links.values_mut() {
            if socket.reconnect(self.address) {
                register_link_errors(&self.poller, socket);
            }
            socket.probe_if_idle();
        }
        self.wake_if_events_pending();
    }

    /// Appends the events that occurred since the last call, in order, without blocking. Returns
    /// true if no events are left. Each call reads only a limited amount, and [`UdpEndpoint::wait`]
    /// returns immediately if more events are pending.
    pub fn receive(&mut self, events: &mut Vec<PortEvent>) -> bool {
        let UdpEndpoint { guard, counters, receive_socket: socket, group, links: sockets, .. } =
            self;
        let begin = events.len();
        let is_all = match group {
            None => socket.read(guard, counters, events),
            Some(group) => {
                // A token can overtake earlier group messages, because those messages arrive on a
                // different socket. To restore the order, read the group socket last, but report
                // its messages first.
                let is_all = group.held_events.is_empty()
                    && socket.read(guard, counters, &mut group.held_events);
                let is_all_of_group = group.receive_socket.read(guard, counters, events);
                if events.len() > begin {
                    group.link.mark_reachable();
                }
                if is_all_of_group {
                    events.append(&mut group.held_events);
                }
                is_all && is_all_of_group
            }
        };
        for event in &events[begin..] {
            if let PortEvent::Received { from, .. } = event
                && let Some(send_socket) = sockets.get_mut(from)
            {
                send_socket.mark_reachable();
            }
        }
        if is_all {
            self.report_link_errors(events);
        }
        self.wake_if_events_pending();
        is_all
    }

    /// Reports link errors. The caller must first report all messages that the affected members
    /// sent before the error.
    fn report_link_errors(&mut self, events: &mut Vec<PortEvent>) {
        let group = self.group.iter_mut().map(|group| (None, &mut group.link));
        let sockets = self.links.iter_mut().map(|(member, socket)| (Some(*member), socket));
        for (member, socket) in group.chain(sockets) {
            match (socket.take_unreported_error(), member) {
                (None, _) => {}
                (Some(error), Some(member)) if error.kind() == io::ErrorKind::ConnectionRefused => {
                    events.push(PortEvent::Closed(member));
                }
                (Some(error), _) => events.push(PortEvent::Unreachable(member, error)),
            }
        }
    }

    /// Allows [`PortEvent::Closed`] and [`PortEvent::Unreachable`] to be reported again on the next
    /// error, as if every member had just sent a message. A host must call this if the IDs in its
    /// member list differ from the sender IDs in the datagrams. In that case the port cannot match
    /// a received message to a member, so it would never repeat these events.
    pub fn reset_link_errors(&mut self) {
        self.links.values_mut().for_each(SendSocket::mark_reachable);
    }

    /// Makes the next `wait` return immediately if there are pending events, because no socket
    /// would signal them.
    fn wake_if_events_pending(&self) {
        let group = self.group.as_ref();
        if group.is_some_and(|group| !group.held_events.is_empty() || group.link.has_error())
            || self.links.values().any(SendSocket::has_error)
        {
            self.waker.wake();
        }
    }

    /// Returns a handle with which other threads can interrupt this port's wait.
    #[must_use]
    pub fn waker(&self) -> Waker {
        self.waker.clone()
    }

    /// Returns the counters since the port was opened.
    #[must_use]
    pub fn counters(&self) -> PortCounters {
        PortCounters { refused: self.guard.refused(), ..self.counters }
    }

    /// Returns advice for the operator if a kernel setting should be changed.
    #[must_use]
    pub fn warning(&self) -> Option<String> {
        sockets::receive_buffer_warning(&self.receive_socket.socket)
    }
}

/// Readable when [`UdpEndpoint::wait`] would return at once.
impl AsFd for UdpEndpoint {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.poller.as_fd()
    }
}

fn register_link_errors(poller: &DatagramPoller, send_socket: &SendSocket) {
    if let Some(socket) = send_socket.socket() {
        // If registration fails, errors are still detected on send.
        let _ = poller.register(socket, LINK_TOKEN, Interest::Errors);
    }
}

const WAKER_TOKEN: u8 = 0;
const RECEIVE_TOKEN: u8 = 1;
const LINK_TOKEN: u8 = 2;
/// Maximum message length in bytes: the UDP payload limit over IPv4, minus the guard's overhead.
pub const MESSAGE_MAX: usize = 65_507 - OVERHEAD_MAX;
