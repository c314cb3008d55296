//! Runs steps, and collects their failures.
//!
//! Tests with real processes leave the processors idle for much of their time. CPU-bound steps
//! therefore run in parallel with those tests. These steps get the lowest priority, so that they do
//! not slow down tests that have timeouts.

use super::results::ResultLog;
use super::steps::{BinaryProfile, Step};
use crate::project_files;
use anyhow::{Error, Result, ensure};
use std::io::Write;
use std::process::Command;
use std::sync::Mutex;
use std::time::Instant;

pub(super) struct Runner {
    keep_going: bool,
    log: Option<ResultLog>,
    /// The binaries whose build was started, each with whether its build succeeded.
    built: Mutex<Vec<(BinaryProfile, bool)>>,
    passed: Mutex<Vec<String>>,
    failures: Mutex<Vec<Error>>,
}

impl Runner {
    pub(super) fn new(keep_going: bool, log: Option<ResultLog>) -> Runner {
        let (built, passed, failures) = Default::default();
        Runner { keep_going, log, built, passed, failures }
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
        let is_new =
            |binary: &BinaryProfile| lock(&self.built).iter().all(|(built, _)| built != binary);
        if let Some(binary) = step.binary.filter(|binary| is_new(binary) && !self.has_stopped()) {
            let result = run_step(&binary.build_step());
            lock(&self.built).push((binary, result.is_ok()));
            lock(&self.failures).extend(result.err());
        }
    }

    /// Fails unless all these steps have passed. The error names every step that has not passed,
    /// because steps do not finish in the order in which they are listed.
    pub(super) fn check_all_passed<'a>(self, steps: impl Iterator<Item = &'a Step>) -> Result<()> {
        let names = steps.map(|step| &step.name).filter(|name| !lock(&self.passed).contains(name));
        let remaining = names.cloned().collect::<Vec<_>>().join(",");
        let failures: String = lock(&self.failures).iter().map(|it| format!("{it:#}\n")).collect();
        ensure!(remaining.is_empty(), "{failures}to continue: cargo xtask ci --only {remaining}");
        Ok(())
    }

    /// A failed build stops even a run with `--keep-going`.
    fn has_stopped(&self) -> bool {
        let lacks_binary = lock(&self.built).iter().any(|(_, succeeded)| !succeeded);
        lacks_binary || !(self.keep_going || lock(&self.failures).is_empty())
    }

    fn run_and_record(&self, step: &Step, run: impl FnOnce() -> Result<()>) {
        let start = Instant::now();
        let result = run();
        let record = |log: &ResultLog| log.record(&step.name, result.is_ok(), start.elapsed());
        let recorded = self.log.as_ref().map_or(Ok(()), record);
        match result.and(recorded) {
            Ok(()) => lock(&self.passed).push(step.name.clone()),
            Err(error) => lock(&self.failures).push(error),
        }
    }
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
    use super::Runner;
    use crate::ci::steps::step;

    #[test]
    fn a_failure_in_the_background_counts_and_stops_later_steps() {
        let steps = [step("a", "true"), step("b", "false"), step("c", "true"), step("d", "true")];
        for (keep_going, remaining) in [(false, "b,c,d"), (true, "b")] {
            let runner = Runner::new(keep_going, None);
            runner.run_at_lowest_priority(&steps[..3]);
            runner.run_in_foreground(&steps[3..]);
            let error = runner.check_all_passed(steps.iter()).unwrap_err().to_string();
            assert_eq!(
                error,
                format!("b failed: false\nto continue: cargo xtask ci --only {remaining}")
            );
        }
    }
}
