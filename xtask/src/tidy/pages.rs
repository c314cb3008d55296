//! Checks the Markdown pages: prose lines must not be too long, and links must point to existing
//! files and headings.

use crate::markdown::{self, Link};
use crate::project_files;
use anyhow::Result;
use std::collections::BTreeSet;
use std::path::Path;

/// Reports problems in the project's pages.
pub(super) fn check(complaints: &mut Vec<String>) -> Result<()> {
    for path in project_files::files_with_suffix(Path::new("."), ".md")? {
        let page = check_page(&path, &project_files::read_text(&path)?);
        complaints.extend(page.into_iter().map(|c| format!("{}: {c}", path.display())));
    }
    Ok(())
}

fn check_page(path: &Path, text: &str) -> Vec<String> {
    let mut complaints = Vec::new();
    let mut in_code = false;
    for (at, line) in text.lines().enumerate() {
        if line.trim_start().starts_with("```") {
            in_code = !in_code;
            continue;
        }
        if in_code {
            continue;
        }
        if line.chars().count() > COLUMNS_MAX && !may_be_wide(line) {
            complaints.push(format!("line {}: wider than {COLUMNS_MAX} columns", at + 1));
        }
        complaints.extend(super::words::find_rejected_word(at, line));
    }
    for link in markdown::links(text) {
        let complaint = check_link(path, text, &link);
        complaints.extend(complaint.map(|why| format!("line {}: {why}", link.line)));
    }
    complaints
}

/// Checks a link on the page at `path`, whose content is `text`. Other hosts are not asked.
fn check_link(path: &Path, text: &str, link: &Link) -> Option<String> {
    if link.url.starts_with("http://127.0.0.1") || link.url.starts_with("http://localhost") {
        return Some(format!("a link to {}, which leads nowhere on a code host", link.url));
    }
    let (file, anchor) = link.path_and_anchor()?;
    let target = path.parent().unwrap_or(Path::new(".")).join(file);
    if !file.is_empty() && !target.exists() {
        return Some(format!("a link to {file}, which does not exist"));
    }
    let anchors = match file {
        _ if anchor.is_empty() => return None,
        "" => markdown::anchors(text),
        _ if target.is_dir() => page_anchors(&target.join("README.md")),
        _ if file.ends_with(".md") => page_anchors(&target),
        // An anchor in a source file is a line number.
        _ => return None,
    };
    (!anchors.contains(anchor)).then(|| format!("a link to {}, but no such heading", link.url))
}

fn page_anchors(path: &Path) -> BTreeSet<String> {
    markdown::anchors(&project_files::read_text(path).unwrap_or_default())
}

/// Whether a line may exceed the limit. Table rows and lines with a single link cannot be wrapped.
fn may_be_wide(line: &str) -> bool {
    let text = line.trim().trim_start_matches("- ").trim_end_matches(['.', ',', ';']);
    let is_link = text.starts_with('[') && text.ends_with(')') && text.matches("](").count() == 1;
    text.starts_with('|') || is_link || !text.contains(' ')
}

/// The maximum length of a prose line.
const COLUMNS_MAX: usize = 100;

#[cfg(test)]
mod tests {
    use super::check_page;
    use std::path::Path;

    #[test]
    fn only_prose_lines_have_a_width_limit() {
        let complaints = |text: &str| check_page(Path::new("README.md"), text).len();
        let wide = "word ".repeat(30);
        assert_eq!(complaints(&"é".repeat(100)), 0);
        assert_eq!(complaints(&wide), 1);
        assert_eq!(complaints(&format!("- {wide}")), 1);
        assert_eq!(complaints(&format!("| {wide} |")), 0);
        assert_eq!(complaints(&format!("```\n{wide}\n```\n")), 0);
        assert_eq!(complaints(&format!("```\n```\n{wide}\n")), 1);
        assert_eq!(complaints(&format!("- [{wide}](https://example.org).")), 0);
        assert_eq!(complaints(&format!("See [{wide}](https://example.org).")), 1);
    }

    #[test]
    fn links_lead_to_files() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("there.md"), "# Part").unwrap();
        let complaints = |text| check_page(&dir.path().join("README.md"), text);
        assert!(complaints("[a](there.md) and [b](there.md#part)").is_empty());
        assert_eq!(complaints("[a](http://127.0.0.1:8199/)").len(), 1);
        assert_eq!(
            complaints("Look:\n[a](there.md), [b](gone.md)"),
            ["line 2: a link to gone.md, which does not exist"]
        );
    }

    #[test]
    fn anchors_lead_to_headings() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("there.md"), "# A `part`\n```\n# comment\n```").unwrap();
        let complaints = |text| check_page(&dir.path().join("README.md"), text);
        assert!(complaints("# Here\n[a](there.md#a-part) [b](#here)").is_empty());
        assert!(complaints("[a](https://example.org/a.md#b) `[c](#c)`").is_empty());
        assert_eq!(
            complaints("[a](there.md#comment)\n[b](#a-part)"),
            [
                "line 1: a link to there.md#comment, but no such heading",
                "line 2: a link to #a-part, but no such heading"
            ]
        );
    }
}
