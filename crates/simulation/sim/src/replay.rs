//! One seed of a simulator, encoded as words that fit into a URL of the laboratory.

use crate::command::{cli_value_name, parse_fault_numbers};
use crate::simulator::{SimulatorSelection, SimulatorVisitor, engine_named};
use crate::{SimulationKind, commit_protocols, recipe_names};
use base::Time;
use broadcast::EngineKind;
use clap::ValueEnum;
use sim_kit::{CoverageCounters, Report, RunContext, Trace, Violation};

/// A seed, with everything else that determines its run.
#[derive(Clone, Debug)]
pub struct ReplaySpec {
    pub(crate) simulator: SimulatorSelection,
    /// The seed.
    pub seed: u64,
    /// If set, only the faults with these numbers happen.
    pub(crate) faults: Option<Vec<usize>>,
}

impl ReplaySpec {
    /// The engine of the simulated ensemble.
    #[must_use]
    pub fn engine(&self) -> EngineKind {
        self.simulator.engine
    }

    /// The simulator's name, followed by its options as `name=value`.
    #[must_use]
    pub fn url_words(&self) -> Vec<String> {
        let SimulatorSelection { kind, engine, damage, greedy, operator, recipe, protocol } =
            &self.simulator;
        let mut words = vec![cli_value_name(kind)];
        words.extend((*engine != EngineKind::Zab).then(|| format!("engine={}", engine.name())));
        words.extend(damage.then(|| "damage=yes".to_owned()));
        words.extend(greedy.then(|| "greedy=yes".to_owned()));
        words.extend(operator.then(|| "operator=yes".to_owned()));
        words.extend(recipe.iter().map(|recipe| format!("recipe={recipe}")));
        words.extend(
            (*kind == SimulationKind::Commit)
                .then(|| format!("protocol={}", cli_value_name(protocol))),
        );
        words.extend(
            self.faults
                .iter()
                .map(|it| format!("strikes={}", trace::view::comma_separated(it).replace(' ', ""))),
        );
        words
    }

    /// The inverse of [`ReplaySpec::url_words`].
    ///
    /// # Errors
    /// If a word is unknown.
    pub fn parse(words: &str, seed: u64) -> Result<ReplaySpec, &'static str> {
        let mut words = words.split_ascii_whitespace();
        let what = ValueEnum::from_str(words.next().unwrap_or_default(), false);
        let kind = what.map_err(|_| "there is no such simulator")?;
        let (engine, protocol, mut faults) =
            (EngineKind::Zab, commit_protocols::CommitProtocolName::Replicated, None);
        let mut it = SimulatorSelection {
            kind,
            engine,
            damage: false,
            greedy: false,
            operator: false,
            recipe: None,
            protocol,
        };
        for word in words {
            match word.split_once('=').unwrap_or_default() {
                ("engine", name) => {
                    it.engine = engine_named(name).ok_or("there is no such engine")?
                }
                ("damage", "yes") => it.damage = true,
                ("greedy", "yes") => it.greedy = true,
                ("operator", "yes") => it.operator = true,
                ("recipe", name) if recipe_names().contains(&name) => {
                    it.recipe = Some(name.to_owned())
                }
                ("protocol", name) => {
                    it.protocol =
                        ValueEnum::from_str(name, false).map_err(|_| "there is no such protocol")?
                }
                ("strikes", list) => {
                    faults = Some(
                        parse_fault_numbers(list).map_err(|_| "the strikes are not numbers")?.0,
                    )
                }
                _ => return Err("an option is unknown"),
            }
        }
        Ok(ReplaySpec { simulator: it, seed, faults })
    }

    /// Whether the simulator has seeds, so that [`ReplaySpec::run`] can succeed.
    #[must_use]
    pub fn is_seeded(&self) -> bool {
        use SimulationKind::{Explore, GossipLatency, Outages};
        !matches!(self.simulator.kind, Explore | GossipLatency | Outages)
    }

    /// Whether the trace has only lines of text, and no members or messages.
    #[must_use]
    pub fn has_only_text(&self) -> bool {
        (self.simulator.kind, self.simulator.protocol)
            == (SimulationKind::Commit, commit_protocols::CommitProtocolName::Databases)
    }

    /// Whether messages take no simulated time.
    #[must_use]
    pub fn has_instant_messages(&self) -> bool {
        self.simulator.kind == SimulationKind::Synod
    }

    /// Runs the seed. Returns the simulated time at which the run ended, and the violation that
    /// ended it, if any.
    ///
    /// # Errors
    /// If the simulation has no seeds.
    pub fn run(&self, trace: Trace) -> Result<(Time, Option<Violation>), &'static str> {
        let run = RunContext::with_trace(self.seed, self.faults.clone(), trace);
        self.simulator.accept_visitor(SingleRunVisitor(run)).ok_or("This simulation has no seeds.")
    }
}

struct SingleRunVisitor(RunContext);

impl SimulatorVisitor for SingleRunVisitor {
    type Output = (Time, Option<Violation>);

    fn visit<C: CoverageCounters>(
        self,
        simulate: &(dyn Fn(RunContext) -> Report<C> + Sync),
        _: &dyn Fn(&C, usize) -> String,
    ) -> Self::Output {
        let report = simulate(self.0);
        (report.at, report.violation)
    }
}
