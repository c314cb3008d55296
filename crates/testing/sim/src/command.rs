//! The command line of the simulators: runs many seeds, or replays one with its trace.

use crate::commits;
use crate::exploring::Given;
use crate::options::Options;
use crate::outages;
use crate::report::Report;
use crate::{
    members_damaged, members_over, minimize, options, recipes, run, run_keeping, run_tracing,
};
use broadcast::EngineKind;
use clap::builder::PossibleValuesParser;
use clap::{Args, ValueEnum};
use protocol_sim::engines::{PaxosSubject, RaftSubject, Subject, TotemSubject, ZabSubject};
use sim_kit::Campaign;
use sim_kit::strikes;
use std::io::{BufWriter, Write};
use std::process::ExitCode;

/// Run seeds of a simulated world, replay one, make it smaller, write a trace.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Exit code 1 if a seed violated an invariant, 2 for a wrong command line.")]
pub struct Arguments {
    /// What to simulate
    what: Option<What>,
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
    /// With --replay: if the seed fails, find the fewest faults that still make it fail
    #[arg(long)]
    minimize: bool,
    /// With --replay: inject only these of the seed's faults, as numbers with commas, or `none`
    #[arg(long, value_name = "LIST", value_parser = indices)]
    strikes: Option<Indices>,
    /// With --replay: write every event to this file; without a name, to the terminal
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "-")]
    trace: Option<String>,
    /// With --replay: print this many of the last events
    #[arg(long, value_name = "N", default_value_t = 0)]
    lines: usize,
    /// Seeds to run at the same time [default: the number of processors]
    #[arg(long, value_name = "N")]
    threads: Option<usize>,
    /// Stop after this many seeds have failed
    #[arg(long, value_name = "N", default_value_t = 5)]
    failures: usize,
    /// Engine to simulate
    #[arg(long, default_value = EngineKind::NAMES[0], value_parser = PossibleValuesParser::new(EngineKind::NAMES))]
    engine: String,
    /// With members over ZAB: also lose and damage disks, but never those of a quorum. About half
    /// of the seeds end early, because a member refuses to start on its damaged data
    #[arg(long)]
    damage: bool,
    /// With recipes: run only this one, and not any
    #[arg(long, value_name = "NAME", value_parser = crate::recipe_names())]
    recipe: Option<String>,
    /// With commit: how the databases agree
    #[arg(long, value_enum, default_value = "replicated")]
    protocol: commits::Name,
    /// Print failures only, without the summary of what the seeds covered
    #[arg(long)]
    quiet: bool,
    #[command(flatten)]
    exploration: Given,
}

/// What is simulated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum What {
    /// Ensembles of whole servers, with clients
    Members,
    /// Engines without the service on top of them
    Engines,
    /// Clients that run locks and other recipes, on ensembles of whole servers
    Recipes,
    /// One server alone, with clients
    Standalone,
    /// Engines in every possible order of events; this uses no seeds
    Explore,
    /// How long writes stop over each engine when members reach each other only in part
    Outages,
    /// A transaction over several databases whose coordinator dies, or whose network is cut
    Commit,
}

#[derive(Clone, Debug)]
struct Indices(Vec<usize>);

fn indices(text: &str) -> Result<Indices, String> {
    if text == "none" {
        return Ok(Indices(Vec::new()));
    }
    let index = |word: &str| word.parse().map_err(|_| format!("{word:?} is not a fault's number"));
    text.split(',').map(index).collect::<Result<_, _>>().map(Indices)
}

impl Arguments {
    /// Does what the command line asks for. Without a word about what to simulate, it is `usually`.
    #[must_use]
    pub fn run(&self, usually: What) -> ExitCode {
        let what = self.what.unwrap_or(usually);
        let went_well = match (what, self.replay) {
            (What::Explore, _) => self.exploration.of(self.engine()),
            (What::Outages, _) => {
                outages::print();
                true
            }
            (What::Commit, Some(seed)) => commits::replay(self.protocol, seed),
            (What::Commit, None) => commits::show(self.protocol, &self.campaign(50)),
            (What::Engines, _) => match self.engine() {
                EngineKind::Zab => self.engines::<ZabSubject>(),
                EngineKind::Raft => self.engines::<RaftSubject>(),
                EngineKind::Paxos => self.engines::<PaxosSubject>(),
                EngineKind::Totem => self.engines::<TotemSubject>(),
            },
            (What::Members | What::Recipes | What::Standalone, Some(seed)) => {
                match self.replay(what, seed) {
                    Ok(went_well) => went_well,
                    Err(error) => {
                        eprintln!("sim: {error}");
                        return ExitCode::from(2);
                    }
                }
            }
            (What::Members | What::Recipes | What::Standalone, None) => self.many(what),
        };
        if went_well { ExitCode::SUCCESS } else { ExitCode::FAILURE }
    }

    fn draw(&self, what: What, seed: u64) -> Options {
        match what {
            What::Standalone => options(seed),
            What::Recipes => recipes(seed, self.engine(), self.recipe.as_deref()),
            _ if self.damage && self.engine() == EngineKind::Zab => members_damaged(seed),
            What::Members | What::Engines | What::Explore | What::Outages | What::Commit => {
                members_over(self.engine(), seed)
            }
        }
    }

    fn engine(&self) -> EngineKind {
        let named = EngineKind::ALL.into_iter().find(|engine| engine.name() == self.engine);
        named.expect("the command line takes only these names")
    }

    fn campaign(&self, twice: u64) -> Campaign {
        let threads = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        Campaign {
            from: self.seed.unwrap_or(self.from),
            seeds: if self.seed.is_some() { 1 } else { self.seeds },
            threads: self.threads.unwrap_or(threads),
            twice,
            failures_max: self.failures,
        }
    }

    fn engines<S: Subject>(&self) -> bool {
        match self.replay {
            Some(seed) => self.replay_engines::<S>(seed),
            None => self.many_engines::<S>(),
        }
    }

    fn replay_engines<S: Subject>(&self, seed: u64) -> bool {
        let strikes = self.strikes.as_ref().map(|Indices(strikes)| &**strikes);
        let (text, well) =
            protocol_sim::engines::replay::<S>(seed, strikes, self.lines, self.minimize);
        println!("{text}");
        well
    }

    fn many_engines<S: Subject>(&self) -> bool {
        let campaign = self.campaign(100);
        let (counts, failed) = campaign.run(protocol_sim::engines::run_seed::<S>);
        println!("{counts}");
        for report in &failed {
            if let Some((at, violation)) = &report.violation {
                let (seed, ms) = (report.seed, at.as_millis());
                println!("seed {seed}: VIOLATED at {ms} ms: {violation}");
                let name = S::NAME;
                println!(
                    "  replay: sim engines --engine {name} --replay {seed} --lines 200 --minimize"
                );
            }
        }
        println!("{} failed", failed.len());
        failed.is_empty()
    }

    fn many(&self, what: What) -> bool {
        let campaign = self.campaign(50);
        let (sum, failed) = campaign.run(|seed| run(seed, self.draw(what, seed)));
        for report in &failed {
            println!("{report}");
        }
        if !self.quiet {
            println!("{sum}");
        }
        println!(
            "{} seeds, {} failed, {} ended in a refused start",
            sum.runs,
            failed.len(),
            sum.refused_starts
        );
        failed.is_empty()
    }

    fn replay(&self, what: What, seed: u64) -> Result<bool, String> {
        let mut options = self.draw(what, seed);
        if let Some(Indices(kept)) = &self.strikes {
            options = options.with_strikes(kept);
        }
        println!("seed {seed}: {options}");
        let report = match self.trace.as_deref() {
            None => run_keeping(seed, options.clone(), self.lines),
            Some(path) => run_tracing(seed, options.clone(), trace_to(path)?),
        };
        report.lines.iter().for_each(|line| println!("{line}"));
        println!("{}\n{report}", report.reached);
        let failed = report.violation().is_some();
        if failed && self.minimize {
            self.smaller(what, report);
        }
        Ok(!failed)
    }

    fn smaller(&self, what: What, failing: Report) {
        let Report { seed, ref options, .. } = failing;
        if what == What::Standalone {
            let Some(smallest) = minimize(seed, options.clone()) else { return };
            println!("smallest: {smallest}");
            let again = run_keeping(seed, smallest.options, self.lines.max(200));
            again.lines.iter().for_each(|line| println!("{line}"));
            return;
        }
        let rule = failing.violation().map(|violation| violation.rule);
        let numbers = match &self.strikes {
            Some(Indices(kept)) => kept.clone(),
            None => (0..options.ensemble.as_ref().map_or(0, |e| e.strikes.len())).collect(),
        };
        let all = self.draw(what, seed);
        let fails = |kept: &[usize]| {
            let report = run(seed, all.with_strikes(kept));
            report.violation().map(|violation| violation.rule) == rule
        };
        let kept = strikes::minimize(numbers, fails);
        let smallest = all.with_strikes(&kept);
        for (number, strike) in kept.iter().zip(smallest.strikes()) {
            println!("strike {number} at {} ms: {:?}", strike.at.as_millis(), strike.fault);
        }
        let report = run_keeping(seed, smallest, self.lines);
        report.lines.iter().for_each(|line| println!("{line}"));
        let words: Vec<String> = kept.iter().map(usize::to_string).collect();
        let list = if words.is_empty() { "none".to_owned() } else { words.join(",") };
        let scenario = report.options.scenario();
        println!("{report}\n  smallest: sim {scenario} --replay {seed} --strikes {list} --trace");
    }
}

#[allow(clippy::disallowed_types)] // nothing that is simulated writes there
fn trace_to(path: &str) -> Result<Box<dyn Write>, String> {
    if path == "-" {
        return Ok(Box::new(std::io::stdout()));
    }
    let file =
        std::fs::File::create(path).map_err(|error| format!("cannot write to {path}: {error}"))?;
    Ok(Box::new(BufWriter::new(file)))
}
