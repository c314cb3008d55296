//! The response to `qtop`: the sessions, addresses, identities and paths that use the most of a
//! member's resources, and how the reports of several members are combined.
//!
//! Readers must tolerate unknown and missing fields, because members may run different releases.

use serde::{Deserialize, Serialize};
use std::cmp::{Reverse, max_by_key};

/// The report of one member, or the sum of several reports.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TopUsageReport {
    /// The time over which the rates were measured.
    pub interval_ms: u64,
    /// Whether the first scan of the tree is still in progress. Until it ends, stored bytes are
    /// missing, and so are the watches and ephemeral znodes of paths.
    pub is_scanning: bool,
    /// By session id, in hexadecimal.
    pub sessions: Vec<TopUsageRow>,
    /// By the client's IP address.
    pub addresses: Vec<TopUsageRow>,
    /// By `scheme:name`. The name of a `digest` identity is the user's name without the hash.
    pub identities: Vec<TopUsageRow>,
    /// By subtree: a row includes all znodes below its path.
    pub paths: Vec<TopUsageRow>,
    /// By session and subtree, for writes only, including those that fail.
    pub writers: Vec<TopUsageRow>,
    /// The rate limits that operators have set.
    pub rate_limits: Vec<RateLimit>,
}

/// What one session, address, identity or subtree uses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TopUsageRow {
    /// The session, address, identity or path. Clients choose some of these: see
    /// [`escape_unprintable`].
    pub name: String,
    /// In [`TopUsageReport::writers`], the subtree in which the session writes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// The estimated effort per second, where a small read is 1. Each operation of a multi counts.
    #[serde(rename = "work_per_second")]
    pub work: u64,
    /// The bytes of paths and data that writes add per second, less those that they remove.
    #[serde(rename = "growth_bytes_per_second")]
    pub growth: i64,
    /// Requests per second, including pings.
    #[serde(rename = "requests_per_second")]
    pub requests: u64,
    /// Bytes per second, received and sent.
    #[serde(rename = "bytes_per_second")]
    pub bytes: u64,
    /// The number of watches.
    pub watches: u64,
    /// The number of ephemeral znodes.
    pub ephemerals: u64,
    /// The bytes of paths and data. For clients this counts only their ephemeral znodes, because
    /// other znodes have no owner.
    pub stored_bytes: u64,
    /// The address of a session's client, if it is connected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// In a sum of reports, the member that a session's client is connected to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
}

/// A limit on the request rate of an address or identity, on one member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RateLimit {
    /// An IP address, or `scheme:name`.
    pub client: String,
    /// The limit for the sum of the client's connections to the member.
    pub requests_per_second: u32,
    /// How many requests the limit has delayed.
    pub delayed: u64,
    /// In a sum of reports, the member that has the limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
}

/// A column by which rows can be ranked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TopSortColumn {
    /// [`TopUsageRow::work`].
    Work,
    /// [`TopUsageRow::growth`]. A row that shrinks counts as zero.
    Growth,
    /// [`TopUsageRow::requests`].
    Requests,
    /// [`TopUsageRow::bytes`].
    Bytes,
    /// [`TopUsageRow::watches`].
    Watches,
    /// [`TopUsageRow::ephemerals`].
    Ephemerals,
    /// [`TopUsageRow::stored_bytes`].
    Stored,
}

impl TopSortColumn {
    /// Every measure.
    pub const ALL: [TopSortColumn; 7] = [
        TopSortColumn::Work,
        TopSortColumn::Growth,
        TopSortColumn::Requests,
        TopSortColumn::Bytes,
        TopSortColumn::Watches,
        TopSortColumn::Ephemerals,
        TopSortColumn::Stored,
    ];

    /// The value of this measure in a row.
    #[must_use]
    pub fn value_in(self, row: &TopUsageRow) -> u64 {
        match self {
            TopSortColumn::Work => row.work,
            TopSortColumn::Growth => row.growth.try_into().unwrap_or(0),
            TopSortColumn::Requests => row.requests,
            TopSortColumn::Bytes => row.bytes,
            TopSortColumn::Watches => row.watches,
            TopSortColumn::Ephemerals => row.ephemerals,
            TopSortColumn::Stored => row.stored_bytes,
        }
    }

    /// The closest column that [`TopUsageReport::writers`] have.
    fn for_writers(self) -> TopSortColumn {
        match self {
            TopSortColumn::Work | TopSortColumn::Requests | TopSortColumn::Bytes => self,
            TopSortColumn::Watches => TopSortColumn::Work,
            TopSortColumn::Growth | TopSortColumn::Ephemerals | TopSortColumn::Stored => {
                TopSortColumn::Growth
            }
        }
    }
}

impl TopUsageReport {
    /// Adds the report of a member.
    pub fn add_member_report(&mut self, member: &str, mut report: TopUsageReport) {
        let here = || Some(member.to_owned());
        for row in report.tables().into_iter().flatten() {
            row.member = row.address.as_ref().and_then(|_| here());
        }
        self.interval_ms = self.interval_ms.max(report.interval_ms);
        self.is_scanning |= report.is_scanning;
        // Every member reports the znodes of all sessions and paths. For addresses and identities,
        // it reports only the znodes of its own clients.
        merge_rows(&mut self.sessions, report.sessions, TopUsageRow::merge_replica_row);
        merge_rows(&mut self.paths, report.paths, TopUsageRow::merge_replica_row);
        merge_rows(&mut self.writers, report.writers, TopUsageRow::merge_replica_row);
        merge_rows(&mut self.addresses, report.addresses, TopUsageRow::add);
        merge_rows(&mut self.identities, report.identities, TopUsageRow::add);
        let limits = report.rate_limits.into_iter();
        self.rate_limits.extend(limits.map(|limit| RateLimit { member: here(), ..limit }));
    }

    /// Sorts each table by a measure, highest first. Rows that are zero in it follow by size, and
    /// then by work.
    ///
    /// A client's stored bytes omit its persistent znodes. So that the client that fills the tree
    /// still comes first, they are ranked together with a minute of its growth.
    pub fn sort_by_column(&mut self, by: TopSortColumn) {
        let of_client = |row: &TopUsageRow| {
            let seconds = if by == TopSortColumn::Stored { 60 } else { 0 };
            let growth = TopSortColumn::Growth.value_in(row).saturating_mul(seconds);
            by.value_in(row).saturating_add(growth)
        };
        for rows in [&mut self.sessions, &mut self.addresses, &mut self.identities] {
            sort_rows(rows, of_client);
        }
        sort_rows(&mut self.paths, |row| by.value_in(row));
        sort_rows(&mut self.writers, |row| by.for_writers().value_in(row));
    }

    /// Omits each path for which one path below it explains nine tenths of a measure. Among the
    /// writers, that applies to the paths of each session.
    pub fn omit_ancestors(&mut self, by: TopSortColumn) {
        omit_ancestors(&mut self.paths, by, TopSortColumn::Stored);
        omit_ancestors(&mut self.writers, by.for_writers(), TopSortColumn::Work);
    }

    /// Keeps only the paths and writers at or below `top`.
    pub fn retain_subtree(&mut self, top: &str) {
        for rows in [&mut self.paths, &mut self.writers] {
            rows.retain(|row| row.subtree() == top || is_below(row.subtree(), top));
        }
    }

    /// The sessions, addresses, identities, paths and writers.
    pub fn tables(&mut self) -> [&mut Vec<TopUsageRow>; 5] {
        let TopUsageReport { sessions, addresses, identities, paths, writers, .. } = self;
        [sessions, addresses, identities, paths, writers]
    }
}

impl TopUsageRow {
    /// The path of a row of paths or writers.
    #[must_use]
    pub fn subtree(&self) -> &str {
        self.path.as_ref().unwrap_or(&self.name)
    }

    /// Adds all values of another row.
    pub fn add(&mut self, other: &TopUsageRow) {
        let ephemerals = self.ephemerals.saturating_add(other.ephemerals);
        let stored_bytes = self.stored_bytes.saturating_add(other.stored_bytes);
        let growth = self.growth.saturating_add(other.growth);
        self.merge_replica_row(other);
        (self.ephemerals, self.stored_bytes, self.growth) = (ephemerals, stored_bytes, growth);
    }

    /// Adds a row that counts the same znodes as this row.
    fn merge_replica_row(&mut self, other: &TopUsageRow) {
        self.growth = max_by_key(self.growth, other.growth, |growth| growth.unsigned_abs());
        self.work = self.work.saturating_add(other.work);
        self.requests = self.requests.saturating_add(other.requests);
        self.bytes = self.bytes.saturating_add(other.bytes);
        self.watches = self.watches.saturating_add(other.watches);
        self.ephemerals = self.ephemerals.max(other.ephemerals);
        self.stored_bytes = self.stored_bytes.max(other.stored_bytes);
        if other.address.is_some() {
            self.address.clone_from(&other.address);
            self.member.clone_from(&other.member);
        }
    }
}

/// Escapes control characters and invisible characters, so that a name cannot control a terminal or
/// forge a line. Escaping the result again changes nothing.
#[must_use]
pub fn escape_unprintable(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '\\' | '\'' | '"' => shown.push(character),
            _ => shown.extend(character.escape_debug()),
        }
    }
    shown
}

fn merge_rows(
    rows: &mut Vec<TopUsageRow>,
    others: Vec<TopUsageRow>,
    add: fn(&mut TopUsageRow, &TopUsageRow),
) {
    for other in others {
        match rows.iter_mut().find(|row| row.name == other.name && row.path == other.path) {
            Some(row) => add(row, &other),
            None => rows.push(other),
        }
    }
}

fn sort_rows(rows: &mut [TopUsageRow], value: impl Fn(&TopUsageRow) -> u64) {
    rows.sort_by_key(|row| {
        // Among equal rows, the deepest path is the most precise answer.
        let depth = || row.subtree().trim_end_matches('/').matches('/').count() as u64;
        Reverse((value(row), if value(row) > 0 { depth() } else { row.stored_bytes }, row.work))
    });
}

/// A row that is zero in `by` is compared in `otherwise`.
fn omit_ancestors(rows: &mut Vec<TopUsageRow>, by: TopSortColumn, otherwise: TopSortColumn) {
    let all = rows.clone();
    rows.retain(|row| {
        let by = if by.value_in(row) > 0 { by } else { otherwise };
        let most = by.value_in(row) - by.value_in(row) / 10;
        let mut comparable =
            all.iter().filter(|other| row.path.is_none() || other.name == row.name);
        !comparable
            .any(|other| by.value_in(other) >= most && is_below(other.subtree(), row.subtree()))
    });
}

fn is_below(path: &str, ancestor: &str) -> bool {
    let rest = path.strip_prefix(ancestor.trim_end_matches('/'));
    rest.is_some_and(|rest| rest.len() > 1 && rest.starts_with('/'))
}

#[cfg(test)]
mod tests {
    use super::{TopSortColumn, TopUsageReport, TopUsageRow, escape_unprintable};

    fn row(name: &str, requests: u64, ephemerals: u64) -> TopUsageRow {
        let (name, work, growth) = (name.to_owned(), requests, ephemerals.cast_signed());
        TopUsageRow { name, work, growth, requests, ephemerals, ..TopUsageRow::default() }
    }

    #[test]
    fn a_sum_counts_replicated_znodes_once() {
        let rows = || vec![row("a", 2, 5)];
        let report = TopUsageReport {
            sessions: rows(),
            addresses: rows(),
            paths: rows(),
            ..TopUsageReport::default()
        };
        let mut sum = TopUsageReport::default();
        sum.add_member_report("one", report.clone());
        sum.add_member_report("two", report);
        assert_eq!([sum.sessions, sum.paths], [[row("a", 4, 5)], [row("a", 4, 5)]]);
        assert_eq!(sum.addresses, [row("a", 4, 10)]);
    }

    #[test]
    fn a_path_is_omitted_if_a_path_below_it_explains_its_use() {
        let paths = [("/", 150), ("/a", 100), ("/a/b", 95), ("/ab", 50), ("/ab/c", 25)];
        let mut top = TopUsageReport {
            paths: paths.map(|(at, n)| row(at, n, 0)).into(),
            ..TopUsageReport::default()
        };
        top.omit_ancestors(TopSortColumn::Requests);
        top.sort_by_column(TopSortColumn::Requests);
        let names = Vec::from_iter(top.paths.iter().map(|row| row.name.as_str()));
        assert_eq!(names, ["/", "/a/b", "/ab", "/ab/c"]);
    }

    #[test]
    fn each_writer_is_shown_at_its_deepest_path() {
        let writer = |(session, path, work): (&str, &str, u64)| TopUsageRow {
            path: Some(path.to_owned()),
            ..row(session, work, 0)
        };
        let writers = [("1", "/a", 9), ("2", "/a", 50), ("2", "/a/b", 50), ("3", "/ab", 99)];
        let mut top =
            TopUsageReport { writers: writers.map(writer).into(), ..TopUsageReport::default() };
        top.retain_subtree("/a");
        top.omit_ancestors(TopSortColumn::Stored);
        top.sort_by_column(TopSortColumn::Stored);
        assert_eq!(top.writers, [writers[2], writers[0]].map(writer));
    }

    #[test]
    fn names_cannot_control_a_terminal() {
        let shown = escape_unprintable("\u{1b}[2J\n\u{9b}\u{202e}é\"\\");
        assert_eq!(shown, r#"\u{1b}[2J\n\u{9b}\u{202e}é"\"#);
        assert_eq!(escape_unprintable(&shown), shown);
    }
}
