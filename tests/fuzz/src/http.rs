//! Compares hyper behind the filter that escapes request targets with hyper alone.
//!
//! The filter finds the boundaries of requests by itself. If it disagreed with hyper about one, it
//! would change a header or a body, or let a client hide one request inside another.

use bytes::Bytes;
use http_body_util::{BodyExt, Empty};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use std::cell::RefCell;
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};
use tokio::io::{AsyncRead, ReadBuf};
use web::TargetEscapingReader;

/// The first byte sets the size of each read, and the others are what a client sends.
pub(crate) fn requests(data: &[u8]) {
    let Some((size, sent)) = data.split_first() else { return };
    let chunked = |bytes| Chunks { bytes, size: usize::from(*size) + 1 };
    let filtered = parse(TargetEscapingReader::new(chunked(sent)));

    // hyper alone stops at the first quote in a query. Up to there, the filter changes nothing.
    let alone = parse(chunked(sent));
    assert!(alone.len() <= filtered.len(), "the filter has lost a request");
    for (alone, filtered) in alone.iter().zip(&filtered) {
        assert_eq!(replace_escapes(&alone.start), replace_escapes(&filtered.start));
        assert_eq!(alone.rest, filtered.rest);
    }

    // Beyond that, it must find the requests that hyper finds with harmless characters instead.
    let harmless = replace_quotes(sent);
    let expected = parse(chunked(&harmless));
    assert!(filtered.len() <= expected.len(), "the filter has made up a request");
    for (expected, filtered) in expected.iter().zip(&filtered) {
        assert_eq!(replace_escapes(&expected.start), replace_escapes(&filtered.start));
        assert_eq!(expected.rest, replace_quotes(&filtered.rest));
    }
}

/// A request as hyper has understood it.
struct ParsedRequest {
    /// The method and the target.
    start: String,
    /// The headers and the body.
    rest: Vec<u8>,
}

/// The complete requests that hyper finds before the input ends or has an error.
fn parse(input: impl AsyncRead + Unpin) -> Vec<ParsedRequest> {
    let found = RefCell::new(Vec::new());
    let record = async |request: Request<Incoming>| {
        let (head, body) = request.into_parts();
        let mut rest = Vec::new();
        for (name, value) in &head.headers {
            rest.extend([name.as_str().as_bytes(), b":", value.as_bytes(), b"\n"].concat());
        }
        rest.extend(body.collect().await?.to_bytes());
        let start = format!("{} {}", head.method, head.uri);
        found.borrow_mut().push(ParsedRequest { start, rest });
        Ok::<_, hyper::Error>(Response::new(Empty::<Bytes>::new()))
    };
    {
        let socket = TokioIo::new(tokio::io::join(input, tokio::io::sink()));
        let service = service_fn(&record);
        let mut connection =
            pin!(http1::Builder::new().half_close(true).serve_connection(socket, service));
        // The input never blocks, so hyper is pending only when it yields.
        while connection.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending() {}
    }
    found.into_inner()
}

fn replace_quotes(bytes: &[u8]) -> Vec<u8> {
    bytes.iter().map(|byte| if b"\"<>".contains(byte) { b'~' } else { *byte }).collect()
}

fn replace_escapes(text: &str) -> Vec<u8> {
    replace_quotes(text.replace("%22", "~").replace("%3C", "~").replace("%3E", "~").as_bytes())
}

/// Yields its bytes in reads of at most `size`.
struct Chunks<'a> {
    bytes: &'a [u8],
    size: usize,
}

impl AsyncRead for Chunks<'_> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let length = self.bytes.len().min(self.size).min(buffer.remaining());
        let (chunk, rest) = self.bytes.split_at(length);
        buffer.put_slice(chunk);
        self.bytes = rest;
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use super::{TargetEscapingReader, parse};

    #[test]
    fn only_the_filter_gets_past_a_quote_in_a_query() {
        let sent = &b"PUT /a HTTP/1.1\r\nContent-Length: 1\r\n\r\n\"GET /?\" HTTP/1.1\r\n\r\n"[..];
        assert_eq!(parse(sent).len(), 1);
        let filtered = parse(TargetEscapingReader::new(sent));
        assert_eq!(filtered[0].rest, b"content-length:1\n\"");
        assert_eq!(filtered[1].start, "GET /?%22");
    }
}
