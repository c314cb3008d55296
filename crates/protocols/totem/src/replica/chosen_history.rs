//! Chooses the history of a new epoch from the members' reports about their logs.
//!
//! The choice depends only on the reports, and the ring delivers the same reports to all members.
//! They therefore agree on it without further messages.

use super::message::LogSummary;
use base::NodeId;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The log that becomes the history, and its member. The latest epoch wins, then the longest log,
/// and then the lowest id.
pub(super) fn best_log(reports: &BTreeMap<NodeId, LogSummary>) -> Option<(NodeId, &LogSummary)> {
    let logs = reports.iter().map(|(node, report)| (*node, report));
    logs.max_by_key(|(node, report)| (report.epoch, report.last_index(), Reverse(*node)))
}

/// The best log, and how the members' logs relate to it.
pub(super) struct ChosenHistory<'r> {
    /// The member that has this log.
    pub(super) owner: NodeId,
    pub(super) log: &'r LogSummary,
    /// The members that can obtain the history from log entries alone, each with the last index up
    /// to which its log equals the history. They become the members of the epoch.
    pub(super) common_indexes: BTreeMap<NodeId, u64>,
    reports: &'r BTreeMap<NodeId, LogSummary>,
}

impl<'r> ChosenHistory<'r> {
    pub(super) fn new(
        owner: NodeId,
        log: &'r LogSummary,
        reports: &'r BTreeMap<NodeId, LogSummary>,
    ) -> ChosenHistory<'r> {
        let mut common_indexes = BTreeMap::new();
        for (node, report) in reports {
            if let Some(index) = log.last_common_index(report)
                && !report.fetches
            {
                common_indexes.insert(*node, index);
            }
        }
        ChosenHistory { owner, log, common_indexes, reports }
    }

    /// Whether the ring is a quorum of the history's configuration. If not, a member outside the
    /// ring may have committed entries that the history lacks.
    pub(super) fn has_quorum(&self) -> bool {
        self.log.configuration.is_quorum(|node| self.counts_for_quorum(node))
    }

    /// Whether a quorum can obtain the history from log entries alone.
    pub(super) fn has_quorum_without_snapshots(&self) -> bool {
        let configuration = &self.log.configuration;
        configuration.is_quorum(|node| {
            self.counts_for_quorum(node) && self.common_indexes.contains_key(&node)
        })
    }

    /// Whether a member was fetching a snapshot when it reported.
    pub(super) fn fetches_snapshot(&self, node: NodeId) -> bool {
        self.reports.get(&node).is_some_and(|report| report.fetches)
    }

    fn counts_for_quorum(&self, node: NodeId) -> bool {
        if self.has_reported_intact_log(node) {
            return true;
        }
        // In a pair, both voters have every committed entry. So one that has lost its data may
        // count, if the other has not.
        let configuration = &self.log.configuration;
        self.reports.contains_key(&node)
            && configuration.is_pair()
            && configuration.voters().any(|voter| self.has_reported_intact_log(voter))
    }

    fn has_reported_intact_log(&self, node: NodeId) -> bool {
        self.reports.get(&node).is_some_and(|report| !report.is_lost)
    }
}
