//! The port of one member: what goes out, what comes in, and who is gone.

use crate::inlet::Inlet;
use crate::link::Link;
use crate::options::Options;
use crate::outbox::{Outbox, RUN_MAX_BYTES, To};
use crate::sockets;
use crate::waker::Waker;
use base::NodeId;
use bytes::Bytes;
use keyring::{Guard, OVERHEAD_MAX, Refused, Start};
use rustix::event::{PollFd, PollFlags, Timespec, epoll, poll};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::time::{Duration, Instant};

/// Sends and receives the datagrams of one member.
#[derive(Debug)]
pub struct Port {
    me: NodeId,
    address: SocketAddr,
    guard: Guard,
    outbox: Outbox,
    links: BTreeMap<NodeId, Link>,
    inlet: Inlet,
    group: Option<Group>,
    /// Watches all sockets, and the waker.
    watch: OwnedFd,
    waker: Waker,
    probe_every: Duration,
    next_probe: Instant,
    figures: Figures,
}

/// The way to all members at once.
#[derive(Debug)]
struct Group {
    link: Link,
    inlet: Inlet,
    /// What came for this member alone, until everything is there that was sent to all before it.
    held: Vec<Event>,
}

/// What has happened at a port.
#[derive(Debug)]
pub enum Event {
    /// A member has sent a message. It shares memory with those that came about the same time: copy
    /// it to keep it for long.
    Received {
        /// The sender.
        from: NodeId,
        /// What it has sent.
        message: Bytes,
    },
    /// No process hears at the port of this member: it has crashed, or not started yet. What it had
    /// sent before comes first. This is said again only after the member was heard.
    Closed(NodeId),
    /// Datagrams do not get to this member, or with `None` to the group, and why. This is said
    /// again only after it was heard.
    Unreachable(Option<NodeId>, io::Error),
}

/// What a port has counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Figures {
    /// Datagrams that have left. One for all members counts for each copy.
    pub sent: u64,
    /// Datagrams that the system did not take.
    pub unsent: u64,
    /// Messages that came from other members.
    pub received: u64,
    /// Times when the system could not say what has come.
    pub unheard: u64,
    /// Datagrams that came and were dropped.
    pub refused: Refused,
}

/// A message is longer than [`MESSAGE_MAX`], and was not sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TooLong;

impl Port {
    /// Opens the port of a member.
    ///
    /// # Errors
    /// If its address, the group's or the interface cannot be used. A member that cannot be reached
    /// is no error: an event says so.
    pub fn open(options: Options) -> io::Result<Port> {
        let mut salt = [0; 8];
        getrandom::fill(&mut salt).map_err(io::Error::other)?;
        let start = Start { incarnation: options.incarnation, salt: u64::from_ne_bytes(salt) };
        let watch = epoll::create(epoll::CreateFlags::CLOEXEC)?;
        let waker = Waker::new()?;
        let inlet = Inlet::new(sockets::listener(options.bind)?)?;
        let address = inlet.socket.local_addr()?;
        add(&watch, &waker, WAKER)?;
        add(&watch, &inlet.socket, INLET)?;
        let group = match sockets::group(address, &options.reach)? {
            None => None,
            Some((hears, sends)) => {
                let inlet = Inlet::new(hears)?;
                add(&watch, &inlet.socket, INLET)?;
                let link = Link::new(sends.peer_addr()?, Ok(sends));
                Some(Group { link, inlet, held: Vec::new() })
            }
        };
        let mut port = Port {
            me: options.me,
            address,
            guard: Guard::new(&options.group, options.me, start, options.keys),
            outbox: Outbox::default(),
            links: BTreeMap::new(),
            inlet,
            group,
            watch,
            waker,
            probe_every: options.probe_every,
            next_probe: Instant::now(),
            figures: Figures::default(),
        };
        port.set_members(&options.members);
        Ok(port)
    }

    /// Where this member hears.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Replaces the members' addresses. Those that stay lose nothing.
    pub fn set_members(&mut self, members: &BTreeMap<NodeId, SocketAddr>) {
        self.flush();
        self.links.retain(|member, link| members.get(member) == Some(&link.to));
        for (member, to) in members.iter().filter(|(member, _)| **member != self.me) {
            if !self.links.contains_key(member) {
                let link = Link::new(*to, sockets::connected(self.address, *to));
                watch(&self.watch, &link);
                self.links.insert(*member, link);
            }
        }
        self.announce();
    }

    /// Sends a message to all other members, as one datagram. The parts are put together.
    ///
    /// It leaves with the next [`Port::flush`] or [`Port::wait`], or when enough has come together
    /// for one system call.
    ///
    /// # Errors
    /// If it is longer than [`MESSAGE_MAX`].
    pub fn send_all(&mut self, parts: &[&[u8]]) -> Result<(), TooLong> {
        self.seal(To::All, parts)
    }

    /// Sends a message to one member, like [`Port::send_all`]. Nothing is sent if it is not in the
    /// list.
    ///
    /// # Errors
    /// If it is longer than [`MESSAGE_MAX`].
    pub fn send(&mut self, to: NodeId, parts: &[&[u8]]) -> Result<(), TooLong> {
        self.seal(To::One(to), parts)
    }

    fn seal(&mut self, to: To, parts: &[&[u8]]) -> Result<(), TooLong> {
        let length = parts.iter().map(|part| part.len()).sum::<usize>();
        if length > MESSAGE_MAX {
            return Err(TooLong);
        }
        // Others can begin with what is there, and it is still in the processor's cache.
        if self.outbox.bytes.len() + length + OVERHEAD_MAX > RUN_MAX_BYTES {
            self.flush();
        }
        self.guard.seal(parts, &mut self.outbox.bytes);
        self.outbox.add(to);
        Ok(())
    }

    /// Sends all that waits.
    pub fn flush(&mut self) {
        if self.outbox.is_empty() {
            return;
        }
        let Port { outbox, links, group, inlet, figures, .. } = self;
        if let Some(Group { link, .. }) = group {
            for run in outbox.runs(|to| to == To::All) {
                link.send(&outbox.bytes, &run, &inlet.system, figures);
            }
        }
        // The member with the token is last. It goes on at once, and the others should have heard
        // by then what was sent before: they would ask for it again.
        for is_last in [false, true] {
            for (member, link) in &mut *links {
                if outbox.has_own(*member) != is_last {
                    continue;
                }
                let wanted = |to| to == To::One(*member) || to == To::All && group.is_none();
                for run in outbox.runs(wanted) {
                    link.send(&outbox.bytes, &run, &inlet.system, figures);
                }
            }
        }
        outbox.clear();
        self.announce();
    }

    /// Sends what waits, and sleeps until something has come, a [`Waker`] calls, or the deadline
    /// passes. It may also return for no reason.
    pub fn wait(&mut self, deadline: Option<Instant>) {
        self.flush();
        loop {
            let now = Instant::now();
            self.probe(now);
            let is_due = deadline.is_some_and(|deadline| deadline <= now);
            let until = deadline.map_or(self.next_probe, |deadline| deadline.min(self.next_probe));
            let timeout = if is_due { Duration::ZERO } else { until - now };
            if self.sleep(timeout) || is_due {
                return;
            }
        }
    }

    /// Waits for the sockets. Returns whether any of them, or the waker, has something. It may
    /// return too early.
    fn sleep(&mut self, timeout: Duration) -> bool {
        let mut rest = Timespec::try_from(timeout).unwrap_or_default();
        if timeout < MILLISECOND && !timeout.is_zero() {
            // The call below knows whole milliseconds only, and would sleep for too long.
            let _ = poll(&mut [PollFd::new(&self.watch, PollFlags::IN)], Some(&rest));
            rest = Timespec::default();
        }
        rest.tv_nsec -= rest.tv_nsec % MILLISECOND.as_nanos() as i64;
        let nothing = epoll::Event { flags: epoll::EventFlags::empty(), data: data(WAKER) };
        let mut events = [nothing; 8];
        let count = epoll::wait(&self.watch, &mut events, Some(&rest)).unwrap_or(0);
        for event in &events[..count] {
            match { event.data }.u64() {
                WAKER => self.waker.hear(),
                LINK => {
                    self.links.values_mut().for_each(Link::take_error);
                    self.group.iter_mut().for_each(|group| group.link.take_error());
                }
                _ => {}
            }
        }
        count > 0
    }

    /// Sends an empty datagram to each member to which nothing was sent for a while.
    fn probe(&mut self, now: Instant) {
        if now < self.next_probe {
            return;
        }
        self.next_probe = now + self.probe_every;
        for link in self.links.values_mut() {
            if link.reconnect(self.address) {
                watch(&self.watch, link);
            }
            link.probe();
        }
        self.announce();
    }

    /// Appends what has happened since the last call, in order. It does not wait. Returns whether
    /// that was all: there is a bound to it, and [`Port::wait`] returns at once if there is more.
    pub fn receive(&mut self, events: &mut Vec<Event>) -> bool {
        let Port { guard, figures, inlet, group, links, .. } = self;
        let begin = events.len();
        let is_all = match group {
            None => inlet.read(guard, figures, events),
            Some(group) => {
                // A token may overtake the messages that were sent to all before it, since these
                // arrive at another socket. So that is read later, and comes first.
                let is_all = group.held.is_empty() && inlet.read(guard, figures, &mut group.held);
                let is_all_of_group = group.inlet.read(guard, figures, events);
                if events.len() > begin {
                    group.link.heard();
                }
                if is_all_of_group {
                    events.append(&mut group.held);
                }
                is_all && is_all_of_group
            }
        };
        for event in &events[begin..] {
            if let Event::Received { from, .. } = event
                && let Some(link) = links.get_mut(from)
            {
                link.heard();
            }
        }
        if is_all {
            self.complain(events);
        }
        self.announce();
        is_all
    }

    /// Says what is wrong with the ways to others. What came from them before must have been said.
    fn complain(&mut self, events: &mut Vec<Event>) {
        let group = self.group.iter_mut().map(|group| (None, &mut group.link));
        let links = self.links.iter_mut().map(|(member, link)| (Some(*member), link));
        for (member, link) in group.chain(links) {
            match (link.tell(), member) {
                (None, _) => {}
                (Some(error), Some(member)) if error.kind() == io::ErrorKind::ConnectionRefused => {
                    events.push(Event::Closed(member));
                }
                (Some(error), _) => events.push(Event::Unreachable(member, error)),
            }
        }
    }

    /// Has [`Event::Closed`] and [`Event::Unreachable`] said again at the next error, as if all members
    /// had been heard. It is for hosts that list members under other numbers than their own.
    pub fn forget_troubles(&mut self) {
        self.links.values_mut().for_each(Link::heard);
    }

    /// Makes the next wait short if there is something to receive that no socket has any more.
    fn announce(&self) {
        let group = self.group.as_ref();
        if group.is_some_and(|group| !group.held.is_empty() || group.link.is_in_trouble())
            || self.links.values().any(Link::is_in_trouble)
        {
            self.waker.wake();
        }
    }

    /// Ends the sleep of this port from other threads.
    #[must_use]
    pub fn waker(&self) -> Waker {
        self.waker.clone()
    }

    /// What was counted since the port was opened.
    #[must_use]
    pub fn figures(&self) -> Figures {
        Figures { refused: self.guard.refused(), ..self.figures }
    }

    /// What an operator should change about the system, if there is anything.
    #[must_use]
    pub fn warning(&self) -> Option<String> {
        sockets::warning(&self.inlet.socket)
    }
}

/// Readable when [`Port::wait`] would return at once.
impl AsFd for Port {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.watch.as_fd()
    }
}

fn add(watch: &OwnedFd, source: impl AsFd, what: u64) -> io::Result<()> {
    Ok(epoll::add(watch, source, data(what), epoll::EventFlags::IN)?)
}

/// Watches a link for errors: nothing else comes there. They are reported without being asked for.
fn watch(watch: &OwnedFd, link: &Link) {
    if let Some(socket) = link.socket() {
        // Without it, errors are still found when something is sent.
        let _ = epoll::add(watch, socket, data(LINK), epoll::EventFlags::empty());
    }
}

fn data(what: u64) -> epoll::EventData {
    epoll::EventData::new_u64(what)
}

const MILLISECOND: Duration = Duration::from_millis(1);
const WAKER: u64 = 0;
const INLET: u64 = 1;
const LINK: u64 = 2;
/// The longest message, in bytes: what UDP over IPv4 can carry, less what the guard adds.
pub const MESSAGE_MAX: usize = 65_507 - OVERHEAD_MAX;
