//! Shows the clients and paths that use the ensemble most, from each member's `qtop`.
//!
//! As in the view of sessions, a path is shown only if the user may read its parent.

use crate::access::Caller;
use crate::api::top::{RateLimit, TopUsage, TopUsageRequest, UsageColumn, UsageRow};
use crate::failure::Result;
use crate::sessions::{parent, readable_parents, strip_chroot};
use member_status::{TopSortColumn, TopUsageReport, TopUsageRow};

pub(crate) async fn top_usage(
    caller: &Caller<'_>,
    TopUsageRequest { by }: TopUsageRequest,
) -> Result<TopUsage> {
    let (mut top, mut problems, mut hints) = (TopUsageReport::default(), Vec::new(), Vec::new());
    for (member, report) in caller.servers()?.fetch_top_from_all().await {
        match report {
            Ok(report) => top.add_member_report(&member, report),
            Err(reason) => problems.push(format!("{member}: {reason}")),
        }
    }
    top.omit_ancestors(by.into());
    top.sort_by_column(by.into());
    for rows in [&mut top.paths, &mut top.writers] {
        rows.retain(|row| strip_chroot(caller, row.subtree()).is_some());
    }
    top.tables().into_iter().for_each(|rows| rows.truncate(TOP_ROWS));
    if top.is_scanning {
        hints.push("The tree is still being scanned, so some values are missing.".to_owned());
    }
    let rows = readable_rows(caller, [top.paths, top.writers].concat(), &mut hints).await;
    let (paths, writers) = rows.into_iter().partition(|row| row.path.is_none());
    let [sessions, addresses, identities, paths, writers] =
        [top.sessions, top.addresses, top.identities, paths, writers]
            .map(|rows| rows.into_iter().map(UsageRow::from).collect());
    let limit = |limit: member_status::RateLimit| RateLimit {
        client: limit.client,
        server: limit.member,
        requests_per_second: limit.requests_per_second,
        delayed: limit.delayed,
    };
    let rate_limits = top.rate_limits.into_iter().map(limit).collect();
    Ok(TopUsage { sessions, addresses, identities, paths, writers, rate_limits, problems, hints })
}

/// The rows whose paths the user may see, relative to the chroot.
async fn readable_rows(
    caller: &Caller<'_>,
    rows: Vec<TopUsageRow>,
    hints: &mut Vec<String>,
) -> Vec<TopUsageRow> {
    if rows.is_empty() {
        return rows;
    }
    let paths = Vec::from_iter(rows.iter().map(TopUsageRow::subtree));
    let parents = match readable_parents(caller, &paths).await {
        Ok(parents) => parents,
        Err(failure) => {
            hints.push(format!("Paths are hidden: {}", failure.message));
            return Vec::new();
        }
    };
    let shown = Vec::from_iter(rows.iter().filter_map(|row| {
        let path = strip_chroot(caller, row.subtree()).filter(|it| parents.contains(parent(it)))?;
        let mut row = row.clone();
        *row.path.as_mut().unwrap_or(&mut row.name) = path;
        Some(row)
    }));
    if shown.len() < rows.len() {
        hints.push("Some paths are hidden, because you cannot read their parents.".to_owned());
    }
    shown
}

impl From<UsageColumn> for TopSortColumn {
    fn from(column: UsageColumn) -> TopSortColumn {
        match column {
            UsageColumn::Work => TopSortColumn::Work,
            UsageColumn::Growth => TopSortColumn::Growth,
            UsageColumn::Requests => TopSortColumn::Requests,
            UsageColumn::Bytes => TopSortColumn::Bytes,
            UsageColumn::Watches => TopSortColumn::Watches,
            UsageColumn::Ephemerals => TopSortColumn::Ephemerals,
            UsageColumn::Stored => TopSortColumn::Stored,
        }
    }
}

impl From<TopUsageRow> for UsageRow {
    fn from(row: TopUsageRow) -> UsageRow {
        UsageRow {
            name: row.name,
            path: row.path,
            client: row.address,
            server: row.member,
            work: row.work,
            growth: row.growth,
            requests: row.requests,
            bytes: row.bytes,
            watches: row.watches,
            ephemerals: row.ephemerals,
            stored: row.stored_bytes,
        }
    }
}

const TOP_ROWS: usize = 10;
