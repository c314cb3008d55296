//! A member's host. It performs the engine's outputs, and holds back those that must wait for the
//! disk.
//!
//! The host gives the same guarantees as a real one. Frames keep their order on a link, and all
//! outputs for the service form one ordered stream. An output is released only after the records
//! that it depends on are durable; its gate is then said to be open. When a frame is sent, the
//! checker compares the frame's claims with the disk. Network and disk work is returned as effects.

use crate::engines::adapter::{AnyEngine, AnyEngineAdapter};
use crate::engines::checker::{SafetyChecker, StepResult, violated};
use crate::engines::disk::{RecoveredState, SimDisk};
use crate::engines::history::SimStateMachine;
use crate::engines::operator::OperatorFaultState;
use crate::engines::service::{ServiceEvent, TestService};
use crate::engines::state_transfer::IncomingSnapshot;
use base::{Lsn, NodeId, Rng, Time, Zxid};
use broadcast::{Addresses, Input, LinkId, OrderingMode, Output, PortId, Record, ServingRole};
use bytes::Bytes;
use sim_kit::{Event, Trace};
use std::collections::{BTreeMap, VecDeque};

/// An action that a host requests from the simulated network or disk.
#[derive(Clone, Debug)]
pub(crate) enum HostEffect {
    Send {
        link: LinkId,
        bytes: Bytes,
    },
    Finish {
        link: LinkId,
    },
    Dial {
        link: LinkId,
        channel: PortId,
        addresses: Addresses,
    },
    Listen {
        channel: PortId,
        addresses: Addresses,
    },
    Unlisten {
        channel: PortId,
    },
    Job(DiskJob),
    /// Cut the power, between two outputs.
    Crash,
    /// The engine returned `Fatal`.
    Ended {
        reason: String,
    },
}

/// Disk work that a host has requested, and that completes in a separate step.
#[derive(Clone, Copy, Debug)]
pub(crate) enum DiskJob {
    /// Rebuild the state from the disk.
    Reset,
    /// Write the state that was received on this link.
    Store(LinkId),
    ReadLog(LinkId, Zxid),
}

/// An item waiting to be sent on a link. Items are sent in order.
#[derive(Clone, Debug)]
pub(crate) enum QueuedLinkOutput {
    Frame { bytes: Bytes, after: Lsn },
    State,
    Finish,
}

/// One end of a connection.
#[derive(Clone, Debug)]
pub(crate) struct HostLinkState {
    pub(crate) channel: PortId,
    pub(crate) held: VecDeque<QueuedLinkOutput>,
    pub(crate) fetch: Option<IncomingSnapshot>,
    /// Whether the member has announced on this link that it has installed a period.
    pub(crate) installed: bool,
    /// Why the link is down. The engine is notified only after the snapshot that arrived on the
    /// link has been stored.
    pub(crate) down_reason: Option<String>,
}

impl HostLinkState {
    pub(crate) fn new(port_id: PortId) -> HostLinkState {
        HostLinkState {
            channel: port_id,
            held: VecDeque::new(),
            fetch: None,
            installed: false,
            down_reason: None,
        }
    }
}

/// The parts of the world that a host needs for one step.
pub(crate) struct StepContext<'a> {
    pub(crate) adapter: &'a AnyEngineAdapter,
    pub(crate) checker: &'a mut SafetyChecker,
    pub(crate) effects: &'a mut Vec<HostEffect>,
    /// The member at the other end of each link of this host, and the end of each member's log.
    pub(crate) peers: &'a BTreeMap<LinkId, usize>,
    pub(crate) log_tips: &'a [crate::engines::history::HistoryHash],
    pub(crate) service_events: &'a mut Vec<ServiceEvent>,
    pub(crate) trace: &'a mut Trace,
    /// The simulated time, which may differ from the member's clock.
    pub(crate) now: Time,
}

/// A member: its engine, service, disk and links.
#[derive(Clone, Default)]
pub(crate) struct EngineHost {
    pub(crate) node: NodeId,
    pub(crate) index: usize,
    pub(crate) engine: Option<AnyEngine>,
    /// How often the member was started.
    pub(crate) incarnation: u32,
    pub(crate) disk: SimDisk,
    pub(crate) tampering: OperatorFaultState,
    pub(crate) state: SimStateMachine,
    pub(crate) view: Option<ServingRole>,
    pub(crate) links: BTreeMap<LinkId, HostLinkState>,
    pub(crate) service: TestService,
    pub(crate) has_disk_failed: bool,
    /// Whether the engine is currently handling the failure of its disk.
    is_failing: bool,
    /// The power fails after this many more outputs.
    pub(crate) outputs_until_crash: Option<u32>,
    pub(crate) inputs: VecDeque<Input>,
    out: Vec<Output>,
    pub(crate) frames: u64,
    /// How often the member has become primary or replica.
    pub(crate) role_change_count: u64,
    pub(crate) transfers: u64,
    pub(crate) resets: u64,
}

impl EngineHost {
    pub(crate) fn new(
        subject: &AnyEngineAdapter,
        node: NodeId,
        index: usize,
        window: usize,
    ) -> EngineHost {
        let mut host =
            EngineHost { node, index, service: TestService::new(window), ..EngineHost::default() };
        if subject.properties.votes_by_slot {
            host.disk.enable_vote_tracking();
        }
        host
    }

    pub(crate) fn is_primary(&self) -> bool {
        matches!(self.view, Some(ServingRole::Primary { .. }))
    }

    /// The engine's deadline, on the member's clock.
    pub(crate) fn deadline(&self) -> Option<Time> {
        self.engine.as_ref()?.deadline()
    }

    /// The member's progress, to append to the report of an ensemble that has not converged.
    pub(crate) fn describe_progress(&self) -> String {
        let (applied, logged) = (self.state.last, self.disk.live.tip().0);
        format!("; node {} {:?} applied {applied} logged {logged}", self.node.0, self.view)
    }

    /// Starts the engine with what is durable on the member's disk.
    pub(crate) fn recover(
        &mut self,
        now: Time,
        rng: &mut Rng,
        scene: &mut StepContext<'_>,
    ) -> StepResult {
        assert!(self.engine.is_none(), "a member has at most one process");
        self.incarnation += 1;
        let state = RecoveredState {
            config_file_members: self.tampering.config_file_members.clone(),
            ..self.disk.recovered_state()
        };
        let until = scene.adapter.last_replayed(&state);
        let work = |item: &Bytes| scene.adapter.entry_payload(item).is_some();
        self.state = self
            .disk
            .durable
            .state_at(until, work)
            .expect("the log reaches back to the newest snapshot");
        let mut out = std::mem::take(&mut self.out);
        let state = RecoveredState {
            last_change: scene.checker.last_membership_change(self.state.chain),
            ..state
        };
        let engine = (scene.adapter.recover)(self.node, &state, now, rng, &mut out);
        self.engine = Some(engine);
        self.perform_outputs(out, scene)?;
        self.run_until_idle(now, scene)
    }

    /// Ends the process. Unsynced records are lost, except for the first `kept` of them.
    pub(crate) fn crash(&mut self, kept: usize) {
        self.disk.crash(kept);
        self.engine = None;
        self.view = None;
        self.links.clear();
        self.service = TestService::new(self.service.window);
        self.has_disk_failed = false;
        self.outputs_until_crash = None;
        self.inputs.clear();
        self.out.clear();
    }

    /// Feeds one input to the engine, and performs everything that follows from it.
    pub(crate) fn handle(
        &mut self,
        now: Time,
        input: Input,
        scene: &mut StepContext<'_>,
    ) -> StepResult {
        self.step_engine(now, input, scene)?;
        self.run_until_idle(now, scene)
    }

    /// Proposes an entry for each id, if this member is the primary.
    pub(crate) fn propose(
        &mut self,
        now: Time,
        ids: &[u64],
        scene: &mut StepContext<'_>,
    ) -> StepResult {
        let input = self.service.propose(scene.adapter, ids);
        input.map_or(Ok(()), |input| self.handle(now, input, scene))
    }

    /// Performs all work that needs no further event: the service's outputs, and the inputs that
    /// they cause.
    pub(crate) fn run_until_idle(&mut self, now: Time, scene: &mut StepContext<'_>) -> StepResult {
        loop {
            self.handle_queued_outputs(scene)?;
            let Some(input) = self.inputs.pop_front() else { break };
            self.step_engine(now, input, scene)?;
        }
        self.check_engine_state(scene)
    }

    fn step_engine(&mut self, now: Time, input: Input, scene: &mut StepContext<'_>) -> StepResult {
        scene
            .trace
            .record_detail(scene.now, || format!("{} <- {}", self.node.0, format_input(&input)));
        self.is_failing = matches!(input, Input::DiskFailed { .. });
        self.has_disk_failed |= self.is_failing;
        let Some(engine) = &mut self.engine else { return Ok(()) };
        let mut out = std::mem::take(&mut self.out);
        engine.handle(now, input, &mut out);
        self.perform_outputs(out, scene)
    }

    fn perform_outputs(&mut self, mut out: Vec<Output>, scene: &mut StepContext<'_>) -> StepResult {
        for output in out.drain(..) {
            scene.trace.record(scene.now, || {
                if let Output::Trace(event) = &output {
                    return Event::Protocol { member: self.index, event: event.clone() };
                }
                let text = format_output(scene.adapter, &self.links, &output);
                Event::Detail(format!("{} -> {text}", self.node.0))
            });
            if let Some(left) = &mut self.outputs_until_crash {
                if *left == 0 {
                    scene.effects.push(HostEffect::Crash);
                    return Ok(());
                }
                *left -= 1;
            }
            self.perform_output(output, scene)?;
        }
        self.out = out;
        Ok(())
    }

    fn perform_output(&mut self, output: Output, scene: &mut StepContext<'_>) -> StepResult {
        match output {
            Output::Persist { lsn, record } => return self.persist(lsn, record, scene),
            Output::Send { link, frame, after } => {
                if self.has_disk_failed
                    && !(scene.adapter.properties.announces_leave && self.is_failing)
                {
                    let what = format!("node {} sends after its disk has failed", self.node.0);
                    return violated("a member with a failed disk is silent", what);
                }
                self.frames += 1;
                return self.queue_on_link(
                    link,
                    QueuedLinkOutput::Frame { bytes: frame, after },
                    scene,
                );
            }
            Output::SendSnapshot { link } => {
                // Before the state is sent, apply every delivered entry that no longer waits for
                // the disk, so that the state includes those entries.
                self.handle_queued_outputs(scene)?;
                return self.queue_on_link(link, QueuedLinkOutput::State, scene);
            }
            Output::Close { link } => {
                self.cancel_state_transfer(link);
                return self.queue_on_link(link, QueuedLinkOutput::Finish, scene);
            }
            Output::Listen { channel: port_id, addresses } => {
                scene.effects.push(HostEffect::Listen { channel: port_id, addresses });
            }
            Output::Unlisten { channel: port_id } => {
                scene.effects.push(HostEffect::Unlisten { channel: port_id })
            }
            Output::Dial { link, channel: port_id, addresses } => {
                let old = self.links.insert(link, HostLinkState::new(port_id));
                if old.is_some() || link.0 >> 63 == 1 {
                    let evidence = format!("node {} dials {link:?} again", self.node.0);
                    return violated("a link number is never reused", evidence);
                }
                scene.effects.push(HostEffect::Dial { link, channel: port_id, addresses });
            }
            Output::FetchSnapshot { link, at, rest } => {
                return self.start_snapshot_fetch(link, at, rest, scene);
            }
            Output::ReadLog { link, from } => {
                scene.effects.push(HostEffect::Job(DiskJob::ReadLog(link, from)))
            }
            Output::Fatal { reason } => scene.effects.push(HostEffect::Ended { reason }),
            Output::HeartbeatDue { link } => self.send_heartbeat(link, scene),
            Output::Trace(_) => {}
            Output::Deliver { .. }
            | Output::View(_)
            | Output::Outcome { .. }
            | Output::ReadReady { .. }
            | Output::Forwarded { .. }
            | Output::Answered { .. }
            | Output::HeartbeatReceived { .. }
            | Output::ResetTo { .. } => self.service.queue_output(
                output,
                self.disk.writes.last_appended(),
                scene.adapter.properties.order,
            ),
        }
        Ok(())
    }

    fn persist(&mut self, lsn: Lsn, record: Record, scene: &mut StepContext<'_>) -> StepResult {
        if self.has_disk_failed {
            let evidence = format!("node {} persists after its disk has failed", self.node.0);
            return violated("a member with a failed disk is silent", evidence);
        }
        if lsn <= self.disk.writes.last_appended() {
            let evidence = format!(
                "node {}: {lsn:?} after {:?}",
                self.node.0,
                self.disk.writes.last_appended()
            );
            return violated("an lsn is never used twice", evidence);
        }
        let mut hash = self.disk.live.tip().1;
        for (at, item) in record.entries() {
            if self.links.values().any(|link| link.fetch.is_some()) {
                let evidence = format!("node {}: {at} while a state is fetched", self.node.0);
                return violated("nothing is logged while a state is fetched", evidence);
            }
            hash = scene.checker.record_entry(self.node, hash, at, item)?;
            if let Some(members) = scene.adapter.membership_change(&Bytes::copy_from_slice(item)) {
                scene.checker.record_membership_change(hash, &members);
            }
        }
        let slot = if let Record::Slot(it) = &record { Some((it.period, it.index)) } else { None };
        let same = self.disk.append(lsn, record);
        match slot {
            Some(_) if scene.adapter.properties.votes_by_slot => {
                self.report_voted_entries(same, scene)
            }
            Some(slot)
                if scene.adapter.properties.ranked_by_log
                    || scene.adapter.properties.order == OrderingMode::Requests =>
            {
                scene.checker.record_slot(self.node, slot, self.disk.live.tip().1)
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Reports to the checker the log entries that result from the Paxos votes. `known` is the
    /// number of entries at the start that the checker already has; they are skipped.
    fn report_voted_entries(&self, known: usize, scene: &mut StepContext<'_>) -> StepResult {
        let log = &self.disk.live;
        let mut before = match known.checked_sub(1) {
            Some(last) => log.entries[last].chain,
            None => log.purged.1,
        };
        for entry in log.entries.range(known..) {
            before = scene.checker.record_entry(self.node, before, entry.at, &entry.item)?;
            if let Some(members) = scene.adapter.membership_change(&entry.item) {
                scene.checker.record_membership_change(before, &members);
            }
        }
        Ok(())
    }

    fn queue_on_link(
        &mut self,
        id: LinkId,
        what: QueuedLinkOutput,
        scene: &mut StepContext<'_>,
    ) -> StepResult {
        // A frame for a link that is down is lost. The engine will learn that the link is down.
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        link.held.push_back(what);
        if link.held.len() == 1 { self.flush_link(id, scene) } else { Ok(()) }
    }

    /// Sends the items queued on a link, and stops at the first frame that still waits for a record
    /// to become durable.
    pub(crate) fn flush_link(&mut self, id: LinkId, scene: &mut StepContext<'_>) -> StepResult {
        loop {
            let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
            let upto = self.disk.writes.last_durable();
            let open = |held: &QueuedLinkOutput| !matches!(held, QueuedLinkOutput::Frame { after, .. } if *after > upto);
            if !link.held.front().is_some_and(open) {
                return Ok(());
            }
            match link.held.pop_front().expect("the first item was seen above") {
                QueuedLinkOutput::Frame { bytes, .. } => {
                    self.check_durability_claims(id, &bytes, scene)?;
                    scene.effects.push(HostEffect::Send { link: id, bytes });
                }
                QueuedLinkOutput::State => {
                    self.transfers += 1;
                    scene.effects.push(HostEffect::Send { link: id, bytes: self.state.encode() });
                }
                QueuedLinkOutput::Finish => {
                    self.links.remove(&id);
                    scene.effects.push(HostEffect::Finish { link: id });
                }
            }
        }
    }

    /// Completes a sync that made everything up to `upto` durable, and releases the outputs that
    /// waited for it.
    pub(crate) fn on_durable(
        &mut self,
        now: Time,
        upto: Lsn,
        scene: &mut StepContext<'_>,
    ) -> StepResult {
        self.report_disk(scene)?;
        let ids: Vec<LinkId> =
            self.links.iter().filter(|(_, l)| !l.held.is_empty()).map(|(id, _)| *id).collect();
        for id in ids {
            self.flush_link(id, scene)?;
        }
        self.handle(now, Input::Durable { upto }, scene)
    }
}

fn format_input(input: &Input) -> String {
    let Input::Received { link, bytes } = input else { return truncate_text(format!("{input:?}")) };
    format!("Received {link:?} [{}]", bytes.len())
}

fn truncate_text(mut text: String) -> String {
    text.truncate(text.floor_char_boundary(LINE_MAX));
    text
}

fn format_output(
    subject: &AnyEngineAdapter,
    links: &BTreeMap<LinkId, HostLinkState>,
    output: &Output,
) -> String {
    let Output::Send { link, frame, after } = output else {
        return truncate_text(format!("{output:?}"));
    };
    let port_id = links.get(link).map_or(PortId(0), |link| link.channel);
    let content = trace::view::format_messages(&subject.decode(port_id, frame));
    format!("Send {link:?} [{}] {after:?} {content}", frame.len())
}

/// The maximum length of a trace line, in bytes.
const LINE_MAX: usize = 240;
