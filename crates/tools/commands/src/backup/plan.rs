//! What a restore would change in a running ensemble: the differences of two subtrees.
//!
//! Ephemeral nodes belong to living sessions. Those of the backup cannot come back, and those of
//! the ensemble are left alone, with all nodes above them.

use crate::backup::built::sequence_counter;
use crate::backup::counters::{Counter, sequence_number};
use crate::backup::live::{Node, Nodes};
use crate::backup::snapshot::{State, TREE};
use crate::backup::subtree::is_below;
use anyhow::{Result, bail, ensure};
use quorate_client::{Acl, Bytes};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use tree::reconcile::{Fate, Present, Removals, Step, Wanted, difference};
use wire::{OwnerKind, parent_and_name, validate_path};

/// All changes, in an order in which they can be made: access lists last, for they may close what
/// the others need.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Plan {
    pub(crate) steps: Vec<Step>,
    /// The counters that are behind now. The steps raise them in part.
    pub(crate) counters: Vec<Counter>,
    /// How many ephemeral nodes of the backup cannot come back.
    pub(crate) lost_ephemerals: usize,
    /// How many ephemeral nodes are there that the backup does not have.
    pub(crate) kept_ephemerals: usize,
}

/// From which path of the backup to which path of the ensemble.
#[derive(Clone, Debug)]
pub(crate) struct Way {
    from: String,
    to: String,
}

impl Way {
    /// # Errors
    /// If a path is not valid, or is the servers' own.
    pub(crate) fn new(from: &str, to: &str) -> Result<Way> {
        for path in [from, to] {
            ensure!(validate_path(path).is_ok(), "{path:?} is not a valid path");
            ensure!(
                !is_below(path, SERVERS_OWN),
                "{path}: reserved for the servers; clients may not write it"
            );
        }
        Ok(Way { from: from.to_owned(), to: to.to_owned() })
    }

    pub(crate) fn to(&self) -> &str {
        &self.to
    }

    /// Where a node of the backup goes; `None` if it is not in the subtree.
    fn forth(&self, path: &str) -> Option<String> {
        moved(path, &self.from, &self.to).filter(|path| !is_below(path, SERVERS_OWN))
    }
}

fn moved(path: &str, from: &str, to: &str) -> Option<String> {
    if !is_below(path, from) {
        return None;
    }
    let rest = if from == "/" { path.trim_end_matches('/') } else { &path[from.len()..] };
    let moved = if to == "/" { rest.to_owned() } else { format!("{to}{rest}") };
    Some(if moved.is_empty() { "/".to_owned() } else { moved })
}

impl Plan {
    /// What makes the subtree of the ensemble that of the backup. `present` is the ensemble's, and
    /// `missing` the nodes above it that do not exist; `may_delete` is false to leave nodes that
    /// the backup does not have.
    ///
    /// # Errors
    /// If the backup has no such nodes, or an ephemeral node is in the way.
    pub(crate) fn new(
        state: &State,
        way: &Way,
        present: &Nodes,
        missing: &[String],
        may_delete: bool,
    ) -> Result<Plan> {
        ensure!(state.tree.find(&way.from).is_some(), "{}: no such node in the backup", way.from);
        let mut plan =
            Plan { steps: missing.iter().map(|path| empty(path)).collect(), ..Plan::default() };
        let (mut wanted, mut lists, mut outcome) = (BTreeSet::new(), Vec::new(), Ok(()));
        let (tree, mut walk) = (&state.tree, state.tree.begin_walk());
        while tree.walk_next(&mut walk, usize::MAX, &mut |record| {
            let path = if record.path.is_empty() { "/" } else { &*record.path };
            let Some(path) = way.forth(path) else { return };
            let kind = TREE.owners.kind(record.stat.ephemeral_owner);
            if let OwnerKind::Ephemeral(_) = kind {
                plan.lost_ephemerals += 1;
                return;
            }
            let acl = tree.find(&record.path).and_then(|node| tree.acl(node));
            let node = Wanted { data: record.data, acl, kind };
            match difference(&path, &node, present.get(&path).map(seen).as_ref()) {
                Ok(steps) => {
                    plan.steps.extend(steps.node);
                    lists.extend(steps.list);
                }
                Err(tree::reconcile::InTheWay) => outcome = Err(path.clone()),
            }
            wanted.insert(path);
        }) {}
        if let Err(path) = outcome {
            bail!(
                "{path}: an ephemeral node occupies the path of a persistent one: its session must \
                 end first"
            );
        }
        // In the order of paths, in which parents come before their children.
        plan.steps.sort_by(|a, b| a.path().cmp(b.path()));
        lists.sort_by(|a: &Step, b| a.path().cmp(b.path()));
        let mut deletions = Vec::new();
        plan.kept_ephemerals = deletions_of(present, &wanted, &way.to, &mut deletions);
        if may_delete {
            plan.steps.append(&mut deletions);
        }
        plan.steps.append(&mut lists);
        plan.counters = counters_behind(state, way, present, &wanted);
        Ok(plan)
    }

    /// How many nodes are created, changed and deleted.
    pub(crate) fn sums(&self) -> [usize; 3] {
        let count = |is: fn(&Step) -> bool| self.steps.iter().filter(|step| is(step)).count();
        [
            count(|step| matches!(step, Step::Create { .. })),
            count(|step| matches!(step, Step::Set { .. } | Step::SetAcl { .. })),
            count(|step| matches!(step, Step::Delete { .. })),
        ]
    }
}

/// The parents that would give a new sequential node a number that is not above all restored ones.
fn counters_behind(
    state: &State,
    way: &Way,
    present: &Nodes,
    wanted: &BTreeSet<String>,
) -> Vec<Counter> {
    let behind = |path: &String| {
        let (number, (parent, _)) = (sequence_number(path)?, parent_and_name(path)?);
        let parent = if parent.is_empty() { "/" } else { parent };
        let in_backup = state.tree.find(&moved(parent, &way.to, &way.from)?)?;
        let to = state.tree.stat_persisted(in_backup).cversion;
        let from = present.get(parent).map_or(0, |node| sequence_counter(&node.stat));
        // A number that the counter had not reached is part of a name that the client chose.
        (from..to).contains(&number).then(|| (parent.to_owned(), (from, to)))
    };
    let parents: BTreeMap<String, (i32, i32)> = wanted.iter().filter_map(behind).collect();
    parents.into_iter().map(|(parent, (from, to))| Counter { parent, from, to }).collect()
}

/// A node above the subtree: an ordinary one without data.
fn empty(path: &str) -> Step {
    let (data, acl) = (Some(Bytes::new()), Acl::open());
    Step::Create { path: path.to_owned(), data, acl, kind: OwnerKind::Persistent }
}

/// A node of the ensemble as it is compared.
fn seen(node: &Node) -> Present<'_> {
    Present {
        data: node.data.as_deref(),
        acl: Some(&node.acl),
        is_ephemeral: node.stat.ephemeral_owner != 0,
        version: node.stat.version,
        aversion: node.stat.aversion,
    }
}

/// Finds the nodes below `to` that go. Returns how many ephemeral ones stay.
fn deletions_of(
    present: &Nodes,
    wanted: &BTreeSet<String>,
    to: &str,
    steps: &mut Vec<Step>,
) -> usize {
    let mut nodes: Vec<_> = present
        .iter()
        .filter(|(path, _)| is_below(path, to) && !is_below(path, SERVERS_OWN))
        .collect();
    // Each subtree before its next sibling. By whole paths `/a-b` would come in front of `/a/b`.
    nodes.sort_by(|(a, _), (b, _)| a.split('/').cmp(b.split('/')));
    let mut removals = Removals::default();
    for (path, node) in nodes {
        let fate = if node.stat.ephemeral_owner != 0 {
            Fate::Ephemeral
        } else if wanted.contains(path) {
            Fate::Stays
        } else {
            Fate::Goes
        };
        removals.visit(path, fate, node.stat.version, steps);
    }
    removals.end(steps);
    removals.ephemerals
}

/// A step as the command prints it.
pub(crate) struct Line<'a>(pub(crate) &'a Step);

impl fmt::Display for Line<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Step::Create { path, .. } => write!(f, "create {path}"),
            Step::Set { path, .. } => write!(f, "change {path}"),
            Step::SetAcl { path, .. } => write!(f, "change {path} (ACL)"),
            Step::Delete { path, .. } => write!(f, "delete {path}"),
        }
    }
}

/// Servers write these nodes themselves, or refuse them to clients.
const SERVERS_OWN: &str = "/zookeeper";

#[cfg(test)]
mod tests;
