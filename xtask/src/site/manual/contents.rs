//! Derives mdBook's table of contents from the two indexes, so that the pages are listed only once.
//!
//! The `## ` headings of the users' index are the parts, and the links in the first column of its
//! tables are the chapters. A directory's pages become its sections. The contributors' index and all
//! other pages come last, below one chapter.

use super::{Book, CONTRIBUTORS_INDEX, INDEX};
use crate::markdown::{self, Link};
use anyhow::{Result, ensure};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// The table of contents.
#[derive(Default)]
pub(super) struct Contents {
    /// The text of `SUMMARY.md`.
    pub(super) summary: String,
    /// The pages that the users' index lists. The search covers only these.
    pub(super) for_users: BTreeSet<PathBuf>,
}

/// Fails if both indexes omit a page of `docs`.
pub(super) fn read(book: &Book) -> Result<Contents> {
    let mut summary = Summary { book, text: String::new(), listed: BTreeSet::new() };
    summary.add("", "Quorate", Path::new(INDEX));
    summary.add_users_part()?;
    let for_users = summary.listed.clone();
    summary.add_contributors_part()?;
    summary.ensure_complete()?;
    summary.text += "  - [Other pages of the repository]()\n";
    for page in book.pages.keys() {
        summary.add("    - ", &format!("`{}`", page.display()), page);
    }
    Ok(Contents { summary: summary.text, for_users })
}

struct Summary<'b> {
    book: &'b Book,
    text: String,
    listed: BTreeSet<PathBuf>,
}

impl Summary<'_> {
    /// mdBook refuses a page that is listed twice, so only its first entry counts.
    fn add(&mut self, bullet: &str, title: &str, page: &Path) {
        if self.listed.insert(page.to_owned()) {
            self.text += &format!("{bullet}[{title}]({})\n", self.book.book_path(page).display());
        }
    }

    fn add_users_part(&mut self) -> Result<()> {
        // A heading without a table is not a part.
        let mut part = None;
        for line in self.book.read_page(Path::new(INDEX))?.lines() {
            part = line.strip_prefix("## ").or(part);
            for chapter in row_chapters(self.book, INDEX, line)? {
                if let Some(name) = part.take() {
                    self.text += &format!("\n# {name}\n\n");
                }
                self.add_chapter("", &chapter)?;
            }
        }
        Ok(())
    }

    /// Adds one chapter, which the site shows folded.
    fn add_contributors_part(&mut self) -> Result<()> {
        self.text += "\n---\n\n";
        self.add("- ", "For contributors", Path::new(CONTRIBUTORS_INDEX));
        for line in self.book.read_page(Path::new(CONTRIBUTORS_INDEX))?.lines() {
            for chapter in row_chapters(self.book, CONTRIBUTORS_INDEX, line)? {
                self.add_chapter("  ", &chapter)?;
            }
        }
        Ok(())
    }

    fn add_chapter(&mut self, indent: &str, chapter: &Chapter) -> Result<()> {
        self.add(&format!("{indent}- "), &chapter.title, &chapter.page);
        if !self.book.is_directory(&chapter.page) {
            return Ok(());
        }
        for file in self.book.files_below(&chapter.page)? {
            if self.book.is_page(&file) {
                self.add(&format!("{indent}  - "), &self.book.title(&file)?, &file);
            }
        }
        Ok(())
    }

    fn ensure_complete(&self) -> Result<()> {
        let mut missing = self.book.files_below(Path::new("docs"))?;
        missing.retain(|file| self.book.is_page(file) && !self.listed.contains(file));
        ensure!(
            missing.is_empty(),
            "no table of {INDEX} or {CONTRIBUTORS_INDEX} lists {missing:?}"
        );
        Ok(())
    }
}

/// A link from the first column of an index's table to a page.
struct Chapter {
    title: String,
    page: PathBuf,
}

/// The chapters in one line of an index, if that line is a row of a table.
fn row_chapters(book: &Book, index: &str, line: &str) -> Result<Vec<Chapter>> {
    let first_column = line.strip_prefix('|').and_then(|row| row.split('|').next());
    let Some(cell) = first_column else { return Ok(Vec::new()) };
    let mut chapters = Vec::new();
    for link in markdown::links(cell) {
        let Some((path, _)) = link.path_and_anchor() else { continue };
        let page = book.resolve(Path::new(index), path)?;
        if book.is_page(&page) {
            chapters.push(Chapter { title: link_text(cell, &link).to_owned(), page });
        }
    }
    Ok(chapters)
}

fn link_text<'r>(row: &'r str, link: &Link) -> &'r str {
    let after_bracket = &row[link.span.start + 1..link.span.end];
    after_bracket.rsplit_once("](").map_or(after_bracket, |(text, _)| text)
}
