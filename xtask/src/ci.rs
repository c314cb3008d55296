//! `cargo xtask ci`: runs the gate (the checks for every change), the full tier, or single steps.
//! [`steps`] lists the steps, and [`runner`] runs them.

mod results;
mod runner;
mod steps;

use anyhow::{Context, Result, bail, ensure};
use results::ResultLog;
use runner::{Machine, Runner, run_step};
use std::time::Instant;
use steps::{BinaryProfile, Step, Tier};

pub(crate) const USAGE: &str = "ci [--full] [--only STEP,... | --from STEP] [--list] [--release] \
                                [--keep-going] [--no-install] [--resume] [--part K/N] \
                                [--results]";

pub(crate) fn run(flags: &[&str]) -> Result<()> {
    let options = Options::parse(flags)?;
    let commit = u64::from_str_radix(&results::short_commit()?, 16)?;
    let mut chosen = options.select_steps(steps::all_steps(commit)?)?;
    let log = ResultLog::open()?;
    if options.results {
        return print_results(&log, &chosen);
    }
    if options.resume {
        chosen.retain(|step| !log.has_passed(&step.name));
    }
    if options.list {
        chosen.iter().for_each(|step| println!("{:<25} {}", step.name, step.command_line));
        return Ok(());
    }
    if options.release {
        let with_binary = chosen.iter_mut().filter(|step| step.binary.is_some());
        with_binary.for_each(|step| step.binary = Some(BinaryProfile::Release));
    }
    if options.install && options.only.is_none() {
        run_step(&steps::install_step(options.tier))?;
    }
    let start = Instant::now();
    // Steps that are chosen by name run one after the other, and show their output as it is
    // produced.
    let is_background = |step: &mut Step| step.in_background && options.only.is_none();
    let background: Vec<Step> = chosen.extract_if(.., is_background).collect();
    let lints = chosen.iter().take_while(|step| step.tier == Tier::Gate && step.binary.is_none());
    let (lints, rest) = chosen.split_at(lints.count());
    let (gate, full) = rest.split_at(rest.partition_point(|step| step.tier == Tier::Gate));
    // With `--release`, the steps are not those of the tiers.
    let runner =
        Runner::new(Machine::current(), options.keep_going, (!options.release).then_some(log));
    runner.run_in_foreground(lints);
    background.iter().for_each(|step| runner.build_for(step));
    std::thread::scope(|scope| {
        scope.spawn(|| runner.run_at_lowest_priority(&background));
        runner.run_in_foreground(gate);
    });
    runner.run_in_foreground(full);
    println!("ci: {}", runner.summarize(chosen.iter().chain(&background), start.elapsed())?);
    Ok(())
}

/// Prints the last run of each step. Fails unless all have passed on the checked-out commit.
fn print_results(log: &ResultLog, steps: &[Step]) -> Result<()> {
    for Step { name, .. } in steps {
        println!("{name:<25} {}", log.last_run(name).as_deref().unwrap_or("not run"));
    }
    let open = steps.iter().filter(|step| !log.has_passed(&step.name)).count();
    ensure!(open == 0, "{open} of {} steps have not passed on this commit", steps.len());
    Ok(())
}

#[derive(Default)]
struct Options<'a> {
    tier: Tier,
    only: Option<&'a str>,
    from: Option<&'a str>,
    /// Runs every Nth step, from the Kth on.
    part: Option<(usize, usize)>,
    resume: bool,
    results: bool,
    list: bool,
    release: bool,
    keep_going: bool,
    install: bool,
}

impl<'a> Options<'a> {
    fn parse(flags: &[&'a str]) -> Result<Options<'a>> {
        let mut options = Options { install: true, ..Options::default() };
        let mut flags = flags.iter().copied();
        while let Some(flag) = flags.next() {
            let mut step = || flags.next().with_context(|| format!("{flag} needs a value"));
            match flag {
                "--full" => options.tier = Tier::Full,
                "--only" => options.only = Some(step()?),
                "--from" => options.from = Some(step()?),
                "--part" => options.part = Some(parse_part(step()?).context("--part K/N")?),
                "--resume" => options.resume = true,
                "--results" => options.results = true,
                "--list" => options.list = true,
                "--release" => options.release = true,
                "--keep-going" => options.keep_going = true,
                "--no-install" => options.install = false,
                other => bail!("unknown flag {other}; usage: {USAGE}"),
            }
        }
        if options.only.is_some() && (options.from.is_some() || options.part.is_some()) {
            bail!("--only excludes --from and --part");
        }
        Ok(options)
    }

    /// The steps to run, in the order of `all`. `--only` finds a step in either tier.
    fn select_steps(&self, mut all: Vec<Step>) -> Result<Vec<Step>> {
        let unknown = |name: &str| format!("no step {name}; `--full --list` shows the steps");
        if let Some(only) = self.only {
            for name in only.split(',') {
                all.iter().find(|step| step.matches(name)).with_context(|| unknown(name))?;
            }
            all.retain(|step| only.split(',').any(|name| step.matches(name)));
            return Ok(all);
        }
        if let Some(from) = self.from {
            let first = all.iter().position(|step| step.matches(from));
            all.drain(..first.with_context(|| unknown(from))?);
            if all[0].tier > self.tier {
                bail!("{from} is a step of the full tier: add --full");
            }
        }
        all.retain(|step| step.tier <= self.tier);
        let (part, parts) = self.part.unwrap_or((1, 1));
        Ok(all.into_iter().skip(part - 1).step_by(parts).collect())
    }
}

fn parse_part(text: &str) -> Option<(usize, usize)> {
    let (part, parts) = text.split_once('/')?;
    let (part, parts) = (part.parse().ok()?, parts.parse().ok()?);
    (1..=parts).contains(&part).then_some((part, parts))
}

#[cfg(test)]
mod tests {
    use super::{Options, steps};
    use anyhow::Result;

    fn chosen(flags: &str) -> Result<Vec<String>> {
        let flags: Vec<&str> = flags.split_whitespace().collect();
        let steps = Options::parse(&flags)?.select_steps(steps::all_steps(0)?)?;
        Ok(steps.into_iter().map(|step| step.name).collect())
    }

    #[test]
    fn full_tier_extends_the_gate() {
        let (gate, full) = (chosen("").unwrap(), chosen("--full").unwrap());
        assert!(full.starts_with(&gate) && full.len() > gate.len());
        assert_eq!(chosen("--from tidy").unwrap(), gate[1..]);
    }

    #[test]
    fn every_step_runs_alone_by_name() {
        for name in chosen("--full").unwrap() {
            assert_eq!(chosen(&format!("--only {name}")).unwrap(), [name]);
        }
        assert_eq!(chosen("--only mutants-za*,fmt").unwrap(), ["fmt", "mutants-zab"]);
    }

    #[test]
    fn the_parts_together_are_the_tier() {
        let parts = (1..=7).flat_map(|part| chosen(&format!("--full --part {part}/7")).unwrap());
        let (mut parts, mut all): (Vec<_>, _) = (parts.collect(), chosen("--full").unwrap());
        parts.sort();
        all.sort();
        assert_eq!(parts, all);
        assert!(["0/2", "3/2", "1"].iter().all(|it| chosen(&format!("--part {it}")).is_err()));
    }

    #[test]
    fn invalid_flags_are_rejected() {
        for flags in ["--only", "--only fmt,typo", "--from api", "--only fmt --from tidy", "-x"] {
            assert!(chosen(flags).is_err(), "{flags}");
        }
    }
}
