//! Scans the tree and the watches on a background thread, to find the largest subtrees.
//!
//! The scan holds the tree's lock for one slice of znodes at a time, and the lock of the watches
//! for one slice of watches. It pauses so that it uses at most a quarter of one processor.

use crate::process::sync::lock;
use crate::service::SharedServerState;
use crate::state::shared::TreeAndConnections;
use crate::status::usage::TopKSketch;
use base::{SessionId, Time};
use member_status::TopUsageRow;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};
use std::thread;
use std::time::{Duration, Instant};
use tree::{SUBTREE_DEPTH_MAX, SUBTREE_PATH_MAX, containing_subtrees};
use wire::NodeRecord;

/// The result of a scan.
#[derive(Debug, Default)]
pub(super) struct TreeUsageReport {
    pub(super) paths: TopKSketch,
    /// The stored bytes of each session's ephemeral znodes.
    pub(super) sessions: BTreeMap<SessionId, u64>,
}

/// Runs one scan at a time, and keeps the latest result.
#[derive(Debug, Default)]
pub(super) struct TreeUsageScanner(Arc<Mutex<ScannerState>>);

#[derive(Debug, Default)]
struct ScannerState {
    result: Option<Arc<TreeUsageReport>>,
    is_running: bool,
    /// The earliest start of the next scan.
    next: Time,
}

impl TreeUsageScanner {
    pub(super) fn result(&self) -> Option<Arc<TreeUsageReport>> {
        lock(&self.0).result.clone()
    }

    /// Drops a result that is too old to show.
    pub(super) fn drop_stale_result(&self) {
        let mut state = lock(&self.0);
        state.result = None;
        state.next = Time::ZERO;
    }

    pub(super) fn start_if_due(&self, state: &SharedServerState) {
        let (clock, mut scanner_state) = (state.clock, lock(&self.0));
        let started = clock.now();
        if scanner_state.is_running || started < scanner_state.next {
            return;
        }
        let (connections, shared) = (Arc::downgrade(&state.shared), Arc::clone(&self.0));
        let work = move || {
            let result = scan_tree_usage(&connections).map(Arc::new);
            let now = clock.now();
            let next = now + PAUSE_MIN.max(now.since(started) * 4);
            *lock(&shared) = ScannerState { result, is_running: false, next };
        };
        // If no thread can be started, the next report tries again.
        scanner_state.is_running =
            thread::Builder::new().name("top-scan".into()).spawn(work).is_ok();
    }
}

/// `None` if the server has stopped, or the tree was replaced.
fn scan_tree_usage(connections: &Weak<TreeAndConnections>) -> Option<TreeUsageReport> {
    let (mut walk, mut sums) = {
        let connections = connections.upgrade()?;
        let tree = connections.tree();
        let report_threshold = TopUsageRow {
            stored_bytes: tree.approximate_data_size() / SHARE_MIN,
            ephemerals: tree.ephemerals_count() as u64 / SHARE_MIN,
            ..TopUsageRow::default()
        };
        (
            tree.begin_stats_walk(),
            SubtreeUsageSums { report_threshold, ..SubtreeUsageSums::default() },
        )
    };
    sums.sessions = walk.sessions.iter().map(|(session, _)| (*session, 0)).collect();
    let (mut paths, mut throttle) = (TopKSketch::default(), ScanThrottle(Instant::now()));
    while connections
        .upgrade()?
        .tree()
        .walk_next(&mut walk, ZNODES_PER_LOCK, &mut |node| sums.add(&node))
    {
        sums.closed.drain(..).for_each(|(path, sum)| paths.add(&path, &sum));
        throttle.pause_if_due();
    }
    sums.close_to_depth(0);
    sums.closed.drain(..).for_each(|(path, sum)| paths.add(&path, &sum));
    paths.merge(&count_watches(&*connections.upgrade()?, &mut throttle));
    sums.sessions.retain(|_, bytes| *bytes > 0);
    walk.is_done().then_some(TreeUsageReport { paths, sessions: sums.sessions })
}

/// Counts the watches by subtree. Samples would not do: they cannot tell a path with one watch from
/// a small subtree with hundreds.
fn count_watches(connections: &TreeAndConnections, throttle: &mut ScanThrottle) -> TopKSketch {
    let (mut sum, one) =
        (TopKSketch::default(), TopUsageRow { watches: 1, ..TopUsageRow::default() });
    for entry in connections.table.all() {
        let id = entry.lock().connection.id();
        let count = lock(&connections.watches).usage(id).count;
        // Each slice skips the earlier ones, so their number is bounded.
        let slice = count.div_ceil(WATCH_SLICES_MAX).max(WATCHES_PER_LOCK);
        // In the sum, rows that are still growing would lose against those of other connections.
        let mut own = TopKSketch::default();
        for start in (0..count).step_by(slice) {
            let deepest = |path| containing_subtrees(path).last().map(str::to_owned);
            let watches = lock(&connections.watches);
            let paths =
                Vec::from_iter(watches.paths_of(id).skip(start).take(slice).filter_map(deepest));
            drop(watches);
            for paths in paths.chunks(WATCHES_PER_LOCK) {
                let subtrees = paths.iter().flat_map(|path| containing_subtrees(path));
                subtrees.for_each(|subtree| own.add(subtree, &one));
                throttle.pause_if_due();
            }
        }
        sum.merge(&own);
    }
    sum
}

/// Sums the subtrees of a walk, which lists each znode right before its descendants.
#[derive(Default)]
struct SubtreeUsageSums {
    /// The path of the innermost open subtree.
    path: String,
    /// The open subtrees from the root down: the length of each one's path, and its sum so far.
    open: Vec<(usize, TopUsageRow)>,
    closed: Vec<(String, TopUsageRow)>,
    /// A subtree that does not exceed one of these values is not reported.
    report_threshold: TopUsageRow,
    sessions: BTreeMap<SessionId, u64>,
}

impl SubtreeUsageSums {
    fn add(&mut self, node: &NodeRecord<'_>) {
        let stored_bytes = (node.path.len() + node.data.map_or(0, <[u8]>::len)) as u64;
        let owner = self.sessions.get_mut(&SessionId(node.stat.ephemeral_owner));
        let ephemerals = owner.map(|bytes| *bytes += stored_bytes).map_or(0, |()| 1);
        let used = TopUsageRow { ephemerals, stored_bytes, ..TopUsageRow::default() };
        let contains = |(end, _): &&(usize, TopUsageRow)| {
            node.path.strip_prefix(&self.path[..*end]).is_some_and(|rest| rest.starts_with('/'))
        };
        self.close_to_depth(self.open.iter().take_while(contains).count());
        if self.open.len() <= SUBTREE_DEPTH_MAX && node.path.len() <= SUBTREE_PATH_MAX {
            self.path.replace_range(.., &node.path);
            self.open.push((node.path.len(), used));
        } else if let Some((_, sum)) = self.open.last_mut() {
            sum.add(&used);
        }
    }

    /// Closes the innermost subtrees, until `depth` are open.
    fn close_to_depth(&mut self, depth: usize) {
        while self.open.len() > depth
            && let Some((end, sum)) = self.open.pop()
        {
            if let Some((_, parent)) = self.open.last_mut() {
                parent.add(&sum);
            }
            if sum.stored_bytes > self.report_threshold.stored_bytes
                || sum.ephemerals > self.report_threshold.ephemerals
            {
                self.closed.push((if end == 0 { "/" } else { &self.path[..end] }.to_owned(), sum));
            }
        }
    }
}

/// The time at which the scan last resumed.
struct ScanThrottle(Instant);

impl ScanThrottle {
    fn pause_if_due(&mut self) {
        let worked = self.0.elapsed();
        if worked >= WORK_MAX {
            // Most of a long time was spent waiting for a lock or for the processor.
            thread::sleep(worked.min(4 * WORK_MAX) * 3);
            self.0 = Instant::now();
        }
    }
}

/// The znodes per hold of the tree's lock.
const ZNODES_PER_LOCK: usize = 256;
/// The scan pauses after working for this long.
const WORK_MAX: Duration = Duration::from_millis(1);
/// The shortest time between two scans.
const PAUSE_MIN: Duration = Duration::from_secs(5);
/// Subtrees with less than one part in this many of the tree are not reported.
const SHARE_MIN: u64 = 1_000;
/// The watches per hold of their lock, unless a connection has more than [`WATCH_SLICES_MAX`] of
/// such slices.
const WATCHES_PER_LOCK: usize = 1_024;
const WATCH_SLICES_MAX: usize = 128;
