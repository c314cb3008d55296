//! Reads and checks the server lines that the operator wants.

use super::GROUPS;
use crate::ensemble::targets::CliResult;
use server::member_change::has_wildcard;
use wire::quorum::{Membership, MembershipRules};

/// `words` are the command's arguments: the lines themselves, or the name of one file.
pub(super) fn read_wanted(words: &[String]) -> CliResult<Membership> {
    let text = match words {
        [file] if !file.contains('=') => lines_in_file(file)?,
        _ => lines_in_arguments(words)?,
    };
    let rules = MembershipRules { multi_address: true, standalone: false };
    let wanted = Membership::parse(&text, &rules)?;
    if wanted.has_groups() {
        return Err(GROUPS.into());
    }
    if wanted.servers().len() != text.lines().count() {
        return Err("an id has several lines".into());
    }
    if let Some(server) = wanted.servers().find(|server| has_wildcard(server)) {
        let id = server.id();
        return Err(format!("server.{id}: give the host at which the others reach it").into());
    }
    if let Some(text) = shared_address(&wanted, &wanted) {
        return Err(text.into());
    }
    Ok(wanted)
}

/// The file may be a whole `zoo.cfg`. Its groups and weights are kept, so that they are refused and
/// not ignored.
fn lines_in_file(file: &str) -> CliResult<String> {
    let text = text_files::read(file.as_ref()).map_err(|error| format!("{file}: {error}"))?;
    let mut lines = Vec::new();
    for line in text.lines().map(str::trim) {
        if ["server.", "group.", "weight."].iter().any(|key| line.starts_with(key)) {
            lines.push(line);
        }
    }
    Ok(lines.join("\n"))
}

/// One argument may hold several lines, as `ZOO_SERVERS` does.
fn lines_in_arguments(words: &[String]) -> CliResult<String> {
    let mut lines = Vec::new();
    for line in words.iter().flat_map(|word| word.split([',', ' ', '\n'])) {
        if line.is_empty() {
            continue;
        }
        if !line.starts_with("server.") || !line.contains('=') {
            return Err(format!("{line}: expected server.N=HOST:PORT:PORT").into());
        }
        lines.push(line);
    }
    Ok(lines.join("\n"))
}

/// Describes a quorum address that two different ids have.
pub(super) fn shared_address(one: &Membership, other: &Membership) -> Option<String> {
    for a in one.servers() {
        for b in other.servers() {
            if a.id() != b.id() && a.has_same_quorum_addresses(b) {
                return Some(format!(
                    "the servers {} and {} have the same address",
                    a.id(),
                    b.id()
                ));
            }
        }
    }
    None
}
