//! Replication: rumours spread changes quickly, and anti-entropy guarantees convergence.
//!
//! This agent's writes are gossiped immediately. Lost rumours are detected through the state hash
//! piggybacked on each ping, and the missing records are fetched from a peer ([`anti_entropy`]).
//! Invariant: two agents with equal hashes have equal records. This holds because the hash covers
//! each owner's version, and only the owner changes a record.

mod anti_entropy;
mod purge;
mod stable_buckets;

use crate::catalogue::{OwnerTable, RecordChange, SharedBucketPool};
use crate::config::Config;
use crate::contract::{Input, MembershipState, Output};
use crate::hash;
use crate::local_registrations::{RecordWrite, encode_bytes};
use crate::message::{self, RecordsRumour, VersionSummary, WireRecord};
use crate::model::{RecordKey, RecordValue};
use crate::owner::{OwnerRecords, ValueChange};
use anti_entropy::AntiEntropyState;
use base::{Machine, Rng, Time, Timers};
use purge::OwnerLiveness;
use stable_buckets::BucketHashHistory;
use std::sync::Arc;
use std::time::Duration;

/// One agent's part in the replication protocol, without the query side. Simulations with very many
/// agents use it instead of a full registry.
#[derive(Clone, Debug)]
pub struct Replica {
    config: Config,
    catalogue: OwnerTable,
    /// The summary of this agent's newest versions.
    summary: VersionSummary,
    anti_entropy: AntiEntropyState,
    stable_buckets: BucketHashHistory,
    liveness: OwnerLiveness,
    /// Owners with tombstones, and their versions at the last sweep.
    tombstone_marks: Vec<(Arc<str>, u64, u64)>,
    timers: Timers<Timer>,
    /// The hash last reported to the host.
    reported_hash: u64,
    is_partial: bool,
    /// Whether the agent belongs to a cluster, and has no copy of that cluster's catalog yet.
    pub(crate) lacks_catalog: bool,
    /// Whether the agent is about to leave, and has records that may exist nowhere else.
    is_handing_over: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    /// The time limit for synchronizing with a peer after startup has expired.
    Started,
    /// Tombstones are old enough to be collected.
    Collect,
    /// An owner's records have arrived, but the owner has not appeared in the membership within the
    /// time limit.
    Missing,
    /// Some dead agents may be due for purging.
    Purge,
}

impl Machine for Replica {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Time, input: Input, out: &mut Vec<Output>) {
        self.handle_input(now, input, out, &mut Vec::new());
        self.take_purged();
    }

    fn deadline(&self) -> Option<Time> {
        self.timers.deadline()
    }
}

impl Replica {
    /// Creates an empty replica.
    #[must_use]
    pub fn new(config: Config, now: Time, rng: Rng) -> Replica {
        Replica::from_catalogue(config, now, rng, OwnerTable::default())
    }

    /// Creates a replica from saved state. This agent's own records get a new generation, because
    /// peers may have received writes of the previous generation that are missing from the saved
    /// state.
    pub(crate) fn from_catalogue(
        mut config: Config,
        now: Time,
        rng: Rng,
        mut table: OwnerTable,
    ) -> Replica {
        let last = table.get(&config.name).map_or(0, OwnerRecords::generation);
        config.generation = config.generation.max(last.saturating_add(1));
        let generation = config.generation;
        table.edit_owner(&config.name, generation, |own| own.start_generation(generation));
        let mut timers = Timers::default();
        timers.set(Timer::Started, now + config.start_max);
        timers.set(Timer::Collect, now + config.tombstone_min);
        timers.set(Timer::Purge, now + purge::PURGE_MAX);
        let version = table.get(&config.name).map_or(0, OwnerRecords::version);
        let mut replica = Replica {
            catalogue: table,
            summary: VersionSummary::new(version),
            anti_entropy: AntiEntropyState::new(rng),
            stable_buckets: BucketHashHistory::default(),
            liveness: OwnerLiveness::default(),
            tombstone_marks: Vec::new(),
            timers,
            reported_hash: 0,
            is_partial: true,
            lacks_catalog: false,
            is_handing_over: false,
            config,
        };
        let others: Vec<(Arc<str>, u64)> = replica
            .catalogue
            .owners()
            .map(|(name, o)| (Arc::clone(name), o.generation()))
            .collect();
        for (name, generation) in others {
            if *name != *replica.config.name {
                replica.should_accept_owner(now, &name, generation);
            }
        }
        replica
    }

    /// Writes and gossips records of this agent, without checking any limits.
    pub fn write_unchecked(&mut self, records: &[(RecordKey, RecordValue)], out: &mut Vec<Output>) {
        let write = |(key, value): &(RecordKey, RecordValue)| {
            (encode_bytes(key), Some(encode_bytes(value)), 0)
        };
        let writes: Vec<RecordWrite> = records.iter().map(write).collect();
        self.write(&writes, out);
    }

    /// Handles an input, and appends the resulting outputs and record changes.
    pub(crate) fn handle_input(
        &mut self,
        now: Time,
        input: Input,
        out: &mut Vec<Output>,
        changes: &mut Vec<RecordChange>,
    ) {
        self.stable_buckets.snapshot_if_due(now, self.config.settle_time, &self.catalogue);
        match input {
            Input::TimerExpired => {
                while let Some(timer) = self.timers.expired(now) {
                    self.handle_timer(now, timer, changes);
                }
            }
            Input::RumourReceived(bytes) => {
                if let Some(rumour) = message::decode_rumour(&bytes)
                    && self.accepts_updates_about(
                        now,
                        rumour.owner,
                        rumour.generation,
                        rumour.summary.highest_version(),
                    )
                {
                    self.catalogue.apply_rumour(&rumour, changes);
                }
            }
            Input::PeerHash { name, hash } => self.handle_peer_hash(now, &name, hash, out),
            Input::Asked { call, bytes } => {
                let bytes = self.handle_request(now, &bytes, changes).into();
                out.push(Output::Answer { call, bytes });
            }
            Input::Answered { call, answer } => {
                self.handle_response(now, call, answer.as_ref(), out, changes)
            }
            Input::Member { name, presence: state } => self.apply_membership(now, &name, &state),
        }
        self.report_hash(out);
    }

    /// Whether the state may be incomplete, because the agent has just started.
    #[must_use]
    pub fn is_partial(&self) -> bool {
        self.is_partial
    }

    /// The hash of the whole state. It is equal on two agents that have the same state.
    #[must_use]
    pub fn hash(&self) -> u64 {
        self.catalogue.hash()
    }

    /// Deduplicates state that is identical across simulated agents.
    pub fn deduplicate_buckets(&mut self, pool: &mut SharedBucketPool) {
        self.catalogue.deduplicate_buckets(pool);
    }

    pub(crate) fn config(&self) -> &Config {
        &self.config
    }

    pub(crate) fn catalogue(&self) -> &OwnerTable {
        &self.catalogue
    }

    /// This agent's own records.
    pub(crate) fn own_records(&self) -> &OwnerRecords {
        self.catalogue.get(&self.config.name).expect("it is there from the start")
    }

    /// Writes and gossips records of this agent. A write that supersedes another agent's record
    /// carries the version of that record, and is assigned a higher version.
    pub(crate) fn write(
        &mut self,
        writes: &[RecordWrite],
        out: &mut Vec<Output>,
    ) -> Vec<RecordChange> {
        let name = self.config.name.clone();
        let summary = &mut self.summary;
        let versions: Vec<u64> =
            self.catalogue.edit_owner(&name, self.config.generation, |owner| {
                let write = |(key, value, above): &RecordWrite| {
                    let (version, old) = owner.write(key.clone(), value.clone(), *above);
                    summary.add(version, old);
                    version
                };
                writes.iter().map(write).collect()
            });
        let numbered = writes.iter().zip(versions);
        let records: Vec<WireRecord<'_>> = numbered
            .map(|((key, value, _), version)| WireRecord { version, key, value: value.as_deref() })
            .collect();
        self.gossip_items(&records, out);
        self.report_hash(out);
        let name: Arc<str> = name.into();
        let changes = writes.iter().zip(records).map(|((key, value, _), record)| {
            let kind = match value.clone() {
                Some(value) => ValueChange::Set { version: record.version, value },
                None => ValueChange::Deleted,
            };
            RecordChange { owner: Arc::clone(&name), key: Arc::clone(key), kind }
        });
        changes.collect()
    }

    /// Gossips the items in as few rumours as possible. A record too large for a rumour is left to
    /// anti-entropy.
    fn gossip_items(&self, records: &[WireRecord<'_>], out: &mut Vec<Output>) {
        let own = self.own_records();
        let mut rumour = RecordsRumour {
            owner: &self.config.name,
            generation: own.generation(),
            summary: self.summary.clone(),
            items: Vec::new(),
        };
        let room = self.config.rumour_max_bytes.saturating_sub(message::encode(&rumour).len() + 4);
        let mut left = room;
        for record in records.iter().filter(|record| record.size() <= room) {
            if record.size() > left {
                out.push(gossip_output(&rumour));
                rumour.items.clear();
                left = room;
            }
            left -= record.size();
            rumour.items.push(*record);
        }
        if !rumour.items.is_empty() {
            out.push(gossip_output(&rumour));
        }
    }

    /// Reports the state hash to the host if it has changed.
    pub(crate) fn report_hash(&mut self, out: &mut Vec<Output>) {
        let hash = self.catalogue.hash();
        if hash != self.reported_hash {
            self.reported_hash = hash;
            out.push(Output::AdvertiseHash(hash));
        }
    }

    fn handle_timer(&mut self, now: Time, timer: Timer, changes: &mut Vec<RecordChange>) {
        match timer {
            Timer::Started => self.is_partial = false,
            Timer::Missing => self.liveness.mark_missing(),
            Timer::Collect => {
                self.collect_tombstones();
                self.timers.set(Timer::Collect, now + self.config.tombstone_min.max(REPEAT_MIN));
            }
            Timer::Purge => {
                self.purge_expired(now, changes);
                self.schedule_purge(now);
            }
        }
    }

    /// Drops the tombstones that already existed at the previous sweep, and marks the rest for the
    /// next one.
    fn collect_tombstones(&mut self) {
        for (name, generation, version) in std::mem::take(&mut self.tombstone_marks) {
            let is_same = |owner: &OwnerRecords| owner.generation() == generation;
            if self.catalogue.get(&name).is_some_and(is_same) {
                self.catalogue
                    .edit_owner(&name, generation, |owner| owner.collect_tombstones(version));
            }
        }
        self.summary.raise_floor(self.own_records().collected_version());
        let owners = self.catalogue.owners();
        let marked = owners.filter(|(_, owner)| owner.has_tombstones(owner.version()));
        self.tombstone_marks = marked
            .map(|(name, owner)| (Arc::clone(name), owner.generation(), owner.version()))
            .collect();
    }

    /// Whether to accept a peer's updates about an owner. Updates about this agent itself are never
    /// accepted. If such an update is newer than anything this agent has written, it comes from an
    /// earlier run of this agent, during which the clock was ahead. The agent then switches to a
    /// higher generation.
    fn accepts_updates_about(
        &mut self,
        now: Time,
        owner: &str,
        generation: u64,
        version: u64,
    ) -> bool {
        if owner != self.config.name {
            return self.should_accept_owner(now, owner, generation);
        }
        let own = self.own_records();
        if (generation, version) > (own.generation(), own.version())
            && let Some(next) = generation.checked_add(1)
        {
            self.config.generation = next;
            self.catalogue.edit_owner(owner, next, |own| own.start_generation(next));
        }
        false
    }

    fn apply_membership(&mut self, now: Time, name: &str, state: &MembershipState) {
        if name != self.config.name && self.liveness.apply_membership(now, name, state) {
            self.anti_entropy.mark_peer_returned(now, name);
        }
        if matches!(state, MembershipState::Failed | MembershipState::Left) {
            self.anti_entropy.forget_peer(name);
        }
        if *state == MembershipState::Left {
            self.schedule_purge(now);
        }
    }
}

/// Wraps a rumour in an `Output::Spread`. Its `subject` is a hash of the rumour's keys, so a later
/// rumour with the same keys replaces this one.
fn gossip_output(rumour: &RecordsRumour<'_>) -> Output {
    let keys = rumour.items.iter().map(|record| hash::hash_bytes(record.key));
    let subject = keys.fold(0, |subject, key| hash::mix(subject ^ key));
    Output::Spread { subject, bytes: message::encode(rumour).into() }
}

/// Minimum period of a repeating timer, regardless of the settings.
const REPEAT_MIN: Duration = Duration::from_secs(1);
