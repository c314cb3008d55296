//! A teaching model of a saga: an order takes an item from stock, charges for it, and ships it.
//!
//! It follows the rules of the transaction server's submitted sagas. The coordinator repeats a call
//! until it gets a response. After a refusal, it cancels the refused step and the earlier ones, in
//! reverse order. Each service has a barrier.
//! Deviations: the progress is on the coordinator's own disk, and a saga has no timeout.

use super::{ModelEnvironment, ModelMessage, TeachingModel};
use crate::api::SystemSummary;
use crate::command::ResolvedCommand;
use crate::recording::{ClientOutcome, CommandDefinition};
use crate::systems::{
    CLIENT, CommandError, REQUESTS_HEADING, SERVER, SystemDefinition, define_command,
};
use sim_kit::view::{EntryProgress, LogEntryView};
use std::collections::BTreeMap;
use trace::view::{MessageDescription, RoleCategory, RoleDescription};

pub(crate) const SAGA: SystemDefinition = SystemDefinition {
    summary: SystemSummary {
        id: "saga",
        title: "Saga",
        about: "Each service commits its step at once, and compensates if a later step fails.",
        family: "saga",
        settings: &[],
        commands: &["1000 order A"],
        ..super::PRIMARY_BACKUP.summary
    },
    replicated_fields: &[],
    start: |_, seed, recorder| {
        let services = [
            ModelService::new("stock", "items", 1, -1),
            ModelService::new("payment", "balance", 100, -20),
            ModelService::new("shipping", "parcels", 0, 1),
        ];
        let servers = 1 + services.len() as u64;
        Ok(super::start(SagaModel { services, calls: BTreeMap::new() }, servers, seed, recorder))
    },
    ..super::PRIMARY_BACKUP
};

/// The coordinator's index. The services follow it, in the order of their steps.
const COORDINATOR: usize = 0;

struct SagaModel {
    services: [ModelService; 3],
    /// For each unfinished order, the call that has no response yet, and its receiver.
    calls: BTreeMap<usize, (StepAction, usize)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum StepAction {
    Try,
    Cancel,
}

/// A service whose database has one number, which must not become negative.
#[derive(Default)]
struct ModelService {
    name: &'static str,
    field: &'static str,
    value: i64,
    /// What a try adds to the value.
    change: i64,
    is_refusing: bool,
    /// The barrier: the last action that it has performed for each order.
    barrier: BTreeMap<usize, StepAction>,
    /// The changes that it has committed.
    log: Vec<i64>,
}

impl ModelService {
    fn new(name: &'static str, field: &'static str, value: i64, change: i64) -> ModelService {
        ModelService { name, field, value, change, ..ModelService::default() }
    }

    fn try_step(&mut self, order: usize) -> MessageDescription {
        let is_possible = !self.is_refusing && self.value + self.change >= 0;
        if is_possible && !self.barrier.contains_key(&order) {
            self.barrier.insert(order, StepAction::Try);
            self.commit(self.change);
        }
        if self.barrier.get(&order) == Some(&StepAction::Try) {
            MessageDescription::new("ok", "Says that the service has committed its step.")
        } else {
            MessageDescription::new("no", "Says that the service refuses its step.")
        }
    }

    fn cancel_step(&mut self, order: usize) -> MessageDescription {
        if self.barrier.insert(order, StepAction::Cancel) == Some(StepAction::Try) {
            self.commit(-self.change);
        }
        MessageDescription::new("cancelled", "Says that the step is compensated, or never ran.")
    }

    fn commit(&mut self, change: i64) {
        self.value += change;
        self.log.push(change);
    }
}

impl SagaModel {
    /// Records an order's next call, and sends it.
    fn call(
        &mut self,
        environment: &mut ModelEnvironment,
        order: usize,
        call: (StepAction, usize),
    ) {
        self.calls.insert(order, call);
        let (action, service) = call;
        let view = match action {
            StepAction::Try => MessageDescription::new("try", "Asks a service to commit its step."),
            StepAction::Cancel => {
                MessageDescription::new("cancel", "Asks a service to compensate for its step.")
            }
        };
        let cause = ModelMessage { to: COORDINATOR, operation: order, ..ModelMessage::default() };
        environment.send(&cause, service, view, Vec::new());
        environment.start_retry_timer(COORDINATOR, order);
    }

    fn handle_response(&mut self, environment: &mut ModelEnvironment, message: &ModelMessage) {
        let (order, service) = (message.operation, message.from);
        let action = if message.kind == "cancelled" { StepAction::Cancel } else { StepAction::Try };
        // A repeated call may get several responses.
        if self.calls.get(&order) != Some(&(action, service)) {
            return;
        }
        self.calls.remove(&order);
        let next = match message.kind {
            "ok" if service == self.services.len() => {
                return environment.reply(message, "committed", None);
            }
            "ok" => (StepAction::Try, service + 1),
            // Another copy of the refused try may still succeed, so this step is cancelled too.
            "no" => (StepAction::Cancel, service),
            _ if service == 1 => return environment.reply(message, "aborted", None),
            _ => (StepAction::Cancel, service - 1),
        };
        self.call(environment, order, next);
    }

    fn coordinator_role(&self) -> RoleDescription {
        let (category, name, about) = if self.calls.is_empty() {
            (RoleCategory::Normal, "idle", "It has no unfinished order.")
        } else if self.calls.values().any(|(action, _)| *action == StepAction::Cancel) {
            (RoleCategory::Unsettled, "compensating", "It cancels steps, in reverse order.")
        } else {
            (RoleCategory::Leading, "running", "It calls one service after the other.")
        };
        RoleDescription::new(category, name, about)
    }
}

impl TeachingModel for SagaModel {
    fn supported_commands(&self) -> &'static [CommandDefinition] {
        const ORDER: CommandDefinition = define_command(
            (REQUESTS_HEADING, "order", "Order"),
            &[CLIENT],
            "The client orders an item. The stock has only one.",
        );
        const REJECT: CommandDefinition = define_command(
            (REQUESTS_HEADING, "reject", "Refuse steps"),
            &[SERVER],
            "The service refuses all new steps from now on.",
        );
        &[ORDER, REJECT]
    }

    fn execute_custom_command(
        &mut self,
        environment: &mut ModelEnvironment,
        command: &ResolvedCommand,
    ) -> Result<bool, CommandError> {
        match (command.verb, &command.members[..]) {
            ("order", &[client]) => {
                let (now, text) = (environment.now, "order".to_owned());
                let order = environment.recorder.borrow_mut().begin_operation(now, client, text);
                let cause = environment.start_timeout(client, order);
                let view = MessageDescription::new("order", "Submits a saga of three steps.");
                environment.send(&cause, COORDINATOR, view, Vec::new());
            }
            ("reject", &[COORDINATOR]) => return Err("only a service can refuse".into()),
            ("reject", &[service]) => self.services[service - 1].is_refusing = true,
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn receive(&mut self, environment: &mut ModelEnvironment, message: &ModelMessage) {
        let (order, kind) = (message.operation, message.kind);
        match kind {
            "order" => self.call(environment, order, (StepAction::Try, 1)),
            "try" => {
                let response = self.services[message.to - 1].try_step(order);
                environment.send(message, COORDINATOR, response, Vec::new());
            }
            "cancel" => {
                let response = self.services[message.to - 1].cancel_step(order);
                environment.send(message, COORDINATOR, response, Vec::new());
            }
            "committed" => environment.complete_operation(order, ClientOutcome::Succeeded, kind),
            "aborted" => environment.complete_operation(order, ClientOutcome::Failed, kind),
            _ => self.handle_response(environment, message),
        }
    }

    fn retry(&mut self, environment: &mut ModelEnvironment, order: usize) {
        if let Some(&call) = self.calls.get(&order) {
            self.call(environment, order, call);
        }
    }

    /// A third client would have the coordinator's id.
    fn client_count(&self) -> usize {
        2
    }

    fn server_name(&self, server: usize) -> (&'static str, String) {
        match server {
            COORDINATOR => ("coordinator", "C".to_owned()),
            _ => (self.services[server - 1].name, server.to_string()),
        }
    }

    fn server_view(&self, server: usize) -> (RoleDescription, Vec<LogEntryView>) {
        if server == COORDINATOR {
            return (self.coordinator_role(), Vec::new());
        }
        let service = &self.services[server - 1];
        let role = if service.is_refusing {
            RoleDescription::new(RoleCategory::Failed, "refusing", "It refuses new steps.")
        } else {
            RoleDescription::new(RoleCategory::Normal, "serving", "It commits each call at once.")
        };
        let entry = |(change, at): (&i64, u32)| {
            LogEntryView::new(at, format!("{} {change:+}", service.field), EntryProgress::Applied)
        };
        let log = service.log.iter().zip(1..).map(entry).collect();
        (role.with(&[(service.field, &service.value)]), log)
    }
}
