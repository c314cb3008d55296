//! Keeps only the part of a four-letter word's reply that must be equal on all servers.

use super::names::SymbolicNames;
use std::collections::BTreeMap;

/// The words whose replies are compared, at least in part.
pub const COMPARED_WORDS: &[&str] = &[
    "ruok", "isro", "gtmk", "srst", "crst", "wchs", "wchc", "wchp", "dump", "srvr", "stat", "mntr",
    "conf", "cons", "dirs", "envi",
];

/// The reply to a four-letter word, without the parts that depend on times, directories and
/// versions.
#[must_use]
pub(super) fn comparable_reply(word: &str, reply: &str, names: &SymbolicNames) -> String {
    match word {
        "wchc" | "wchp" => sort_blocks(reply, names),
        // The number of connections is not compared, because ZooKeeper may count too many. If a
        // connection's last watch fires but the event is filtered out at delivery, ZooKeeper still
        // counts the connection as having watches.
        "wchs" => format!("{:?}", reply.split_once(" connections ").map(|(_, rest)| rest)),
        "dump" => {
            let start = reply.find("ephemeral nodes dump:").unwrap_or(0);
            let end = reply.find("Connections dump:").unwrap_or(reply.len());
            sort_blocks(reply.get(start..end).unwrap_or(reply), names)
        }
        "srvr" | "stat" => filter_lines(reply, names, &["Mode:", "Zxid:", "Node count:"]),
        "mntr" => filter_lines(reply, names, COMPARED_METRICS),
        "conf" => {
            filter_lines(reply, names, &["tickTime=", "minSession", "maxSession", "serverId="])
        }
        "cons" | "dirs" | "envi" => format!("answered: {}", !reply.is_empty()),
        _ => format!("{reply:?}"),
    }
}

/// The metrics that are compared. The approximate data size is excluded, because the reference's
/// value becomes wrong when the length of the usage string in a quota node changes.
const COMPARED_METRICS: &[&str] = &[
    "zk_znode_count\t",
    "zk_watch_count\t",
    "zk_ephemerals_count\t",
    "zk_global_sessions\t",
    "zk_local_sessions\t",
    "zk_server_state\t",
];

fn filter_lines(reply: &str, names: &SymbolicNames, wanted: &[&str]) -> String {
    let mut kept: Vec<String> = reply
        .lines()
        .filter(|line| wanted.iter().any(|start| line.starts_with(start)))
        .map(|line| match line.strip_prefix("Zxid: 0x") {
            Some(digits) => {
                format!(
                    "Zxid: {}",
                    names.format_zxid(i64::from_str_radix(digits, 16).unwrap_or(-2))
                )
            }
            None => line.to_owned(),
        })
        .collect();
    kept.sort();
    format!("{kept:?}")
}

/// Sorts a reply that consists of headings with indented lines, since servers send both the
/// headings and the lines in any order. Replaces session ids with names.
fn sort_blocks(reply: &str, names: &SymbolicNames) -> String {
    let named = |text: &str| match text.strip_prefix("0x").map(|t| t.trim_end_matches(':')) {
        Some(digits) => match u64::from_str_radix(digits, 16) {
            Ok(id) => names.session_name(id as i64),
            Err(_) => text.to_owned(),
        },
        // The reference keeps a watch on a null path; our server treats null as an empty path.
        None if text == "null" => String::new(),
        None => text.to_owned(),
    };
    let mut blocks: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let mut current = String::new();
    for line in reply.lines() {
        match line.strip_prefix('\t') {
            Some(item) => blocks.entry(current.clone()).or_default().push(named(item)),
            None => {
                current = named(line);
                blocks.entry(current.clone()).or_default();
            }
        }
    }
    for items in blocks.values_mut() {
        items.sort();
        items.dedup();
    }
    // Drop headings without items. If a session's last watch fires but the event is filtered out at
    // delivery, ZooKeeper still lists the session.
    blocks.retain(|heading, items| heading.is_empty() || !items.is_empty());
    format!("{blocks:?}")
}

#[cfg(test)]
mod tests {
    use super::comparable_reply;
    use crate::play::names::SymbolicNames;

    #[test]
    fn blocks_are_sorted_and_sessions_named() {
        let mut names = SymbolicNames::default();
        names.name_opened_session(0x10);
        let reply = "0x10\n\t/b\n\t/a\n\n";
        assert_eq!(comparable_reply("wchc", reply, &names), r#"{"": [], "S0": ["/a", "/b"]}"#);
        let reply = "/a\n\t0x10\n\n";
        assert_eq!(comparable_reply("wchp", reply, &names), r#"{"": [], "/a": ["S0"]}"#);
    }

    #[test]
    fn positions_in_words_are_relative() {
        let mut names = SymbolicNames::default();
        names.set_base_zxid(0x10);
        let reply = "Latency min/avg/max: 1/2/3\nZxid: 0x12\nMode: standalone\nNode count: 5\n";
        let expected = r#"["Mode: standalone", "Node count: 5", "Zxid: +2"]"#;
        assert_eq!(comparable_reply("srvr", reply, &names), expected);
    }
}
