//! Collects the books of small repositories. These tests do not need mdBook.

use super::Book;
use anyhow::Result;
use std::fs;
use std::path::Path;
use tempfile::TempDir;

const FILES: [(&str, &str); 10] = [
    (
        "docs/README.md",
        "# Manual\n## Tasks\n| page | covers |\n|---|---|\n\
         | [Run](tasks/run.md), [Compatibility](../COMPAT.md) | [more](decisions/1.md) |\n\
         | [Lessons](laboratory/lessons.md) | |\n## Prose\nText.\n",
    ),
    ("docs/internals/README.md", "# Design\n| page |\n|---|\n| [Decisions](../decisions) |\n"),
    ("docs/tasks/run.md", "# Running\n"),
    ("docs/tasks/a.png", ""),
    ("docs/laboratory/lessons.md", "# Lessons\n"),
    ("docs/decisions/1.md", "# First\n"),
    ("COMPAT.md", "# Compatibility\n"),
    ("library/README.md", "# Library\n[run](../docs/tasks/run.md#running)"),
    ("examples/main.py", ""),
    ("chart.yaml", ""),
];

/// The book of `FILES`, with one file added or replaced.
fn collect_with(path: &str, text: &str) -> (TempDir, Result<Book>) {
    let root = tempfile::tempdir().unwrap();
    for (path, text) in FILES.into_iter().chain([(path, text)]) {
        let path = root.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    let book = Book::collect(root.path());
    (root, book)
}

#[test]
fn the_indexes_give_the_table_of_contents() {
    let (_root, book) = collect_with("docs/tasks/run.md", "[a](../../library)");
    let expected = "\
[Quorate](index.md)

# Tasks

- [Run](tasks/run.md)
- [Compatibility](repository/COMPAT.md)
- [Lessons](laboratory/lessons.md)

---

- [For contributors](internals/index.md)
  - [Decisions](decisions/index.md)
    - [First](decisions/1.md)
  - [Other pages of the repository]()
    - [`library/README.md`](repository/library/index.md)
";
    assert_eq!(book.unwrap().contents.summary, expected);
}

#[test]
fn the_search_covers_only_the_pages_for_users() {
    let (_root, book) = collect_with("docs/tasks/run.md", "[a](../../library)");
    let expected = "\
search.chapter.'decisions/index.md'.enable = false
search.chapter.'decisions/1.md'.enable = false
search.chapter.'internals/index.md'.enable = false
search.chapter.'repository/library/index.md'.enable = false
";
    let settings = book.unwrap().settings();
    assert_eq!(settings.strip_prefix(include_str!("book.toml")), Some(expected));
}

#[test]
fn links_lead_to_files_of_the_site() {
    for (before, after) in [
        ("[a](../README.md#tasks)", "[a](../index.md#tasks)"),
        ("[a](../../library/README.md)", "[a](../repository/library/index.md)"),
        ("[a](../../chart.yaml)", "[a](../repository/chart.yaml.txt)"),
        ("[a](../../examples)", "[a](../repository/examples/index.md)"),
        (
            "[![a](a.png)](../laboratory/lessons.md#cap)",
            "[![a](../tasks/a.png)](../../laboratory/#lesson=cap)",
        ),
        ("[a](https://example.org/a.md) `[b](b.md)`", "[a](https://example.org/a.md) `[b](b.md)`"),
    ] {
        let (_root, book) = collect_with("docs/tasks/run.md", before);
        assert_eq!(book.unwrap().pages[Path::new("docs/tasks/run.md")], after);
    }
}

#[test]
fn an_unlisted_page_or_a_broken_link_fails_the_build() {
    for (path, text, expected) in [
        ("docs/new.md", "# New", "README.md lists [\"docs/new.md\"]"),
        ("COMPAT.md", "\n[a](gone.md)", "COMPAT.md: line 2: a link to gone.md, which does not"),
        ("COMPAT.md", "[a](../a.md)", "outside the repository"),
        ("COMPAT.md", "![a](https://example.org/a.png)", "is on another host"),
        ("COMPAT.md", "[a]\n\n[a]: chart.yaml", "write the link as [text](chart.yaml)"),
    ] {
        let error = collect_with(path, text).1.err().unwrap().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn an_anchor_must_be_in_the_output_of_mdbook() {
    let (root, book) = collect_with("COMPAT.md", "[a](docs/README.md#tasks)");
    let check = |html| {
        fs::write(root.path().join("index.html"), html).unwrap();
        book.as_ref().unwrap().check_anchors(root.path())
    };
    assert!(check("<h2 id=\"tasks\">").is_ok());
    assert!(check("<h2 id=\"tasks-1\">").is_err());
}
