//! The query side of the registry: which instances a service has, and how healthy they are.
//!
//! The directory consumes record and membership changes, and stores little per instance. Query
//! results are decoded from the records on demand, and cached until they change.
//! Invariant: if a result changes, its index increases and its topic is reported. The index of a
//! service increases only if something about its instances or their hosts changes.

mod api_service;
mod claims;
mod explain;
mod flaps;
mod group;
mod host;
mod queries;
mod records;
mod spellings;
mod unconfirmed;

pub use explain::{AvailabilityCause, ReportedCondition};
pub use queries::{NodeViews, TagsByService};

use crate::catalogue::RecordChange;
use crate::config::AvailabilityPolicy;
use crate::contract::{MembershipState, WatchTopic};
use crate::model::{RecordKey, Status};
use crate::notes::{NoteEffectsByService, NoteSubject};
use crate::owner::ValueChange;
use api_service::ApiCandidates;
use base::Time;
use claims::{CompetingClaims, KeyClaim};
use group::{HealthEvidence, NodeScopedId, ServiceInstanceSet};
use host::IndexedHost;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// All hosts and services.
#[derive(Clone, Debug)]
pub(crate) struct ServiceDirectory {
    health: AvailabilityPolicy,
    /// The index of the last change.
    index: u64,
    hosts: BTreeMap<Arc<str>, IndexedHost>,
    /// By the lowercase name, because service names are case-insensitive.
    services: BTreeMap<Arc<str>, ServiceInstanceSet>,
    competing_claims: CompetingClaims,
    api_candidates: ApiCandidates,
    /// Vanished records: they disappeared from their owner's state without being deleted.
    vanished: BTreeMap<RecordKey, VanishedRecordGrace>,
    /// The failed hosts that this agent may only have been cut off from.
    unconfirmed_failures: BTreeSet<Arc<str>>,
    /// The effect (`NoteEffect`) of operators' notes on services and instances. A service is listed
    /// under its lowercase name.
    note_effects: BTreeMap<NoteSubject, NoteEffectsByService>,
    /// Checks that are not passing: status, host and ID.
    failing: BTreeSet<(Status, NodeScopedId)>,
    /// When each service must be re-evaluated.
    due: BTreeSet<(Time, Arc<str>)>,
    next_sweep: Time,
    /// Indexes of the last change to the list of services, to any instance's registration, to the
    /// hosts, and to the checks.
    names_index: u64,
    registrations_index: u64,
    nodes_index: u64,
    checks_index: u64,
    /// The index at which a host was last dropped.
    dropped_host_index: u64,
    names: Option<Arc<queries::TagsByService>>,
    nodes: Option<Arc<queries::NodeViews>>,
    /// Everything affected by the current batch of changes.
    dirty: DirtySet,
}

/// The state of a record that disappeared without being deleted.
#[derive(Clone, Copy, Debug)]
struct VanishedRecordGrace {
    first: Time,
    /// When its current grace period began.
    since: Time,
    /// Whether the first grace period has ended, so that the instance counts as lost.
    is_lost: bool,
}

#[derive(Clone, Debug, Default)]
struct DirtySet {
    /// Instances whose health must be re-evaluated.
    instances: BTreeSet<NodeScopedId>,
    /// Hosts whose own record, checks or membership state changed.
    hosts: BTreeSet<Arc<str>>,
    /// Hosts on which anything has changed.
    affected_hosts: BTreeSet<Arc<str>>,
    /// Services whose query results changed.
    services: BTreeSet<Arc<str>>,
    /// Whether the set of services or of tags changed.
    names: bool,
    /// Whether an instance was added, changed or removed. A change of its health does not count.
    registrations: bool,
    /// Whether a check changed, or an instance was removed.
    checks: bool,
}

impl ServiceDirectory {
    /// Creates a directory whose indexes start above `index`. If the caller passes the current time
    /// as `index`, indexes keep increasing across restarts.
    pub(crate) fn new(mut health: AvailabilityPolicy, index: u64, now: Time) -> ServiceDirectory {
        health.vanished_max = health.vanished_max.max(VANISHED_MIN);
        let next_sweep = now + CACHE_SWEEP_INTERVAL;
        ServiceDirectory {
            health,
            index,
            hosts: BTreeMap::new(),
            services: BTreeMap::new(),
            competing_claims: CompetingClaims::default(),
            api_candidates: ApiCandidates::default(),
            vanished: BTreeMap::new(),
            unconfirmed_failures: BTreeSet::new(),
            note_effects: BTreeMap::new(),
            failing: BTreeSet::new(),
            due: BTreeSet::new(),
            next_sweep,
            names_index: index,
            registrations_index: index,
            nodes_index: index,
            checks_index: index,
            dropped_host_index: index,
            names: None,
            nodes: None,
            dirty: DirtySet::default(),
        }
    }

    /// Applies record changes.
    pub(crate) fn apply_changes(
        &mut self,
        now: Time,
        changes: Vec<RecordChange>,
    ) -> Vec<WatchTopic> {
        self.index += 1;
        for change in changes {
            // Skip a record of an unknown kind, which a newer agent may have written.
            let Ok(key) = minicbor::decode::<RecordKey>(&change.key) else { continue };
            match change.kind {
                ValueChange::Set { version, value } => {
                    let claim = KeyClaim { owner: change.owner, version, value };
                    self.add_claim(now, key, claim);
                }
                ValueChange::Deleted => self.drop_claim(now, key, &change.owner, true),
                ValueChange::Vanished => self.drop_claim(now, key, &change.owner, false),
            }
        }
        self.reevaluate_dirty(now)
    }

    /// Applies a membership change.
    pub(crate) fn apply_membership(
        &mut self,
        now: Time,
        name: &str,
        state: MembershipState,
    ) -> Vec<WatchTopic> {
        if state != MembershipState::Failed {
            self.unconfirmed_failures.remove(name);
        }
        let host = self.hosts.entry(name.into()).or_default();
        let before = host.presence.as_ref().map(|(state, _)| state);
        if before == Some(&state) {
            return Vec::new();
        }
        let is_news = host.membership_check().map(|check| check.check);
        host.presence = Some((state, now));
        if is_news == host.membership_check().map(|check| check.check) {
            return Vec::new(); // A suspicion alone changes no query result.
        }
        self.index += 1;
        self.mark_host_dirty(name);
        for (key, claim) in self
            .competing_claims
            .winners_contested_by(name, |owner| records::is_alive(&self.hosts, owner))
        {
            self.install_record(now, key, claim);
        }
        self.reevaluate_dirty(now)
    }

    /// Drops the membership state of a purged agent. External records may remain on its host.
    pub(crate) fn forget_member(&mut self, now: Time, name: &str) -> Vec<WatchTopic> {
        self.unconfirmed_failures.remove(name);
        if self.hosts.get_mut(name).and_then(|host| host.presence.take()).is_none() {
            return Vec::new();
        }
        self.index += 1;
        self.mark_host_dirty(name);
        self.reevaluate_dirty(now)
    }

    /// Applies new rules to all services.
    pub(crate) fn set_availability_policy(
        &mut self,
        now: Time,
        mut health: AvailabilityPolicy,
    ) -> Vec<WatchTopic> {
        health.vanished_max = health.vanished_max.max(VANISHED_MIN);
        if health == self.health {
            return Vec::new();
        }
        (self.health, self.index) = (health, self.index + 1);
        for (name, group) in &mut self.services {
            group.handle_timers(now, &self.health);
            group.invalidate_view();
            self.dirty.services.insert(Arc::clone(name));
            self.dirty.instances.extend(group.instance_ids().cloned());
        }
        self.reevaluate_dirty(now)
    }

    /// Takes the next index, for a result that is kept outside the directory.
    pub(crate) fn next_index(&mut self) -> u64 {
        self.index += 1;
        self.index
    }

    /// Handles expired timers.
    pub(crate) fn handle_timers(&mut self, now: Time) -> Vec<WatchTopic> {
        self.index += 1;
        while let Some((at, name)) = self.due.first().cloned()
            && at <= now
        {
            self.due.pop_first();
            if let Some(group) = self.services.get_mut(&name)
                && group.handle_timers(now, &self.health)
            {
                self.dirty.services.insert(Arc::clone(&name));
            }
            self.schedule_reevaluation(now, &name);
        }
        if self.next_sweep <= now {
            self.next_sweep = now + CACHE_SWEEP_INTERVAL;
            self.services.values_mut().for_each(ServiceInstanceSet::evict_unused_views);
        }
        self.drop_vanished(now);
        self.reevaluate_dirty(now)
    }

    pub(crate) fn deadline(&self) -> Option<Time> {
        let due = self.due.first().map(|(at, _)| *at);
        let vanished = self.vanished.values().map(|vanished| vanished.since).min();
        let vanished = vanished.map(|since| since + self.vanished_grace());
        let sweep = (!self.services.is_empty()).then_some(self.next_sweep);
        [due, vanished, sweep].into_iter().flatten().min()
    }

    /// How long a vanished record stays as it was.
    fn vanished_grace(&self) -> Duration {
        if self.health.has_guard { self.health.vanished_max } else { RESEND_MAX }
    }

    /// Re-evaluates everything that was touched, and returns the topics whose results changed.
    fn reevaluate_dirty(&mut self, now: Time) -> Vec<WatchTopic> {
        self.update_api_service(now);
        let DirtySet {
            instances,
            hosts,
            mut affected_hosts,
            mut services,
            mut names,
            registrations,
            checks,
        } = std::mem::take(&mut self.dirty);
        let index = self.index;
        // A check is listed with the name and tags of its instance. Fabio also relies on this list
        // to learn of an instance's new address or port, which the list does not contain.
        let checks = checks || !instances.is_empty() || !hosts.is_empty();
        for place in instances {
            let is_guarded = self.is_covered_by_guard(&place.node);
            let Some(host) = self.hosts.get_mut(&place.node) else { continue };
            let mut health = host.observed_health(&place.id);
            if health.evidence == HealthEvidence::Unreachable && !is_guarded {
                health.evidence = HealthEvidence::Dead;
            }
            let Some(instance) = host.instances.get_mut(&place.id) else { continue };
            instance.modified = index;
            if let Some(group) = self.services.get_mut(&instance.service) {
                group.apply_health(now, &place, health, &self.health);
            }
            services.insert(Arc::clone(&instance.service));
            affected_hosts.insert(place.node);
        }
        for name in &services {
            self.schedule_reevaluation(now, name);
            if let Some(group) = self.services.get_mut(name) {
                group.modified = index;
                if group.is_empty() {
                    self.services.remove(name);
                    names = true;
                }
            }
        }
        for name in &hosts {
            if let Some(host) = self.hosts.get_mut(name) {
                host.mark_changed(index);
            }
        }
        affected_hosts.extend(hosts.iter().cloned());
        for name in &affected_hosts {
            if let Some(host) = self.hosts.get_mut(name) {
                host.any_modified = index;
                if host.is_empty() {
                    self.hosts.remove(name);
                    self.dropped_host_index = index;
                }
            }
        }
        let mut topics: Vec<WatchTopic> = Vec::new();
        if names {
            (self.names_index, self.names) = (index, None);
        }
        // Clients of Consul watch the list of services to learn of any instance, although the list
        // has only names and tags.
        if names || registrations {
            self.registrations_index = index;
            topics.push(WatchTopic::Services);
        }
        if !hosts.is_empty() {
            (self.nodes_index, self.nodes) = (index, None);
            topics.push(WatchTopic::Nodes);
        }
        if checks {
            self.checks_index = index;
            topics.push(WatchTopic::Checks);
        }
        topics.extend(services.iter().map(|name| WatchTopic::Service(name.to_string())));
        topics.extend(affected_hosts.iter().map(|name| WatchTopic::Node(name.to_string())));
        topics
    }

    /// Schedules the next re-evaluation of a service.
    fn schedule_reevaluation(&mut self, now: Time, name: &Arc<str>) {
        let Some(group) = self.services.get_mut(name) else { return };
        let deadline = group.deadline(now, &self.health);
        if let Some(old) = std::mem::replace(&mut group.due, deadline) {
            self.due.remove(&(old, Arc::clone(name)));
        }
        if let Some(deadline) = deadline {
            self.due.insert((deadline, Arc::clone(name)));
        }
    }
}

/// A name in lowercase.
fn lowercase_name(name: &str) -> Cow<'_, str> {
    if name.chars().any(char::is_uppercase) { name.to_lowercase().into() } else { name.into() }
}

/// How often the directory evicts the cached results that have not been queried recently. Evicted
/// results are rebuilt on demand.
const CACHE_SWEEP_INTERVAL: Duration = Duration::from_secs(600);
/// Minimum interval between scans of vanished records, regardless of the settings.
const VANISHED_MIN: Duration = Duration::from_secs(1);
/// How long a restarted agent may take to resend its saved records. The first record of its new
/// generation makes all others vanish, and anti-entropy needs a second or two to bring them back.
const RESEND_MAX: Duration = Duration::from_secs(5);
