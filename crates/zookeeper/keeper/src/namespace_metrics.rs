//! Per-namespace metrics. A namespace is the first component of a path, as for quotas.
//!
//! A namespace costs an allocation when it is first seen, and a lookup in a small map after that.
//! The root belongs to no namespace.

use jute::Reader;
use metrics::{MetricByKey, Metrics, Summary};
use tree::OpResult;
use wire::{CreateTxn, OpCode, Txn};

/// Counts a read that returned `bytes` bytes of data or names, plus a stat.
pub(crate) fn count_read(metrics: &mut Metrics, path: &str, bytes: usize) {
    count_access(&mut metrics.sets.read_per_namespace, path.as_bytes(), bytes + STAT_SIZE);
}

/// Counts the writes of a transaction that was applied with these results.
pub(crate) fn count_writes(metrics: &mut Metrics, txn: &Txn<'_>, results: &[OpResult]) {
    if results.iter().any(|result| result.err != 0) {
        return;
    }
    let set = &mut metrics.sets.write_per_namespace;
    if let Txn::Multi(multi) = txn {
        multi.parts().for_each(|(op, body)| count_multi_op(set, op, body));
    } else {
        count_write(set, txn);
    }
}

/// Counts one operation of a multi. Only its path and data size are decoded.
fn count_multi_op(set: &mut MetricByKey<Summary>, op: i32, body: &[u8]) {
    let mut r = Reader::new(body);
    let has_data = match OpCode::from_number(op) {
        Some(
            OpCode::Create
            | OpCode::Create2
            | OpCode::CreateContainer
            | OpCode::CreateTtl
            | OpCode::SetData,
        ) => true,
        Some(OpCode::Delete) => false,
        _ => return,
    };
    let Ok(Some(path)) = r.buffer() else { return };
    let data = if has_data { r.buffer().ok().flatten() } else { None };
    count_access(set, path, data.map_or(0, |data| data.len()));
}

fn count_write(set: &mut MetricByKey<Summary>, txn: &Txn<'_>) {
    match txn {
        Txn::Create(CreateTxn { path, data, .. }) | Txn::SetData { path, data, .. } => {
            count_access(set, path.as_bytes(), data.map_or(0, |data| data.len()));
        }
        Txn::Delete { path, .. } => count_access(set, path.as_bytes(), 0),
        Txn::SetAcl { .. }
        | Txn::Check { .. }
        | Txn::CreateSession { .. }
        | Txn::CloseSession { .. }
        | Txn::Error(_)
        | Txn::Multi(_) => {}
    }
}

/// Counts one access, unless the namespace is not valid UTF-8. The rest of the path is not checked.
fn count_access(set: &mut MetricByKey<Summary>, path: &[u8], bytes: usize) {
    let Some(rest) = path.strip_prefix(b"/").filter(|rest| !rest.is_empty()) else { return };
    let size = (path.len() + bytes) as u64;
    if let Some(summary) = set.last_if(|last| is_in_namespace(rest, last.as_bytes())) {
        return summary.record(size);
    }
    let namespace = rest.split(|byte| *byte == b'/').next().unwrap_or(rest);
    let Ok(namespace) = std::str::from_utf8(namespace) else { return };
    if let Some(summary) = set.of(namespace) {
        summary.record(size);
    }
}

/// Whether the first component of `rest` is `namespace`.
fn is_in_namespace(rest: &[u8], namespace: &[u8]) -> bool {
    rest.starts_with(namespace) && rest.get(namespace.len()).is_none_or(|next| *next == b'/')
}

/// The size of a stat in bytes: six longs and five ints.
const STAT_SIZE: usize = 68;

#[cfg(test)]
mod tests {
    use super::count_read;
    use metrics::Metrics;

    #[test]
    fn reads_count_for_the_first_component_and_the_root_for_none() {
        let mut metrics = Metrics::default();
        for path in ["/", "/app", "/app/a/b", "/other", ""] {
            count_read(&mut metrics, path, 10);
        }
        let set = metrics.sets.read_per_namespace;
        let found: Vec<_> = set.iter().map(|(name, s)| (name, s.count(), s.sum())).collect();
        assert_eq!(found, [("app", 2, 4 + 8 + 156), ("other", 1, 6 + 78)]);
    }
}
