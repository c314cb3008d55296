//! Waits for sockets with epoll.

use crate::{Interest, StreamEvent};
use rustix::event::epoll::{self, EventData, EventFlags};
use rustix::event::{EventfdFlags, PollFd, PollFlags, Timespec, eventfd, poll};
use rustix::io::Errno;
use rustix::time::{Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags};
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::time::Duration;

/// Waits for a few descriptors. It is level-triggered: it reports a descriptor for as long as that
/// is ready. Its own descriptor is readable whenever a wait would not block.
#[derive(Debug)]
pub struct DatagramPoller(OwnedFd);

impl DatagramPoller {
    /// # Errors
    /// If the process has too many open files.
    pub fn new() -> io::Result<DatagramPoller> {
        Ok(DatagramPoller(epoll::create(epoll::CreateFlags::CLOEXEC)?))
    }

    /// Watches a descriptor until it is closed.
    ///
    /// # Errors
    /// If the system's limit on watched descriptors is reached.
    pub fn register(&self, source: impl AsFd, token: u8, interest: Interest) -> io::Result<()> {
        // epoll reports errors without any flag.
        let flags =
            if interest == Interest::Readable { EventFlags::IN } else { EventFlags::empty() };
        Ok(epoll::add(&self.0, source, EventData::new_u64(token.into()), flags)?)
    }

    /// Waits until a descriptor is ready, and passes the tokens of the ready ones to `on_ready`.
    /// Returns whether there were any. May return before the timeout.
    pub fn wait(&mut self, timeout: Duration, mut on_ready: impl FnMut(u8)) -> bool {
        let mut rest = Timespec::try_from(timeout).unwrap_or_default();
        if timeout < MILLISECOND && !timeout.is_zero() {
            // The epoll call below has millisecond resolution and would sleep too long.
            let _ = poll(&mut [PollFd::new(&self.0, PollFlags::IN)], Some(&rest));
            rest = NO_TIME;
        }
        rest.tv_nsec -= rest.tv_nsec % MILLISECOND.as_nanos() as i64;
        let nothing = epoll::Event { flags: EventFlags::empty(), data: EventData::new_u64(0) };
        let mut events = [nothing; 8];
        let count = epoll::wait(&self.0, &mut events, Some(&rest)).unwrap_or(0);
        events[..count].iter().for_each(|event| on_ready({ event.data }.u64() as u8));
        count > 0
    }
}

impl AsFd for DatagramPoller {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

/// A descriptor that any thread can make readable.
#[derive(Debug)]
pub struct WakeupDescriptor(OwnedFd);

impl WakeupDescriptor {
    /// # Errors
    /// If the process has too many open files.
    pub fn new() -> io::Result<WakeupDescriptor> {
        Ok(WakeupDescriptor(eventfd(0, EventfdFlags::NONBLOCK | EventfdFlags::CLOEXEC)?))
    }

    /// Makes the descriptor readable.
    pub fn set(&self) {
        // The write fails only if the counter is full, and then the descriptor is readable anyway.
        let _ = rustix::io::write(&self.0, &1_u64.to_ne_bytes());
    }

    /// Makes the descriptor unreadable.
    pub fn clear(&self) {
        let _ = rustix::io::read(&self.0, &mut [0; 8]);
    }
}

impl AsFd for WakeupDescriptor {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

/// Waits for many TCP sockets, or for a deadline. It is edge-triggered for both directions, so each
/// socket is registered only once.
///
/// A timerfd wakes the thread at the deadline. The timer is set only when the next deadline
/// changes, whereas an epoll timeout would have to be set for every wait.
pub struct StreamPoller {
    epoll: OwnedFd,
    timer: OwnedFd,
    /// The deadline for which the timer is set; 0 for none.
    set_to: u64,
    events: Vec<epoll::Event>,
}

impl StreamPoller {
    /// # Errors
    /// If the process has too many open files.
    pub fn new() -> io::Result<StreamPoller> {
        let epoll = epoll::create(epoll::CreateFlags::CLOEXEC)?;
        let flags = TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC;
        let timer = rustix::time::timerfd_create(TimerfdClockId::Monotonic, flags)?;
        let interest = EventFlags::IN | EventFlags::ET;
        epoll::add(&epoll, &timer, EventData::new_u64(TIMER_TOKEN), interest)?;
        Ok(StreamPoller { epoll, timer, set_to: 0, events: Vec::with_capacity(EVENTS_MAX) })
    }

    /// Watches a socket until it is closed. The token must not be `u64::MAX`.
    ///
    /// # Errors
    /// If the system's limit on watched descriptors is reached.
    pub fn register(&self, socket: impl AsFd, token: u64) -> io::Result<()> {
        let interest = EventFlags::IN | EventFlags::OUT | EventFlags::RDHUP | EventFlags::ET;
        Ok(epoll::add(&self.epoll, socket, EventData::new_u64(token), interest)?)
    }

    /// Waits for events until the deadline `until`, in ns; may return earlier. `now` is the current
    /// time on the same clock. Appends the events to `out`.
    ///
    /// # Errors
    /// If the system call fails.
    pub fn wait(&mut self, until: u64, now: u64, out: &mut Vec<StreamEvent>) -> io::Result<()> {
        self.events.clear();
        let is_due = until <= now;
        if !is_due {
            self.wake_at(until, now)?;
        }
        let buffer = rustix::buffer::spare_capacity(&mut self.events);
        match epoll::wait(&self.epoll, buffer, is_due.then_some(&NO_TIME)) {
            Ok(_) | Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
        for event in self.events.drain(..) {
            let (token, flags) = (event.data.u64(), event.flags);
            if token == TIMER_TOKEN {
                self.set_to = 0;
                continue;
            }
            let is_closed = flags.intersects(EventFlags::HUP | EventFlags::ERR | EventFlags::RDHUP);
            out.push(StreamEvent {
                token,
                is_closed,
                readable: is_closed || flags.contains(EventFlags::IN),
                writable: flags.intersects(EventFlags::OUT | EventFlags::HUP | EventFlags::ERR),
            });
        }
        Ok(())
    }

    /// Sets the timer, unless it is already set to fire early enough.
    fn wake_at(&mut self, at: u64, now: u64) -> io::Result<()> {
        if self.set_to != 0 && self.set_to <= at {
            return Ok(());
        }
        self.set_to = at;
        let it_value = Duration::from_nanos(at - now).try_into().map_err(io::Error::other)?;
        let value = Itimerspec { it_interval: NO_TIME, it_value };
        rustix::time::timerfd_settime(&self.timer, TimerfdTimerFlags::empty(), &value)?;
        Ok(())
    }
}

const MILLISECOND: Duration = Duration::from_millis(1);
const NO_TIME: Timespec = Timespec { tv_sec: 0, tv_nsec: 0 };
const TIMER_TOKEN: u64 = u64::MAX;
/// The maximum number of events per wait. Further events stay queued in the kernel.
const EVENTS_MAX: usize = 256;
