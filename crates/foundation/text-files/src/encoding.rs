//! Turns the bytes of a file into text.

use encoding_rs::{Encoding, UTF_8};

/// Why a file is not text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EncodingError {
    /// The file is in another encoding, such as ISO-8859-1.
    #[error("the file is not valid UTF-8")]
    InvalidUtf8,
    /// The file has the byte order mark of UTF-16, and is truncated or mixes encodings.
    #[error("the file starts as UTF-16 but is not valid UTF-16")]
    InvalidUtf16,
    /// One of the first two characters is U+0000.
    #[error("the file has zero bytes, as UTF-16 without a byte order mark does: save it as UTF-8")]
    ZeroByte,
}

/// The text of a file that need not be valid UTF-8.
#[derive(Debug)]
pub struct LossyText<'a> {
    /// The text, with U+FFFD in place of bytes that are not UTF-8.
    pub text: String,
    /// The bytes after the byte order mark, if any; `None` for UTF-16.
    pub bytes: Option<&'a [u8]>,
    is_exact: bool,
}

/// Decodes a file.
///
/// # Errors
/// If any part of it is malformed.
pub fn decode(bytes: &[u8]) -> Result<String, EncodingError> {
    let decoded = decode_lossy(bytes)?;
    if decoded.is_exact { Ok(decoded.text) } else { Err(EncodingError::InvalidUtf8) }
}

/// Decodes a file that ZooKeeper reads too, which accepts any bytes.
///
/// # Errors
/// As for [`decode`], but never [`EncodingError::InvalidUtf8`].
pub fn decode_lossy(bytes: &[u8]) -> Result<LossyText<'_>, EncodingError> {
    let (text, encoding, is_malformed) = UTF_8.decode(bytes);
    // UTF-16 without a mark can be valid UTF-8, and would be parsed as unknown keys or tokens.
    if text.chars().take(2).any(|character| character == '\0') {
        return Err(EncodingError::ZeroByte);
    }
    if is_malformed && encoding != UTF_8 {
        return Err(EncodingError::InvalidUtf16);
    }
    let mark_size = Encoding::for_bom(bytes).map_or(0, |(_, size)| size);
    let bytes = if encoding == UTF_8 { Some(&bytes[mark_size..]) } else { None };
    Ok(LossyText { text: text.into_owned(), bytes, is_exact: !is_malformed })
}

#[cfg(test)]
mod tests {
    use super::{EncodingError, decode, decode_lossy};

    #[test]
    fn a_byte_order_mark_selects_the_encoding() {
        let files: [&[u8]; 4] =
            [b"a\xc3\xa9", b"\xef\xbb\xbfa\xc3\xa9", b"\xff\xfea\0\xe9\0", b"\xfe\xff\0a\0\xe9"];
        for file in files {
            assert_eq!(decode(file).as_deref(), Ok("aé"), "{file:?}");
        }
        assert_eq!(decode(b"").as_deref(), Ok(""));
    }

    #[test]
    fn other_encodings_are_refused() {
        let files: [(&[u8], _); 6] = [
            (b"caf\xe9", EncodingError::InvalidUtf8),
            (b"\xff\xfea\0b", EncodingError::InvalidUtf16),
            (b"\xff\xfe\x00\xd8", EncodingError::InvalidUtf16),
            (b"a\0\xe9\0", EncodingError::ZeroByte),
            (b"\0a\0b", EncodingError::ZeroByte),
            (b"\xff\xfe\0\0a\0\0\0", EncodingError::ZeroByte),
        ];
        for (file, error) in files {
            assert_eq!(decode(file), Err(error), "{file:?}");
        }
    }

    #[test]
    fn lossy_text_keeps_the_bytes() {
        let decoded = decode_lossy(b"\xef\xbb\xbfcaf\xe9").unwrap();
        assert_eq!((&*decoded.text, decoded.bytes), ("caf\u{fffd}", Some(&b"caf\xe9"[..])));
        assert_eq!(decode_lossy(b"\xff\xfea\0").unwrap().bytes, None);
    }
}
