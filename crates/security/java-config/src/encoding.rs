//! Decodes the bytes of a file, and reports whether the encoding is ambiguous.
//!
//! Java reads properties files as ISO-8859-1 (one character per byte), while editors write UTF-8.
//! The two encodings agree for ASCII, and all syntax characters are ASCII. For non-ASCII text,
//! callers can keep both interpretations. The encoding is considered per entry, not per file,
//! because the bytes in a comment say nothing about how a path elsewhere in the file is encoded.
//! Some Windows editors write UTF-16 files. Java cannot read these, and their encoding is
//! unambiguous.

use crate::{BadEscape, trim, unescape};
use std::borrow::Cow;

/// The decoded text of a file.
#[derive(Debug, PartialEq, Eq)]
pub enum DecodedText {
    /// One character per byte, as Java reads the file. The bytes may be intended as UTF-8.
    OfBytes(String),
    /// Text whose encoding is unambiguous.
    Certain(String),
}

/// The file starts as UTF-16 but is not valid UTF-16.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the file starts as UTF-16 but is not valid UTF-16")]
pub struct InvalidUtf16;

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

    /// The whole text, for files that only Quorate reads. Bytes that are valid UTF-8 are decoded as
    /// UTF-8.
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
/// If the file starts as UTF-16 but is not valid UTF-16.
pub fn decode(bytes: &[u8]) -> Result<DecodedText, InvalidUtf16> {
    let Some((order, rest)) = detect_utf_16(bytes) else {
        let bytes = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes);
        return Ok(DecodedText::OfBytes(bytes.iter().map(|&byte| char::from(byte)).collect()));
    };
    let units = rest.as_chunks::<2>().0.iter().copied().map(order);
    match char::decode_utf16(units).collect::<Result<String, _>>() {
        Ok(text) if rest.len().is_multiple_of(2) => Ok(DecodedText::Certain(text)),
        Ok(_) | Err(_) => Err(InvalidUtf16),
    }
}

/// Treats each character as a byte and decodes the bytes as UTF-8; `None` if they are invalid.
#[must_use]
pub fn as_utf_8(messages: &str) -> Option<String> {
    let bytes = messages.chars().map(|c| u8::try_from(u32::from(c)).ok());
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

type Utf16UnitDecoder = fn([u8; 2]) -> u16;

/// The byte order and content of a UTF-16 file; `None` for any other file. UTF-16 is detected by
/// its byte order mark, or by a zero byte in the first character. Text in other encodings contains
/// no zero bytes.
fn detect_utf_16(bytes: &[u8]) -> Option<(Utf16UnitDecoder, &[u8])> {
    let (little, big): (Utf16UnitDecoder, Utf16UnitDecoder) =
        (u16::from_le_bytes, u16::from_be_bytes);
    match bytes {
        [0xff, 0xfe, rest @ ..] => Some((little, rest)),
        [0xfe, 0xff, rest @ ..] => Some((big, rest)),
        [1..=u8::MAX, 0, ..] => Some((little, bytes)),
        [0, 1..=u8::MAX, ..] => Some((big, bytes)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::{DecodedText, as_utf_8, decode, for_zookeeper};
    use crate::{entries, unescape};
    use proptest::prelude::*;

    fn utf_16(text: &str, order: fn(u16) -> [u8; 2], mark: bool) -> Vec<u8> {
        let mark = mark.then_some('\u{feff}');
        let text: String = mark.into_iter().chain(text.chars()).collect();
        text.encode_utf16().flat_map(order).collect()
    }

    #[test]
    fn text_beyond_ascii_has_two_readings_unless_its_encoding_is_certain() {
        let read = |messages: &DecodedText| messages.unescape_and_trim(messages.as_str());
        let bytes = decode("\\u0041é ".as_bytes()).unwrap();
        assert_eq!(read(&bytes), Ok(("Aé".to_owned(), Some("AÃ©".to_owned()))));
        assert_eq!(read(&decode(b"\xe9").unwrap()), Ok(("é".to_owned(), None)));
        assert_eq!(read(&DecodedText::Certain("é".to_owned())), Ok(("é".to_owned(), None)));
    }

    #[test]
    fn byte_order_marks_are_detected_and_stripped() {
        let certain = Ok(DecodedText::Certain("a=\u{e9}".to_owned()));
        for order in [u16::to_le_bytes, u16::to_be_bytes] {
            for mark in [true, false] {
                assert_eq!(decode(&utf_16("a=\u{e9}", order, mark)), certain);
            }
        }
        assert_eq!(decode(b"\xef\xbb\xbf1").map(DecodedText::into_plain), Ok("1".to_owned()));
        assert_eq!(decode(b"\xe9").map(DecodedText::into_plain), Ok("\u{e9}".to_owned()));
        assert_eq!(decode(b""), Ok(DecodedText::OfBytes(String::new())));
        assert!(decode(b"\xff\xfea\0b").is_err(), "half a letter");
        assert!(decode(b"\xff\xfe\x00\xd8").is_err(), "half a pair");
    }

    proptest! {
        #[test]
        fn utf_8_round_trips(text in any::<String>()) {
            let messages = text.bytes().map(char::from).collect::<String>();
            prop_assert_eq!(as_utf_8(&messages), Some(text));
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
                let messages = decode(bytes).unwrap();
                let entry = |(key, value): (&str, &str)| (unescape(key), unescape(value));
                entries(messages.as_str()).map(|line| entry(line.split())).collect()
            };
            let file = utf_16(&text, u16::to_le_bytes, true);
            let written = for_zookeeper(&file);
            prop_assert!(written.is_ascii());
            prop_assert_eq!(read(&written), read(&file));
        }
    }
}
