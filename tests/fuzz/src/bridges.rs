//! Service discovery znodes that the bridge imports from ZooKeeper.

use agent::bridges::zookeeper::{BridgeTarget, plan_sync};
use registry::{PAIRS_MAX, VALUE_MAX};

/// The first line is the path of a znode below the bridge's root, and the rest is its data. The
/// znode must yield at most one instance, with metadata within the registry's limits.
pub(crate) fn node(data: &[u8]) {
    let end = data.iter().position(|byte| *byte == b'\n').unwrap_or(data.len());
    let Ok(path) = std::str::from_utf8(&data[..end]) else { return };
    let path = format!("/s/{path}");
    let data = data.get(end + 1..).unwrap_or_default();
    for target in ["curator:/s", "dubbo:/s"] {
        let target: BridgeTarget = target.parse().expect("it is good");
        let plan = plan_sync(&target, [("/s", &b""[..]), (&path, data)].into_iter(), &[]);
        assert!(plan.imports.len() + plan.unreadable.len() + plan.writes.len() <= 1);
        for found in plan.imports {
            let meta = found.service.meta;
            assert!(meta.len() <= PAIRS_MAX && meta.values().all(|value| value.len() <= VALUE_MAX));
        }
    }
}
