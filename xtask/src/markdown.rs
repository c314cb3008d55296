//! Finds the links and the headings of a Markdown page, with the parser that mdBook uses. Code and
//! HTML comments therefore contain neither.

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};
use std::collections::BTreeSet;
use std::ops::Range;

/// A link or an image.
pub(crate) struct Link {
    pub(crate) url: String,
    pub(crate) is_image: bool,
    /// The bytes of the page that the whole link takes.
    pub(crate) span: Range<usize>,
    /// Counted from 1.
    pub(crate) line: usize,
}

impl Link {
    /// The relative path and the anchor, either of which may be empty. `None` for a full URL.
    pub(crate) fn path_and_anchor(&self) -> Option<(&str, &str)> {
        let (path, anchor) = self.url.split_once('#').unwrap_or((&self.url, ""));
        (!path.contains(':') && !path.starts_with("//")).then_some((path, anchor))
    }
}

/// The links and images of a page, in the order in which they begin.
pub(crate) fn links(page: &str) -> Vec<Link> {
    let link = |(event, span): (Event, Range<usize>)| {
        let is_image = matches!(event, Event::Start(Tag::Image { .. }));
        let Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) = event else {
            return None;
        };
        let line = page[..span.start].matches('\n').count() + 1;
        Some(Link { url: dest_url.into_string(), is_image, span, line })
    };
    parser(page).into_offset_iter().filter_map(link).collect()
}

/// The text of each heading, without its markup.
pub(crate) fn headings(page: &str) -> Vec<String> {
    let (mut headings, mut open) = (Vec::new(), None);
    for event in parser(page) {
        match (event, &mut open) {
            (Event::Start(Tag::Heading { .. }), _) => open = Some(String::new()),
            (Event::Text(text) | Event::Code(text), Some(heading)) => heading.push_str(&text),
            (Event::End(TagEnd::Heading(_)), _) => headings.extend(open.take()),
            _ => {}
        }
    }
    headings
}

/// The anchors that GitHub gives to the headings: lower case, without punctuation, and with a
/// hyphen for each space. A repeated heading gets `-1`, `-2` and so on.
pub(crate) fn anchors(page: &str) -> BTreeSet<String> {
    let mut anchors = BTreeSet::new();
    for heading in headings(page) {
        let mut plain = heading.to_lowercase().replace(' ', "-");
        plain.retain(|c| c.is_alphanumeric() || c == '-' || c == '_');
        let (mut anchor, mut repeats) = (plain.clone(), 0);
        while !anchors.insert(anchor) {
            repeats += 1;
            anchor = format!("{plain}-{repeats}");
        }
    }
    anchors
}

fn parser(page: &str) -> Parser<'_> {
    Parser::new_ext(page, Options::ENABLE_TABLES)
}

#[cfg(test)]
mod tests {
    use super::{anchors, links};

    #[test]
    fn code_and_comments_have_no_links() {
        let page = "`[a](a.md)`\n\n<!--\n\n[b](b.md)\n-->\n```\n[c](c.md)\n```\n\
                    [`d`\ne](d.md#part \"title\") ![f](f.png)";
        let found: Vec<_> = links(page).into_iter().map(|it| (it.line, it.url)).collect();
        assert_eq!(found, [(10, "d.md#part".to_owned()), (11, "f.png".to_owned())]);
    }

    #[test]
    fn anchors_follow_the_rule_of_github() {
        let page = "# From 1.0 to 1.1\n## `--dry_run`, *É* & [more](a.md)\n## Same\n## Same\n\
                    ```sh\n# a comment\n```\n<!--\n# hidden\n-->";
        let expected = ["--dry_run-é--more", "from-10-to-11", "same", "same-1"];
        assert_eq!(Vec::from_iter(anchors(page)), expected);
    }
}
