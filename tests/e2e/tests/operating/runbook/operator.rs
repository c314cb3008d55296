//! A script that performs the steps of `quorate ensemble change --json`.

use super::site::{expect, run, running_hosts, zoo_cfg};
use super::writer::CheckedWriter;
use anyhow::{Context, Result, bail, ensure};
use e2e::ensemble::Ensemble;
use e2e::operator::wait_until;
use serde_json::Value;
use std::thread;

/// How the script performs a reload that several members may take at the same time.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reloads {
    /// It reads only `member` and `lines`, and ignores `members`.
    OneByOne,
    AllAtOnce,
}

/// A goal, and the way in which the script pursues it.
pub(super) struct Change<'a> {
    /// The hosts of the wanted members.
    pub(super) hosts: &'a [usize],
    /// Their server lines.
    pub(super) wanted: Vec<String>,
    /// The only host in `--server`; `None` for all that run.
    pub(super) asked: Option<usize>,
    pub(super) reloads: Reloads,
}

impl Change<'_> {
    /// Takes the command's steps until it is done, and returns them.
    pub(super) fn follow(
        &self,
        ensemble: &mut Ensemble,
        writer: &CheckedWriter,
    ) -> Result<Vec<String>> {
        let mut steps = Vec::new();
        while steps.len() < STEPS_MAX {
            let progress = format!("toward {:?}, after {steps:?}", self.hosts);
            let Some(step) = self.next_step(ensemble).context(progress.clone())? else {
                for n in ensemble.running_members() {
                    if !self.hosts.contains(&n) {
                        ensemble.stop(n)?;
                    }
                }
                writer.check(ensemble)?;
                return Ok(steps);
            };
            steps.push(
                self.perform(ensemble, &step).with_context(|| format!("{progress}: {step}"))?,
            );
            writer.wait_for_write(&format!("{progress} and {step}"))?;
        }
        bail!("the change does not end: {steps:?}")
    }

    /// `None` if the change is done.
    fn next_step(&self, ensemble: &Ensemble) -> Result<Option<Value>> {
        let servers = match self.asked {
            Some(n) => ensemble.address(n).to_string(),
            None => running_hosts(ensemble),
        };
        let wanted = self.wanted.join(",");
        let flags = ["--json", "--yes", "--timeout", "60", "--server", &servers];
        let (code, text) = run(&[&["ensemble", "change", &wanted][..], &flags].concat())?;
        if code == 0 {
            return Ok(None);
        }
        ensure!(code == 4, "{text}");
        Ok(Some(serde_json::from_str(text.lines().last().context("no step")?)?))
    }

    fn perform(&self, ensemble: &mut Ensemble, step: &Value) -> Result<String> {
        let action = step["action"].as_str().context("no action")?;
        if self.reloads == Reloads::AllAtOnce
            && let Some(members) = step["members"].as_array()
        {
            return reload_at_once(ensemble, members);
        }
        let candidates =
            if action == "start" { self.hosts.to_vec() } else { ensemble.running_members() };
        let n = host_of(ensemble, &candidates, step)?;
        if matches!(action, "stop" | "restart") {
            ensemble.stop(n)?;
        }
        if action != "stop" {
            ensemble.edit_config(n, &lines_of(step)?)?;
        }
        if action == "reload" {
            reload(&zoo_cfg(ensemble, n)?)?;
        } else if action != "stop" {
            ensemble.start(n)?;
            wait_until("it responds", || member_status(ensemble, n).map(|_| true))?;
        }
        Ok(format!("{action} {}", ensemble.id(n)))
    }
}

fn reload_at_once(ensemble: &mut Ensemble, members: &[Value]) -> Result<String> {
    let mut files = Vec::new();
    let mut ids = Vec::new();
    for member in members {
        let n = host_of(ensemble, &ensemble.running_members(), member)?;
        ensemble.edit_config(n, &lines_of(member)?)?;
        files.push(zoo_cfg(ensemble, n)?);
        ids.push(ensemble.id(n));
    }
    // The last member is the first to begin, unlike in the printed order.
    let tasks =
        Vec::from_iter(files.into_iter().rev().map(|it| thread::spawn(move || reload(&it))));
    for task in tasks {
        task.join().expect("no panic")?;
    }
    ids.sort_unstable();
    Ok(format!("reload {ids:?}"))
}

fn host_of(ensemble: &Ensemble, candidates: &[usize], step: &Value) -> Result<usize> {
    let found = candidates.iter().find(|n| step["member"] == ensemble.id(**n));
    found.copied().context("no host has that member")
}

fn lines_of(step: &Value) -> Result<Vec<String>> {
    Ok(serde_json::from_value(step["lines"].clone())?)
}

pub(super) fn reload(file: &str) -> Result<()> {
    expect(&["ensemble", "reload", file], 0, "has reread its server lines").map(drop)
}

pub(super) fn member_status(ensemble: &Ensemble, n: usize) -> Result<Value> {
    Ok(serde_json::from_str(&e2e::raw::four_letter_word(ensemble.address(n), "qsts")?)?)
}

/// Every member must start again with the files that the change has left.
pub(super) fn restart_all(ensemble: &mut Ensemble, writer: &CheckedWriter) -> Result<()> {
    let members = ensemble.running_members();
    members.iter().try_for_each(|n| ensemble.kill(*n))?;
    members.iter().try_for_each(|n| ensemble.start(*n))?;
    ensemble.wait_until_all_serve()?;
    writer.check(ensemble)
}

const STEPS_MAX: usize = 40;
