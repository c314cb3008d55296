//! Explains why instances are or are not offered to clients: which agent reports what about each
//! instance, and since when.

use base::Time;
use consul::acl::{AccessLevel, ResourceKind, TokenPermissions};
use registry::model::Status;
use registry::view::{Availability, InstanceView, InstanceWithAvailability, MassFailureGuard};
use registry::{AvailabilityCause, NoteSubject, Registry, ReportedCondition};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// An instance, with the reasons for its status.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct InstanceExplanation {
    /// The name of the host.
    pub node: String,
    /// The id of the instance.
    pub id: String,
    /// The address at which clients reach the instance.
    pub address: String,
    /// Whether the instance is offered to clients.
    pub offered: bool,
    /// The overall status that the registry derives from all reasons.
    pub standing: String,
    /// The reasons. Empty if the instance is simply healthy.
    pub reasons: Vec<ReasonJson>,
    /// The number of notes on the instance. More than one is a conflict.
    #[serde(default)]
    pub notes: usize,
    /// Whether the instance's maintenance check only stands for a note that disables it.
    #[serde(default)]
    pub has_note_check: bool,
}

/// The instance counts of one service.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ServiceSummary {
    name: String,
    tags: BTreeSet<String>,
    instances: usize,
    offered: usize,
    passing: usize,
    warning: usize,
    critical: usize,
    /// The number of notes on the service and its instances.
    notes: usize,
    has_conflict: bool,
}

/// One reason for the status of an instance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ReasonJson {
    /// The agent that reports it.
    pub who: String,
    /// The text of the report.
    pub says: String,
    /// For how many seconds the reason has applied, if known.
    pub for_seconds: Option<u64>,
}

/// Explains the instances of a service that a token may read. Empty if no instance is known.
pub(crate) fn explain_instances(
    registry: &mut Registry,
    service: &str,
    now: Time,
    wall_ms: u64,
    validator: &TokenPermissions,
) -> Vec<InstanceExplanation> {
    let view = registry.service(service);
    let visible = view.instances.iter().filter(|listed| is_visible(listed, validator));
    let explanation = visible.map(|InstanceWithAvailability { instance, availability }| {
        let causes =
            registry.availability_reasons(&instance.node.name, &instance.id).unwrap_or_default();
        let port = instance.service.port;
        InstanceExplanation {
            node: instance.node.name.clone(),
            id: instance.id.clone(),
            address: format!("{}:{port}", instance.address()),
            offered: availability.is_offered(),
            standing: availability_name(*availability).to_owned(),
            reasons: causes.into_iter().map(|cause| reason_json(cause, now, wall_ms)).collect(),
            notes: count_notes(registry, &note_subject(instance)),
            has_note_check: instance.note_check.is_some(),
        }
    });
    explanation.collect()
}

/// Summarizes the services that a token may read, sorted by name.
pub(crate) fn summarize_services(
    registry: &mut Registry,
    validator: &TokenPermissions,
) -> Vec<ServiceSummary> {
    let names = registry.services().1;
    let readable = names
        .keys()
        .filter(|name| validator.allows(ResourceKind::Service, AccessLevel::Read, name));
    let summarize = |name: &String| {
        let (view, own) =
            (registry.service(name), count_notes(registry, &NoteSubject::Service(name.clone())));
        let mut sum = ServiceSummary {
            name: name.clone(),
            notes: own,
            has_conflict: own > 1,
            ..ServiceSummary::default()
        };
        for listed in view.instances.iter().filter(|listed| is_visible(listed, validator)) {
            let notes = count_notes(registry, &note_subject(&listed.instance));
            (sum.notes, sum.has_conflict) = (sum.notes + notes, sum.has_conflict || notes > 1);
            sum.tags.extend(listed.instance.service.tags.iter().cloned());
            sum.instances += 1;
            sum.offered += usize::from(listed.availability.is_offered());
            *match listed.instance.status {
                Status::Passing => &mut sum.passing,
                Status::Warning => &mut sum.warning,
                Status::Critical => &mut sum.critical,
            } += 1;
        }
        sum
    };
    readable.map(summarize).collect()
}

fn is_visible(
    InstanceWithAvailability { instance, .. }: &InstanceWithAvailability,
    validator: &TokenPermissions,
) -> bool {
    validator.allows(ResourceKind::Node, AccessLevel::Read, &instance.node.name)
        && validator.allows(ResourceKind::Service, AccessLevel::Read, &instance.service.name)
}

fn note_subject(instance: &InstanceView) -> NoteSubject {
    NoteSubject::Instance(instance.node.name.clone(), instance.id.clone())
}

fn count_notes(registry: &Registry, subject: &NoteSubject) -> usize {
    registry.notes(subject).notes.len()
}

const fn availability_name(availability: Availability) -> &'static str {
    match availability {
        Availability::Healthy => "healthy",
        Availability::Guarded => "guarded",
        Availability::LastKnown => "last known",
        Availability::Damped => "damped",
        Availability::Failing => "failing",
    }
}

fn reason_json(cause: AvailabilityCause, now: Time, wall_ms: u64) -> ReasonJson {
    let AvailabilityCause { reporter, condition, since } = cause;
    let mut for_seconds = since.map(|since| now.since(since).as_secs());
    let says = match condition {
        ReportedCondition::Check(view) => {
            // A check's timestamp comes from the clock of the agent that owns the check. That clock
            // may differ slightly from this host's.
            for_seconds = Some(wall_ms.saturating_sub(view.check.since_ms) / 1000);
            let (id, status) = (view.id, view.check.status);
            // A maintenance check has no output, and the operator's reason in its notes.
            let output = Some(view.check.output.trim_end()).filter(|output| !output.is_empty());
            format!("check {id} is {status}: {}", output.unwrap_or(&view.check.notes))
        }
        ReportedCondition::Suspected => "its host is suspected to have failed".to_owned(),
        ReportedCondition::Failed => "its host does not respond".to_owned(),
        ReportedCondition::Left => "its host has left".to_owned(),
        ReportedCondition::Vanished => "it is no longer registered on its host".to_owned(),
        ReportedCondition::Guarded(MassFailureGuard { lost, total, .. }) => {
            format!("{lost} of {total} appear to have failed at once, so they are still offered")
        }
        ReportedCondition::Disabled => "it was disabled".to_owned(),
        ReportedCondition::Damped => "it is passing, but has failed too often recently".to_owned(),
        ReportedCondition::LastKnown => {
            "no healthier instance is known, so it is offered".to_owned()
        }
    };
    ReasonJson { who: reporter, says, for_seconds }
}
