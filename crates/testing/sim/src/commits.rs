//! `sim commit`: a transaction over several databases, over each protocol.

use atomic_commit::Protocol;
use clap::ValueEnum;
use protocol_sim::commit::{Report, run_fleet, run_seed, tell};
use sim_kit::Run;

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

    pub(crate) fn simulate(self, run: Run) -> Report {
        match self.protocol() {
            Some(protocol) => run_seed(protocol, false, run),
            None => run_fleet(run),
        }
    }

    /// What happens if the coordinator dies, or the network splits, at the worst moment.
    pub(crate) fn worst_cases(self) -> String {
        self.protocol().map(tell).unwrap_or_default()
    }
}
