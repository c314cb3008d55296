//! Transactions: their encoding, and their effect on a tree.

use crate::trees::{self, FuzzySnapshot};
use base::Zxid;
use jute::{Encode, Reader};
use wire::{Txn, TxnRecord};

/// A decoded record must round-trip.
pub(crate) fn record(data: &[u8]) {
    let Ok(record) = TxnRecord::decode(data) else { return };
    let mut bytes = Vec::new();
    record.encode(&mut bytes);
    assert_eq!(TxnRecord::decode(&bytes), Ok(record.clone()));
    if let Txn::Multi(multi) = &record.txn {
        assert_eq!(multi.iter().count(), multi.len());
        for (op, txn) in multi.iter() {
            let mut body = Vec::new();
            txn.encode_body(&mut body);
            assert_eq!(Txn::decode_body(op, &mut Reader::new(&body)), Ok(txn));
        }
    }
}

/// Applies a sequence of records, each prefixed with two length bytes. The tree must stay valid
/// whatever the records contain. A snapshot is taken concurrently, and a `Chunk::Mark` in place of
/// a record advances it.
pub(crate) fn replay(data: &[u8]) {
    let (mut tree, data) = match data.split_first() {
        Some((0, rest)) => (trees::empty(), rest),
        _ => (trees::filled(), data.get(1..).unwrap_or_default()),
    };
    let mut snapshot = None;
    for chunk in Chunks(data) {
        match chunk {
            Chunk::Mark(0) => snapshot = Some(FuzzySnapshot::begin(&tree)),
            Chunk::Mark(nodes) => {
                if let Some(snapshot) = &mut snapshot {
                    snapshot.step(&tree, usize::from(nodes));
                }
            }
            Chunk::Bytes(payload) => {
                let Ok(mut record) = TxnRecord::decode(payload) else { continue };
                // Give the record the next zxid. The tree assumes that records arrive in order,
                // because the log checks that.
                record.header.zxid = tree.last_zxid().next().0;
                record.digest = None;
                let applied = tree.apply(&record, &mut |change| {
                    assert!(change.path.starts_with('/'));
                });
                assert_eq!(tree.last_zxid(), Zxid(record.header.zxid));
                if let Txn::Multi(multi) = &record.txn {
                    assert_eq!(applied.results.ops().len(), multi.len());
                }
            }
        }
    }
    if let Some(snapshot) = snapshot {
        snapshot.finish(&tree);
    }
    trees::check(&tree);
}

/// Splits the input into chunks, each prefixed with two length bytes.
pub(crate) struct Chunks<'a>(pub(crate) &'a [u8]);

pub(crate) enum Chunk<'a> {
    Bytes(&'a [u8]),
    /// A control value instead of data. It is the low byte of a length prefix whose high byte is
    /// 0xff.
    Mark(u8),
}

impl<'a> Iterator for Chunks<'a> {
    type Item = Chunk<'a>;

    fn next(&mut self) -> Option<Chunk<'a>> {
        let (head, rest) = self.0.split_first_chunk::<2>()?;
        if head[0] == 0xff {
            self.0 = rest;
            return Some(Chunk::Mark(head[1]));
        }
        let size = usize::from(u16::from_be_bytes(*head)).min(rest.len());
        let (bytes, rest) = rest.split_at(size);
        self.0 = rest;
        Some(Chunk::Bytes(bytes))
    }
}
