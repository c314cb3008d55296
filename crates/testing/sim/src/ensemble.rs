//! The parameters of an ensemble that a seed draws, and the settings of each member that follow
//! from them.

mod engine;

use crate::options::Options;
use crate::reconfigure::operator_id;
use base::{NodeId, Rng, Time};
use broadcast::{EngineKind, Order, Store};
use checker::Configuration;
use keeper::LocalSessions;
use node::{EngineConfig, RecentLimits};
use protocol_sim::engines::{Setup, draw_limits, membership};
use sim_kit::Fault;
use sim_kit::chance::log_uniform;
use sim_kit::net::{DatagramFaults, Manners, Net};
use sim_kit::strikes::{self, Strike};
use std::time::Duration;
use wire::quorum::Membership;
use zab::Limits;

/// The parameters of an ensemble.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ensemble {
    /// The members and their roles at the beginning.
    pub setup: Setup,
    /// The times and sizes of the engine.
    pub limits: Limits,
    /// The engine that puts the transactions into one order.
    pub engine: Engine,
    /// The planned faults, by time.
    pub strikes: Vec<Strike>,
    /// The mean time from one member to another.
    pub latency: Duration,
    /// How often only a part of what has arrived is read at once, in percent.
    pub cuts: u64,
    /// The size in bytes of the pieces in which a member sends a state to another.
    pub piece: usize,
    /// Whether the faults end only for a quorum at the end of a run.
    pub core_only: bool,
    /// Nodes that may join later, each with an empty disk. The flag says whether it joins as a
    /// voter, and not as an observer.
    pub joiners: Vec<(NodeId, bool)>,
    /// Whether the members can change.
    pub reconfig: bool,
    /// Whether a new session is local, which means known to one member only.
    pub local_sessions: LocalSessions,
    /// After how long without a quorum a member serves reads; `None` for never.
    pub read_only_after: Option<Duration>,
    /// The percentage of clients that ask for linearizable reads.
    pub linearizable: u64,
    /// Whether observers keep no log, and fetch the whole state at each start.
    pub observers_forget: bool,
    /// `None` if members use connections only.
    pub udp: Option<Udp>,
    /// Over Paxos, the member that has a higher priority than the others.
    pub preferred: Option<NodeId>,
}

/// How the members of a ring use UDP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Udp {
    /// Whether a packet goes to all at once.
    pub has_group: bool,
    /// A member without UDP, as while an operator changes the transport.
    pub except: Option<NodeId>,
    /// What happens to datagrams until the faults end.
    pub faults: DatagramFaults,
}

impl Udp {
    fn draw(rng: &mut Rng) -> Udp {
        let [lost, doubled, late] = [(); 3].map(|()| *rng.pick(&[0, 2, 10, 50]));
        Udp {
            has_group: rng.one_in(2),
            except: rng.one_in(4).then(|| NodeId(rng.between(1, 3))),
            faults: DatagramFaults { lost, doubled, late },
        }
    }
}

/// The engine of a simulated ensemble.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Engine {
    /// ZooKeeper's atomic broadcast.
    Zab,
    /// Raft, with its times and sizes.
    Raft(raft::Limits),
    /// Paxos, with its times and sizes.
    Paxos(paxos::Limits),
    /// Totem, with its times and sizes.
    Totem(paxos::Limits),
    /// An engine that is no part of the product.
    Other(OtherEngine),
}

/// An engine that a test defines, to show that members run over any.
#[derive(Clone, Copy, Debug)]
pub struct OtherEngine {
    /// The name of the engine in messages.
    pub name: &'static str,
    /// Where the engine keeps its entries: in ZooKeeper's logs, or in a journal.
    pub store: Store,
    /// What it puts into its order.
    pub order: Order,
    /// Makes the configuration of one member out of all members.
    pub config: fn(NodeId, &Membership) -> EngineConfig,
}

impl PartialEq for OtherEngine {
    fn eq(&self, other: &OtherEngine) -> bool {
        self.name == other.name
    }
}

impl Eq for OtherEngine {}

impl Engine {
    fn store(&self) -> Store {
        match self {
            Engine::Zab => EngineKind::Zab.capabilities().store,
            Engine::Raft(_) => EngineKind::Raft.capabilities().store,
            Engine::Paxos(_) => EngineKind::Paxos.capabilities().store,
            Engine::Totem(_) => EngineKind::Totem.capabilities().store,
            Engine::Other(other) => other.store,
        }
    }
}

impl Ensemble {
    /// Draws three to five voters, and sometimes observers.
    fn draw(rng: &mut Rng) -> (Ensemble, Duration) {
        let voters = *rng.pick(&[3, 3, 3, 4, 5, 5]);
        let observers = *rng.pick(&[0, 0, 0, 1, 2]);
        let nodes = |from: u64, count: u64| (from..from + count).map(NodeId).collect();
        let setup = Setup {
            voters: nodes(1, voters),
            observers: nodes(voters + 1, observers),
            groups: Vec::new(),
            spares: Vec::new(),
            changes: false,
        };
        let tick = Duration::from_millis(*rng.pick(&[40, 100, 100, 400]));
        let limits = draw_limits(tick, rng);
        let unit = limits.sync_time().as_nanos() as u64;
        let duration = unit * rng.between(8, 25);
        let strikes = strikes::draw(rng, &crate::faults::ENSEMBLE, unit, duration);
        let changes = strikes.iter().any(|strike| strike.fault == Fault::Reconfigure);
        let others = if changes { rng.between(0, 2) } else { 0 };
        let first = voters + observers + 1;
        let joiners = (first..first + others).map(|id| (NodeId(id), rng.one_in(2))).collect();
        let ensemble = Ensemble {
            local_sessions: LocalSessions::Off,
            read_only_after: None,
            linearizable: 0,
            observers_forget: false,
            udp: None,
            preferred: None,
            joiners,
            reconfig: changes || rng.one_in(8),
            setup,
            limits,
            engine: Engine::Zab,
            strikes,
            latency: Duration::from_nanos(log_uniform(rng, 20_000, unit / 40)),
            cuts: *rng.pick(&[0, 5, 50]),
            piece: *rng.pick(&[1, 200, 5000]),
            core_only: rng.percent(30),
        };
        (ensemble, Duration::from_nanos(duration))
    }

    /// Adds faults that damage disks, or lose them.
    fn draw_damage(&mut self, rng: &mut Rng, duration: Duration) {
        let unit = self.limits.sync_time().as_nanos() as u64;
        let duration = duration.as_nanos() as u64;
        self.strikes.extend(strikes::draw(rng, &crate::faults::DISKS, unit, duration));
        self.strikes.sort_by_key(|strike| strike.at);
    }

    /// Adds the faults of [`crate::faults::OPERATIONS`]. They last, so they are rarer than the others.
    fn draw_operations(&mut self, rng: &Rng, duration: Duration) {
        let unit = self.limits.sync_time().as_nanos() as u64 * 3;
        let (rng, duration) = (&mut rng.clone().fork(), duration.as_nanos() as u64);
        self.strikes.extend(strikes::draw(rng, &crate::faults::OPERATIONS, unit, duration));
        self.strikes.sort_by_key(|strike| strike.at);
    }

    /// Lets the operator of some ensembles without `reconfigEnabled` scale them by edited files.
    fn draw_scaling(&mut self, rng: &Rng, duration: Duration) {
        let rng = &mut rng.clone().fork().fork();
        if self.reconfig || !rng.one_in(2) {
            return;
        }
        let first = self.setup.members().len() as u64 + 1;
        self.setup.spares = (first..first + rng.between(0, 2)).map(NodeId).collect();
        // Many come while a member is down, and are left out.
        for _ in 0..rng.between(2, 12) {
            let at = Time(rng.below(duration.as_nanos() as u64));
            self.strikes.push(Strike { at, fault: Fault::EditMembers, seed: rng.next_u64() });
        }
        self.strikes.sort_by_key(|strike| strike.at);
        self.core_only = false; // new members get their votes only when all of them are running
    }

    /// Draws the kinds of sessions and reads. Ensembles over ZAB and Totem vary in them: the service
    /// has code of its own for each of the two kinds of order.
    fn draw_more(&mut self, rng: &mut Rng) {
        let unit = self.limits.sync_time().as_nanos() as u64;
        self.local_sessions = match rng.below(7) {
            0 => LocalSessions::Fixed,
            1 | 2 => LocalSessions::Upgradable,
            _ => LocalSessions::Off,
        };
        let reads_alone = rng.percent(30);
        let after = Duration::from_nanos(log_uniform(rng, unit / 10, unit * 2));
        self.read_only_after = reads_alone.then_some(after);
        self.linearizable = *rng.pick(&[0, 40, 100]);
        // An observer that becomes a voter would have to start again with a disk. This follows from
        // other draws, so that the runs of all other seeds stay as they were.
        self.observers_forget = self.engine == Engine::Zab && !self.reconfig && self.piece == 200;
    }

    /// All nodes that may ever be members: those at the beginning, voters first, then those that
    /// may join.
    #[must_use]
    pub fn everyone(&self) -> Vec<NodeId> {
        let joiners = self.joiners.iter().map(|(node, _)| *node);
        self.setup.everybody().into_iter().chain(joiners).collect()
    }

    /// The server lines of a member when the files list `setup`. A node that may join has a line for
    /// itself as well.
    pub(crate) fn file(&self, setup: &Setup, node: NodeId) -> Membership {
        let mut setup = setup.clone();
        let joiner = self.joiners.iter().find(|(joiner, _)| *joiner == node);
        if let Some((_, votes)) = joiner {
            let role = if *votes { &mut setup.voters } else { &mut setup.observers };
            role.push(node);
        }
        membership(&setup)
    }

    /// The first configuration as a member knows it, as a record of `check`.
    pub(crate) fn configuration(&self, node: NodeId) -> Option<Configuration> {
        Configuration::parse(&self.file(&self.setup, node).to_string())
    }
}

impl Options {
    /// The planned faults.
    #[must_use]
    pub fn strikes(&self) -> &[Strike] {
        self.ensemble.as_ref().map_or(&[], |ensemble| &ensemble.strikes)
    }

    /// Draws the options of an ensemble over ZAB.
    #[must_use]
    pub fn draw_ensemble(rng: &mut Rng) -> Options {
        let mut options = Options::draw_members(rng);
        if let Some(ensemble) = &mut options.ensemble {
            ensemble.draw_more(rng);
        }
        options
    }

    /// Draws the options of an ensemble over ZAB whose disks are lost and damaged, while a quorum
    /// keeps its own.
    #[must_use]
    pub fn draw_damaged(rng: &mut Rng) -> Options {
        let mut options = Options::draw_ensemble(rng);
        if let Some(ensemble) = &mut options.ensemble {
            ensemble.draw_damage(rng, options.duration);
        }
        options
    }

    /// Draws the options that do not depend on the engine.
    fn draw_members(rng: &mut Rng) -> Options {
        let (mut ensemble, duration) = Ensemble::draw(rng);
        ensemble.draw_operations(rng, duration);
        ensemble.draw_scaling(rng, duration);
        let alone = Options::draw(rng);
        let unit = ensemble.limits.sync_time().as_nanos() as u64;
        Options {
            faults: Vec::new(),
            duration,
            clients: rng.between(2, 6) as u32,
            think: Duration::from_nanos(log_uniform(rng, unit / 50, unit / 4)),
            window: log_uniform(rng, 1, 8) as u32,
            tick: ensemble.limits.tick,
            ensemble: Some(ensemble),
            ..alone
        }
    }

    /// Draws the options of an ensemble over this engine.
    #[must_use]
    pub fn draw_over(engine: EngineKind, rng: &mut Rng) -> Options {
        let choose = match engine {
            EngineKind::Zab => return Options::draw_ensemble(rng),
            EngineKind::Raft => Engine::Raft,
            EngineKind::Paxos => Engine::Paxos,
            EngineKind::Totem => Engine::Totem,
        };
        let mut options = Options::draw_members(rng);
        if let Some(ensemble) = &mut options.ensemble {
            ensemble.engine = choose(draw_limits_of_elected(ensemble.limits.tick, rng));
            let has_udp = engine.capabilities().has_datagrams && rng.one_in(2);
            ensemble.udp = has_udp.then(|| Udp::draw(rng));
            if engine.capabilities().order == Order::Requests {
                ensemble.draw_more(rng);
            }
        }
        options
    }

    /// Whether the engine keeps its entries in a journal, where each is known by its period and its
    /// index.
    pub(crate) fn has_journal(&self) -> bool {
        let engine = self.ensemble.as_ref().map(|ensemble| &ensemble.engine);
        engine.is_some_and(|engine| engine.store() == Store::Journal)
    }

    /// Whether the engine orders requests, so that every member works out their transactions.
    pub(crate) fn orders_requests(&self) -> bool {
        let engine = self.ensemble.as_ref().map(|ensemble| &ensemble.engine);
        matches!(
            engine,
            Some(Engine::Totem(_) | Engine::Other(OtherEngine { order: Order::Requests, .. }))
        )
    }

    pub(crate) fn is_totem(&self) -> bool {
        self.ensemble.as_ref().is_some_and(|ensemble| matches!(ensemble.engine, Engine::Totem(_)))
    }

    /// Whether members vote slot by slot, so that another entry can get into a slot.
    pub(crate) fn votes(&self) -> bool {
        self.ensemble.as_ref().is_some_and(|ensemble| matches!(ensemble.engine, Engine::Paxos(_)))
    }

    /// The settings of a member's service.
    pub(crate) fn keeper(&self, node: NodeId) -> keeper::Config {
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
            config.reconfig_enabled = self.reconfig();
            config.auth.super_digest = Some(operator_id());
            config.server_id = node.0 as u8;
        }
        config
    }

    /// Whether this member is an observer that keeps no log.
    pub(crate) fn forgets(&self, node: NodeId) -> bool {
        let ensemble = self.ensemble.as_ref().filter(|ensemble| ensemble.observers_forget);
        ensemble.is_some_and(|ensemble| ensemble.setup.observers.contains(&node))
    }

    /// The first configuration of the ensemble as a record of `check`; `None` for a server alone.
    pub(crate) fn configuration(&self) -> Option<Configuration> {
        Configuration::parse(&membership(&self.ensemble.as_ref()?.setup).to_string())
    }

    /// Whether a new session is local, which means known to one member only.
    pub(crate) fn local_sessions(&self) -> LocalSessions {
        self.ensemble.as_ref().map_or(LocalSessions::Off, |ensemble| ensemble.local_sessions)
    }

    /// Whether the members can change.
    pub(crate) fn reconfig(&self) -> bool {
        self.ensemble.as_ref().is_some_and(|ensemble| ensemble.reconfig)
    }

    /// How much of its log a member keeps in memory for others.
    pub(crate) fn recent(&self) -> RecentLimits {
        match &self.ensemble {
            None => RecentLimits::NONE,
            Some(Ensemble { limits, .. }) => {
                RecentLimits { entries: limits.recent_entries, bytes: limits.recent_bytes }
            }
        }
    }

    /// How slow the net is, and how it cuts the data.
    pub(crate) fn manners(&self) -> Manners {
        let (latency, patience, cuts) = match &self.ensemble {
            None => (Duration::ZERO, Duration::ZERO, 0),
            Some(ensemble) => (ensemble.latency, ensemble.limits.sync_time(), ensemble.cuts),
        };
        Manners { latency, patience, cuts }
    }

    /// The net between so many members.
    pub(crate) fn net(&self, members: usize) -> Net {
        let mut net = Net::new(members, self.manners());
        if let Some(Ensemble { udp: Some(udp), .. }) = &self.ensemble {
            net.datagram_faults = udp.faults;
        }
        net
    }

    /// How long a leader may take to notice that a follower is silent.
    pub(crate) fn notices_silence_within(&self) -> Duration {
        match self.ensemble.as_ref().map(|ensemble| (&ensemble.engine, &ensemble.limits)) {
            Some((Engine::Zab, limits)) => (limits.init_time() + limits.sync_time()) * 2,
            Some((Engine::Raft(limits) | Engine::Paxos(limits), _)) => limits.election_timeout * 4,
            Some((Engine::Totem(limits), _)) => limits.election_timeout * 20,
            Some((Engine::Other(_), _)) | None => Duration::MAX,
        }
    }

    /// How long it may take until all clients are served, once the faults have ended.
    pub(crate) fn settles_within(&self) -> Duration {
        let alone = Duration::from_secs(60);
        let members = self.ensemble.as_ref();
        let patience = |ensemble: &Ensemble| match &ensemble.engine {
            Engine::Raft(limits) | Engine::Paxos(limits) | Engine::Totem(limits) => {
                limits.election_timeout * 100
            }
            Engine::Zab | Engine::Other(_) => {
                protocol_sim::engines::settles_within(&ensemble.limits)
            }
        };
        members.map_or(alone, |ensemble| patience(ensemble) + alone)
    }
}

/// Draws times and sizes of Raft or Paxos. The tick is that of the sessions.
fn draw_limits_of_elected(tick: Duration, rng: &mut Rng) -> raft::Limits {
    let election_timeout = tick * *rng.pick(&[2, 4, 10]);
    raft::Limits {
        election_timeout,
        // Members report with their heartbeats which sessions are in use, so heartbeats must not be
        // rare.
        heartbeat: (election_timeout / *rng.pick(&[4, 10])).min(tick / 2),
        connect_retry: election_timeout / 10,
        opening: election_timeout * 4,
        snapshot_patience: election_timeout * 10,
        append_size_max: *rng.pick(&[300, 5000, 1 << 20]),
        inflight_max: *rng.pick(&[3, 256]),
        recent_entries: *rng.pick(&[1, 20, 500]),
        ..raft::Limits::default()
    }
}
