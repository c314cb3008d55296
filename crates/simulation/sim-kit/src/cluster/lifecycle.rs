//! The cluster itself. It starts and crashes members, and determines the order of steps.

use super::{
    ClusterHarness, ClusterProtocol, Disk, MemberHostState, Net, RunningMember, Transcript,
};
use base::{Machine, NodeId, Rng, Time, Zxid};
use broadcast::{Input, ItemBytes, RequestTag};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// A cluster of one engine. [The module's page](super) shows how to use it.
pub struct Cluster<P: ClusterProtocol> {
    /// The current time.
    pub now: Time,
    /// The settings of the members that start from now on.
    pub setup: P,
    /// The running members.
    pub members: BTreeMap<u64, RunningMember<P::Engine, MemberHostState>>,
    /// The disks, including those of members that are down.
    pub disks: BTreeMap<u64, Disk>,
    /// The connections.
    pub net: Net,
    /// The events so far, one per line.
    pub transcript: Transcript,
    /// Members with a different history, whose invariants are not checked.
    pub foreign: BTreeSet<u64>,
    /// The response of every member's service to a heartbeat. It is empty, as without clients.
    pub session_report: ItemBytes,
    /// The members that are fake peers.
    pub(super) fake_peers: BTreeSet<u64>,
    /// All items that any member has applied.
    order: Vec<(Zxid, ItemBytes)>,
    checker: P::Checker,
    pub(super) installed: usize,
    contexts: u64,
    seed: Rng,
    log: VecDeque<String>,
}

impl<P: ClusterProtocol> Cluster<P> {
    /// Creates a cluster of running voters with the ids 1 to `size`.
    #[must_use]
    pub fn with_voters(size: u64) -> Cluster<P> {
        Self::with_voters_tuned(size, |_| {})
    }

    /// Like [`Cluster::with_voters`], but `tune` changes the settings before the members start.
    #[must_use]
    pub fn with_voters_tuned(size: u64, tune: impl FnOnce(&mut P)) -> Cluster<P> {
        let mut cluster = Self::empty(&(1..=size).collect::<Vec<_>>(), &[]);
        tune(&mut cluster.setup);
        (1..=size).for_each(|id| cluster.start(id));
        cluster
    }

    /// Like [`Cluster::with_voters`], once member 1 leads and all members serve.
    #[must_use]
    pub fn led_by_1(size: u64) -> Cluster<P> {
        Self::led_by_1_with(size, |_| {})
    }

    /// Like [`Cluster::with_voters_tuned`], once member 1 leads and all members serve.
    #[must_use]
    pub fn led_by_1_with(size: u64, tune: impl FnOnce(&mut P)) -> Cluster<P> {
        let mut cluster = Self::with_voters_tuned(size, tune);
        cluster.make_primary(1);
        cluster
    }

    /// A cluster in which no member is running yet.
    #[must_use]
    pub fn empty(voters: &[u64], learners: &[u64]) -> Cluster<P> {
        Cluster {
            now: Time::ZERO,
            setup: P::new(voters, learners),
            members: BTreeMap::new(),
            disks: BTreeMap::new(),
            net: Net::default(),
            transcript: Transcript::default(),
            foreign: BTreeSet::new(),
            session_report: ItemBytes::new(),
            fake_peers: BTreeSet::new(),
            order: Vec::new(),
            checker: P::Checker::default(),
            installed: 0,
            contexts: 0,
            seed: Rng::new(7),
            log: VecDeque::new(),
        }
    }

    /// Sets the seed of the engines' random generators.
    #[must_use]
    pub fn with_seed(mut self, seed: u64) -> Cluster<P> {
        self.seed = Rng::new(seed);
        self
    }

    /// Starts a member from its disk.
    pub fn start(&mut self, id: u64) {
        assert!(!self.members.contains_key(&id), "member {id} is running already");
        let disk = self.disks.entry(id).or_default();
        let (mut out, rng) = (Vec::new(), self.seed.fork());
        let engine = self.setup.recover(NodeId(id), disk, rng, self.now, &mut out);
        disk.resolve_announced_base();
        let member = RunningMember::new(engine, disk.state.clone());
        self.log_line(format!("{id} starts"));
        self.with_checker(|cluster, checker| P::on_start(cluster, checker, id));
        self.members.insert(id, member);
        self.perform_outputs(id, out);
    }

    /// Crashes a member and closes its connections. Of its unsynced records, only the first `kept`
    /// survive.
    pub fn crash_keeping_writes(&mut self, id: u64, kept: usize) {
        self.log_line(format!("{id} crashes, keeps {kept}"));
        assert!(self.members.remove(&id).is_some(), "member {id} does not run");
        self.disks.get_mut(&id).expect("the member has a disk").crash(kept, P::GROWING);
        self.net.close_all_of(id);
    }

    /// Crashes a member. All unsynced records are lost.
    pub fn crash(&mut self, id: u64) {
        self.crash_keeping_writes(id, 0);
    }

    /// Crashes a member and starts it again.
    pub fn restart(&mut self, id: u64) {
        self.crash(id);
        self.start(id);
    }

    /// Crashes a member and erases its disk. The member learns of the loss at its next start.
    pub fn lose_disk(&mut self, id: u64) {
        self.crash(id);
        self.disks.get_mut(&id).expect("the member has a disk").erase();
    }

    /// Checks the invariants after a step of this member.
    fn check_invariants(&mut self, id: u64) {
        if self.foreign.contains(&id) {
            return;
        }
        let Some(member) = self.members.get(&id) else { return };
        assert!(member.fatal.is_none(), "{id}: {:?}", member.fatal);
        self.with_checker(|cluster, checker| P::check_invariants(cluster, checker, id));
    }

    /// Calls `check` with the cluster and the engine's checker.
    pub(super) fn with_checker(&mut self, check: impl FnOnce(&Cluster<P>, &mut P::Checker)) {
        let mut checker = std::mem::take(&mut self.checker);
        check(self, &mut checker);
        self.checker = checker;
    }

    /// Checks that the member's latest applied entry agrees with the cluster-wide order, and
    /// appends it to that order if it is new.
    pub(super) fn check_applied_order(&mut self, id: u64) {
        let (state, order) = (&self.members[&id].state, &mut self.order);
        let both = state.len().min(order.len());
        let last = both.saturating_sub(1)..both;
        assert_eq!(state[last.clone()], order[last], "{id} diverges from the other members");
        order.extend_from_slice(&state[both..]);
    }

    /// Lets another history begin, after a test has made the ensemble lose data.
    pub fn forget_applied_order(&mut self) {
        self.order.clear();
    }

    /// The number of leadership periods that had a leader.
    #[must_use]
    pub fn led_period_count(&self) -> usize {
        P::led_period_count(&self.checker)
    }

    /// The number of snapshots that were received and installed.
    #[must_use]
    pub const fn installed_snapshot_count(&self) -> usize {
        self.installed
    }

    /// Runs one step: syncs a record or delivers a packet. Returns whether a step was possible.
    pub fn step(&mut self) -> bool {
        if let Some(id) = self.members.keys().copied().find(|id| self.is_writing(*id)) {
            self.sync_disk(id, 1);
            return true;
        }
        self.net.deliverable_sides().into_iter().any(|(conn, side)| self.deliver_packet(conn, side))
    }

    fn is_writing(&self, id: u64) -> bool {
        self.disks
            .get(&id)
            .is_some_and(|disk| !disk.syncs_suspended && disk.pending_write_count() > 0)
    }

    pub(super) fn log_line(&mut self, line: String) {
        let ms = self.now.0 as f64 / 1e6;
        self.log.push_back(format!("{ms:10.3} {line}"));
        if self.log.len() > LINES_KEPT {
            self.log.pop_front();
        }
    }
}

impl<P: ClusterProtocol> ClusterHarness for Cluster<P> {
    type Engine = P::Engine;
    type Host = MemberHostState;

    const WAIT_MAX: Duration = Duration::from_mins(1);
    const STEPS_MAX: usize = 10_000;

    fn nodes(&self) -> &BTreeMap<u64, RunningMember<P::Engine, MemberHostState>> {
        &self.members
    }

    fn node_mut(&mut self, id: u64) -> &mut RunningMember<P::Engine, MemberHostState> {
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
        if !self.members.contains_key(&id) {
            return;
        }
        let mut out = Vec::new();
        if !matches!(input, Input::Received { .. }) {
            self.log_line(format!("{id} <- {input:?}"));
        }
        let now = self.now;
        self.node_mut(id).engine.handle(now, input, &mut out);
        self.perform_outputs(id, out);
        self.check_invariants(id);
    }

    fn run_until_idle(&mut self) {
        for _ in 0..Self::STEPS_MAX {
            let ids: Vec<u64> = self.members.keys().copied().collect();
            let mut moved = false;
            for id in ids {
                if self.is_writing(id) {
                    self.sync_disk(id, usize::MAX);
                    moved = true;
                }
            }
            for (conn, side) in self.net.deliverable_sides() {
                moved |= self.deliver_packet(conn, side);
            }
            if !moved {
                return;
            }
        }
        panic!("the members never become idle");
    }

    fn describe_engine(engine: &P::Engine) -> String {
        P::describe(engine)
    }
}

impl<P: ClusterProtocol> Drop for Cluster<P> {
    /// Prints the last events if the test fails.
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.log.iter().for_each(|line| eprintln!("{line}"));
        }
    }
}

const LINES_KEPT: usize = 300;
