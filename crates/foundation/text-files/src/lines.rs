//! Parses the small files in which operators list tokens, keys, logins, secrets and databases.
//!
//! A file has one entry per line, whose fields are separated by whitespace. A `#` begins a comment
//! at the start of a line or after whitespace, and is an ordinary character elsewhere. A field may
//! be enclosed in single or double quotes. There are no escapes.
//!
//! Invariant: a line that could stand for two different secrets is an error.

use std::io;

/// The lines of a text that are neither empty nor comments.
pub fn entries(text: &str) -> impl Iterator<Item = Entry<'_>> {
    let lines = text.lines().flat_map(|line| line.split('\r')).zip(1..);
    // Files that were joined with `cat` have a byte order mark on later lines too.
    let entries = lines.map(|(text, line)| Entry { line, rest: text.trim_matches(is_padding) });
    entries.filter(|entry| !entry.is_at_end())
}

/// One line, whose fields the caller takes from left to right. A missing field is empty.
pub struct Entry<'a> {
    /// The number of the line, from 1.
    pub line: usize,
    /// The fields that are left, without whitespace around them.
    rest: &'a str,
}

/// Why a line cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {cause}")]
pub struct LineError {
    /// The number of the line, from 1.
    pub line: usize,
    cause: &'static str,
}

impl<'a> Entry<'a> {
    /// Takes the next field.
    ///
    /// # Errors
    /// If its quotes are not a pair.
    pub fn word(&mut self) -> Result<&'a str, LineError> {
        if self.is_at_end() {
            return Ok("");
        }
        if self.rest.starts_with(TYPOGRAPHIC_QUOTES) {
            return Err(self.error("replace the typographic quotes with \" or '"));
        }
        let (word, rest) = if self.rest.starts_with(QUOTES) {
            split_quoted(self.rest).ok_or(self.error(UNCLOSED_QUOTE))?
        } else {
            self.rest.split_once(char::is_whitespace).unwrap_or((self.rest, ""))
        };
        self.rest = rest.trim_start();
        Ok(word)
    }

    /// Takes the next field, which must be the last.
    ///
    /// # Errors
    /// As for [`Entry::word`], and if anything but a comment follows.
    pub fn last_word(&mut self) -> Result<&'a str, LineError> {
        let word = self.word()?;
        if !self.is_at_end() {
            return Err(self.error(TRAILING_TEXT));
        }
        Ok(word)
    }

    /// Takes the rest of the line as one field, which may contain spaces.
    ///
    /// # Errors
    /// If it is unclear whether a `#` or a pair of quotes belongs to the field.
    pub fn last_text(&mut self) -> Result<&'a str, LineError> {
        if self.is_at_end() || self.is_at_quote() {
            return self.last_word();
        }
        let (text, comment) = split_comment(self.rest);
        let after_hash = comment.trim_start_matches('#');
        if after_hash.starts_with(|next: char| !next.is_whitespace()) {
            return Err(self.error(AMBIGUOUS_HASH));
        }
        if ends_with_quoted_part(text) {
            return Err(self.error(AMBIGUOUS_QUOTES));
        }
        self.rest = "";
        Ok(text)
    }

    /// Like [`Entry::last_text`], but a comment may follow only a field in quotes. A passphrase may
    /// contain ` # `, and ZooKeeper accepts a shortened one as the login of another user.
    ///
    /// # Errors
    /// As for [`Entry::last_text`], and if a comment follows a field without quotes.
    pub fn last_password(&mut self) -> Result<&'a str, LineError> {
        let (_, comment) = split_comment(self.rest);
        if !self.is_at_quote() && !comment.is_empty() {
            return Err(self.error(AMBIGUOUS_HASH));
        }
        self.last_text()
    }

    /// An error for this line.
    #[must_use]
    pub fn error(&self, cause: &'static str) -> LineError {
        LineError { line: self.line, cause }
    }

    fn is_at_end(&self) -> bool {
        self.rest.is_empty() || self.rest.starts_with('#')
    }

    fn is_at_quote(&self) -> bool {
        self.rest.starts_with(QUOTES) || self.rest.starts_with(TYPOGRAPHIC_QUOTES)
    }
}

impl From<LineError> for io::Error {
    fn from(error: LineError) -> io::Error {
        io::Error::new(io::ErrorKind::InvalidData, error)
    }
}

/// Splits a text that begins with a quote into the quoted field and the rest. The closing quote is
/// the first that ends a word.
fn split_quoted(text: &str) -> Option<(&str, &str)> {
    let (quote, inner) = text.split_at(1);
    let mut splits = inner.match_indices(quote).map(|(at, _)| (&inner[..at], &inner[at + 1..]));
    splits.find(|(_, rest)| rest.is_empty() || rest.starts_with(char::is_whitespace))
}

/// Splits a text before the first `#` that follows whitespace.
fn split_comment(text: &str) -> (&str, &str) {
    let mut splits = text.match_indices('#').map(|(at, _)| text.split_at(at));
    let found = splits.find(|(before, _)| before.ends_with(char::is_whitespace));
    let (before, comment) = found.unwrap_or((text, ""));
    (before.trim_end(), comment)
}

/// Whether only the secret part is in quotes, as in `Bearer "token"` and `user:"password"`. In
/// `token="value"`, the quotes are HTTP's.
fn ends_with_quoted_part(text: &str) -> bool {
    QUOTES.into_iter().any(|quote| {
        let opening = text.strip_suffix(quote).and_then(|rest| rest.rsplit_once(quote));
        opening.is_some_and(|(before, _)| before.ends_with([' ', '\t', ':']))
    })
}

fn is_padding(character: char) -> bool {
    character.is_whitespace() || character == '\u{feff}'
}

const QUOTES: [char; 2] = ['"', '\''];
const TYPOGRAPHIC_QUOTES: [char; 3] = ['“', '‘', '„'];
const UNCLOSED_QUOTE: &str =
    "a quote is not closed; if it is part of the value, enclose the value in the other kind";
const TRAILING_TEXT: &str = "unexpected text after the value: put a value with spaces in quotes, \
    and begin a comment with #";
const AMBIGUOUS_HASH: &str =
    "the # may begin a comment or be part of the value: put the whole value in quotes";
const AMBIGUOUS_QUOTES: &str = "only a part of the value is in quotes: remove them, or, if they \
    belong to it, enclose the whole value in the other kind";

#[cfg(test)]
mod tests;
