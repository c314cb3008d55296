//! A local copy of a znode, its children or its whole subtree, kept up to date by watches.
//!
//! One persistent recursive watch reports every change to these znodes. Servers before ZooKeeper
//! 3.6 do not support it. With these older servers, the cache sets one-time watches on each znode,
//! and renews them with every read.
//!
//! An event names the changed znode but not its new state, so the cache queues a read (a
//! `CacheRead`) for each event. A response reflects all changes whose events arrived before that
//! response. To report changes in order, the cache holds a change back while a pending read may
//! still reveal an older change.
//!
//! ```text
//! Behind -> CatchingUp -> Current
//!   ^  every node was      |
//!   |  visited, or every   |  the connection was lost
//!   '--missed event came---'
//! ```
//! Missed changes are reported in one batch, once all of them are known. The copy therefore never
//! mixes the state before a connection loss with the state after it.

mod reads;
mod responses;
#[cfg(test)]
mod tests;

use super::nodes::{CacheChange, CacheSnapshot, CachedNode, descendant_prefix};
use super::{Recipe, RecipeInput, RecipeOutput, RecipeUpdate};
use crate::{Error, Event, EventKind, Reply, Request, WatcherId};
use reads::{CacheRead, CacheReadTracker, ReadKind};
use std::collections::BTreeMap;
use std::sync::Arc;
use wire::{AddWatchMode, ErrorCode, Stat};

/// Which znodes a cache contains.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CacheDepth {
    /// Only the znode itself.
    Node,
    /// The znode and its children.
    Children,
    /// The znode and all its descendants.
    #[default]
    Subtree,
}

/// How a cache learns of changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WatchStrategy {
    /// Through one persistent recursive watch, if the server supports it.
    #[default]
    Recursive,
    /// Through one-time watches on each znode, as servers before ZooKeeper 3.6 require.
    PerZnode,
}

/// A position in the order of all changes. Positions are compared first by the number of events
/// received, then by zxid.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct ChangePosition {
    event: u64,
    zxid: i64,
}

/// The order of changes that have the same `ChangePosition`: children are deleted before their
/// parents, and created after them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ChangeTieBreak {
    Deleted(std::cmp::Reverse<usize>),
    Present,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Freshness {
    /// The cache has missed changes, and has not yet issued all the reads that will find them.
    Behind,
    /// The cache will report, in one batch, all missed changes up to the first `ChangePosition`. It
    /// holds the batch back until no pending read is older than the second `ChangePosition`. The
    /// two values are equal at first. The second one advances when a read finds that its znode has
    /// changed again since the first `ChangePosition`.
    CatchingUp(ChangePosition, ChangePosition),
    Current,
}

type ZnodeState = Option<Arc<CachedNode>>;

/// The state machine of a cache.
#[derive(Debug)]
pub struct Cache {
    root: Arc<str>,
    /// The path prefix of the root's descendants.
    subtree_prefix: String,
    depth: CacheDepth,
    watch_strategy: WatchStrategy,
    /// The znodes as last reported to the caller.
    nodes: CacheSnapshot,
    reads: CacheReadTracker,
    /// Known changes that are held back because earlier changes may still be unknown.
    changes: BTreeMap<(ChangePosition, ChangeTieBreak, Arc<str>), ZnodeState>,
    /// The changes found while the copy is not current: the latest state of each znode.
    missed: BTreeMap<Arc<str>, ZnodeState>,
    /// During a full scan, the znodes that have not been visited yet.
    unseen: CacheSnapshot,
    freshness: Freshness,
    /// The number of events received.
    events: u64,
    /// The highest zxid in any response.
    zxid: i64,
    is_watched: bool,
    is_syncing: bool,
    is_connected: bool,
    is_session_in_doubt: bool,
    /// Whether the copy was last reported as current; `None` before the initial load is complete.
    reported_current: Option<bool>,
}

/// The ids of the requests that do not concern a single znode.
const ADD_WATCH_ID: u32 = u32::MAX;
const SYNC_ID: u32 = u32::MAX - 1;
/// How many times a znode is read again when the response is older than the event.
const STALE_READS_MAX: u32 = 3;

impl Cache {
    /// A cache of the znodes at this path. The root znode need not exist.
    #[must_use]
    pub fn new(root: &str, depth: CacheDepth, strategy: WatchStrategy) -> Cache {
        Cache {
            root: root.into(),
            subtree_prefix: descendant_prefix(root),
            depth,
            // A cache of a single znode does not need the events of its descendants.
            watch_strategy: if depth == CacheDepth::Node {
                WatchStrategy::PerZnode
            } else {
                strategy
            },
            nodes: CacheSnapshot::default(),
            reads: CacheReadTracker::default(),
            changes: BTreeMap::new(),
            missed: BTreeMap::new(),
            unseen: CacheSnapshot::default(),
            freshness: Freshness::Behind,
            events: 0,
            zxid: 0,
            is_watched: false,
            is_syncing: false,
            is_connected: true,
            is_session_in_doubt: false,
            reported_current: None,
        }
    }

    fn begin(&mut self, out: &mut Vec<RecipeOutput>) {
        match self.watch_strategy {
            WatchStrategy::PerZnode => self.start_full_scan(out),
            WatchStrategy::Recursive => {
                let (path, mode) = (self.root.to_string(), AddWatchMode::PersistentRecursive);
                let watcher = WatcherId(ADD_WATCH_ID.into());
                out.push(RecipeOutput::Ask(
                    ADD_WATCH_ID,
                    Request::AddWatch { path, mode, watcher },
                ));
            }
        }
    }

    fn on_watch_added(&mut self, outcome: Result<Reply, Error>, out: &mut Vec<RecipeOutput>) {
        match outcome {
            Ok(_) => {
                self.is_watched = true;
                self.start_full_scan(out);
            }
            Err(Error::Refused(ErrorCode::Unimplemented)) => {
                self.watch_strategy = WatchStrategy::PerZnode;
                self.begin(out);
            }
            Err(Error::ConnectionLost) => self.begin(out),
            Err(error) => report_failure(error, out),
        }
    }

    /// Starts a full scan, which compares all cached znodes with the server's tree.
    fn start_full_scan(&mut self, out: &mut Vec<RecipeOutput>) {
        self.events += 1;
        self.reads.clear();
        self.changes.clear();
        self.missed.clear();
        self.unseen = self.nodes.clone();
        self.freshness = Freshness::Behind;
        // Reads that follow this `sync` request reflect all writes that were committed when the
        // cache started.
        self.send_sync(out);
        let root = Arc::clone(&self.root);
        self.queue_znode_read(&root, ChangePosition { event: self.events, zxid: 0 });
    }

    fn send_sync(&mut self, out: &mut Vec<RecipeOutput>) {
        if !std::mem::replace(&mut self.is_syncing, true) {
            out.push(RecipeOutput::Ask(SYNC_ID, Request::Sync { path: self.root.to_string() }));
        }
    }

    /// Queues a read of a znode. Its data is fetched only if it may have changed.
    fn queue_znode_read(&mut self, path: &Arc<str>, since: ChangePosition) {
        let read_kind = match self.nodes.get(path) {
            Some(node) if self.has_children(path, &node.stat) => ReadKind::Children,
            Some(_) => ReadKind::Stat,
            None => ReadKind::Data,
        };
        self.reads.queue_subtree_read(path, read_kind, since);
    }

    /// Whether this znode has children that belong in the cache.
    fn has_children(&self, path: &str, stat: &Stat) -> bool {
        self.should_list_children(path) && stat.num_children > 0
    }

    fn should_list_children(&self, path: &str) -> bool {
        match self.depth {
            CacheDepth::Node => false,
            CacheDepth::Children => *path == *self.root,
            CacheDepth::Subtree => true,
        }
    }

    fn includes(&self, path: &str) -> bool {
        *path == *self.root
            || path.strip_prefix(&self.subtree_prefix).is_some_and(|name| match self.depth {
                CacheDepth::Node => false,
                CacheDepth::Children => !name.contains('/'),
                CacheDepth::Subtree => true,
            })
    }

    /// Handles an event of the recursive watch.
    fn on_recursive_event(&mut self, event: &Event, out: &mut Vec<RecipeOutput>) {
        if event.kind == EventKind::Removed {
            // The application has removed all of this client's watches from the path.
            self.is_watched = false;
            self.freshness = Freshness::Behind;
            return self.begin(out);
        }
        if !self.includes(&event.path) {
            return;
        }
        let path: Arc<str> = event.path.as_str().into();
        match event.kind {
            EventKind::Created | EventKind::DataChanged => {
                self.events += 1;
                self.unseen.remove(&path);
                let since = ChangePosition { event: self.events, zxid: 0 };
                let question = self.reads.queue_read(&path, ReadKind::Data, since);
                question.zxid = question.zxid.max(event.zxid);
                // A new znode keeps the position that its creation event has in the order of
                // changes, so that the znode is reported before its descendants.
                if event.kind == EventKind::Created || !question.is_new {
                    question.event = self.events;
                }
                question.is_new |= event.kind == EventKind::Created;
            }
            EventKind::Deleted => {
                self.events += 1;
                self.unseen.remove(&path);
                let position = ChangePosition { event: self.events, zxid: 0 };
                let kinds = [ReadKind::Data, ReadKind::Children, ReadKind::Stat];
                let dropped =
                    kinds.into_iter().filter_map(|read_kind| self.reads.cancel(&path, read_kind));
                let since = dropped.chain([position]).min().unwrap_or(position);
                self.buffer_change(path, since, position, None);
            }
            EventKind::ChildrenChanged | EventKind::Resumed | EventKind::Removed => {}
        }
    }

    /// Called when the one-time watch fires that was set by the read with id `n`.
    fn on_watch_fired(&mut self, n: u32) {
        let Some(CacheRead { path, kind, .. }) = self.reads.read_for_watch(n).cloned() else {
            return;
        };
        let since = ChangePosition { event: self.events, zxid: self.zxid + 1 };
        if kind == ReadKind::Stat {
            self.reads.cancel(&path, kind);
            self.reads.queue_read(&path, ReadKind::Data, since);
        } else {
            self.reads.queue_read(&path, kind, since);
        }
    }

    /// Holds a change back until it can be reported in order.
    fn buffer_change(
        &mut self,
        path: Arc<str>,
        since: ChangePosition,
        position: ChangePosition,
        state: ZnodeState,
    ) {
        match &mut self.freshness {
            Freshness::CatchingUp(upto, until) if position > *upto => {
                if since <= *upto {
                    *until = position.max(*until);
                }
            }
            Freshness::Behind | Freshness::CatchingUp(..) => {
                self.missed.insert(path, state);
                return;
            }
            Freshness::Current => {}
        }
        let order = match state {
            Some(_) => ChangeTieBreak::Present,
            None => ChangeTieBreak::Deleted(std::cmp::Reverse(path.len())),
        };
        self.changes.insert((position, order, path), state);
    }

    /// Sends the queued reads, and reports the changes that are ready.
    fn send_reads_and_report(&mut self, out: &mut Vec<RecipeOutput>) {
        while self.is_connected
            && let Some((n, question)) = self.reads.next_to_send()
        {
            let path = question.path.to_string();
            let watch =
                (self.watch_strategy == WatchStrategy::PerZnode).then_some(WatcherId(n.into()));
            let request = match question.kind {
                ReadKind::Data => Request::GetData { path, watch },
                ReadKind::Children => Request::ChildrenWithStat { path, watch },
                ReadKind::Stat => Request::Exists { path, watch },
            };
            out.push(RecipeOutput::Ask(n, request));
        }
        let mut changes = Vec::new();
        self.catch_up(&mut changes);
        if self.freshness == Freshness::Current {
            let upto = self.reads.oldest_pending_position();
            while let Some(first) = self.changes.first_entry()
                && upto.is_none_or(|upto| first.key().0 < upto)
            {
                let ((.., path), state) = first.remove_entry();
                update_cached_node(&mut self.nodes, path, state, &mut changes);
            }
        }
        self.report_changes(changes, out);
    }

    /// Makes the copy current again, if all missed changes are known.
    fn catch_up(&mut self, changes: &mut Vec<CacheChange>) {
        if self.freshness == Freshness::Behind && self.is_connected {
            let upto = match self.watch_strategy {
                WatchStrategy::Recursive if !self.is_watched || self.reads.is_walking() => return,
                WatchStrategy::Recursive => ChangePosition { event: self.events, zxid: i64::MAX },
                // No request has been sent yet.
                WatchStrategy::PerZnode if self.events == 0 => return,
                WatchStrategy::PerZnode if self.is_syncing => return,
                WatchStrategy::PerZnode => {
                    ChangePosition { event: self.events, zxid: self.zxid + 1 }
                }
            };
            let unseen = std::mem::take(&mut self.unseen);
            self.missed.extend(unseen.paths().map(|path| (Arc::clone(path), None)));
            self.freshness = Freshness::CatchingUp(upto, upto);
        }
        let Freshness::CatchingUp(_, until) = self.freshness else { return };
        if self.reads.oldest_pending_position().is_some_and(|earliest| earliest <= until) {
            return;
        }
        self.freshness = Freshness::Current;
        let missed = std::mem::take(&mut self.missed);
        let (gone, mut there): (Vec<_>, Vec<_>) =
            missed.into_iter().partition(|(_, state)| state.is_none());
        // Children are deleted before their parents, and created after them.
        for (path, state) in gone.into_iter().rev() {
            update_cached_node(&mut self.nodes, path, state, changes);
        }
        there.sort_by_key(|(path, state)| {
            let stat = state.as_ref().map_or_default(|node| node.stat);
            let old = self.nodes.get(path);
            let is_new = old.is_none_or(|old| old.stat.czxid != stat.czxid);
            if is_new { stat.czxid } else { stat.mzxid }
        });
        for (path, state) in there {
            update_cached_node(&mut self.nodes, path, state, changes);
        }
    }

    fn report_changes(&mut self, mut changes: Vec<CacheChange>, out: &mut Vec<RecipeOutput>) {
        let is_current = self.freshness == Freshness::Current && !self.is_session_in_doubt;
        let is_first = self.reported_current.is_none();
        if is_first && !is_current
            || self.reported_current == Some(is_current) && changes.is_empty()
        {
            return;
        }
        if is_first {
            changes.clear();
        }
        self.reported_current = Some(is_current);
        let snapshot = self.nodes.clone();
        out.push(RecipeOutput::Tell(RecipeUpdate::Copied { nodes: snapshot, changes, is_current }));
    }

    fn on_disconnected(&mut self) {
        self.is_connected = false;
        self.freshness = Freshness::Behind;
        let changes = std::mem::take(&mut self.changes);
        self.missed.extend(changes.into_iter().map(|((.., path), state)| (path, state)));
    }

    fn on_connected(&mut self, out: &mut Vec<RecipeOutput>) {
        if !std::mem::replace(&mut self.is_connected, true) {
            match self.watch_strategy {
                WatchStrategy::Recursive if self.is_watched => self.start_full_scan(out),
                // The scan starts when the response to the pending `addWatch` request arrives.
                WatchStrategy::Recursive => {}
                WatchStrategy::PerZnode => self.send_sync(out),
            }
        }
    }
}

/// Updates one znode in the cache, and appends the change to `changes`. Deleting a znode also
/// deletes its cached descendants. Otherwise the cache would miss the deletion of a descendant that
/// was deleted and recreated together with its parent.
fn update_cached_node(
    snapshot: &mut CacheSnapshot,
    path: Arc<str>,
    new: ZnodeState,
    changes: &mut Vec<CacheChange>,
) {
    let Some(node) = &new else {
        changes.extend(snapshot.remove_subtree(&path));
        return;
    };
    let old = snapshot.insert(Arc::clone(&path), Arc::clone(node));
    if old.as_ref().is_none_or(|old| !old.is_same(&node.stat)) {
        changes.push(CacheChange { path, old, new });
    }
}

fn report_failure(error: Error, out: &mut Vec<RecipeOutput>) {
    // An error that ends the session is not reported here, because `RecipeInput::Ended` reports it.
    if !error.ends_session() {
        out.extend([RecipeOutput::Tell(RecipeUpdate::Failed(error.into())), RecipeOutput::Over]);
    }
}

impl Recipe for Cache {
    fn handle(&mut self, input: RecipeInput, out: &mut Vec<RecipeOutput>) {
        match input {
            RecipeInput::Begun => self.begin(out),
            RecipeInput::Answered(ADD_WATCH_ID, outcome) => self.on_watch_added(outcome, out),
            RecipeInput::Answered(SYNC_ID, outcome) => {
                self.is_syncing = false;
                // A server without a quorum rejects the sync, and has no newer data anyway.
                if outcome == Err(Error::ConnectionLost) {
                    self.send_sync(out);
                }
            }
            RecipeInput::Answered(n, outcome) => self.on_response(n, outcome, out),
            RecipeInput::Event(_, event) => self.on_recursive_event(&event, out),
            RecipeInput::Changed(n) => self.on_watch_fired(n),
            RecipeInput::Disconnected => self.on_disconnected(),
            RecipeInput::Connected(_) => self.on_connected(out),
            RecipeInput::Doubtful => self.is_session_in_doubt = true,
            RecipeInput::Certain => self.is_session_in_doubt = false,
            RecipeInput::Ended(error) => {
                out.extend([
                    RecipeOutput::Tell(RecipeUpdate::Failed(error.into())),
                    RecipeOutput::Over,
                ]);
                return;
            }
            RecipeInput::Stopped => {
                out.extend([RecipeOutput::Tell(RecipeUpdate::Left), RecipeOutput::Over]);
                return;
            }
        }
        if out.last() != Some(&RecipeOutput::Over) {
            self.send_reads_and_report(out);
        }
    }
}
