//! A teaching model of a register with read and write quorums, as in Dynamo without read repair.
//!
//! A request is coordinated by the server that the client sends it to. That server gives a write a
//! timestamp from its own clock, and the write with the highest timestamp wins.

use super::{
    ModelEnvironment, ModelMessage, READ, TIMESTAMPS_PER_MICROSECOND, TeachingModel, WRITE,
};
use crate::api::SystemSummary;
use crate::command::ResolvedCommand;
use crate::recording::CommandDefinition;
use crate::systems::{CommandError, SystemDefinition, define_setting, faults};
use sim_kit::view::LogEntryView;
use std::collections::BTreeMap;
use std::time::Duration;
use trace::view::{MessageDescription, RoleCategory, RoleDescription};

pub(crate) const QUORUMS: SystemDefinition = SystemDefinition {
    summary: SystemSummary {
        id: "quorums",
        title: "N/R/W quorums",
        about: "Any of N replicas takes a request, and waits for W copies or R answers.",
        settings: &[
            define_setting("size", "Replicas (N)", [3, 3, 7]),
            define_setting("r", "Read quorum (R)", [1, 2, 7]),
            define_setting("w", "Write quorum (W)", [1, 2, 7]),
        ],
        ..super::PRIMARY_BACKUP.summary
    },
    start: |settings, seed, recorder| {
        let [size, read, write] = ["size", "r", "w"].map(|name| settings[name] as usize);
        if read.max(write) > size {
            return Err("The quorums R and W cannot exceed the number of replicas.".to_owned());
        }
        let replicas = vec![Replica::default(); size];
        let model = QuorumRegisterModel { read, write, replicas, answers: BTreeMap::new() };
        Ok(super::start(model, size as u64, seed, recorder))
    },
    ..super::PRIMARY_BACKUP
};

struct QuorumRegisterModel {
    read: usize,
    write: usize,
    replicas: Vec<Replica>,
    /// For each operation, the values of the replicas that have answered.
    answers: BTreeMap<usize, Vec<u64>>,
}

#[derive(Clone, Default)]
struct Replica {
    value: u64,
    timestamp: u64,
    /// How far its clock is ahead.
    clock_error: Duration,
}

impl QuorumRegisterModel {
    /// Counts an answer at the coordinator, and replies to the client when it has a quorum.
    fn count_reply(
        &mut self,
        environment: &mut ModelEnvironment,
        message: &ModelMessage,
        is_write: bool,
        value: u64,
    ) {
        let answers = self.answers.entry(message.operation).or_default();
        answers.push(value);
        match is_write {
            true if answers.len() == self.write => environment.reply(message, "done", None),
            false if answers.len() == self.read => {
                let newest = answers.iter().max_by_key(|value| environment.timestamp_of(**value));
                environment.reply(message, "value", newest.copied());
            }
            true | false => {}
        }
    }
}

impl TeachingModel for QuorumRegisterModel {
    fn supported_commands(&self) -> &'static [CommandDefinition] {
        &[WRITE, READ, faults::ADVANCE_CLOCK]
    }

    fn execute_custom_command(
        &mut self,
        environment: &mut ModelEnvironment,
        command: &ResolvedCommand,
    ) -> Result<bool, CommandError> {
        let ("clock", &[server]) = (command.verb, &command.members[..]) else {
            return Ok(environment.send_client_request(command));
        };
        self.replicas[server].clock_error += command.duration();
        Ok(true)
    }

    fn receive(&mut self, environment: &mut ModelEnvironment, message: &ModelMessage) {
        let (new, carried) =
            (MessageDescription::new, message.values.first().copied().unwrap_or(0));
        let replica = &mut self.replicas[message.to];
        if message.kind == "write" {
            environment.assign_timestamp(message, replica.clock_error);
        }
        let timestamp = environment.timestamp_of(carried);
        if matches!(message.kind, "write" | "Put") && timestamp > replica.timestamp {
            (replica.value, replica.timestamp) = (carried, timestamp);
        }
        let own = replica.value;
        match message.kind {
            "write" | "read" => {
                let view = match message.kind {
                    "write" => {
                        new("Put", "Asks a replica to store a value, unless it has a newer one.")
                            .with(&[("x", &carried)])
                    }
                    _ => new("Get", "Asks a replica for its value."),
                };
                for other in (0..environment.servers).filter(|other| *other != message.to) {
                    environment.send(message, other, view.clone(), message.values.clone());
                }
                self.count_reply(environment, message, message.kind == "write", own);
            }
            "Put" => environment.send(
                message,
                message.from,
                new("Stored", "Confirms a write."),
                Vec::new(),
            ),
            "Get" => environment.send(
                message,
                message.from,
                new("Got", "Reports a replica's value.").with(&[("x", &own)]),
                vec![own],
            ),
            _ => self.count_reply(environment, message, message.kind == "Stored", carried),
        }
    }

    fn server_view(&self, server: usize) -> (RoleDescription, Vec<LogEntryView>) {
        let role = RoleDescription::new(
            RoleCategory::Normal,
            "replica",
            "It keeps the value with the highest timestamp that it has received.",
        );
        let Replica { value, timestamp, .. } = &self.replicas[server];
        let timestamp = format!("{} ms", timestamp / TIMESTAMPS_PER_MICROSECOND / 1_000);
        (role.with(&[("x", value), ("timestamp", &timestamp)]), Vec::new())
    }
}
