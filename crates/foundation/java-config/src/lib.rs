//! Reads text as programs in Java do: properties files, and the flags of a JVM.
//!
//! Operators share these files and variables between ZooKeeper and Quorate, so both must read the
//! same in them. The rules are those of `java.util.Properties.load` (JDK 17), and those by which the
//! start scripts of ZooKeeper cut their variables into words. A file goes through these steps:
//!
//! 1. [`decode`] turns its bytes into text.
//! 2. [`entries()`] joins continued lines, and leaves out blank lines and comments.
//! 3. [`Logical::split`] cuts an entry into key and value.
//! 4. [`unescape`] reads the escapes of either.
//!
//! Nothing here knows a key, opens a file or has a limit: callers bound what they read. No input
//! causes a panic, and memory stays in proportion to the input.

mod edit;
mod encoding;
mod entries;
mod escapes;
mod flags;
pub mod tls;

pub use edit::{end_last_line, without, write_entry};
pub use encoding::{Letters, NotText, as_utf_8, decode, for_zookeeper};
pub use entries::{Logical, entries, split};
pub use escapes::{BadEscape, unescape};
pub use flags::{OPTION_VARIABLES, Word, flags, options_as_flags, words};

/// Removes what Java's `String.trim` removes: blanks and control characters.
#[must_use]
pub fn trim(text: &str) -> &str {
    text.trim_matches(|c| c <= ' ')
}

/// What Java takes for white space inside a properties file.
fn is_blank(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\x0c')
}
