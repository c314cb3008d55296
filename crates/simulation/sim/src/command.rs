//! The command line of the simulators: runs many seeds, or replays one with its trace.

use crate::explore::ExploreArgs;
use crate::replay::ReplaySpec;
use crate::simulator::{SimulatorSelection, SimulatorVisitor, engine_named};
use crate::{commit_protocols, gossip, outages};
use broadcast::EngineKind;
use clap::builder::PossibleValuesParser;
use clap::{Args, ValueEnum};
use protocol_sim::commit::{describe_random_faults, describe_worst_cases, trace_worst_cases};
use sim_kit::{CoverageCounters, Report, RunContext, SeedCampaign, Trace, minimize_faults};
use std::io::{BufWriter, Write};
use std::process::ExitCode;

/// Run deterministic simulations by seed; replay, minimize or trace a seed.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Exit code 1 if a seed violated an invariant, 2 for a wrong command line.")]
pub struct Arguments {
    /// What to simulate
    what: Option<SimulationKind>,
    /// Number of seeds to run
    #[arg(long, value_name = "N", default_value_t = 1000)]
    seeds: u64,
    /// First seed
    #[arg(long, value_name = "SEED", default_value_t = 0)]
    from: u64,
    /// Run only this seed
    #[arg(long, conflicts_with_all = ["seeds", "from"])]
    seed: Option<u64>,
    /// Run this seed and print what happens
    #[arg(long, value_name = "SEED")]
    replay: Option<u64>,
    /// With --replay: if the seed fails, find a minimal set of faults that still makes it fail
    #[arg(long)]
    minimize: bool,
    /// With --replay: inject only these of the seed's faults (comma-separated numbers, or `none`)
    #[arg(long, value_name = "LIST", value_parser = parse_fault_numbers)]
    strikes: Option<FaultNumbers>,
    /// With --replay or commit: write every event to this file, or to standard output if no file is
    /// given
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "-")]
    trace: Option<String>,
    /// With --replay: show the run in the laboratory, in a browser
    #[arg(long, requires = "replay", conflicts_with_all = ["minimize", "trace", "lines"])]
    open: bool,
    /// With --replay: print the last N events
    #[arg(long, value_name = "N", default_value_t = 0)]
    lines: usize,
    /// Number of seeds to run in parallel [default: the number of processors]
    #[arg(long, value_name = "N")]
    threads: Option<usize>,
    /// Stop after this many seeds have failed
    #[arg(long, value_name = "N", default_value_t = 5)]
    failures: usize,
    /// Engine to simulate
    #[arg(long, default_value = EngineKind::NAMES[0], value_parser = PossibleValuesParser::new(EngineKind::NAMES))]
    engine: String,
    /// With members: also wipe disks, flip bits and alter trees, while a quorum stays intact
    #[arg(long)]
    damage: bool,
    /// With standalone or members: add greedy clients, and make all limits small
    #[arg(long)]
    greedy: bool,
    /// With members: the operator ignores the runbook, edits files at random and loses volumes.
    /// With recipes: it restores a backup while the clients use locks
    #[arg(long, conflicts_with = "damage")]
    operator: bool,
    /// With recipes: run only this recipe instead of a random one
    #[arg(long, value_name = "NAME", value_parser = crate::recipe_names())]
    recipe: Option<String>,
    /// With commit: the atomic commit protocol
    #[arg(long, value_enum, default_value = "replicated")]
    protocol: commit_protocols::CommitProtocolName,
    /// Print failures only, without the summary of what the seeds covered
    #[arg(long)]
    quiet: bool,
    #[command(flatten)]
    exploration: ExploreArgs,
    #[command(flatten)]
    cluster: gossip::GossipLatencyArgs,
}

/// The simulation to run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum SimulationKind {
    /// Ensembles of complete servers, with clients
    Members,
    /// Consensus engines alone, without the service on top
    Engines,
    /// Clients that run locks and other recipes against ensembles of complete servers
    Recipes,
    /// A standalone server, with clients
    Standalone,
    /// Engines under every possible order of events; uses no seeds
    Explore,
    /// How long each engine is unavailable for writes under partial network partitions
    Outages,
    /// A transaction across several databases, with coordinator crashes and network partitions
    Commit,
    /// Clusters of agents that detect failures by gossip (SWIM)
    Gossip,
    /// Whole agents of the service registry: catalogue, checks, sessions and restarts
    Agents,
    /// How fast gossip spreads an update in a large cluster, and at what cost
    GossipLatency,
    /// Members that choose one value with Basic Paxos
    Synod,
}

#[derive(Clone, Debug)]
pub(crate) struct FaultNumbers(pub(crate) Vec<usize>);

pub(crate) fn parse_fault_numbers(text: &str) -> Result<FaultNumbers, String> {
    if text == "none" {
        return Ok(FaultNumbers(Vec::new()));
    }
    let index = |word: &str| word.parse().map_err(|_| format!("{word:?} is not a fault's number"));
    text.split(',').map(index).collect::<Result<_, _>>().map(FaultNumbers)
}

/// Runs the seeds that the command line selects.
struct SeedRunner<'a> {
    arguments: &'a Arguments,
    kind: SimulationKind,
}

impl SimulatorVisitor for SeedRunner<'_> {
    type Output = Result<bool, String>;

    fn visit<C: CoverageCounters>(
        self,
        simulate: &(dyn Fn(RunContext) -> Report<C> + Sync),
        last_line: &dyn Fn(&C, usize) -> String,
    ) -> Self::Output {
        self.arguments.run_or_replay_seeds(self.kind, simulate, last_line)
    }
}

impl Arguments {
    /// Runs the command. `default` is the simulation to run if the command line names none.
    pub fn run(&self, default: SimulationKind) -> ExitCode {
        match self.simulate(self.what.unwrap_or(default)) {
            Ok(true) => ExitCode::SUCCESS,
            Ok(false) => ExitCode::FAILURE,
            Err(error) => {
                eprintln!("sim: {error}");
                ExitCode::from(2)
            }
        }
    }

    /// The seed to show in the laboratory, if the command line has `--open`.
    #[must_use]
    pub fn replay_to_open(&self, default: SimulationKind) -> Option<ReplaySpec> {
        let seed = self.replay.filter(|_| self.open)?;
        let faults = self.strikes.as_ref().map(|FaultNumbers(only)| only.clone());
        Some(ReplaySpec { simulator: self.simulator(self.what.unwrap_or(default)), seed, faults })
    }

    fn simulator(&self, kind: SimulationKind) -> SimulatorSelection {
        let engine = engine_named(&self.engine).expect("the command line accepts only these names");
        let (damage, recipe, protocol) = (self.damage, self.recipe.clone(), self.protocol);
        let (greedy, operator) = (self.greedy, self.operator);
        SimulatorSelection { kind, engine, damage, greedy, operator, recipe, protocol }
    }

    /// Returns whether all invariants held.
    fn simulate(&self, kind: SimulationKind) -> Result<bool, String> {
        if self.open {
            return Err("only `quorate sim` has the laboratory".to_owned());
        }
        if self.greedy && !matches!(kind, SimulationKind::Standalone | SimulationKind::Members) {
            return Err("--greedy works only with standalone and members".to_owned());
        }
        if self.operator
            && !matches!(
                (kind, &self.recipe),
                (SimulationKind::Members, _) | (SimulationKind::Recipes, None)
            )
        {
            return Err(
                "--operator works only with members, or recipes without --recipe".to_owned()
            );
        }
        let simulator = self.simulator(kind);
        if kind == SimulationKind::Commit && self.replay.is_none() {
            self.print_worst_cases()?;
        }
        if let Some(result) = simulator.accept_visitor(SeedRunner { arguments: self, kind }) {
            return result;
        }
        if kind == SimulationKind::Explore {
            return self.exploration.explore_engine(simulator.engine);
        }
        if kind == SimulationKind::GossipLatency {
            print!("{}", self.cluster.measure(self.seed.unwrap_or(1))?);
        } else {
            outages::print_downtime_table();
        }
        Ok(true)
    }

    /// Describes a commit protocol's worst cases, and introduces the results of its seeds.
    fn print_worst_cases(&self) -> Result<(), String> {
        let Some(protocol) = self.protocol.protocol() else { return Ok(()) };
        if let Some(path) = &self.trace {
            let mut output = open_trace_output(path)?;
            // As with any trace, the reader sees that it ends early if a write fails.
            let _optional = writeln!(output, "{}\n", trace_worst_cases(protocol));
        } else if !self.quiet {
            println!("{}\n", describe_worst_cases(protocol));
            println!("Each step is listed only once. Add --trace to see every event.\n");
        }
        if !self.quiet {
            println!("{}:", describe_random_faults(protocol));
        }
        Ok(())
    }

    /// Runs many seeds of a simulator, or replays one. `last_line` formats the summary from the
    /// totals of all runs and the number of failures.
    fn run_or_replay_seeds<C: CoverageCounters>(
        &self,
        what: SimulationKind,
        simulate: &(dyn Fn(RunContext) -> Report<C> + Sync),
        last_line: &dyn Fn(&C, usize) -> String,
    ) -> Result<bool, String> {
        if let Some(seed) = self.replay {
            return self.replay(what, seed, simulate);
        }
        let threads = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        let campaign = SeedCampaign {
            from: self.seed.unwrap_or(self.from),
            seeds: if self.seed.is_some() { 1 } else { self.seeds },
            threads: self.threads.unwrap_or(threads),
            twice: if what == SimulationKind::Engines { 100 } else { 50 },
            failures_max: self.failures,
        };
        let (sum, failed) = campaign.run(|seed| simulate(RunContext::new(seed)));
        for report in &failed {
            let replay = self.replay_command(what, report.seed);
            println!("{}\n  replay: {replay} --minimize", report.verdict());
        }
        if !self.quiet {
            println!("{sum}");
        }
        println!("{}", last_line(&sum, failed.len()));
        Ok(failed.is_empty())
    }

    fn replay<C: CoverageCounters>(
        &self,
        what: SimulationKind,
        seed: u64,
        simulate: &dyn Fn(RunContext) -> Report<C>,
    ) -> Result<bool, String> {
        let trace = match self.trace.as_deref() {
            Some(path) => Trace::with_writer(open_trace_output(path)?),
            // These runs are short, so print the whole trace by default.
            None if what == SimulationKind::Commit && self.lines == 0 => {
                Trace::keeping_last(usize::MAX)
            }
            None => Trace::keeping_last(self.lines),
        };
        let only = self.strikes.as_ref().map(|FaultNumbers(only)| only.clone());
        let report = simulate(RunContext::with_trace(seed, only, trace));
        println!("{report}");
        if report.violation.is_some() && self.minimize {
            let only = minimize_faults(&report, simulate);
            let numbers: Vec<String> = only.iter().map(usize::to_string).collect();
            let list = if numbers.is_empty() { "none".to_owned() } else { numbers.join(",") };
            println!(
                "minimized:\n{}",
                simulate(RunContext::with_trace(seed, Some(only), Trace::keeping_last(self.lines)))
            );
            println!("  smallest: {} --strikes {list} --trace", self.replay_command(what, seed));
        }
        Ok(report.violation.is_none())
    }

    /// The command that replays a seed with the current options.
    fn replay_command(&self, what: SimulationKind, seed: u64) -> String {
        let mut words = vec!["quorate sim".to_owned(), cli_value_name(&what)];
        if what == SimulationKind::Commit {
            words.push(format!("--protocol {}", cli_value_name(&self.protocol)));
        }
        words.extend(
            (self.engine != EngineKind::NAMES[0]).then(|| format!("--engine {}", self.engine)),
        );
        words.extend(self.recipe.iter().map(|recipe| format!("--recipe {recipe}")));
        words.extend(self.damage.then(|| "--damage".to_owned()));
        words.extend(self.greedy.then(|| "--greedy".to_owned()));
        words.extend(self.operator.then(|| "--operator".to_owned()));
        format!("{} --replay {seed}", words.join(" "))
    }
}

pub(crate) fn cli_value_name(value: &impl ValueEnum) -> String {
    value.to_possible_value().map_or_default(|value| value.get_name().to_owned())
}

#[allow(clippy::disallowed_types)] // the trace file is outside the simulation
fn open_trace_output(path: &str) -> Result<Box<dyn Write>, String> {
    if path == "-" {
        return Ok(Box::new(std::io::stdout()));
    }
    let file =
        std::fs::File::create(path).map_err(|error| format!("cannot write to {path}: {error}"))?;
    Ok(Box::new(BufWriter::new(file)))
}
