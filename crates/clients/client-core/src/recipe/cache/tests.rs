//! Caches with concurrent writers: each cache converges to the tree, reports every change in order,
//! and never shows a znode in an older state than before.

use super::{Cache, CacheDepth, WatchStrategy, ZnodeState};
use crate::recipe::harness::{Harness, Scenario, run_seeds};
use crate::recipe::{CacheChange, CacheSnapshot, Recipe, RecipeInput, RecipeOutput, RecipeUpdate};
use crate::{ANY_VERSION, MultiWriteOp, Request, ZnodeMode};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;

/// Sends a few pipelined writes, and ends.
#[derive(Debug)]
struct Writer {
    ops: Vec<MultiWriteOp>,
    answers: usize,
}

impl Recipe for Writer {
    fn handle(&mut self, input: RecipeInput, out: &mut Vec<RecipeOutput>) {
        match input {
            RecipeInput::Begun => {
                let requests = self.ops.drain(..).map(Request::Write);
                out.extend((0..).zip(requests).map(|(n, request)| RecipeOutput::Ask(n, request)));
            }
            RecipeInput::Answered(..) if self.answers > 1 => self.answers -= 1,
            RecipeInput::Answered(..) | RecipeInput::Stopped | RecipeInput::Ended(_) => {
                out.extend([RecipeOutput::Tell(RecipeUpdate::Left), RecipeOutput::Over]);
            }
            RecipeInput::Changed(_)
            | RecipeInput::Event(..)
            | RecipeInput::Disconnected
            | RecipeInput::Connected(_)
            | RecipeInput::Doubtful
            | RecipeInput::Certain => {}
        }
    }
}

#[derive(Debug, Default)]
struct CacheScenario {
    depth: CacheDepth,
    watching: WatchStrategy,
    is_old: bool,
    tells_zxids: bool,
    /// The znodes that the cache reported last.
    nodes: Option<CacheSnapshot>,
    is_current: bool,
    /// No change that is reported from now on may be older than this zxid.
    last: i64,
    marks: Rc<Cell<Coverage>>,
}

/// Coverage counters: changes reported, changes reported in a batch with others, and how often the
/// copy became current again.
#[derive(Clone, Copy, Debug, Default)]
struct Coverage {
    changes: usize,
    together: usize,
    recovered: usize,
}

const ROOT: &str = "/r";

/// A write that would succeed if it were applied immediately.
fn op(harness: &mut Harness<CacheScenario>) -> MultiWriteOp {
    let paths = ["", "/a", "/b", "/a/a", "/a/b", "/a/a/a"].map(|path| format!("{ROOT}{path}"));
    let path = harness.rng.pick(&paths).clone();
    let data = Some(harness.rng.below(1000).to_string().into());
    if !harness.latest_tree().contains_key(&path) {
        let missing = |path: &&String| !harness.latest_tree().contains_key(*path);
        let path = paths.iter().find(missing).unwrap().clone();
        return MultiWriteOp::Create { path, data, acl: Vec::new(), mode: ZnodeMode::Persistent };
    }
    if harness.child_names(&path).is_empty() && harness.rng.one_in(2) {
        return MultiWriteOp::Delete { path, version: ANY_VERSION };
    }
    MultiWriteOp::SetData { path, data, version: ANY_VERSION }
}

/// Checks that the cache reflects everything the server had when the client connected.
fn check_current(harness: &Harness<CacheScenario>, at: usize, snapshot: &CacheSnapshot) {
    let trees = harness.trees_since_connect(at);
    for (path, znode) in trees[0].iter().filter(|(path, _)| harness.scenario.includes(path)) {
        let is_known = match snapshot.get(path) {
            Some(known) => known.stat.mzxid >= znode.stat().mzxid,
            None => trees.iter().any(|tree| !tree.contains_key(path)),
        };
        assert!(is_known, "{path} is missed");
    }
    let is_left = |path: &str| !trees.iter().any(|tree| tree.contains_key(path));
    assert_eq!(snapshot.iter().find(|(path, _)| is_left(path)), None, "it is gone");
}

impl CacheScenario {
    fn includes(&self, path: &str) -> bool {
        match self.depth {
            CacheDepth::Node => path == ROOT,
            CacheDepth::Children => path.matches('/').count() <= 2,
            CacheDepth::Subtree => true,
        }
    }
}

impl Scenario for CacheScenario {
    const CLIENTS: usize = 4;
    const CALM: u64 = 50;
    const STEADY: u64 = 4;

    fn begin(harness: &mut Harness<CacheScenario>, at: usize) -> Box<dyn Recipe> {
        (harness.is_old, harness.sends_zxids) =
            (harness.scenario.is_old, harness.scenario.tells_zxids);
        if at == 0 {
            (harness.scenario.nodes, harness.scenario.last, harness.scenario.is_current) =
                (None, 0, false);
            return Box::new(Cache::new(ROOT, harness.scenario.depth, harness.scenario.watching));
        }
        let ops: Vec<MultiWriteOp> = (0..=harness.rng.below(5)).map(|_| op(harness)).collect();
        Box::new(Writer { answers: ops.len(), ops })
    }

    fn handle_update(harness: &mut Harness<CacheScenario>, at: usize, update: &RecipeUpdate) {
        let RecipeUpdate::Copied { nodes: snapshot, changes, is_current } = update else { return };
        if *is_current && !harness.scenario.is_current {
            check_current(harness, at, snapshot);
        }
        let scenario = &mut harness.scenario;
        let was_current = std::mem::replace(&mut scenario.is_current, *is_current);
        let Some(before) = scenario.nodes.replace(snapshot.clone()) else { return };
        let Coverage { changes: all, together, recovered } = scenario.marks.get();
        scenario.marks.set(Coverage {
            changes: all + changes.len(),
            together: together + changes.len().saturating_sub(1),
            recovered: recovered + usize::from(!was_current),
        });
        let mut before: BTreeMap<_, _> =
            before.iter().map(|(path, node)| (path.to_owned(), node.clone())).collect();
        for CacheChange { path, old, new } in changes {
            let known = match new {
                Some(new) => before.insert(path.to_string(), new.clone()),
                None => before.remove(&**path),
            };
            let state =
                |node: &ZnodeState| node.as_ref().map(|node| (node.stat.mzxid, node.data.clone()));
            assert_eq!(state(&known), state(old), "{path}");
            let below = format!("{path}/");
            let Some(new) = new else {
                let left = before.keys().find(|path| path.starts_with(&below));
                assert_eq!(left, None, "without the node above it");
                continue;
            };
            let above = path.rsplit_once('/').unwrap().0;
            // Without a recursive watch, the cache cannot know when a znode was deleted.
            let is_exact = scenario.watching == WatchStrategy::Recursive && !scenario.is_old;
            let is_below = above.is_empty() || before.contains_key(above);
            assert!(is_below || !is_exact, "{path} without {above}");
            let was = old.as_ref().map_or_default(|old| old.stat);
            assert!(was.mzxid < new.stat.mzxid, "{path} goes back: {old:?} {new:?}");
            // Several changes may be coalesced into one. The combined change may be reported at the
            // position of any of the original changes.
            let first = new.stat.czxid.max(was.mzxid + 1);
            scenario.last = scenario.last.max(first);
            assert!(scenario.last <= new.stat.mzxid, "{path} after {}: {new:?}", scenario.last);
        }
        let after: BTreeMap<_, _> =
            snapshot.iter().map(|(path, node)| (path.to_owned(), node.clone())).collect();
        assert_eq!(before.len(), after.len());
        for (path, node) in after {
            assert!(before[&path].is_same(&node.stat), "{path} changes in silence");
        }
    }

    /// Whether the copy equals the newest tree.
    fn is_done(harness: &Harness<CacheScenario>, at: usize) -> bool {
        let tree = harness.latest_tree().iter().filter(|(path, _)| harness.scenario.includes(path));
        let tree =
            tree.map(|(path, znode)| (path.as_str(), znode.data.clone().unwrap_or_default()));
        let copy = harness.scenario.nodes.iter().flat_map(CacheSnapshot::iter);
        at == 0
            && harness.scenario.is_current
            && tree.eq(copy.map(|(path, node)| (path, node.data.clone())))
    }
}

/// On an overloaded server, reads time out repeatedly while the session stays alive.
#[test]
fn a_cache_outlasts_any_number_of_lost_connections() {
    let mut cache = Cache::new(ROOT, CacheDepth::Node, WatchStrategy::PerZnode);
    let mut outputs = Vec::new();
    cache.handle(RecipeInput::Begun, &mut outputs);
    for _ in 0..100 {
        let RecipeOutput::Ask(n, _) = outputs.remove(0) else { panic!("it gave up") };
        cache.handle(RecipeInput::Answered(n, Err(crate::Error::ConnectionLost)), &mut outputs);
    }
}

#[test]
fn a_cache_ends_equal_to_the_tree_and_no_node_goes_back_in_time() {
    for depth in [CacheDepth::Subtree, CacheDepth::Children, CacheDepth::Node] {
        for (strategy, is_old, tells_zxids) in [
            (WatchStrategy::Recursive, false, true),
            (WatchStrategy::Recursive, false, false),
            (WatchStrategy::Recursive, true, false),
            (WatchStrategy::PerZnode, false, true),
        ] {
            let coverage = Rc::new(Cell::new(Coverage::default()));
            let scenario = || {
                let coverage = Rc::clone(&coverage);
                CacheScenario {
                    depth,
                    watching: strategy,
                    is_old,
                    tells_zxids,
                    marks: coverage,
                    ..CacheScenario::default()
                }
            };
            run_seeds(150, 1000, scenario);
            let reached = coverage.get();
            let is_reached = reached.changes > 500 && reached.recovered > 100;
            assert!(
                is_reached && (depth == CacheDepth::Node || reached.together > 100),
                "{reached:?}"
            );
        }
    }
}
