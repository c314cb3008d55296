//! The lines of a trace: a simulator drops them, keeps the last ones, or writes all as they come.

use base::Time;
use std::io::Write;

/// Where the lines of a trace go.
#[derive(Default)]
pub enum Lines {
    /// No lines are kept.
    #[default]
    Nowhere,
    /// The last lines are kept, as many as the number says.
    Kept(Vec<String>, usize),
    /// All lines are written as they come.
    Written(Box<dyn Write>),
}

impl Lines {
    /// Keeps the last `max` lines.
    #[must_use]
    pub fn last(max: usize) -> Lines {
        if max == 0 { Lines::Nowhere } else { Lines::Kept(Vec::new(), max) }
    }

    /// Whether lines are kept or written.
    #[must_use]
    pub fn are_wanted(&self) -> bool {
        !matches!(self, Lines::Nowhere)
    }

    /// Adds a line, which begins with the simulated time in milliseconds. `line` is not called if
    /// no lines are wanted.
    pub fn keep(&mut self, now: Time, line: impl FnOnce() -> String) {
        let at = now.0 as f64 / 1e6;
        match self {
            Lines::Nowhere => {}
            Lines::Kept(kept, max) => {
                kept.push(format!("{at:12.3} {}", line()));
                if kept.len() > *max * 2 {
                    kept.drain(..kept.len() - *max);
                }
            }
            // An error is ignored: the reader of the trace sees that it ends early.
            Lines::Written(to) => drop(writeln!(to, "{at:12.3} {}", line())),
        }
    }

    /// The lines that were kept, oldest first.
    #[must_use]
    pub fn into_kept(self) -> Vec<String> {
        let Lines::Kept(mut kept, max) = self else { return Vec::new() };
        let surplus = kept.len().saturating_sub(max);
        kept.drain(..surplus);
        kept
    }
}
