//! Servers that found their ensemble, and are then renamed, replaced, wiped, removed and cut off.
//!
//! Each process runs a [`ServerSupervisor`](agent_core::servers::ServerSupervisor), and performs
//! one of its commands in a tick, so it can crash between any two file operations. Gossip and the
//! ensemble are models. After the faults, the servers must converge. Last, they all lose their
//! volumes, and must not found a second ensemble.

mod ensemble;
mod faults;
mod gossip;
mod host;
mod process;
mod world;

use super::run::{Coverage, SeedReport};
use base::Rng;
use sim_kit::{RunContext, Trace, Violation};
use std::time::Duration;
use world::ServerWorld;

/// Performs a run that has only servers. It is much shorter than one of
/// [`simulate`](super::simulate).
#[must_use]
pub fn simulate_servers(mut input: RunContext) -> SeedReport {
    let mut world = ServerWorld::new(Rng::new(input.seed), std::mem::take(&mut input.trace));
    input.parameters = format!("{:?}", world.settings);
    let violation = run_phases(&mut world).err();
    input.trace = world.trace;
    input.into_report(
        world.now,
        world.rng.next_u64(),
        violation,
        Coverage { runs: 1, ..world.coverage },
    )
}

/// Repeats a run, and adds its events to the trace.
pub(super) fn trace_servers(seed: u64, trace: Trace) -> Trace {
    let mut world = ServerWorld::new(Rng::new(seed), trace);
    drop(run_phases(&mut world));
    world.trace
}

fn run_phases(world: &mut ServerWorld) -> Result<(), Violation> {
    let faults = faults::FaultPlan::draw(&mut world.rng);
    let faults_end = world.now + FAULT_PHASE;
    while world.now < faults_end {
        faults.inject(world);
        world.tick()?;
    }
    world.heal();
    converge(world)?;
    lose_all_volumes(world)
}

/// Waits until the servers have had no problem for a while.
fn converge(world: &mut ServerWorld) -> Result<(), Violation> {
    let healed_at = world.now;
    let mut problem_at = world.now;
    while world.now < problem_at + QUIET {
        world.tick()?;
        let Some(problem) = world.find_problem() else { continue };
        problem_at = world.now;
        if world.now > healed_at + CONVERGENCE_MAX {
            return Err(Violation::new("servers.convergence", problem));
        }
        if world.now > healed_at + OPERATOR_WAIT {
            world.follow_advice();
        }
    }
    Ok(())
}

/// The last server loses its volume as soon as another one has copied its lines.
fn lose_all_volumes(world: &mut ServerWorld) -> Result<(), Violation> {
    let hosts = world.existing_hosts();
    let Some((last, others @ [_, _, ..])) = hosts.split_last() else { return Ok(()) };
    for host in others {
        world.wipe(*host);
    }
    let until = world.now + QUIET;
    let mut has_volume = true;
    while world.now < until {
        if has_volume && others.iter().any(|host| world.hosts[*host].directory.lines.is_some()) {
            has_volume = false;
            world.wipe(*last);
        }
        world.tick()?;
    }
    Ok(())
}

const FAULT_PHASE: Duration = Duration::from_secs(120);
const CONVERGENCE_MAX: Duration = Duration::from_secs(90);
const OPERATOR_WAIT: Duration = Duration::from_secs(30);
/// Longer than any timer of a supervisor.
const QUIET: Duration = Duration::from_secs(16);
