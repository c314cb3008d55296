//! Writes and removes entries of properties files, leaving the rest of the file unchanged.

use crate::encoding::decode;
use crate::entries::{entries, physical_lines};
use crate::escapes::{escape_into, unescape};
use crate::{is_blank, trim};

/// Formats one entry as a line without a terminator. The line parses back to `key` and `value`.
#[must_use]
pub fn write_entry(key: &str, value: &str) -> String {
    let mut line = String::with_capacity(key.len() + value.len() + 1);
    key.chars().for_each(|c| escape_into(&mut line, c, true));
    line.push('=');
    let mut leading = true;
    for c in value.chars() {
        leading &= is_blank(c);
        escape_into(&mut line, c, leading);
    }
    line
}

/// Returns the file without the entries whose keys match `goes`. All other bytes are preserved.
/// Does not support UTF-16 files.
#[must_use]
pub fn without_entries(bytes: &[u8], goes: impl Fn(&str) -> bool) -> Vec<u8> {
    let Ok(decoded) = decode(bytes) else { return bytes.to_vec() };
    let text = decoded.as_str();
    let mut gone = vec![false; physical_lines(text).count() + 1];
    for entry in entries(text) {
        if unescape(entry.split().0).is_ok_and(|key| goes(trim(&key))) {
            let first = entry.line as usize;
            gone[first..first + entry.lines()].fill(true);
        }
    }
    let mut kept = Vec::with_capacity(bytes.len());
    let mut rest = bytes;
    for gone in gone.into_iter().skip(1) {
        let ends = rest.iter().position(|byte| matches!(byte, b'\n' | b'\r'));
        let width = usize::from(ends.is_some_and(|end| rest[end..].starts_with(b"\r\n")));
        let (line, others) = rest.split_at(ends.map_or(rest.len(), |end| end + 1 + width));
        if !gone {
            kept.extend_from_slice(line);
        }
        rest = others;
    }
    kept
}

/// Terminates the last line, so that an appended line is a separate entry. If the last line ends in
/// a backslash, adds a blank line to end the continuation.
pub fn end_last_line(text: &mut Vec<u8>) {
    // If the text ends in a CR, the added LF combines with it into a single line terminator, so no
    // blank line is added.
    if !matches!(text.last(), None | Some(b'\n')) {
        text.push(b'\n');
    }
    let line = text.trim_suffix(b"\n");
    let line = line.trim_suffix(b"\r");
    let backslashes = line.iter().rev().take_while(|byte| **byte == b'\\').count();
    if backslashes % 2 == 1 {
        text.push(b'\n');
    }
}

#[cfg(test)]
mod tests {
    use super::{end_last_line, without_entries, write_entry};
    use crate::{entries, unescape};
    use proptest::prelude::*;

    fn read(text: &str) -> Vec<(String, String)> {
        let entry = |(key, value): (&str, &str)| (unescape(key).unwrap(), unescape(value).unwrap());
        entries(text).map(|line| entry(line.split())).collect()
    }

    #[test]
    fn removing_an_entry_removes_only_its_lines() {
        let file = b"# a\r\na=1\\\r\n  b=2\r\\u0061=3\r\nb = 4\n";
        assert_eq!(without_entries(file, |key| key == "a"), b"# a\r\nb = 4\n");
        assert_eq!(without_entries(file, |_| false), file);
    }

    proptest! {
        #[test]
        fn a_written_entry_reads_back(key in ".{1,20}", value in any::<String>()) {
            let text = format!("# before\n{}\nlast=1", write_entry(&key, &value));
            let last = ("last".to_owned(), "1".to_owned());
            prop_assert_eq!(read(&text), [(key, value), last]);
        }

        #[test]
        fn appended_line_is_a_separate_entry(file in "[ab=\\\\#\r\n ]{0,20}") {
            let mut bytes = file.clone().into_bytes();
            end_last_line(&mut bytes);
            bytes.extend_from_slice(b"last=1");
            let mut expected = read(&file);
            expected.push(("last".to_owned(), "1".to_owned()));
            prop_assert_eq!(read(&String::from_utf8(bytes).unwrap()), expected);
        }
    }
}
