//! Reads the text files that operators write.
//!
//! A file is UTF-8, unless it begins with the byte order mark of UTF-16. The mark is not part of
//! the text. [`read`] and [`decode`] return the text, and [`entries`] parses the files that list
//! one token, key, login, secret or database per line.
//!
//! # Invariants
//!
//! - No error contains text from the file.

mod encoding;
mod lines;

pub use encoding::{EncodingError, LossyText, decode, decode_lossy};
pub use lines::{Entry, LineError, entries};

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// Reads and decodes a small file.
///
/// # Errors
/// If the file cannot be read or decoded, or is longer than 1 MiB.
pub fn read(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    File::open(path)?.take(FILE_SIZE_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > FILE_SIZE_MAX {
        return Err(io::Error::other(format!("it is longer than {FILE_SIZE_MAX} bytes")));
    }
    decode(&bytes).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

/// Enough for ten thousand tokens.
const FILE_SIZE_MAX: u64 = 1 << 20;
