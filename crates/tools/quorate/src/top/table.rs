//! Formats reports for a terminal. Names are the last column, so that a long name shifts nothing.

use super::view::MemberReport;
use member_status::{RateLimit, TopUsageReport, TopUsageRow, escape_unprintable};

pub(super) fn format_screen(reports: &[MemberReport], top: &TopUsageReport) -> String {
    let reporting = reports.iter().filter(|(_, report)| report.is_ok()).count();
    let mut text = format!("{reporting} of {} members report\n", reports.len());
    text += &format_failures(reports);
    if top.is_scanning {
        text += "The tree is still being scanned, so stored bytes and paths are incomplete.\n";
    }
    // Writers have only the rates.
    let tables = [
        ("SESSION", &top.sessions, TITLES.len()),
        ("ADDRESS", &top.addresses, TITLES.len()),
        ("IDENTITY", &top.identities, TITLES.len()),
        ("PATH (with all znodes below it)", &top.paths, TITLES.len()),
        ("WRITER", &top.writers, RATES),
    ];
    for (title, rows, columns) in tables.into_iter().filter(|(_, rows, _)| !rows.is_empty()) {
        text += "\n";
        text += &format_row(&TITLES[..columns], title);
        text.extend(rows.iter().map(|row| format_usage_row(row, columns)));
    }
    if !top.rate_limits.is_empty() {
        text += "\n";
        text += &format_rate_limits(&top.rate_limits);
    }
    text
}

/// One line for each member without a report.
pub(super) fn format_failures(reports: &[MemberReport]) -> String {
    let failure = |(member, report): &MemberReport| {
        Some(format!("{member}: {}\n", escape_unprintable(report.as_ref().err()?)))
    };
    reports.iter().filter_map(failure).collect()
}

pub(super) fn format_rate_limits(limits: &[RateLimit]) -> String {
    let row = |limit: &RateLimit| {
        let name = format!("{} on {}", limit.client, limit.member.as_deref().unwrap_or_default());
        format_row(&[&limit.requests_per_second.to_string(), &limit.delayed.to_string()], &name)
    };
    format_row(&["LIMIT/S", "DELAYED"], "CLIENT") + &String::from_iter(limits.iter().map(row))
}

fn format_usage_row(row: &TopUsageRow, columns: usize) -> String {
    let mut name = match (&row.address, &row.member) {
        (Some(address), Some(member)) => format!("{} from {address} on {member}", row.name),
        (None, _) | (_, None) => row.name.clone(),
    };
    if let Some(path) = &row.path {
        name = format!("{path} by {name}");
    }
    let sign = if row.growth < 0 { "-" } else { "" };
    let numbers = [
        row.work.to_string(),
        format!("{sign}{}", format_size(row.growth.unsigned_abs())),
        row.requests.to_string(),
        format_size(row.bytes),
        row.watches.to_string(),
        row.ephemerals.to_string(),
        format_size(row.stored_bytes),
    ];
    format_row(&numbers.each_ref().map(String::as_str)[..columns], &name)
}

fn format_row(numbers: &[&str], name: &str) -> String {
    let numbers = Vec::from_iter(numbers.iter().map(|number| format!("{number:>10}")));
    format!("{}  {}\n", numbers.join(" "), escape_unprintable(name))
}

/// Rounds down, so that a limit never appears higher than it is. The crate `bytesize` rounds to the
/// nearest tenth, and would change the sizes that the manual shows.
pub(crate) fn format_size(bytes: u64) -> String {
    let power = (bytes.max(1).ilog2() / 10).min(3);
    let tenths = (u128::from(bytes) * 10) >> (10 * power);
    match ["B", "KiB", "MiB", "GiB"][power as usize] {
        "B" => format!("{bytes} B"),
        unit => format!("{}.{} {unit}", tenths / 10, tenths % 10),
    }
}

const TITLES: [&str; 7] =
    ["WORK/S", "GROWTH/S", "REQUESTS/S", "BYTES/S", "WATCHES", "EPHEMERALS", "STORED"];
/// The number of leading columns that are rates.
const RATES: usize = 4;

#[cfg(test)]
mod tests {
    use super::format_screen;
    use expect_test::expect;
    use member_status::{TopUsageReport, TopUsageRow};

    #[test]
    fn a_screen_names_failed_members_and_escapes_names() {
        let row =
            TopUsageRow { name: "/a\x1b[2J".to_owned(), bytes: 1_536, ..TopUsageRow::default() };
        let (name, path) = ("0x1".to_owned(), Some(row.name.clone()));
        let writers = vec![TopUsageRow { name, path, work: 8, growth: -2_048, ..row.clone() }];
        let top = TopUsageReport { paths: vec![row], writers, ..TopUsageReport::default() };
        let reports = [("a".to_owned(), Ok(top.clone())), ("b".to_owned(), Err("down".to_owned()))];
        expect![[r"
            1 of 2 members report
            b: down

                WORK/S   GROWTH/S REQUESTS/S    BYTES/S    WATCHES EPHEMERALS     STORED  PATH (with all znodes below it)
                     0        0 B          0    1.5 KiB          0          0        0 B  /a\u{1b}[2J

                WORK/S   GROWTH/S REQUESTS/S    BYTES/S  WRITER
                     8   -2.0 KiB          0    1.5 KiB  /a\u{1b}[2J by 0x1
        "]]
        .assert_eq(&format_screen(&reports, &top));
    }
}
