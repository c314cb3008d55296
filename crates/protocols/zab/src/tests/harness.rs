//! ZAB's implementation of `sim_kit::cluster::ClusterHarness`.
//!
//! ZAB uses the kit's connections and write buffer, but not the kit's `Cluster`, for three reasons:
//! ZAB's log holds entries instead of slots, a member listens on three ports, and snapshots are
//! streamed as bytes. All events run in FIFO order, unless a test delays a disk or one direction of
//! a link. The harness checks that all members apply the same order, and that no packet is sent
//! until the records that it acknowledges are durable.

mod control;
mod decode;
mod disk;
mod host;
mod net;
mod peer;
mod transcript;

pub(super) use peer::packet;
pub(super) use sim_kit::cluster::{ClusterHarness, text_item};

use crate::{Config, EpochStatus, StoredEnsembleState, Zab, ZabLimits};
use base::{Lsn, Machine, NodeId, Time, Zxid};
use broadcast::{Input, ItemBytes, LinkId, Output, PortId, RequestTag};
use disk::Disk;
use net::Ports;
use peer::Peer;
use sim_kit::cluster::{Net, RunningMember};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use transcript::Transcript;
use wire::quorum::{Membership, PeerStatus, put_touch};

/// The settings that members start with.
#[derive(Clone)]
pub(super) struct Setup {
    pub(super) membership: Membership,
    pub(super) reconfig: bool,
    /// Whether members have the safeguards against operators' mistakes.
    pub(super) guarded: bool,
    /// Whether guarded members store the voters in force. Earlier releases do not.
    pub(super) keeps_state: bool,
    pub(super) observer_port: Option<u16>,
    pub(super) limits: ZabLimits,
}

pub(super) struct Cluster {
    pub(super) now: Time,
    pub(super) setup: Setup,
    pub(super) transcript: Transcript,
    members: BTreeMap<u64, RunningMember<Zab, HostState>>,
    disks: BTreeMap<u64, Disk>,
    peers: BTreeMap<u64, Peer>,
    events: VecDeque<(u64, Input)>,
    /// The queued inputs of each paused member.
    paused: BTreeMap<u64, Vec<Input>>,
    net: Net,
    ports: Ports,
    /// All entries that any member has applied, in order.
    order: Vec<(Zxid, ItemBytes)>,
    contexts: u64,
}

/// The state that the harness keeps for each running member.
#[derive(Default)]
pub(super) struct HostState {
    listening: BTreeSet<PortId>,
    fetching: Option<IncomingSnapshot>,
    /// Whether the test answers requests to read the log, and the link of the last such request.
    log_by_hand: bool,
    asked_for_log: Option<LinkId>,
}

/// A snapshot that is being received.
struct IncomingSnapshot {
    link: LinkId,
    at: Zxid,
    bytes: Vec<u8>,
}

/// The configuration text of an ensemble. The first `voters` ids, starting at 1, are participants,
/// and the next `observers` ids are observers.
pub(super) fn ensemble_text(voters: u64, observers: u64) -> String {
    let line = |id: u64| {
        let role = if id > voters { "observer" } else { "participant" };
        format!("server.{id}=m{id}:2888:3888:{role}\n")
    };
    (1..=voters + observers).map(line).collect()
}

/// The configuration text of an ensemble with these participants.
pub(super) fn members_text(ids: &[u64]) -> String {
    ids.iter().map(|id| format!("server.{id}=m{id}:2888:3888:participant\n")).collect()
}

fn membership(text: &str) -> Membership {
    Membership::of_text(text.as_bytes(), false).expect("the text is a valid membership")
}

impl Cluster {
    /// Participants 1 to `size`, all running.
    pub(super) fn of(size: u64) -> Cluster {
        let mut cluster = Cluster::empty(&ensemble_text(size, 0));
        cluster.start_all();
        cluster
    }

    /// Participants 1 to `size`, all serving under one leader.
    pub(super) fn elected(size: u64) -> Cluster {
        Cluster::elected_with(size, 0, |_| {})
    }

    /// Like [`Cluster::elected`], with observers, and with settings that `tune` has changed.
    pub(super) fn elected_with(
        voters: u64,
        observers: u64,
        tune: impl FnOnce(&mut Setup),
    ) -> Cluster {
        let mut cluster = Cluster::empty(&ensemble_text(voters, observers));
        tune(&mut cluster.setup);
        cluster.start_all();
        cluster.elect();
        cluster
    }

    /// Three participants that are not running yet. Each has installed epoch 1, and has logged its
    /// texts in that epoch.
    pub(super) fn with_logs(logs: [&[&str]; 3]) -> Cluster {
        let mut cluster = Cluster::empty(&ensemble_text(3, 0));
        for (id, texts) in (1..).zip(logs) {
            let entries: Vec<_> = (super::z(1, 1)..).zip(texts.iter().copied()).collect();
            cluster.prepare_disk(id, (1, 1), &entries);
        }
        cluster
    }

    /// An ensemble in which no member is running yet.
    pub(super) fn empty(text: &str) -> Cluster {
        Cluster {
            now: Time::ZERO,
            setup: Setup {
                membership: membership(text),
                reconfig: false,
                guarded: false,
                keeps_state: true,
                observer_port: None,
                limits: ZabLimits::default(),
            },
            transcript: Transcript::default(),
            members: BTreeMap::new(),
            disks: BTreeMap::new(),
            peers: BTreeMap::new(),
            events: VecDeque::new(),
            paused: BTreeMap::new(),
            net: Net::default(),
            ports: Ports::default(),
            order: Vec::new(),
            contexts: 0,
        }
    }

    /// Starts every member that does not run.
    pub(super) fn start_all(&mut self) {
        let ids: Vec<u64> = self.setup.membership.servers().map(|s| s.id() as u64).collect();
        for id in ids {
            if !self.members.contains_key(&id) && !self.peers.contains_key(&id) {
                self.restart(id);
            }
        }
    }

    /// Starts a member from its disk.
    pub(super) fn restart(&mut self, id: u64) {
        assert!(!self.members.contains_key(&id), "member {id} runs");
        let disk = self.disks.entry(id).or_default();
        let persisted_state = disk.recover();
        let state = disk.entries.clone();
        let mut safeguards = disk.safeguards(self.setup.guarded.then_some(id * 1000 + self.now.0));
        if self.setup.keeps_state {
            let stored = StoredEnsembleState::parse(disk.ensemble_state()).expect("a good text");
            safeguards = safeguards.with_ensemble_state(stored);
        }
        let config = Config {
            me: NodeId(id),
            committed: disk.committed(&self.setup.membership),
            last_seen: disk.last_seen(),
            reconfig: self.setup.reconfig,
            multi_address: false,
            listen_on_all: false,
            observer_port: self.setup.observer_port,
            limits: self.setup.limits,
        };
        self.transcript.note(self.now, &format!("{id} starts"));
        let mut out = Vec::new();
        let engine = Zab::recover_with(config, persisted_state, safeguards, self.now, &mut out);
        let mut member = RunningMember::new(engine, state);
        member.paused = self.paused.contains_key(&id);
        self.members.insert(id, member);
        self.perform(id, out);
    }

    /// Starts a joining member, whose configuration lists the ensemble and itself.
    pub(super) fn join(&mut self, id: u64, ensemble: &[u64]) {
        self.restart_with_members(id, &members_text(&[ensemble, &[id]].concat()));
        self.advance_time(Duration::from_secs(2));
    }

    /// Starts a member with a configuration file that its operator has written. `shown` is the
    /// version of the configuration in its state.
    pub(super) fn restart_with_file(&mut self, id: u64, text: &str, shown: i64) {
        let disk = self.disks.entry(id).or_default();
        disk.forget_configurations();
        disk.shown_configuration = shown;
        self.restart_with_members(id, text);
    }

    /// Starts a member with a different configuration than the others.
    pub(super) fn restart_with_members(&mut self, id: u64, text: &str) {
        let known = std::mem::replace(&mut self.setup.membership, membership(text));
        self.restart(id);
        self.setup.membership = known;
    }

    /// Crashes a member: its unsynced writes are lost, and its links break.
    pub(super) fn crash(&mut self, id: u64) {
        self.transcript.note(self.now, &format!("{id} crashes"));
        assert!(self.members.remove(&id).is_some(), "member {id} does not run");
        self.disks.entry(id).or_default().lose_written();
        self.break_links(|from, _| from == id);
    }

    /// Crashes a member and gives it an empty disk that is marked as lost.
    pub(super) fn lose_disk(&mut self, id: u64) {
        self.crash(id);
        let mut disk = Disk::default();
        disk.lost = true;
        self.disks.insert(id, disk);
    }

    /// Crashes a member and gives it an empty disk that looks new.
    pub(super) fn replace_disk(&mut self, id: u64) {
        self.crash(id);
        self.disks.insert(id, Disk::default());
    }

    /// A copy of what is durable on a member's disk.
    pub(super) fn copy_disk(&self, id: u64) -> Disk {
        let mut copy = self.disks[&id].clone();
        copy.lose_written();
        copy
    }

    /// Gives a stopped member this disk.
    pub(super) fn restore_disk(&mut self, id: u64, disk: Disk) {
        assert!(!self.members.contains_key(&id), "member {id} runs");
        self.disks.insert(id, disk);
    }

    /// The disk fails: nothing more becomes durable.
    pub(super) fn fail_disk(&mut self, id: u64) {
        self.transcript.note(self.now, &format!("the disk of {id} fails"));
        self.disks.entry(id).or_default().held = true;
        self.events.push_back((id, Input::DiskFailed { at: Lsn::ZERO }));
        self.run_until_idle();
    }

    /// Stops the automatic fsyncs of a member's disk.
    pub(super) fn hold_disk(&mut self, id: u64) {
        self.transcript.note(self.now, &format!("the disk of {id} is slow"));
        self.disks.entry(id).or_default().held = true;
    }

    /// Fsyncs a member's disk and resumes its automatic fsyncs.
    pub(super) fn release_disk(&mut self, id: u64) {
        self.transcript.note(self.now, &format!("the disk of {id} is quick"));
        self.disks.entry(id).or_default().held = false;
        self.sync_disk(id, usize::MAX);
    }

    /// The next `count` records become durable.
    pub(super) fn sync_disk(&mut self, id: u64, count: usize) {
        self.flush(id, count);
        self.run_until_idle();
    }

    /// Runs for 30 seconds, which is enough for any ensemble that can converge.
    pub(super) fn run_until_stable(&mut self) {
        self.advance_time(Self::WAIT_MAX);
    }

    /// Pauses a member: it receives nothing, and its timers do not expire.
    pub(super) fn pause(&mut self, id: u64) {
        self.transcript.note(self.now, &format!("{id} pauses"));
        self.paused.insert(id, Vec::new());
        self.members.entry(id).and_modify(|member| member.paused = true);
    }

    pub(super) fn resume(&mut self, id: u64) {
        self.transcript.note(self.now, &format!("{id} resumes"));
        self.members.entry(id).and_modify(|member| member.paused = false);
        for input in self.paused.remove(&id).unwrap_or_default() {
            self.feed_input(id, input);
        }
        self.run_until_idle();
    }

    fn perform(&mut self, id: u64, out: Vec<Output>) {
        for output in out {
            self.act(id, output);
        }
        if !self.disks.entry(id).or_default().held {
            self.flush(id, usize::MAX);
        }
        self.pump(id);
    }

    fn act(&mut self, id: u64, output: Output) {
        self.transcript.output(self.now, id, &output);
        let member = self.members.get_mut(&id).expect("the member is running");
        match output {
            Output::Persist { lsn, record } => {
                self.disks.entry(id).or_default().write(lsn, record);
            }
            Output::ResetTo { at } => self.disks.entry(id).or_default().reset(at),
            Output::Listen { channel: port_id, .. } => {
                member.host.listening.insert(port_id);
            }
            Output::Unlisten { channel: port_id } => {
                member.host.listening.remove(&port_id);
            }
            Output::Dial { link, channel: port_id, addresses } => {
                self.dial((id, link), port_id, &addresses[0]);
            }
            Output::HeartbeatDue { link } => {
                let mut touches = Vec::new();
                put_touch(&mut touches, id as i64, BEAT_MS);
                self.events.push_back((id, Input::Heartbeat { link, message: touches.into() }));
            }
            Output::ReadLog { link, .. } if member.host.log_by_hand => {
                member.host.asked_for_log = Some(link);
            }
            Output::ReadLog { link, from } => {
                let entries = self.disks[&id].read_log(from);
                self.events.push_back((id, Input::LogRead { link, entries }));
            }
            Output::FetchSnapshot { link, at, rest } => {
                member.host.fetching = Some(IncomingSnapshot { link, at, bytes: Vec::new() });
                self.fetched(id, &rest);
            }
            Output::Answered { message } => member.messages.push(message),
            other => member.queue_output(other),
        }
    }

    /// Checks the entries that the member has applied against `order`, and appends any new ones to
    /// `order`.
    fn applied(&mut self, id: u64) {
        let state = &self.members[&id].state;
        let both = state.len().min(self.order.len());
        assert_eq!(state[..both], self.order[..both], "member {id} has another order");
        self.order.extend_from_slice(&state[both..]);
        let grows = self.order.is_sorted_by(|(before, _), (after, _)| before < after);
        assert!(grows, "the order goes back at member {id}");
    }

    pub(super) fn status(&self, id: u64) -> PeerStatus {
        self.members[&id].engine.status()
    }

    pub(super) fn marks(&self, id: u64) -> EpochStatus {
        self.members[&id].engine.epoch_status()
    }
}

impl ClusterHarness for Cluster {
    type Engine = Zab;
    type Host = HostState;

    const WAIT_MAX: Duration = Duration::from_secs(30);
    const STEPS_MAX: usize = 100_000;

    fn nodes(&self) -> &BTreeMap<u64, RunningMember<Zab, HostState>> {
        &self.members
    }

    fn node_mut(&mut self, id: u64) -> &mut RunningMember<Zab, HostState> {
        self.members.get_mut(&id).expect("the member is running")
    }

    fn clock(&mut self) -> &mut Time {
        &mut self.now
    }

    fn new_context(&mut self) -> RequestTag {
        self.contexts += 1;
        RequestTag(self.contexts)
    }

    fn applied_order(&self) -> &[(Zxid, ItemBytes)] {
        &self.order
    }

    fn feed_input(&mut self, id: u64, input: Input) {
        if let Some(waiting) = self.paused.get_mut(&id) {
            return waiting.push(input);
        }
        let Some(input) = self.arrive(id, input) else { return };
        let Some(member) = self.members.get_mut(&id) else { return };
        let mut out = Vec::new();
        member.engine.handle(self.now, input, &mut out);
        self.perform(id, out);
    }

    fn run_until_idle(&mut self) {
        let mut steps = 0;
        while let Some((id, input)) = self.events.pop_front() {
            self.feed_input(id, input);
            steps += 1;
            assert!(steps < Self::STEPS_MAX, "the members never become idle");
        }
    }

    fn describe_engine(engine: &Zab) -> String {
        format!("{:?}", engine.status())
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let lines = self.transcript.take();
            eprintln!("{}", lines[lines.len().saturating_sub(120)..].join("\n"));
        }
    }
}

/// The timeout of the one session that each member reports in its heartbeats, in ms.
pub(super) const BEAT_MS: i32 = 4000;
