//! Compares a workload with the limits that the server would have, and says what to change.

use super::findings::{Defect, Findings, Unknown};
use super::watches;
use super::workload::Workload;
use crate::top::format_size;
use config::Config;
use console::ServerUsage;
use server::{CapacityLimits, DataSize, ephemeral_memory};

/// A number of bytes that is known to lie in a range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Estimate {
    pub(super) least: usize,
    pub(super) most: usize,
}

impl Estimate {
    pub(super) fn exactly(bytes: usize) -> Estimate {
        Estimate { least: bytes, most: bytes }
    }
}

/// A limit on memory, and what happens to a workload that exceeds it.
struct Limit {
    key: &'static str,
    bytes: fn(&CapacityLimits) -> usize,
    effect: &'static str,
}

/// Logs one line for each limit, which is a warning if the workload may not fit.
pub(super) fn report(config: &Config, workload: &Workload, findings: &mut Findings) {
    if workload.data.is_none() && workload.running.is_none() {
        return;
    }
    let limits = CapacityLimits::of(config);
    let (budget, source) = (size(limits.memory_bytes), limits.memory_source);
    match config.limits.memory_budget_bytes {
        Some(_) => tracing::info!("memory: {budget}, from {source}"),
        None => tracing::info!(
            "memory: {budget}, from {source}; if the server will have another limit, as in a \
             container, add --set quorate.memoryBudget=SIZE"
        ),
    }
    for (what, estimate, limit) in demands(workload, findings) {
        report_demand(config, &limits, &what, estimate, limit, findings);
    }
    if let Some(usage) = &workload.running {
        report_connections(config, usage, findings);
    }
}

fn demands(
    Workload { data, running, .. }: &Workload,
    findings: &mut Findings,
) -> Vec<(String, Estimate, &'static Limit)> {
    let mut all = Vec::new();
    let mut add = |what: String, estimate: Estimate, limit: &'static Limit| {
        // A line for zero watches shows that they were checked.
        if estimate.most > 0 || limit.key == WATCHES.key {
            all.push((what, estimate, limit));
        }
    };
    if let Some(DataSize { tree_bytes, largest_acl_bytes, ephemerals, .. }) = data {
        add("tree".to_owned(), Estimate::exactly(*tree_bytes), &TREE);
        add("largest ACL".to_owned(), Estimate::exactly(*largest_acl_bytes), &ACL);
        let sessions = || ephemerals.iter().map(|(id, usage)| (ephemeral_memory(*usage), id));
        let count: usize = ephemerals.values().map(|usage| usage.count).sum();
        let total = Estimate::exactly(sessions().map(|(bytes, _)| bytes).sum());
        add(format!("{count} ephemeral znodes"), total, &EPHEMERALS);
        if let Some((bytes, session)) = sessions().max() {
            let what = format!("ephemeral znodes of session {session}");
            add(what, Estimate::exactly(bytes), &SESSION_EPHEMERALS);
        }
    }
    let Some(usage) = running else { return all };
    let path_bytes = data.as_ref().and_then(|data| data.path_bytes.checked_div(data.znodes));
    match watches::estimate(usage, path_bytes.filter(|bytes| *bytes > 0)) {
        None => {
            let text = "watches are not checked, because their number is unknown";
            findings.unknown(Unknown::Clients, text);
        }
        Some(watches::WatchMemory { count, total, largest_session }) => {
            add(format!("{count} watches"), total, &WATCHES);
            add("watches of one session".to_owned(), largest_session, &SESSION_WATCHES);
            if let Some(DataSize { tree_bytes, .. }) = data {
                let [least, most] =
                    [total.least, total.most].map(|it| it.saturating_add(*tree_bytes));
                add("tree and watches".to_owned(), Estimate { least, most }, &TREE_AND_WATCHES);
            }
        }
    }
    if let Some(bytes) = usage.metrics.get("max_client_response_size") {
        add("largest reply so far".to_owned(), Estimate::exactly(*bytes), &REPLY);
    }
    all
}

fn report_demand(
    config: &Config,
    limits: &CapacityLimits,
    what: &str,
    Estimate { least, most }: Estimate,
    limit: &Limit,
    findings: &mut Findings,
) {
    let (max, key, effect) = ((limit.bytes)(limits), limit.key, limit.effect);
    let needed = match (size(least), size(most)) {
        (least, most) if least == most => most,
        (least, most) => format!("between {least} and {most}"),
    };
    let line = format!("{what}: {needed} of {} ({key})", size(max));
    let with_margin = most.saturating_add(most / MARGIN_DIVISOR);
    let verdict = if least > limits.memory_bytes {
        "does not fit, and exceeds the server's whole memory".to_owned()
    } else if least > max {
        format!("does not fit, so {effect}")
    } else if most > max {
        format!("may not fit, and then {effect}")
    } else if with_margin > max {
        format!("is close to the limit, at which {effect}")
    } else {
        return tracing::info!("{line}");
    };
    let advice = match smallest_budget(config, |limits| (limit.bytes)(limits) >= with_margin) {
        Some(mib) => format!("give the server at least {mib} MiB of memory"),
        None => format!("set {key} to at least {}k", with_margin.div_ceil(1024)),
    };
    let text = format!("{line}: {verdict}; {advice}");
    let room = max.min(limits.memory_bytes);
    if least > room {
        findings.defect(Defect::Settings, text);
    } else if most > room {
        findings.unknown(Unknown::Clients, text);
    } else {
        tracing::warn!("{text}");
    }
}

/// The smallest memory budget, in MiB, whose limits suffice. `None` if no budget does, because the
/// limit is configured or has a maximum.
fn smallest_budget(config: &Config, suffices: impl Fn(&CapacityLimits) -> bool) -> Option<u64> {
    let mut config = config.clone();
    let mut suffices = |mib: u64| {
        config.limits.memory_budget_bytes = Some(mib << 20);
        suffices(&CapacityLimits::of(&config))
    };
    let (mut low, mut high) = (0, Some(BUDGET_MIB_MAX).filter(|mib| suffices(*mib))?);
    while high - low > 1 {
        let middle = low.midpoint(high);
        if suffices(middle) { high = middle } else { low = middle }
    }
    Some(high)
}

fn report_connections(config: &Config, usage: &ServerUsage, findings: &mut Findings) {
    // The running server's limit on open files is that of the place where its successor will run.
    let files = usage.metrics.get("max_file_descriptor_count").map(|files| *files as u64);
    let of_files = server::connections_for_files(files).map(|max| (max, "the open file limit"));
    let configured = config.limits.connections.map(|max| (max, "maxCnxns"));
    let limit = of_files.into_iter().chain(configured).min();
    report_count("connections", connection_count(usage), limit, findings);
    let addresses = usage.connections.iter().flatten();
    if let Some((address, count)) = addresses.max_by_key(|(_, count)| **count) {
        let limit = config.limits.connections_per_address.map(|max| (max, "maxClientCnxns"));
        report_count(&format!("connections from {address}"), *count, limit, findings);
    }
}

fn report_count(what: &str, count: usize, limit: Option<(u32, &str)>, findings: &mut Findings) {
    let Some((max, name)) = limit else {
        tracing::info!("{what}: {count}, without a limit");
        return;
    };
    let line = format!("{what}: {count} of {max} ({name})");
    if count > max as usize {
        let text = format!("{line}: does not fit, so clients would be refused; raise {name}");
        findings.defect(Defect::Settings, text);
    } else if count + count / MARGIN_DIVISOR > max as usize {
        tracing::warn!("{line}: is close to the limit, at which clients are refused; raise {name}");
    } else {
        tracing::info!("{line}");
    }
}

/// The metric may include the connection that asked for it, so the list is preferred.
pub(super) fn connection_count(usage: &ServerUsage) -> usize {
    let counted = usage.metrics.get("num_alive_connections").copied().unwrap_or(0);
    let listed = usage.connections.as_ref().map(|addresses| addresses.values().sum::<usize>());
    // ZooKeeper lists only the connections to the port at which it was asked.
    listed.filter(|listed| listed + 1 >= counted).unwrap_or(counted)
}

fn size(bytes: usize) -> String {
    format_size(bytes as u64)
}

const TREE: Limit = Limit {
    key: "quorate.maxTreeBytes",
    bytes: |limits| limits.tree_bytes,
    effect: "writes that grow the tree are refused",
};
const ACL: Limit = Limit {
    key: "quorate.maxAclBytes",
    bytes: |limits| limits.acl_bytes,
    effect: "writes with such an ACL are refused",
};
const EPHEMERALS: Limit = Limit {
    key: "quorate.maxEphemeralBytes",
    bytes: |limits| limits.ephemeral_bytes,
    effect: "the sessions with the most cannot create more",
};
const SESSION_EPHEMERALS: Limit = Limit {
    key: "quorate.maxEphemeralBytesPerSession",
    bytes: |limits| limits.session_ephemeral_bytes,
    effect: "the session cannot create more",
};
const WATCHES: Limit = Limit {
    key: "quorate.maxWatchBytes",
    bytes: |limits| limits.watch_bytes,
    effect: "the client with the most watches is disconnected",
};
const SESSION_WATCHES: Limit = Limit {
    key: "quorate.maxWatchBytesPerSession",
    bytes: |limits| limits.session_watch_bytes,
    effect: "the session cannot set or restore all its watches",
};
const TREE_AND_WATCHES: Limit = Limit {
    key: "quorate.memoryBudget",
    bytes: |limits| limits.tree_and_watch_bytes,
    effect: "writes are refused or clients are disconnected",
};
const REPLY: Limit = Limit {
    key: "quorate.maxReplyBytes",
    bytes: |limits| limits.reply_bytes,
    effect: "such a request is refused",
};

/// A workload should have room to grow by a tenth.
const MARGIN_DIVISOR: usize = 10;
/// 4 TiB, at which every limit that depends on the budget has reached its maximum or any real need.
const BUDGET_MIB_MAX: u64 = 4 << 20;
