//! Why instances are offered to callers, or not: who says what about each, and since when.

use base::Time;
use registry::view::{Guard, Listed, Standing};
use registry::{Reason, Registry, Says};
use serde::{Deserialize, Serialize};

/// An instance, and what bears on it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Explained {
    /// The host.
    pub node: String,
    /// The instance.
    pub id: String,
    /// Where callers reach it.
    pub address: String,
    /// Whether callers are told of it.
    pub offered: bool,
    /// What the registry makes of all reasons together.
    pub standing: String,
    /// Empty if it simply works.
    pub reasons: Vec<Because>,
}

/// One reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Because {
    /// The agent that says so.
    pub who: String,
    /// What it says.
    pub says: String,
    /// For so many seconds by now, if that is known.
    pub for_seconds: Option<u64>,
}

/// Explains all instances of a service. Empty if nobody knows of any.
pub(crate) fn explain(
    registry: &mut Registry,
    service: &str,
    now: Time,
    wall_ms: u64,
) -> Vec<Explained> {
    let view = registry.service(service);
    let explained = view.instances.iter().map(|Listed { instance, standing }| {
        let reasons = registry.why(&instance.node.name, &instance.id).unwrap_or_default();
        let port = instance.service.port;
        Explained {
            node: instance.node.name.clone(),
            id: instance.id.clone(),
            address: format!("{}:{port}", instance.address()),
            offered: standing.is_offered(),
            standing: name(*standing).to_owned(),
            reasons: reasons.into_iter().map(|reason| because(reason, now, wall_ms)).collect(),
        }
    });
    explained.collect()
}

const fn name(standing: Standing) -> &'static str {
    match standing {
        Standing::Healthy => "healthy",
        Standing::Guarded => "guarded",
        Standing::LastKnown => "last known",
        Standing::Damped => "damped",
        Standing::Failing => "failing",
    }
}

fn because(reason: Reason, now: Time, wall_ms: u64) -> Because {
    let Reason { who, says, since } = reason;
    let mut for_seconds = since.map(|since| now.since(since).as_secs());
    let says = match says {
        Says::Check(view) => {
            // A check's time is its owner's: two hosts' clocks may differ a little.
            for_seconds = Some(wall_ms.saturating_sub(view.check.since_ms) / 1000);
            let (id, status) = (view.id, view.check.status);
            format!("check {id} is {status}: {}", view.check.output.trim_end())
        }
        Says::Suspected => "its host is suspected to have failed".to_owned(),
        Says::Failed => "its host does not respond".to_owned(),
        Says::Left => "its host has left".to_owned(),
        Says::Vanished => "it is no longer registered on its host".to_owned(),
        Says::Guarded(Guard { lost, of, .. }) => {
            format!("{lost} of {of} appear to have failed at once, so they are still offered")
        }
        Says::Disabled => "it was disabled".to_owned(),
        Says::Damped => "it is passing, but has failed too often recently".to_owned(),
        Says::LastKnown => "no healthier instance is known, so it is offered".to_owned(),
    };
    Because { who, says, for_seconds }
}
