//! Formats the state of an ensemble for a terminal. Text from servers is escaped.

use ensemble_status::{EnsembleStatus, LinkState, MemberLink, MemberState, Role};
use member_status::escape_unprintable;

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
fn format_table(titles: &[&str], mut rows: Vec<Vec<String>>) -> String {
    rows.iter_mut().flatten().for_each(|cell| *cell = escape_unprintable(cell));
    rows.insert(0, titles.iter().map(ToString::to_string).collect());
    let width = |column: usize| rows.iter().map(|row| row[column].len()).max().unwrap_or(0);
    let line = |row: &Vec<String>| {
        let cells = row.iter().enumerate().map(|(at, cell)| format!("{cell:0$}  ", width(at)));
        format!("\n{}", String::from_iter(cells).trim_end())
    };
    String::from_iter(rows.iter().map(line)) + "\n"
}
