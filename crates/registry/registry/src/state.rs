//! The registry's state as a file, for the agent's next start.
//!
//! With this file, a restarted agent can answer queries before it has found any peer, and keeps its
//! local registrations. The file starts with `QREG`, a version, the time and the length of the
//! rest. It ends with a CRC-32C of all preceding bytes. A damaged file is rejected entirely,
//! because peers have a better copy.

use crate::catalogue::OwnerTable;
use crate::local_registrations::{encode_bytes, unshared_value};
use crate::message::{self, OwnerDelta, OwnerDigest};
use crate::model::RecordKey;
use crate::owner::OwnerRecords;
use base::WallTime;
use std::time::Duration;
use thiserror::Error;

/// A snapshot of an agent's state. Taking one copies almost nothing, so it can be written while the
/// registry keeps running.
#[derive(Clone, Debug)]
pub struct RegistrySnapshot {
    /// When it was saved.
    pub at: WallTime,
    catalogue: OwnerTable,
}

/// Why a saved state cannot be used. The agent starts without it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum StateFileError {
    /// The file is not a saved registry state.
    #[error("not a saved registry state")]
    Foreign,
    /// A later version of this program wrote the file.
    #[error("the saved state has version {0}; this program reads up to {FORMAT_VERSION}")]
    Newer(u8),
    /// The file is truncated or has trailing bytes.
    #[error("the saved state should have {expected} bytes, but has {found}")]
    Length {
        /// The length according to the header.
        expected: u64,
        /// The actual length.
        found: u64,
    },
    /// The checksum does not match.
    #[error("the saved state is damaged: its checksum does not match")]
    Checksum,
    /// The checksum matches, but a record is invalid.
    #[error("the saved state is damaged at byte {0}")]
    Record(usize),
}

impl RegistrySnapshot {
    pub(crate) fn new(at: WallTime, table: OwnerTable) -> RegistrySnapshot {
        RegistrySnapshot { at, catalogue: table }
    }

    pub(crate) fn into_catalogue(self) -> OwnerTable {
        self.catalogue
    }

    /// The snapshot's age. Zero if the clock has gone backwards.
    #[must_use]
    pub fn age(&self, now: WallTime) -> Duration {
        Duration::from_millis(u64::try_from(now.0.saturating_sub(self.at.0)).unwrap_or(0))
    }

    /// Keeps only one agent's records. The result is small and quick to write.
    #[must_use]
    pub fn retain_owner(mut self, name: &str) -> RegistrySnapshot {
        self.catalogue.retain_only(name);
        self
    }

    /// The agent that [`RegistrySnapshot::retain_owner`] has kept. `None` if there are several.
    #[must_use]
    pub fn sole_owner(&self) -> Option<&str> {
        let mut owners = self.catalogue.owners();
        let (name, _) = owners.next()?;
        if owners.next().is_some() { None } else { Some(name) }
    }

    /// Replaces the records of the agent `new` with a copy of those of `old`, in which the
    /// instances and checks of the host `old` are on the host `new`. The copy includes the external
    /// records and the notes, of which `old` may be the only holder.
    pub fn copy_to_new_name(&mut self, old: &str, new: &str) {
        let Some(source) = self.catalogue.get(old) else { return };
        let replaced = self.catalogue.get(new).map_or(0, OwnerRecords::generation);
        let mut copy = OwnerRecords::new(source.generation().max(replaced));
        for (key, record) in source.records().filter(|(_, record)| record.value.is_some()) {
            let is_unshared = unshared_value(source, key).is_some();
            let key = match minicbor::decode::<RecordKey>(key) {
                Ok(own) if is_unshared && own.node() == old => encode_bytes(&own.on_node(new)),
                Ok(_) | Err(_) => key.clone(),
            };
            copy.write(key, record.value.clone(), record.version);
        }
        self.catalogue.edit_owner(new, copy.generation(), |owner| *owner = copy);
    }

    /// Replaces the records of the agent `name` with those in `other`, if `other` has newer ones.
    pub fn merge_newer_records(&mut self, name: &str, other: &RegistrySnapshot) {
        let reaches = |snapshot: &RegistrySnapshot| {
            let owner = snapshot.catalogue.get(name);
            owner.map(|owner| (owner.generation(), owner.version()))
        };
        if reaches(other) > reaches(self)
            && let Some(later) = other.catalogue.get(name).cloned()
        {
            self.catalogue.edit_owner(name, later.generation(), |owner| *owner = later);
        }
    }

    /// Encodes the state as the contents of its file.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        bytes.extend_from_slice(MAGIC);
        bytes.push(FORMAT_VERSION);
        bytes.extend_from_slice(&self.at.0.to_be_bytes());
        bytes.extend_from_slice(&[0; 8]);
        for (name, owner) in self.catalogue.owners() {
            let nothing = OwnerDigest { owner: name, generation: 0, collected: 0, version: 0 };
            let mut room = usize::MAX;
            if let Some(delta) = owner.delta_since(name, &nothing, &mut room) {
                message::encode_into(&delta, &mut bytes);
            }
        }
        let length = (bytes.len() - HEADER_SIZE) as u64;
        bytes[HEADER_SIZE - 8..HEADER_SIZE].copy_from_slice(&length.to_be_bytes());
        let checksum = crc32c::crc32c(&bytes);
        bytes.extend_from_slice(&checksum.to_be_bytes());
        bytes
    }

    /// Decodes the contents of a file.
    ///
    /// # Errors
    /// If the file is damaged or has an unknown format.
    pub fn decode(bytes: &[u8]) -> Result<RegistrySnapshot, StateFileError> {
        let rest = bytes.strip_prefix(MAGIC).ok_or(StateFileError::Foreign)?;
        match rest.first() {
            Some(&FORMAT_VERSION) => {}
            Some(newer) if *newer > FORMAT_VERSION => return Err(StateFileError::Newer(*newer)),
            Some(_) | None => return Err(StateFileError::Foreign),
        }
        let found = bytes.len() as u64;
        let number = |at: usize| bytes.get(at..at + 8)?.try_into().ok().map(u64::from_be_bytes);
        let frame = (HEADER_SIZE + CHECKSUM_SIZE) as u64;
        let (Some(at), Some(length)) = (number(HEADER_SIZE - 16), number(HEADER_SIZE - 8)) else {
            return Err(StateFileError::Length { expected: frame, found });
        };
        let expected = length.saturating_add(frame);
        if expected != found {
            return Err(StateFileError::Length { expected, found });
        }
        let (sealed, checksum) = bytes.split_at(bytes.len() - CHECKSUM_SIZE);
        if crc32c::crc32c(sealed).to_be_bytes() != checksum {
            return Err(StateFileError::Checksum);
        }
        let table = decode_catalogue(sealed)?;
        Ok(RegistrySnapshot { at: WallTime(at.cast_signed()), catalogue: table })
    }
}

/// Reads all owners.
fn decode_catalogue(bytes: &[u8]) -> Result<OwnerTable, StateFileError> {
    let mut table = OwnerTable::default();
    let mut decoder = minicbor::Decoder::new(bytes);
    decoder.set_position(HEADER_SIZE);
    while decoder.position() < bytes.len() {
        let start = decoder.position();
        let delta: Option<OwnerDelta<'_>> = decoder.decode().ok();
        let delta = delta.filter(|delta| delta.since == 0 && message::is_valid_delta(delta));
        // Discard the changes: the registry derives them all at once when it resumes.
        table.merge_delta(&delta.ok_or(StateFileError::Record(start))?, &mut Vec::new());
    }
    Ok(table)
}

const MAGIC: &[u8] = b"QREG";
/// The format version. Adding fields to records does not require a new one.
const FORMAT_VERSION: u8 = 1;
/// The size of the header in bytes: `MAGIC`, version, time and length.
const HEADER_SIZE: usize = 4 + 1 + 8 + 8;
const CHECKSUM_SIZE: usize = 4;

#[cfg(test)]
mod tests {
    use super::{RegistrySnapshot, StateFileError};
    use crate::model::{Node, RecordKey, RecordValue};
    use crate::{Config, Registry};
    use base::{Rng, Time, WallTime};

    fn state() -> RegistrySnapshot {
        let mut registry = Registry::new(Config::new("a", 7), Time::ZERO, Rng::new(1));
        let node = Node { address: "10.0.0.1".into(), ..Node::default() };
        let records = [(RecordKey::Node("a".into()), RecordValue::Node(node))];
        registry.register(Time::ZERO, &records, &mut Vec::new()).unwrap();
        registry.snapshot(WallTime(5000))
    }

    #[test]
    fn state_round_trips_with_its_age() {
        let snapshot = state();
        let read = RegistrySnapshot::decode(&snapshot.encode()).unwrap();
        assert_eq!(read.catalogue.hash(), snapshot.catalogue.hash());
        assert_eq!(read.encode(), snapshot.encode());
        assert_eq!(read.age(WallTime(7000)).as_secs(), 2);
        assert!(read.age(WallTime(0)).is_zero());
    }

    #[test]
    fn truncation_and_bit_flips_are_detected() {
        let bytes = state().encode();
        for end in 0..bytes.len() {
            assert!(RegistrySnapshot::decode(&bytes[..end]).is_err(), "{end}");
        }
        for bit in 0..bytes.len() * 8 {
            let mut bytes = bytes.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert!(RegistrySnapshot::decode(&bytes).is_err(), "{bit}");
        }
    }

    #[test]
    fn errors_say_what_is_wrong() {
        let bytes = state().encode();
        let error = |bytes: &[u8]| RegistrySnapshot::decode(bytes).unwrap_err().to_string();
        assert_eq!(error(b"hello"), "not a saved registry state");
        let cut = &bytes[..bytes.len() - 9];
        let (whole, cut_at) = (bytes.len(), cut.len());
        assert_eq!(
            error(cut),
            format!("the saved state should have {whole} bytes, but has {cut_at}")
        );
        let mut newer = bytes.clone();
        newer[4] = 2;
        assert_eq!(RegistrySnapshot::decode(&newer).unwrap_err(), StateFileError::Newer(2));
        let mut flipped = bytes;
        flipped[30] ^= 1;
        assert_eq!(RegistrySnapshot::decode(&flipped).unwrap_err(), StateFileError::Checksum);
    }
}
