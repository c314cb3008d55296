//! A teaching model of primary-backup replication. An operator decides which server is the primary.

use super::{ModelEnvironment, ModelMessage, READ, TeachingModel, WRITE};
use crate::api::SystemSummary;
use crate::command::ResolvedCommand;
use crate::recording::CommandDefinition;
use crate::systems::{
    CommandError, ROUND_TRIP, SERVER, SystemDefinition, define_command, define_setting,
};
use base::Time;
use sim_kit::view::{EntryProgress, LogEntryView};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use trace::view::{MessageDescription, RoleCategory, RoleDescription};

pub(crate) const PRIMARY_BACKUP: SystemDefinition = SystemDefinition {
    summary: SystemSummary {
        id: "primary-backup",
        title: "Primary-backup",
        about: "One server takes all writes and copies them to the others, before or after it replies.",
        family: "register",
        is_model: true,
        settings: &[
            define_setting("size", "Servers", [2, 3, 7]),
            define_setting("synchronous", "Synchronous (1 is yes)", [0, 0, 1]),
        ],
        commands: &["1000 write A 1"],
        until: 2_000_000,
    },
    origin: Time::ZERO,
    ready: 0,
    round_trip: ROUND_TRIP,
    invariants: &[],
    replicated_fields: &["x", "vote"],
    start: |settings, seed, recorder| {
        let (size, is_synchronous) = (settings["size"], settings["synchronous"] == 1);
        let logs = vec![Vec::new(); size as usize];
        let model = PrimaryBackupModel { is_synchronous, logs, ..PrimaryBackupModel::default() };
        Ok(super::start(model, size, seed, recorder))
    },
};

#[derive(Default)]
struct PrimaryBackupModel {
    is_synchronous: bool,
    primary: usize,
    /// The former primaries. They do not act as backups.
    retired: BTreeSet<usize>,
    logs: Vec<Vec<u64>>,
    /// For each write, the backups that have not confirmed it.
    waiting: BTreeMap<usize, BTreeSet<usize>>,
}

impl PrimaryBackupModel {
    fn write(&mut self, environment: &mut ModelEnvironment, message: &ModelMessage) {
        environment.assign_timestamp(message, Duration::ZERO);
        self.logs[self.primary].extend(&message.values);
        let is_backup = |server: &usize| *server != self.primary && !self.retired.contains(server);
        let backups: BTreeSet<usize> = (0..environment.servers).filter(is_backup).collect();
        for backup in &backups {
            let view =
                MessageDescription::new("Replicate", "Copies the primary's log to a backup.");
            environment.send(
                message,
                *backup,
                view.with(&[("x", &message.values[0])]),
                self.logs[self.primary].clone(),
            );
        }
        if self.is_synchronous && !backups.is_empty() {
            self.waiting.insert(message.operation, backups);
        } else {
            environment.reply(message, "done", None);
        }
    }
}

impl TeachingModel for PrimaryBackupModel {
    fn supported_commands(&self) -> &'static [CommandDefinition] {
        const PROMOTE: CommandDefinition = define_command(
            ("Membership", "promote", "Promote"),
            &[SERVER],
            "An operator makes this server the primary, and retires the old one.",
        );
        &[WRITE, READ, PROMOTE]
    }

    fn execute_custom_command(
        &mut self,
        environment: &mut ModelEnvironment,
        command: &ResolvedCommand,
    ) -> Result<bool, CommandError> {
        let ("promote", &[server]) = (command.verb, &command.members[..]) else {
            return Ok(environment.send_client_request(command));
        };
        self.retired.insert(std::mem::replace(&mut self.primary, server));
        self.retired.remove(&server);
        Ok(true)
    }

    fn receive(&mut self, environment: &mut ModelEnvironment, message: &ModelMessage) {
        let log = &mut self.logs[message.to];
        match message.kind {
            "write" if message.to == self.primary => self.write(environment, message),
            "write" => environment.reply(message, "refused", None),
            "read" => environment.reply(message, "value", Some(log.last().copied().unwrap_or(0))),
            "Replicate" if message.from == self.primary => {
                // Ignore a copy of the log that arrives after a newer one.
                let age = |log: &[u64]| log.last().map(|value| environment.timestamp_of(*value));
                if age(&message.values) > age(log) {
                    log.clone_from(&message.values);
                }
                if self.is_synchronous {
                    let view = MessageDescription::new(
                        "Replicated",
                        "Confirms that the backup has the write.",
                    );
                    environment.send(message, message.from, view, Vec::new());
                }
            }
            "Replicated" => {
                let waiting = self.waiting.entry(message.operation).or_default();
                if waiting.remove(&message.from) && waiting.is_empty() {
                    environment.reply(message, "done", None);
                }
            }
            _ => {}
        }
    }

    fn server_view(&self, server: usize) -> (RoleDescription, Vec<LogEntryView>) {
        let role = if server == self.primary {
            RoleDescription::new(RoleCategory::Leading, "primary", "It takes all writes.")
        } else if self.retired.contains(&server) {
            RoleDescription::new(
                RoleCategory::Failed,
                "retired",
                "It was the primary, and gets no more copies.",
            )
        } else {
            RoleDescription::new(
                RoleCategory::Normal,
                "backup",
                "It stores what the primary sends.",
            )
        };
        let entry = |(value, at): (&u64, u32)| {
            LogEntryView::new(at, format!("x={value}"), EntryProgress::Applied)
        };
        let log = &self.logs[server];
        (role.with(&[("x", log.last().unwrap_or(&0))]), log.iter().zip(1..).map(entry).collect())
    }
}
