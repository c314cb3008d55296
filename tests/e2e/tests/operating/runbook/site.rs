//! An ensemble whose files only the operator and the servers write, as at a real site.

use super::scaling::line;
use anyhow::{Context, Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::servers::ServerKind;
use serde_json::Value;
use std::process::Command;

/// Runs a test with each engine. The attributes apply to all of them.
macro_rules! on_all_engines {
    ($(#[$attribute:meta])* $test:ident) => {
        mod $test {
            super::on_all_engines!($(#[$attribute])* $test, over_zab, QUORATE);
            super::on_all_engines!($(#[$attribute])* $test, over_raft, RAFT);
            super::on_all_engines!($(#[$attribute])* $test, over_paxos, PAXOS);
            super::on_all_engines!($(#[$attribute])* $test, over_totem, TOTEM);
        }
    };
    ($(#[$attribute:meta])* $test:ident, $name:ident, $kind:ident) => {
        #[test]
        $(#[$attribute])*
        fn $name() -> anyhow::Result<()> {
            super::$test(&e2e::servers::ServerKind::$kind)
        }
    };
}
pub(super) use on_all_engines;

/// Hosts with these ids and settings. The files of the first three list each other.
pub(super) fn site(kind: &ServerKind, ids: &[u64], settings: &[&str]) -> Result<Ensemble> {
    let ServerKind::Ours(engine) = kind else { anyhow::bail!("{kind} is not Quorate") };
    let mut config = e2e::faults::single_kind_config(kind);
    config.lines.push(format!("engine={engine}"));
    config.lines.extend(settings.iter().map(ToString::to_string));
    let mut ensemble = Ensemble::new(&vec![kind.clone(); ids.len()], config)?;
    ids.iter().enumerate().try_for_each(|(n, id)| ensemble.set_id(n, *id))?;
    let lines = [0, 1, 2].map(|n| line(&ensemble, n));
    (0..3).try_for_each(|n| ensemble.edit_config(n, &lines))?;
    Ok(ensemble)
}

/// The same, with the first three members serving.
pub(super) fn running_site(kind: &ServerKind, ids: &[u64], settings: &[&str]) -> Result<Ensemble> {
    let mut ensemble = site(kind, ids, settings)?;
    (0..3).try_for_each(|n| ensemble.start(n))?;
    ensemble.wait_until_all_serve()?;
    Ok(ensemble)
}

/// Runs `quorate`, and returns its exit code and output.
pub(super) fn run(words: &[&str]) -> Result<(i32, String)> {
    let output = Command::new(test_env::quorate_binary()?).args(words).output()?;
    let text = String::from_utf8([output.stdout, output.stderr].concat())?;
    Ok((output.status.code().context("it was killed")?, text))
}

/// Checks the exit code and a part of the output, and returns all of it.
pub(super) fn expect(words: &[&str], code: i32, part: &str) -> Result<String> {
    let found = run(words)?;
    ensure!(found.0 == code && found.1.contains(part), "{words:?}: {found:?}");
    Ok(found.1)
}

pub(super) fn zoo_cfg(ensemble: &Ensemble, n: usize) -> Result<String> {
    Ok(ensemble.write_config(n)?.display().to_string())
}

pub(super) fn running_hosts(ensemble: &Ensemble) -> String {
    Vec::from_iter(ensemble.addresses().iter().map(ToString::to_string)).join(",")
}

/// Waits until the next step that `ensemble status` names for the first three members has `part`.
pub(super) fn wait_for_advice(ensemble: &Ensemble, part: &str) -> Result<()> {
    let hosts = [0, 1, 2].map(|n| ensemble.address(n).to_string()).join(",");
    e2e::operator::wait_until(&format!("the status advises {part:?}"), || {
        let (_, text) = run(&["ensemble", "status", "--json", "--server", &hosts])?;
        let status: Value = serde_json::from_str(&text)?;
        ensure!(status["next_step"].as_str().is_some_and(|it| it.contains(part)), "{status}");
        Ok(true)
    })
}
