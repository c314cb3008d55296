//! Parses configuration as Java programs do: properties files and JVM flags. The [`tls`] module has
//! ZooKeeper's TLS settings as types.
//!
//! Operators share these files and variables between ZooKeeper and Quorate, so both must interpret
//! them identically. Files follow the rules of `java.util.Properties.load` (JDK 17). Variables are
//! split into words as ZooKeeper's start scripts split them. A file is parsed in these steps:
//!
//! 1. [`decode`] turns its bytes into text.
//! 2. [`entries()`] joins continuation lines, and skips blank lines and comments.
//! 3. [`LogicalLine::split`] splits an entry into key and value.
//! 4. [`unescape`] resolves the escapes in the key and the value.
//!
//! # Invariants
//!
//! - The parsers know no specific key.
//! - The crate does no I/O and contains no cryptography.
//! - No input causes a panic, and memory use is proportional to the input. There is no size limit:
//!   callers must bound the input.

mod edit;
mod encoding;
mod entries;
mod escapes;
mod flags;
pub mod tls;

pub use edit::{end_last_line, without_entries, write_entry};
pub use encoding::{DecodedText, decode, for_zookeeper};
pub use entries::{LogicalLine, entries, split};
pub use escapes::{BadEscape, unescape};
pub use flags::{FlagToken, OPTION_VARIABLES, options_as_flags, split_flags, split_words};

/// Trims spaces and control characters, like Java's `String.trim`.
#[must_use]
pub fn trim(text: &str) -> &str {
    text.trim_matches(|c| c <= ' ')
}

/// Whether Java treats `c` as whitespace in a properties file.
fn is_blank(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\x0c')
}
