//! The operations on [shared records](crate::shared_records): registering external nodes, and
//! forcing agents to leave.

use super::{Registry, emit_changed};
use crate::contract::{Output, WatchTopic};
use crate::limits::{self, RECORDS_MAX, RegistrationError};
use crate::local_registrations::{RecordWrite, encode_bytes, unshared_value};
use crate::model::{RecordKey, RecordValue};
use crate::shared_records::PruneDecision;
use base::Time;
use std::time::Duration;

impl Registry {
    /// Registers records that outlive this agent: they stay until any agent deregisters them.
    /// Either all records are accepted or none.
    ///
    /// # Errors
    /// If a record exceeds a limit.
    pub fn register_external(
        &mut self,
        now: Time,
        records: &[(RecordKey, RecordValue)],
        out: &mut Vec<Output>,
    ) -> Result<(), RegistrationError> {
        self.write_external_records(now, records, self.wall_time_ms(now), out)
    }

    /// Turns this agent's own records with these keys into external records. They get the lowest
    /// timestamp, so any other external write of the same key supersedes them.
    pub fn make_external(&mut self, now: Time, keys: &[RecordKey], out: &mut Vec<Output>) {
        let (superseded, keys): (Vec<RecordKey>, Vec<RecordKey>) =
            keys.iter().cloned().partition(|key| self.shared.exists_or_was_removed(key));
        let deletions = self.provider.deregister(self.replica.own_records(), &superseded);
        self.write_own_records(now, deletions, out);
        let records = keys.iter().filter_map(|key| Some((key.clone(), self.own_record(key)?)));
        let records: Vec<(RecordKey, RecordValue)> = records.collect();
        // If a limit is exceeded, the records stay this agent's own.
        drop(self.write_external_records(now, &records, 0, out));
    }

    fn write_external_records(
        &mut self,
        now: Time,
        records: &[(RecordKey, RecordValue)],
        clock: u64,
        out: &mut Vec<Output>,
    ) -> Result<(), RegistrationError> {
        let mut writes = Vec::new();
        for (key, value) in records {
            limits::validate_record(key, value)?;
            writes.push(self.shared.prepare_set(key, &encode_bytes(value), clock));
        }
        let new = records.iter().filter(|(key, _)| !self.shared.has(key)).count();
        if new > 0 && self.shared.len() + new > RECORDS_MAX {
            return Err(RegistrationError::Records);
        }
        // The shared writes replace this agent's ordinary records with the same keys, so stop
        // counting those records against its limits.
        let keys: Vec<RecordKey> = records.iter().map(|(key, _)| key.clone()).collect();
        self.provider.deregister(self.replica.own_records(), &keys);
        self.write_shared(now, writes, out);
        Ok(())
    }

    /// Deregisters an external record and the external records that depend on it, whichever agent
    /// registered them. Returns whether there was any.
    pub fn deregister_external(
        &mut self,
        now: Time,
        key: &RecordKey,
        out: &mut Vec<Output>,
    ) -> bool {
        let mut keys = self.directory.with_dependents(key);
        keys.retain(|key| self.shared.has(key));
        self.clear_notes(now, &keys, out);
        self.remove_external(now, key, out)
    }

    pub(super) fn remove_external(
        &mut self,
        now: Time,
        key: &RecordKey,
        out: &mut Vec<Output>,
    ) -> bool {
        let keys = self.directory.with_dependents(key).into_iter();
        let keys = keys.filter(|key| self.shared.has(key));
        let writes: Vec<RecordWrite> =
            keys.map(|key| self.shared.prepare_remove(key, self.wall_time_ms(now))).collect();
        let is_found = !writes.is_empty();
        self.write_shared(now, writes, out);
        is_found
    }

    /// Whether an external record with this key exists.
    #[must_use]
    pub fn is_external(&self, key: &RecordKey) -> bool {
        self.shared.has(key)
    }

    /// All external records.
    pub fn external_records(&self) -> impl Iterator<Item = (RecordKey, RecordValue)> {
        self.shared.records()
    }

    /// Removes the named agent's records from all agents, including agents that are currently down.
    /// If `hides` is set, [`is_hidden`](Registry::is_hidden_from_members) becomes true for the
    /// removed agent. The removed agent can still rejoin. If the named agent is alive, this method
    /// does nothing and returns `false`.
    pub fn prune_agent(
        &mut self,
        now: Time,
        name: &str,
        hides: bool,
        out: &mut Vec<Output>,
    ) -> bool {
        if name == self.name() || self.replica.alive_peers().contains(name) {
            return false;
        }
        let earlier = self.shared.prune_decision(name).map_or(0, |decision| decision.generation);
        let generation = self.replica.generation_of(name).unwrap_or(0).max(earlier);
        let decision =
            PruneDecision { generation, is_hidden: hides || self.is_hidden_from_members(name) };
        let write = self.shared.prepare_prune(name, decision, self.wall_time_ms(now));
        self.write_shared(now, vec![write], out);
        true
    }

    /// Whether an agent was pruned from the list of members, and has not rejoined.
    #[must_use]
    pub fn is_hidden_from_members(&self, name: &str) -> bool {
        self.shared.prune_decision(name).is_some_and(|decision| decision.is_hidden)
            && !self.has_agent(name)
    }

    /// Whether this registry has the records of an agent with this name, or sees that agent alive.
    #[must_use]
    pub fn has_agent(&self, name: &str) -> bool {
        self.replica.catalogue().get(name).is_some() || self.replica.alive_peers().contains(name)
    }

    /// Starts to hand this agent's records over to its peers before the agent leaves. Ordinary
    /// anti-entropy is too slow for this: it first waits for rumours and it backs off, so it can
    /// take longer than the agent may delay its exit.
    pub fn begin_handover(&mut self, now: Time, out: &mut Vec<Output>) {
        if let Some(until) = &mut self.unreplicated {
            *until = now + REPLICATION_MAX;
            self.replica.start_handover_round(out);
        }
    }

    /// Whether this agent has written a shared record that may not have reached any peer yet. The
    /// agent should not leave while this is true.
    #[must_use]
    pub fn has_unreplicated_writes(&self, now: Time) -> bool {
        !self.replica.alive_peers().is_empty() && self.unreplicated.is_some_and(|until| now < until)
    }

    pub(super) fn write_shared(
        &mut self,
        now: Time,
        writes: Vec<RecordWrite>,
        out: &mut Vec<Output>,
    ) {
        if !writes.is_empty() {
            self.unreplicated = Some(now + REPLICATION_MAX);
        }
        self.write_own_records(now, writes, out);
    }

    /// Purges an agent if an operator has forced it to leave.
    pub(super) fn enforce_prune(&mut self, now: Time, name: &str) -> Vec<WatchTopic> {
        let Some(PruneDecision { generation, .. }) = self.shared.prune_decision(name) else {
            return Vec::new();
        };
        let mut changes = Vec::new();
        self.replica.prune_owner(now, name, generation, &mut changes);
        self.apply_changes(now, changes)
    }

    /// Schedules a search for shared records without a live holder. Agents whose names sort later
    /// wait longer, so that usually only one agent copies a record.
    pub(super) fn schedule_shared_repair(&mut self, now: Time) {
        if self.shared.is_empty() || self.is_shared_repair_soon {
            return;
        }
        let rank =
            self.replica.alive_peers().iter().take_while(|name| ***name < *self.name()).count();
        self.next_shared_repair = Some(now + TENDING_STEP * ((rank + 1).ilog2() + 1));
        self.is_shared_repair_soon = true;
    }

    /// Drops this agent's superseded copies, and copies the shared records of agents that are gone.
    pub(super) fn repair_shared_records(&mut self, now: Time, out: &mut Vec<Output>) {
        let mut writes = self.shared.take_superseded_deletes();
        if self.next_shared_repair.is_some_and(|due| due <= now) {
            // An agent that has just started does not know yet which holders are alive.
            if self.replica.is_partial() {
                self.next_shared_repair = Some(now + TENDING_STEP);
            } else {
                let kept = u64::try_from(self.replica.config().dead_max.as_millis()).unwrap_or(0);
                let oldest = self.wall_time_ms(now).saturating_sub(kept);
                let Registry { shared, replica, .. } = self;
                writes.extend(shared.repair_writes(
                    &replica.config().name,
                    replica.alive_peers(),
                    oldest,
                ));
                self.next_shared_repair = (!self.shared.is_empty()).then_some(now + TENDING_MAX);
                self.is_shared_repair_soon = false;
            }
        }
        // Do not overwrite an ordinary record of this agent that has the same key. The ordinary
        // record takes precedence, so another agent must hold the shared record.
        writes.retain(|(key, ..)| unshared_value(self.replica.own_records(), key).is_none());
        if !writes.is_empty() {
            let changes = self.replica.write(&writes, out);
            emit_changed(self.apply_changes(now, changes), out);
        }
        // Purging a pruned agent changes the state without an input to the replica, so report the
        // new hash here.
        self.replica.report_hash(out);
        self.apply_overrides(now, out);
    }

    /// Milliseconds since 1970, derived from the generation with which this agent started.
    pub(super) fn wall_time_ms(&self, now: Time) -> u64 {
        let (at, generation) = self.started;
        generation.saturating_add(u64::try_from(now.since(at).as_millis()).unwrap_or(0))
    }
}

/// How long the first agent in name order waits before it copies a record. The next two agents wait
/// twice as long, the next four agents three times as long, and so on.
const TENDING_STEP: Duration = Duration::from_secs(1);
/// The interval between searches when nothing changes. These searches expire old markers.
const TENDING_MAX: Duration = Duration::from_secs(600);
/// How long a leaving agent waits for a peer to confirm that it has all records.
const REPLICATION_MAX: Duration = Duration::from_secs(4);
