//! Computes the plan for two in-memory trees: the wanted tree and the live tree. It works
//! incrementally, while clients keep changing the live tree.
//!
//! 1. Nodes that should not exist are deleted, children first.
//! 2. Nodes are created, and get their data and ACLs, parents first.
//! 3. Sequence counters are raised to their former values. Otherwise new sequential nodes would
//!    sort before old ones, and queues would lose their order.
//! 4. Quotas are restored last, so that they cannot cause the earlier steps to be rejected.
//!
//! The data that servers maintain themselves is left unchanged: the ensemble's membership, and
//! quota usage. So are the subtrees that the caller protects.

use crate::quota::{LIMITS_NAME, QUOTA_ROOT, STATS_NAME};
use crate::reconcile::removals::is_ancestor;
use crate::reconcile::{
    CurrentNode, DeletePlanner, DesiredNode, EphemeralConflict, NodeReconcileOps, ReconcileOp,
    RemovalDecision, diff_node,
};
use crate::{NodeHandle, SnapshotTraversal, Tree};
use wire::{Acl, ZnodeLifetime, parent_and_name};

/// The changes that make a tree match the wanted tree.
#[derive(Debug)]
pub struct ReconcilePlanner<'a> {
    wanted: &'a Tree,
    is_protected: IsProtected,
    stage: PlannerStage,
    unrestorable: UnrestorableNodes,
    /// The remaining budget for raising sequence counters.
    raises_left: i32,
}

/// Whether a path belongs to a subtree of this tree that a plan must leave alone. Its znode need
/// not exist.
pub type IsProtected = fn(&Tree, &str) -> bool;

/// What the caller must do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlannerInstruction {
    /// Send the steps, if any, and call again.
    Steps,
    /// Send the steps, and call again only after all steps were applied or rejected.
    Settle,
    /// Send the final steps.
    Done,
    /// Start over, because this is not the tree with which the plan began.
    OtherTree,
}

/// The parts of the wanted tree that cannot be restored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnrestorableNodes {
    /// A path at which an ephemeral node prevents the creation of a regular node, if there is such
    /// a path.
    pub in_the_way: Option<String>,
    /// The number of sequence counters that are too far behind to be raised.
    pub counters: usize,
}

#[derive(Debug)]
enum PlannerStage {
    Removing(SnapshotTraversal, DeletePlanner),
    /// The string is the last path that an ephemeral node has blocked.
    Filling(SnapshotTraversal, String),
    Counting(SnapshotTraversal, Vec<SequenceCounterLag>),
    Quotas(Vec<String>),
    Done,
}

/// A sequence counter that is behind. Children are created and deleted until it has caught up.
#[derive(Debug)]
struct SequenceCounterLag {
    path: String,
    by: i32,
}

impl<'a> ReconcilePlanner<'a> {
    /// Begins a plan that makes `live` match `wanted`. It deletes nothing that is protected in
    /// `live`, and writes nothing that is protected in either tree.
    #[must_use]
    pub fn new(wanted: &'a Tree, live: &Tree, is_protected: IsProtected) -> ReconcilePlanner<'a> {
        let stage = PlannerStage::Removing(live.begin_stats_walk(), DeletePlanner::default());
        ReconcilePlanner {
            wanted,
            is_protected,
            stage,
            unrestorable: UnrestorableNodes::default(),
            raises_left: RAISES_MAX,
        }
    }

    /// The obstacles found so far.
    #[must_use]
    pub fn unrestorable(&self) -> &UnrestorableNodes {
        &self.unrestorable
    }

    /// Appends the next steps. Each call visits only a few hundred nodes, so the caller can hold a
    /// lock on `live` for the whole call.
    pub fn next(&mut self, live: &Tree, ops: &mut Vec<ReconcileOp>) -> PlannerInstruction {
        let (wanted, is_protected) = (self.wanted, self.is_protected);
        match &mut self.stage {
            PlannerStage::Removing(traversal, planner) => {
                let more = live.walk_next(traversal, NODES_MAX, &mut |node| {
                    let path = &*node.path;
                    let decision = decide_removal(wanted, live, path, is_protected);
                    planner.visit(path, decision, ANY_VERSION, ops);
                });
                if more {
                    return PlannerInstruction::Steps;
                }
                if !traversal.is_done() {
                    return PlannerInstruction::OtherTree;
                }
                planner.end(ops);
                self.stage = PlannerStage::Filling(wanted.begin_walk(), String::new());
                PlannerInstruction::Settle
            }
            PlannerStage::Filling(traversal, blocked) => {
                let more = wanted.walk_next(traversal, NODES_MAX, &mut |node| {
                    let path = &*node.path;
                    if is_skipped(wanted, live, path, is_protected) || is_ancestor(blocked, path) {
                        return;
                    }
                    match steps_for_path(wanted, live, path) {
                        Ok(more) => ops.extend(more),
                        Err(EphemeralConflict) => path.clone_into(blocked),
                    }
                });
                if !blocked.is_empty() {
                    self.unrestorable.in_the_way.get_or_insert_with(|| blocked.clone());
                }
                if more {
                    return PlannerInstruction::Steps;
                }
                self.stage = PlannerStage::Counting(wanted.begin_walk(), Vec::new());
                PlannerInstruction::Settle
            }
            PlannerStage::Counting(..) => self.plan_counter_raises(live, ops),
            PlannerStage::Quotas(paths) => {
                let rest = paths.split_off(paths.len().min(NODES_MAX));
                for path in std::mem::replace(paths, rest) {
                    ops.extend(steps_for_path(wanted, live, &path).into_iter().flatten());
                }
                if paths.is_empty() {
                    self.stage = PlannerStage::Done;
                }
                PlannerInstruction::Steps
            }
            PlannerStage::Done => PlannerInstruction::Done,
        }
    }

    /// The steps to send in place of a rejected step. There are none if another client has made the
    /// change in the meantime.
    #[must_use]
    pub fn retry_steps(&self, live: &Tree, op: &ReconcileOp) -> Vec<ReconcileOp> {
        let path = op.path();
        if self.wanted.find(path).is_some() && !matches!(op, ReconcileOp::Delete { .. }) {
            return steps_for_path(self.wanted, live, path).into_iter().flatten().collect();
        }
        match (op, live.find(path)) {
            (ReconcileOp::Delete { .. }, Some(node)) if !is_ephemeral(live, node) => {
                vec![op.clone()]
            }
            _ => Vec::new(),
        }
    }

    fn plan_counter_raises(
        &mut self,
        live: &Tree,
        ops: &mut Vec<ReconcileOp>,
    ) -> PlannerInstruction {
        let PlannerStage::Counting(traversal, raises) = &mut self.stage else {
            return PlannerInstruction::Done;
        };
        if let Some(raise) = raises.last_mut() {
            let by = raise.by.min(NODES_MAX as i32);
            (0..by).for_each(|_| ops.extend(counter_raise_steps(&raise.path)));
            raise.by -= by;
            if raise.by == 0 {
                raises.pop();
            }
            return PlannerInstruction::Steps;
        }
        let (wanted, left, nodes) = (self.wanted, &mut self.raises_left, &mut self.unrestorable);
        let more = wanted.walk_next(traversal, NODES_MAX, &mut |node| {
            let Some(now) = live.find(&node.path) else { return };
            if is_skipped(wanted, live, &node.path, self.is_protected) {
                return;
            }
            let by = node.stat.cversion.saturating_sub(live.stat_persisted(now).cversion);
            if by <= 0 || is_ephemeral(live, now) {
                return;
            }
            if by > *left {
                nodes.counters += 1;
                return;
            }
            *left -= by;
            raises.push(SequenceCounterLag { path: node.path.into_owned(), by });
        });
        if !more && raises.is_empty() {
            self.stage = PlannerStage::Quotas(quota_nodes(wanted));
        }
        PlannerInstruction::Steps
    }
}

fn is_skipped(wanted: &Tree, live: &Tree, path: &str, is_protected: IsProtected) -> bool {
    is_server_managed(path) || is_protected(wanted, path) || is_protected(live, path)
}

/// Decides whether an existing node is kept or deleted.
fn decide_removal(
    wanted: &Tree,
    live: &Tree,
    path: &str,
    is_protected: IsProtected,
) -> RemovalDecision {
    let Some(now) = live.find(path) else { return RemovalDecision::Keep };
    if is_ephemeral(live, now) || is_protected(live, path) {
        return RemovalDecision::Ephemeral;
    }
    if is_server_managed(path) && !is_quota_node(path) {
        return RemovalDecision::Keep;
    }
    let Some(node) = wanted.find(path) else { return RemovalDecision::Delete };
    // To change whether a node is persistent, a container or a TTL node, it must be deleted and
    // created again. That is impossible if it has an ephemeral descendant.
    let is_other = wanted.owner(node) != live.owner(now) && !holds_ephemerals(live, now);
    if is_other || quota_limits_differ(wanted, live, path) {
        RemovalDecision::Delete
    } else {
        RemovalDecision::Keep
    }
}

/// True if `path` is a quota's limits node or usage node, and that quota has different limits in
/// the two trees. Both nodes are then recreated, because the usage is correct only if it is counted
/// afresh when the quota is created.
fn quota_limits_differ(wanted: &Tree, live: &Tree, path: &str) -> bool {
    let Some((top, LIMITS_NAME | STATS_NAME)) =
        parent_and_name(path).filter(|_| is_quota_node(path))
    else {
        return false;
    };
    let path = format!("{top}/{LIMITS_NAME}");
    let limits =
        |tree: &Tree| tree.find(&path).and_then(|node| tree.data(node)).map(<[u8]>::to_vec);
    limits(wanted) != limits(live)
}

/// The steps that bring a node to its wanted state.
///
/// # Errors
/// If the live node or its parent is ephemeral.
fn steps_for_path(
    wanted: &Tree,
    live: &Tree,
    path: &str,
) -> Result<impl Iterator<Item = ReconcileOp> + use<>, EphemeralConflict> {
    let node = wanted.find(path).filter(|node| !is_ephemeral(wanted, *node));
    let ops = node.map(|node| steps_for_node(wanted, node, live, path)).transpose()?;
    let NodeReconcileOps { node, list } = ops.unwrap_or_default();
    Ok(node.into_iter().chain(list))
}

fn steps_for_node(
    wanted: &Tree,
    node: NodeHandle,
    live: &Tree,
    path: &str,
) -> Result<NodeReconcileOps, EphemeralConflict> {
    let now = live.find(path);
    let above = parent_and_name(path).and_then(|(parent, _)| live.find(parent));
    if now.or(above).is_some_and(|node| is_ephemeral(live, node)) {
        return Err(EphemeralConflict);
    }
    let current_node = now.map(|node| CurrentNode {
        data: live.data(node),
        acl: live.acl(node),
        is_ephemeral: false,
        version: ANY_VERSION,
        aversion: ANY_VERSION,
    });
    // Only the servers write quota usage.
    let is_count = is_quota_node(path) && path.ends_with(STATS_NAME);
    let data = current_node
        .filter(|_| is_count)
        .map_or(wanted.data(node), |current_node| current_node.data);
    let wanted = DesiredNode { data, acl: wanted.acl(node), kind: wanted.owner(node) };
    diff_node(if path.is_empty() { "/" } else { path }, &wanted, current_node.as_ref())
}

fn is_ephemeral(tree: &Tree, node: NodeHandle) -> bool {
    matches!(tree.owner(node), ZnodeLifetime::Ephemeral(_))
}

/// Whether there is an ephemeral node below this one.
fn holds_ephemerals(tree: &Tree, node: NodeHandle) -> bool {
    let mut waiting = vec![node];
    while let Some(node) = waiting.pop() {
        if is_ephemeral(tree, node) {
            return true;
        }
        waiting.extend(tree.children(node).filter_map(|name| tree.child(node, name)));
    }
    false
}

/// The steps that raise the sequence counter of a parent by one.
#[must_use]
pub fn counter_raise_steps(parent: &str) -> [ReconcileOp; 2] {
    let path = format!("{}/{COUNTED_NAME}", parent.trim_end_matches('/'));
    let (data, acl, kind) = (None, Acl::open(), ZnodeLifetime::Persistent);
    [
        ReconcileOp::Create { path: path.clone(), data, acl, kind },
        ReconcileOp::Delete { path, version: ANY_VERSION },
    ]
}

/// The nodes of all quotas: each after its parent, and limits before usage.
fn quota_nodes(wanted: &Tree) -> Vec<String> {
    let mut paths = Vec::new();
    for quota in wanted.quotas() {
        let top = format!("{QUOTA_ROOT}{}", quota.path);
        let above = top.match_indices('/').skip(3).map(|(at, _)| top[..at].to_owned());
        paths.extend(above);
        paths.extend([LIMITS_NAME, STATS_NAME].map(|name| format!("{top}/{name}")));
        paths.push(top);
    }
    paths.sort_unstable();
    paths.dedup();
    paths
}

/// Whether a node is maintained by the servers, not by clients.
fn is_server_managed(path: &str) -> bool {
    path.strip_prefix("/zookeeper").is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Whether a node belongs to a quota.
fn is_quota_node(path: &str) -> bool {
    path.strip_prefix(QUOTA_ROOT).is_some_and(|rest| rest.starts_with('/'))
}

/// The name of the temporary child that is used to raise a sequence counter. The child exists only
/// within a transaction.
const COUNTED_NAME: &str = "quorate-restore";
/// The version that matches any version: the wanted state overwrites the live state.
const ANY_VERSION: i32 = -1;
/// The number of nodes visited per call. This takes less than a millisecond.
const NODES_MAX: usize = 256;
/// The maximum number of sequence counter increments in one plan, over all parents. Each increment
/// takes about 150 bytes in the log.
const RAISES_MAX: i32 = 1_000_000;
