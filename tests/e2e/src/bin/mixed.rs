//! A soak test of an ensemble under load. Members run Quorate, ZooKeeper, or a mix of both.

use anyhow::Result;
use clap::Parser;
use e2e::faults::FaultCampaign;
use e2e::servers::ServerKind;
use std::time::{Duration, Instant};
use wire::quorum::PeerType;

/// Kills, pauses and restarts members of an ensemble under load, and checks that no acknowledged
/// write is lost.
#[derive(Parser)]
struct Arguments {
    /// Minutes to run.
    #[arg(long, default_value_t = 1)]
    minutes: u64,
    /// Number of voters.
    #[arg(long, default_value_t = 3)]
    size: usize,
    /// Number of observers.
    #[arg(long, default_value_t = 0)]
    observers: usize,
    /// Servers that members may run: quorate, raft (Quorate over Raft), java38 or java39
    /// (ZooKeeper). If more than one is given, a killed member may restart as any of them.
    #[arg(long, value_delimiter = ',', default_value = "quorate,java38")]
    kinds: Vec<String>,
    /// Seed of the load and of the faults.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Number of rounds between two comparisons of all members. Members that are down or paused are
    /// restarted or resumed before each comparison.
    #[arg(long, default_value_t = 15)]
    rounds: usize,
}

fn main() -> Result<()> {
    let arguments = Arguments::parse();
    let kinds = arguments.kinds.iter().map(|k| ServerKind::parse(k)).collect::<Result<Vec<_>>>()?;
    let members: Vec<(ServerKind, PeerType)> = (0..arguments.size + arguments.observers)
        .map(|n| {
            let role = if n < arguments.size { PeerType::Participant } else { PeerType::Observer };
            (kinds[n % kinds.len()].clone(), role)
        })
        .collect();
    let deadline = Instant::now() + Duration::from_secs(60 * arguments.minutes);
    let mut campaign = FaultCampaign::start(&members, &kinds, arguments.seed)?;
    while Instant::now() < deadline {
        for _ in 0..arguments.rounds {
            campaign.run_random_round()?;
        }
        campaign.finish()?;
        println!(
            "{} rounds, {} writes acknowledged, {} done without a reply, {:?} left",
            campaign.injected_faults.len(),
            campaign.load.acknowledged,
            campaign.load.unacknowledged,
            deadline.saturating_duration_since(Instant::now())
        );
    }
    Ok(())
}
