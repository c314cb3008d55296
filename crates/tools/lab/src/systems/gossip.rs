//! Gossip: membership, failure detection and the spread of updates.

use super::{
    Definition, REQUESTS, ROUND_TRIP, SERVER, Settings, Stop, System, control, faults, packet_net,
    setting, simulated_by,
};
use crate::api::SystemSummary;
use crate::command::Order;
use crate::recorder::{self, Shared};
use crate::recording::Control;
use base::Time;
use protocol_sim::gossip::Swarm;
use protocol_sim::gossip::host::Gossiper;
use sim_kit::{Command, Simulation};

pub(super) const GOSSIP: Definition = Definition {
    summary: SystemSummary {
        id: "gossip",
        title: "Gossip (SWIM)",
        about: "Agents probe each other at random, and pass on what they learn.",
        family: "gossip",
        is_model: false,
        settings: &[
            setting("size", "Agents", [3, 30, 200]),
            setting("loss", "Lost datagrams (%)", [0, 0, 50]),
        ],
        commands: &["1000 update 1"],
        until: 10_000_000,
    },
    origin: Time::from_millis(1_000),
    ready: 0,
    round_trip: ROUND_TRIP,
    invariants: &[],
    start,
};

struct Cluster {
    swarm: Swarm,
}

/// Creates `size` hosts, named 1, 2 and so on. Their programs are not started yet.
pub(super) fn swarm<G: Gossiper>(size: u64, seed: u64) -> Swarm<G> {
    let mut swarm = Swarm::new(swim::Config::lan("dc1"), (1..=size).map(|it| it.to_string()), seed);
    swarm.net = packet_net();
    swarm
}

fn start(settings: &Settings, seed: u64, recorder: &Shared) -> Result<Box<dyn System>, String> {
    let mut swarm: Swarm = swarm(settings["size"], seed);
    swarm.net.loss = settings["loss"] * 10;
    swarm.start_settled();
    *swarm.trace() = recorder::trace(recorder);
    swarm.show_members();
    Ok(Box::new(Cluster { swarm }))
}

impl System for Cluster {
    simulated_by!(swarm);

    fn controls(&self) -> Vec<Control> {
        let update = control(
            (REQUESTS, "update", "Spread an update"),
            &[SERVER],
            "The agent starts to gossip a new update.",
        );
        faults::after(&[update], &["slow"])
    }

    fn perform(&mut self, order: &Order) -> Result<bool, Stop> {
        let ("update", &[member]) = (order.verb, &order.members[..]) else { return Ok(false) };
        if !self.swarm.hosts[member].is_running() {
            return Err("the agent is down or paused".into());
        }
        Ok(self.swarm.apply(Command::Request { member })?)
    }
}
