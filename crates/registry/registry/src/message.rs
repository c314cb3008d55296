//! The messages that agents exchange about their records, and their encoding.
//!
//! Keys and values stay opaque bytes, as their owner encoded them. An agent can therefore relay
//! records that a newer agent wrote, even if it cannot decode them.

use crate::limits::{NAME_MAX, RECORD_MAX};
use minicbor::{Decode, Encode};

/// A record in a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct WireRecord<'b> {
    #[n(0)]
    pub(crate) version: u64,
    #[b(1)]
    #[cbor(with = "minicbor::bytes")]
    pub(crate) key: &'b [u8],
    /// `None` if the owner has deleted the record.
    #[b(2)]
    #[cbor(with = "minicbor::bytes")]
    pub(crate) value: Option<&'b [u8]>,
}

impl WireRecord<'_> {
    /// Its approximate encoded size, in bytes.
    pub(crate) fn size(&self) -> usize {
        self.key.len() + self.value.map_or(0, <[u8]>::len) + ITEM_BYTES
    }
}

/// An owner's summary of its recent versions. Peers use the summary to detect missing records.
/// `live` lists the version of each of the owner's records, if that version is above `floor`.
/// Overwritten and garbage-collected versions are not listed, so peers do not wait for them.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct VersionSummary {
    #[n(0)]
    pub(crate) floor: u64,
    /// The versions in ascending order. The last one is the owner's newest version.
    #[n(1)]
    pub(crate) live: Vec<u64>,
}

impl VersionSummary {
    /// A statement with no versions above `floor`.
    pub(crate) fn new(floor: u64) -> VersionSummary {
        VersionSummary { floor, live: Vec::new() }
    }

    /// Records a new version, and the `old` version that it overwrites, if any.
    pub(crate) fn add(&mut self, version: u64, old: Option<u64>) {
        if let Some(old) = old {
            self.live.retain(|version| *version != old);
        }
        self.live.push(version);
        if self.live.len() > STATED_MAX {
            self.floor = self.live.remove(0);
        }
    }

    /// Raises the floor after the tombstones up to version `collected` were garbage-collected.
    /// Otherwise a peer that missed those deletions would advance its version past them, and would
    /// never apply them.
    pub(crate) fn raise_floor(&mut self, collected: u64) {
        self.floor = self.floor.max(collected);
        self.live.retain(|version| *version > self.floor);
    }

    /// The highest version that the statement covers.
    pub(crate) fn highest_version(&self) -> u64 {
        self.live.last().copied().unwrap_or(self.floor)
    }
}

/// New records that an owner gossips to all agents.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct RecordsRumour<'b> {
    #[b(0)]
    pub(crate) owner: &'b str,
    #[n(1)]
    pub(crate) generation: u64,
    #[n(2)]
    pub(crate) summary: VersionSummary,
    #[b(3)]
    pub(crate) items: Vec<WireRecord<'b>>,
}

/// A digest entry: how much of an owner's state an agent has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct OwnerDigest<'b> {
    #[b(0)]
    pub(crate) owner: &'b str,
    #[n(1)]
    pub(crate) generation: u64,
    /// The highest version whose tombstone has been garbage-collected.
    #[n(2)]
    pub(crate) collected: u64,
    /// The version up to which the agent has every record.
    #[n(3)]
    pub(crate) version: u64,
}

/// A range of an owner's records, in version order. It contains all records with versions above
/// `since` and up to `upto`. Records with higher versions may follow, but there may be gaps among
/// those.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct OwnerDelta<'b> {
    #[b(0)]
    pub(crate) owner: &'b str,
    #[n(1)]
    pub(crate) generation: u64,
    /// The sender has dropped the tombstones up to this version. A receiver whose copy is older
    /// than this version discards the copy and starts over with this delta.
    #[n(2)]
    pub(crate) collected: u64,
    #[n(3)]
    pub(crate) since: u64,
    #[n(4)]
    pub(crate) upto: u64,
    #[b(5)]
    pub(crate) items: Vec<WireRecord<'b>>,
    /// The version up to which the sender has every record. The sender knows of no deletion after
    /// this version.
    #[n(6)]
    pub(crate) known: u64,
}

/// An owner that has been dead for so long that it was purged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct PurgedOwner<'b> {
    #[b(0)]
    pub(crate) owner: &'b str,
    /// The purge covers this generation and all earlier ones.
    #[n(1)]
    pub(crate) generation: u64,
}

/// An anti-entropy request, sent over a connection.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum AntiEntropyRequest<'b> {
    /// Asks which buckets differ. Carries the hash of each bucket of owners, or `None` for a bucket
    /// that changed recently.
    #[n(0)]
    Compare {
        #[n(0)]
        hashes: Vec<Option<u64>>,
        /// Whether the receiver should also compare the buckets that changed recently on its side.
        #[n(1)]
        is_thorough: bool,
    },
    /// A push-pull exchange: requests the records that the sender lacks, and carries those that the
    /// receiver lacks.
    #[n(1)]
    Exchange {
        #[b(0)]
        wants: Vec<OwnerDigest<'b>>,
        #[b(1)]
        gives: Vec<OwnerDelta<'b>>,
        #[b(2)]
        buried: Vec<PurgedOwner<'b>>,
    },
}

/// An anti-entropy response.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum AntiEntropyResponse<'b> {
    /// Lists all owners in the buckets that differ. If the response has reached its size limit,
    /// some buckets that differ may be missing from it.
    #[n(0)]
    Differ {
        #[n(0)]
        buckets: Vec<u16>,
        #[b(1)]
        owners: Vec<OwnerDigest<'b>>,
        #[b(2)]
        buried: Vec<PurgedOwner<'b>>,
        #[n(3)]
        is_whole: bool,
        /// Whether the sender is itself waiting for its cluster's catalog.
        #[n(4)]
        lacks_catalog: bool,
        /// The owners that have failed or left, if there are any and the comparison is thorough.
        /// Gossip forgets them when all agents restart. Version 1.2 omits this.
        #[n(5)]
        absent: Option<Vec<String>>,
    },
    /// As many of the requested deltas as fit in the response.
    #[n(1)]
    Deltas(#[b(0)] Vec<OwnerDelta<'b>>),
}

/// Encodes a message.
pub(crate) fn encode<T: Encode<()>>(message: &T) -> Vec<u8> {
    minicbor::to_vec(message).expect("memory takes all that is written")
}

/// Appends an encoded message to `bytes`.
pub(crate) fn encode_into<T: Encode<()>>(message: &T, bytes: &mut Vec<u8>) {
    minicbor::encode(message, bytes).expect("memory takes all that is written");
}

/// Decodes a rumour. Returns `None` if it is malformed or exceeds a limit.
pub(crate) fn decode_rumour(bytes: &[u8]) -> Option<RecordsRumour<'_>> {
    let rumour: RecordsRumour = minicbor::decode(bytes).ok()?;
    let live = &rumour.summary.live;
    let ascends = live.is_sorted_by(|a, b| a < b) && live.first() > Some(&rumour.summary.floor);
    let ascends = ascends && rumour.summary.highest_version() <= VERSION_MAX;
    let is_good = ascends && is_valid_name(rumour.owner) && are_valid_items(&rumour.items);
    is_good.then_some(rumour)
}

/// Decodes a request. Returns `None` if it is malformed or exceeds a limit.
pub(crate) fn decode_request(bytes: &[u8]) -> Option<AntiEntropyRequest<'_>> {
    let request: AntiEntropyRequest = minicbor::decode(bytes).ok()?;
    let is_good = match &request {
        AntiEntropyRequest::Compare { hashes, .. } => {
            hashes.len() == crate::catalogue::BUCKET_COUNT
        }
        AntiEntropyRequest::Exchange { wants, gives, buried: owner } => {
            wants.iter().all(|digest| is_valid_name(digest.owner))
                && gives.iter().all(is_valid_delta)
                && owner.iter().all(|owner| is_valid_name(owner.owner))
        }
    };
    is_good.then_some(request)
}

/// Decodes a response. Returns `None` if it is malformed or exceeds a limit.
pub(crate) fn decode_response(bytes: &[u8]) -> Option<AntiEntropyResponse<'_>> {
    let response: AntiEntropyResponse = minicbor::decode(bytes).ok()?;
    let is_good = match &response {
        AntiEntropyResponse::Differ { buckets, owners, buried: owner, absent, .. } => {
            buckets.iter().all(|bucket| usize::from(*bucket) < crate::catalogue::BUCKET_COUNT)
                && owners.iter().all(|digest| is_valid_name(digest.owner))
                && owner.iter().all(|owner| is_valid_name(owner.owner))
                && absent.iter().flatten().all(|name| is_valid_name(name))
        }
        AntiEntropyResponse::Deltas(deltas) => deltas.iter().all(is_valid_delta),
    };
    is_good.then_some(response)
}

/// Whether a delta is ordered and within all limits.
pub(crate) fn is_valid_delta(delta: &OwnerDelta<'_>) -> bool {
    let versions = delta.items.iter().map(|record| record.version);
    // Allow equal versions: a faulty owner may use a version twice, and its records must still be
    // accepted.
    let in_order = versions.clone().is_sorted();
    let is_after = versions.clone().next().is_none_or(|first| delta.since < first);
    delta.since <= delta.upto
        && delta.upto.max(delta.collected) <= VERSION_MAX
        && in_order
        && is_after
        && is_valid_name(delta.owner)
        && are_valid_items(&delta.items)
}

fn are_valid_items(records: &[WireRecord<'_>]) -> bool {
    records.iter().all(|record| {
        let size = record.key.len() + record.value.map_or(0, <[u8]>::len);
        (1..=VERSION_MAX).contains(&record.version) && size <= RECEIVED_MAX
    })
}

fn is_valid_name(name: &str) -> bool {
    !name.is_empty() && name.len() <= NAME_MAX
}

/// The highest valid version. No owner makes this many writes, so a higher version is an error. If
/// an agent accepted such a version, there would be no room for later versions.
pub(crate) const VERSION_MAX: u64 = 1 << 60;
/// How many of its newest versions an owner lists in a rumour. If this many consecutive rumours are
/// lost, anti-entropy fetches their records.
const STATED_MAX: usize = 16;
/// Maximum size of a record with its key, in a message or in a saved state, in bytes. Agents of all
/// releases reject the whole message or file if one record is larger.
const RECEIVED_MAX: usize = 128 << 10;
// A key has two names. The third stands for their encoding, and for a timestamp.
const _: () = assert!(RECORD_MAX + 3 * NAME_MAX <= RECEIVED_MAX);
/// Encoding overhead of an item in addition to its key and value, in bytes.
const ITEM_BYTES: usize = 16;
