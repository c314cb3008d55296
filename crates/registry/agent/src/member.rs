//! An agent as a single state machine: the registry layered on top of gossip.
//!
//! The outputs of each layer are inputs to the other. The remaining outputs are commands for the
//! host.

use base::{Machine, Time};
use bytes::Bytes;
use registry::{Presence, Registry, Topic};
use std::net::SocketAddr;
use std::time::Duration;
use swim::{Call, CallId, Event, Swim};

/// An agent without its sockets, files and clocks.
#[derive(Clone, Debug)]
pub struct AgentCore {
    swim: Swim,
    registry: Registry,
}

/// Commands for the host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Sends a datagram.
    Datagram {
        /// The destination address.
        to: SocketAddr,
        /// The complete payload.
        bytes: Bytes,
    },
    /// Connects, sends a request, and reports the result with [`swim::Input::Answered`].
    Ask(Call),
    /// Responds to a request and closes its connection.
    Answer(CallId, Bytes),
    /// The membership has changed.
    Event(Event),
    /// The results of client queries on these topics may have changed.
    Changed(Vec<Topic>),
    /// This agent has left, and the other agents have been notified.
    Gone,
}

impl AgentCore {
    /// Combines the two layers. They must have the same agent name.
    #[must_use]
    pub fn new(swim: Swim, registry: Registry) -> AgentCore {
        AgentCore { swim, registry }
    }

    /// The gossip layer, which tracks the membership.
    #[must_use]
    pub fn swim(&self) -> &Swim {
        &self.swim
    }

    /// Runs a closure that reads or modifies the registry. Changes are gossiped at once.
    pub fn with_registry<T>(
        &mut self,
        now: Time,
        out: &mut Vec<Output>,
        act: impl FnOnce(&mut Registry, &mut Vec<registry::Output>) -> T,
    ) -> T {
        let mut commands = Vec::new();
        let result = act(&mut self.registry, &mut commands);
        self.settle(now, Vec::new(), commands, out);
        result
    }

    /// Passes outputs between the two layers until only commands for the host remain.
    fn settle(
        &mut self,
        now: Time,
        mut gossip: Vec<swim::Output>,
        mut commands: Vec<registry::Output>,
        out: &mut Vec<Output>,
    ) {
        while !gossip.is_empty() || !commands.is_empty() {
            for output in std::mem::take(&mut gossip) {
                if let Some(fact) = fact(output, out) {
                    self.registry.handle(now, fact, &mut commands);
                }
            }
            for command in std::mem::take(&mut commands) {
                self.command(now, command, &mut gossip, out);
            }
        }
    }

    /// Performs a command of the registry.
    fn command(
        &mut self,
        now: Time,
        command: registry::Output,
        gossip: &mut Vec<swim::Output>,
        out: &mut Vec<Output>,
    ) {
        let input = match command {
            registry::Output::Spread { subject, bytes } => swim::Input::Spread { subject, bytes },
            registry::Output::Knows(hash) => swim::Input::Knows(hash),
            registry::Output::Answer { call, bytes } => swim::Input::Answer(call, bytes),
            registry::Output::Changed(topics) => return out.push(Output::Changed(topics)),
            registry::Output::Ask { call, to, bytes } => match self.swim.member(&to) {
                Some(member) => {
                    let to = member.record.address;
                    swim::Input::Ask(Call { id: call, to, bytes, within: ANSWER_MAX })
                }
                // Gossip has removed this member since the registry received the member's hash.
                None => {
                    let answer = Err(swim::Silence::Unreachable);
                    return gossip.push(swim::Output::Answered { call, answer });
                }
            },
        };
        self.swim.handle(now, input, gossip);
    }
}

/// Converts a gossip output into an input for the registry, or appends it to the host's commands.
fn fact(output: swim::Output, out: &mut Vec<Output>) -> Option<registry::Input> {
    match output {
        swim::Output::Datagram { to, bytes } => out.push(Output::Datagram { to, bytes }),
        swim::Output::Ask(call) => out.push(Output::Ask(call)),
        swim::Output::Answer(call, bytes) => out.push(Output::Answer(call, bytes)),
        swim::Output::Gone => out.push(Output::Gone),
        swim::Output::Heard(bytes) => return Some(registry::Input::Heard(bytes)),
        swim::Output::Knows { name, hash } => {
            return Some(registry::Input::Knows { name: name.to_string(), hash });
        }
        swim::Output::Asked { call, bytes } => {
            return Some(registry::Input::Asked { call, bytes });
        }
        swim::Output::Answered { call, answer } => {
            return Some(registry::Input::Answered { call, answer: answer.ok() });
        }
        swim::Output::Event(event) => {
            let presence = presence(&event);
            out.push(Output::Event(event));
            return presence;
        }
    }
    None
}

fn presence(event: &Event) -> Option<registry::Input> {
    let (name, presence) = match event {
        Event::Joined(name) | Event::Refuted(name) => (name, Presence::Alive),
        Event::Suspected { name, by, .. } => (name, Presence::Suspect { by: by.to_string() }),
        Event::Failed(name) => (name, Presence::Failed),
        Event::Left(name) => (name, Presence::Left),
        Event::Updated(_) | Event::Conflict { .. } => return None,
    };
    Some(registry::Input::Member { name: name.to_string(), presence })
}

impl Machine for AgentCore {
    type Input = swim::Input;
    type Output = Output;

    fn handle(&mut self, now: Time, input: swim::Input, out: &mut Vec<Output>) {
        let (mut gossip, mut commands) = (Vec::new(), Vec::new());
        let is_due = |deadline: Option<Time>| deadline.is_some_and(|deadline| deadline <= now);
        if input != swim::Input::TimerExpired || is_due(self.swim.deadline()) {
            self.swim.handle(now, input, &mut gossip);
        }
        if is_due(self.registry.deadline()) {
            self.registry.handle(now, registry::Input::TimerExpired, &mut commands);
        }
        self.settle(now, gossip, commands, out);
    }

    fn deadline(&self) -> Option<Time> {
        self.swim.deadline().into_iter().chain(self.registry.deadline()).min()
    }
}

/// How long the registry waits for a response, which may be large and use a slow link.
const ANSWER_MAX: Duration = Duration::from_secs(10);
