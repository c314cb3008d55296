//! Formats the state of an ensemble for a terminal. Text from servers is escaped.

use ensemble_status::{EnsembleStatus, LinkState, MemberLink, MemberState, Role};
use member_status::escape_unprintable;
use std::io::Write;
use tabwriter::TabWriter;

pub(super) fn format_status(status: &EnsembleStatus) -> String {
    let mut text = format!("{}\n", status.summary);
    if !status.voters.is_empty() {
        let voters = Vec::from_iter(status.voters.iter().map(ToString::to_string));
        text += &format!("Voters: {}\n", voters.join(", "));
    }
    let titles = ["ID", "ADDRESS", "STATE", "IN SYNC", "VERSION", "ENGINE", "ZXID", "CAN STOP"];
    text += &format_table(&titles, status.members.iter().map(member_row).collect());
    if !status.links.is_empty() {
        text += &format_table(&["LINK", "STATE", ""], status.links.iter().map(link_row).collect());
    }
    let in_table = Vec::from_iter(status.links.iter().map(MemberLink::describe));
    let notes = status.problems.iter().filter(|it| !in_table.contains(it));
    let notes = Vec::from_iter(notes.chain(&status.hints).map(|note| escape_unprintable(note)));
    if !notes.is_empty() {
        text += &format!("\n{}\n", notes.join("\n"));
    }
    text
}

fn member_row(member: &MemberState) -> Vec<String> {
    let known = |value: &Option<String>| value.clone().unwrap_or_else(|| "-".to_owned());
    let word = |value: bool| if value { "yes" } else { "no" };
    let is_voter = !matches!(member.state, Role::Observer | Role::Standalone);
    vec![
        known(&member.id.map(|id| id.to_string())),
        known(&member.address),
        member.state.name().replace('_', " "),
        if is_voter { member.in_sync.map_or("unknown", word) } else { "-" }.to_owned(),
        known(&member.version),
        known(&member.engine),
        known(&member.zxid),
        member.can_stop.map_or("unknown", word).to_owned(),
    ]
}

fn link_row(MemberLink { between: [a, b], state, detail }: &MemberLink) -> Vec<String> {
    let state = match state {
        LinkState::Up => "up",
        LinkState::Down => "down",
        LinkState::Unknown => "unknown",
    };
    vec![format!("{a}-{b}"), state.to_owned(), detail.clone().unwrap_or_default()]
}

/// An empty line, and then the rows in aligned columns.
fn format_table(titles: &[&str], rows: Vec<Vec<String>>) -> String {
    let mut lines = vec![titles.join("\t")];
    for row in rows {
        lines.push(Vec::from_iter(row.iter().map(|cell| escape_unprintable(cell))).join("\t"));
    }
    let mut table = TabWriter::new(Vec::new());
    writeln!(table, "{}", lines.join("\n")).expect("memory never fails");
    let table = table.into_inner().expect("memory never fails");
    let table = String::from_utf8_lossy(&table);
    // An empty last cell leaves padding at the end of its line.
    format!("\n{}\n", Vec::from_iter(table.lines().map(str::trim_end)).join("\n"))
}

#[cfg(test)]
mod tests {
    use super::format_table;

    #[test]
    fn columns_are_aligned_by_their_width_on_the_screen() {
        let rows = [["äöü", "up", ""], ["日本", "a\tb", "why"]];
        let rows = rows.map(|row| row.map(str::to_owned).to_vec()).to_vec();
        let table = format_table(&["ID", "STATE", ""], rows);
        assert_eq!(table, "\nID    STATE\näöü   up\n日本  a\\tb   why\n");
    }
}
