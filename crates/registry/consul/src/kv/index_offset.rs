//! Keeps the indexes of keys and sessions rising when a snapshot is restored into another ensemble.
//!
//! An index is a zxid plus an offset. A new ensemble begins with low zxids, and nothing can raise
//! them while it runs. Its watchers would then wait for indexes that only the lost ensemble had
//! reached. So the restore raises the offset.

/// The difference between an index and its zxid. It never decreases.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct IndexOffset(u64);

/// Where a snapshot was taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotOrigin {
    /// In the store into which it is restored.
    SameStore,
    /// In another one, which may have issued further indexes afterwards.
    OtherStore,
}

impl IndexOffset {
    /// The highest index that a snapshot may have. Clients store indexes as signed numbers.
    pub const INDEX_MAX: u64 = 1 << 62;

    /// Decodes the [offset's znode](crate::kv::ZnodeLayout::index_offset_path).
    #[must_use]
    pub fn decode(data: &[u8]) -> Option<IndexOffset> {
        str::from_utf8(data).ok()?.parse().ok().map(IndexOffset)
    }

    /// The data for that znode.
    #[must_use]
    pub fn encode(self) -> String {
        self.0.to_string()
    }

    /// The index of a zxid. For both, 0 means that there is none.
    #[must_use]
    pub fn index(self, zxid: u64) -> u64 {
        if zxid == 0 { 0 } else { zxid.saturating_add(self.0) }
    }

    /// The reverse. `None` for an index that was issued with an earlier offset.
    pub(crate) fn zxid(self, index: u64) -> Option<u64> {
        if index == 0 {
            return Some(0);
        }
        index.checked_sub(self.0).filter(|zxid| *zxid > 0)
    }

    /// The offset that a store at `zxid` needs for a snapshot with the index `saved`.
    #[must_use]
    pub fn for_restore(self, zxid: u64, saved: u64, origin: SnapshotOrigin) -> IndexOffset {
        let beyond_saved = saved.saturating_add(MARGIN);
        let highest_issued = match origin {
            SnapshotOrigin::SameStore => saved,
            SnapshotOrigin::OtherStore => beyond_saved,
        };
        if self.index(zxid) >= highest_issued { self } else { IndexOffset(beyond_saved) }
    }
}

/// More writes than a lost ensemble has plausibly had since its last snapshot.
const MARGIN: u64 = 1 << 32;

#[cfg(test)]
mod tests {
    use super::SnapshotOrigin::{OtherStore, SameStore};
    use super::{IndexOffset, MARGIN};

    #[test]
    fn the_offset_rises_only_if_indexes_would_repeat() {
        let none = IndexOffset::default();
        assert_eq!(none.for_restore(500, 500, SameStore), none);
        assert_eq!(none.for_restore(2 * MARGIN, 500, OtherStore), none);
        for (zxid, origin) in [(20, SameStore), (20, OtherStore), (900, OtherStore)] {
            let raised = none.for_restore(zxid, 500, origin);
            assert!(raised.index(1) > 500 + MARGIN, "{raised:?}");
            assert_eq!(raised.for_restore(zxid + 1, 500, origin), raised, "a repeated restore");
            assert_eq!(IndexOffset::decode(raised.encode().as_bytes()), Some(raised));
        }
    }

    #[test]
    fn an_earlier_index_names_no_zxid() {
        let raised = IndexOffset::default().for_restore(20, 500, OtherStore);
        assert_eq!(raised.zxid(raised.index(7)), Some(7));
        assert_eq!(raised.zxid(raised.index(0)), Some(0));
        assert_eq!([7, 500, 500 + MARGIN].map(|index| raised.zxid(index)), [None; 3]);
    }
}
