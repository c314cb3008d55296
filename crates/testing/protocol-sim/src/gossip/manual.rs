//! A gossip cluster as a [`Simulation`], which a caller steps and injects faults into.

use crate::gossip::host::{Gossiper, Power, host_at};
use crate::gossip::swarm::{Swarm, SwarmEvent};
use base::Time;
use sim_kit::{Command, InFlight, MemberState, Process, Simulation, Trace, Violation};
use std::time::Duration;
use swim::{Input, Name, State};

impl<G: Gossiper> Simulation for Swarm<G> {
    /// The member's view of the cluster.
    type State = Vec<(Name, State)>;

    fn now(&self) -> Time {
        self.now
    }

    fn step(&mut self, until: Time) -> Result<bool, Violation> {
        Ok(Swarm::step(self, until))
    }

    fn size(&self) -> usize {
        self.hosts.len()
    }

    fn member_state(&self, member: usize) -> MemberState<Self::State> {
        let host = &self.hosts[member];
        let known = host.swim.iter().flat_map(|program| program.swim().members());
        MemberState {
            name: host.name.clone(),
            process: Process::of(host.swim.is_some(), !host.is_running()),
            state: known.map(|seen| (seen.record.name.clone(), seen.state)).collect(),
        }
    }

    /// Only datagrams are listed, not the exchanges over TCP.
    fn in_flight(&self) -> Vec<InFlight> {
        let datagram = |(arrives, id, event): (Time, u64, &SwarmEvent)| {
            let SwarmEvent::Arrives(to, _, Input::Datagram { from, bytes }) = event else {
                return None;
            };
            let (from, bytes) = (host_at(*from)?, bytes.clone());
            Some(InFlight { id, from, to: *to, arrives, bytes, summary: String::new() })
        };
        self.events.iter().filter_map(datagram).collect()
    }

    fn trace(&mut self) -> &mut Trace {
        &mut self.trace
    }

    fn perform_command(&mut self, command: &Command) -> Result<bool, Violation> {
        match *command {
            Command::Block { .. } | Command::Unblock { .. } => {
                return Ok(self.net.perform(command));
            }
            Command::ClockRate { member, rate, .. } => {
                self.hosts[member].clock.set_rate(self.now, rate);
                self.plan_wake(member);
            }
            Command::ClockJump { member, ahead } => {
                self.hosts[member].jump(self.now, ahead);
                self.plan_wake(member);
            }
            Command::PowerLoss { member } => self.stop(member, Power::Off),
            Command::Start { member } if self.hosts[member].swim.is_some() => {}
            Command::Start { member } => G::start(self, member),
            Command::Pause { member, lasts } => self.stall(member, lasts),
            Command::Request { member } => G::request(self, member),
            Command::SlowLink { .. } | Command::Inject { .. } => return Ok(false),
        }
        Ok(true)
    }

    fn defer(&mut self, delay: Duration, command: Command) {
        self.events.push(self.now + delay, SwarmEvent::Command(command));
    }
}
