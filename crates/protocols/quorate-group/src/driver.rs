//! The group's thread: drives the ring and its port, and passes the resulting events to the
//! application.
//!
//! Each iteration collects the application's outgoing messages before it reads the port. If the
//! token is already waiting in the port, the messages can then be sent as soon as the token is
//! read.

use crate::durable_counters::DurableCounters;
use crate::events::{Event, StreamEndReason};
use crate::group::JoinError;
use crate::hold_back::SafeDeliveryQueue;
use crate::options::Options;
use crate::report::StatusReporter;
use crate::shared::{RequestBatch, SharedQueues};
use base::{Machine, NodeId, Time};
use datagrams::UdpEndpoint;
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use totem::{Input, Output, Ring};

/// The state owned by the group's thread.
pub(crate) struct RingDriver {
    pub(crate) shared: Arc<SharedQueues>,
    port: UdpEndpoint,
    ring: Ring,
    hold_back: SafeDeliveryQueue,
    durable_counters: DurableCounters,
    reporter: StatusReporter,
    /// The instant that corresponds to time 0 of the ring.
    origin: Instant,
    /// Events to pass to the application at the end of this iteration.
    events: Vec<Event>,
    /// Events read from the port. Empty between iterations; kept to reuse the allocation.
    port_events: Vec<datagrams::PortEvent>,
    out: Vec<Output>,
    leaving: Option<GracefulLeave>,
    reader: ReaderBackpressure,
    /// [`Options::token`].
    token: Duration,
}

/// State of a graceful leave requested by the application.
struct GracefulLeave {
    /// Deadline after which the member leaves even without confirmation.
    until: Instant,
    /// Whether the current ring was asked to confirm that all members have all messages.
    has_asked: bool,
    /// Whether the ring has confirmed that all members have all messages.
    is_confirmed: bool,
}

/// Backpressure state for an application that reads slowly.
struct ReaderBackpressure {
    unread_max: usize,
    timeout: Duration,
    /// Since when the unread events have exceeded the limit.
    late_since: Option<Instant>,
    /// The token rotation in which the ring last waited for the application.
    rotation: u64,
}

impl RingDriver {
    /// Opens the port and the other resources that the thread needs.
    pub(crate) fn new(options: Options) -> Result<RingDriver, JoinError> {
        let (config, address) = (options.ring_config()?, options.listen_address()?);
        let counters = DurableCounters::allocate_at_startup(options.folder.as_deref())?;
        let mut port = datagrams::Options::new(options.me, counters.incarnation, address);
        port.group.clone_from(&options.group);
        port.members.clone_from(&options.members);
        (port.reach, port.keys) = (options.reach.clone(), options.keys.clone());
        let endpoint = UdpEndpoint::open(port).map_err(JoinError::Port)?;
        let reporter = StatusReporter::open(&options, &endpoint)?;
        let shared = SharedQueues {
            outgoing: Default::default(),
            incoming: Default::default(),
            status: Default::default(),
            waker: endpoint.waker(),
            unsent_max: options.unsent,
        };
        let mut out = Vec::new();
        let ring = Ring::start(config, counters.first_ring, Time::ZERO, &mut out);
        let Options { unread: unread_max, patience: timeout, token, members, .. } = options;
        let reader = ReaderBackpressure { unread_max, timeout, late_since: None, rotation: 0 };
        let mut driver = RingDriver {
            shared: Arc::new(shared),
            port: endpoint,
            ring,
            hold_back: SafeDeliveryQueue::default(),
            durable_counters: counters,
            reporter,
            origin: Instant::now(),
            events: Vec::new(),
            port_events: Vec::new(),
            out,
            leaving: None,
            reader,
            token,
        };
        driver.update_allowed_nodes(&members);
        driver.publish_status(Instant::now());
        Ok(driver)
    }

    /// Runs until the member leaves the group.
    pub(crate) fn run(mut self) {
        let guard = EndOfStreamGuard(Arc::clone(&self.shared));
        let end = loop {
            if let Some(end) = self.run_iteration() {
                break end;
            }
        };
        self.handle_input(Input::Leave);
        self.port.flush();
        // Close the port first: the application may reopen it as soon as the event stream ends.
        drop(self);
        guard.0.incoming.end_stream(end);
    }

    /// Runs one iteration of the event loop. Returns the reason to stop, if there is one.
    fn run_iteration(&mut self) -> Option<StreamEndReason> {
        let deadline = self.ring.deadline().map(|time| self.origin + Duration::from_nanos(time.0));
        let leaves = self.leaving.as_ref().map(|leave| leave.until);
        self.port.wait([deadline, leaves].into_iter().flatten().min());
        self.execute_requests();
        let mut came = std::mem::take(&mut self.port_events);
        self.port.receive(&mut came);
        for event in came.drain(..) {
            match event {
                datagrams::PortEvent::Received { from, message } => {
                    self.handle_input(Input::Received { from, datagram: message });
                }
                datagrams::PortEvent::Closed(node) => {
                    self.reporter.record_unreachable(Some(node), "no process is listening");
                    self.handle_input(Input::Closed { node });
                }
                datagrams::PortEvent::Unreachable(node, error) => {
                    self.reporter.record_unreachable(node, &error.to_string());
                }
            }
        }
        self.port_events = came;
        if self.ring.deadline().is_some_and(|deadline| deadline <= self.ring_time()) {
            self.handle_input(Input::TimerExpired);
        }
        let now = Instant::now();
        self.shared.set_unsent_bytes(self.ring.backlog());
        // Update the status before delivering events. When the application receives the event for a
        // new ring, the status then already shows that ring.
        if self.reporter.is_due(now) {
            self.publish_status(now);
        }
        let unread = self.shared.incoming.push_events(&mut self.events);
        self.reporter
            .take_failure()
            .map(StreamEndReason::Failed)
            .or_else(|| self.wait_for_reader(now, unread))
            .or_else(|| self.try_finish_leave(now))
    }

    /// Executes the application's requests.
    fn execute_requests(&mut self) {
        let RequestBatch { messages, members, is_leaving } =
            self.shared.take_requests(self.ring.backlog());
        if let Some(members) = members {
            self.port.set_members(&members);
            self.reporter.set_members(&members);
            self.update_allowed_nodes(&members);
            self.handle_input(Input::Opened);
        }
        if !messages.is_empty() {
            self.handle_input(Input::Submitted(messages));
        }
        if is_leaving && self.leaving.is_none() {
            let until = Instant::now() + self.token * 5;
            self.leaving = Some(GracefulLeave { until, has_asked: false, is_confirmed: false });
        }
    }

    /// Restricts the ring to members whose addresses are known.
    fn update_allowed_nodes(&mut self, members: &BTreeMap<NodeId, SocketAddr>) {
        self.handle_input(Input::Allowed(members.keys().copied().collect()));
    }

    fn ring_time(&self) -> Time {
        Time(u64::try_from(self.origin.elapsed().as_nanos()).unwrap_or(u64::MAX))
    }

    /// Feeds the ring an input and performs its outputs, which may produce further inputs.
    fn handle_input(&mut self, input: Input) {
        let mut inputs = VecDeque::from([input]);
        while let Some(input) = inputs.pop_front() {
            let mut out = std::mem::take(&mut self.out);
            self.ring.handle(self.ring_time(), input, &mut out);
            out.drain(..).for_each(|output| inputs.extend(self.perform_output(output)));
            self.out = out;
        }
    }

    fn perform_output(&mut self, output: Output) -> Option<Input> {
        let RingDriver { hold_back: queue, events, port: endpoint, .. } = self;
        match output {
            // The datagram goes to all configured members. Those that are not in the ring drop it.
            Output::Cast { datagram } | Output::Announce { datagram } => {
                endpoint.send_all(&[&datagram]).expect(DATAGRAM_FITS_REASON);
            }
            Output::Send { to, datagram } => {
                endpoint.send(to, &[&datagram]).expect(DATAGRAM_FITS_REASON)
            }
            Output::Reserve { number } => {
                match self.durable_counters.reserve_ring_numbers(number) {
                    Ok(()) => return Some(Input::Reserved { number }),
                    Err(error) => {
                        self.reporter.record_failure(format!("the group's directory: {error}"))
                    }
                }
            }
            Output::Deliver(delivery) => {
                self.reporter.messages += 1;
                queue.handle_delivery(delivery, events);
            }
            Output::Safe { seq } => queue.release_safe(seq, events),
            Output::Confirmed { .. } => {
                self.leaving.iter_mut().for_each(|leave| leave.is_confirmed = true);
            }
            Output::Transitional { members } => {
                queue.handle_transitional_config(Event::Transitional { members }, events);
            }
            Output::Regular { ring, members } => {
                self.reporter.record_new_ring(ring, &members);
                queue.handle_regular_config(ring, Event::Regular { ring, members }, events);
                // A new ring discards pending confirmation requests.
                self.leaving.iter_mut().for_each(|leave| leave.has_asked = false);
            }
            Output::Event(event) => self.reporter.record_ring_event(&event),
        }
        None
    }

    /// Completes a graceful leave once the other members have all messages or the deadline has
    /// passed.
    fn try_finish_leave(&mut self, now: Instant) -> Option<StreamEndReason> {
        let leave = self.leaving.as_mut()?;
        if leave.is_confirmed {
            return Some(StreamEndReason::Left);
        }
        if now >= leave.until {
            return Some(StreamEndReason::LeftInHaste);
        }
        if !leave.has_asked && self.ring.is_operational() && self.ring.backlog() == 0 {
            leave.has_asked = true;
            self.handle_input(Input::Confirm { number: 0 });
        }
        None
    }

    /// Applies backpressure. While the application has too many unread events, this member delays
    /// the ring once per rotation, which bounds memory use. If the backlog lasts too long, the
    /// member leaves the group, so that one slow reader cannot stall the other members
    /// indefinitely.
    fn wait_for_reader(&mut self, now: Instant, unread: usize) -> Option<StreamEndReason> {
        let ReaderBackpressure { unread_max, timeout, late_since, rotation } = &mut self.reader;
        if unread <= *unread_max {
            *late_since = None;
            return None;
        }
        let since = *late_since.get_or_insert(now);
        if now - since > *timeout {
            return Some(StreamEndReason::TooSlow);
        }
        let rotations = self.ring.metrics().rotations;
        if std::mem::replace(rotation, rotations) != rotations {
            // Keep the wait short enough that the token is not retransmitted or considered lost.
            let until = now + self.token / 10;
            let has_read = |queue: &mut crate::events::EventQueue| {
                (queue.unread_bytes() <= *unread_max).then_some(())
            };
            self.shared.incoming.wait_until(Some(until), has_read);
        }
        None
    }

    fn publish_status(&mut self, now: Instant) {
        let waiting = self.hold_back.len();
        self.reporter.rebuild_status(now, &self.ring, &self.port, &self.shared, waiting);
    }
}

/// Signals the end of the event stream to the application, even if the thread panics.
struct EndOfStreamGuard(Arc<SharedQueues>);

impl Drop for EndOfStreamGuard {
    fn drop(&mut self) {
        self.0.close();
        self.0
            .incoming
            .end_stream(StreamEndReason::Failed("the group's thread has exited".to_owned()));
    }
}

const DATAGRAM_FITS_REASON: &str = "datagrams of a ring are as short as their settings";
