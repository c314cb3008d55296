//! One session with an ensemble, over one connection at a time.
//!
//! Invariants: requests are sent in the order of their submission, and `queue` is empty while the
//! session is served; a write is sent once; what is in `in_flight` is answered in that order, or
//! gets its outcome when the connection is lost. Source: ZooKeeper's client. Deviations: nothing is
//! sent before the handshake's answer, so that a refused session leaves no outcome unknown; what
//! was queued survives a lost link; reads in flight are sent again; see [`link`] for the zxid that
//! watches are set again with.

mod auth;
mod lease;
mod link;
mod login;
mod requests;
#[cfg(test)]
mod simulation;
#[cfg(test)]
mod tests;
mod watching;

use crate::hosts::Hosts;
use crate::reply::Reply;
use crate::watches::{Event, WatcherId, Watches};
use crate::{Config, Error, Host, Identity, Request};
use auth::Auth;
pub use auth::{LINEARIZABLE_READS, READS_SCHEME};
use base::{Machine, Time, Timers};
use bytes::Bytes;
use lease::Lease;
use login::Exchange;
use requests::Pending;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// The caller's number for a request. No two outstanding requests may have the same one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ctx(pub u64);

/// The number of one attempt to connect. A session uses each only once, so what a driver reports
/// late is never taken for another connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LinkId(pub u64);

/// The events that a driver reports to the session: time, connections and the caller's requests.
#[derive(Debug)]
pub enum Input {
    /// The time that [`Machine::deadline`] named has come.
    TimerExpired,
    /// The next connection begins with this login by SASL. It comes before `Connected`, because a
    /// ticket for the server may have to be had first. The session then has the identity `sasl:`
    /// with the name of the user. A refusal ends it with [`Error::LoginRefused`].
    Login {
        /// The name of the user, for errors.
        user: String,
        /// The client's side of the login.
        login: Box<dyn sasl::Initiator>,
    },
    /// A connection that [`Output::Dial`] asked for is open.
    Connected {
        /// The number from `Dial`.
        link: LinkId,
    },
    /// A connection that [`Output::Dial`] asked for could not be made.
    ConnectFailed {
        /// The number from `Dial`.
        link: LinkId,
    },
    /// A connection has broken, or what came on it cannot be cut into frames.
    Disconnected {
        /// The number of the connection.
        link: LinkId,
    },
    /// The host has closed a connection because the next frame on it is too large.
    Oversized {
        /// The number of the connection.
        link: LinkId,
        /// The frame's size in bytes.
        size: usize,
        /// The host's limit in bytes.
        limit: usize,
    },
    /// A whole frame has come from the server.
    Received {
        /// The connection that it came on.
        link: LinkId,
        /// Its contents, without the length before them.
        frame: Bytes,
    },
    /// A caller makes a request. Exactly one [`Output::Completed`] answers it, unless it is
    /// cancelled.
    Submitted {
        /// The number under which its outcome is reported.
        ctx: Ctx,
        /// The request itself. It is checked before it is sent.
        request: Request,
        /// When the caller gives up waiting; `None` waits as long as the session lives.
        deadline: Option<Time>,
    },
    /// A caller no longer waits for its request. If it was not sent yet, it never is; its outcome
    /// is not reported.
    Cancelled {
        /// The number of the request.
        ctx: Ctx,
    },
    /// Nobody reads the events of this watcher any more. The server is told to remove the watch if
    /// no other watcher shares it.
    Unwatched {
        /// The number of the watcher.
        watcher: WatcherId,
    },
    /// A server has answered [`Output::Probe`], or could not be reached.
    Probed {
        /// The server that was asked.
        host: Host,
        /// Whether it serves writes; false also if it did not answer.
        read_write: bool,
    },
    /// The caller wants to end the session.
    CloseRequested,
}

/// What the session wants the driver to do, in this order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Connect to a server, and report `Connected` or `ConnectFailed`.
    Dial {
        /// The number under which the connection is reported.
        link: LinkId,
        /// The server. Its name is to be resolved anew each time.
        host: Host,
    },
    /// Close a connection, or stop trying to make it. Nothing more about it is expected.
    Hangup {
        /// The number of the connection.
        link: LinkId,
    },
    /// Send these bytes, behind all that were sent before.
    Send {
        /// The connection to send them on.
        link: LinkId,
        /// One or more whole frames, with their lengths.
        bytes: Vec<u8>,
    },
    /// Ask a server whether it serves writes, by the command `isro` on a connection of its own, and
    /// report `Probed`. The session does so while it is connected to a read-only server.
    Probe {
        /// The server to ask.
        host: Host,
    },
    /// The outcome of a request.
    Completed {
        /// The number of the request.
        ctx: Ctx,
        /// The answer, or why there is none. The error says whether a write may have been done.
        outcome: Result<Reply, Error>,
    },
    /// An event for a watcher.
    Event {
        /// The number of the watcher.
        watcher: WatcherId,
        /// The change that the watcher waited for.
        event: Event,
    },
    /// The state of the session has changed.
    State(State),
}

/// The state of a session.
///
/// ```text
/// Connecting -> Connected <-> Suspended -> Expired
///                   ReadOnly
/// ```
///
/// `ReadOnly` takes the place of `Connected` while the server has no quorum. `Closed` and
/// `AuthFailed` can follow each state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum State {
    /// No server has opened the session yet.
    Connecting,
    /// The session has a server that answers reads and writes.
    Connected,
    /// The session has a server that has lost its quorum: it answers reads, which may be old, and
    /// refuses writes.
    ReadOnly,
    /// The connection is lost. The session may still live or be over: only a server knows. A client
    /// that holds a lock must not rely on it now.
    Suspended,
    /// A server has said that the session is over, or [`Config::expire_unheard_after`] has ended
    /// it. Final.
    Expired,
    /// A server has refused credentials, a login, or the wish for linearizable reads. Final.
    AuthFailed,
    /// The caller has ended the session. Final.
    Closed,
}

impl State {
    /// Whether the session is over for good. Another one needs a new [`Session`].
    #[must_use]
    pub const fn is_final(self) -> bool {
        matches!(self, State::Expired | State::AuthFailed | State::Closed)
    }
}

/// The timers of a session. Setting one again moves it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    /// The pause before the next attempt to connect is over.
    Redial,
    /// A server has not accepted the connection, or not opened the session, in time.
    Handshake,
    /// The server has been silent for two thirds of the session time-out: another one must be found
    /// before the session expires.
    Silence,
    /// Nothing was sent for a third of the session time-out: a ping keeps the session alive.
    Ping,
    /// While the server is read-only: the next one is asked whether it serves writes.
    Probe,
    /// The earliest deadline of a request has come.
    Request,
    /// No server was heard for [`Config::expire_unheard_after`], so the session is given up.
    Unheard,
}

/// The connection on which the session is served.
#[derive(Debug)]
struct Live {
    link: LinkId,
    /// When the server opened the session here. A connection that is lost soon counts as a failure
    /// of its server.
    since: Time,
    /// Whether the server has lost its quorum.
    read_only: bool,
    /// How many requests that set watches again are not answered yet. Until then no event proves
    /// that earlier ones were seen.
    restoring: usize,
    /// Whether the request that ends the session was sent.
    closing: bool,
    /// The pause before the next probe; it doubles each time.
    probe_wait: Duration,
    /// How far behind the present server in the list the next one to be probed is.
    probe_step: usize,
}

/// The stages of a connection to a server.
#[derive(Debug)]
enum Phase {
    /// There is none, and the next attempt is not due yet.
    Waiting,
    /// The driver is connecting.
    Dialing(LinkId),
    /// The request to open or renew the session was sent.
    Handshaking(LinkId),
    /// The server has opened the session, and this connection logs in.
    LoggingIn(Live, Exchange),
    /// The session is served.
    Live(Live),
    /// The session is over. Every further request fails with this error.
    Ended(Error),
}

/// The most credentials that one session may hold.
const AUTHS_MAX: usize = 64;
/// A connection that is lost sooner than this counts as a failure of its server, so that the next
/// attempt comes after a pause.
const STABLE_AFTER: Duration = Duration::from_secs(1);
/// The longest time without a ping, however long the session time-out is. ZooKeeper's clients have
/// the same.
const PING_INTERVAL_MAX: Duration = Duration::from_secs(10);
/// The shortest and the longest value of the pause after no server could be reached. Within them it
/// is a sixth of the session time-out.
const BACKOFF_MAX: (Duration, Duration) = (Duration::from_millis(10), Duration::from_secs(1));
/// The first and the longest pause between two probes while the server is read-only.
const PROBE_WAIT: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(60));

/// One session with an ensemble. It goes from server to server, and ends when a server says so or
/// the caller closes it.
///
/// ```text
/// submitted -> queue ------> in_flight ----> Completed
///              no connection  sent, not answered
///                   ^------------' reads, when the connection is lost
/// ```
#[derive(Debug)]
pub struct Session {
    config: Config,
    hosts: Hosts,
    phase: Phase,
    state: State,
    timers: Timers<Timer>,
    /// The session's id and password, once a server has opened it.
    identity: Identity,
    /// Whether a server that takes writes has ever held the session. If not, no other server knows
    /// it, and it cannot be renewed.
    seen_read_write: bool,
    /// The session time-out that the server has granted; before that, the one to ask for.
    timeout: Duration,
    /// The highest zxid in any reply or event. A server that is behind it must not serve this
    /// session, or the client would see the past again.
    last_zxid: i64,
    /// All events up to this zxid have come. Watches are set again from here, so that the server
    /// reports what was missed.
    watched_zxid: i64,
    /// The last time at which any server was heard.
    last_heard: Time,
    lease: Lease,
    /// The number of the next connection.
    next_link: u64,
    /// The number of the next request on the wire.
    next_xid: i32,
    /// The position of the next request in the order of submission.
    next_seq: u64,
    /// Requests that wait for a connection, in the order of submission. Empty while the session is
    /// served.
    queue: VecDeque<Pending>,
    /// Requests that were sent and are not answered, in the order in which the answers must come.
    in_flight: VecDeque<Pending>,
    /// For each caller's request its position in the order of submission, by which it is found in
    /// the two queues.
    places: BTreeMap<Ctx, u64>,
    /// The requests that have a deadline, the earliest first.
    deadlines: BTreeSet<(Time, Ctx)>,
    /// All credentials of the session. They are sent again on each new connection.
    auths: Vec<Auth>,
    /// Which of them were sent and are not answered, oldest first.
    auths_in_flight: VecDeque<usize>,
    /// The login that the next connection begins with.
    login: Option<Exchange>,
    watches: Watches,
}

impl Session {
    /// A session that wants to connect at `now`.
    #[must_use]
    pub fn new(config: Config, now: Time) -> Session {
        let mut timers = Timers::default();
        timers.set(Timer::Redial, now);
        Session {
            hosts: Hosts::new(config.servers.hosts.clone(), config.seed),
            phase: Phase::Waiting,
            state: State::Connecting,
            timers,
            identity: config.resume,
            seen_read_write: config.resume.session_id != 0,
            timeout: config.session_timeout.max(Duration::from_millis(1)),
            last_zxid: 0,
            watched_zxid: 0,
            last_heard: now,
            lease: Lease::new(now),
            next_link: 1,
            next_xid: 1,
            next_seq: 1,
            queue: VecDeque::new(),
            in_flight: VecDeque::new(),
            places: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            auths: Vec::new(),
            auths_in_flight: VecDeque::new(),
            login: None,
            watches: Watches::default(),
            config,
        }
    }

    /// The present state.
    #[must_use]
    pub fn state(&self) -> State {
        self.state
    }

    /// What another client needs to take the session over; the id is 0 while there is no session.
    #[must_use]
    pub fn identity(&self) -> Identity {
        self.identity
    }

    /// The session time-out that the server has granted; before that, the one that is asked for.
    #[must_use]
    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    /// How many requests are queued or not answered. Cancelled ones count as long as their answers
    /// are to come.
    #[must_use]
    pub fn outstanding(&self) -> usize {
        self.queue.len() + self.in_flight.len()
    }

    /// Why the session is over, if it is.
    #[must_use]
    pub fn ending(&self) -> Option<&Error> {
        if let Phase::Ended(error) = &self.phase { Some(error) } else { None }
    }

    fn link(&self) -> Option<LinkId> {
        match &self.phase {
            Phase::Dialing(link) | Phase::Handshaking(link) => Some(*link),
            Phase::LoggingIn(live, _) | Phase::Live(live) => Some(live.link),
            Phase::Waiting | Phase::Ended(_) => None,
        }
    }

    fn become_state(&mut self, state: State, out: &mut Vec<Output>) {
        if self.state != state {
            self.state = state;
            out.push(Output::State(state));
        }
    }

    fn tick(&mut self, now: Time, out: &mut Vec<Output>) {
        while let Some(timer) = self.timers.expired(now) {
            match timer {
                Timer::Redial => self.dial(now, out),
                Timer::Handshake => {
                    self.hosts.note_late();
                    self.drop_link(now, out);
                }
                Timer::Silence => self.drop_link(now, out),
                Timer::Ping => self.ping(now, out),
                Timer::Probe => self.probe(now, out),
                Timer::Request => self.expire_requests(now, out),
                Timer::Unheard => self.end(Error::SessionExpired, out),
            }
        }
    }

    fn close(&mut self, now: Time, out: &mut Vec<Output>) {
        match &mut self.phase {
            Phase::Live(live) if !live.closing => {
                live.closing = true;
                self.send_close(now, out);
            }
            Phase::Live(_) | Phase::Ended(_) => {}
            // Without a connection no server learns of it: there the session ends by its time-out.
            Phase::Waiting | Phase::Dialing(_) | Phase::Handshaking(_) | Phase::LoggingIn(..) => {
                self.end(Error::Closed, out);
            }
        }
    }

    /// Ends the session for ever: everything outstanding is settled with `error`.
    fn end(&mut self, error: Error, out: &mut Vec<Output>) {
        if let Some(link) = self.link() {
            out.push(Output::Hangup { link });
        }
        self.phase = Phase::Ended(error.clone());
        self.timers = Timers::default();
        let state = match error {
            Error::SessionExpired => State::Expired,
            Error::AuthFailed | Error::LoginRefused { .. } | Error::LinearizableReadsRefused => {
                State::AuthFailed
            }
            Error::Refused(_)
            | Error::RefusedWith(_)
            | Error::MultiRefused { .. }
            | Error::Unknown
            | Error::ConnectionLost
            | Error::TimedOut { .. }
            | Error::Closed
            | Error::InvalidPath(_)
            | Error::InvalidArgument(_)
            | Error::TooLarge { .. }
            | Error::ReplyTooLarge { .. }
            | Error::Overloaded
            | Error::BadReply => State::Closed,
        };
        self.settle_all(&error, out);
        self.watches = Watches::default();
        self.become_state(state, out);
    }
}

impl Machine for Session {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Time, input: Input, out: &mut Vec<Output>) {
        match input {
            Input::TimerExpired => self.tick(now, out),
            Input::Login { user, login } => self.login = Some(Exchange::new(user, login)),
            Input::Connected { link } => self.open(now, link, out),
            Input::Oversized { link, size, limit } => {
                if self.link() == Some(link) {
                    self.fail_oldest_read(Error::ReplyTooLarge { size, limit }, out);
                    self.lose_link(now, out);
                }
            }
            Input::ConnectFailed { link } | Input::Disconnected { link } => {
                if self.link() == Some(link) {
                    self.lose_link(now, out);
                }
            }
            Input::Received { link, frame } => self.receive(now, link, &frame, out),
            Input::Submitted { ctx, request, deadline } => {
                self.submit(now, ctx, request, deadline, out);
            }
            Input::Cancelled { ctx } => self.cancel(ctx),
            Input::Unwatched { watcher } => self.unwatch(now, watcher, out),
            Input::Probed { host, read_write } => self.probed(now, &host, read_write, out),
            Input::CloseRequested => self.close(now, out),
        }
    }

    fn deadline(&self) -> Option<Time> {
        self.timers.deadline()
    }
}
