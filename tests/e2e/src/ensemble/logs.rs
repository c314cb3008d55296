//! Reads the logs of an ensemble's members, and keeps and prints them when a test fails.

use super::Ensemble;
use anyhow::Result;
use std::fs;
use std::path::PathBuf;
use std::thread;

/// The maximum number of lines of each member's log that a test prints when it ends.
const LINES_PRINTED: usize = 30;

impl Ensemble {
    /// A member's log output so far, across all restarts.
    ///
    /// # Errors
    /// If the log cannot be read.
    pub fn log_text(&self, n: usize) -> Result<String> {
        Ok(String::from_utf8_lossy(&fs::read(self.log_path(n))?).into_owned())
    }

    /// Copies the members' logs to a directory that outlives the ensemble. Returns a sentence that
    /// says where they are.
    #[must_use]
    pub fn keep_logs(&self) -> String {
        match self.copy_logs() {
            Ok(path) => format!("the members' logs are in {}", path.display()),
            Err(error) => format!("no logs: {error}"),
        }
    }

    fn copy_logs(&self) -> Result<PathBuf> {
        let kept = tempfile::Builder::new().prefix("quorate-e2e-logs-").tempdir()?.keep();
        for n in self.indices().filter(|n| self.log_path(*n).exists()) {
            fs::copy(self.log_path(n), kept.join(format!("{}.log", n + 1)))?;
        }
        Ok(kept)
    }

    /// To help diagnose a failure, prints the last lines of each log. After a panic it also keeps
    /// copies of the logs.
    pub(super) fn print_log_tails(&self) {
        if thread::panicking() {
            eprintln!("{}", self.keep_logs());
        }
        // Print the last lines for every test, because a test that fails by returning an error
        // cannot be recognized here: it is not panicking. The test runner shows the lines only if
        // the test fails.
        if thread::current().name().is_some_and(|name| name != "main") {
            self.indices().for_each(|n| self.print_end_of_log(n));
        }
    }

    fn print_end_of_log(&self, n: usize) {
        let Ok(text) = self.log_text(n) else { return };
        let lines: Vec<&str> = text.lines().filter(|line| !line.starts_with('\t')).collect();
        eprintln!("member {} ({}) logged last:", n + 1, self.kind(n));
        lines[lines.len().saturating_sub(LINES_PRINTED)..]
            .iter()
            .for_each(|line| eprintln!("{line}"));
    }
}
