//! Plays a client's script on a server alone, with one fault at an exact position. A test can try
//! every position.

use crate::client::Client;
use crate::events::{Event, World};
use crate::workload::Workload;
use crate::{Options, Report};
use base::Rng;
use checker::Op;
use sim_kit::Run;
use std::time::Duration;
use storage::simulated::Operation;

/// The fault, and the position at which it happens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Blow {
    /// The member crashes after this many boundaries between its steps.
    Crash(u64),
    /// The power goes off inside an operation that changes the disk, after this many of them.
    PowerLoss(u64),
    /// The power goes off inside an operation of this kind, after this many of them.
    PowerLossIn(Operation, u64),
    /// An operation of this kind fails, after this many of them.
    Error(Operation, u64),
    /// The disk has room for this many bytes.
    Full(u64),
}

/// Plays the script, and goes on with writes and watches until the faults end.
#[must_use]
pub fn play(options: Options, script: Vec<Op>, blow: Blow) -> Report {
    let mut world = World::new(Run::new(SEED), options);
    let mut workload = Workload::draw(&mut Rng::new(3), false, 600);
    (workload.writes, workload.watches) = (70, true);
    let mut client = Client::new(800, workload, None);
    client.script.extend(script);
    world.clients.push(client);
    world.schedule(Duration::ZERO, Event::Client { client: 0 });
    let duration = world.options.duration;
    world.schedule(duration, Event::Heal);
    let site = &mut world.sites[0];
    match blow {
        Blow::Crash(position) => site.boundary = Some(position),
        Blow::PowerLoss(position) => site.disk.set_fuse(Some(position)),
        Blow::PowerLossIn(operation, position) => site.disk.set_fuse_at(operation, position),
        Blow::Error(operation, position) => site.disk.plan_error(operation, position),
        Blow::Full(size) => site.disk.inner().set_capacity(Some(size)),
    }
    world.run()
}

/// The seed of all that is drawn. Any other would do.
const SEED: u64 = 7;
