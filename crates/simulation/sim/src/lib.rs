//! Deterministic simulation of complete servers. One seed determines clocks, connections, disks,
//! faults and clients.
//!
//! [`run`] simulates one seed of a standalone server or an ensemble. In the first phase anything
//! may fail. Then all faults end, and every client must be served. The `checker` module verifies
//! all requests, replies, log entries and recoveries. [`Arguments`] is the command line of this
//! crate and of `protocol_sim`, which simulates the bare protocols in the same way.
//!
//! # Invariants
//!
//! - The simulation never reads the wall clock.
//! - The seed is the only source of randomness. The same seed with the same options gives the same
//!   run, byte for byte; compare [`Report::hash`] to verify this.

mod apps;
mod chaos;
mod checker_records;
mod client;
mod client_driver;
mod codec;
mod command;
mod commit_protocols;
mod connections;
mod convergence;
mod damage;
mod divergence;
mod ensemble;
mod ensemble_faults;
pub mod epochs;
mod events;
mod explore;
pub mod faults;
mod faulty_disk;
mod first_write;
mod gossip;
mod greedy;
mod history;
mod lifecycle;
pub mod logged_history;
mod machine;
mod manual;
mod member_change;
mod member_ids;
mod operational_faults;
mod options;
mod outages;
mod past_states;
mod peers;
pub mod programs;
mod provisional;
mod random_operator;
mod reconfigure;
mod replay;
mod report;
mod request_order_checks;
mod request_quorums;
mod restore;
pub mod sandbox;
mod scaling;
pub mod scenario;
mod seen_zxids;
mod server;
mod session_expiry;
mod shared;
mod simulator;
mod snapshots;
mod survivors;
mod transfers;
mod view;
mod votes;
mod workload;

pub use apps::{AppOptions, recipe_names};
pub use command::{Arguments, SimulationKind};
pub use ensemble::{Engine, EnsembleOptions, TestEngine, UdpOptions};
pub use greedy::GreedyOptions;
pub use manual::{ObservedServerState, manual_simulation};
pub use options::Options;
pub use replay::ReplaySpec;
pub use report::{Coverage, RareCase, Report};
pub use sim_kit::Fault;

use base::{Rng, Time};
use broadcast::EngineKind;
use client::SimClient;
use events::{Event, World};
use keeper::LocalSessionMode;
use keeper::auth;
use sim_kit::RunContext;
use std::time::Duration;

/// Draws the options for a standalone server from a seed.
#[must_use]
pub fn standalone_options(seed: u64) -> Options {
    Options::draw(&mut Rng::new(seed))
}

/// Draws the options for an ensemble from a seed.
#[must_use]
pub fn ensemble_options(seed: u64) -> Options {
    ensemble_options_for(EngineKind::Zab, seed)
}

/// Draws the options for an ensemble that also suffers disk loss and corruption.
#[must_use]
pub fn damaged_ensemble_options(engine: EngineKind, seed: u64) -> Options {
    Options::draw_with_disk_damage(engine, &mut Rng::new(seed))
}

/// Draws the options for an ensemble that runs this engine.
#[must_use]
pub fn ensemble_options_for(engine: EngineKind, seed: u64) -> Options {
    Options::draw_for_engine(engine, &mut Rng::new(seed))
}

/// Draws the options for clients that run the named recipe, or a random one.
#[must_use]
pub fn recipe_options(seed: u64, engine: EngineKind, recipe: Option<&str>) -> Options {
    Options::draw_recipes(&mut Rng::new(seed), engine, recipe)
}

/// Runs one seed.
#[must_use]
pub fn run(seed: u64, options: Options) -> Report {
    simulate(RunContext::new(seed), options)
}

/// Performs a run with these options.
#[must_use]
pub fn simulate(run: RunContext, options: Options) -> Report {
    let mut world = World::new(run, options);
    add_clients(&mut world);
    world.add_greedy_clients();
    world.add_apps();
    let strikes: Vec<Time> =
        world.options.scheduled_faults().iter().map(|strike| strike.at).collect();
    if world.options.ensemble.is_none() {
        world.schedule(world.options.fault_every, Event::Fault);
    }
    for (index, at) in strikes.into_iter().enumerate() {
        world.schedule(at.since(Time::ZERO), Event::ScheduledFault { index });
    }
    world.schedule(world.options.duration, Event::Heal);
    world.run()
}

/// Adds the clients that the options specify.
fn add_clients(world: &mut World) {
    for index in 0..world.options.clients {
        let (auth, data_max) = (world.options.auth, world.options.data_max);
        let mut rng = world.rng.fork();
        let workload = workload::Workload::draw(&mut rng, auth, data_max);
        let user = (auth && rng.percent(60)).then(|| {
            let credentials = format!("user{}:secret", rng.below(2));
            let id = auth::digest_id(auth::DigestAlg::default(), &credentials);
            (credentials, id)
        });
        let tick = world.options.tick.as_millis() as u64;
        let timeout_ms = tick * rng.between(1, 8);
        let mut client = SimClient::new(timeout_ms as i32, workload, user);
        if let Some(ensemble) = &world.options.ensemble {
            client.linearizable = rng.percent(ensemble.linearizable_percent);
            client.accepts_read_only = ensemble.read_only_after.is_some() && rng.percent(60);
            client.workload.multi_ephemeral = ensemble.local_sessions != LocalSessionMode::Fixed;
        }
        if index == 0 && world.options.bulk {
            client.script.extend((0..5).map(workload::bulk_create));
        }
        add_client(world, client);
    }
    if world.options.is_reconfig_enabled() {
        let (timeout, data_max) = (world.options.tick * 8, world.options.data_max);
        let operator = reconfigure::new_operator_client(timeout, data_max, &mut world.rng);
        add_client(world, operator);
    }
}

fn add_client(world: &mut World, client: SimClient) {
    let index = world.clients.len();
    world.clients.push(client);
    let delay = Duration::from_millis(index as u64);
    world.schedule(delay, Event::Client { client: index });
}
