//! Keeps the usage of quotas up to date while transactions are applied.

use crate::quota::{self, QuotaNodeData};
use crate::tree::{NodeHandle, Tree, data_size};
use base::SessionId;
use wire::TxnHeader;

impl Tree {
    /// The top of the subtree that the tree may count anew when the node at `path` is written.
    #[must_use]
    pub fn recounted_subtree(&self, path: &str) -> Option<NodeHandle> {
        let (parent, name) = wire::parent_and_name(path)?;
        let subject = quota::quota_target_path(parent)?;
        self.find(subject).filter(|_| matches!(name, quota::LIMITS_NAME | quota::STATS_NAME))
    }

    pub(crate) fn update_quota_after_create(
        &mut self,
        header: &TxnHeader,
        path: &str,
        parent: &str,
        name: &str,
        data: Option<&[u8]>,
    ) {
        if let Some(subject) = quota::quota_target_path(parent) {
            match name {
                quota::LIMITS_NAME => {
                    self.quotas.insert(subject, data);
                    self.update_usage_tracking();
                    if self.is_exact {
                        self.recount_quota(subject);
                    }
                }
                quota::STATS_NAME => self.recount_quota(subject),
                _ => {}
            }
        }
        self.track_usage(header, path, data_size(data) as i64, 1);
    }

    /// Recomputes the usage of `subject` and stores it, if its usage node exists.
    pub(crate) fn recount_quota(&mut self, subject: &str) {
        let Some(stats) = self.nodes.find(&quota::stats_path(subject)) else { return };
        let (mut count, mut bytes) = (0, 0);
        if let Some(top) = self.nodes.find(subject) {
            for node in self.nodes.subtree(top) {
                count += 1;
                bytes += data_size(self.nodes.blob(node).data) as i64;
            }
        }
        self.replace_data(stats, Some(QuotaNodeData::new(count, bytes).format().as_bytes()));
    }

    /// Updates the quotas and the tally of growth after the node at `path` has changed. Its data
    /// has grown by `bytes`, and `count` is 1 if it was created and -1 if it was deleted.
    #[inline]
    pub(crate) fn track_usage(&mut self, header: &TxnHeader, path: &str, bytes: i64, count: i64) {
        if self.tracks_usage {
            self.record_usage(SessionId(header.client_id), path, bytes, count);
        }
    }

    pub(crate) fn update_usage_tracking(&mut self) {
        self.tracks_usage = !self.quotas.is_empty() || self.growth.is_some();
    }

    #[cold]
    fn record_usage(&mut self, session: SessionId, path: &str, bytes: i64, count: i64) {
        if let Some(tally) = &mut self.growth {
            tally.record(session, path, bytes, count);
        }
        if let Some((parent, quota::LIMITS_NAME)) = wire::parent_and_name(path)
            && let Some(subject) = quota::quota_target_path(parent)
            && self.quotas.limits(subject).is_some()
        {
            match self.nodes.find(path) {
                Some(limits) => self.quotas.insert(subject, self.nodes.blob(limits).data),
                None => self.quotas.remove(subject),
            }
            self.update_usage_tracking();
        }
        if let Some(subject) = self.quotas.longest_prefix(path)
            && let Some(stats) = self.nodes.find(&quota::stats_path(subject))
        {
            self.add_usage(stats, bytes, count);
        }
    }

    fn add_usage(&mut self, stats: u32, bytes: i64, count: i64) {
        let mut text = QuotaNodeData::parse_usage(self.nodes.blob(stats).data);
        text.count = text.count.wrapping_add(count);
        text.bytes = text.bytes.wrapping_add(bytes);
        self.replace_data(stats, Some(text.format().as_bytes()));
    }

    /// Finds the paths that have quotas in a restored tree, and recomputes their usage.
    ///
    /// A malformed usage is recomputed even if its quota has been deleted. Release 1.0 could
    /// enlarge it beyond what another member accepts in a snapshot.
    pub(crate) fn restore_quotas(&mut self) {
        let Some(top) = self.nodes.find(quota::QUOTA_ROOT) else { return };
        let mut subjects = Vec::new();
        for node in self.nodes.subtree(top) {
            let (name, data) = (self.nodes.name(node), self.nodes.blob(node).data);
            let is_limits = name == quota::LIMITS_NAME && self.nodes.first_child(node).is_none();
            let is_too_long = data.is_some_and(|text| text.len() > quota::USAGE_TEXT_MAX);
            if is_limits || (name == quota::STATS_NAME && is_too_long) {
                let mut parent = String::new();
                self.nodes.push_path(self.nodes.record(node).parent, &mut parent);
                let Some(subject) = quota::quota_target_path(&parent) else { continue };
                if is_limits {
                    self.quotas.insert(subject, data);
                }
                subjects.push(subject.to_owned());
            }
        }
        for subject in subjects {
            self.recount_quota(&subject);
        }
        self.update_usage_tracking();
    }
}
