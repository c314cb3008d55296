//! Text at the end of a message, where ZooKeeper and earlier releases ignore it.
//!
//! A suffix consists of the text, its length in four bytes, and a marker of four bytes. The first
//! byte of a marker cannot occur in the UTF-8 text that ends a notification.

/// Appends a suffix to a message, unless the text is empty.
pub(crate) fn append_text(message: &mut Vec<u8>, marker: [u8; 4], text: &str) {
    if let Ok(length @ 1..) = u32::try_from(text.len()) {
        message.extend(text.as_bytes());
        message.extend(length.to_be_bytes());
        message.extend(marker);
    }
}

/// Splits a message into what precedes the suffix, and the suffix's text; `None` if the message
/// does not end with such a suffix.
pub(crate) fn split_off_text(message: &[u8], marker: [u8; 4]) -> Option<(&[u8], &str)> {
    let (rest, length) = message.strip_suffix(&marker)?.split_last_chunk()?;
    let start = rest.len().checked_sub(u32::from_be_bytes(*length).try_into().ok()?)?;
    let (before, text) = rest.split_at(start);
    Some((before, std::str::from_utf8(text).ok()?))
}
