//! Shows the progress of a long step in one line on stderr, if stderr is a terminal.

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressState, ProgressStyle};
use std::fmt::Write;
use std::time::Duration;

/// Starts the line of a step, which is erased when the result is dropped. `total` is the amount of
/// work, or 0 if that is unknown.
pub(crate) fn progress_line(what: &str, total: u64) -> ProgressBar {
    let what = what.to_owned();
    let write_line = move |state: &ProgressState, line: &mut dyn Write| {
        if state.elapsed() >= QUIET_TIME {
            let _ = write!(line, "{what}: {}", progress_text(state.pos(), total));
        }
    };
    let style = ProgressStyle::with_template("{line}").expect("the template is valid");
    let target = ProgressDrawTarget::stderr_with_hz(UPDATES_PER_SECOND);
    ProgressBar::with_draw_target(None, target).with_style(style.with_key("line", write_line))
}

fn progress_text(done: u64, total: u64) -> String {
    match done.saturating_mul(100).checked_div(total) {
        Some(percent) => format!("{}%", percent.min(100)),
        None => done.to_string(),
    }
}

/// A step that finishes within this time shows no progress.
const QUIET_TIME: Duration = Duration::from_millis(500);
const UPDATES_PER_SECOND: u8 = 2;

#[cfg(test)]
mod tests {
    #[test]
    fn percentage_is_shown_if_the_total_is_known() {
        assert_eq!(super::progress_text(5, 10), "50%");
        assert_eq!(super::progress_text(12, 10), "100%");
        assert_eq!(super::progress_text(12, 0), "12");
    }
}
