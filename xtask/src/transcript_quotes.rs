//! Quotes of transcripts in the docs: a page must show exactly the text of the transcript.
//!
//! A block that begins with ` ```text PATH > COMMAND ` holds the text that follows this command in
//! that file, up to the next command. `cargo xtask quotes` writes such blocks, and `tidy` checks
//! them.

use crate::project_files;
use anyhow::{Context, Result};
use std::path::Path;

const OPENING_FENCE: &str = "```text ";
const CLOSING_FENCE: &str = "```";
const DOCS_DIR: &str = "docs";

/// Reports quotes that differ from their transcripts.
pub(crate) fn check(complaints: &mut Vec<String>) -> Result<()> {
    for path in project_files::files_with_suffix(Path::new(DOCS_DIR), ".md")? {
        let text = project_files::read_text(&path)?;
        if with_updated_quotes(&text)? != text {
            complaints.push(format!("{}: quotes differ: cargo xtask quotes", path.display()));
        }
    }
    Ok(())
}

/// Writes all quotes.
pub(crate) fn update_quotes() -> Result<()> {
    for path in project_files::files_with_suffix(Path::new(DOCS_DIR), ".md")? {
        let text = project_files::read_text(&path)?;
        let filled = with_updated_quotes(&text)?;
        if filled != text {
            std::fs::write(&path, filled)?;
            println!("quotes: {}", path.display());
        }
    }
    Ok(())
}

/// The page with its quotes updated from the transcripts.
fn with_updated_quotes(page: &str) -> Result<String> {
    let mut text = String::with_capacity(page.len());
    let mut lines = page.lines();
    while let Some(line) = lines.next() {
        text.push_str(line);
        text.push('\n');
        let Some((path, command)) =
            line.strip_prefix(OPENING_FENCE).and_then(|rest| rest.split_once(" > "))
        else {
            continue;
        };
        let script = project_files::read_text(Path::new(path))?;
        let quote = transcript_excerpt(&script, command)
            .with_context(|| format!("{path}: no {command}"))?;
        text.push_str(&quote);
        lines.by_ref().find(|line| *line == CLOSING_FENCE).context("a quote is not closed")?;
        text.push_str(CLOSING_FENCE);
        text.push('\n');
    }
    Ok(text)
}

/// The text that follows a command in a transcript.
fn transcript_excerpt(script: &str, command: &str) -> Option<String> {
    let mut lines = script.lines().skip_while(|line| line.strip_prefix("> ") != Some(command));
    lines.next()?;
    let told = lines.take_while(|line| !line.starts_with('>') && !line.is_empty());
    Some(told.fold(String::new(), |text, line| text + line + "\n"))
}

#[cfg(test)]
mod tests {
    use super::transcript_excerpt;

    #[test]
    fn quote_is_the_output_after_its_command() {
        let script =
            "# why\n\n> start 1\n1 has no quorum\n> run 10\n> propose 1 a\n1 -> 2  x\n2 -> 1  y\n";
        assert_eq!(
            transcript_excerpt(script, "propose 1 a").as_deref(),
            Some("1 -> 2  x\n2 -> 1  y\n")
        );
        assert_eq!(transcript_excerpt(script, "run 10").as_deref(), Some(""));
        assert_eq!(transcript_excerpt(script, "run"), None);
    }
}
