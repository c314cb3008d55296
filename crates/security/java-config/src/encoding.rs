//! The two readings of non-ASCII text in ZooKeeper's files.
//!
//! Java reads properties files as ISO-8859-1 (one character per byte), while editors write UTF-8.
//! Sites have files of both kinds, and with one reading for all, some would lose a password or a
//! data directory. The two encodings agree for ASCII, and all syntax characters are ASCII, so the
//! file is parsed as Java parses it. The reading is chosen per entry, because the bytes in a
//! comment say nothing about how a path elsewhere in the file is encoded. Java cannot read UTF-16,
//! so such a file has only one reading.

use crate::{BadEscape, trim, unescape};
use std::borrow::Cow;
use text_files::EncodingError;

/// The decoded text of a file.
#[derive(Debug, PartialEq, Eq)]
pub enum DecodedText {
    /// One character per byte, as Java reads the file. The bytes may be intended as UTF-8.
    OfBytes(String),
    /// Text whose encoding is unambiguous.
    Certain(String),
}

impl DecodedText {
    /// The text for [`crate::entries()`].
    #[must_use]
    pub fn as_str(&self) -> &str {
        match self {
            Self::OfBytes(text) | Self::Certain(text) => text,
        }
    }

    /// Unescapes and trims a key or value of this text. If the bytes are non-ASCII and may be
    /// intended as UTF-8, returns the UTF-8 interpretation first and Java's interpretation second.
    ///
    /// # Errors
    /// If an escape does not denote a character.
    pub fn unescape_and_trim(&self, part: &str) -> Result<(String, Option<String>), BadEscape> {
        let by_letter = trim(&unescape(part)?).to_owned();
        let utf_8 = match self {
            Self::OfBytes(_) if !part.is_ascii() => as_utf_8(part),
            Self::OfBytes(_) | Self::Certain(_) => None,
        };
        match utf_8 {
            Some(part) => Ok((trim(&unescape(&part)?).to_owned(), Some(by_letter))),
            None => Ok((by_letter, None)),
        }
    }

    /// The whole text, for files without entries. It is the UTF-8 reading if there is one.
    #[must_use]
    pub fn into_plain(self) -> String {
        match self {
            Self::OfBytes(text) => as_utf_8(&text).unwrap_or(text),
            Self::Certain(text) => text,
        }
    }
}

/// Decodes the bytes of a file and strips the byte order mark.
///
/// # Errors
/// If the file is malformed UTF-16, or UTF-16 without a byte order mark.
pub fn decode(bytes: &[u8]) -> Result<DecodedText, EncodingError> {
    let decoded = text_files::decode_lossy(bytes)?;
    Ok(match decoded.bytes {
        Some(bytes) => DecodedText::OfBytes(bytes.iter().copied().map(char::from).collect()),
        None => DecodedText::Certain(decoded.text),
    })
}

/// Treats each character as a byte and decodes the bytes as UTF-8; `None` if they are invalid.
fn as_utf_8(text: &str) -> Option<String> {
    let bytes = text.chars().map(|c| u8::try_from(c).ok());
    String::from_utf8(bytes.collect::<Option<Vec<u8>>>()?).ok()
}

/// Converts a properties file to a form that ZooKeeper can read. A UTF-16 file becomes ASCII with
/// escapes; any other file is unchanged.
#[must_use]
pub fn for_zookeeper(bytes: &[u8]) -> Cow<'_, [u8]> {
    match decode(bytes) {
        Ok(DecodedText::Certain(text)) => Cow::Owned(escape_non_ascii(&text).into_bytes()),
        Ok(DecodedText::OfBytes(_)) | Err(_) => Cow::Borrowed(bytes),
    }
}

/// Escapes non-ASCII characters as `\uXXXX`. If a redundant backslash already precedes such a
/// character, that backslash becomes the start of the escape.
fn escape_non_ascii(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut open = false;
    for c in text.chars() {
        if c.is_ascii() {
            out.push(c);
            open = c == '\\' && !open;
            continue;
        }
        for unit in c.encode_utf16(&mut [0; 2]) {
            let backslash = if std::mem::take(&mut open) { "" } else { "\\" };
            out.push_str(&format!("{backslash}u{unit:04x}"));
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::{DecodedText, as_utf_8, decode, for_zookeeper};
    use crate::{entries, unescape};
    use proptest::prelude::*;

    fn utf_16(text: &str) -> Vec<u8> {
        format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
    }

    #[test]
    fn text_beyond_ascii_has_two_readings_unless_its_encoding_is_certain() {
        let read = |decoded: &DecodedText| decoded.unescape_and_trim(decoded.as_str());
        let bytes = decode("\\u0041é ".as_bytes()).unwrap();
        assert_eq!(read(&bytes), Ok(("Aé".to_owned(), Some("AÃ©".to_owned()))));
        assert_eq!(read(&decode(b"\xe9").unwrap()), Ok(("é".to_owned(), None)));
        assert_eq!(read(&DecodedText::Certain("é".to_owned())), Ok(("é".to_owned(), None)));
    }

    #[test]
    fn only_utf_16_is_certain() {
        let of_bytes = |text: &str| Ok(DecodedText::OfBytes(text.to_owned()));
        assert_eq!(decode(&utf_16("a=é")), Ok(DecodedText::Certain("a=é".to_owned())));
        assert_eq!(decode("\u{feff}a=é".as_bytes()), of_bytes("a=Ã©"));
        assert_eq!(decode(b"\x80\xe9"), of_bytes("\u{80}é"), "ISO-8859-1, not Windows-1252");
        assert_eq!(decode(b"\xe9").map(DecodedText::into_plain), Ok("é".to_owned()));
    }

    proptest! {
        #[test]
        fn utf_8_round_trips(text in any::<String>()) {
            let characters = text.bytes().map(char::from).collect::<String>();
            prop_assert_eq!(as_utf_8(&characters), Some(text));
        }

        #[test]
        fn any_bytes_are_text_or_an_error(bytes in prop::collection::vec(any::<u8>(), 0..100)) {
            let _ = decode(&bytes).map(DecodedText::into_plain);
        }

        #[test]
        fn conversion_for_zookeeper_preserves_entries(
            text in "([a-c=: #!\\\\\r\n]|u00|\u{e9}|\u{1f600}|\u{20ac}){0,40}",
        ) {
            let read = |bytes: &[u8]| -> Vec<_> {
                let decoded = decode(bytes).unwrap();
                let entry = |(key, value): (&str, &str)| (unescape(key), unescape(value));
                entries(decoded.as_str()).map(|line| entry(line.split())).collect()
            };
            let file = utf_16(&text);
            let written = for_zookeeper(&file);
            prop_assert!(written.is_ascii());
            prop_assert_eq!(read(&written), read(&file));
        }
    }
}
