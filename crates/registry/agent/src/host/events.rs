//! Logs the changes of the membership.

use swim::Event;

pub(super) fn log(event: &Event) {
    match event {
        Event::Joined(name) => tracing::info!(%name, "an agent has joined"),
        Event::Updated(name) => tracing::debug!(%name, "an agent has updated its metadata"),
        Event::Suspected { name, by, why } => {
            tracing::info!(%name, %by, ?why, "an agent is suspected to have failed");
        }
        Event::Refuted(name) => tracing::info!(%name, "an agent is reachable again"),
        Event::Failed(name) => tracing::warn!(%name, "an agent is declared dead"),
        Event::Left(name) => tracing::info!(%name, "an agent has left"),
        Event::Conflict { name, address } => {
            tracing::error!(%name, other = %address, "two agents have the same node name: the first one keeps it, and the second one is refused");
        }
    }
}
