//! Derives the limits on writes and on the log from the configuration and the memory budget.

use super::{Settings, size_or_default};
use crate::peers::SendQueueLimits;
use crate::settings::RunAheadLimits;
use crate::settings::engine::EngineConfigError;
use crate::settings::pool::MemoryPool;
use broadcast::LogFormat;
use keeper::WriteLimits;
use std::time::Duration;
use storage::Disk;

impl Settings {
    pub(crate) fn memory_pool(&self) -> MemoryPool {
        MemoryPool::new(&self.config, self.memory)
    }

    /// The limits of a server that has no watches.
    pub(crate) fn write_limits(&self) -> WriteLimits {
        let configured = &self.config.limits.writes;
        let mut limits = WriteLimits::of(&self.keeper);
        if self.has_journal() {
            limits.transaction_bytes = limits.transaction_bytes.min(JOURNAL_ITEM_BYTES_MAX);
        }
        limits.acl_bytes = usize::try_from(configured.acl_bytes).unwrap_or(usize::MAX);
        limits.tree_bytes = self.memory_pool().highest_limits().tree;
        let of_session = (limits.tree_bytes / 10).clamp(EPHEMERAL_BYTES_MIN, EPHEMERAL_BYTES_MAX);
        limits.session_ephemeral_bytes =
            size_or_default(configured.session_ephemeral_bytes, of_session);
        limits.ephemeral_bytes = size_or_default(configured.ephemeral_bytes, limits.tree_bytes / 2);
        let extra_work = self.memory.queue_bytes().min(EXTRA_WORK_BYTES_MAX);
        limits.extra_work_bytes =
            size_or_default(configured.extra_work_bytes, extra_work.max(limits.transaction_bytes));
        limits
    }

    /// How many bytes of committed entries stay in memory for members that lag.
    pub(crate) fn recent_log_bytes(&self) -> usize {
        self.memory.queue_bytes()
    }

    /// How far the member may run ahead of its disk. A leader keeps as many bytes in flight to it.
    pub(crate) fn run_ahead_limits(&self) -> RunAheadLimits {
        RunAheadLimits { time: RUN_AHEAD_MAX, bytes: self.recent_log_bytes() }
    }

    /// Where the frames for another member wait.
    pub(crate) fn send_queue_limits(&self) -> SendQueueLimits {
        let memory_bytes =
            self.memory.queue_bytes().max(self.keeper.field_size_max.saturating_mul(2));
        SendQueueLimits { memory_bytes, directory: self.config.storage.data_dir.clone() }
    }

    /// The member's configuration. A server that purges takes regular snapshots often enough for
    /// its disk.
    ///
    /// # Errors
    /// If the engine cannot run with these members.
    pub(crate) fn member_config_for_disk(
        &self,
        disk: &impl Disk,
    ) -> Result<node::Config, EngineConfigError> {
        let mut config = self.member_config()?;
        if self.config.storage.purge_interval.is_some() {
            let configured = config.checkpoint.log_bytes.unwrap_or(u64::MAX);
            config.checkpoint.log_bytes = Some(configured.min(self.log_bytes_for_disk(disk)));
        }
        Ok(config)
    }

    /// The most log between two interim snapshots. Without purging, a member with a journal still
    /// removes archived segments when space is short, and only a snapshot archives them.
    pub(crate) fn snapshot_interval_max(&self, disk: &impl Disk) -> u64 {
        if self.has_journal() && self.config.storage.purge_interval.is_none() {
            self.log_bytes_for_disk(disk)
        } else {
            u64::MAX
        }
    }

    /// With a snapshot after this much log, the logs that must stay fill at most half of their disk.
    fn log_bytes_for_disk(&self, disk: &impl Disk) -> u64 {
        let logs_kept = u64::from(self.config.storage.purge_keep_snapshots) + 1;
        (disk.capacity(&self.dirs().logs()) / 2 / logs_kept).max(LOG_BYTES_MIN)
    }

    fn has_journal(&self) -> bool {
        self.engine().capabilities().store == LogFormat::Journal
    }
}

/// The largest transaction in a journal's record, which also has the engine's own fields.
const JOURNAL_ITEM_BYTES_MAX: usize = storage::journal::RECORD_SIZE_MAX - (4 << 20);
/// Twice what ZooKeeper can delete when a session ends.
const EPHEMERAL_BYTES_MIN: usize = 4 << 20;
/// Ending a session with this many bytes of short paths takes about half a second.
const EPHEMERAL_BYTES_MAX: usize = 32 << 20;
/// Processing this many bytes takes a fraction of a second.
const EXTRA_WORK_BYTES_MAX: usize = 32 << 20;
/// Even on a tiny disk, this much is logged between two snapshots.
const LOG_BYTES_MIN: u64 = 4 << 20;
/// Half the time after which a ZAB leader with the usual settings drops a slow follower.
const RUN_AHEAD_MAX: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use crate::settings::Settings;
    use crate::state::limits::ResourceLimits;
    use config::ConfigSources;

    fn settings(lines: &str) -> Settings {
        let text = format!("dataDir=/d\nclientPort=2181\n{lines}");
        let loaded = ConfigSources::new().file("zoo.cfg", text.as_bytes()).config();
        Settings::new(loaded.expect("the file is valid").config, String::new())
    }

    #[test]
    fn logs_that_purging_must_keep_fit_a_small_disk() {
        let disk = storage::simulated::SimulatedDisk::default();
        disk.set_capacity(Some(256 << 20));
        let log_bytes =
            |lines| settings(lines).member_config_for_disk(&disk).unwrap().checkpoint.log_bytes;
        assert_eq!(log_bytes("autopurge.purgeInterval=1"), Some(32 << 20));
        assert_eq!(log_bytes(""), Some(4 << 30), "without purging, snapshots would only add files");
    }

    #[test]
    fn a_reply_may_use_spare_memory_unless_its_limit_is_configured() {
        let reply_mib = |lines, spare_mib: usize| {
            let settings = settings(&format!("quorate.memoryBudget=400m\n{lines}"));
            ResourceLimits::of_connection(&settings, spare_mib << 20).reply_bytes >> 20
        };
        assert_eq!([reply_mib("", 59), reply_mib("", 60)], [30, 60]);
        assert_eq!(reply_mib("quorate.maxReplyBytes=5m", 60), 5);
    }

    #[test]
    fn limits_follow_the_budget_unless_they_are_configured() {
        let limits = settings("quorate.memoryBudget=1016777216").write_limits();
        assert_eq!(limits.tree_bytes, 750_000_000);
        assert_eq!(
            (limits.session_ephemeral_bytes, limits.ephemeral_bytes),
            (32 << 20, 375_000_000)
        );
        let limits = settings("quorate.maxTreeBytes=100 MB\nquorate.maxAclBytes=1k").write_limits();
        assert_eq!((limits.tree_bytes, limits.acl_bytes), (100 << 20, 1024));
        assert_eq!(limits.session_ephemeral_bytes, 10 << 20);
    }
}
