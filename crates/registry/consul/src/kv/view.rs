//! What was read of the ensemble.

use bytes::Bytes;
use std::collections::BTreeMap;

/// A node, as it was read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Node {
    /// Its data.
    pub data: Bytes,
    /// The version of its data.
    pub version: i32,
    /// The transaction that has created it.
    pub created: u64,
    /// The last one that has written its data.
    pub modified: u64,
    /// The ensemble's time at that write, in ms.
    pub written_ms: i64,
}

/// Something that must be known first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Read {
    /// A node.
    Node(String),
    /// The names of a node's children.
    Children(String),
    /// The ensemble's time.
    Clock,
}

/// What is known. Each answer to a [`Read`] goes in, in the order in which the ensemble gave them.
#[derive(Clone, Debug, Default)]
pub struct View {
    nodes: BTreeMap<String, (u64, Option<Node>)>,
    children: BTreeMap<String, (u64, Vec<String>)>,
    clock_ms: Option<i64>,
    /// Counts the answers.
    last: u64,
}

impl View {
    /// A node; `None` if there is none.
    pub fn add_node(&mut self, path: String, node: Option<Node>) {
        self.last += 1;
        self.nodes.insert(path, (self.last, node));
    }

    /// The names of a node's children. None if there is no such node.
    pub fn add_children(&mut self, path: String, names: Vec<String>) {
        self.last += 1;
        self.children.insert(path, (self.last, names));
    }

    /// The ensemble's time, in ms.
    pub fn add_clock(&mut self, ms: i64) {
        self.clock_ms = Some(ms);
    }

    /// A node, and the place of its answer among all answers.
    pub(crate) fn node(&self, path: &str) -> Option<(u64, Option<&Node>)> {
        self.nodes.get(path).map(|(at, node)| (*at, node.as_ref()))
    }

    pub(crate) fn children(&self, path: &str) -> Option<(u64, &[String])> {
        self.children.get(path).map(|(at, names)| (*at, &names[..]))
    }

    pub(crate) fn clock_ms(&self) -> Option<i64> {
        self.clock_ms
    }
}
