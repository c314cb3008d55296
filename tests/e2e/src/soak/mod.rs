//! A soak test: one ensemble runs for a long time under a memory cap, with mixed clients and faults.
//!
//! The run consists of rounds. After each round, the clients' history is checked, the members'
//! trees are compared, and resource use is sampled. A restart would hide a leak, so after the first
//! third of the rounds one member keeps its process; it is still partitioned and paused.

mod resources;
mod sessions;

use crate::load;
use crate::partitions::{self, Fault, PartitionCampaign};
use crate::registers::{RegisterLoad, RegisterLoadOptions};
use crate::servers::{Config, ServerKind};
use anyhow::{Context, Result, anyhow, ensure};
use resources::ResourceSample;
use sessions::SessionLoad;
use sim_kit::checker::registers::{LinearizableReadScope, check_registers};
use std::time::{Duration, Instant};

/// The parameters of a run.
#[derive(Clone, Debug)]
pub struct SoakOptions {
    /// The server of all members.
    pub kind: ServerKind,
    /// The number of rounds; at least 6.
    pub rounds: usize,
    /// The minimum duration of a round.
    pub round_time: Duration,
    /// The seed of the faults and of the clients' requests.
    pub seed: u64,
}

/// Runs the test, and prints a line for each round.
///
/// # Errors
/// If a guarantee was violated, a member exited or did not serve again, or resource use grew.
pub fn run(options: &SoakOptions) -> Result<()> {
    ensure!(options.rounds >= 6, "a trend needs at least 6 rounds");
    let kinds = vec![options.kind.clone(); MEMBERS];
    let mut campaign = PartitionCampaign::new(&kinds, config(), options.seed)?;
    campaign.ensemble.set_memory_cap(MEMORY_CAP_BYTES);
    run_rounds(&mut campaign, options).with_context(|| campaign.describe_run(options.seed))
}

fn run_rounds(campaign: &mut PartitionCampaign, options: &SoakOptions) -> Result<()> {
    campaign.ensemble.start_all()?;
    let observed = campaign.rng.below(MEMBERS as u64) as usize;
    let mut samples = Vec::new();
    for round in 1..=options.rounds {
        let spared = (round > options.rounds / 3).then_some(observed);
        campaign.faults.clear();
        let summary = run_round(campaign, options.round_time, spared)
            .with_context(|| format!("round {round}"))?;
        let sample = ResourceSample::take(&campaign.ensemble, observed)?;
        println!("{} round {round}: {summary}; {sample}", options.kind);
        samples.extend(spared.map(|_| sample));
    }
    resources::check_flat(&samples)
}

/// Returns a summary of the round. The member `spared` is neither killed nor restarted.
fn run_round(
    campaign: &mut PartitionCampaign,
    time: Duration,
    spared: Option<usize>,
) -> Result<String> {
    let start = Instant::now();
    let registers = RegisterLoad::start(&campaign.ensemble, REGISTERS, campaign.rng.next_u64())?;
    let sessions = SessionLoad::start(&campaign.ensemble, &mut campaign.rng);
    for n in (0..MEMBERS).filter(|n| Some(*n) != spared) {
        campaign.ensemble.restart(n).context("rolling restart")?;
    }
    while start.elapsed() < time {
        let fault = campaign.choose_fault();
        if spared.is_none_or(|n| fault != Fault::Kill(n) && fault != Fault::KillAll) {
            campaign.inject(&fault)?;
        }
    }
    campaign.ensemble.wait_until_all_serve()?;
    let ensemble = &campaign.ensemble;
    let locks = sessions.finish(ensemble)?;
    let history = registers.finish(ensemble)?;
    let coverage =
        check_registers(&history, LinearizableReadScope::Marked).map_err(|why| anyhow!("{why}"))?;
    ensemble.run_in_namespace(0, || ensemble.check_trees(0, 1..MEMBERS))?;
    RegisterLoad::delete_registers(ensemble, &REGISTERS)?;
    let (faults, operations) = (campaign.faults.len(), coverage.operations);
    Ok(format!("{faults} faults, {operations} operations, {locks} locks"))
}

/// Members detect failures quickly, and take and purge snapshots often.
fn config() -> Config {
    let mut config = load::config(&["autopurge.purgeInterval=5s"]);
    let partitions = partitions::config().lines.into_iter();
    let added: Vec<String> = partitions.filter(|line| !config.lines.contains(line)).collect();
    config.lines.extend(added);
    config
}

const MEMBERS: usize = 3;
const MEMORY_CAP_BYTES: u64 = 400 << 20;
/// The clients pause, so that the ensembles of all engines fit on one small machine.
const REGISTERS: RegisterLoadOptions = RegisterLoadOptions {
    clients: 2,
    groups: 6,
    size: 3,
    linearizable_reads: false,
    pause: Duration::from_millis(50),
};
