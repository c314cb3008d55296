//! Reconfigurations after which the old members are stopped immediately. ZooKeeper, and Quorate
//! over ZAB, refuse to replace all voters with observers in one step.

use crate::on_each_engine;
use anyhow::{Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::faults;
use e2e::servers::ServerKind;
use quorate_client::{Client, Error, Reconfig};
use std::time::Duration;
use wire::quorum::PeerType::{Observer, Participant};

/// The time limit for a replacement, allowing for a busy machine.
const TIME_MAX: Duration = Duration::from_secs(60);

/// The last three of six members become the voters. As soon as the client has the response, the
/// first three are killed. If the reconfiguration still needed them, the ensemble would never
/// accept a write again.
fn old_voters_can_stop_after_reconfig(kind: &ServerKind) -> Result<()> {
    // Rarely, the new leader's first message reaches the client's server before the old leader's
    // last one. The client then gets no response, and the run shows nothing.
    ensure!(replace_voters(kind)? || replace_voters(kind)?, "`reconfig` got no response twice");
    Ok(())
}

/// Returns whether the client got a response to `reconfig`.
fn replace_voters(kind: &ServerKind) -> Result<bool> {
    let mut config = faults::long_timeout_config(kind);
    config.lines.extend(["reconfigEnabled=true", "skipACL=yes"].map(str::to_owned));
    let roles = [Participant, Participant, Participant, Observer, Observer, Observer];
    let mut ensemble = Ensemble::with_roles(&roles.map(|role| (kind.clone(), role)), config)?;
    ensemble.start_all()?;
    let addresses: Vec<_> = (3..6).map(|n| ensemble.address(n).to_string()).collect();
    let run = async {
        let client = Client::connect(&addresses.join(",")).await?;
        let (before, _) = client.config().await?;
        let members: Vec<_> = std::str::from_utf8(&before)?
            .lines()
            .filter(|line| line.contains(":observer"))
            .map(|line| line.replace(":observer", ":participant"))
            .collect();
        ensure!(members.len() == 3, "{before:?}");
        let change = Reconfig { members: Some(members.join(",")), ..Reconfig::default() };
        let (after, _) = match client.reconfig(change).await {
            Err(Error::OutcomeUnknown) => return Ok(false),
            response => response?,
        };
        (0..3).try_for_each(|old| ensemble.kill(old))?;
        ensure!(!std::str::from_utf8(&after)?.contains("observer"), "{after:?}");
        // The first attempt may have succeeded, with its response lost when the leader was killed.
        while !matches!(client.create("/after", "").await, Ok(_) | Err(Error::NodeExists)) {}
        client.close().await;
        Ok(true)
    };
    tokio::runtime::Runtime::new()?.block_on(async { tokio::time::timeout(TIME_MAX, run).await? })
}

on_each_engine!(old_voters_can_stop_after_reconfig);
