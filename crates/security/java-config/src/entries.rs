//! Splits the text of a properties file into entries.

use crate::is_blank;

/// A logical line: one entry as written, joined with its continuation lines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogicalLine {
    /// The number of its first line, from 1.
    pub line: u32,
    /// The joined text, without continuation backslashes and without the leading whitespace of each
    /// line.
    pub text: String,
    /// The offsets in `text` at which the continuation lines begin.
    joints: Vec<usize>,
}

impl LogicalLine {
    /// The number of physical lines that the entry spans.
    #[must_use]
    pub fn lines(&self) -> usize {
        self.joints.len() + 1
    }

    /// The part of the text from each physical line.
    pub fn parts(&self) -> impl Iterator<Item = &str> {
        let ends = self.joints.iter().copied().chain([self.text.len()]);
        let begins = [0].into_iter().chain(self.joints.iter().copied());
        begins.zip(ends).map(|(begin, end)| &self.text[begin..end])
    }

    /// The key and the value, both still escaped.
    #[must_use]
    pub fn split(&self) -> (&str, &str) {
        split(&self.text)
    }
}

/// Splits an entry, or part of one, into key and value. The key ends at the first unescaped
/// whitespace, `=` or `:`. One `=` or `:` may follow the whitespace.
#[must_use]
pub fn split(text: &str) -> (&str, &str) {
    let mut is_escaped = false;
    let end = text.char_indices().find(|&(_, c)| {
        let ends = !is_escaped && (is_blank(c) || matches!(c, '=' | ':'));
        is_escaped = c == '\\' && !is_escaped;
        ends
    });
    let end = end.map_or(text.len(), |(end, _)| end);
    let rest = text[end..].trim_start_matches(is_blank);
    let value = rest.strip_prefix(['=', ':']).unwrap_or(rest);
    (&text[..end], value.trim_start_matches(is_blank))
}

/// The entries of a file in order, without blank lines and comments.
///
/// A line that contains only a backslash does not begin an entry, so the next line may be a
/// comment.
/// Deviation: at the end of a file such a line is ignored, whereas Java reads an entry with an
/// empty key.
pub fn entries(text: &str) -> impl Iterator<Item = LogicalLine> {
    let mut lines = (1..).zip(physical_lines(text));
    std::iter::from_fn(move || {
        let mut open: Option<LogicalLine> = None;
        for (line, natural) in lines.by_ref() {
            let natural = natural.trim_start_matches(is_blank);
            if open.is_none() && (natural.is_empty() || natural.starts_with(['#', '!'])) {
                continue;
            }
            let (part, is_continued) = match strip_continuation(natural) {
                Some(part) => (part, true),
                None => (natural, false),
            };
            match &mut open {
                Some(entry) => {
                    entry.joints.push(entry.text.len());
                    entry.text.push_str(part);
                }
                None if part.is_empty() => continue,
                None => {
                    open = Some(LogicalLine { line, text: part.to_owned(), joints: Vec::new() })
                }
            }
            if !is_continued {
                break;
            }
        }
        open
    })
}

/// If the line ends in an unescaped backslash (a continuation), returns the line without it.
pub(crate) fn strip_continuation(line: &str) -> Option<&str> {
    let backslashes = line.len() - line.trim_end_matches('\\').len();
    if backslashes % 2 == 1 { line.strip_suffix('\\') } else { None }
}

/// Splits at `\n`, `\r` and `\r\n`.
pub(crate) fn physical_lines(text: &str) -> impl Iterator<Item = &str> {
    let mut rest = Some(text);
    std::iter::from_fn(move || {
        let current = rest?;
        let Some(end) = current.find(['\n', '\r']) else {
            rest = None;
            return Some(current);
        };
        let width = if current[end..].starts_with("\r\n") { 2 } else { 1 };
        rest = Some(&current[end + width..]);
        Some(&current[..end])
    })
}

#[cfg(test)]
mod tests {
    use super::entries;
    use crate::unescape;
    use proptest::prelude::*;

    /// How `java.util.Properties.load` of JDK 17 parses these files.
    const OF_JAVA: &[(&str, &[(&str, &str)])] = &[
        ("a=1\nb:2\nc 3\nd\t=\t4", &[("a", "1"), ("b", "2"), ("c", "3"), ("d", "4")]),
        ("a \x0c\t= \x0c b ", &[("a", "b ")]),
        ("a::b\nc= :d\ne : = f\n=g", &[("a", ":b"), ("c", ":d"), ("e", "= f"), ("", "g")]),
        ("\\ a=1\nb\\ =1\n\\:\\=\n\\u003d=1", &[(" a", "1"), ("b ", "1"), (":=", ""), ("=", "1")]),
        ("a\\u0020b c\n=\\ b", &[("a b", "c"), ("", " b")]),
        ("\x0b a=1\n\0b=1", &[("\x0b", "a=1"), ("\0b", "1")]),
        ("a=b\\\r\n c\nd=e\\\r\r f", &[("a", "bc"), ("d", "e"), ("f", "")]),
        ("a=\\\n\\\nb\nc=1\\\\\\\nd", &[("a", "b"), ("c", "1\\d")]),
        ("a\\\n#b\n#x\\\nc=1\nd\\\n  \ne", &[("a#b", ""), ("c", "1"), ("d", ""), ("e", "")]),
        ("\\\n#x=1\na\n\\\n  \\\n !y\\\nb", &[("a", ""), ("b", "")]),
        ("\r\n\r\na\\", &[("a", "")]),
        ("a\\\\", &[("a\\", "")]),
    ];

    #[test]
    fn files_parse_as_in_java() {
        for (file, expected) in OF_JAVA {
            let read: Vec<(String, String)> = entries(file)
                .map(|entry| {
                    let (key, value) = entry.split();
                    (unescape(key).unwrap(), unescape(value).unwrap())
                })
                .collect();
            let read: Vec<_> = read.iter().map(|(k, v)| (k.as_str(), v.as_str())).collect();
            assert_eq!(read, *expected, "{file:?}");
        }
    }

    #[test]
    fn an_entry_knows_its_lines() {
        let text = "# 1\n\\\n a=b\\\n  c\\\n\nd";
        let all: Vec<_> = entries(text).map(|entry| (entry.line, entry.lines())).collect();
        assert_eq!(all, [(3, 3), (6, 1)]);
        let first = entries(text).next().unwrap();
        assert_eq!(first.parts().collect::<Vec<_>>(), ["a=b", "c", ""]);
    }

    proptest! {
        #[test]
        fn any_text_has_entries_in_their_order(text in "[a\\\\=:#! \t\r\nu0d8é\u{1f600}]{0,80}") {
            let mut next = 1;
            for entry in entries(&text) {
                prop_assert!(entry.line >= next && !entry.text.is_empty());
                prop_assert_eq!(entry.parts().collect::<String>(), entry.text.as_str());
                let (key, value) = entry.split();
                prop_assert!(entry.text.starts_with(key) && entry.text.ends_with(value));
                next = entry.line + u32::try_from(entry.lines()).unwrap();
            }
        }
    }
}
