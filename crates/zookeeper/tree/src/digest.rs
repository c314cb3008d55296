//! The tree digest: the sum of the node digests, maintained incrementally.
//!
//! A node's digest is the CRC-32 of its path, its data and 60 bytes of stat. Node digests are
//! cached, so a change can subtract the old digest without recomputing it. The descendants of
//! `/zookeeper` are excluded, because quota usage is updated there outside of transactions.
//! `/zookeeper` itself is included. Source: ZooKeeper's `DigestCalculator`.

use crate::reverse_crc;
use crate::slab::SlabSideTable;
use base::Zxid;
use crc32fast::Hasher;
use std::collections::VecDeque;
use wire::{StatPersisted, TxnDigest};

/// The digest log records the tree's digest at every zxid that is divisible by this.
const LOG_INTERVAL: i64 = 128;
/// The maximum number of digests that are kept.
const LOG_LENGTH_MAX: usize = 1024;
/// The maximum number of transactions during which a tree that was received by state transfer may
/// stay fuzzy. No server applies this many transactions while it is sending its tree. So if the
/// received tree has not matched a transaction's digest by then, it has diverged.
pub(crate) const FUZZY_TXNS_MAX: u32 = 1_000_000;
/// The size in bytes of a stat as digest input.
const STAT_SIZE: usize = 60;
/// A node of at most this many bytes is copied into one buffer to compute its digest.
const GATHERED_MAX: usize = 256;
/// Paths with this prefix are excluded from the digest.
const EXCLUDED_PREFIX: &str = "/zookeeper/";

/// The digest of a node; "" and "/" are both the root. 0 for an excluded node.
#[must_use]
pub fn digest_of(path: &str, data: Option<&[u8]>, stat: &StatPersisted) -> u32 {
    if !is_in_digest(path) {
        return 0;
    }
    let (path, data) = (canonical_path(path).as_bytes(), data.unwrap_or_default());
    let (stat_at, size) = (path.len() + data.len(), path.len() + data.len() + STAT_SIZE);
    if size > GATHERED_MAX {
        return PartialNodeDigest::of_included_node(path, data).with_stat(stat);
    }
    // Hash everything in one call: the setup and finalization of each separate call would cost as
    // much as the hashing itself.
    let mut bytes = [0; GATHERED_MAX];
    bytes[..path.len()].copy_from_slice(path);
    bytes[path.len()..stat_at].copy_from_slice(data);
    bytes[stat_at..size].copy_from_slice(&stat_bytes(stat));
    crc32fast::hash(&bytes[..size])
}

/// A partial node digest that covers the path and the data. Adding the stat completes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartialNodeDigest {
    /// The CRC-32 so far; `None` for an excluded node.
    crc: Option<u32>,
}

impl PartialNodeDigest {
    /// The digest of a node's path and data, without its stat.
    #[must_use]
    pub fn new(path: &str, data: Option<&[u8]>) -> PartialNodeDigest {
        if !is_in_digest(path) {
            return PartialNodeDigest { crc: None };
        }
        PartialNodeDigest::of_included_node(
            canonical_path(path).as_bytes(),
            data.unwrap_or_default(),
        )
    }

    fn of_included_node(path: &[u8], data: &[u8]) -> PartialNodeDigest {
        let mut hasher = Hasher::new();
        hasher.update(path);
        hasher.update(data);
        PartialNodeDigest { crc: Some(hasher.finalize()) }
    }

    /// Recovers the prefix from a node's full digest and its stat. If the prefix is seldom needed,
    /// this is cheaper than storing it.
    #[must_use]
    pub fn from_digest(path: &str, digest: u32, stat: &StatPersisted) -> PartialNodeDigest {
        PartialNodeDigest {
            crc: is_in_digest(path).then(|| reverse_crc::unwind_crc32(digest, &stat_bytes(stat))),
        }
    }

    /// The digest of the node with that stat.
    #[must_use]
    pub fn with_stat(self, stat: &StatPersisted) -> u32 {
        let Some(crc) = self.crc else { return 0 };
        let mut hasher = Hasher::new_with_initial(crc);
        hasher.update(&stat_bytes(stat));
        hasher.finalize()
    }

    /// A prefix from its stored CRC. Only for nodes that are not excluded.
    pub(crate) const fn from_crc(crc: u32) -> PartialNodeDigest {
        PartialNodeDigest { crc: Some(crc) }
    }

    /// The value that [`PartialNodeDigest::from_crc`] takes; 0 for an excluded node.
    pub(crate) fn crc(self) -> u32 {
        self.crc.unwrap_or_default()
    }
}

fn stat_bytes(stat: &StatPersisted) -> [u8; STAT_SIZE] {
    let mut bytes = [0; STAT_SIZE];
    let longs = [stat.czxid, stat.mzxid, stat.pzxid, stat.ctime, stat.mtime];
    for (at, long) in bytes.as_chunks_mut::<8>().0.iter_mut().zip(longs) {
        *at = long.to_be_bytes();
    }
    let ints = [stat.version, stat.cversion, stat.aversion];
    for (at, int) in bytes[40..52].as_chunks_mut::<4>().0.iter_mut().zip(ints) {
        *at = int.to_be_bytes();
    }
    bytes[52..].copy_from_slice(&stat.ephemeral_owner.to_be_bytes());
    bytes
}

/// Normalizes the root, `/`, to the empty path.
fn canonical_path(path: &str) -> &str {
    if path == "/" { "" } else { path }
}

/// Whether the node at `path` is included in the digest.
pub(crate) fn is_in_digest(path: &str) -> bool {
    !path.starts_with(EXCLUDED_PREFIX)
}

/// The point at which a fuzzy tree is expected to match the transaction digests.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ExpectedDigestPoint {
    /// The tree must have this digest once the transaction with this zxid is applied.
    At(Zxid, u64),
    /// The zxid is unknown. The tree stops being fuzzy at the first digest that matches, or after
    /// at most this many more transactions.
    Within(u32),
}

impl ExpectedDigestPoint {
    /// The expectation for a tree received by state transfer. The sender applied an unknown number
    /// of transactions while it was sending the tree.
    pub(crate) const RECEIVED: ExpectedDigestPoint = ExpectedDigestPoint::Within(FUZZY_TXNS_MAX);
}

/// The tree digest, the node digests, and the state for comparing with other servers' digests.
pub(crate) struct DigestTracker {
    /// Whether digests are computed.
    pub(crate) enabled: bool,
    total: u64,
    nodes: SlabSideTable,
    log: VecDeque<(Zxid, u64)>,
    /// The last transaction that was applied while the tree was not fuzzy, and the digest after it.
    pub(crate) last: (Zxid, u64),
    /// When the tree is expected to stop being fuzzy; `None` if it is not fuzzy.
    pub(crate) expected: Option<ExpectedDigestPoint>,
    pub(crate) mismatches: u64,
    /// Whether the last transaction carried a digest that differs from the tree's digest after that
    /// transaction.
    pub(crate) is_disputed: bool,
}

impl DigestTracker {
    pub(crate) fn new(enabled: bool) -> DigestTracker {
        DigestTracker {
            enabled,
            total: 0,
            nodes: SlabSideTable::default(),
            log: VecDeque::new(),
            last: (Zxid::ZERO, 0),
            expected: None,
            mismatches: 0,
            is_disputed: false,
        }
    }

    pub(crate) fn total(&self) -> u64 {
        self.total
    }

    pub(crate) fn node_digest(&self, node: u32) -> u32 {
        self.nodes.get(node)
    }

    /// Replaces a node's digest.
    #[inline]
    pub(crate) fn set_node_digest(&mut self, node: u32, digest: u32) {
        if !self.enabled {
            return;
        }
        let old = self.nodes.replace(node, digest);
        self.total = self.total.wrapping_sub(u64::from(old)).wrapping_add(u64::from(digest));
    }

    pub(crate) fn history(&self) -> impl Iterator<Item = (Zxid, u64)> + use<'_> {
        self.log.iter().copied()
    }

    /// The digest after this transaction, if it is in the digest log.
    pub(crate) fn logged_digest(&self, zxid: Zxid) -> Option<u64> {
        let index = self.log.binary_search_by_key(&zxid, |(at, _)| *at).ok()?;
        Some(self.log[index].1)
    }

    /// Records that the transaction at `zxid` is applied. Returns the expected digest if it is
    /// known and differs from the tree's.
    pub(crate) fn record_applied(&mut self, zxid: Zxid, claimed: Option<TxnDigest>) -> Option<u64> {
        if !self.enabled {
            return None;
        }
        let mut claimed = claimed.filter(|claimed| claimed.version == TxnDigest::VERSION);
        self.is_disputed = claimed.is_some_and(|claimed| claimed.tree != self.total);
        match &mut self.expected {
            None => {}
            Some(ExpectedDigestPoint::At(until, _)) if zxid < *until => return None,
            Some(ExpectedDigestPoint::At(until, digest)) => {
                // If the applied zxids have jumped past the zxid in `until`, the log has no
                // transaction with that zxid. The snapshot's digest is then not compared.
                if zxid == *until {
                    claimed = Some(TxnDigest { version: TxnDigest::VERSION, tree: *digest });
                }
                self.expected = None;
            }
            Some(ExpectedDigestPoint::Within(left)) => {
                let agrees = claimed.is_some_and(|claimed| claimed.tree == self.total);
                if !agrees && *left > 0 {
                    *left -= 1;
                    return None;
                }
                self.expected = None;
            }
        }
        self.last = (zxid, self.total);
        if zxid.0 % LOG_INTERVAL == 0 {
            if self.log.len() == LOG_LENGTH_MAX {
                self.log.pop_front();
            }
            self.log.push_back(self.last);
        }
        let claimed = claimed?;
        if claimed.tree == self.total {
            return None;
        }
        self.mismatches += 1;
        Some(claimed.tree)
    }
}

#[cfg(test)]
mod tests {
    use super::{DigestTracker, ExpectedDigestPoint, GATHERED_MAX, PartialNodeDigest, digest_of};
    use base::Zxid;
    use wire::{StatPersisted, TxnDigest};

    #[test]
    fn digests_of_the_nodes_of_an_empty_tree() {
        let stat = StatPersisted::default();
        assert_eq!(digest_of("", Some(b""), &stat), 68_323_592);
        assert_eq!(digest_of("/", None, &stat), 68_323_592);
        assert_eq!(digest_of("/zookeeper", Some(b""), &stat), 1_303_661_912);
        assert_eq!(digest_of("/zookeeper/quota", Some(b""), &stat), 0);
        let prefix = PartialNodeDigest::new("/zookeeper", Some(b""));
        assert_eq!(PartialNodeDigest::from_crc(prefix.crc()).with_stat(&stat), 1_303_661_912);
    }

    #[test]
    fn prefix_plus_stat_equals_the_digest_and_is_recoverable() {
        let stat = StatPersisted { czxid: 7, mtime: -1, cversion: 300, ..StatPersisted::default() };
        let bytes: Vec<u8> = (0..2 * GATHERED_MAX).map(|at| at as u8).collect();
        for path in ["", "/", "/a/path", "/zookeeper", "/zookeeper/quota"] {
            for size in 0..bytes.len() {
                let prefix = PartialNodeDigest::new(path, Some(&bytes[..size]));
                let digest = prefix.with_stat(&stat);
                assert_eq!(digest_of(path, Some(&bytes[..size]), &stat), digest, "{path} {size}");
                assert_eq!(
                    PartialNodeDigest::from_digest(path, digest, &stat),
                    prefix,
                    "{path} {size}"
                );
            }
        }
    }

    #[test]
    fn digest_log_keeps_every_128th_up_to_1024() {
        let mut digests = DigestTracker::new(true);
        for zxid in 1..=128 * 1030 {
            assert_eq!(digests.record_applied(Zxid(zxid), None), None);
        }
        let log: Vec<_> = digests.history().collect();
        assert_eq!(log.len(), 1024);
        assert_eq!(log[0], (Zxid(128 * 7), 0));
        assert_eq!(log[1023], (Zxid(128 * 1030), 0));
    }

    #[test]
    fn nothing_is_compared_before_the_end_of_the_fuzzy_range() {
        let wrong = Some(TxnDigest { version: 2, tree: 5 });
        let mut digests = DigestTracker::new(true);
        digests.expected = Some(ExpectedDigestPoint::At(Zxid(3), 0));
        assert_eq!(digests.record_applied(Zxid(2), wrong), None);
        assert_eq!(digests.last, (Zxid(0), 0));
        assert_eq!(digests.record_applied(Zxid(3), None), None, "the expected digest");
        assert_eq!(digests.last, (Zxid(3), 0));
        assert_eq!(digests.record_applied(Zxid(4), wrong), Some(5));
        assert_eq!(digests.record_applied(Zxid(5), Some(TxnDigest { version: 1, tree: 5 })), None);
        assert_eq!(digests.mismatches, 1);
        digests.expected = Some(ExpectedDigestPoint::At(Zxid(7), 9));
        assert_eq!(digests.record_applied(Zxid(7), None), Some(9));
        digests.expected = Some(ExpectedDigestPoint::At(Zxid(8), 9));
        assert_eq!(digests.record_applied(Zxid(9), None), None, "passed, so not known");
        assert_eq!(digests.mismatches, 2);
    }

    #[test]
    fn a_tree_of_unknown_fuzziness_is_compared_from_the_first_digest_that_agrees_on() {
        let claim = |tree| Some(TxnDigest { version: 2, tree });
        let mut digests = DigestTracker::new(true);
        digests.expected = Some(ExpectedDigestPoint::RECEIVED);
        assert_eq!(digests.record_applied(Zxid(1), claim(5)), None);
        assert_eq!(digests.record_applied(Zxid(2), None), None);
        assert_eq!(digests.last, (Zxid(0), 0));
        assert_eq!(digests.record_applied(Zxid(3), claim(0)), None, "it agrees");
        assert_eq!(digests.last, (Zxid(3), 0));
        assert_eq!(digests.record_applied(Zxid(4), claim(5)), Some(5));
        digests.expected = Some(ExpectedDigestPoint::Within(1));
        assert_eq!(digests.record_applied(Zxid(5), claim(6)), None);
        assert_eq!(digests.record_applied(Zxid(6), claim(6)), Some(6), "it never will");
    }
}
