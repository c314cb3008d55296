//! The fast path. It answers simple requests immediately, and sends the responses to pipelined
//! requests with a single write.
//!
//! A port with heavy traffic provides an [`Express`]. The `Express` handles simple requests: those
//! that have no body and never have to wait. All other requests are served by hyper. When the first
//! request that is not simple arrives, hyper takes over the connection permanently.

use crate::access::Guard;
use crate::connection::{Stream, first};
use httparse::{EMPTY_HEADER, Status};
use std::fmt::Write;
use std::io;
use std::pin::pin;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::watch;
use tokio::time::timeout;

/// Responds to the simple requests of a port without blocking.
pub trait Express: std::fmt::Debug + Send + Sync {
    /// Responds to a GET request. `target` is the request's path and query, and the
    /// [`token`](crate::token) comes from its headers. Returns `false` to leave the request to the
    /// port's routes.
    fn answer(&self, target: &str, token: Option<&str>, reply: &mut Reply) -> bool;
}

/// Buffered responses for one client.
#[derive(Debug, Default)]
pub struct Reply {
    bytes: Vec<u8>,
    /// The cached `date` header, and the second for which it is valid.
    date: (u64, String),
}

impl Reply {
    /// Adds a complete response. A header is omitted if its value contains control characters,
    /// because such characters could end the header early.
    pub fn add<'a>(
        &mut self,
        status: u16,
        headers: impl Iterator<Item = (&'a str, &'a str)>,
        body: &[u8],
    ) {
        self.set_date();
        let bytes = &mut self.bytes;
        bytes.extend_from_slice(b"HTTP/1.1 ");
        push_number(bytes, usize::from(status));
        bytes.extend_from_slice(if status == 200 { b" OK\r\n" } else { b" \r\n" });
        let is_text = |value: &str| !value.bytes().any(|byte| byte.is_ascii_control());
        for (name, value) in headers.filter(|(_, value)| is_text(value)) {
            for part in [name.as_bytes(), b": ", value.as_bytes(), b"\r\n"] {
                bytes.extend_from_slice(part);
            }
        }
        bytes.extend_from_slice(self.date.1.as_bytes());
        bytes.extend_from_slice(b"content-length: ");
        push_number(bytes, body.len());
        bytes.extend_from_slice(b"\r\n\r\n");
        bytes.extend_from_slice(body);
    }

    fn set_date(&mut self) {
        let now = SystemTime::now();
        let second = now.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs());
        if self.date.0 != second || self.date.1.is_empty() {
            self.date.0 = second;
            self.date.1.clear();
            let date = httpdate::HttpDate::from(now);
            write!(self.date.1, "date: {date}\r\n").expect("memory never fails");
        }
    }
}

fn push_number(bytes: &mut Vec<u8>, number: usize) {
    let mut digits = [0; 20];
    let mut at = digits.len();
    let mut rest = number;
    loop {
        at -= 1;
        digits[at] = b'0' + (rest % 10) as u8;
        rest /= 10;
        if rest == 0 {
            break;
        }
    }
    bytes.extend_from_slice(&digits[at..]);
}

/// Serves a connection until a request arrives that is not simple. Returns the bytes that were read
/// but not handled; `None` if the connection has ended or the port is closing.
pub(crate) async fn serve(
    stream: &mut Box<dyn Stream>,
    express: &dyn Express,
    guard: &Guard,
    idle_max: Duration,
    mut stopping: watch::Receiver<bool>,
) -> Option<Vec<u8>> {
    let (mut read, mut reply) = (Vec::with_capacity(READ_BYTES), Reply::default());
    let mut stopped = pin!(async { drop(stopping.wait_for(|stopping| *stopping).await) });
    loop {
        let come = first(timeout(idle_max, stream.read_buf(&mut read)), stopped.as_mut());
        let Some(Ok(Ok(1..))) = come.await else { return None };
        let mut answered = 0;
        let is_other = loop {
            match simple(&read[answered..], guard) {
                Next::Request(target, token, length) => {
                    if !express.answer(target, token, &mut reply) {
                        break true;
                    }
                    answered += length;
                }
                Next::Part => break false,
                Next::Other => break true,
            }
            if reply.bytes.len() >= REPLY_BYTES {
                send(stream, &mut reply).await.ok()?;
            }
        };
        send(stream, &mut reply).await.ok()?;
        read.drain(..answered);
        // The rest of a partial request usually arrives with the next read. If not, hyper takes
        // over and enforces its timeout.
        if is_other || (answered == 0 && !read.is_empty()) {
            return Some(read);
        }
    }
}

async fn send(stream: &mut Box<dyn Stream>, reply: &mut Reply) -> io::Result<()> {
    if reply.bytes.is_empty() {
        return Ok(());
    }
    stream.write_all(&reply.bytes).await?;
    stream.flush().await?;
    reply.bytes.clear();
    reply.bytes.shrink_to(REPLY_BYTES);
    Ok(())
}

/// The next item in a connection's input.
enum Next<'b> {
    /// A simple request: its target, its token and its length.
    Request(&'b str, Option<&'b str>, usize),
    /// An incomplete request, or nothing.
    Part,
    /// Anything else.
    Other,
}

/// Parses the next request. A request that fails the access check is left to hyper, so that all
/// rejection responses are written in one place.
fn simple<'b>(bytes: &'b [u8], guard: &Guard) -> Next<'b> {
    let mut headers = [EMPTY_HEADER; HEADERS_MAX];
    let mut request = httparse::Request::new(&mut headers);
    let length = match request.parse(bytes) {
        Ok(Status::Complete(length)) => length,
        Ok(Status::Partial) => return Next::Part,
        Err(_) => return Next::Other,
    };
    let is_plain = request.method == Some("GET")
        && request.version == Some(1)
        && request.headers.iter().all(|header| !is_special(header));
    let headers = request.headers.iter().map(|header| (header.name, header.value));
    match request.path.filter(|target| is_plain && target.starts_with('/')) {
        Some(target) if guard.check(target, headers.clone()).is_ok() => {
            Next::Request(target, crate::token(headers), length)
        }
        _ => Next::Other,
    }
}

/// Whether a header affects the connection or announces a body.
fn is_special(header: &httparse::Header<'_>) -> bool {
    let is_kept = || {
        header.name.eq_ignore_ascii_case("connection")
            && header.value.eq_ignore_ascii_case(b"keep-alive")
    };
    SPECIAL.iter().any(|special| header.name.eq_ignore_ascii_case(special)) && !is_kept()
}

const SPECIAL: [&str; 7] =
    ["connection", "content-length", "expect", "te", "trailer", "transfer-encoding", "upgrade"];
/// Requests with more headers are left to hyper.
const HEADERS_MAX: usize = 32;
/// The size of one read, and the maximum size of a request on the fast path.
const READ_BYTES: usize = 16 << 10;
/// Responses are buffered up to this size before they are sent.
const REPLY_BYTES: usize = 64 << 10;

#[cfg(test)]
mod tests {
    use super::{Guard, Next, Reply};

    fn simple(bytes: &[u8]) -> Next<'_> {
        let access = std::sync::Arc::default();
        super::simple(bytes, &Guard { access, is_loopback: true, is_encrypted: false })
    }

    #[test]
    fn only_plain_reads_are_simple() {
        let get = "GET /a?b HTTP/1.1\r\nHost: x\r\nConnection: Keep-Alive\r\n\r\n";
        assert!(
            matches!(simple(get.as_bytes()), Next::Request("/a?b", None, length) if length == get.len())
        );
        for length in 0..get.len() {
            assert!(matches!(simple(&get.as_bytes()[..length]), Next::Part), "{length}");
        }
        for other in [
            "PUT /a HTTP/1.1\r\n\r\n",
            "GET /a HTTP/1.0\r\n\r\n",
            "GET http://x/a HTTP/1.1\r\n\r\n",
            "GET /a HTTP/1.1\r\nContent-Length: 1\r\n\r\nx",
            "GET /a HTTP/1.1\r\ntransfer-encoding: chunked\r\n\r\n",
            "GET /a HTTP/1.1\r\nConnection: close\r\n\r\n",
            "GET /a HTTP/1.1\r\nOrigin: http://example.com\r\n\r\n",
            "nonsense\r\n\r\n",
        ] {
            assert!(matches!(simple(other.as_bytes()), Next::Other), "{other}");
        }
    }

    #[test]
    fn response_has_content_length_and_date() {
        let mut reply = Reply::default();
        reply.add(200, [("x-a", "1"), ("x-b", "2\r\nx-c: 3")].into_iter(), b"body");
        reply.add(404, std::iter::empty(), b"");
        let text = String::from_utf8(reply.bytes).unwrap();
        let (first, second) = text.split_once("body").unwrap();
        assert!(first.starts_with("HTTP/1.1 200 OK\r\nx-a: 1\r\ndate: "), "{first}");
        assert!(first.ends_with(" GMT\r\ncontent-length: 4\r\n\r\n"), "{first}");
        assert!(second.starts_with("HTTP/1.1 404 \r\n") && second.ends_with("length: 0\r\n\r\n"));
    }
}
