//! Runs steps, and collects their failures.
//!
//! Tests with real processes leave the processors idle for much of their time. CPU-bound steps
//! therefore run in parallel with those tests. These steps get the lowest priority, so that they do
//! not slow down tests that have timeouts.
//!
//! A step that compiles for another platform is left to the hosted CI if the toolchain lacks its
//! target. It then counts neither as passed nor as failed.

use super::results::{Outcome, ResultLog};
use super::steps::{BinaryProfile, Step};
use crate::project_files;
use anyhow::{Error, Result, ensure};
use std::io::Write;
use std::path::Path;
use std::process::Command;
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// Where the steps run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Machine {
    Local,
    /// The hosted CI. No other machine would run a step that it leaves out.
    Hosted,
}

impl Machine {
    pub(super) fn current() -> Machine {
        if std::env::var_os("GITHUB_ACTIONS").is_some() { Machine::Hosted } else { Machine::Local }
    }
}

pub(super) struct Runner {
    machine: Machine,
    keep_going: bool,
    log: Option<ResultLog>,
    /// The binaries whose build was started, each with whether its build succeeded.
    built: Mutex<Vec<(BinaryProfile, bool)>>,
    passed: Mutex<Vec<String>>,
    not_run: Mutex<Vec<String>>,
    failures: Mutex<Vec<Error>>,
}

impl Runner {
    pub(super) fn new(machine: Machine, keep_going: bool, log: Option<ResultLog>) -> Runner {
        let (built, passed, not_run, failures) = Default::default();
        Runner { machine, keep_going, log, built, passed, not_run, failures }
    }

    /// Runs the steps in order. Adjacent steps of one group run at the same time.
    pub(super) fn run_in_foreground(&self, steps: &[Step]) {
        for group in steps.chunk_by(|a, b| a.group.is_some() && a.group == b.group) {
            group.iter().for_each(|step| self.build_for(step));
            match group {
                _ if self.has_stopped() => return,
                [step] => self.run_and_record(step, || run_step(step)),
                _ => std::thread::scope(|scope| {
                    for step in group {
                        scope.spawn(|| self.run_and_record(step, || run_step_buffered(step, 0)));
                    }
                }),
            }
        }
    }

    /// Runs the steps in order, at the lowest priority. Their binaries must have been built.
    pub(super) fn run_at_lowest_priority(&self, steps: &[Step]) {
        for step in steps.iter().take_while(|_| !self.has_stopped()) {
            self.run_and_record(step, || run_step_buffered(step, NICENESS_MAX));
        }
    }

    /// Builds the step's binary once per run, so that no step runs a stale binary.
    pub(super) fn build_for(&self, step: &Step) {
        if matches!(missing_target(step), Ok(Some(_))) {
            return;
        }
        let is_new =
            |binary: &BinaryProfile| lock(&self.built).iter().all(|(built, _)| built != binary);
        if let Some(binary) = step.binary.filter(|binary| is_new(binary) && !self.has_stopped()) {
            let result = run_step(&binary.build_step());
            lock(&self.built).push((binary, result.is_ok()));
            lock(&self.failures).extend(result.err());
        }
    }

    /// The last line of a run. Fails if any of these steps remains to be run on this machine. The
    /// error names every such step, because steps do not finish in the order in which they are
    /// listed.
    pub(super) fn summarize<'a>(
        self,
        steps: impl Iterator<Item = &'a Step>,
        time: Duration,
    ) -> Result<String> {
        let (passed, not_run) = (lock(&self.passed), lock(&self.not_run));
        let mut remaining: Vec<String> = steps.map(|step| step.name.clone()).collect();
        remaining.retain(|name| !passed.contains(name) && !not_run.contains(name));
        let failures: String = lock(&self.failures)
            .iter()
            .map(|it| {
                format!(
                    "{it:#}
"
                )
            })
            .collect();
        ensure!(
            remaining.is_empty(),
            "{failures}to continue: cargo xtask ci --only {}",
            remaining.join(",")
        );
        let seconds = time.as_secs();
        if not_run.is_empty() {
            return Ok(format!("everything passed in {seconds} s"));
        }
        let total = passed.len() + not_run.len();
        Ok(format!(
            "{} of {total} steps passed in {seconds} s; {}: {}",
            passed.len(),
            Outcome::NotRun,
            not_run.join(",")
        ))
    }

    /// A failed build stops even a run with `--keep-going`.
    fn has_stopped(&self) -> bool {
        let lacks_binary = lock(&self.built).iter().any(|(_, succeeded)| !succeeded);
        lacks_binary || !(self.keep_going || lock(&self.failures).is_empty())
    }

    fn run_and_record(&self, step: &Step, run: impl FnOnce() -> Result<()>) {
        let start = Instant::now();
        let result = self.run_if_possible(step, run);
        let outcome = *result.as_ref().unwrap_or(&Outcome::Failed);
        let record = |log: &ResultLog| log.record(&step.name, outcome, start.elapsed());
        let recorded = self.log.as_ref().map_or(Ok(()), record);
        match result.and(recorded) {
            Ok(()) if outcome == Outcome::NotRun => lock(&self.not_run).push(step.name.clone()),
            Ok(()) => lock(&self.passed).push(step.name.clone()),
            Err(error) => lock(&self.failures).push(error),
        }
    }

    fn run_if_possible(&self, step: &Step, run: impl FnOnce() -> Result<()>) -> Result<Outcome> {
        let Some(target) = missing_target(step)? else {
            run()?;
            return Ok(Outcome::Passed);
        };
        let reason = format!("it needs `rustup target add {target}`");
        ensure!(self.machine == Machine::Local, "{} failed: {reason}", step.name);
        println!("ci: {}: {}; {reason}", step.name, Outcome::NotRun);
        Ok(Outcome::NotRun)
    }
}

/// The step's Rust target, if the toolchain has no standard library for it.
fn missing_target(step: &Step) -> Result<Option<&'static str>> {
    let Some(target) = step.rust_target else { return Ok(None) };
    let output =
        Command::new("rustc").args(["--print=target-libdir", "--target", target]).output()?;
    ensure!(output.status.success(), "rustc: {}", String::from_utf8_lossy(&output.stderr));
    let is_installed = Path::new(str::from_utf8(&output.stdout)?.trim()).is_dir();
    Ok(if is_installed { None } else { Some(target) })
}

pub(super) fn run_step(step: &Step) -> Result<()> {
    println!("ci: {}: {}", step.name, step.command_line);
    let start = Instant::now();
    let status = step_command(step, 0)?.status()?;
    println!("ci: {} took {} s", step.name, start.elapsed().as_secs());
    ensure!(status.success(), "{} failed: {}", step.name, step.command_line);
    Ok(())
}

/// Prints the step's output in one piece at the end, because other steps run at the same time.
fn run_step_buffered(step: &Step, niceness: u8) -> Result<()> {
    let start = Instant::now();
    let output = step_command(step, niceness)?.output()?;
    let seconds = start.elapsed().as_secs();
    let mut out = std::io::stdout().lock();
    writeln!(out, "ci: {}: {}", step.name, step.command_line)?;
    out.write_all(&output.stdout)?;
    out.write_all(&output.stderr)?;
    writeln!(out, "ci: {} took {seconds} s in parallel with other steps", step.name)?;
    ensure!(output.status.success(), "{} failed: {}", step.name, step.command_line);
    Ok(())
}

fn step_command(step: &Step, niceness: u8) -> Result<Command> {
    let mut command = project_files::command("nice");
    command.args(["-n", &niceness.to_string(), "sh", "-c", &step.command_line]);
    if let Some(binary) = step.binary {
        command.env("QUORATE_BIN", std::path::absolute(binary.path())?);
    }
    Ok(command)
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().expect("no thread panics while it holds the lock")
}

const NICENESS_MAX: u8 = 19;

#[cfg(test)]
mod tests {
    use super::{Machine, Runner};
    use crate::ci::steps::{Step, step};
    use anyhow::Result;
    use std::process::Command;
    use std::time::Duration;

    /// rustc knows this target, but rustup has no standard library for it.
    const MISSING_TARGET: &str = "x86_64-unknown-haiku";

    fn run(machine: Machine, steps: &[Step]) -> Result<String> {
        let runner = Runner::new(machine, false, None);
        runner.run_in_foreground(steps);
        runner.summarize(steps.iter(), Duration::ZERO)
    }

    #[test]
    fn a_step_without_its_target_is_left_to_the_hosted_ci() {
        let steps = [step("a", "false").for_target(MISSING_TARGET), step("b", "true")];
        assert_eq!(
            run(Machine::Local, &steps).unwrap(),
            "1 of 2 steps passed in 0 s; not run: left to the hosted CI: a"
        );
    }

    #[test]
    fn a_missing_target_fails_in_the_hosted_ci() {
        let steps = [step("a", "true").for_target(MISSING_TARGET)];
        let error = run(Machine::Hosted, &steps).unwrap_err().to_string();
        assert!(error.starts_with("a failed: it needs `rustup target add x86_64-"), "{error}");
    }

    #[test]
    fn a_misspelled_target_fails() {
        assert!(run(Machine::Local, &[step("a", "true").for_target("no-such-target")]).is_err());
    }

    #[test]
    fn a_step_with_its_target_runs() {
        let output = Command::new("rustc").arg("--print=host-tuple").output().unwrap();
        let host = String::from_utf8(output.stdout).unwrap().leak().trim();
        let run_line = |line| run(Machine::Local, &[step("a", line).for_target(host)]);
        assert_eq!(run_line("true").unwrap(), "everything passed in 0 s");
        assert!(run_line("false").is_err());
    }

    #[test]
    fn a_failure_in_the_background_counts_and_stops_later_steps() {
        let steps = [step("a", "true"), step("b", "false"), step("c", "true"), step("d", "true")];
        for (keep_going, remaining) in [(false, "b,c,d"), (true, "b")] {
            let runner = Runner::new(Machine::Local, keep_going, None);
            runner.run_at_lowest_priority(&steps[..3]);
            runner.run_in_foreground(&steps[3..]);
            let error = runner.summarize(steps.iter(), Duration::ZERO).unwrap_err().to_string();
            assert_eq!(
                error,
                format!("b failed: false\nto continue: cargo xtask ci --only {remaining}")
            );
        }
    }
}
