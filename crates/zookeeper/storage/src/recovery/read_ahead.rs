//! Reads the nodes of a large snapshot on a second thread.
//!
//! That thread reads, decompresses, verifies and decodes the file, and computes the nodes' digests.
//! The calling thread only builds the tree. That usually takes longer, so the reading thread spends
//! its spare time on [`RestoreTarget::idle_work`].
//!
//! Guarantee: the target gets the same nodes, and the caller the same error, as with one thread.

use super::restore::{RestoreTarget, SnapshotSkipReason};
use crate::snapshot::{SnapshotItem, SnapshotReader, SnapshotTrailer};
use crate::{Disk, Error};
use std::sync::mpsc::{Receiver, RecvError, Sender, TryRecvError, channel};
use std::thread;
use wire::{NodeRecord, StatPersisted};

/// Consecutive nodes of a snapshot.
#[derive(Default)]
struct NodeBatch {
    /// The nodes' paths, concatenated.
    paths: String,
    /// The nodes' data, concatenated.
    data: Vec<u8>,
    nodes: Vec<DecodedNode>,
    /// What follows the last node, if it is not another node.
    end: Option<Result<SnapshotTrailer, Error>>,
}

struct DecodedNode {
    path_len: usize,
    /// `None` is null.
    data_len: Option<usize>,
    acl_id: i64,
    stat: StatPersisted,
    digest: u32,
}

/// Feeds the remaining nodes to `target`, and returns the trailer. The reader must have returned a
/// node already. Returns `None`, and has read nothing, if no thread can be started.
pub(super) fn feed_nodes<D: Disk, R: RestoreTarget>(
    reader: &mut SnapshotReader<D>,
    target: &mut R,
) -> Result<Option<SnapshotTrailer>, SnapshotSkipReason<R::Error>> {
    let digest_of = target.digest_function();
    let mut idle_work = target.idle_work();
    thread::scope(|scope| {
        // Both channels close when this closure returns, which ends the thread.
        let (to_reader, empty) = channel();
        let (to_target, full) = channel();
        let read = move || read_batches(reader, digest_of, &mut idle_work, &empty, &to_target);
        let thread = thread::Builder::new().name("snapshot-read".to_owned());
        if thread.spawn_scoped(scope, read).is_err() {
            return Ok(None);
        }
        feed_batches(target, &full, &to_reader).map(Some)
    })
}

/// Feeds each full batch to `target`, and returns it to the reading thread for reuse.
fn feed_batches<R: RestoreTarget>(
    target: &mut R,
    full: &Receiver<NodeBatch>,
    to_reader: &Sender<NodeBatch>,
) -> Result<SnapshotTrailer, SnapshotSkipReason<R::Error>> {
    // A send fails only if the thread has reached the end, and needs no more batches.
    for _ in 0..READ_AHEAD_BATCHES {
        let _ = to_reader.send(NodeBatch::default());
    }
    loop {
        let mut batch = full.recv().expect("the thread sends an end, unless it panics");
        batch.feed_to(target).map_err(SnapshotSkipReason::Refused)?;
        if let Some(end) = batch.end.take() {
            return end.map_err(SnapshotSkipReason::Bad);
        }
        let _ = to_reader.send(batch);
    }
}

fn read_batches<D: Disk>(
    reader: &mut SnapshotReader<D>,
    digest_of: fn(&NodeRecord<'_>) -> u32,
    idle_work: &mut dyn FnMut() -> bool,
    empty: &Receiver<NodeBatch>,
    full: &Sender<NodeBatch>,
) {
    loop {
        let mut batch = match empty.try_recv() {
            Ok(batch) => batch,
            Err(TryRecvError::Empty) if idle_work() => continue,
            Err(_) => match empty.recv() {
                Ok(batch) => batch,
                Err(RecvError) => return,
            },
        };
        batch.refill(reader, digest_of);
        let is_last = batch.end.is_some();
        if full.send(batch).is_err() || is_last {
            return;
        }
    }
}

impl NodeBatch {
    fn refill<D: Disk>(
        &mut self,
        reader: &mut SnapshotReader<D>,
        digest_of: fn(&NodeRecord<'_>) -> u32,
    ) {
        self.paths.clear();
        self.data.clear();
        self.nodes.clear();
        while self.end.is_none()
            && self.nodes.len() < BATCH_NODES_MAX
            && self.paths.len() + self.data.len() < BATCH_BYTES_MAX
        {
            match reader.next_item() {
                Ok(Some(SnapshotItem::Node(node))) => self.push(&node, digest_of(&node)),
                Ok(Some(SnapshotItem::End(trailer))) => self.end = Some(Ok(trailer)),
                Err(error) => self.end = Some(Err(error)),
                Ok(Some(SnapshotItem::Session(..) | SnapshotItem::Acl(..)) | None) => {
                    unreachable!("a node is followed by a node or by the end")
                }
            }
        }
    }

    fn push(&mut self, node: &NodeRecord<'_>, digest: u32) {
        self.paths.push_str(&node.path);
        self.data.extend_from_slice(node.data.unwrap_or_default());
        let (path_len, data_len) = (node.path.len(), node.data.map(<[u8]>::len));
        self.nodes.push(DecodedNode {
            path_len,
            data_len,
            acl_id: node.acl_id,
            stat: node.stat,
            digest,
        });
    }

    fn feed_to<R: RestoreTarget>(&self, target: &mut R) -> Result<(), R::Error> {
        let (mut paths, mut bytes) = (self.paths.as_str(), self.data.as_slice());
        for &DecodedNode { path_len, data_len, acl_id, stat, digest } in &self.nodes {
            let (path, data);
            (path, paths) = paths.split_at(path_len);
            (data, bytes) = bytes.split_at(data_len.unwrap_or(0));
            let node = NodeRecord { path: path.into(), data: data_len.map(|_| data), acl_id, stat };
            target.node_with_digest(&node, digest)?;
        }
        Ok(())
    }
}

/// The number of nodes that the calling thread reads by itself. A smaller snapshot loads in a few
/// milliseconds. The simulators stay far below this number, so they never start a thread.
pub(super) const NODES_BEFORE_THREAD: usize = 16_384;
/// How many batches the reading thread may be ahead.
const READ_AHEAD_BATCHES: usize = 8;
const BATCH_NODES_MAX: usize = 2_048;
/// A batch ends with the node that reaches this size of paths and data.
const BATCH_BYTES_MAX: usize = 512 << 10;
