//! Teaching models: schemes that Quorate does not ship, because they lack what consensus provides,
//! and simplified sagas and messages.
//!
//! This module hosts a model: it provides the network, the clients and their timeouts. A model's
//! state becomes durable immediately, and only sagas and messages retransmit.

mod first_vote;
mod message;
mod primary_backup;
mod quorums;
mod saga;

pub(super) use first_vote::FIRST_VOTE;
pub(super) use message::MESSAGE;
pub(super) use primary_backup::PRIMARY_BACKUP;
pub(super) use quorums::QUORUMS;
pub(super) use saga::SAGA;

use super::{
    CLIENT, CLIENT_NAMES, CommandError, REQUESTS_HEADING, SERVER, SimulatedSystem, WRITE,
    define_command, faults, packet_net,
};
use crate::command::ResolvedCommand;
use crate::recorder::{self, SharedRecorder};
use crate::recording::{ClientOutcome, CommandDefinition};
use base::{Rng, Time};
use sim::sandbox::CLIENT_LATENCY;
use sim_kit::packets::{self, PacketNet};
use sim_kit::view::{LOG_ENTRIES_MAX, LogEntryView, MemberView};
use sim_kit::{Command, Event, TimedEventQueue, Trace, Violation};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use trace::view::{MessageDescription, RoleCategory, RoleDescription};

/// The servers of a model, and what its clients do.
trait TeachingModel {
    /// The commands that are specific to this model.
    fn supported_commands(&self) -> &'static [CommandDefinition];

    /// Performs a command that is specific to this model. Returns `false` for any other command.
    fn execute_custom_command(
        &mut self,
        environment: &mut ModelEnvironment,
        command: &ResolvedCommand,
    ) -> Result<bool, CommandError>;

    /// Handles a message that has arrived at a server or a client.
    fn receive(&mut self, environment: &mut ModelEnvironment, message: &ModelMessage);

    /// Handles the timer of [`ModelEnvironment::start_retry_timer`].
    fn retry(&mut self, _environment: &mut ModelEnvironment, _operation: usize) {}

    fn client_count(&self) -> usize {
        CLIENT_NAMES.len()
    }

    /// A server's noun and id.
    fn server_name(&self, server: usize) -> (&'static str, String) {
        ("server", (server + 1).to_string())
    }

    /// A server's role and log.
    fn server_view(&self, server: usize) -> (RoleDescription, Vec<LogEntryView>);
}

/// A message. All models use this one type, and each uses only the fields that it needs.
#[derive(Clone, Debug, Default)]
struct ModelMessage {
    from: usize,
    to: usize,
    kind: &'static str,
    /// The client's operation that caused the message.
    operation: usize,
    values: Vec<u64>,
}

#[derive(Debug)]
enum ScheduledEvent {
    Arrives(ModelMessage),
    TimesOut { operation: usize },
    RetryIsDue { server: usize, operation: usize },
}

/// The environment in which a model runs. The servers have the first indexes, and the clients come
/// after them.
struct ModelEnvironment {
    now: Time,
    servers: usize,
    recorder: SharedRecorder,
    trace: Trace,
    events: TimedEventQueue<ScheduledEvent>,
    net: PacketNet,
    rng: Rng,
    down: BTreeSet<usize>,
    /// The event of each operation's latest retry timer.
    retry_timers: BTreeMap<usize, u64>,
}

const OPERATION_TIMEOUT: Duration = Duration::from_millis(500);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

const TIMESTAMPS_PER_MICROSECOND: u64 = 1_000;

const READ: CommandDefinition = define_command(
    (REQUESTS_HEADING, "read", "Read"),
    &[CLIENT, SERVER],
    "The client reads x through this server.",
);

impl ModelEnvironment {
    /// Sends a message to `to`. The sender is the member that received the message `cause`.
    fn send(
        &mut self,
        cause: &ModelMessage,
        to: usize,
        view: MessageDescription,
        values: Vec<u64>,
    ) {
        let (from, kind, content) = (cause.to, view.name, vec![view]);
        let Some(delay) = self.net.draw_datagram_delays(from, to, &mut self.rng).next() else {
            return self.trace.record(self.now, || Event::Dropped { from, to, content });
        };
        let delay = if from.max(to) < self.servers { delay } else { CLIENT_LATENCY };
        let message = ModelMessage { from, to, kind, operation: cause.operation, values };
        let id = self.events.push(self.now + delay, ScheduledEvent::Arrives(message));
        self.trace.record(self.now, || Event::Sent { id, from, to, content });
    }

    /// Starts the timeout of an operation. Returns a placeholder packet, to pass as the `cause` of
    /// the operation's first messages.
    fn start_timeout(&mut self, client: usize, operation: usize) -> ModelMessage {
        self.events.push(self.now + OPERATION_TIMEOUT, ScheduledEvent::TimesOut { operation });
        ModelMessage { to: client, operation, ..ModelMessage::default() }
    }

    /// Replaces the operation's retry timer. It fires only while the server runs.
    fn start_retry_timer(&mut self, server: usize, operation: usize) {
        let event = ScheduledEvent::RetryIsDue { server, operation };
        self.retry_timers.insert(operation, self.events.push(self.now + RETRY_INTERVAL, event));
    }

    /// Sends a client's `write` or `read` to its server. Returns `false` for any other command.
    fn send_client_request(&mut self, command: &ResolvedCommand) -> bool {
        let ("write" | "read", &[client, server]) = (command.verb, &command.members[..]) else {
            return false;
        };
        let (mut recorder, at) = (self.recorder.borrow_mut(), format!(" at server {}", server + 1));
        let (operation, view, values) = if command.verb == "write" {
            let (operation, value) = recorder.begin_write(self.now, client, &at);
            let view = MessageDescription::new("write", "A client's write.").with(&[("x", &value)]);
            (operation, view, vec![value])
        } else {
            let operation = recorder.begin_operation(self.now, client, format!("read{at}"));
            (operation, MessageDescription::new("read", "A client's read."), Vec::new())
        };
        drop(recorder);
        let cause = self.start_timeout(client, operation);
        self.send(&cause, server, view, values);
        true
    }

    /// Sends the result of an operation to its client, such as `done`, `refused`, or a `value`.
    fn reply(&mut self, cause: &ModelMessage, kind: &'static str, value: Option<u64>) {
        let client = self.recorder.borrow().recording.operations[cause.operation].client;
        let mut view = MessageDescription::new(kind, "The result of a client's request.");
        view.fields.extend(value.map(|value| ("x", value.to_string())));
        self.send(cause, client, view, value.into_iter().collect());
    }

    /// Gives the value of a client's write a timestamp from a clock that is `ahead` by this much.
    fn assign_timestamp(&self, write: &ModelMessage, ahead: Duration) {
        let mut recorder = self.recorder.borrow_mut();
        // The value breaks ties. It is unique, and below the number of commands.
        let micros = recorder.to_recording_micros(self.now + ahead);
        let timestamp = micros * TIMESTAMPS_PER_MICROSECOND + write.values[0];
        recorder.record_timestamp(write.operation, timestamp);
    }

    /// The timestamp of a value. A real protocol would send it along with the value.
    fn timestamp_of(&self, value: u64) -> u64 {
        self.recorder.borrow().timestamps.get(&value).copied().unwrap_or(0)
    }

    fn complete_operation(&self, operation: usize, outcome: ClientOutcome, result: &str) {
        self.recorder.borrow_mut().complete_operation(self.now, operation, outcome, result);
    }
}

/// A model on its host.
struct TeachingModelSystem {
    model: Box<dyn TeachingModel>,
    host: ModelEnvironment,
}

fn start(
    model: impl TeachingModel + 'static,
    servers: u64,
    seed: u64,
    recorder: &SharedRecorder,
) -> Box<dyn SimulatedSystem> {
    let mut environment = ModelEnvironment {
        now: Time::ZERO,
        servers: servers as usize,
        recorder: recorder.clone(),
        trace: recorder::recording_trace(recorder),
        events: TimedEventQueue::default(),
        net: packet_net(),
        rng: Rng::new(seed),
        down: BTreeSet::new(),
        retry_timers: BTreeMap::new(),
    };
    for (at, name) in CLIENT_NAMES.into_iter().take(model.client_count()).enumerate() {
        let role = RoleDescription::new(
            RoleCategory::Normal,
            "running",
            "It sends the requests that you give it.",
        );
        let view = MemberView { is_client: true, ..MemberView::new("client", name, Some(role)) };
        environment.trace.record_state(Time::ZERO, environment.servers + at, view);
    }
    let mut system = TeachingModelSystem { model: Box::new(model), host: environment };
    system.trace_server_states();
    Box::new(system)
}

impl TeachingModelSystem {
    fn trace_server_states(&mut self) {
        for server in 0..self.host.servers {
            let (role, mut log) = self.model.server_view(server);
            let log = log.split_off(log.len().saturating_sub(LOG_ENTRIES_MAX));
            let (noun, id) = self.model.server_name(server);
            let view =
                MemberView::new(noun, id, (!self.host.down.contains(&server)).then_some(role));
            self.host.trace.record_state(self.host.now, server, MemberView { log, ..view });
        }
    }

    fn retry(&mut self, timer: u64, server: usize, operation: usize) {
        if self.host.retry_timers.get(&operation) != Some(&timer) {
            return;
        }
        if self.host.down.contains(&server) {
            self.host.start_retry_timer(server, operation);
        } else {
            self.model.retry(&mut self.host, operation);
        }
    }

    fn deliver(&mut self, id: u64, message: &ModelMessage) {
        let environment = &mut self.host;
        if environment.down.contains(&message.to) {
            return environment.trace.record(environment.now, || Event::Lost { id });
        }
        environment.trace.record(environment.now, || Event::Delivered { id });
        match message.kind {
            "done" => {
                environment.complete_operation(message.operation, ClientOutcome::Succeeded, "ok")
            }
            "refused" => {
                environment.complete_operation(message.operation, ClientOutcome::Failed, "refused")
            }
            "value" => environment.recorder.borrow_mut().complete_read(
                environment.now,
                message.operation,
                message.values[0],
            ),
            _ => self.model.receive(environment, message),
        }
    }
}

impl SimulatedSystem for TeachingModelSystem {
    fn now(&self) -> Time {
        self.host.now
    }

    fn step(&mut self, until: Time) -> Result<bool, Violation> {
        let id = self.host.events.next_number();
        let Some((at, event)) = self.host.events.pop(until) else {
            self.host.now = until;
            return Ok(false);
        };
        self.host.now = at;
        match event {
            ScheduledEvent::Arrives(message) => self.deliver(id, &message),
            ScheduledEvent::TimesOut { operation } => {
                self.host.complete_operation(operation, ClientOutcome::Unknown, "timed out")
            }
            ScheduledEvent::RetryIsDue { server, operation } => self.retry(id, server, operation),
        }
        self.trace_server_states();
        Ok(true)
    }

    fn apply(&mut self, command: Command) -> Result<bool, Violation> {
        let ModelEnvironment { now, servers, events, trace, net, down, .. } = &mut self.host;
        trace.record(*now, || Event::Command(command.clone()));
        let link = |event: &ScheduledEvent| match event {
            ScheduledEvent::Arrives(message) => Some((message.from, message.to)),
            ScheduledEvent::TimesOut { .. } | ScheduledEvent::RetryIsDue { .. } => None,
        };
        let is_done = if let Command::PowerLoss { member } = command {
            member < *servers && down.insert(member)
        } else if let Command::Start { member } = command {
            down.remove(&member)
        } else {
            packets::hold_or_drop_in_flight((*now, &command), events, trace, link)
                || net.perform_link_command(&command)
        };
        self.trace_server_states();
        Ok(is_done)
    }

    fn supported_commands(&self) -> Vec<CommandDefinition> {
        faults::with_fault_commands(
            self.model.supported_commands(),
            &["pause", "wipe", "timer", "clock", "slow"],
        )
    }

    fn execute_custom_command(&mut self, command: &ResolvedCommand) -> Result<bool, CommandError> {
        let is_done = self.model.execute_custom_command(&mut self.host, command)?;
        self.trace_server_states();
        Ok(is_done)
    }
}
