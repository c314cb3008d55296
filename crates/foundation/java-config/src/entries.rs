//! Cuts the text of a properties file into its entries.

use crate::is_blank;

/// One entry as it is written: a line, joined with the lines that continue it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Logical {
    /// The number of its first line, from 1.
    pub line: u32,
    /// Without the backslashes that end lines, and without the blanks that begin them.
    pub text: String,
    /// Where in `text` each further line begins.
    joints: Vec<usize>,
}

impl Logical {
    /// How many lines of the file it takes.
    #[must_use]
    pub fn lines(&self) -> usize {
        self.joints.len() + 1
    }

    /// What each line has contributed.
    pub fn parts(&self) -> impl Iterator<Item = &str> {
        let ends = self.joints.iter().copied().chain([self.text.len()]);
        let begins = [0].into_iter().chain(self.joints.iter().copied());
        begins.zip(ends).map(|(begin, end)| &self.text[begin..end])
    }

    /// The key and the value, both with their escapes.
    #[must_use]
    pub fn split(&self) -> (&str, &str) {
        split(&self.text)
    }
}

/// The key and the value of an entry, or of a part of one. The key ends at the first blank, `=` or `:` that no backslash
/// escapes; one `=` or `:` may follow the blanks.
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

/// The entries of a file in their order, without blank lines and comments.
///
/// A line whose only text is a backslash does not begin an entry: what follows may be a comment.
/// Deviation: at the end of a file such a line is nothing, and for Java an entry without a key.
pub fn entries(text: &str) -> impl Iterator<Item = Logical> {
    let mut lines = (1..).zip(natural_lines(text));
    std::iter::from_fn(move || {
        let mut open: Option<Logical> = None;
        for (line, natural) in lines.by_ref() {
            let natural = natural.trim_start_matches(is_blank);
            if open.is_none() && (natural.is_empty() || natural.starts_with(['#', '!'])) {
                continue;
            }
            let (part, is_continued) = match continued(natural) {
                Some(part) => (part, true),
                None => (natural, false),
            };
            match &mut open {
                Some(entry) => {
                    entry.joints.push(entry.text.len());
                    entry.text.push_str(part);
                }
                None if part.is_empty() => continue,
                None => open = Some(Logical { line, text: part.to_owned(), joints: Vec::new() }),
            }
            if !is_continued {
                break;
            }
        }
        open
    })
}

/// A line without its last backslash, if that continues it: one that is not itself escaped.
pub(crate) fn continued(line: &str) -> Option<&str> {
    let backslashes = line.len() - line.trim_end_matches('\\').len();
    if backslashes % 2 == 1 { line.strip_suffix('\\') } else { None }
}

/// Splits at `\n`, `\r` and `\r\n`.
pub(crate) fn natural_lines(text: &str) -> impl Iterator<Item = &str> {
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

    /// What `java.util.Properties.load` of JDK 17 makes of these files.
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
    fn files_mean_what_they_mean_to_java() {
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
