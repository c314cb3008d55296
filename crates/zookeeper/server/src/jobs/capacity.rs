//! The limits that a server would have, for `quorate serve --check`.

use crate::settings::Settings;
use crate::state::limits::{ResourceLimits, connections_max};
use config::Config;
use rustix::process::{Resource, getrlimit};

/// The limits that a workload must fit. Sizes are in bytes.
#[derive(Clone, Copy, Debug)]
pub struct CapacityLimits {
    /// The memory budget.
    pub memory_bytes: usize,
    /// Where the budget comes from, such as `the cgroup's memory limit`.
    pub memory_source: &'static str,
    /// Znodes, ACLs and sessions.
    pub tree_bytes: usize,
    /// The watches of all sessions.
    pub watch_bytes: usize,
    /// What the tree and the watches may take together.
    pub tree_and_watch_bytes: usize,
    /// The watches of one session.
    pub session_watch_bytes: usize,
    /// The ephemeral znodes of all sessions.
    pub ephemeral_bytes: usize,
    /// The ephemeral znodes of one session.
    pub session_ephemeral_bytes: usize,
    /// One encoded ACL.
    pub acl_bytes: usize,
    /// One reply.
    pub reply_bytes: usize,
}

impl CapacityLimits {
    /// The limits of a server with this configuration, if it ran in this process.
    #[must_use]
    pub fn of(config: &Config) -> CapacityLimits {
        let settings = Settings::new(config.clone(), String::new());
        let (writes, held) = (settings.write_limits(), ResourceLimits::new(&settings));
        CapacityLimits {
            memory_bytes: settings.memory.bytes,
            memory_source: settings.memory.source,
            tree_bytes: writes.tree_bytes,
            watch_bytes: held.watch_bytes,
            tree_and_watch_bytes: settings.memory_pool().tree_and_watch_bytes(),
            session_watch_bytes: held.connection.watch_bytes,
            ephemeral_bytes: writes.ephemeral_bytes,
            session_ephemeral_bytes: writes.session_ephemeral_bytes,
            acl_bytes: writes.acl_bytes,
            reply_bytes: held.connection.reply_bytes,
        }
    }
}

/// How many connections a server accepts if it may open `files` files. The default is this
/// process's hard limit, to which a server raises its own. `None` if there is no limit.
#[must_use]
pub fn connections_for_files(files: Option<u64>) -> Option<u32> {
    let workers = std::thread::available_parallelism().map_or(1, usize::from);
    connections_max(None, files.or(getrlimit(Resource::Nofile).maximum), workers)
}
