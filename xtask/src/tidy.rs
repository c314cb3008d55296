//! Project checks that the compiler does not cover. They concern file headers and sizes, layers,
//! banned words, rows of docs/compatibility.md, quoted transcripts, Markdown pages, outdated
//! mutants, and the reasons given for ignored tests.

mod long_files;
mod pages;
mod words;

use crate::{compat, ignored_tests, layers, mutants, project_files, transcript_quotes};
use anyhow::{Context, Result, bail};
use std::collections::BTreeMap;
use std::path::Path;

pub(crate) fn run() -> Result<()> {
    let mut complaints = Vec::new();
    let server = Path::new("./crates/zookeeper/server/src");
    let front_page = project_files::read_text(&server.join("lib.rs"))?;
    let mut line_counts = BTreeMap::new();
    for path in project_files::files_with_suffix(Path::new("."), ".rs")? {
        let text = project_files::read_text(&path)?;
        line_counts.insert(path.strip_prefix(".")?.to_owned(), counted_lines(&path, &text));
        let mut complain = check_source_file(&path, &text);
        if let Some(within) = path.strip_prefix(server).ok().and_then(Path::to_str) {
            complain.extend(layers::server_module_order_errors(&front_page, within, &text));
        }
        complaints.extend(complain.into_iter().map(|c| format!("{}: {c}", path.display())));
    }
    complaints.extend(long_files::check(&line_counts, long_files::ACCEPTED));
    for manifest in project_files::files_with_suffix(Path::new("crates"), "Cargo.toml")? {
        let dir = manifest.parent().context("a manifest has a parent directory")?;
        check_crate_directory(dir, &mut complaints)?;
    }
    for name in REQUIRED_PAGES {
        if !Path::new(name).is_file() {
            complaints.push(format!("{name} is missing"));
        }
    }
    check_versions(&mut complaints)?;
    compat::check(&mut complaints)?;
    transcript_quotes::check(&mut complaints)?;
    pages::check(&mut complaints)?;
    ignored_tests::check_ignore_reasons(&mut complaints);
    mutants::check_mutants_apply(&mut complaints)?;
    if complaints.is_empty() {
        println!("tidy: no problems found");
        return Ok(());
    }
    complaints.iter().for_each(|complaint| eprintln!("tidy: {complaint}"));
    bail!("{} problems", complaints.len())
}

fn check_source_file(path: &Path, text: &str) -> Vec<String> {
    let mut complaints = Vec::new();
    if !text.starts_with("//!") {
        complaints.push("does not start with a module comment (//!)".to_owned());
    }
    let stem = path.file_stem().unwrap_or_default().to_string_lossy();
    if ["util", "utils", "common", "misc", "helpers"].contains(&&*stem) {
        complaints.push("the file name is too generic".to_owned());
    }
    if !path.ends_with("tidy/words.rs") {
        complaints.extend(words::check_source(text));
    }
    complaints.extend(words::check_names(text));
    for (at, line) in text.lines().enumerate() {
        for word in BANNED_MARKERS {
            if line.contains(word) && !path.ends_with("tidy.rs") {
                complaints.push(format!("line {}: \"{word}\"", at + 1));
            }
        }
    }
    complaints
}

/// How many lines of a file count toward the limit. Tests do not count.
fn counted_lines(path: &Path, text: &str) -> usize {
    let is_in_tests_dir = path.components().any(|component| component.as_os_str() == "tests");
    if is_in_tests_dir || path.ends_with("tests.rs") {
        return 0;
    }
    lines_without_tests(text).len()
}

/// The lines of a file, without its inline test modules. The declaration `mod tests;` and single
/// items that exist only in tests count like any other line.
pub(crate) fn lines_without_tests(text: &str) -> Vec<&str> {
    let (mut kept, mut lines) = (Vec::new(), text.lines().peekable());
    while let Some(line) = lines.next() {
        let opens_module = |next: &&str| next.contains("mod ") && next.ends_with('{');
        if line == "#[cfg(test)]" && lines.peek().is_some_and(opens_module) {
            lines.find(|line| *line == "}");
        } else {
            kept.push(line);
        }
    }
    kept
}

fn check_crate_directory(dir: &Path, complaints: &mut Vec<String>) -> Result<()> {
    let name = dir.file_name().unwrap_or_default().to_string_lossy().into_owned();
    if !dir.join("README.md").is_file() {
        complaints.push(format!("{name} has no README.md"));
    }
    let manifest = project_files::read_text(&dir.join("Cargo.toml"))?;
    let mut section = "";
    for line in manifest.lines() {
        if line.starts_with('[') {
            section = line;
        } else if section == "[dependencies]"
            && let Some(dependency) = line.split(['.', ' ', '=']).next()
            && layers::LAYERS.iter().any(|(ours, _)| *ours == dependency)
        {
            complaints.extend(layers::dependency_error(&name, dependency));
        }
    }
    if layers::LAYERS.iter().all(|(known, _)| *known != name) {
        complaints.push(format!("{name} has no row in the table of layers"));
    }
    Ok(())
}

/// The packages for other languages and tools have the version of the binary.
fn check_versions(complaints: &mut Vec<String>) -> Result<()> {
    let (version, chart) = (env!("CARGO_PKG_VERSION"), "packaging/helm/quorate/Chart.yaml");
    for (file, line) in [
        ("python/pyproject.toml", format!("version = \"{version}\"")),
        (chart, format!("version: {version}")),
        (chart, format!("appVersion: {version}")),
        ("CHANGELOG.md", format!("## {version}")),
    ] {
        if !project_files::read_text(Path::new(file))?.lines().any(|found| found == line) {
            complaints.push(format!("{file} lacks the line `{line}`"));
        }
    }
    Ok(())
}

/// The pages that the root directory must contain.
const REQUIRED_PAGES: &[&str] =
    &["README.md", "ARCHITECTURE.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md", "LICENSE"];

/// Strings that no source file may contain: markers of unfinished work, and paths outside of the
/// project.
const BANNED_MARKERS: &[&str] = &["TODO", "FIXME", "todo!(", "unimplemented!(", "/work/", "dbg!("];

#[cfg(test)]
mod tests {
    use super::{check_source_file, counted_lines};
    use std::path::Path;

    #[test]
    fn each_rule_complains() {
        let check = |path: &str, text: &str| check_source_file(Path::new(path), text).len();
        assert_eq!(check("a.rs", "//! Fine.\nfn f() {}\n"), 0);
        assert_eq!(check("a.rs", "fn f() {}\n"), 1);
        assert_eq!(check("util.rs", "//! Fine.\n"), 1);
        assert_eq!(check("a.rs", "//! Fine.\n// TODO: later\n"), 1);
    }

    #[test]
    fn only_tests_are_exempt_from_the_line_limit() {
        let long = "\n".repeat(600);
        let count = |path: &str, text: &str| counted_lines(Path::new(path), text);
        assert_eq!(count("a.rs", &long), 600);
        assert_eq!(count("a/tests.rs", &long), 0);
        assert_eq!(count("tests/a.rs", &long), 0);
        assert_eq!(count("a.rs", &format!("#[cfg(test)]\nmod tests;\n{long}")), 602);
        assert_eq!(count("a.rs", &format!("#[cfg(test)]\nmod tests {{\n}}\n{long}")), 600);
        assert_eq!(count("a.rs", &format!("#[cfg(test)]\nmod tests {{\n{long}}}\n")), 0);
    }
}
