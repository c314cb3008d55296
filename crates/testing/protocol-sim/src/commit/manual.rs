//! A transaction as a [`Simulation`], which a caller steps and injects faults into.

use crate::commit::world::{COORDINATOR, Event, World, describe_message, name};
use atomic_commit::{Input, Stage};
use base::Time;
use sim_kit::{Command, InFlight, MemberState, Process, Simulation, Trace, Violation};
use std::time::Duration;

impl Simulation for World {
    /// The stage of a running participant.
    type State = Option<Stage>;

    fn now(&self) -> Time {
        self.now
    }

    fn step(&mut self, until: Time) -> Result<bool, Violation> {
        let has_stepped = World::step(self, until);
        self.breach.clone().map_or(Ok(has_stepped), Err)
    }

    fn size(&self) -> usize {
        self.ids().len()
    }

    fn member_state(&self, member: usize) -> MemberState<Option<Stage>> {
        let id = self.ids()[member];
        let process = Process::of(!self.down.contains(&id), false);
        MemberState { name: name(id), process, state: self.stage(id) }
    }

    fn in_flight(&self) -> Vec<InFlight> {
        let message = |(arrives, id, event): (Time, u64, &Event)| {
            let (from, to, summary) = match event {
                Event::Arrives { from, to, message } => (from, to, describe_message(*message)),
                Event::Proposed { from, to, outcome } => (from, to, format!("propose {outcome:?}")),
                Event::Told { from, to, outcome } => (from, to, format!("chosen {outcome:?}")),
                Event::Synod { from, to, message } => (from, to, format!("{message:?}")),
                Event::Command(_) | Event::Synced { .. } | Event::SynodSynced { .. } => {
                    return None;
                }
            };
            let (from, to) = (self.index(*from), self.index(*to));
            Some(InFlight { id, from, to, arrives, bytes: bytes::Bytes::new(), summary })
        };
        self.events.iter().filter_map(message).collect()
    }

    fn trace(&mut self) -> &mut Trace {
        &mut self.trace
    }

    fn leader(&self) -> Option<usize> {
        Some(self.index(COORDINATOR))
    }

    /// A request to the coordinator commits the transaction. A request to a participant rolls it
    /// back.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the network takes or refuses the rest")]
    fn perform_command(&mut self, command: &Command) -> Result<bool, Violation> {
        match *command {
            Command::PowerLoss { member } => self.crash(self.ids()[member]),
            Command::Start { member } => self.restart(self.ids()[member]),
            Command::Request { member: 0 } => self.give(COORDINATOR, Input::Begin),
            Command::Request { member } => self.give(self.ids()[member], Input::GiveUp),
            _ => return Ok(self.net.perform(command)),
        }
        Ok(true)
    }

    fn defer(&mut self, delay: Duration, command: Command) {
        self.events.push(self.now + delay, Event::Command(command));
    }
}
