//! Tells the user of a command which address the command is waiting for.

use std::io::Write;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

/// Runs a blocking request to `address`, and prints a line to stderr if the response is late.
pub fn with_wait_notice<T>(address: &str, request: impl FnOnce() -> T) -> T {
    let notice = format!("quorate: no response from {address} yet; still waiting\n");
    let (_in_flight, finished) = channel::<()>();
    // The request matters more than the notice, so errors are ignored.
    let _ = std::thread::Builder::new().spawn(move || {
        if finished.recv_timeout(NOTICE_DELAY) == Err(RecvTimeoutError::Timeout) {
            let _ = std::io::stderr().write_all(notice.as_bytes());
        }
    });
    request()
}

const NOTICE_DELAY: Duration = Duration::from_millis(1_500);
