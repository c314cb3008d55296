//! A teaching model of a transactional message: a shop stores an order, and has it shipped.
//!
//! It follows the rules of the transaction server's messages with a check-back. Deviations: the
//! coordinator keeps the messages on its own disk, and checks back after 100 ms.

use super::{ModelEnvironment, ModelMessage, TeachingModel};
use crate::api::SystemSummary;
use crate::command::ResolvedCommand;
use crate::recording::CommandDefinition;
use crate::systems::{CLIENT, CommandError, REQUESTS_HEADING, SystemDefinition, define_command};
use sim_kit::view::{EntryProgress, LogEntryView};
use std::collections::{BTreeMap, BTreeSet};
use trace::view::{MessageDescription, RoleCategory, RoleDescription};

pub(crate) const MESSAGE: SystemDefinition = SystemDefinition {
    summary: SystemSummary {
        id: "message",
        title: "Transactional message",
        about: "A service is called if and only if a local transaction commits.",
        family: "message",
        ..super::SAGA.summary
    },
    start: |_, seed, recorder| Ok(super::start(MessageModel::default(), 4, seed, recorder)),
    ..super::SAGA
};

const COORDINATOR: usize = 0;
const SHOP: usize = 1;
const DATABASE: usize = 2;
const SHIPPING: usize = 3;

/// The shop has no state, so a crash only makes it miss messages.
#[derive(Default)]
struct MessageModel {
    /// The coordinator's unfinished messages, and whether each is released.
    messages: BTreeMap<usize, bool>,
    /// The database's barrier: for each order, whether its commit came before its check-back.
    barrier: BTreeMap<usize, bool>,
    /// Shipping's barrier.
    parcels: BTreeSet<usize>,
}

impl MessageModel {
    /// The receiver, kind and meaning of the message that follows this one.
    fn react(&mut self, kind: &str, order: usize) -> Option<(usize, &'static str, &'static str)> {
        Some(match kind {
            "order" => (COORDINATOR, "prepare", "Stores a message, which is not sent yet."),
            "prepare" => {
                self.messages.insert(order, false);
                (SHOP, "held", "Says that the message is stored.")
            }
            "held" => (DATABASE, "commit", "Commits the order, with a row in the barrier's table."),
            "commit" if *self.barrier.entry(order).or_insert(true) => {
                (SHOP, "saved", "Says that the transaction has committed.")
            }
            "commit" => (SHOP, "late", "Says that the check-back has taken the row first."),
            "check" => {
                (DATABASE, "look", "Reads the barrier's row, and takes it if it is missing.")
            }
            "look" if *self.barrier.entry(order).or_insert(false) => {
                (SHOP, "yes", "Says that the transaction has committed.")
            }
            "look" => (SHOP, "no", "Says that the transaction can no longer commit."),
            "saved" | "yes" => (COORDINATOR, "release", "Lets the coordinator send the message."),
            "late" | "no" => (COORDINATOR, "drop", "Makes the coordinator delete the message."),
            "release" => {
                *self.messages.get_mut(&order)? = true;
                SHIP
            }
            "ship" => {
                self.parcels.insert(order);
                (COORDINATOR, "ok", "Says that the order is shipped.")
            }
            _ => {
                self.messages.remove(&order);
                return None;
            }
        })
    }
}

const SHIP: (usize, &str, &str) = (SHIPPING, "ship", "The message: asks for a parcel.");

impl TeachingModel for MessageModel {
    fn supported_commands(&self) -> &'static [CommandDefinition] {
        const ORDER: CommandDefinition = define_command(
            (REQUESTS_HEADING, "order", "Order"),
            &[CLIENT],
            "The client orders an item from the shop.",
        );
        &[ORDER]
    }

    fn execute_custom_command(
        &mut self,
        environment: &mut ModelEnvironment,
        command: &ResolvedCommand,
    ) -> Result<bool, CommandError> {
        let ("order", &[client]) = (command.verb, &command.members[..]) else { return Ok(false) };
        let (now, text) = (environment.now, "order".to_owned());
        let order = environment.recorder.borrow_mut().begin_operation(now, client, text);
        let cause = environment.start_timeout(client, order);
        environment.send(&cause, SHOP, MessageDescription::new("order", "An order."), Vec::new());
        Ok(true)
    }

    fn receive(&mut self, environment: &mut ModelEnvironment, message: &ModelMessage) {
        match message.kind {
            "prepare" | "release" => environment.start_retry_timer(COORDINATOR, message.operation),
            "saved" => environment.reply(message, "done", None),
            "late" => environment.reply(message, "refused", None),
            _ => {}
        }
        if let Some((to, kind, about)) = self.react(message.kind, message.operation) {
            environment.send(message, to, MessageDescription::new(kind, about), Vec::new());
        }
    }

    fn retry(&mut self, environment: &mut ModelEnvironment, order: usize) {
        let (to, kind, about) = match self.messages.get(&order) {
            Some(true) => SHIP,
            Some(false) => (SHOP, "check", "The check-back: asks whether the order has committed."),
            None => return,
        };
        let cause = ModelMessage { to: COORDINATOR, operation: order, ..ModelMessage::default() };
        environment.send(&cause, to, MessageDescription::new(kind, about), Vec::new());
        environment.start_retry_timer(COORDINATOR, order);
    }

    /// A third client would have the coordinator's id.
    fn client_count(&self) -> usize {
        2
    }

    fn server_name(&self, server: usize) -> (&'static str, String) {
        let id = if server == COORDINATOR { "C".to_owned() } else { server.to_string() };
        (["coordinator", "shop", "database", "shipping"][server], id)
    }

    fn server_view(&self, server: usize) -> (RoleDescription, Vec<LogEntryView>) {
        let role = |about| RoleDescription::new(RoleCategory::Normal, "serving", about);
        let orders = self.barrier.iter().filter(|(_, has_committed)| **has_committed);
        let (role, entries): (_, Vec<usize>) = match server {
            COORDINATOR => {
                let role = role("It holds messages until it knows the outcome of their orders.");
                (role.with(&[("messages", &self.messages.len())]), Vec::new())
            }
            SHOP => (role("It keeps nothing across a crash."), Vec::new()),
            DATABASE => {
                let orders: Vec<usize> = orders.map(|(order, _)| *order).collect();
                (role("It stores the orders.").with(&[("orders", &orders.len())]), orders)
            }
            _ => {
                let role =
                    role("It ships each order once.").with(&[("parcels", &self.parcels.len())]);
                (role, self.parcels.iter().copied().collect())
            }
        };
        let entry = |(order, at): (usize, u32)| {
            LogEntryView::new(at, format!("order {}", order + 1), EntryProgress::Applied)
        };
        (role, entries.into_iter().zip(1..).map(entry).collect())
    }
}
