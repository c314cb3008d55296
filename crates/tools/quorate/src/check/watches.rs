//! Bounds the memory of a running server's watches.
//!
//! A server counts all of its watches, but describes only its data watches. The others may be on
//! few paths or on many, and belong to one session or to all, so the results are ranges.

use super::capacity::Estimate;
use console::ServerUsage;
use server::{total_watch_memory, watch_memory};

/// The memory of watches, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct WatchMemory {
    pub(super) count: usize,
    pub(super) total: Estimate,
    /// Of the session that has the most.
    pub(super) largest_session: Estimate,
}

/// Returns `None` if not even the number of watches is known. `tree_path_bytes` is the mean length
/// of a path in the tree.
pub(super) fn estimate(usage: &ServerUsage, tree_path_bytes: Option<usize>) -> Option<WatchMemory> {
    // The cap keeps the products below from overflowing, whatever a server reports.
    let cap = |count: usize| count.min(u32::MAX as usize);
    let metric = |name: &str| usage.metrics.get(name).copied().map(cap);
    let lists = || usage.watches.iter().flat_map(|sessions| sessions.values().copied());
    let (listed, listed_bytes) = lists().fold((0, 0), |sum, it| (sum.0 + it.0, sum.1 + it.1));
    let data = usage.watch_summary.map(|it| cap(it.watches));
    let data = data.or(usage.watches.as_ref().map(|_| listed));
    let count = metric("watch_count").max(data)?;
    let path = listed_bytes.checked_div(listed).or(tree_path_bytes).unwrap_or(USUAL_PATH_BYTES);
    let sessions = cap(super::capacity::connection_count(usage)).max(1);
    // A session counts once for its data watches and once for its child watches.
    let bounds = |paths: usize| total_watch_memory(paths, paths * path, count, 2 * sessions);

    // Child watches need an existing znode.
    let others = count - data.unwrap_or(0);
    let other_paths = data.and(metric("znode_count")).map_or(others, |znodes| others.min(znodes));
    let (data, largest) = (data.unwrap_or(0), lists().map(|(count, _)| count).max());
    let (paths_least, paths_most) = match usage.watch_summary {
        Some(summary) => (cap(summary.paths), cap(summary.paths)),
        None => (largest.unwrap_or(0), data),
    };
    let total = match usage.metrics.get("watch_memory_bytes") {
        Some(bytes) => Estimate::exactly(*bytes),
        None => Estimate {
            least: *bounds(paths_least + others.div_ceil(sessions).min(other_paths)).start(),
            most: *bounds(paths_most + other_paths).end(),
        },
    };

    let of_list = lists().map(|(count, bytes)| watch_memory(count, bytes, count)).max();
    let of_session = |watches: usize| watch_memory(watches, watches * path, watches);
    let most = of_list.unwrap_or(of_session(paths_most)) + of_session(other_paths);
    let least = of_list.unwrap_or(0).max(of_session(count.div_ceil(sessions))).min(most);
    Some(WatchMemory { count, total, largest_session: Estimate { least, most } })
}

/// The length that is assumed if no path is known.
const USUAL_PATH_BYTES: usize = 64;

#[cfg(test)]
mod tests {
    use super::{Estimate, ServerUsage, estimate, total_watch_memory, watch_memory};
    use base::SessionId;
    use member_status::WatchesSummary;

    fn usage(watches: usize, connections: usize) -> ServerUsage {
        let metrics = [
            ("watch_count", watches),
            ("num_alive_connections", connections),
            ("znode_count", 100),
        ];
        let metrics = metrics.map(|(name, value)| (name.to_owned(), value)).into();
        ServerUsage { metrics, ..ServerUsage::default() }
    }

    fn unshared(watches: usize) -> usize {
        watch_memory(watches, watches * 10, watches)
    }

    #[test]
    fn child_watches_of_the_only_session_are_its_own() {
        let usage = ServerUsage {
            watch_summary: Some(WatchesSummary { connections: 1, paths: 100, watches: 100 }),
            watches: Some([(SessionId(1), (100, 1000))].into()),
            ..usage(200, 1)
        };
        let memory = estimate(&usage, None).unwrap();
        assert_eq!(memory.largest_session, Estimate::exactly(unshared(200)));
        let bounds = total_watch_memory(200, 2000, 200, 2);
        assert_eq!(memory.total, Estimate { least: *bounds.start(), most: *bounds.end() });
    }

    #[test]
    fn a_count_alone_gives_a_range() {
        let memory = estimate(&usage(1000, 10), Some(10)).unwrap();
        let least = *total_watch_memory(100, 1000, 1000, 20).start();
        let most = *total_watch_memory(1000, 10_000, 1000, 20).end();
        assert_eq!(memory.total, Estimate { least, most });
        assert_eq!(memory.largest_session, Estimate { least: unshared(100), most: unshared(1000) });
    }

    #[test]
    fn watches_that_all_sessions_share_need_little_memory() {
        let summary = WatchesSummary { connections: 1000, paths: 10_000, watches: 10_000_000 };
        let usage = ServerUsage { watch_summary: Some(summary), ..usage(10_000_000, 1000) };
        assert!(estimate(&usage, None).unwrap().total.most < 30_000_000);
    }

    #[test]
    fn missing_and_absurd_counts_are_handled() {
        assert_eq!(estimate(&ServerUsage::default(), None), None);
        assert!(estimate(&usage(usize::MAX, 0), None).is_some());
    }
}
