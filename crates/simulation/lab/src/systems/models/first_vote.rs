//! A teaching model of a decision without ballots: each acceptor votes for the first value that it
//! receives, and a majority chooses a value.

use super::{CLIENT_NAMES, ModelEnvironment, ModelMessage, TeachingModel};
use crate::api::SystemSummary;
use crate::command::ResolvedCommand;
use crate::recording::{ClientOutcome, CommandDefinition};
use crate::systems::{
    CLIENT, CommandError, REQUESTS_HEADING, SystemDefinition, define_command, define_setting,
};
use sim_kit::view::LogEntryView;
use std::collections::BTreeMap;
use trace::view::{MessageDescription, RoleCategory, RoleDescription, comma_separated};

pub(crate) const FIRST_VOTE: SystemDefinition = SystemDefinition {
    summary: SystemSummary {
        id: "first-vote",
        title: "First vote wins",
        about: "Each acceptor votes once, for the first value that it receives.",
        family: "vote",
        settings: &[define_setting("size", "Acceptors", [1, 3, 7])],
        commands: &["1000 propose A"],
        ..super::PRIMARY_BACKUP.summary
    },
    round_trip: 2 * sim::sandbox::CLIENT_LATENCY.as_micros() as u64,
    start: |settings, seed, recorder| {
        let model = FirstValueWinsModel {
            votes: vec![None; settings["size"] as usize],
            reported: BTreeMap::new(),
        };
        Ok(super::start(model, settings["size"], seed, recorder))
    },
    ..super::PRIMARY_BACKUP
};

/// The acceptors' state. Each client proposes its own number as the value.
struct FirstValueWinsModel {
    votes: Vec<Option<u64>>,
    /// For each proposal, the votes that its client has received.
    reported: BTreeMap<usize, Vec<u64>>,
}

fn proposer_name(value: u64) -> &'static str {
    CLIENT_NAMES[value as usize]
}

impl TeachingModel for FirstValueWinsModel {
    fn supported_commands(&self) -> &'static [CommandDefinition] {
        const PROPOSE: CommandDefinition = define_command(
            (REQUESTS_HEADING, "propose", "Propose"),
            &[CLIENT],
            "The client proposes its own name to all acceptors.",
        );
        &[PROPOSE]
    }

    fn execute_custom_command(
        &mut self,
        environment: &mut ModelEnvironment,
        command: &ResolvedCommand,
    ) -> Result<bool, CommandError> {
        let ("propose", &[client]) = (command.verb, &command.members[..]) else { return Ok(false) };
        let value = (client - environment.servers) as u64;
        let operation = environment.recorder.borrow_mut().begin_operation(
            environment.now,
            client,
            format!("propose {}", proposer_name(value)),
        );
        let cause = environment.start_timeout(client, operation);
        let view = MessageDescription::new("Propose", "Asks an acceptor to vote for a value.")
            .with(&[("value", &proposer_name(value))]);
        (0..environment.servers)
            .for_each(|acceptor| environment.send(&cause, acceptor, view.clone(), vec![value]));
        Ok(true)
    }

    fn receive(&mut self, environment: &mut ModelEnvironment, message: &ModelMessage) {
        let value = message.values[0];
        if message.kind == "Propose" {
            let vote = *self.votes[message.to].get_or_insert(value);
            let view = MessageDescription::new("Vote", "Reports the acceptor's one vote.")
                .with(&[("value", &proposer_name(vote))]);
            return environment.send(message, message.from, view, vec![vote]);
        }
        let reported = self.reported.entry(message.operation).or_default();
        reported.push(value);
        if 2 * reported.iter().filter(|vote| **vote == value).count() > environment.servers {
            environment.complete_operation(
                message.operation,
                ClientOutcome::Succeeded,
                &format!("{} is chosen", proposer_name(value)),
            );
        } else if reported.len() == environment.servers {
            environment.complete_operation(message.operation, ClientOutcome::Failed, "no majority");
        }
    }

    fn server_view(&self, server: usize) -> (RoleDescription, Vec<LogEntryView>) {
        let role = match self.votes[server] {
            None => RoleDescription::new(
                RoleCategory::Normal,
                "acceptor",
                "It will vote for the first value.",
            ),
            Some(_) => {
                RoleDescription::new(RoleCategory::Done, "voted", "It never changes its vote.")
            }
        };
        (
            role.with(&[("vote", &comma_separated(self.votes[server].map(proposer_name)))]),
            Vec::new(),
        )
    }
}
