//! Which digest a tree must have, and whether it has diverged from the other members' trees.

use crate::change::DigestMismatch;
use crate::digest::{ExpectedDigestPoint, FUZZY_TXNS_MAX};
use crate::tree::Tree;
use base::Zxid;

impl Tree {
    /// Sets the digest that a snapshot recorded. The tree is fuzzy until `zxid` is applied, and at
    /// that point it is required to have this digest. Transaction digests are not compared before
    /// that point. If the tree is already at `zxid`, the digest is compared immediately; if the
    /// tree is past `zxid`, the digest is ignored.
    pub fn expect_digest(&mut self, zxid: Zxid, digest: u64) -> Option<DigestMismatch> {
        if zxid <= Zxid::ZERO || zxid < self.last_zxid {
            return None;
        }
        self.digests.expected = Some(ExpectedDigestPoint::At(zxid, digest));
        if zxid > self.last_zxid {
            return None;
        }
        let expected = self.digests.record_applied(zxid, None)?;
        Some(DigestMismatch { expected, actual: self.digests.total() })
    }

    /// Marks the tree as fuzzy: it may contain changes from an unknown number of transactions after
    /// its last one. Digest mismatches are ignored until a transaction's digest matches for the
    /// first time.
    pub fn expect_fuzzy(&mut self) {
        self.digests.expected = Some(ExpectedDigestPoint::RECEIVED);
    }

    /// Declares that the tree is no longer fuzzy: it has applied every transaction whose effects
    /// may have been in its snapshot. The next digest is then required to match. Without this call,
    /// a tree that has really diverged would still be treated as fuzzy.
    pub fn expect_exact(&mut self) {
        self.digests
            .expected
            .take_if(|expected| matches!(expected, ExpectedDigestPoint::Within(_)));
    }

    /// Whether the tree came from a snapshot that was written during later transactions than it has
    /// applied. It can then hold only a part of a multi, or a write without an earlier one.
    #[must_use]
    pub fn is_fuzzy(&self) -> bool {
        match self.digests.expected {
            None => false,
            Some(ExpectedDigestPoint::At(end, _)) => self.last_zxid < end,
            Some(ExpectedDigestPoint::Within(_)) => {
                self.digests.is_disputed || self.last_zxid < self.restored_zxid_max
            }
        }
    }

    /// Like [`Tree::is_fuzzy`], but also true for a snapshot without a digest that no transaction
    /// has followed. A later delete or change of an ACL leaves no zxid in such a snapshot.
    #[must_use]
    pub fn may_be_fuzzy(&self) -> bool {
        let is_unverified = self.digests.enabled
            && matches!(self.digests.expected, Some(ExpectedDigestPoint::Within(FUZZY_TXNS_MAX)));
        self.is_fuzzy() || (is_unverified && !self.is_exact && self.restored_zxid_max > Zxid::ZERO)
    }

    /// True if the tree is not fuzzy and its digest differs from the digest that its last
    /// transaction carried. A mismatch with a snapshot's digest does not count, because ZooKeeper
    /// records a wrong digest if it takes the snapshot during a multi.
    #[must_use]
    #[inline]
    pub fn has_digest_mismatch(&self) -> bool {
        self.digests.is_disputed && self.digests.expected.is_none()
    }

    /// The digest after this transaction, if it is in [`Tree::digest_log`].
    #[must_use]
    pub fn digest_after(&self, zxid: Zxid) -> Option<u64> {
        self.digests.logged_digest(zxid)
    }

    /// Makes [`Tree::digest_mismatches`] show a mismatch that was detected outside of
    /// [`Tree::apply`].
    pub fn count_divergence(&mut self) {
        self.digests.mismatches = self.digests.mismatches.max(1);
    }
}
