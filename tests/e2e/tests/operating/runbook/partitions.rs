//! Waiting for voters that a partition has cut off.

use anyhow::{Context, Result};
use e2e::ensemble::Ensemble;
use e2e::faults;
use e2e::network::Network;
use e2e::operator::wait_until;
use e2e::servers::ServerKind;
use std::collections::BTreeSet;

/// A connection that is kept would resume only at TCP's next retransmission, which comes later the
/// longer the partition has lasted.
#[test]
#[ignore = "needs root"]
fn connections_that_a_partition_has_stalled_are_closed() -> Result<()> {
    let (mut network, mut config) =
        (Network::new(3)?, faults::single_kind_config(&ServerKind::RAFT));
    config.lines.retain(|line| !line.starts_with("initLimit="));
    config.lines.push("initLimit=2".to_owned());
    let mut ensemble =
        Ensemble::in_namespaces(&vec![ServerKind::RAFT; 3], config, &network.namespaces)?;
    ensemble.start_all()?;
    let leader = ensemble.wait_for_leader()?;
    let table = format!("/proc/{}/net/tcp", ensemble.pid(leader).context("it runs")?);
    let others = (0..3).filter(|n| *n != leader);
    network.set_blocked_pairs(
        &others.flat_map(|n| [(leader, n), (n, leader)]).collect::<BTreeSet<_>>(),
    )?;
    wait_until("a connection stalls", || has_stalled_connection(&table))?;
    wait_until("it is closed", || Ok(!has_stalled_connection(&table)?))?;
    network.heal()?;
    ensemble.wait_until_all_serve()
}

/// Whether an established connection in the kernel's table has retransmitted without a response.
fn has_stalled_connection(table: &str) -> Result<bool> {
    Ok(std::fs::read_to_string(table)?.lines().any(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        matches!(fields[..], [_, _, _, "01", _, _, retransmits, ..] if retransmits != "00000000")
    }))
}
