//! Everything registered on one host, and the health derived from its checks and membership state.

use super::claims::KeyClaim;
use super::group::{HealthEvidence, ObservedHealth};
use crate::contract::MembershipState;
use crate::model::{Check, Node, RecordValue, SERVICE_MAINTENANCE, Status, is_maintenance};
use crate::notes::NoteEffect;
use crate::view::{CheckView, MEMBER_CHECK, NodeView};
use base::Time;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A host with its instances and checks.
#[derive(Clone, Debug, Default)]
pub(super) struct IndexedHost {
    /// Its agent's membership state, and when that state began.
    pub(super) presence: Option<(MembershipState, Time)>,
    pub(super) record: Option<KeyClaim>,
    pub(super) instances: BTreeMap<Arc<str>, IndexedInstance>,
    pub(super) checks: BTreeMap<Arc<str>, IndexedCheck>,
    /// The IDs of each instance's checks, by instance ID. An instance can have an entry before it
    /// is registered. The host's own checks are under the key "".
    checks_by_instance: BTreeMap<Arc<str>, Box<[Arc<str>]>>,
    pub(super) created: u64,
    pub(super) modified: u64,
    /// Index of the last change to anything on this host.
    pub(super) any_modified: u64,
    view: Option<Arc<NodeView>>,
}

/// An instance.
#[derive(Clone, Debug)]
pub(super) struct IndexedInstance {
    pub(super) claim: KeyClaim,
    /// The name of its service.
    pub(super) service: Arc<str>,
    pub(super) is_vanished: bool,
    /// The effect of operators' notes on it.
    pub(super) note_effect: NoteEffect,
    pub(super) created: u64,
    pub(super) modified: u64,
}

/// A check.
#[derive(Clone, Debug)]
pub(super) struct IndexedCheck {
    pub(super) claim: KeyClaim,
    pub(super) status: Status,
    /// The ID of the checked instance; empty for a host check.
    pub(super) instance_id: Arc<str>,
    pub(super) created: u64,
    pub(super) modified: u64,
}

impl IndexedHost {
    /// Whether the host can be dropped: nothing is registered on it, and it has no agent. A failed
    /// host stays, because its records may still arrive, and must not count as healthy then.
    pub(super) fn is_empty(&self) -> bool {
        matches!(self.presence, None | Some((MembershipState::Left, _)))
            && self.record.is_none()
            && self.instances.is_empty()
            && self.checks.is_empty()
    }

    /// Whether the host appears in query results.
    pub(super) fn is_listed(&self) -> bool {
        self.record.is_some()
    }

    /// Marks the host as changed, and invalidates its cached view.
    pub(super) fn mark_changed(&mut self, index: u64) {
        self.modified = index;
        self.view = None;
    }

    /// Inserts or replaces a check.
    pub(super) fn set_check(&mut self, id: &str, check: &Check, claim: KeyClaim, index: u64) {
        let of = check.service.as_deref().unwrap_or_default();
        let old = self.checks.remove_entry(id);
        let created = old.as_ref().map_or(index, |(_, old)| old.created);
        let id: Arc<str> = old.as_ref().map_or_else(|| id.into(), |(id, _)| Arc::clone(id));
        let instance_id = match old {
            Some((_, old)) if &*old.instance_id == of => old.instance_id,
            old => {
                if let Some((id, old)) = old {
                    self.unlink_check(&id, &old.instance_id);
                }
                let shared = self.instances.get_key_value(of).map(|(of, _)| Arc::clone(of));
                let of = shared.unwrap_or_else(|| of.into());
                let links = self.checks_by_instance.entry(Arc::clone(&of)).or_default();
                *links = links.iter().chain([&id]).cloned().collect();
                of
            }
        };
        let status = check.status;
        self.checks
            .insert(id, IndexedCheck { claim, status, instance_id, created, modified: index });
    }

    /// Removes a check.
    pub(super) fn remove_check(&mut self, id: &str) {
        if let Some((id, old)) = self.checks.remove_entry(id) {
            self.unlink_check(&id, &old.instance_id);
        }
    }

    fn unlink_check(&mut self, id: &str, of: &str) {
        if let Some(links) = self.checks_by_instance.get_mut(of) {
            *links = links.iter().filter(|link| &***link != id).cloned().collect();
            if links.is_empty() {
                self.checks_by_instance.remove(of);
            }
        }
    }

    /// The checks of an instance, or of the host if `of` is "".
    pub(super) fn checks_of(&self, of: &str) -> impl Iterator<Item = (&Arc<str>, &IndexedCheck)> {
        let links = self.checks_by_instance.get(of).into_iter().flatten();
        links.filter_map(|id| self.checks.get_key_value(id))
    }

    /// The apparent health of an instance.
    pub(super) fn observed_health(&self, id: &str) -> ObservedHealth {
        let worst = |of| self.checks_of(of).map(|(_, check)| check.status).max();
        let said = worst(id).max(worst("")).unwrap_or(Status::Passing);
        let instance = self.instances.get(id);
        let is_vanished = instance.is_some_and(|instance| instance.is_vanished);
        let is_disabled = instance.is_some_and(|instance| instance.note_effect.is_disabled);
        let critical = Status::Critical;
        let mut checks = self.checks_of(id).chain(self.checks_of(""));
        let is_withdrawn = said == critical
            && checks.any(|(id, check)| check.status == critical && is_maintenance(id));
        match self.presence {
            _ if is_disabled || is_withdrawn => {
                ObservedHealth { status: critical, evidence: HealthEvidence::Withdrawn }
            }
            Some((MembershipState::Left, _)) => {
                ObservedHealth { status: critical, evidence: HealthEvidence::Withdrawn }
            }
            _ if said == critical => {
                ObservedHealth { status: critical, evidence: HealthEvidence::Provider }
            }
            Some((MembershipState::Failed, _)) => {
                ObservedHealth { status: critical, evidence: HealthEvidence::Unreachable }
            }
            _ if is_vanished => {
                ObservedHealth { status: critical, evidence: HealthEvidence::Unreachable }
            }
            _ => ObservedHealth { status: said, evidence: HealthEvidence::Provider },
        }
    }

    /// The host as callers see it.
    pub(super) fn view(&mut self, name: &str) -> Arc<NodeView> {
        if let Some(view) = &self.view {
            return Arc::clone(view);
        }
        let node = match self.record.as_ref().and_then(KeyClaim::decode) {
            Some(RecordValue::Node(node)) => node,
            Some(RecordValue::Service(_) | RecordValue::Check(_)) | None => Node::default(),
        };
        let checks = self.membership_check().into_iter().chain(self.check_views(""));
        let checks: Vec<CheckView> = checks.collect();
        let worst = checks.iter().map(|check| check.check.status).max();
        let status = worst.unwrap_or(Status::Passing);
        let (state, since) = match &self.presence {
            Some((state, since)) => (Some(state.clone()), *since),
            None => (None, Time::ZERO),
        };
        let IndexedHost { created, modified, .. } = *self;
        let name = name.to_owned();
        let view =
            NodeView { name, node, presence: state, since, checks, status, created, modified };
        Arc::clone(self.view.insert(Arc::new(view)))
    }

    /// The checks of an instance as callers see them. If `of` is "", returns the host's checks
    /// instead.
    pub(super) fn check_views(&self, of: &str) -> Vec<CheckView> {
        let views = self.checks_of(of).filter_map(|(id, entry)| entry.view(id));
        let mut views: Vec<CheckView> = views.collect();
        views.sort_by(|a, b| a.id.cmp(&b.id));
        views
    }

    /// A disabling note, presented as the maintenance mode of an instance. `None` if the instance
    /// is in maintenance anyway, because check IDs are unique.
    pub(super) fn note_check(&self, of: &str) -> Option<CheckView> {
        let instance = self.instances.get(of).filter(|it| it.note_effect.is_disabled)?;
        let id = format!("{SERVICE_MAINTENANCE}{of}");
        if self.checks_of(of).any(|(other, _)| **other == *id) {
            return None;
        }
        let check = Check {
            name: "Disabled by a note".to_owned(),
            service: Some(of.to_owned()),
            status: Status::Critical,
            notes: "Read or clear the note at /v1/quorate/notes.".to_owned(),
            kind: "maintenance".to_owned(),
            ..Check::default()
        };
        Some(CheckView { id, check, created: instance.created, modified: instance.modified })
    }

    /// The membership state, presented as a check.
    pub(super) fn membership_check(&self) -> Option<CheckView> {
        let (state, _) = self.presence.as_ref()?;
        let (status, output) = match state {
            MembershipState::Alive | MembershipState::Suspect { .. } => {
                (Status::Passing, "Agent alive and reachable")
            }
            MembershipState::Failed => (Status::Critical, "Agent not live or unreachable"),
            MembershipState::Left => (Status::Critical, "Agent has left"),
        };
        let check = Check {
            name: "Serf Health Status".to_owned(),
            status,
            output: output.to_owned(),
            ..Check::default()
        };
        let IndexedHost { created, modified, .. } = *self;
        Some(CheckView { id: MEMBER_CHECK.to_owned(), check, created, modified })
    }
}

impl IndexedCheck {
    pub(super) fn view(&self, id: &str) -> Option<CheckView> {
        match self.claim.decode() {
            Some(RecordValue::Check(check)) => {
                let IndexedCheck { created, modified, .. } = *self;
                Some(CheckView { id: id.to_owned(), check, created, modified })
            }
            Some(RecordValue::Node(_) | RecordValue::Service(_)) | None => None,
        }
    }
}
