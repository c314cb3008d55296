//! Percent-encodes the characters `"`, `<` and `>` in the request targets of a connection.
//!
//! Go's HTTP server accepts these characters, so users of Consul write `?filter=Service=="web"`.
//! But hyper rejects such a request with an empty response. This reader tracks where each request
//! begins and ends, so that it can leave headers and bodies unchanged. If the reader cannot
//! determine a request's length, as with chunk extensions and trailers, it changes nothing after
//! that request.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, ReadBuf};

/// Wraps a reader of HTTP requests, and converts their targets so that hyper accepts them.
#[derive(Debug)]
pub struct TargetEscapingReader<R> {
    inner: R,
    escaper: TargetEscaper,
    /// Converted bytes that did not fit into the last read.
    rest: Vec<u8>,
}

#[derive(Debug, Default)]
struct TargetEscaper {
    part: ParseState,
    /// The beginning of the current line, in lowercase.
    line: Vec<u8>,
    content_length: u64,
    is_chunked: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum ParseState {
    #[default]
    RequestLine,
    Headers,
    /// Inside a body, with this many bytes remaining.
    Body(u64),
    ChunkSize,
    /// Inside a chunk, with this many bytes remaining, including its line end.
    Chunk(u64),
    /// After the last chunk, before the empty line that ends the request.
    LastChunk,
}

impl<R> TargetEscapingReader<R> {
    /// Wraps the reading half of a new connection.
    pub fn new(inner: R) -> TargetEscapingReader<R> {
        TargetEscapingReader { inner, escaper: TargetEscaper::default(), rest: Vec::new() }
    }
}

impl TargetEscaper {
    /// Advances the parser over the next bytes. Returns the converted bytes, or `None` if they need
    /// no conversion.
    fn escape_chunk(&mut self, bytes: &[u8]) -> Option<Vec<u8>> {
        let (mut converted, mut copied, mut at) = (Vec::new(), 0, 0);
        while let Some(byte) = bytes.get(at) {
            if let ParseState::Body(left) | ParseState::Chunk(left) = &mut self.part {
                let skipped = (*left).min((bytes.len() - at) as u64);
                *left -= skipped;
                if self.part == ParseState::Body(0) {
                    self.part = ParseState::RequestLine;
                } else if self.part == ParseState::Chunk(0) {
                    self.part = ParseState::ChunkSize;
                }
                at += skipped as usize;
                continue;
            }
            at += 1;
            match byte {
                b'\n' => self.end_line(),
                b'\r' if self.part != ParseState::LastChunk => {}
                b'"' | b'<' | b'>' if self.part == ParseState::RequestLine => {
                    converted.extend_from_slice(&bytes[copied..at - 1]);
                    converted.extend_from_slice(format!("%{byte:02X}").as_bytes());
                    copied = at;
                }
                _ if self.line.len() < LINE_MAX => self.line.push(byte.to_ascii_lowercase()),
                _ => {}
            }
        }
        (copied > 0).then(|| [&converted, &bytes[copied..]].concat())
    }

    fn end_line(&mut self) {
        self.part = match (self.part, &self.line[..]) {
            (ParseState::RequestLine, []) | (ParseState::LastChunk, b"\r") => {
                ParseState::RequestLine
            }
            (ParseState::RequestLine, _) => {
                (self.content_length, self.is_chunked) = (0, false);
                ParseState::Headers
            }
            (ParseState::Headers, []) if self.is_chunked => ParseState::ChunkSize,
            (ParseState::Headers, []) => ParseState::Body(self.content_length),
            (ParseState::Headers, header) => {
                if let Some(digits) = header.strip_prefix(b"content-length:") {
                    self.content_length = self.parse_length(digits, 10).unwrap_or(u64::MAX);
                }
                // hyper closes the connection unless the last encoding is `chunked`.
                self.is_chunked |= header.starts_with(b"transfer-encoding:");
                ParseState::Headers
            }
            (ParseState::ChunkSize, digits) => match self.parse_length(digits, 16) {
                Some(0) => ParseState::LastChunk,
                Some(size) => ParseState::Chunk(size.saturating_add(2)),
                None => UNKNOWN_LENGTH,
            },
            (ParseState::LastChunk | ParseState::Body(_) | ParseState::Chunk(_), _) => {
                UNKNOWN_LENGTH
            }
        };
        self.line.clear();
    }

    /// Parses the end of the current line, unless that was too long to keep.
    fn parse_length(&self, digits: &[u8], radix: u32) -> Option<u64> {
        let digits = str::from_utf8(digits).ok().filter(|_| self.line.len() < LINE_MAX)?;
        u64::from_str_radix(digits.trim(), radix).ok()
    }
}

impl<R: AsyncRead + Unpin> AsyncRead for TargetEscapingReader<R> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.rest.is_empty() {
            let start = buffer.filled().len();
            ready!(Pin::new(&mut this.inner).poll_read(cx, buffer))?;
            let Some(converted) = this.escaper.escape_chunk(&buffer.filled()[start..]) else {
                return Poll::Ready(Ok(()));
            };
            buffer.set_filled(start);
            this.rest = converted;
        }
        let length = this.rest.len().min(buffer.remaining());
        buffer.put_slice(this.rest.drain(..length).as_slice());
        Poll::Ready(Ok(()))
    }
}

/// How many bytes of a line are kept. That is enough for the headers that determine a body's
/// length.
const LINE_MAX: usize = 48;
/// The state in which the rest of the connection stays unchanged.
const UNKNOWN_LENGTH: ParseState = ParseState::Body(u64::MAX);

#[cfg(test)]
mod tests {
    use super::TargetEscaper;

    #[test]
    fn only_targets_change_however_the_bytes_are_split() {
        let requests = |quote: &str| {
            format!(
                "GET /a?f={quote}x{quote} HTTP/1.1\r\nETag: \"1\"\r\n\r\n\
                 PUT /{quote} HTTP/1.1\r\nContent-LENGTH: 9\r\n\r\n\n\n\"a\"\r\n\r\n\r\n\
                 GET /?{quote} HTTP/1.1\r\n\r\n\
                 PUT /{quote} HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n3\r\n\n\n\"\r\n\
                 B\r\n0\r\n\r\n\"    \"\r\n0\r\n\r\n\
                 PUT /{quote} HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\nA: \"\r\n\r\n"
            )
        };
        let raw = requests("\"");
        for size in 1..=raw.len() {
            let mut escaper = TargetEscaper::default();
            let convert = |part: &[u8]| escaper.escape_chunk(part).unwrap_or_else(|| part.to_vec());
            let converted: Vec<u8> = raw.as_bytes().chunks(size).flat_map(convert).collect();
            assert_eq!(String::from_utf8(converted).unwrap(), requests("%22"), "{size}");
        }
    }
}
