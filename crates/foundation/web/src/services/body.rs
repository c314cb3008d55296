//! Reads the bodies of responses, which may stall or never end.

use http_body_util::BodyExt;
use hyper::body::Incoming;
use tokio::time::{Instant, timeout_at};

/// Reads the start of a body, as text. Stops at `bytes_max`, at an error, or at the time `end`.
pub async fn read_body_prefix(mut body: Incoming, bytes_max: usize, end: Instant) -> String {
    let mut bytes = Vec::new();
    while bytes.len() < bytes_max
        && let Ok(Some(Ok(frame))) = timeout_at(end, body.frame()).await
    {
        if let Ok(data) = frame.into_data() {
            let room = bytes_max - bytes.len();
            bytes.extend_from_slice(&data[..data.len().min(room)]);
        }
    }
    String::from_utf8_lossy_owned(bytes)
}

/// Reads a whole body. Returns its start, as text, and whether it contains each word.
pub(crate) async fn search_body<const N: usize>(
    mut body: Incoming,
    bytes_max: usize,
    words: [&str; N],
) -> Result<(String, [bool; N]), String> {
    let mut start = Vec::new();
    let mut window = Vec::new();
    let mut found = [false; N];
    let overlap = words.iter().map(|word| word.len()).max().unwrap_or(0);
    while let Some(frame) = body.frame().await {
        let Ok(data) = frame.map_err(|error| error_with_cause(&error))?.into_data() else {
            continue;
        };
        start.extend_from_slice(&data[..data.len().min(bytes_max - start.len())]);
        // A word may begin in the previous frame.
        window.drain(..window.len().saturating_sub(overlap));
        window.extend_from_slice(&data);
        let text = String::from_utf8_lossy(&window);
        for (is_found, word) in found.iter_mut().zip(words) {
            *is_found |= text.contains(word);
        }
    }
    Ok((String::from_utf8_lossy_owned(start), found))
}

/// Formats an error with its cause, because hyper's own message says little.
#[must_use]
pub fn error_with_cause(error: &hyper::Error) -> String {
    crate::io_error_with_cause(error).to_string()
}
