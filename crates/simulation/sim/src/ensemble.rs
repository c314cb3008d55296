//! Draws the parameters of an ensemble from a seed, and derives each member's settings from them.

mod engine;

pub(crate) use engine::token_timeout;

use crate::faults;
use crate::options::Options;
use crate::reconfigure::operator_id;
use base::{NodeId, Rng, Time};
use broadcast::{BootstrapPolicy, EngineKind, LogFormat, OrderingMode};
use keeper::LocalSessionMode;
use node::{EngineConfig, RecentEntryLimits};
use protocol_sim::engines::{InitialMembership, draw_limits, initial_membership};
use sim_kit::Fault;
use sim_kit::checker::Configuration;
use sim_kit::distributions::log_uniform;
use sim_kit::fault_schedule::{self, ScheduledFault};
use sim_kit::net::{DatagramFaultRates, Net, NetConfig};
use std::time::Duration;
use wire::quorum::Membership;
use zab::ZabLimits;

/// The parameters of an ensemble.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EnsembleOptions {
    /// The initial members and their roles.
    pub setup: InitialMembership,
    /// The engine's timeouts and size limits.
    pub limits: ZabLimits,
    /// The engine that orders transactions.
    pub engine: Engine,
    /// The planned faults, sorted by time.
    pub scheduled_faults: Vec<ScheduledFault>,
    /// The mean one-way latency between members.
    pub latency: Duration,
    /// The percentage of reads that return only part of the data that has arrived.
    pub partial_read_percent: u64,
    /// The chunk size of a state transfer, in bytes.
    pub transfer_chunk_size: usize,
    /// Whether state transfers outlast every timeout, until the faults end.
    pub has_slow_transfers: bool,
    /// Whether only a quorum is healed at the end of a run.
    pub heals_only_quorum: bool,
    /// See [`NetConfig::has_proxies`].
    pub has_proxies: bool,
    /// Nodes that may join later, each with an empty disk. The flag is true for a voter and false
    /// for an observer.
    pub joiners: Vec<(NodeId, bool)>,
    /// Whether reconfiguration is enabled.
    pub reconfig: bool,
    /// Whether new sessions are local, that is, known to only one member.
    pub local_sessions: LocalSessionMode,
    /// How long a member must be without a quorum before it becomes read-only; `None` disables
    /// read-only mode.
    pub read_only_after: Option<Duration>,
    /// The percentage of clients that request linearizable reads.
    pub linearizable_percent: u64,
    /// Whether observers keep no log and fetch the whole state on every start.
    pub has_logless_observers: bool,
    /// The UDP settings; `None` if members use only TCP.
    pub udp: Option<UdpOptions>,
    /// Whether the operator ignores the runbook.
    pub has_random_operator: bool,
    /// `quorate.bootstrap` in the initial files.
    pub bootstrap: BootstrapPolicy,
    /// Whether the operator restores a backup while the clients run.
    pub has_restores: bool,
    /// With Paxos, the member that has a higher priority than the others.
    pub preferred_leader: Option<NodeId>,
}

/// How the members of a ring use UDP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UdpOptions {
    /// Whether packets are sent to a multicast group.
    pub uses_multicast: bool,
    /// One member that does not use UDP, as happens while a rolling restart changes the transport.
    pub tcp_only_member: Option<NodeId>,
    /// The faults that affect datagrams until the network heals.
    pub faults: DatagramFaultRates,
}

impl UdpOptions {
    fn draw(rng: &mut Rng) -> UdpOptions {
        let [lost, doubled, late] = [(); 3].map(|()| *rng.pick(&[0, 2, 10, 50]));
        UdpOptions {
            uses_multicast: rng.one_in(2),
            tcp_only_member: rng.one_in(4).then(|| NodeId(rng.between(1, 3))),
            faults: DatagramFaultRates { lost, doubled, late },
        }
    }
}

/// The engine of a simulated ensemble.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Engine {
    /// ZooKeeper's atomic broadcast.
    Zab,
    /// Raft, with its timeouts and size limits.
    Raft(raft::ReplicationLimits),
    /// Paxos, with its timeouts and size limits.
    Paxos(paxos::ReplicationLimits),
    /// Totem, with its timeouts and size limits.
    Totem(paxos::ReplicationLimits),
    /// An engine that is not part of the product.
    Other(TestEngine),
}

/// An engine defined by a test, to show that members can run on any engine.
#[derive(Clone, Copy, Debug)]
pub struct TestEngine {
    /// The name of the engine in messages.
    pub name: &'static str,
    /// Where the engine stores its entries: in ZooKeeper's logs or in a journal.
    pub store: LogFormat,
    /// Whether the engine orders transactions or requests.
    pub order: OrderingMode,
    /// Builds one member's engine configuration from the membership.
    pub config: fn(NodeId, &Membership) -> EngineConfig,
}

impl PartialEq for TestEngine {
    fn eq(&self, other: &TestEngine) -> bool {
        self.name == other.name
    }
}

impl Eq for TestEngine {}

impl Engine {
    fn store(&self) -> LogFormat {
        match self {
            Engine::Zab => EngineKind::Zab.capabilities().store,
            Engine::Raft(_) => EngineKind::Raft.capabilities().store,
            Engine::Paxos(_) => EngineKind::Paxos.capabilities().store,
            Engine::Totem(_) => EngineKind::Totem.capabilities().store,
            Engine::Other(other) => other.store,
        }
    }
}

impl EnsembleOptions {
    /// Draws three to five voters, and sometimes observers.
    fn draw(rng: &mut Rng) -> (EnsembleOptions, Duration) {
        let voters = *rng.pick(&[3, 3, 3, 4, 5, 5]);
        let observers = *rng.pick(&[0, 0, 0, 1, 2]);
        let first = voters + observers + 1;
        let observers = (voters + 1..first).map(NodeId).collect();
        let membership = InitialMembership { observers, ..InitialMembership::with_voters(voters) };
        let tick = Duration::from_millis(*rng.pick(&[40, 100, 100, 400]));
        let limits = draw_limits(tick, rng);
        let unit = limits.sync_time().as_nanos() as u64;
        let duration = unit * rng.between(8, 25);
        let scheduled_faults = fault_schedule::draw(rng, &faults::ENSEMBLE_FAULTS, unit, duration);
        let changes = scheduled_faults.iter().any(|fault| fault.fault == Fault::Reconfigure);
        let others = if changes { rng.between(0, 2) } else { 0 };
        let joiners = (first..first + others).map(|id| (NodeId(id), rng.one_in(2))).collect();
        let ensemble = EnsembleOptions {
            local_sessions: LocalSessionMode::Off,
            read_only_after: None,
            linearizable_percent: 0,
            has_logless_observers: false,
            udp: None,
            preferred_leader: None,
            has_random_operator: false,
            bootstrap: BootstrapPolicy::default(),
            has_restores: false,
            joiners,
            reconfig: changes || rng.one_in(8),
            setup: membership,
            limits,
            engine: Engine::Zab,
            scheduled_faults,
            latency: Duration::from_nanos(log_uniform(rng, 20_000, unit / 40)),
            partial_read_percent: *rng.pick(&[0, 5, 50]),
            transfer_chunk_size: *rng.pick(&[1, 200, 5000]),
            heals_only_quorum: rng.percent(30),
            has_slow_transfers: rng.clone().fork().one_in(6),
            has_proxies: rng.clone().fork().fork().one_in(4),
        };
        (ensemble, Duration::from_nanos(duration))
    }

    /// Plans these faults too, for a run of this duration. Each recurs at a mean interval that is
    /// proportional to `unit`, in ns.
    pub(crate) fn add_scheduled_faults(
        &mut self,
        rng: &mut Rng,
        faults: &[Fault],
        unit: u64,
        duration: Duration,
    ) {
        self.scheduled_faults.extend(fault_schedule::draw(
            rng,
            faults,
            unit,
            duration.as_nanos() as u64,
        ));
        self.scheduled_faults.sort_by_key(|fault| fault.at);
    }

    /// Plans membership changes that the operator makes by editing the configuration files. Only
    /// some of the ensembles without `reconfigEnabled` get such changes.
    fn plan_membership_edits(&mut self, rng: &Rng, duration: Duration) {
        let rng = &mut rng.clone().fork().fork();
        if self.reconfig || !rng.one_in(2) {
            return;
        }
        let first = self.setup.members().len() as u64 + 1;
        self.setup.spares = (first..first + rng.between(0, 2)).map(NodeId).collect();
        // Many of these edits are skipped because a member is down at the time.
        for _ in 0..rng.between(2, 12) {
            let at = Time(rng.below(duration.as_nanos() as u64));
            self.scheduled_faults.push(ScheduledFault {
                at,
                fault: Fault::EditMembers,
                seed: rng.next_u64(),
            });
        }
        self.scheduled_faults.sort_by_key(|scheduled_fault| scheduled_fault.at);
        self.heals_only_quorum = false; // new members become voters only when all of them are running
    }

    /// Draws the session and read modes. They are varied with both ZAB and Totem, because the
    /// service has separate code for engines that order transactions (ZAB) and engines that order
    /// requests (Totem).
    fn draw_session_and_read_modes(&mut self, rng: &mut Rng) {
        let unit = self.limits.sync_time().as_nanos() as u64;
        self.local_sessions = match rng.below(7) {
            0 => LocalSessionMode::Fixed,
            1 | 2 => LocalSessionMode::Upgradable,
            _ => LocalSessionMode::Off,
        };
        let reads_alone = rng.percent(30);
        let after = Duration::from_nanos(log_uniform(rng, unit / 10, unit * 2));
        self.read_only_after = reads_alone.then_some(after);
        self.linearizable_percent = *rng.pick(&[0, 40, 100]);
        // Diskless observers are not combined with reconfiguration, because an observer that
        // becomes a voter would have to restart with a disk. `has_logless_observers` is derived
        // from earlier draws, because drawing a new random number would change the run of every
        // seed.
        self.has_logless_observers =
            self.engine == Engine::Zab && !self.reconfig && self.transfer_chunk_size == 200;
    }

    /// All nodes that may ever be members: the initial ones, voters first, then the ones that may
    /// join.
    #[must_use]
    pub fn all_nodes(&self) -> Vec<NodeId> {
        let joiners = self.joiners.iter().map(|(node, _)| *node);
        self.setup.all_nodes().into_iter().chain(joiners).collect()
    }

    /// The server lines in the configuration file of `node`. They list the members of `setup`. A
    /// node that may join later also has a line for itself.
    pub(crate) fn configured_membership(
        &self,
        setup: &InitialMembership,
        node: NodeId,
    ) -> Membership {
        let mut setup = setup.clone();
        let joiner = self.joiners.iter().find(|(joiner, _)| *joiner == node);
        if let Some((_, votes)) = joiner {
            let role = if *votes { &mut setup.voters } else { &mut setup.observers };
            role.push(node);
        }
        initial_membership(&setup)
    }

    /// The initial configuration as a member knows it, in the form that `checker` uses.
    pub(crate) fn initial_configuration(&self, node: NodeId) -> Option<Configuration> {
        Configuration::parse(&self.configured_membership(&self.setup, node).to_string())
    }
}

impl Options {
    /// The planned faults.
    #[must_use]
    pub fn scheduled_faults(&self) -> &[ScheduledFault] {
        self.ensemble.as_ref().map_or(&[], |ensemble| &ensemble.scheduled_faults)
    }

    /// Draws the options of an ensemble whose disks are wiped and corrupted, while a quorum
    /// stays intact.
    pub(crate) fn draw_with_disk_damage(engine: EngineKind, rng: &mut Rng) -> Options {
        let mut options = Options::draw_for_engine(engine, rng);
        if let Some(ensemble) = &mut options.ensemble {
            let unit = ensemble.limits.sync_time().as_nanos() as u64;
            ensemble.add_scheduled_faults(rng, &faults::DISK_DAMAGE_FAULTS, unit, options.duration);
        }
        options
    }

    /// Draws the options of an ensemble over this engine.
    pub(crate) fn draw_for_engine(engine: EngineKind, rng: &mut Rng) -> Options {
        let (mut ensemble, duration) = EnsembleOptions::draw(rng);
        let (tick, unit) = (ensemble.limits.tick, ensemble.limits.sync_time().as_nanos() as u64);
        // These faults are long-lasting, so they are drawn less often than the others.
        ensemble.add_scheduled_faults(
            &mut rng.clone().fork(),
            &faults::OPERATIONAL_FAULTS,
            unit * 3,
            duration,
        );
        ensemble.plan_membership_edits(rng, duration);
        let alone = Options::draw(rng);
        let clients = rng.between(2, 6) as u32;
        let think = Duration::from_nanos(log_uniform(rng, unit / 50, unit / 4));
        let window = log_uniform(rng, 1, 8) as u32;
        ensemble.engine = match engine {
            EngineKind::Zab => Engine::Zab,
            EngineKind::Raft => Engine::Raft(draw_raft_paxos_limits(tick, rng)),
            EngineKind::Paxos => Engine::Paxos(draw_raft_paxos_limits(tick, rng)),
            EngineKind::Totem => Engine::Totem(draw_raft_paxos_limits(tick, rng)),
        };
        let has_udp = engine.capabilities().has_datagrams && rng.one_in(2);
        ensemble.udp = has_udp.then(|| UdpOptions::draw(rng));
        if engine == EngineKind::Zab || engine.capabilities().order == OrderingMode::Requests {
            ensemble.draw_session_and_read_modes(rng);
        }
        let ensemble = Some(ensemble);
        Options { faults: Vec::new(), duration, clients, think, window, tick, ensemble, ..alone }
    }

    /// Whether the engine stores its entries in a journal, which identifies each by period and
    /// index.
    pub(crate) fn has_journal(&self) -> bool {
        let engine = self.ensemble.as_ref().map(|ensemble| &ensemble.engine);
        engine.is_some_and(|engine| engine.store() == LogFormat::Journal)
    }

    /// Whether the engine orders requests, so that every member computes the transactions itself.
    pub(crate) fn orders_requests(&self) -> bool {
        let engine = self.ensemble.as_ref().map(|ensemble| &ensemble.engine);
        matches!(
            engine,
            Some(
                Engine::Totem(_) | Engine::Other(TestEngine { order: OrderingMode::Requests, .. })
            )
        )
    }

    pub(crate) fn is_totem(&self) -> bool {
        self.ensemble.as_ref().is_some_and(|ensemble| matches!(ensemble.engine, Engine::Totem(_)))
    }

    /// Whether members vote slot by slot, so that the entry in a slot can be replaced.
    pub(crate) fn votes_by_slot(&self) -> bool {
        self.ensemble.as_ref().is_some_and(|ensemble| matches!(ensemble.engine, Engine::Paxos(_)))
    }

    /// The settings of a member's service.
    pub(crate) fn keeper_config(&self, node: NodeId) -> keeper::Config {
        let mut config = keeper::Config::standalone();
        config.tick = self.tick;
        config.session_timeout_min = self.tick * 2;
        config.session_timeout_max = self.tick * 20;
        config.owners.extended_types = self.ttl_nodes;
        config.reaper.interval = self.tick * 3;
        if let Some(ensemble) = &self.ensemble {
            config.alone = false;
            config.local_sessions = ensemble.local_sessions;
            config.read_only_after = ensemble.read_only_after;
            config.reconfig_enabled = self.is_reconfig_enabled();
            config.auth.super_digest = Some(operator_id());
            config.server_id = node.0 as u8;
        }
        config
    }

    /// Whether this member is an observer that keeps no log.
    pub(crate) fn is_logless_observer(&self, node: NodeId) -> bool {
        let ensemble = self.ensemble.as_ref().filter(|ensemble| ensemble.has_logless_observers);
        ensemble.is_some_and(|ensemble| ensemble.setup.observers.contains(&node))
    }

    /// The initial configuration of the ensemble in the form that `checker` uses; `None` for a
    /// standalone server.
    pub(crate) fn initial_configuration(&self) -> Option<Configuration> {
        Configuration::parse(&initial_membership(&self.ensemble.as_ref()?.setup).to_string())
    }

    /// Whether new sessions are local, that is, known to only one member.
    pub(crate) fn local_sessions(&self) -> LocalSessionMode {
        self.ensemble.as_ref().map_or(LocalSessionMode::Off, |ensemble| ensemble.local_sessions)
    }

    /// Whether reconfiguration is enabled.
    pub(crate) fn is_reconfig_enabled(&self) -> bool {
        self.ensemble.as_ref().is_some_and(|ensemble| ensemble.reconfig)
    }

    /// How much of its log a member keeps in memory to synchronize other members.
    pub(crate) fn recent_log_limits(&self) -> RecentEntryLimits {
        match &self.ensemble {
            None => RecentEntryLimits::NONE,
            Some(EnsembleOptions { limits, .. }) => {
                RecentEntryLimits { entries: limits.recent_entries, bytes: limits.recent_bytes }
            }
        }
    }

    /// The network's latency, timeout and fragmentation settings.
    pub(crate) fn net_config(&self) -> NetConfig {
        let Some(ensemble) = &self.ensemble else { return NetConfig::default() };
        NetConfig {
            latency: ensemble.latency,
            loss_detection_time: ensemble.limits.sync_time(),
            partial_read_percent: ensemble.partial_read_percent,
            has_proxies: ensemble.has_proxies,
        }
    }

    /// Creates the network for this number of members.
    pub(crate) fn build_net(&self, members: usize) -> Net {
        let mut net = Net::new(members, self.net_config());
        if let Some(EnsembleOptions { udp: Some(udp), .. }) = &self.ensemble {
            net.datagram_faults = udp.faults;
        }
        net
    }

    /// The longest time that a leader may take to detect a silent follower.
    pub(crate) fn failure_detection_max(&self) -> Duration {
        match self.ensemble.as_ref().map(|ensemble| (&ensemble.engine, &ensemble.limits)) {
            Some((Engine::Zab, limits)) => (limits.init_time() + limits.sync_time()) * 2,
            Some((Engine::Raft(limits) | Engine::Paxos(limits), _)) => limits.election_timeout * 4,
            Some((Engine::Totem(limits), _)) => limits.election_timeout * 20,
            Some((Engine::Other(_), _)) | None => Duration::MAX,
        }
    }

    /// The longest time from the end of the faults until all clients must be served.
    pub(crate) fn convergence_time_max(&self) -> Duration {
        let alone = Duration::from_secs(60);
        let members = self.ensemble.as_ref();
        let timeout = |ensemble: &EnsembleOptions| match &ensemble.engine {
            Engine::Raft(limits) | Engine::Paxos(limits) | Engine::Totem(limits) => {
                limits.election_timeout * 100
            }
            Engine::Zab | Engine::Other(_) => {
                protocol_sim::engines::zab_convergence_time_max(&ensemble.limits)
            }
        };
        members.map_or(alone, |ensemble| timeout(ensemble) + alone)
    }
}

/// Draws the timeouts and size limits of Raft or Paxos. `tick` is the session tick.
fn draw_raft_paxos_limits(tick: Duration, rng: &mut Rng) -> raft::ReplicationLimits {
    let election_timeout = tick * *rng.pick(&[2, 4, 10]);
    raft::ReplicationLimits {
        election_timeout,
        // Heartbeats report which sessions are active, so they must be frequent.
        heartbeat: (election_timeout / *rng.pick(&[4, 10])).min(tick / 2),
        connect_retry: election_timeout / 10,
        opening: election_timeout * 4,
        snapshot_timeout: election_timeout * 10,
        append_size_max: *rng.pick(&[300, 5000, 1 << 20]),
        inflight_max: *rng.pick(&[3, 256]),
        recent_entries: *rng.pick(&[1, 20, 500]),
        ..raft::ReplicationLimits::default()
    }
}
