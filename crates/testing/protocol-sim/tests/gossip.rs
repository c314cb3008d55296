//! Tests of whole gossip clusters.

mod epidemic;
mod faults;
mod joining;
mod seeds;

use protocol_sim::gossip::{NotificationKind, Swarm};
use std::time::Duration;
use swim::{Config, Event, State};

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// A cluster whose members know each other.
fn settled(members: usize) -> Swarm {
    let mut swarm = Swarm::settled(Config::lan("test"), members, 1);
    swarm.run(ms(2_000));
    swarm.said.clear();
    swarm
}

/// The minimum and maximum number of live members known to any running member.
fn living(swarm: &Swarm) -> (usize, usize) {
    let known = || swarm.running().map(|host| swarm.member(host).living());
    (known().min().unwrap_or(0), known().max().unwrap_or(0))
}

/// Runs until every running member sees exactly the running members as alive. Returns how long that
/// took.
fn agree(swarm: &mut Swarm, within: Duration) -> Duration {
    let (began, count) = (swarm.now, swarm.running().count());
    while living(swarm) != (count, count) {
        let took = swarm.now.since(began);
        assert!(took < within, "{:?} of {count} are known after {took:?}", living(swarm));
        swarm.run(ms(20));
    }
    swarm.now.since(began)
}

/// The state of the member `name`, as seen by the member on `host`.
fn state(swarm: &Swarm, host: usize, name: &str) -> Option<State> {
    swarm.member(host).member(name).map(|seen| seen.state)
}

/// The number of failure events that members have reported to their hosts.
fn deaths(swarm: &Swarm) -> usize {
    let failed =
        |what: &NotificationKind| matches!(what, NotificationKind::Event(Event::Failed(_)));
    swarm.said.iter().filter(|said| failed(&said.what)).count()
}
