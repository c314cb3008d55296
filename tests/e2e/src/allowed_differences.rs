//! The differences between servers that a comparison accepts, each with its reason.
//!
//! A rule rewrites transcript lines so that the two servers' versions of a line become equal. A
//! rule applies only to the pairs of servers that it names, and only where two transcripts differ.
//! Everything else is compared unchanged.

use crate::servers::ServerKind;

/// A rule that accepts one difference.
#[derive(Debug)]
pub struct AllowedDifference {
    /// How the servers differ, and why the difference is acceptable.
    pub reason: &'static str,
    /// Whether the rule applies to this pair of servers.
    applies: fn(&ServerKind, &ServerKind) -> bool,
    /// Removes the difference from a line of a transcript.
    rewrite: fn(&str) -> String,
}

/// Every accepted difference. A comparison fails on all others.
pub const ALLOWED_DIFFERENCES: &[AllowedDifference] = &[
    AllowedDifference {
        reason: "servers before 3.9 send zxid -1 in every event, later ones the transaction's",
        applies: is_38_vs_newer,
        rewrite: |line| without_field(line, "event ", "zxid="),
    },
    AllowedDifference {
        reason: "servers before 3.9 answer a multi that they cannot read with an end mark and the \
                 last applied zxid, later ones with a header and the zxid of the error",
        applies: is_38_vs_newer,
        rewrite: |line| match line.split_once(" multi ") {
            Some((client, answer)) if answer.contains(" err=-5") => format!("{client} multi -5"),
            Some(_) | None => line.to_owned(),
        },
    },
    AllowedDifference {
        reason: "Java writes a character beyond the first plane as two surrogates of three bytes, \
                 which are not UTF-8; Quorate writes UTF-8",
        applies: is_quorate_vs_zookeeper,
        rewrite: replace_non_bmp,
    },
    AllowedDifference {
        reason: "the reference expands `auth` in the order of a hash table, Quorate in the order in \
                 which the identities were added; what the list permits is the same",
        applies: is_quorate_vs_zookeeper,
        rewrite: with_sorted_acl,
    },
];

fn is_quorate_vs_zookeeper(left: &ServerKind, right: &ServerKind) -> bool {
    left.is_ours() != right.is_ours()
}

/// Sorts the entries of an ACL in a line by their text.
fn with_sorted_acl(line: &str) -> String {
    const START: &str = "acl[";
    let Some((before, rest)) = line.split_once(START) else { return line.to_owned() };
    let Some((list, after)) = rest.split_once("\"]") else { return line.to_owned() };
    let mut entries: Vec<&str> = list.trim_start_matches('"').split("\", \"").collect();
    entries.sort_unstable();
    format!("{before}{START}{}\"]{after}", entries.join("\", \""))
}

/// Replaces each character outside the Basic Multilingual Plane with two replacement characters.
/// Java represents such a character as two surrogates, and each of them decodes to a replacement
/// character.
fn replace_non_bmp(line: &str) -> String {
    let mut text = String::with_capacity(line.len());
    for c in line.chars() {
        if u32::from(c) > 0xffff {
            text.extend([char::REPLACEMENT_CHARACTER; 2]);
        } else {
            text.push(c);
        }
    }
    text
}

fn is_38_vs_newer(left: &ServerKind, right: &ServerKind) -> bool {
    (*left == ServerKind::Reference38) != (*right == ServerKind::Reference38)
}

/// The rules that apply to a pair of servers.
pub fn applicable_rules(left: &ServerKind, right: &ServerKind) -> Vec<&'static AllowedDifference> {
    ALLOWED_DIFFERENCES.iter().filter(|rule| (rule.applies)(left, right)).collect()
}

/// Whether two lines are equal, or differ only in ways that the rules accept.
#[must_use]
pub fn lines_match(left: &str, right: &str, rules: &[&AllowedDifference]) -> bool {
    if left == right {
        return true;
    }
    let (mut left, mut right) = (left.to_owned(), right.to_owned());
    for rule in rules {
        left = (rule.rewrite)(&left);
        right = (rule.rewrite)(&right);
    }
    left == right
}

/// Removes the word that begins with `field` from lines that contain `marker`.
fn without_field(line: &str, marker: &str, field: &str) -> String {
    if !line.contains(marker) {
        return line.to_owned();
    }
    line.split(' ').filter(|word| !word.starts_with(field)).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::{applicable_rules, lines_match};
    use crate::servers::ServerKind;

    #[test]
    fn events_of_old_servers_have_no_position() {
        let (old, new) = ("0: event NodeCreated /a zxid=-1", "0: event NodeCreated /a zxid=+4");
        assert!(lines_match(
            old,
            new,
            &applicable_rules(&ServerKind::Reference38, &ServerKind::QUORATE)
        ));
        assert!(!lines_match(
            old,
            new,
            &applicable_rules(&ServerKind::Reference39, &ServerKind::QUORATE)
        ));
        assert!(!lines_match(
            "0: at +3",
            "0: at +4",
            &applicable_rules(&ServerKind::Reference38, &ServerKind::QUORATE)
        ));
    }
}
