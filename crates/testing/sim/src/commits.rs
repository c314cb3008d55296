//! `sim commit`: a transaction over several databases, over each protocol.

use atomic_commit::Protocol;
use clap::ValueEnum;
use protocol_sim::commit::{Report, run_fleet, run_seed, tell};
use sim_kit::{Campaign, Lines};

/// The protocols, as the command line names them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Name {
    /// Two-phase commit: it blocks without its coordinator
    #[value(name = "2pc")]
    TwoPhase,
    /// Three-phase commit: a divided network can have it split
    #[value(name = "3pc")]
    ThreePhase,
    /// Two-phase commit whose decision an ensemble keeps
    Replicated,
    /// The same over databases that only vote and obey, as `quorate tx` has it
    Databases,
}

impl Name {
    /// `None` for what has no machines for the databases.
    const fn protocol(self) -> Option<Protocol> {
        match self {
            Name::TwoPhase => Some(Protocol::TwoPhase),
            Name::ThreePhase => Some(Protocol::ThreePhase),
            Name::Replicated => Some(Protocol::Replicated),
            Name::Databases => None,
        }
    }

    fn run(self, seed: u64, lines: Lines) -> Report {
        match self.protocol() {
            Some(protocol) => run_seed(protocol, false, seed, lines),
            None => run_fleet(seed, lines),
        }
    }
}

/// Prints what happens in the worst moments, and then runs seeds with random faults. Returns whether
/// no rule was broken by these.
pub(crate) fn show(name: Name, campaign: &Campaign) -> bool {
    if let Some(protocol) = name.protocol() {
        print!("{}", tell(protocol));
    }
    let (reached, failed) = campaign.run(|seed| name.run(seed, Lines::Nowhere));
    println!("{} runs with random faults: {reached}", campaign.seeds);
    for report in &failed {
        println!("seed {}: {}", report.seed, report.breach.as_deref().unwrap_or_default());
    }
    failed.is_empty()
}

/// Runs one seed, and prints all that happens.
pub(crate) fn replay(name: Name, seed: u64) -> bool {
    let report = name.run(seed, Lines::Written(Box::new(std::io::stdout())));
    println!("{}", report.reached);
    if let Some(breach) = &report.breach {
        println!("{breach}");
    }
    report.breach.is_none()
}
