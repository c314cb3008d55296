//! Lets a server find its cluster after all the addresses in the agents' `retry_join` have changed.

use super::files::MemberFiles;
use crate::host::GossipHost;
use std::net::SocketAddr;
use std::time::Duration;
use swim::{Input, Swim};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

/// Contacts the agents that the server knew before its restart, and then keeps that list current.
pub(super) async fn remember_agents(host: GossipHost, files: MemberFiles) {
    let mut saved = files.read_known_agents().unwrap_or_default();
    // The configured addresses come first, because they decide when the agent has joined.
    sleep(INTERVAL).await;
    contact_once(&host, &saved);
    loop {
        sleep(INTERVAL).await;
        let living = host.with_members(living_agents);
        if living.is_empty() || living == saved {
            continue;
        }
        let (files, written) = (files.clone(), living.clone());
        // The directory does not exist until the server has a member.
        if let Ok(Ok(())) = spawn_blocking(move || files.write_known_agents(&written)).await {
            saved = living;
        }
    }
}

fn contact_once(host: &GossipHost, addresses: &[SocketAddr]) {
    for &address in addresses {
        if !host.with_members(|swim| swim.seeds().any(|(seed, _)| seed == address)) {
            host.feed_gossip(Input::Join(vec![address]));
            host.with_core(|core, _, _| core.forget_seed(address));
        }
    }
}

fn living_agents(swim: &Swim) -> Vec<SocketAddr> {
    let living = swim.members().filter(|member| member.state.is_living());
    let others = living.map(|member| member.record.address).filter(|it| *it != swim.me().address);
    let mut addresses: Vec<SocketAddr> = others.collect();
    addresses.sort();
    addresses.truncate(AGENTS_MAX);
    addresses
}

const INTERVAL: Duration = Duration::from_secs(2);
/// Well above the number of servers, so that the list has other agents too.
const AGENTS_MAX: usize = 16;
