//! One agent's registry: accepts registrations, replicates them, and answers queries.

mod check_results;
mod external;
mod failures;
mod notes;
mod overrides;

pub use check_results::CheckReport;

use crate::catalogue::{OwnerTable, RecordChange};
use crate::causality::WriterId;
use crate::config::{AvailabilityPolicy, Config};
use crate::contract::{Input, MembershipState, Output, WatchTopic};
use crate::directory::{AvailabilityCause, NodeViews, ServiceDirectory, TagsByService};
use crate::limits::RegistrationError;
use crate::local_registrations::{LocalRegistrations, RecordWrite, unshared_value};
use crate::message;
use crate::model::{RecordKey, RecordValue, Status};
use crate::notes::{NoteStore, NoteSubject};
use crate::owner::ValueChange;
use crate::replica::Replica;
use crate::shared_records::{ClusterOwnedRecords, SharedChangeEffects};
use crate::state::RegistrySnapshot;
use crate::view::{CheckWithTarget, NodeWithInstances, ServiceView};
use base::{Machine, Rng, Time, WallTime};
use std::sync::Arc;
use std::time::Duration;

/// One agent's registry.
///
/// # The host's duties
///
/// 1. Pass events from the gossip layer as [`Input`]s, and [`Input::TimerExpired`] when the
///    [`deadline`](Machine::deadline) is reached. Perform the [`Output`]s in order.
/// 2. Start with [`resume`](Registry::from_snapshot) if there is a saved state, and save the state
///    periodically. Register this agent's own [`RecordKey::Node`], and any local services that are
///    not registered yet.
/// 3. Serve callers with [`service`](Registry::service) and the other queries. Queries take less
///    than a microsecond if nothing has changed, so a single lock around the registry is enough.
/// 4. For a blocking query, register the caller as waiting for a [`WatchTopic`], and query again
///    when [`Output::Changed`] names that topic. Each result carries an index for this purpose: see
///    [`view`](crate::view).
#[derive(Clone, Debug)]
pub struct Registry {
    replica: Replica,
    provider: LocalRegistrations,
    directory: ServiceDirectory,
    note_store: NoteStore,
    /// When to next look for orphaned notes.
    next_adoption: Time,
    /// If this registry resumed from a saved state, the time at which that state was saved.
    saved: Option<WallTime>,
    shared: ClusterOwnedRecords,
    /// The keys for [`Registry::apply_overrides`] to handle.
    overridden: Vec<RecordKey>,
    /// When to next look for shared records without a live holder. `is_shared_repair_soon` is set
    /// if a change has triggered that search.
    next_shared_repair: Option<Time>,
    is_shared_repair_soon: bool,
    /// Set after a write of a shared record. Until this time, the write may not have reached any
    /// peer.
    unreplicated: Option<Time>,
    /// The time at which the registry was created, and this agent's generation at that time.
    started: (Time, u64),
}

impl Machine for Registry {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Time, input: Input, out: &mut Vec<Output>) {
        let (mut topics, mut absent) = (Vec::new(), None);
        match &input {
            Input::Member { name, presence: state } => {
                topics = self.directory.apply_membership(now, name, state.clone());
                absent = matches!(state, MembershipState::Failed | MembershipState::Left)
                    .then(|| name.clone());
                self.schedule_shared_repair(now);
            }
            Input::TimerExpired => {
                topics = self.directory.handle_timers(now);
                let shown = self.note_store.publish_pending(now);
                topics.extend(self.propagate_note_changes(now, shown));
                let due = self.provider.take_due_outputs(now);
                if !due.is_empty() {
                    // Ignore the result: the records were checked against the limits when they were
                    // reported.
                    drop(self.write_check_results(now, due, out));
                }
            }
            Input::PeerHash { hash, .. } if *hash == self.hash() => self.unreplicated = None,
            Input::RumourReceived(_)
            | Input::PeerHash { .. }
            | Input::Asked { .. }
            | Input::Answered { .. } => {}
        }
        let mut changes = Vec::new();
        self.replica.handle_input(now, input, out, &mut changes);
        topics.extend(self.apply_changes(now, changes));
        if self.next_adoption <= now && !self.replica.is_partial() {
            self.next_adoption = now + NOTE_ADOPTION_INTERVAL;
            topics.extend(self.adopt_orphaned_notes(now, out));
        }
        topics.extend(self.fail_missing_owners(now));
        if let Some(name) = absent {
            topics.extend(self.enforce_prune(now, &name));
        }
        emit_changed(topics, out);
        self.repair_shared_records(now, out);
    }

    fn deadline(&self) -> Option<Time> {
        let Registry { replica, provider: registrations, directory: index, note_store, .. } = self;
        let all =
            [replica.deadline(), index.deadline(), registrations.deadline(), note_store.deadline()];
        all.into_iter().chain([self.next_shared_repair]).flatten().min()
    }
}

/// Construction, and the operations of this agent's providers.
impl Registry {
    /// Creates an empty registry.
    #[must_use]
    pub fn new(config: Config, now: Time, rng: Rng) -> Registry {
        Registry::from_catalogue(config, now, rng, OwnerTable::default())
    }

    /// Creates a registry from a saved state. The registry keeps this agent's own registrations,
    /// and answers from the saved state until it has synchronized with peers. If the state is older
    /// than [`Config::dead_max`], other agents' records are discarded.
    #[must_use]
    pub fn from_snapshot(
        config: Config,
        now: Time,
        rng: Rng,
        snapshot: RegistrySnapshot,
        at: WallTime,
    ) -> Registry {
        let is_old = snapshot.age(at) >= config.dead_max;
        let saved = Some(snapshot.at);
        let mut table = snapshot.into_catalogue();
        if is_old {
            table.retain_only(&config.name);
        }
        Registry { saved, ..Registry::from_catalogue(config, now, rng, table) }
    }

    fn from_catalogue(config: Config, now: Time, mut rng: Rng, table: OwnerTable) -> Registry {
        let note_store = NoteStore::new(WriterId(rng.next_u64()));
        let replica = Replica::from_catalogue(config, now, rng, table);
        let config = replica.config();
        let mut index = ServiceDirectory::new(config.health.clone(), config.generation, now);
        index.apply_membership(now, &config.name, MembershipState::Alive);
        let all = replica.catalogue().live_record_changes();
        let registrations = LocalRegistrations::new(replica.own_records());
        let next_adoption = now + NOTE_ADOPTION_INTERVAL;
        let started = (now, config.generation);
        let mut registry = Registry {
            provider: registrations,
            directory: index,
            replica,
            note_store,
            next_adoption,
            saved: None,
            shared: ClusterOwnedRecords::default(),
            overridden: Vec::new(),
            next_shared_repair: None,
            is_shared_repair_soon: false,
            unreplicated: None,
            started,
        };
        registry.apply_changes(now, all);
        registry
    }

    /// Changes the rules for which instances are offered.
    pub fn set_availability_policy(
        &mut self,
        now: Time,
        health: AvailabilityPolicy,
        out: &mut Vec<Output>,
    ) {
        emit_changed(self.directory.set_availability_policy(now, health), out);
    }

    /// A snapshot to save periodically. Taking it is cheap; [`RegistrySnapshot::encode`] can run on
    /// another thread.
    #[must_use]
    pub fn snapshot(&self, at: WallTime) -> RegistrySnapshot {
        RegistrySnapshot::new(at, self.replica.catalogue().clone())
    }

    /// Increases with each change to this agent's own records.
    #[must_use]
    pub fn own_version(&self) -> u64 {
        self.replica.own_records().version()
    }

    /// This agent's name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.replica.config().name
    }

    /// Registers hosts, instances and checks, replacing records with the same keys, and gossips
    /// them. Either all records are accepted or none.
    ///
    /// # Errors
    /// If a record exceeds a limit.
    pub fn register(
        &mut self,
        now: Time,
        records: &[(RecordKey, RecordValue)],
        out: &mut Vec<Output>,
    ) -> Result<(), RegistrationError> {
        let Registry { replica, provider: registrations, directory: index, .. } = self;
        let name = &replica.config().name;
        let writes = registrations
            .register(replica.own_records(), records, |key| index.competing_version(key, name))?;
        self.write_own_records(now, writes, out);
        records.iter().for_each(|(key, _)| self.remove_external_on_own_node(now, key, out));
        Ok(())
    }

    /// Deregisters a record and gossips the deletion. Deregistering a host also removes its
    /// instances and checks, and deregistering an instance removes its checks. Only records that
    /// this agent owns are removed.
    ///
    /// # Errors
    /// If this agent has no such record.
    pub fn deregister(
        &mut self,
        now: Time,
        key: &RecordKey,
        out: &mut Vec<Output>,
    ) -> Result<(), RegistrationError> {
        if self.own_record(key).is_none() {
            return Err(RegistrationError::Unknown(key.to_string()));
        }
        let keys = self.directory.with_dependents(key);
        self.clear_notes(now, &keys, out);
        let writes = self.provider.deregister(self.replica.own_records(), &keys);
        self.write_own_records(now, writes, out);
        Ok(())
    }

    /// This agent's own record for a key. For a check it includes the latest output.
    #[must_use]
    pub fn own_record(&self, key: &RecordKey) -> Option<RecordValue> {
        if let Some(check) = self.provider.delayed_result(key) {
            return Some(RecordValue::Check(check.clone()));
        }
        minicbor::decode(unshared_value(self.replica.own_records(), &message::encode(key))?).ok()
    }

    /// All of this agent's own records.
    pub fn own_records(&self) -> impl Iterator<Item = (RecordKey, RecordValue)> {
        let records =
            self.replica.own_records().records().filter(|(_, record)| record.value.is_some());
        let keys = records.filter_map(|(key, _)| minicbor::decode::<RecordKey>(key).ok());
        keys.filter_map(|key| self.own_record(&key).map(|value| (key, value)))
    }

    fn write_own_records(&mut self, now: Time, writes: Vec<RecordWrite>, out: &mut Vec<Output>) {
        if writes.is_empty() {
            return;
        }
        let changes = self.replica.write(&writes, out);
        emit_changed(self.apply_changes(now, changes), out);
        self.repair_shared_records(now, out);
    }

    /// Applies record changes from any owner.
    fn apply_changes(&mut self, now: Time, changes: Vec<RecordChange>) -> Vec<WatchTopic> {
        let (mut effects, mut topics) = (SharedChangeEffects::default(), Vec::new());
        for change in changes {
            let Ok(subject) = minicbor::decode::<NoteSubject>(&change.key) else {
                self.shared.apply(change, &self.replica.config().name, &mut effects);
                continue;
            };
            match &change.kind {
                ValueChange::Set { value, .. } => {
                    let shown = self.note_store.apply_update(now, &change.owner, subject, value);
                    topics.extend(self.propagate_note_changes(now, shown));
                }
                ValueChange::Deleted | ValueChange::Vanished => {
                    self.note_store.remove_holder(&change.owner, &subject)
                }
            }
        }
        if !effects.records.is_empty() {
            topics.extend(self.directory.apply_changes(now, effects.records));
        }
        for name in self.replica.take_purged() {
            topics.extend(self.directory.forget_member(now, &name));
        }
        for name in effects.pruned {
            topics.extend(self.enforce_prune(now, &name));
        }
        self.overridden.append(&mut effects.overridden);
        if effects.has_holder_change {
            self.schedule_shared_repair(now);
        }
        topics
    }
}

/// Queries. The index returned with a result is that of the result's last change.
impl Registry {
    /// The instances of a service and their health. Empty for an unknown service. The name is
    /// case-insensitive.
    pub fn service(&mut self, name: &str) -> Arc<ServiceView> {
        self.directory.service(name)
    }

    /// All services with the tags of their instances. The index also rises if an instance is added,
    /// changed or removed without an effect on this list.
    pub fn services(&mut self) -> (u64, Arc<TagsByService>) {
        self.directory.service_names()
    }

    /// All hosts.
    pub fn nodes(&mut self) -> (u64, Arc<NodeViews>) {
        self.directory.nodes()
    }

    /// The index of [`Registry::nodes`].
    #[must_use]
    pub fn nodes_index(&self) -> u64 {
        self.directory.nodes_index()
    }

    /// A host with its instances. If no host has exactly this name, case is ignored.
    pub fn node(&mut self, name: &str) -> (u64, Option<NodeWithInstances>) {
        self.directory.node(name)
    }

    /// The registered spelling of a host's name. An exact match wins; otherwise case is ignored.
    #[must_use]
    pub fn node_name(&self, name: &str) -> Option<&str> {
        self.directory.node_name(name).map(|name| &**name)
    }

    /// The record that queries use for this key, regardless of which agent owns it.
    #[must_use]
    pub fn winning_record(&self, key: &RecordKey) -> Option<RecordValue> {
        self.directory.winning_record(key)
    }

    /// A key, and the keys of the records that are deregistered along with it.
    #[must_use]
    pub fn with_dependents(&self, key: &RecordKey) -> Vec<RecordKey> {
        self.directory.with_dependents(key)
    }

    /// All checks with this status. Fast except for [`Status::Passing`], which most checks have.
    pub fn checks_with_status(&mut self, status: Status) -> (u64, Vec<CheckWithTarget>) {
        self.directory.checks_with_status(status)
    }

    /// The index of [`Registry::checks_with_status`], which is the same for every status.
    #[must_use]
    pub fn checks_index(&self) -> u64 {
        self.directory.checks_index()
    }

    /// Why an instance is or is not offered to callers, and which agent reports what. Empty if it
    /// is simply healthy; `None` if there is no such instance.
    pub fn availability_reasons(&mut self, node: &str, id: &str) -> Option<Vec<AvailabilityCause>> {
        self.directory.availability_reasons(&self.replica.config().name, node, id)
    }

    /// Whether several agents have a record with this key. If one of them deregisters its record,
    /// another agent's record becomes visible, even if it is older.
    #[must_use]
    pub fn is_contested(&self, key: &RecordKey) -> bool {
        self.directory.is_contested(key)
    }

    /// The index of the most recent change.
    #[must_use]
    pub fn index(&self) -> u64 {
        self.directory.index()
    }

    /// Takes a new index for a result that the host keeps itself. All results must share one
    /// sequence, because an index above [`Registry::index`] is taken for that of another agent.
    pub fn next_index(&mut self) -> u64 {
        self.directory.next_index()
    }

    /// Whether the state may be incomplete, because the agent has just started and has not
    /// synchronized with any peer. The host should then delay queries if it can, and otherwise mark
    /// their results as partial.
    #[must_use]
    pub fn is_partial(&self) -> bool {
        self.replica.is_partial()
    }

    /// Whether this registry has a copy of its cluster's catalog, however old. Without one, an
    /// empty result would be wrong, so the host must refuse queries.
    #[must_use]
    pub fn has_catalog(&self) -> bool {
        !self.replica.lacks_catalog
    }

    /// Sets [`has_catalog`](Registry::has_catalog), which is true at first. It also becomes true
    /// after anti-entropy with a peer that has the catalog, but never by a timeout.
    pub fn set_has_catalog(&mut self, has_catalog: bool) {
        self.replica.lacks_catalog = !has_catalog;
    }

    /// If the state was loaded from disk, the time at which it was saved. Returns `None` once the
    /// state is known to be current.
    #[must_use]
    pub fn saved_at(&self) -> Option<WallTime> {
        self.saved.filter(|_| self.is_partial())
    }

    /// The hash of the whole state. It is equal on two agents that have the same state.
    #[must_use]
    pub fn hash(&self) -> u64 {
        self.replica.hash()
    }
}

/// How often an agent looks for orphaned notes. This is not urgent, because a failed owner's
/// records are purged only after days.
const NOTE_ADOPTION_INTERVAL: Duration = Duration::from_secs(60);

fn emit_changed(topics: Vec<WatchTopic>, out: &mut Vec<Output>) {
    if !topics.is_empty() {
        out.push(Output::Changed(topics));
    }
}
