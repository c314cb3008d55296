//! Plans a restore into a running ensemble, from the differences between the subtree in the backup
//! and the subtree in the ensemble.
//!
//! Ephemeral nodes belong to live sessions. Those in the backup cannot be restored, and those in
//! the ensemble are preserved, together with their ancestors.

use crate::backup::counters::{LaggingSequenceCounter, sequence_counter, sequence_number};
use crate::backup::live::{Ancestors, FetchedNode, NodesByPath};
use crate::backup::lost_root::lost_root_steps;
use crate::backup::snapshot::{TREE_CONFIG, TreeSnapshot};
use crate::backup::subtree::is_in_subtree;
use anyhow::{Result, bail, ensure};
use node::migration::transactions::transaction_roots;
use quorate_client::{Acl, Bytes, Stat};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use tree::reconcile::{
    CurrentNode, DeletePlanner, DesiredNode, ReconcileOp, RemovalDecision, diff_node,
};
use wire::{ZnodeLifetime, parent_and_name, validate_path};

/// All changes, in an order in which they can be applied. ACL changes are last, because they may
/// revoke permissions that the other steps need.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct RestorePlan {
    pub(crate) steps: Vec<ReconcileOp>,
    /// The sequence counters that are currently too low. Creating the children in `steps` raises
    /// these counters, but not necessarily far enough.
    pub(crate) counters: Vec<LaggingSequenceCounter>,
    /// How many ephemeral nodes in the backup cannot be restored.
    pub(crate) lost_ephemerals: usize,
    /// How many ephemeral nodes exist in the ensemble but not in the backup.
    pub(crate) kept_ephemerals: usize,
    /// The roots of distributed transactions that the plan leaves as they are.
    pub(crate) skipped_roots: BTreeSet<String>,
    /// How many sagas of each root the plan adds as suspended.
    pub(crate) suspended_sagas: BTreeMap<String, usize>,
}

/// Maps a source path in the backup to a destination path in the ensemble.
#[derive(Clone, Debug)]
pub(crate) struct PathMapping {
    from: String,
    to: String,
}

impl PathMapping {
    /// # Errors
    /// If a path is invalid, or is in the reserved `/zookeeper` subtree.
    pub(crate) fn new(from: &str, to: &str) -> Result<PathMapping> {
        for path in [from, to] {
            ensure!(validate_path(path).is_ok(), "{path:?} is not a valid path");
            ensure!(
                !is_in_subtree(path, SERVERS_OWN),
                "{path}: reserved for the servers; clients may not write it"
            );
        }
        Ok(PathMapping { from: from.to_owned(), to: to.to_owned() })
    }

    pub(crate) fn to(&self) -> &str {
        &self.to
    }

    /// The destination of a node in the backup; `None` if it is not in the subtree.
    fn destination_of(&self, path: &str) -> Option<String> {
        rebase_path(path, &self.from, &self.to).filter(|path| !is_in_subtree(path, SERVERS_OWN))
    }
}

fn rebase_path(path: &str, from: &str, to: &str) -> Option<String> {
    if !is_in_subtree(path, from) {
        return None;
    }
    let rest = if from == "/" { path.trim_end_matches('/') } else { &path[from.len()..] };
    let moved = if to == "/" { rest.to_owned() } else { format!("{to}{rest}") };
    Some(if moved.is_empty() { "/".to_owned() } else { moved })
}

impl RestorePlan {
    /// Plans the changes that make the ensemble's subtree match the backup. `present` is the
    /// ensemble's subtree. If `may_delete` is false, nodes that are not in the backup are kept.
    ///
    /// # Errors
    /// If the source path is not in the backup, or an ephemeral node occupies a path to restore.
    pub(crate) fn new(
        snapshot: &TreeSnapshot,
        way: &PathMapping,
        present: &NodesByPath,
        ancestors: &Ancestors,
        may_delete: bool,
    ) -> Result<RestorePlan> {
        ensure!(
            snapshot.tree.find(&way.from).is_some(),
            "{}: no such node in the backup",
            way.from
        );
        let missing = ancestors.iter().filter(|(_, stat)| stat.is_none());
        let mut plan = RestorePlan {
            steps: missing.map(|(path, _)| create_empty_ancestor(path)).collect(),
            ..RestorePlan::default()
        };
        let (mut wanted, mut lists, mut outcome) = (BTreeSet::new(), Vec::new(), Ok(()));
        let (tree, mut walk) = (&snapshot.tree, snapshot.tree.begin_walk());
        while tree.walk_next(&mut walk, usize::MAX, &mut |record| {
            let path = if record.path.is_empty() { "/" } else { &*record.path };
            let Some(path) = way.destination_of(path) else { return };
            let kind = TREE_CONFIG.owners.kind(record.stat.ephemeral_owner);
            if let ZnodeLifetime::Ephemeral(_) = kind {
                plan.lost_ephemerals += 1;
                return;
            }
            let acl = tree.find(&record.path).and_then(|node| tree.acl(node));
            let node = DesiredNode { data: record.data, acl, kind };
            match diff_node(&path, &node, present.get(&path).map(to_comparable).as_ref()) {
                Ok(branch) => {
                    plan.steps.extend(branch.node);
                    lists.extend(branch.list);
                }
                Err(tree::reconcile::EphemeralConflict) => outcome = Err(path.clone()),
            }
            wanted.insert(path);
        }) {}
        if let Err(path) = outcome {
            bail!(
                "{path}: an ephemeral node occupies the path of a persistent one: its session must \
                 end first"
            );
        }
        // Sort by path, so that parents precede their children.
        plan.steps.sort_by(|a, b| a.path().cmp(b.path()));
        lists.sort_by(|a: &ReconcileOp, b| a.path().cmp(b.path()));
        let mut deletions = Vec::new();
        plan.kept_ephemerals = deletions_of(present, &wanted, &way.to, &mut deletions);
        if may_delete {
            plan.steps.append(&mut deletions);
        }
        plan.steps.append(&mut lists);
        plan.counters = lagging_counters(snapshot, way, present, &wanted);
        plan.counters.extend(lagging_ancestor_counters(snapshot, way, ancestors));
        Ok(plan)
    }

    /// Removes the steps that would set the outcomes of distributed transactions back.
    pub(crate) fn skip_transactions(
        &mut self,
        snapshot: &TreeSnapshot,
        way: &PathMapping,
        present: &NodesByPath,
    ) {
        let roots = roots_to_skip(snapshot, way, present);
        for root in &roots {
            self.steps.retain(|step| !affects_subtree(step, root));
            self.counters.retain(|counter| !is_in_subtree(&counter.parent, root));
        }
        self.skipped_roots = roots;
        for root in transaction_roots(&snapshot.tree) {
            let Some(destination) = way.destination_of(&root) else { continue };
            let (steps, count) = lost_root_steps(&snapshot.tree, &root, &destination, present);
            // After the ancestors, and before any ACL that could forbid these steps.
            let is_create = |step: &ReconcileOp| matches!(step, ReconcileOp::Create { .. });
            let at = self.steps.iter().rposition(is_create).map_or(0, |last| last + 1);
            self.steps.splice(at..at, steps);
            if count > 0 {
                self.suspended_sagas.insert(destination, count);
            }
        }
    }

    pub(crate) fn has_deletions(&self) -> bool {
        self.steps.iter().any(is_deletion)
    }

    /// No other step depends on a node that is deleted, so this order is valid too.
    pub(crate) fn move_deletions_to_front(&mut self) {
        self.steps.sort_by_key(|step| !is_deletion(step));
    }

    /// How many nodes are created, changed and deleted.
    pub(crate) fn change_counts(&self) -> [usize; 3] {
        let count = |is: fn(&ReconcileOp) -> bool| self.steps.iter().filter(|op| is(op)).count();
        [
            count(|op| matches!(op, ReconcileOp::Create { .. })),
            count(|op| matches!(op, ReconcileOp::Set { .. } | ReconcileOp::SetAcl { .. })),
            count(is_deletion),
        ]
    }
}

fn is_deletion(step: &ReconcileOp) -> bool {
    matches!(step, ReconcileOp::Delete { .. })
}

/// The paths in the ensemble that are roots of distributed transactions, now or in the backup.
fn roots_to_skip(
    snapshot: &TreeSnapshot,
    way: &PathMapping,
    present: &NodesByPath,
) -> BTreeSet<String> {
    let mut roots = BTreeSet::new();
    for (path, node) in present {
        let has_child = |name: &str| present.contains_key(&format!("{path}/{name}"));
        if tx_layout::is_root(node.data.as_deref().unwrap_or_default(), has_child) {
            roots.insert(path.clone());
        }
    }
    for root in transaction_roots(&snapshot.tree) {
        roots.extend(way.destination_of(&root));
    }
    roots
}

/// Whether a step changes a node of this subtree, or deletes one of its ancestors.
fn affects_subtree(step: &ReconcileOp, top: &str) -> bool {
    let deletes_ancestor = is_deletion(step) && is_in_subtree(top, step.path());
    is_in_subtree(step.path(), top) || deletes_ancestor
}

/// Finds the parents whose sequence counter is too low: their next sequential child would not be
/// numbered higher than every restored child.
fn lagging_counters(
    snapshot: &TreeSnapshot,
    way: &PathMapping,
    present: &NodesByPath,
    wanted: &BTreeSet<String>,
) -> Vec<LaggingSequenceCounter> {
    let mut by_parent = BTreeMap::new();
    for child in wanted {
        let Some(number) = sequence_number(child) else { continue };
        let Some(parent) = parent_of(child) else { continue };
        // The parent of the subtree's top is an ancestor.
        let Some(source) = rebase_path(parent, &way.to, &way.from) else { continue };
        let stat = present.get(parent).map(|node| &node.stat);
        if let Some(counter) = counter_behind(snapshot, &source, parent, stat, number) {
            by_parent.insert(parent, counter);
        }
    }
    by_parent.into_values().collect()
}

/// The same for the parents outside the subtree, because its top and the ancestors that the restore
/// creates can be sequential nodes too.
fn lagging_ancestor_counters(
    snapshot: &TreeSnapshot,
    way: &PathMapping,
    ancestors: &Ancestors,
) -> Vec<LaggingSequenceCounter> {
    let mut counters = Vec::new();
    let mut source = way.from.as_str();
    let mut child = way.to.as_str();
    while let Some(source_parent) = parent_of(source)
        && let Some(parent) = parent_of(child)
    {
        if let Some(number) = sequence_number(child)
            && sequence_number(source) == Some(number)
            && let Some(stat) = ancestors.get(parent)
        {
            counters.extend(counter_behind(snapshot, source_parent, parent, stat.as_ref(), number));
        }
        source = source_parent;
        child = parent;
    }
    counters
}

/// The counter of `parent`, if it has yet to pass the sequence number of a restored child. `source`
/// is the parent's path in the backup, and `stat` is `None` if the ensemble lacks the parent.
fn counter_behind(
    snapshot: &TreeSnapshot,
    source: &str,
    parent: &str,
    stat: Option<&Stat>,
    number: i32,
) -> Option<LaggingSequenceCounter> {
    let to = snapshot.tree.stat_persisted(snapshot.tree.find(source)?).cversion;
    if number >= to {
        // The server has not assigned this number. It is part of a name that a client chose.
        return None;
    }
    let from = stat.map_or(0, sequence_counter);
    if number < from {
        return None;
    }
    Some(LaggingSequenceCounter { parent: parent.to_owned(), from, to })
}

/// `None` for the root.
fn parent_of(path: &str) -> Option<&str> {
    if path == "/" {
        return None;
    }
    let (parent, _) = parent_and_name(path)?;
    Some(if parent.is_empty() { "/" } else { parent })
}

/// The step that creates a missing ancestor of the subtree, as an empty persistent node.
fn create_empty_ancestor(path: &str) -> ReconcileOp {
    let (data, acl) = (Some(Bytes::new()), Acl::open());
    ReconcileOp::Create { path: path.to_owned(), data, acl, kind: ZnodeLifetime::Persistent }
}

/// Converts a node of the ensemble to the form used for comparison.
fn to_comparable(node: &FetchedNode) -> CurrentNode<'_> {
    CurrentNode {
        data: node.data.as_deref(),
        acl: Some(&node.acl),
        is_ephemeral: node.stat.ephemeral_owner != 0,
        version: node.stat.version,
        aversion: node.stat.aversion,
    }
}

/// Finds the nodes under `to` that must be deleted. Returns how many ephemeral nodes are kept.
fn deletions_of(
    present: &NodesByPath,
    wanted: &BTreeSet<String>,
    to: &str,
    ops: &mut Vec<ReconcileOp>,
) -> usize {
    let mut nodes: Vec<_> = present
        .iter()
        .filter(|(path, _)| is_in_subtree(path, to) && !is_in_subtree(path, SERVERS_OWN))
        .collect();
    // Sort each subtree before its next sibling. Comparing whole paths would put `/a-b` before
    // `/a/b`.
    nodes.sort_by(|(a, _), (b, _)| a.split('/').cmp(b.split('/')));
    let mut planner = DeletePlanner::default();
    for (path, node) in nodes {
        let decision = if node.stat.ephemeral_owner != 0 {
            RemovalDecision::Ephemeral
        } else if wanted.contains(path) {
            RemovalDecision::Keep
        } else {
            RemovalDecision::Delete
        };
        planner.visit(path, decision, node.stat.version, ops);
    }
    planner.end(ops);
    planner.ephemerals
}

/// A step as the command prints it.
pub(crate) struct StepDisplay<'a>(pub(crate) &'a ReconcileOp);

impl fmt::Display for StepDisplay<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            ReconcileOp::Create { path, .. } => write!(f, "create {path}"),
            ReconcileOp::Set { path, .. } => write!(f, "change {path}"),
            ReconcileOp::SetAcl { path, .. } => write!(f, "change {path} (ACL)"),
            ReconcileOp::Delete { path, .. } => write!(f, "delete {path}"),
        }
    }
}

/// The reserved subtree: servers write these nodes themselves, or reject client writes to them.
const SERVERS_OWN: &str = "/zookeeper";

#[cfg(test)]
mod tests;
