//! Builds the manual with mdBook, from pages that are written to be read in the repository.
//!
//! The two indexes give the chapters ([`contents`]). The pages are copied into a temporary book,
//! with their links rewritten. Every file that a page links to is copied too, so the site is
//! complete without the repository. The build fails if a page of `docs` is not in an index, or if
//! a link leads to a file or an anchor that the site lacks.

mod contents;
#[cfg(test)]
mod tests;

use crate::markdown::{self, Link};
use crate::project_files;
use anyhow::{Context, Result, bail, ensure};
use contents::Contents;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Component, Path, PathBuf};

/// Writes the manual to `output`, which must be next to the directory `laboratory`.
pub(super) fn build(output: &Path) -> Result<()> {
    let mdbook = find_mdbook()?;
    let book = Book::collect(Path::new("."))?;
    let staging = tempfile::tempdir()?;
    book.write(staging.path())?;
    let mut command = project_files::command(mdbook);
    command.arg("build").arg(staging.path()).arg("--dest-dir").arg(std::path::absolute(output)?);
    let status = command.env("MDBOOK_LOG", "warn").status().context("starting mdbook")?;
    ensure!(status.success(), "mdbook has failed");
    book.check_anchors(output)?;
    println!("{} ({} pages)", output.display(), book.pages.len());
    Ok(())
}

/// The mdBook of `.ci/install`, or else the one on `PATH`.
fn find_mdbook() -> Result<PathBuf> {
    let is_usable = |mdbook: &PathBuf| {
        let output = project_files::command(mdbook).arg("--version").output();
        output.is_ok_and(|it| it.stdout.starts_with(b"mdbook v0.5."))
    };
    let candidates = [super::cache_dir().join("mdbook/bin/mdbook"), "mdbook".into()];
    candidates.into_iter().find(is_usable).context(
        "mdBook 0.5 is missing: run `cargo install --locked mdbook@0.5.4`, or `.ci/install --full`",
    )
}

/// The input of mdBook. Paths are relative to `root`, unless their comment says otherwise.
#[derive(Default)]
struct Book {
    root: PathBuf,
    contents: Contents,
    /// The text of each page, with rewritten links. A directory's page lists its files.
    pages: BTreeMap<PathBuf, String>,
    /// Pictures and source files.
    files: BTreeSet<PathBuf>,
    /// The anchors that links use, with their page.
    anchors: BTreeSet<(PathBuf, String)>,
    /// Pages that a link leads to, and that may not have been read yet.
    pending: Vec<PathBuf>,
}

impl Book {
    /// Reads the indexes and everything that can be reached from them.
    fn collect(root: &Path) -> Result<Book> {
        let mut book = Book { root: root.to_owned(), ..Book::default() };
        let mut complaints = Vec::new();
        book.pending = vec![INDEX.into(), CONTRIBUTORS_INDEX.into()];
        while let Some(page) = book.pending.pop() {
            if !book.pages.contains_key(&page) {
                let text = book.rewrite_links(&page, &mut complaints)?;
                book.pages.insert(page, text);
            }
        }
        ensure!(complaints.is_empty(), "the manual has broken links:\n{}", complaints.join("\n"));
        book.contents = contents::read(&book)?;
        Ok(book)
    }

    fn rewrite_links(&mut self, page: &Path, complaints: &mut Vec<String>) -> Result<String> {
        let mut text = self.read_page(page)?;
        let mut edits = Vec::new();
        for link in markdown::links(&text) {
            let mut complain =
                |why| complaints.push(format!("{}: line {}: {why}", page.display(), link.line));
            match (self.follow(page, &link), text[link.span.clone()].rfind("](")) {
                (Ok(url), _) if url == link.url => {}
                (Ok(url), Some(at)) => edits.push((link.span.start + at + 2..link.span.end, url)),
                (Ok(_), None) => complain(format!("write the link as [text]({})", link.url)),
                (Err(error), _) => complain(error.to_string()),
            }
        }
        edits.sort_by_key(|(span, _)| span.start);
        for (span, url) in edits.into_iter().rev() {
            text.replace_range(span, &format!("{url})"));
        }
        Ok(text)
    }

    /// Adds the target of a link to the book, and returns its URL on the site.
    fn follow(&mut self, page: &Path, link: &Link) -> Result<String> {
        let to_top = "../".repeat(self.book_path(page).components().count() - 1);
        let Some((path, anchor)) = link.path_and_anchor() else {
            ensure!(!link.is_image, "the picture {} is on another host", link.url);
            return Ok(link.url.clone());
        };
        let target = self.resolve(page, path)?;
        if target == Path::new(LESSONS) && !anchor.is_empty() {
            return Ok(format!("{to_top}../laboratory/#lesson={anchor}"));
        }
        let url = format!("{to_top}{}", self.book_path(&target).display());
        if !self.is_page(&target) {
            self.files.insert(target);
            return Ok(url);
        }
        self.pending.push(target.clone());
        if anchor.is_empty() {
            return Ok(url);
        }
        self.anchors.insert((target, anchor.to_owned()));
        Ok(format!("{url}#{anchor}"))
    }

    /// What a relative path on a page names. As on GitHub, a README stands for its directory.
    fn resolve(&self, page: &Path, path: &str) -> Result<PathBuf> {
        let mut target = page.to_owned();
        if !path.is_empty() && !self.is_directory(page) {
            target.pop();
        }
        for component in Path::new(path).components() {
            match component {
                Component::CurDir => {}
                Component::Normal(name) => target.push(name),
                Component::ParentDir if target.pop() => {}
                Component::ParentDir | Component::RootDir | Component::Prefix(_) => {
                    bail!("a link to {path}, which is outside the repository")
                }
            }
        }
        ensure!(self.root.join(&target).exists(), "a link to {path}, which does not exist");
        let readme = target.join("README.md");
        Ok(if self.root.join(&readme).exists() { readme } else { target })
    }

    /// The text of a page before its links are rewritten.
    fn read_page(&self, page: &Path) -> Result<String> {
        let path = self.root.join(page);
        if !path.is_dir() {
            return project_files::read_text(&path);
        }
        let mut listing = format!("# {}\n\n", page.display());
        for file in self.files_below(page)? {
            let name = file.strip_prefix(page)?.display();
            let title = if self.is_page(&file) { self.title(&file)? } else { format!("`{name}`") };
            listing += &format!("- [{title}]({name})\n");
        }
        Ok(listing)
    }

    /// The first heading of a page.
    fn title(&self, page: &Path) -> Result<String> {
        let first = markdown::headings(&self.read_page(page)?).into_iter().next();
        first.with_context(|| format!("{} has no heading", page.display()))
    }

    /// The files below a directory, without hidden files and Python's caches.
    fn files_below(&self, dir: &Path) -> Result<Vec<PathBuf>> {
        let is_hidden = |name: &str| name.starts_with('.') || name == "__pycache__";
        let mut files = Vec::new();
        for file in project_files::files_with_suffix(&self.root.join(dir), "")? {
            let file = file.strip_prefix(&self.root)?;
            if !file.iter().any(|name| is_hidden(&name.to_string_lossy())) {
                files.push(file.to_owned());
            }
        }
        Ok(files)
    }

    fn is_directory(&self, path: &Path) -> bool {
        self.root.join(path).is_dir()
    }

    fn is_page(&self, path: &Path) -> bool {
        path.extension().is_some_and(|it| it == "md") || self.is_directory(path)
    }

    /// The place of a page or a file in the book, whose top is `docs`. A source file gets the
    /// suffix `.txt`, so that browsers show it instead of downloading it.
    fn book_path(&self, path: &Path) -> PathBuf {
        let place =
            path.strip_prefix("docs").map_or(Path::new("repository").join(path), From::from);
        if self.is_directory(path) {
            return place.join("index.md");
        }
        if path.ends_with("README.md") {
            return place.with_file_name("index.md");
        }
        match path.extension().and_then(|it| it.to_str()) {
            Some("md" | "png" | "svg" | "txt") => place,
            _ => place.with_added_extension("txt"),
        }
    }

    fn write(&self, dir: &Path) -> Result<()> {
        let create = |path: &Path| -> Result<PathBuf> {
            let place = dir.join("src").join(self.book_path(path));
            fs::create_dir_all(place.parent().context("a file has a directory")?)?;
            Ok(place)
        };
        for (page, text) in &self.pages {
            fs::write(create(page)?, text)?;
        }
        for file in &self.files {
            fs::copy(self.root.join(file), create(file)?)?;
        }
        fs::write(dir.join("src/SUMMARY.md"), &self.contents.summary)?;
        fs::write(dir.join("book.toml"), self.settings())?;
        Ok(())
    }

    /// The text of `book.toml`. The search leaves out the pages for contributors.
    fn settings(&self) -> String {
        let mut settings = include_str!("manual/book.toml").to_owned();
        for page in self.pages.keys() {
            if !self.contents.for_users.contains(page) {
                let chapter = self.book_path(page);
                settings += &format!("search.chapter.'{}'.enable = false\n", chapter.display());
            }
        }
        settings
    }

    /// `tidy` checks anchors by GitHub's rule. This checks them against what mdBook has written.
    fn check_anchors(&self, output: &Path) -> Result<()> {
        let mut missing = Vec::new();
        for (page, anchor) in &self.anchors {
            let html = output.join(self.book_path(page).with_extension("html"));
            if !project_files::read_text(&html)?.contains(&format!(" id=\"{anchor}\"")) {
                missing.push(format!("{}#{anchor}", page.display()));
            }
        }
        let hint = "`cargo xtask tidy` finds the links";
        ensure!(
            missing.is_empty(),
            "the site lacks these anchors; {hint}:\n{}",
            missing.join("\n")
        );
        Ok(())
    }
}

/// The front page, which lists the pages for users.
const INDEX: &str = "docs/README.md";

/// Lists the pages for contributors.
const CONTRIBUTORS_INDEX: &str = "docs/internals/README.md";

/// Has a heading for each lesson. The site has the laboratory itself, and links to that instead.
const LESSONS: &str = "docs/laboratory/lessons.md";
