//! Shows how far a long step is: one line on stderr, if that is a terminal.

use std::io::{IsTerminal, Write, stderr};
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// A step that is done in this time needs no progress; and how often the line changes.
const STEP_TIME: Duration = Duration::from_millis(500);

/// The progress of one step.
#[derive(Debug)]
pub(crate) struct Progress {
    what: String,
    /// How much there is to do; 0 if nobody knows.
    total: u64,
    /// The amount that is done, and when the line was written; `None` without a terminal.
    line: Option<Mutex<Line>>,
}

#[derive(Debug)]
struct Line {
    done: u64,
    written_at: Instant,
    is_there: bool,
}

impl Progress {
    /// A step that begins now.
    pub(crate) fn new(what: &str, total: u64) -> Progress {
        let line = Line { done: 0, written_at: Instant::now(), is_there: false };
        let line = stderr().is_terminal().then(|| Mutex::new(line));
        Progress { what: what.to_owned(), total, line }
    }

    /// So much more is done.
    pub(crate) fn add(&self, amount: u64) {
        let Some(line) = &self.line else { return };
        let Ok(mut line) = line.lock() else { return };
        line.done += amount;
        if line.written_at.elapsed() >= STEP_TIME {
            (line.written_at, line.is_there) = (Instant::now(), true);
            eprint!("\r{}: {}   ", self.what, text(line.done, self.total));
            let _ = stderr().flush();
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if self.line.as_ref().and_then(|line| line.lock().ok()).is_some_and(|line| line.is_there) {
            eprint!("\r{:width$}\r", "", width = self.what.len() + 32);
        }
    }
}

fn text(done: u64, total: u64) -> String {
    match done.saturating_mul(100).checked_div(total) {
        Some(percent) => format!("{}%", percent.min(100)),
        None => done.to_string(),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_share_is_shown_if_the_whole_is_known() {
        assert_eq!(super::text(5, 10), "50%");
        assert_eq!(super::text(12, 10), "100%");
        assert_eq!(super::text(12, 0), "12");
    }
}
