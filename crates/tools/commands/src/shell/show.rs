//! Formats values as zkCli prints them.

use crate::shell::command::ParsedLine;
use base::WallTime;
use quorate_client::{Acl, Stat, perms};
use std::fmt::Write as _;
use std::io::Write as _;

/// Prints a result to stdout. A closed stdout is not an error.
pub(crate) fn print_result(text: &str) {
    let mut out = std::io::stdout().lock();
    let _ = writeln!(out, "{text}").and_then(|()| out.flush());
}

/// Prints an error or a notice to stderr.
pub(crate) fn print_notice(text: &str) {
    let _ = writeln!(std::io::stderr().lock(), "{text}");
}

/// Prints a stat if the line has the flag `-s`.
pub(crate) fn print_stat_if_requested(parsed: &ParsedLine, of_node: &Stat) {
    if parsed.has_flag("s") {
        print_result(&format_stat(of_node));
    }
}

/// Formats a stat, one field per line.
pub(crate) fn format_stat(stat: &Stat) -> String {
    let date = |ms| member_status::java_date(WallTime(ms));
    format!(
        "cZxid = {:#x}\nctime = {}\nmZxid = {:#x}\nmtime = {}\npZxid = {:#x}\ncversion = {}\n\
         dataVersion = {}\naclVersion = {}\nephemeralOwner = {:#x}\ndataLength = {}\n\
         numChildren = {}",
        stat.czxid,
        date(stat.ctime),
        stat.mzxid,
        date(stat.mtime),
        stat.pzxid,
        stat.cversion,
        stat.version,
        stat.aversion,
        stat.ephemeral_owner,
        stat.data_length,
        stat.num_children
    )
}

/// Formats an ACL, with two lines per entry.
pub(crate) fn format_acl(list: &[Acl]) -> String {
    let entries: Vec<String> = list
        .iter()
        .map(|acl| format!("'{},'{}\n: {}", acl.id.scheme, acl.id.id, perms::letters(acl.perms)))
        .collect();
    entries.join("\n")
}

/// Formats names as a sorted list in brackets.
pub(crate) fn format_sorted_list(mut names: Vec<String>) -> String {
    names.sort();
    format!("[{}]", names.join(", "))
}

/// Parses `scheme:id:perms,...`. An id may contain colons.
///
/// # Errors
/// A description of the invalid entry.
pub(crate) fn parse_acl(text: &str) -> Result<Vec<Acl>, String> {
    text.split(',').map(znode_acls::parse_entry).collect()
}

/// Formats data as a hex dump, with offsets, hexadecimal bytes and text.
pub(crate) fn hexdump(data: &[u8]) -> String {
    let mut out = String::new();
    let edge = "+--------+-------------------------------------------------+----------------+";
    out.push_str("         +-------------------------------------------------+\n");
    out.push_str("         |  0  1  2  3  4  5  6  7  8  9  a  b  c  d  e  f |\n");
    let _ = writeln!(out, "{edge}");
    for (row, bytes) in data.chunks(16).enumerate() {
        let hex: String = bytes.iter().map(|byte| format!(" {byte:02x}")).collect();
        let text: String = bytes
            .iter()
            .map(|b| if (0x20..0x7f).contains(b) { char::from(*b) } else { '.' })
            .collect();
        let _ = writeln!(out, "|{:08x}|{hex:<49}|{text:<16}|", row * 16);
    }
    out.push_str(edge);
    out
}

#[cfg(test)]
mod tests {
    use super::{format_acl, format_sorted_list, hexdump, parse_acl};

    #[test]
    fn acls_are_parsed_and_formatted() {
        let parsed = parse_acl("world:anyone:ar,ip:127.0.0.1:r,digest:u:h=:cdrwa").unwrap();
        assert_eq!(
            format_acl(&parsed),
            "'world,'anyone\n: ra\n'ip,'127.0.0.1\n: r\n'digest,'u:h=\n: cdrwa"
        );
        assert_eq!(parsed[2].id.id, "u:h=");
        for bad in ["", "world:r", "world:anyone:x"] {
            assert!(parse_acl(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn names_are_sorted() {
        assert_eq!(format_sorted_list(vec!["b".to_owned(), "a".to_owned()]), "[a, b]");
        assert_eq!(format_sorted_list(Vec::new()), "[]");
    }

    #[test]
    fn a_hexdump_has_a_row_for_every_sixteen_bytes() {
        let dump = hexdump(b"hello\x00world, and on");
        assert!(dump.contains(
            "|00000000| 68 65 6c 6c 6f 00 77 6f 72 6c 64 2c 20 61 6e 64 |hello.world, and|"
        ));
        assert!(dump.contains(
            "|00000010| 20 6f 6e                                        | on             |"
        ));
    }
}
