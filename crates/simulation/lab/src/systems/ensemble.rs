//! An ensemble of complete servers that run one of the four engines, with production clients.

mod clients;
mod commands;
mod storage;
mod znodes;

use super::{
    CommandError, ROUND_TRIP, SettingValues, SimulatedSystem, SystemDefinition, define_setting,
};
use crate::api::{SystemSetting, SystemSummary};
use crate::command::ResolvedCommand;
use crate::limits::ZNODES_MAX;
use crate::recorder::{self, SharedRecorder};
use crate::recording::CommandDefinition;
use crate::verdicts::Invariant;
use base::{NodeId, Time};
use broadcast::EngineKind;
use clients::TrackedClient;
use protocol_sim::engines::InitialMembership;
use sim::sandbox::{Sandbox, SandboxLayout};
use sim_kit::{Command, Violation};
use storage::ExternalStorageModel;

/// By this time every engine has a leader or a ring, and the clients have sessions.
pub(super) const READY_TIME_MICROS: u64 = 3_000_000;

const SIZE: SystemSetting = define_setting("size", "Voters", [3, 3, 7]);
const OBSERVERS: SystemSetting = define_setting("observers", "Observers", [0, 0, 2]);
const SPARES: SystemSetting = define_setting("spares", "Spare servers", [0, 0, 2]);
const CLIENTS: SystemSetting = define_setting("clients", "Clients", [1, 2, 3]);
const STORAGE: SystemSetting = define_setting("storage", "External storage", [0, 0, 1]);
const RECENT_ENTRIES: SystemSetting =
    define_setting("recent", "Entries kept for catching up", [1, 500, 500]);
const SETTINGS: &[SystemSetting] = &[SIZE, OBSERVERS, SPARES, CLIENTS, STORAGE, RECENT_ENTRIES];

pub(super) const ZAB: SystemDefinition = SystemDefinition {
    summary: SystemSummary {
        id: "zab",
        title: "ZAB",
        about: "ZooKeeper's protocol: a leader synchronizes its followers, and then broadcasts.",
        family: "ensemble",
        is_model: false,
        settings: &[
            SIZE,
            OBSERVERS,
            SPARES,
            CLIENTS,
            STORAGE,
            RECENT_ENTRIES,
            define_setting("weight", "Weight of server 1", [1, 1, 7]),
        ],
        commands: &["3001000 write A 1"],
        until: 8_000_000,
    },
    origin: Time::from_millis(1_000),
    ready: READY_TIME_MICROS,
    round_trip: ROUND_TRIP,
    invariants: &[
        Invariant {
            name: "one order",
            about: "All servers apply the same transactions in the same order, with the same result.",
            rules: &["order.a", "order.b", "order.c", "order.u", "digest"],
        },
        Invariant {
            name: "no lost commit",
            about: "A new leader has every transaction that any server has applied.",
            rules: &["order.lost"],
        },
        Invariant {
            name: "durable before visible",
            about: "A transaction is applied only once the disks of a quorum have it.",
            rules: &["quorum", "gate", "durability", "epoch"],
        },
        Invariant {
            name: "sessions",
            about: "A leader expires a session only after its timeout without contact with the client.",
            rules: &["session"],
        },
    ],
    replicated_fields: &["x", "instances", "epoch", "term", "promised", "members", "voters"],
    start: |settings, seed, recorder| start(EngineKind::Zab, settings, seed, recorder),
};

pub(super) const RAFT: SystemDefinition = SystemDefinition {
    summary: SystemSummary {
        id: "raft",
        title: "Raft",
        about: "A leader for each term, elected after a random timeout, replicates its log.",
        settings: &[
            SIZE,
            OBSERVERS,
            SPARES,
            CLIENTS,
            STORAGE,
            RECENT_ENTRIES,
            define_setting("single", "One entry per message (1 is yes)", [0, 0, 1]),
        ],
        ..ZAB.summary
    },
    start: |settings, seed, recorder| start(EngineKind::Raft, settings, seed, recorder),
    ..ZAB
};

pub(super) const PAXOS: SystemDefinition = SystemDefinition {
    summary: SystemSummary {
        id: "multi-paxos",
        title: "Multi-Paxos",
        about: "One proposer prepares all slots at once, and then needs one phase for each write.",
        settings: SETTINGS,
        ..ZAB.summary
    },
    start: |settings, seed, recorder| start(EngineKind::Paxos, settings, seed, recorder),
    ..ZAB
};

pub(super) const TOTEM: SystemDefinition = SystemDefinition {
    summary: SystemSummary {
        id: "totem",
        title: "Totem",
        about: "No leader: a token circles a ring, and its holder may broadcast.",
        settings: SETTINGS,
        ..ZAB.summary
    },
    start: |settings, seed, recorder| start(EngineKind::Totem, settings, seed, recorder),
    ..ZAB
};

/// The sandbox, and what the laboratory knows about its clients. The recording lists the servers
/// first, and then the clients.
struct EnsembleSystem {
    sandbox: Sandbox,
    recorder: SharedRecorder,
    now: Time,
    servers: usize,
    clients: Vec<TrackedClient>,
    /// The clients start only once the ensemble is serving. Earlier attempts to connect would fail
    /// and make them back off.
    has_started_clients: bool,
    storage: Option<ExternalStorageModel>,
}

fn start(
    engine: EngineKind,
    settings: &SettingValues,
    seed: u64,
    recorder: &SharedRecorder,
) -> Result<Box<dyn SimulatedSystem>, String> {
    let (size, observers, spares) = (settings["size"], settings["observers"], settings["spares"]);
    let mut membership = InitialMembership::with_voters(size);
    membership.observers = (size + 1..=size + observers).map(NodeId).collect();
    if let Some(weight) = settings.get("weight").filter(|weight| **weight > 1) {
        membership.groups = vec![
            membership.voters.iter().map(|it| (*it, if it.0 == 1 { *weight } else { 1 })).collect(),
        ];
    }
    let (clients, recent_entries) = (settings["clients"] as usize, settings["recent"] as usize);
    let sends_single_entries = settings.get("single") == Some(&1);
    let layout = SandboxLayout {
        engine,
        setup: membership,
        spares,
        clients,
        recent_entries,
        sends_single_entries,
    };
    recorder.borrow_mut().engine = Some(engine);
    let mut sandbox = Sandbox::new(&layout, seed, recorder::recording_trace(recorder));
    let (now, servers) = (sandbox.servers().now(), sandbox.servers().size());
    let storage = (settings["storage"] > 0)
        .then(|| ExternalStorageModel::new(now, servers + clients, recorder));
    let (recorder, clients) =
        (recorder.clone(), (0..clients).map(|_| TrackedClient::default()).collect());
    Ok(Box::new(EnsembleSystem {
        sandbox,
        recorder,
        now,
        servers,
        clients,
        has_started_clients: false,
        storage,
    }))
}

impl SimulatedSystem for EnsembleSystem {
    fn now(&self) -> Time {
        self.now
    }

    fn step(&mut self, until: Time) -> Result<bool, Violation> {
        let due = self
            .storage
            .as_ref()
            .and_then(ExternalStorageModel::next_deadline)
            .filter(|due| *due <= until);
        let has_stepped = self.sandbox.servers().step(due.unwrap_or(until));
        self.now = self.sandbox.servers().now();
        if !has_stepped? {
            self.storage.iter_mut().for_each(|storage| storage.step(self.now));
            return Ok(due.is_some());
        }
        if !self.has_started_clients && self.sandbox.all_serve() {
            self.has_started_clients = true;
            (0..self.clients.len()).for_each(|client| self.sandbox.start_client(client));
        }
        for (client, learned) in self.sandbox.take_client_events() {
            self.handle_client_event(client, learned)?;
        }
        if let Some(znodes) = self.sandbox.changed_znodes(ZNODES_MAX) {
            self.recorder.borrow_mut().record_znodes(self.now, znodes::describe(&znodes));
        }
        Ok(true)
    }

    fn apply(&mut self, command: Command) -> Result<bool, Violation> {
        if let Command::Start { member } = command {
            self.sandbox.enable_spare(member);
        }
        self.sandbox.servers().apply(command)
    }

    fn supported_commands(&self) -> Vec<CommandDefinition> {
        commands::client_commands(self.storage.is_some())
    }

    fn execute_custom_command(&mut self, command: &ResolvedCommand) -> Result<bool, CommandError> {
        let client = |member: &usize| member.checked_sub(self.servers);
        let server = command.members.iter().copied().find(|member| *member < self.servers);
        let Some(client) = command.members.iter().find_map(client) else { return Ok(false) };
        self.perform_client_command(client, server, command)?;
        Ok(true)
    }

    fn can_write_at(&self, server: usize) -> Option<bool> {
        Some(self.sandbox.can_write_at(server))
    }
}
