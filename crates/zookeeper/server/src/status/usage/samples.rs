//! Counts the work of requests, and samples their paths. Each worker has its own samples.
//!
//! After a report, every request is sampled at first. The sampling probability then halves after
//! each [`SAMPLES_PER_STEP`] samples, and their weight doubles. A quiet server is therefore counted
//! exactly, and the work on a busy server grows only with the logarithm of its request rate. A
//! multi is the more likely to be sampled the more operations it has.

use super::OPERATION_WORK;
use super::sketch::TopKSketch;
use base::SessionId;
use jute::{Decode, Reader};
use keeper::multi_operations;
use member_status::TopUsageRow;
use std::net::SocketAddr;
use tree::{Tree, containing_subtrees, parent_path};
use wire::{OpCode, RequestHeader};

/// The requests that a worker has sampled since the latest report.
#[derive(Debug, Default)]
pub(crate) struct RequestPathSamples {
    pub(crate) paths: TopKSketch,
    pub(crate) writers: TopKSketch,
    taken: u32,
    /// The number of requests seen. Its hash selects the samples, because sampling at fixed
    /// distances would miss some requests of a client that repeats a pattern.
    seen: u64,
}

/// What all requests of a batch have in common.
#[derive(Clone, Copy)]
pub(crate) struct BatchOrigin<'a> {
    pub(crate) session: SessionId,
    pub(crate) remote: SocketAddr,
    pub(crate) tree: &'a Tree,
}

/// A sampled operation, and what it stands for without replies.
struct Sample<'a> {
    op: OpCode,
    path: &'a str,
    operations: u64,
    used: TopUsageRow,
}

impl RequestPathSamples {
    /// Samples a batch of complete frames, with their length prefixes. Returns the work of the
    /// batch, apart from the work that the connection counts when it answers reads.
    #[cold]
    pub(crate) fn sample_batch(&mut self, frames: &[u8], origin: BatchOrigin<'_>) -> u64 {
        let (mut frames, mut work) = (Reader::with_length_max(frames, frames.len()), 0);
        while let Ok(Some(frame)) = frames.buffer() {
            work += self.sample_request(frame, origin).unwrap_or(OPERATION_WORK);
        }
        work
    }

    /// Returns the work of the request; `None` if it is malformed.
    fn sample_request(&mut self, frame: &[u8], origin: BatchOrigin<'_>) -> Option<u64> {
        let mut reader = Reader::new(frame);
        let op = OpCode::from_number(RequestHeader::decode(&mut reader).ok()?.op)?;
        let (body, is_multi) = (reader.rest(), matches!(op, OpCode::Multi | OpCode::MultiRead));
        let count = if is_multi { multi_operations(body).count().max(1) as u64 } else { 1 };
        let factor = if op == OpCode::Multi || WRITES.contains(&op) { WRITE_FACTOR } else { 1 };
        let size = frame.len() as u64;
        let work = count * factor * OPERATION_WORK + size / 2;
        let weight = ((1 << (self.taken / SAMPLES_PER_STEP).min(31)) / count).max(1);
        self.seen += 1;
        let random = base::mix(self.seen);
        if !random.is_multiple_of(weight) {
            return Some(work);
        }
        let share = |requests, operations: u64| TopUsageRow {
            requests,
            bytes: size * operations / count * weight,
            work: work * operations / count * weight,
            ..TopUsageRow::default()
        };
        if is_multi {
            // One operation stands for each run of `step`. The first one also has the request.
            let step = count.div_ceil(SAMPLES_PER_MULTI);
            for ((op, path), at) in multi_operations(body).zip(0..) {
                let run = step.min(count - at / step * step);
                let is_chosen = at % step == base::mix(random ^ (at / step)) % run;
                if is_chosen || at == 0 {
                    let operations = if is_chosen { run } else { 0 };
                    let used = share(if at == 0 { weight } else { 0 }, operations);
                    let operations = operations * weight;
                    self.add_sample(Sample { op, path: &path, operations, used }, origin);
                }
            }
        } else if WITH_PATH.contains(&op) {
            // Only these are decoded, because other requests may begin with credentials.
            let path = reader.string().ok().flatten().unwrap_or_default();
            let used = share(weight, 1);
            self.add_sample(Sample { op, path: &path, operations: weight, used }, origin);
        }
        Some(work)
    }

    fn add_sample(&mut self, sample: Sample<'_>, origin: BatchOrigin<'_>) {
        let Sample { op, path, operations, mut used } = sample;
        if !path.starts_with('/') || path.contains(char::is_control) {
            return;
        }
        self.taken += 1;
        // The reply may not have been written yet.
        let result = keeper::estimate_result_size(op, path, origin.tree) as u64 * operations;
        used.bytes += wire::REPLY_HEADER_SIZE as u64 * used.requests + result;
        used.work += result / 2;
        // The path of a create is often no znode, but only the prefix of a sequential one.
        let is_write = WRITES.contains(&op);
        let is_new = is_write && origin.tree.find(path).is_none();
        for subtree in containing_subtrees(if is_new { parent_path(path) } else { path }) {
            self.paths.add(subtree, &used);
        }
        if is_write {
            // As in the tally of growth, a create or delete changes the parent.
            let is_in_place = matches!(op, OpCode::SetData | OpCode::SetAcl);
            used.address = Some(origin.remote.to_string());
            for subtree in containing_subtrees(if is_in_place { path } else { parent_path(path) }) {
                self.writers.add_writer(origin.session, subtree, &used);
            }
        }
    }
}

/// The operations that change a znode.
const WRITES: [OpCode; 7] = [
    OpCode::Create,
    OpCode::Create2,
    OpCode::CreateContainer,
    OpCode::CreateTtl,
    OpCode::Delete,
    OpCode::SetAcl,
    OpCode::SetData,
];
/// The operations whose body begins with a path.
const WITH_PATH: [OpCode; 19] = [
    OpCode::AddWatch,
    OpCode::Check,
    OpCode::CheckWatches,
    OpCode::Create,
    OpCode::Create2,
    OpCode::CreateContainer,
    OpCode::CreateTtl,
    OpCode::Delete,
    OpCode::Exists,
    OpCode::GetAcl,
    OpCode::GetAllChildrenNumber,
    OpCode::GetChildren,
    OpCode::GetChildren2,
    OpCode::GetData,
    OpCode::GetEphemerals,
    OpCode::RemoveWatches,
    OpCode::SetAcl,
    OpCode::SetData,
    OpCode::Sync,
];
const SAMPLES_PER_STEP: u32 = 256;
const SAMPLES_PER_MULTI: u64 = 16;
/// A write counts as this many reads, because every member logs and applies it.
const WRITE_FACTOR: u64 = 4;

#[cfg(test)]
mod tests {
    use super::{BatchOrigin, RequestPathSamples};
    use crate::tests::client::{get, put_multi_of_sets};
    use base::SessionId;
    use jute::Encode;
    use tree::Tree;
    use wire::{OpCode, RequestHeader};

    fn put_frame(frames: &mut Vec<u8>, op: OpCode, body: impl FnOnce(&mut Vec<u8>)) {
        let mut frame = Vec::new();
        RequestHeader { xid: 1, op: op.number() }.encode(&mut frame);
        body(&mut frame);
        jute::put_buffer(frames, Some(&frame));
    }

    fn origin(tree: &Tree) -> BatchOrigin<'_> {
        BatchOrigin { session: SessionId(1), remote: ([127, 0, 0, 1], 1).into(), tree }
    }

    /// The samples of 75,000 reads of `/a` and 25,000 of `/b`.
    fn busy(tree: &Tree) -> RequestPathSamples {
        let (mut frames, mut samples) = (Vec::new(), RequestPathSamples::default());
        for path in ["/a", "/a", "/a", "/b"] {
            put_frame(&mut frames, OpCode::GetData, |out| get(path, false).encode(out));
        }
        for _ in 0..25_000 {
            samples.sample_batch(&frames, origin(tree));
        }
        samples
    }

    #[test]
    fn few_samples_estimate_a_repeating_pattern() {
        let samples = busy(&Tree::new(tree::Config::default()));
        assert!(samples.taken < 2_500);
        let rows = samples.paths.into_rates(1_000);
        for (row, expected) in rows.iter().zip([100_000, 75_000, 25_000]) {
            assert!(row.requests.abs_diff(expected) < expected / 5, "{rows:?}");
        }
    }

    #[test]
    fn one_large_multi_on_a_busy_server_counts_toward_all_its_paths() {
        let tree = Tree::new(tree::Config::default());
        let (mut frames, mut samples) = (Vec::new(), busy(&tree));
        let paths = [["/x"; 8_000], ["/y"; 8_000]].concat();
        put_frame(&mut frames, OpCode::Multi, |out| put_multi_of_sets(&paths, out));
        samples.sample_batch(&frames, origin(&tree));
        let rows = samples.writers.into_writer_rates(1_000);
        let shown =
            Vec::from_iter(rows.iter().map(|it| (it.subtree(), it.requests, it.work / 1_000)));
        assert_eq!(shown, [("/", 1, 64), ("/x", 1, 32), ("/y", 0, 32)]);
    }
}
