//! Converts any string to a znode name and back.
//!
//! ZooKeeper rejects some characters and names. These are percent-encoded as in a URL, with `%` and
//! two hex digits per byte. So are the few characters that have a special meaning in this layout.
//! Most names are unchanged.

use crate::contract::percent_decode;
use percent_encoding::percent_encode_byte;

/// The znode name for a string. The string may be empty.
pub(crate) fn escape(text: &str) -> String {
    if text.is_empty() {
        return EMPTY_NAME.to_owned();
    }
    let is_reserved = matches!(text, "." | "..");
    let mut name = String::with_capacity(text.len());
    for character in text.chars() {
        if is_plain(character) && !is_reserved {
            name.push(character);
            continue;
        }
        for byte in character.encode_utf8(&mut [0; 4]).bytes() {
            name.push_str(percent_encode_byte(byte));
        }
    }
    name
}

/// The string that a znode name encodes. `None` if [`escape`] never produces this name, which means
/// that another program created the znode.
pub(crate) fn unescape(name: &str) -> Option<String> {
    if name == EMPTY_NAME {
        return Some(String::new());
    }
    let text = percent_decode(name, false)?.into_owned();
    (escape(&text) == name).then_some(text)
}

/// Whether a character needs no escape: ZooKeeper accepts it in names, and it has no special
/// meaning here.
fn is_plain(character: char) -> bool {
    let is_taken = matches!(character, ' '..='~' | '\u{a0}'..='\u{d7ff}');
    is_taken && !matches!(character, '%' | '/' | DIRECTORY_SUFFIX)
}

/// The suffix of directory names. It lets a key and a directory have the same name.
pub(crate) const DIRECTORY_SUFFIX: char = '+';
/// The encoding of the empty string, since a znode name cannot be empty.
const EMPTY_NAME: &str = "%";

#[cfg(test)]
mod tests {
    use super::{escape, unescape};
    use proptest::prelude::*;

    #[test]
    fn usual_names_stay_and_others_are_valid() {
        for (text, name) in [
            ("db-1.url", "db-1.url"),
            ("größe", "größe"),
            ("", "%"),
            (".", "%2E"),
            ("..", "%2E%2E"),
            ("a+b%c", "a%2Bb%25c"),
            ("\0\u{7f}\u{85}", "%00%7F%C2%85"),
            ("🦀", "%F0%9F%A6%80"),
        ] {
            assert_eq!(escape(text), name);
            assert_eq!(unescape(name).as_deref(), Some(text));
        }
    }

    #[test]
    fn a_foreign_znode_name_is_not_decoded() {
        for name in ["%41", "%2f", "%zz", "%4", "a+", ".", "%FF"] {
            assert_eq!(unescape(name), None, "{name}");
        }
    }

    proptest! {
        #[test]
        fn every_string_round_trips_through_a_name_without_slashes(text in any::<String>()) {
            let name = escape(&text);
            prop_assert!(!name.is_empty() && !name.contains(['/', '\0', '+']));
            prop_assert_eq!(unescape(&name), Some(text));
        }
    }
}
