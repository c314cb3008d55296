//! Tests the runbook in `docs/operating/runbook.md`, and common mistakes in following it. The
//! `zab` module tests the procedures that are specific to ZAB.

mod advice;
mod changes;
mod disks;
mod founding;
mod lost_commits;
mod lost_logs;
mod observers;
mod operator;
mod orders;
mod partitions;
mod refusals;
mod restores;
mod sagas;
mod scaling;
mod settings;
mod site;
mod spellings;
mod undo;
mod upgrade;
mod writer;

use anyhow::Result;
use e2e::ensemble::Ensemble;
use e2e::faults;
use e2e::operator::wait_until;
use e2e::servers::ServerKind;

/// An ensemble whose members have not been started.
fn prepared(kind: &ServerKind, size: usize) -> Result<Ensemble> {
    let mut config = faults::config();
    config.lines.push("standaloneEnabled=false".to_owned());
    Ensemble::new(&vec![kind.clone(); size], config)
}

/// Three running members with the node `/a`.
fn three(kind: &ServerKind) -> Result<Ensemble> {
    let mut ensemble = prepared(kind, 3)?;
    ensemble.start_all()?;
    write(&ensemble, 0, "/a")?;
    Ok(ensemble)
}

/// Creates a node, retrying if an election interferes.
fn write(ensemble: &Ensemble, n: usize, path: &str) -> Result<()> {
    wait_until("a write is acknowledged", || {
        Ok(ensemble.create_znode(n, path).is_ok()
            || ensemble.znode_paths(n)?.iter().any(|it| it == path))
    })
}

fn wait_for_voters(ensemble: &Ensemble, ids: &[u64]) -> Result<()> {
    let shows = |n| wait_until("conf shows the voters", || Ok(ensemble.voters(n)? == ids));
    ensemble.running_members().into_iter().try_for_each(shows)
}
