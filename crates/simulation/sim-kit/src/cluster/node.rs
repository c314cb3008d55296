//! A running member: its engine, the outputs that wait for its disk, and the state of its service.

use base::{Lsn, Zxid};
use broadcast::{ItemBytes, LinkId, Output, RequestTag, ServingRole, UndeliveredOutcome};
use std::collections::{BTreeMap, VecDeque};

/// A running member with the engine `E`.
pub struct RunningMember<E, H> {
    /// The engine.
    pub engine: E,
    /// The harness's own state for this member.
    pub host: H,
    /// The last view that the engine reported.
    pub view: ServingRole,
    /// The applied items.
    pub state: Vec<(Zxid, ItemBytes)>,
    /// The last position that the service assigned to a proposal.
    pub next: Zxid,
    /// The LSN of the last durable record. An output that depends on a later record is held back:
    /// its gate is closed.
    pub durable: Lsn,
    /// Whether the process is paused: its timers do not expire, and it receives nothing.
    pub paused: bool,
    /// Whether outgoing snapshots, and all later outputs on their links, are held back.
    pub holds_snapshots: bool,
    /// The outcomes of its proposals; `None` if the proposal was delivered at this member.
    pub outcomes: BTreeMap<RequestTag, Option<UndeliveredOutcome>>,
    /// The reads that may run, each with the position that it must wait for.
    pub ready: BTreeMap<RequestTag, Zxid>,
    /// The reads that were refused.
    pub refused: BTreeMap<RequestTag, UndeliveredOutcome>,
    /// The forwarded requests, responses and heartbeats that the service has received.
    pub messages: Vec<ItemBytes>,
    /// The connection of the last forwarded request.
    pub forwarder: Option<LinkId>,
    /// The events that the engine has reported.
    pub events: Vec<trace::EnsembleEvent>,
    /// The fatal error that the engine has reported.
    pub fatal: Option<String>,
    /// The earliest position at which each requested read may run.
    pub(super) read_bounds: BTreeMap<RequestTag, Zxid>,
    /// The outputs that wait for the disk. There is a queue for each link, and one for the service.
    pub(super) links: BTreeMap<LinkId, VecDeque<Output>>,
    pub(super) stream: VecDeque<Output>,
}

impl<E, H: Default> RunningMember<E, H> {
    /// A member that has just started with this state.
    pub fn new(engine: E, state: Vec<(Zxid, ItemBytes)>) -> RunningMember<E, H> {
        RunningMember {
            engine,
            host: H::default(),
            view: ServingRole::WithoutQuorum,
            state,
            next: Zxid::ZERO,
            durable: Lsn::ZERO,
            paused: false,
            holds_snapshots: false,
            outcomes: BTreeMap::new(),
            ready: BTreeMap::new(),
            refused: BTreeMap::new(),
            messages: Vec::new(),
            forwarder: None,
            events: Vec::new(),
            fatal: None,
            read_bounds: BTreeMap::new(),
            links: BTreeMap::new(),
            stream: VecDeque::new(),
        }
    }

    /// Takes an output of the engine. The output is either queued until the records that it depends
    /// on are durable, or recorded as received by the service.
    ///
    /// # Panics
    /// If a read is stale or is answered twice. Also if the output is of a kind that the harness
    /// must perform itself.
    pub fn queue_output(&mut self, output: Output) {
        match output {
            Output::Send { link, .. } | Output::SendSnapshot { link } | Output::Close { link } => {
                self.links.entry(link).or_default().push_back(output);
            }
            Output::Deliver { .. } | Output::View(_) | Output::Answered { .. } => {
                self.stream.push_back(output);
            }
            Output::Outcome { context: tag, decision: outcome } => {
                self.record_outcome(tag, Some(outcome))
            }
            Output::ReadReady { context: tag, at_least } => {
                let bound = self.read_bounds.get(&tag).expect("the read was requested");
                assert!(at_least >= *bound, "a read at {at_least}, decided was {bound}");
                assert!(self.ready.insert(tag, at_least).is_none(), "a read is ready once");
            }
            Output::Forwarded { from, message, .. } => {
                self.forwarder = Some(from);
                self.messages.push(message);
            }
            Output::HeartbeatReceived { message, .. } => self.messages.push(message),
            Output::Fatal { reason } => self.fatal = Some(reason),
            Output::Trace(trace::Event::Ensemble(event)) => self.events.push(event),
            Output::Trace(_) => {}
            other => panic!("the harness does not support {other:?}"),
        }
    }

    /// Removes and returns the outputs that no longer wait for the disk: first those for links,
    /// then those for the service.
    pub fn take_ready_outputs(&mut self) -> Vec<Output> {
        let is_open = |output: &Output| match output {
            Output::Send { after, .. } | Output::Deliver { after, .. } => *after <= self.durable,
            Output::SendSnapshot { .. } => !self.holds_snapshots,
            _ => true,
        };
        let mut open = Vec::new();
        for queue in self.links.values_mut().chain([&mut self.stream]) {
            let count = queue.iter().take_while(|output| is_open(output)).count();
            open.extend(queue.drain(..count));
        }
        self.links.retain(|_, queue| !queue.is_empty());
        open
    }

    /// Applies a delivered item. Returns `false` if an installed snapshot contained it already.
    ///
    /// # Panics
    /// If the member has applied entries beyond `at`, but not this one.
    pub fn apply(&mut self, at: Zxid, tag: Option<RequestTag>, item: &ItemBytes) -> bool {
        if let Some(tag) = tag {
            self.record_outcome(tag, None);
        }
        let entry = (at, item.clone());
        if self.state.last().is_some_and(|(last, _)| *last >= at) {
            assert!(self.state.contains(&entry), "{at} is missing from the state");
            return false;
        }
        self.state.push(entry);
        true
    }

    fn record_outcome(&mut self, tag: RequestTag, outcome: Option<UndeliveredOutcome>) {
        if self.read_bounds.contains_key(&tag) {
            self.refused.extend(outcome.map(|outcome| (tag, outcome)));
            return;
        }
        assert!(self.outcomes.insert(tag, outcome).is_none(), "one outcome per proposal");
    }
}
