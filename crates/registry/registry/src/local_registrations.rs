//! The records that this agent's providers register, and the limits on them.
//!
//! Repeating a registration costs nothing: a record gets a new version and is gossiped only if it
//! has changed. If a check's output changes but its status does not, the update is delayed and
//! gossiped only occasionally. The first output after a registration is not delayed, because it
//! says why a new check fails.

use crate::limits::{self, INSTANCES_MAX, RECORDS_MAX, RegistrationError};
use crate::message;
use crate::model::{Check, RecordKey, RecordValue};
use crate::owner::{EncodedKeyOrValue, OwnerRecords};
use base::Time;
use std::collections::{BTreeMap, BTreeSet};

/// Bookkeeping for this agent's own records. The records themselves are stored in the catalogue.
#[derive(Clone, Debug, Default)]
pub(crate) struct LocalRegistrations {
    /// Number of instances of each service.
    instances: BTreeMap<String, usize>,
    records: usize,
    /// The checks whose record has an output that was reported since their registration.
    checks_with_output: BTreeSet<RecordKey>,
    /// Delayed check outputs, with the time each is due.
    outputs: BTreeMap<RecordKey, (Time, Check)>,
    /// No output is due before this.
    next_output: Option<Time>,
}

/// A pending write: the key, the value, and a version that the write's own version must exceed.
pub(crate) type RecordWrite = (EncodedKeyOrValue, Option<EncodedKeyOrValue>, u64);

impl LocalRegistrations {
    /// Counts the existing records.
    pub(crate) fn new(own: &OwnerRecords) -> LocalRegistrations {
        let mut registrations = LocalRegistrations::default();
        for value in own.records().filter_map(|(key, _)| unshared_value(own, key)) {
            if let Ok(value) = minicbor::decode(value) {
                registrations.update_counts(None, Some(&value));
            }
        }
        registrations
    }

    /// Validates records and returns the writes that store them. If one record is invalid, all are
    /// rejected. Unchanged records are skipped.
    pub(crate) fn register(
        &mut self,
        own: &OwnerRecords,
        records: &[(RecordKey, RecordValue)],
        above: impl Fn(&RecordKey) -> u64,
    ) -> Result<Vec<RecordWrite>, RegistrationError> {
        let mut counted = Vec::new();
        let mut writes = Vec::new();
        for (key, value) in records {
            let result = limits::validate_record(key, value).and_then(|()| {
                let (packed, bytes) = (encode_bytes(key), encode_bytes(value));
                let old = unshared_value(own, &packed);
                if old == Some(&bytes) {
                    return Ok(());
                }
                let old: Option<RecordValue> = old.and_then(|old| minicbor::decode(old).ok());
                self.update_counts(old.as_ref(), Some(value));
                counted.push((old, value));
                writes.push((packed, Some(bytes), above(key)));
                self.check_counts(value)
            });
            if let Err(error) = result {
                counted
                    .iter()
                    .rev()
                    .for_each(|(old, new)| self.update_counts(Some(new), old.as_ref()));
                return Err(error);
            }
        }
        records.iter().for_each(|(key, _)| self.forget_outputs(key));
        Ok(writes)
    }

    /// Returns the deletions for those of `keys` that this agent owns.
    pub(crate) fn deregister(
        &mut self,
        own: &OwnerRecords,
        keys: &[RecordKey],
    ) -> Vec<RecordWrite> {
        let mut writes = Vec::new();
        for key in keys {
            let packed = encode_bytes(key);
            let Some(value) = unshared_value(own, &packed) else {
                continue;
            };
            self.update_counts(minicbor::decode(value).ok().as_ref(), None);
            self.forget_outputs(key);
            writes.push((packed, None, 0));
        }
        writes
    }

    /// Records that a check's record has a reported output, so that later ones can be delayed.
    pub(crate) fn mark_output_written(&mut self, key: RecordKey) {
        self.checks_with_output.insert(key);
    }

    /// Whether a check's record has an output that was reported since its registration.
    pub(crate) fn has_written_output(&self, key: &RecordKey) -> bool {
        self.checks_with_output.contains(key)
    }

    fn forget_outputs(&mut self, key: &RecordKey) {
        self.checks_with_output.remove(key);
        self.outputs.remove(key);
    }

    /// Delays gossiping a check's new output. It is used when the check's status is unchanged.
    pub(crate) fn delay_output(&mut self, key: RecordKey, check: Check, until: Time) {
        self.next_output = Some(self.next_output.map_or(until, |next| next.min(until)));
        let until = self.outputs.get(&key).map_or(until, |(until, _)| *until);
        self.outputs.insert(key, (until, check));
    }

    /// A check's latest result, if it has not been gossiped yet.
    pub(crate) fn delayed_result(&self, key: &RecordKey) -> Option<&Check> {
        self.outputs.get(key).map(|(_, check)| check)
    }

    /// Takes the delayed outputs that are due.
    pub(crate) fn take_due_outputs(&mut self, now: Time) -> Vec<(RecordKey, RecordValue)> {
        if self.next_output.is_none_or(|next| next > now) {
            return Vec::new();
        }
        let due = self.outputs.extract_if(.., |_, (until, _)| *until <= now);
        let due = due.map(|(key, (_, check))| (key, RecordValue::Check(check))).collect();
        self.next_output = self.outputs.values().map(|(until, _)| *until).min();
        due
    }

    /// When the next delayed output is due.
    pub(crate) fn deadline(&self) -> Option<Time> {
        self.next_output
    }

    fn update_counts(&mut self, old: Option<&RecordValue>, new: Option<&RecordValue>) {
        self.records = self.records + usize::from(new.is_some()) - usize::from(old.is_some());
        if let Some(RecordValue::Service(old)) = old
            && let Some(count) = self.instances.get_mut(&old.name)
        {
            *count -= 1;
            if *count == 0 {
                self.instances.remove(&old.name);
            }
        }
        if let Some(RecordValue::Service(new)) = new {
            *self.instances.entry(new.name.clone()).or_insert(0) += 1;
        }
    }

    /// Checks the limits on the counts, which must already include the new record.
    fn check_counts(&self, value: &RecordValue) -> Result<(), RegistrationError> {
        if let RecordValue::Service(service) = value
            && self.instances.get(&service.name).is_some_and(|count| *count > INSTANCES_MAX)
        {
            return Err(RegistrationError::Instances { service: service.name.clone() });
        }
        if self.records > RECORDS_MAX { Err(RegistrationError::Records) } else { Ok(()) }
    }
}

/// The value of an owner's record, unless it is deleted or is a copy of a shared record.
pub(crate) fn unshared_value<'o>(
    own: &'o OwnerRecords,
    key: &[u8],
) -> Option<&'o EncodedKeyOrValue> {
    own.get(key)?
        .value
        .as_ref()
        .filter(|value| crate::shared_records::split_timestamp(value).is_none())
}

/// Encodes a key or a value for storage and transmission.
pub(crate) fn encode_bytes<T: minicbor::Encode<()>>(record: &T) -> EncodedKeyOrValue {
    message::encode(record).into()
}
