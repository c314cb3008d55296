//! The gate: runs all checks of a change, which [`steps`] lists.

mod steps;

use crate::{mutants, tree};
use anyhow::{Result, bail};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;
use steps::{Company, Extent, Step};

pub(crate) fn run(flags: &[&str]) -> Result<()> {
    let (mut install, mut is_full, mut only, mut from) = (true, false, None, None);
    let mut flags = flags.iter();
    while let Some(flag) = flags.next() {
        match *flag {
            "--no-install" => install = false,
            "--full" => is_full = true,
            "--only" => only = flags.next().copied(),
            "--from" => from = flags.next().copied(),
            other => {
                bail!(
                    "unknown flag {other}; allowed: --no-install, --full, --only STEP, --from STEP"
                )
            }
        }
    }
    let extent = if is_full { Extent::Full } else { Extent::Sample(mutants::commit()?) };
    let all = steps::all(extent);
    let Some(first) = all.iter().position(|step| only.or(from).is_none_or(|n| n == step.name))
    else {
        let names: Vec<&str> = all.iter().map(|step| step.name).collect();
        bail!("no such step; steps: {}", names.join(", "));
    };
    let (skipped, rest) = all.split_at(first);
    let quorate = &binary(extent)?;
    if install && only.is_none() {
        perform(&steps::install(), quorate)?;
    }
    let start = Instant::now();
    // No step may run the programs of an earlier change.
    skipped.iter().filter(|step| step.builds()).try_for_each(|step| perform(step, quorate))?;
    let chosen = if only.is_some() { &rest[..1] } else { rest };
    for together in chosen.chunk_by(|a, b| a.company == b.company && a.company != Company::None) {
        perform_together(together, quorate)?;
    }
    println!("ci: everything passed in {} s", start.elapsed().as_secs());
    Ok(())
}

/// The binary that the steps run.
fn binary(extent: Extent) -> Result<PathBuf> {
    let profile = if extent == Extent::Full { "release" } else { "debug" };
    Ok(std::path::absolute(Path::new("target").join(profile).join("quorate"))?)
}

/// Runs steps at the same time, and prints the output of each in one piece. If one fails, the
/// others still end before that is reported.
fn perform_together(steps: &[Step], quorate: &Path) -> Result<()> {
    if let [step] = steps {
        return perform(step, quorate);
    }
    let run = |step: &Step| {
        let start = Instant::now();
        let output = command(step, quorate).output()?;
        let seconds = start.elapsed().as_secs();
        let mut out = std::io::stdout().lock();
        writeln!(out, "ci: {}: {}", step.name, step.line)?;
        out.write_all(&output.stdout)?;
        out.write_all(&output.stderr)?;
        writeln!(out, "ci: {} took {seconds} s beside others", step.name)?;
        if !output.status.success() {
            bail!("{} failed: {}", step.name, step.line);
        }
        Ok(())
    };
    std::thread::scope(|scope| {
        let threads: Vec<_> = steps.iter().map(|step| scope.spawn(|| run(step))).collect();
        let ends = threads.into_iter().map(|thread| thread.join().expect("it does not panic"));
        ends.collect::<Vec<_>>().into_iter().collect()
    })
}

fn perform(step: &Step, quorate: &Path) -> Result<()> {
    println!("ci: {}: {}", step.name, step.line);
    let start = Instant::now();
    let status = command(step, quorate).status()?;
    println!("ci: {} took {} s", step.name, start.elapsed().as_secs());
    if !status.success() {
        bail!("{} failed: {}", step.name, step.line);
    }
    Ok(())
}

fn command(step: &Step, quorate: &Path) -> Command {
    let mut command = tree::command("sh");
    command
        .args(["-c", &step.line])
        .env("QUORATE_BIN", quorate)
        .env("QUORATE_TEST_REQUIRED", "1")
        .env("RUSTDOCFLAGS", "-D warnings");
    command
}
