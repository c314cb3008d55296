//! Records the result of each step with its commit, so that a tier can be run in parts.
//!
//! The file `ci-results.tsv` in the target directory has a line for each run of a step: the step,
//! the commit, the [`Outcome`], and the seconds. Only a step's last line counts.

use crate::project_files::{self, git};
use anyhow::Result;
use std::fmt;
use std::fs::{self, File};
use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Passed,
    Failed,
    /// This machine lacks the step's Rust target.
    NotRun,
}

impl fmt::Display for Outcome {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Outcome::Passed => "passed",
            Outcome::Failed => "failed",
            Outcome::NotRun => "not run: left to the hosted CI",
        })
    }
}

pub(super) struct ResultLog {
    path: PathBuf,
    /// The commit that was checked out when this run began.
    commit: String,
}

impl ResultLog {
    pub(super) fn open() -> Result<ResultLog> {
        fs::create_dir_all(project_files::target_dir())?;
        let path = project_files::target_dir().join("ci-results.tsv");
        Ok(ResultLog { path, commit: describe_checkout()? })
    }

    pub(super) fn record(&self, step: &str, outcome: Outcome, time: Duration) -> Result<()> {
        // The step may have seen files that were edited after this run began.
        let is_unchanged = describe_checkout()? == self.commit;
        let commit = if is_unchanged { &self.commit } else { MODIFIED };
        let line = format!("{step}\t{commit}\t{outcome}\t{}\n", time.as_secs());
        Ok(File::options()
            .create(true)
            .append(true)
            .open(&self.path)?
            .write_all(line.as_bytes())?)
    }

    /// The commit, the outcome and the seconds of the step's last run, separated by tabs.
    pub(super) fn last_run(&self, step: &str) -> Option<String> {
        let text = fs::read_to_string(&self.path).ok()?;
        text.lines()
            .rev()
            .find_map(|line| Some(line.strip_prefix(step)?.strip_prefix('\t')?.into()))
    }

    /// Whether the step's last run passed on exactly the files that are checked out.
    pub(super) fn has_passed(&self, step: &str) -> bool {
        let passed = format!("{}\t{}\t", self.commit, Outcome::Passed);
        self.commit != MODIFIED && self.last_run(step).is_some_and(|run| run.starts_with(&passed))
    }
}

/// The first digits of the commit's hash.
pub(super) fn short_commit() -> Result<String> {
    git(&["rev-parse", "--short=8", "HEAD"])
}

fn describe_checkout() -> Result<String> {
    let changes = git(&["--no-optional-locks", "status", "--porcelain"])?;
    if changes.is_empty() { short_commit() } else { Ok(MODIFIED.to_owned()) }
}

/// Stands for the commit if there are uncommitted changes.
const MODIFIED: &str = "modified";

#[cfg(test)]
mod tests {
    use super::{MODIFIED, Outcome, ResultLog};

    #[test]
    fn only_the_last_run_on_the_same_commit_counts() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let lines = "a 1 passed 5,a 1 failed 5,b 1 failed 5,b 1 passed 5,c 2 passed 5,\
                     d modified passed 5,ef 1 passed 5,";
        std::fs::write(&file, lines.replace(' ', "\t").replace(',', "\n")).unwrap();
        let passed = |commit: &str| {
            let log = ResultLog { path: file.path().into(), commit: commit.into() };
            ["a", "b", "c", "d", "e"]
                .into_iter()
                .filter(|it| log.has_passed(it))
                .collect::<Vec<_>>()
        };
        assert_eq!(passed("1"), ["b"]);
        assert!(passed(MODIFIED).is_empty());
    }

    #[test]
    fn a_step_that_was_not_run_has_not_passed() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!("a\t1\t{}\t0\n", Outcome::NotRun)).unwrap();
        let log = ResultLog { path: file.path().into(), commit: "1".into() };
        assert_eq!(log.last_run("a").unwrap(), "1\tnot run: left to the hosted CI\t0");
        assert!(!log.has_passed("a"));
    }
}
