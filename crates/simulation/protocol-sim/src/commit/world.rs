//! The simulated world: processes, their disks, the network between them, and the clock.

use crate::commit::checker::check_atomic_commit;
use crate::commit::ensemble::{ENSEMBLE_MEMBERS, OutcomeReplica, OutcomeReplicaEffect};
use crate::commit::role::{CommitRole, SimulatedProtocol};
use crate::commit::view::describe_message;
use atomic_commit::{
    Config, DurableRecord, Input, Message, Outcome, Output, ParticipantStage, Protocol,
};
use base::{Lsn, Machine, NodeId, Rng, Time};
use paxos::synod;
use sim_kit::clock::Clock;
use sim_kit::disk::SingleRecordDisk;
use sim_kit::hash::mix_word;
use sim_kit::packets::PacketNet;
use sim_kit::{Command, Simulation, TimedEventQueue, Trace, Violation};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The process that collects the votes. Participants are numbered after it.
pub const COORDINATOR: NodeId = NodeId(0);

/// One transaction, with its processes, disks and network.
pub struct CommitSimulation {
    /// The current simulated time.
    pub now: Time,
    /// The only source of randomness.
    pub rng: Rng,
    /// The trace of the run.
    pub trace: Trace,
    /// Decides which messages are lost or blocked. It identifies processes by
    /// [`CommitSimulation::process_index`].
    pub net: PacketNet,
    /// The maximum message latency and the maximum fsync latency, in microseconds.
    pub latencies_max_micros: (u64, u64),
    /// A hash of all events so far.
    pub hash: u64,
    /// The first invariant violation.
    pub violation: Option<Violation>,
    pub(super) protocol: SimulatedProtocol,
    config: Config,
    pub(super) processes: BTreeMap<NodeId, SimProcess>,
    pub(super) outcome_replicas: BTreeMap<NodeId, OutcomeReplica>,
    pub(super) traced_votes: BTreeMap<NodeId, super::view::TracedVote>,
    /// The clocks that a command has moved forward.
    pub(super) clocks: BTreeMap<NodeId, Clock>,
    /// The processes that a command has paused, each with the end of its pause.
    pub(super) paused: BTreeMap<NodeId, Time>,
    pub(super) down: BTreeSet<NodeId>,
    pub(super) events: TimedEventQueue<CommitSimEvent>,
    reported_outcome: Option<Outcome>,
}

pub(super) struct SimProcess {
    pub(super) role: Option<CommitRole>,
    pub(super) disk: SingleRecordDisk<Option<DurableRecord>, HeldOutput>,
    incarnation: u32,
}

/// An output that is held back until a write is durable.
#[derive(Clone, Copy, Debug)]
pub(super) enum HeldOutput {
    Send(NodeId, Message),
    Answer(Outcome),
}

#[derive(Debug)]
pub(super) enum CommitSimEvent {
    Command(Command),
    Resumes(NodeId),
    Arrives { from: NodeId, to: NodeId, message: Message },
    Synced { by: NodeId, life: u32, lsn: Lsn },
    Proposed { from: NodeId, to: NodeId, outcome: Outcome },
    OutcomeReported { to: NodeId, from: NodeId, outcome: Outcome },
    Synod { from: NodeId, to: NodeId, message: synod::Message },
    SynodSynced { by: NodeId, lsn: Lsn, life: u32 },
}

impl CommitSimulation {
    /// Creates a running coordinator and its participants.
    #[must_use]
    pub fn new(
        protocol: impl Into<SimulatedProtocol>,
        participants: u64,
        seed: u64,
    ) -> CommitSimulation {
        CommitSimulation::with_work_at(Time::ZERO, protocol.into(), participants, seed)
    }

    /// The same, but the participants' timeout for the request to vote runs from `start`.
    #[must_use]
    pub fn with_work_at(
        start: Time,
        protocol: SimulatedProtocol,
        participants: u64,
        seed: u64,
    ) -> Self {
        let mut rng = Rng::new(seed);
        let config = Config {
            me: COORDINATOR,
            coordinator: COORDINATOR,
            participants: (1..=participants).map(NodeId).collect(),
            protocol: protocol.library_protocol(),
            patience: TIMEOUT,
        };
        let now = Time::from_millis(0);
        let keepers = ENSEMBLE_MEMBERS.map(|id| (id, OutcomeReplica::new(id, rng.fork())));
        let mut simulation = CommitSimulation {
            now,
            rng,
            trace: Trace::default(),
            net: PacketNet::default(),
            latencies_max_micros: (1_000, 1_000),
            hash: seed,
            violation: None,
            processes: BTreeMap::new(),
            outcome_replicas: if config.protocol == Protocol::Replicated {
                keepers.into()
            } else {
                BTreeMap::new()
            },
            traced_votes: BTreeMap::new(),
            clocks: BTreeMap::new(),
            paused: BTreeMap::new(),
            down: BTreeSet::new(),
            events: TimedEventQueue::default(),
            reported_outcome: None,
            protocol,
            config,
        };
        for id in [COORDINATOR].into_iter().chain(simulation.config.participants.clone()) {
            let config = Config { me: id, ..simulation.config.clone() };
            let role = CommitRole::new(protocol, config, start);
            simulation.processes.insert(
                id,
                SimProcess { role: Some(role), disk: SingleRecordDisk::new(None), incarnation: 0 },
            );
        }
        simulation
    }

    /// The participants.
    #[must_use]
    pub fn participants(&self) -> &[NodeId] {
        &self.config.participants
    }

    /// All processes in the order of their indexes: the coordinator, the participants, and the
    /// members of the ensemble.
    #[must_use]
    pub fn process_ids(&self) -> Vec<NodeId> {
        self.processes.keys().chain(self.outcome_replicas.keys()).copied().collect()
    }

    /// The index by which commands name a process.
    #[must_use]
    pub fn process_index(&self, id: NodeId) -> usize {
        let keeper = ENSEMBLE_MEMBERS.iter().position(|keeper| *keeper == id);
        keeper.map_or(id.0 as usize, |nth| self.processes.len() + nth)
    }

    /// The members of the ensemble, if the protocol has one.
    pub fn ensemble_members(&self) -> impl Iterator<Item = NodeId> + use<> {
        self.outcome_replicas.keys().copied().collect::<Vec<_>>().into_iter()
    }

    /// The stage of a participant; `None` while its process is down.
    #[must_use]
    pub fn participant_stage(&self, id: NodeId) -> Option<ParticipantStage> {
        self.processes.get(&id)?.role.as_ref()?.participant_stage()
    }

    /// The outcome reported to the client.
    #[must_use]
    pub fn reported_outcome(&self) -> Option<Outcome> {
        self.reported_outcome
    }

    /// The outcome of the transaction, if any participant has finished.
    #[must_use]
    pub fn outcome(&self) -> Option<Outcome> {
        self.config.participants.iter().find_map(|id| match self.participant_stage(*id)? {
            ParticipantStage::Finished(outcome) => Some(outcome),
            ParticipantStage::Working
            | ParticipantStage::Prepared
            | ParticipantStage::PreCommitted => None,
        })
    }

    /// Whether all participants have finished.
    #[must_use]
    pub fn have_all_finished(&self) -> bool {
        let finished = |id: &NodeId| {
            matches!(self.participant_stage(*id), Some(ParticipantStage::Finished(_)))
        };
        self.config.participants.iter().all(finished)
    }

    /// Crashes a process. Its unsynced writes may be lost.
    pub fn crash(&mut self, id: NodeId) {
        if !self.down.insert(id) {
            return;
        }
        self.trace_line(|| format!("{} crashes", process_name(id)));
        self.paused.remove(&id);
        if let Some(process) = self.processes.get_mut(&id) {
            process.disk.crash_randomly(&mut self.rng);
            (process.role, process.incarnation) = (None, process.incarnation + 1);
        }
    }

    /// Restarts a process from the contents of its disk.
    pub fn restart(&mut self, id: NodeId) {
        if !self.down.remove(&id) {
            return;
        }
        self.trace_line(|| format!("{} restarts", process_name(id)));
        if let Some(keeper) = self.outcome_replicas.get_mut(&id) {
            return keeper.restart(&mut self.rng);
        }
        let config = Config { me: id, ..self.config.clone() };
        let now = self.local_time(id);
        if let Some(process) = self.processes.get_mut(&id) {
            let record = process.disk.record;
            process.role = Some(CommitRole::recover(self.protocol, config, record, now));
        }
    }

    /// Partitions the network between the processes in `side` and all others.
    pub fn partition(&mut self, side: &[NodeId]) {
        let names: Vec<String> = side.iter().map(|id| process_name(*id)).collect();
        self.trace_line(|| format!("the network partitions: {} on one side", names.join(", ")));
        self.net.partition_sides =
            self.process_ids().iter().map(|id| u8::from(side.contains(id))).collect();
    }

    /// Heals the partition.
    pub fn heal(&mut self) {
        if self.net.partition_sides.contains(&1) {
            self.trace_line(|| "the partition heals".to_owned());
            self.net.partition_sides.clear();
        }
    }

    pub(super) fn can_reach(&self, from: NodeId, to: NodeId) -> bool {
        self.net.is_open(self.process_index(from), self.process_index(to))
            && !self.down.contains(&to)
    }

    /// Feeds an input to a process and performs its outputs.
    pub fn feed_input(&mut self, id: NodeId, input: Input) {
        let (mut out, now) = (Vec::new(), self.local_time(id));
        match self.processes.get_mut(&id).and_then(|process| process.role.as_mut()) {
            Some(role) => role.handle(now, input, &mut out),
            None => return,
        }
        out.into_iter().for_each(|output| self.perform_output(id, output));
    }

    fn perform_output(&mut self, by: NodeId, output: Output) {
        let held = match output {
            Output::Persist { lsn, record } => {
                let process = self.processes.get_mut(&by).expect("the process is running");
                process.disk.writes.append(lsn, Some(record));
                let life = process.incarnation;
                let takes = self.draw_latency(self.latencies_max_micros.1);
                return self.schedule(takes, CommitSimEvent::Synced { by, life, lsn });
            }
            Output::Propose(outcome) => {
                // Pick a random member each time, because the previous one may be down.
                let to = *self.rng.pick(&ENSEMBLE_MEMBERS);
                self.trace_line(|| {
                    format!("{} proposes to {}", process_name(by), outcome_name(outcome))
                });
                return self.transmit(by, to, CommitSimEvent::Proposed { from: by, to, outcome });
            }
            Output::Finish(outcome) => {
                return self.trace_line(|| {
                    format!("{} {}s its branch", process_name(by), outcome_name(outcome))
                });
            }
            Output::Send { to, message, after } => (after, HeldOutput::Send(to, message)),
            Output::Answer { outcome, after } => (after, HeldOutput::Answer(outcome)),
        };
        let disk = &mut self.processes.get_mut(&by).expect("the process is running").disk;
        if let Some(free) = disk.hold_until_durable(held.0, held.1) {
            self.release_held_output(by, free);
        }
    }

    /// Releases an output that was waiting for the disk.
    fn release_held_output(&mut self, by: NodeId, held: HeldOutput) {
        match held {
            HeldOutput::Send(to, message) => {
                self.transmit(by, to, CommitSimEvent::Arrives { from: by, to, message })
            }
            HeldOutput::Answer(outcome) => {
                self.trace_line(|| format!("the client receives: {}", outcome_name(outcome)));
                self.reported_outcome.get_or_insert(outcome);
            }
        }
    }

    /// Sends a message over the network, which may lose it.
    fn transmit(&mut self, from: NodeId, to: NodeId, event: CommitSimEvent) {
        let is_carried = !self.net.draw_loss(&mut self.rng) && self.can_reach(from, to);
        self.trace_send(&event, is_carried);
        if is_carried {
            let takes = self.draw_latency(self.latencies_max_micros.0);
            self.schedule(takes, event);
        }
    }

    fn draw_latency(&mut self, slowest: u64) -> Duration {
        Duration::from_micros(self.rng.between(slowest / 2, slowest))
    }

    fn schedule(&mut self, after: Duration, event: CommitSimEvent) {
        self.events.push(self.now + after, event);
    }

    /// Runs the next event that is due by `until`. Returns whether there was one.
    pub fn step(&mut self, until: Time) -> bool {
        for (id, until) in &self.paused {
            self.events.postpone(*until, |event| event.target_process() == Some(*id));
        }
        let ids = self.processes.keys().chain(self.outcome_replicas.keys());
        let due = ids.filter_map(|id| Some((self.wakes_at(*id)?, *id)));
        let (due, number) = (due.min().filter(|(at, _)| *at <= until), self.events.next_number());
        let next = self.events.pop(due.map_or(until, |(at, _)| at));
        match (next, due) {
            (Some((at, event)), _) => {
                self.now = self.now.max(at);
                self.trace_arrival(number, &event);
                self.handle_event(event);
            }
            (_, Some((at, id))) => {
                self.now = self.now.max(at);
                let now = self.local_time(id);
                match self.outcome_replicas.get_mut(&id) {
                    Some(keeper) => {
                        let wants = keeper.feed_input(now, synod::Input::TimerExpired);
                        self.perform_effects(id, wants);
                    }
                    None => self.feed_input(id, Input::TimerExpired),
                }
            }
            (_, None) => {
                self.now = until;
                return false;
            }
        }
        self.check_invariants();
        self.trace_member_states();
        true
    }

    /// Runs the simulation for this duration.
    pub fn run(&mut self, time: Duration) {
        let until = self.now + time;
        while self.step(until) {}
    }

    fn handle_event(&mut self, event: CommitSimEvent) {
        let now = event.target_process().map_or(self.now, |id| self.local_time(id));
        match event {
            CommitSimEvent::Command(command) => drop(self.apply(command)),
            CommitSimEvent::Resumes(id) => {
                if self.paused.get(&id).is_some_and(|until| *until <= self.now) {
                    self.paused.remove(&id);
                }
            }
            CommitSimEvent::Arrives { from, to, message } if self.can_reach(from, to) => {
                let text = describe_message(self.protocol, message);
                self.trace_line(|| {
                    format!("{} -> {}: {text}", process_name(from), process_name(to))
                });
                self.feed_input(to, Input::Received { from, message });
            }
            CommitSimEvent::Synced { by, life, lsn } => {
                let process = self.processes.get_mut(&by).expect("processes are never removed");
                if process.incarnation == life {
                    let free = process.disk.sync(lsn);
                    self.feed_input(by, Input::Durable(lsn));
                    free.into_iter().for_each(|held| self.release_held_output(by, held));
                }
            }
            CommitSimEvent::Proposed { from, to, outcome } if self.can_reach(from, to) => {
                let keeper = self.outcome_replicas.get_mut(&to).expect("there is an ensemble");
                let wants = keeper.propose(now, from, outcome);
                self.perform_effects(to, wants);
            }
            CommitSimEvent::OutcomeReported { from, to, outcome } if self.can_reach(from, to) => {
                self.trace_line(|| {
                    format!(
                        "the ensemble -> {}: {} is chosen",
                        process_name(to),
                        outcome_name(outcome)
                    )
                });
                self.feed_input(to, Input::Chosen(outcome));
            }
            CommitSimEvent::Synod { from, to, message } if self.can_reach(from, to) => {
                let keeper = self.outcome_replicas.get_mut(&to).expect("there is an ensemble");
                let wants = keeper.feed_input(now, synod::Input::Received { from, message });
                self.perform_effects(to, wants);
            }
            CommitSimEvent::SynodSynced { by, lsn, life } => {
                let is_same = self
                    .outcome_replicas
                    .get(&by)
                    .is_some_and(|keeper| keeper.incarnation() == life);
                if is_same && !self.down.contains(&by) {
                    let keeper = self.outcome_replicas.get_mut(&by).expect("the process exists");
                    let wants = keeper.on_synced(now, lsn);
                    self.perform_effects(by, wants);
                }
            }
            CommitSimEvent::Arrives { .. }
            | CommitSimEvent::Proposed { .. }
            | CommitSimEvent::OutcomeReported { .. }
            | CommitSimEvent::Synod { .. } => {}
        }
    }

    fn perform_effects(&mut self, by: NodeId, wants: Vec<OutcomeReplicaEffect>) {
        for want in wants {
            match want {
                OutcomeReplicaEffect::Send(to, message) => {
                    self.transmit(by, to, CommitSimEvent::Synod { from: by, to, message });
                }
                OutcomeReplicaEffect::Sync(lsn) => {
                    let (takes, life) = (
                        self.draw_latency(self.latencies_max_micros.1),
                        self.outcome_replicas[&by].incarnation(),
                    );
                    self.schedule(takes, CommitSimEvent::SynodSynced { by, lsn, life });
                }
                OutcomeReplicaEffect::ReportOutcome(to, outcome) => {
                    self.transmit(
                        by,
                        to,
                        CommitSimEvent::OutcomeReported { from: by, to, outcome },
                    );
                }
            }
        }
    }

    fn check_invariants(&mut self) {
        let record = |id: &NodeId| self.processes[id].disk.record;
        let participants: Vec<_> = self.config.participants.iter().map(record).collect();
        if self.violation.is_none()
            && let Err(breach) =
                check_atomic_commit(&participants, record(&COORDINATOR), self.reported_outcome)
        {
            self.trace_line(|| format!("violated the invariant {breach}"));
            self.violation = Some(breach);
        }
    }

    fn trace_line(&mut self, line: impl Fn() -> String) {
        self.hash = mix_word(self.hash, sim_kit::hash::hash_bytes(line().as_bytes()) ^ self.now.0);
        self.trace.record_detail(self.now, line);
    }
}

/// The display name of a process.
#[must_use]
pub fn process_name(id: NodeId) -> String {
    match id.0 {
        0 => "coordinator".to_owned(),
        number if number > 100 => format!("ensemble {}", number - 100),
        number => format!("database {number}"),
    }
}

pub(super) const fn outcome_name(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Commit => "commit",
        Outcome::Abort => "abort",
    }
}

/// A timeout that is longer than the combined latency of a request, an fsync and the response.
const TIMEOUT: Duration = Duration::from_millis(50);
