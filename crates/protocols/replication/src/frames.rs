//! The framing of messages on a connection between two members.
//!
//! ```text
//! | length of the body | CRC-32C of the body | body: kind, fields |
//! | 4 bytes            | 4 bytes             |                    |   all little-endian
//! ```
//! Decoders never panic. They allocate memory only for bytes that have been received, not for the
//! size that a length field claims.

use bytes::{Buf, BufMut, Bytes};
use crc32c::crc32c;

/// Appends a frame with this body.
pub fn put_frame(out: &mut Vec<u8>, put: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    out.reserve(SMALL_FRAME_BYTES);
    out.put_slice(&[0; HEADER]);
    put(out);
    let body = &out[start + HEADER..];
    let len = u32::try_from(body.len()).expect("no frame is larger than its limit");
    let crc = crc32c(body);
    out[start..start + 4].copy_from_slice(&len.to_le_bytes());
    out[start + 4..start + 8].copy_from_slice(&crc.to_le_bytes());
}

/// The length of the first frame in `bytes`, including the header; `Ok(None)` if it is incomplete.
///
/// # Errors
/// If the frame is longer than `max` or has no body.
pub fn frame_len(bytes: &[u8], max: usize) -> Result<Option<usize>, &'static str> {
    let Some(len) = bytes.first_chunk::<4>() else { return Ok(None) };
    let len = u32::from_le_bytes(*len) as usize;
    if len == 0 {
        return Err("it is empty");
    }
    if len > max {
        return Err("it exceeds the size limit");
    }
    Ok((bytes.len() >= HEADER + len).then_some(HEADER + len))
}

/// The body of a frame whose length was determined with [`frame_len`].
///
/// # Errors
/// If the checksum is wrong.
#[inline]
pub fn body(frame: &Bytes) -> Result<&[u8], &'static str> {
    let (header, body) = frame.split_at_checked(HEADER).ok_or(SHORT)?;
    let crc = u32::from_le_bytes([header[4], header[5], header[6], header[7]]);
    if crc32c(body) == crc { Ok(body) } else { Err("its checksum does not match") }
}

/// Decodes a frame with `read`, which must consume the whole body.
///
/// # Errors
/// If the checksum is wrong, `read` fails, or bytes are left over.
#[inline]
pub fn decode<M>(
    frame: &Bytes,
    read: impl FnOnce(&Bytes, &mut &[u8]) -> Result<M, &'static str>,
) -> Result<M, &'static str> {
    let mut body = body(frame)?;
    let message = read(frame, &mut body)?;
    if body.is_empty() { Ok(message) } else { Err("it has trailing bytes") }
}

/// Takes the rest of the body as a slice of the frame, without copying.
#[inline]
pub fn take_rest(frame: &Bytes, body: &mut &[u8]) -> Bytes {
    frame.slice_ref(std::mem::take(body))
}

/// Splits bytes into complete frames.
pub fn split_frames(bytes: &Bytes) -> impl Iterator<Item = Bytes> {
    let mut rest = bytes.clone();
    std::iter::from_fn(move || {
        let len = frame_len(&rest, rest.len()).ok()??;
        Some(rest.split_to(len))
    })
}

/// Appends 64-bit integers.
#[inline]
pub fn put_words(out: &mut Vec<u8>, words: &[u64]) {
    words.iter().for_each(|word| out.put_u64_le(*word));
}

/// Appends bytes with a length prefix.
#[inline]
pub fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    out.put_u32_le(u32::try_from(bytes.len()).expect("no item is larger than its limit"));
    out.put_slice(bytes);
}

/// Reads a byte.
///
/// # Errors
/// If the body is too short.
#[inline]
pub fn read_u8(body: &mut &[u8]) -> Result<u8, &'static str> {
    body.try_get_u8().map_err(truncated_error)
}

/// Reads a byte of `count` flags.
///
/// # Errors
/// If the body is too short or other bits are set.
pub fn read_flags(body: &mut &[u8], count: u32) -> Result<u8, &'static str> {
    let flags = read_u8(body)?;
    if flags >> count == 0 { Ok(flags) } else { Err("it has unknown flags") }
}

/// Reads 64-bit integers.
///
/// # Errors
/// If the body is too short.
#[inline]
pub fn read_words<const N: usize>(body: &mut &[u8]) -> Result<[u64; N], &'static str> {
    let mut words = [0; N];
    for word in &mut words {
        *word = body.try_get_u64_le().map_err(truncated_error)?;
    }
    Ok(words)
}

/// Reads a 16-bit integer, such as a version.
///
/// # Errors
/// If the body is too short.
pub fn read_u16(body: &mut &[u8]) -> Result<u16, &'static str> {
    body.try_get_u16_le().map_err(truncated_error)
}

/// Reads bytes that [`put_bytes`] wrote.
///
/// # Errors
/// If the body is shorter than the length prefix claims.
#[inline]
pub fn read_bytes<'b>(body: &mut &'b [u8]) -> Result<&'b [u8], &'static str> {
    let len = body.try_get_u32_le().map_err(truncated_error)? as usize;
    let (bytes, tail) = body.split_at_checked(len).ok_or(SHORT)?;
    *body = tail;
    Ok(bytes)
}

fn truncated_error(_: bytes::TryGetError) -> &'static str {
    SHORT
}

/// Length and checksum, in bytes.
pub const HEADER: usize = 8;
/// The error for a frame that ends within its fields.
pub const SHORT: &str = "it is shorter than its fields";
/// The maximum size of a frame without items, including the header, in bytes.
const SMALL_FRAME_BYTES: usize = 64;
