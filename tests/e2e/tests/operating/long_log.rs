//! A member whose snapshots fail must not log more than its next start can load.

use crate::on_each_engine;
use anyhow::Result;
use e2e::ensemble::Ensemble;
use e2e::faults;
use e2e::load::create_open_znode;
use e2e::operator::wait_until;
use e2e::play::Client;
use e2e::program::Request;
use e2e::servers::ServerKind;
use std::fs;

on_each_engine!(a_member_waits_for_its_snapshot_and_resumes);

const BUDGET_MEGABYTES: u64 = 40;

fn a_member_waits_for_its_snapshot_and_resumes(kind: &ServerKind) -> Result<()> {
    let mut config = faults::long_timeout_config(kind);
    config.lines.push(format!("quorate.memoryBudget={BUDGET_MEGABYTES}m"));
    let (mut ensemble, logs) =
        (Ensemble::new(&vec![kind.clone(); 3], config)?, tempfile::tempdir()?);
    ensemble.add_config_line(2, &format!("dataLogDir={}", logs.path().display()));
    ensemble.start_all()?;
    let snapshots = ensemble.data_directory(2).join(format!("{kind}/version-2"));
    let elsewhere = snapshots.with_extension("elsewhere");
    fs::rename(&snapshots, &elsewhere)?;

    let data = "x".repeat(500_000);
    let mut written = 0;
    wait_until("the others have logged more than the budget", || {
        let mut client = Client::open(ensemble.address(0))?;
        while written < 2 * BUDGET_MEGABYTES {
            written += 1;
            let path = format!("/n{written}");
            create_open_znode(&mut client, &path, &data)?;
            client.call(Request::delete(&path))?;
        }
        Ok(true)
    })?;
    ensemble.wait_for_log(2, "takes no messages from the others until a snapshot is complete")?;
    wait_until("it has left the ensemble", || Ok(ensemble.znode_paths(2).is_err()))?;

    fs::rename(&elsewhere, &snapshots)?;
    ensemble.wait_until_all_serve()?;
    wait_until("it writes", || ensemble.create_znode(2, "/after").map(|()| true))?;
    ensemble.check_trees(0, 1..3)
}
