//! Both ends of an HTTP exchange, for tests of Quorate's APIs and of the calls that it makes. Each
//! connection carries one request.

use anyhow::{Context, Result, ensure};
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

/// Sends a request such as `GET /path`, and returns the status and the body of the response.
///
/// # Errors
/// If no response arrives in time.
pub fn send(
    address: impl ToSocketAddrs,
    request: &str,
    headers: &[(&str, &str)],
    body: &str,
) -> Result<(u16, String)> {
    // A response to HTTP/1.0 is never chunked, and ends with the connection.
    let mut head = format!("{request} HTTP/1.0\r\nHost: localhost\r\n");
    for (name, value) in headers {
        head += &format!("{name}: {value}\r\n");
    }
    let response = exchange(address, &head, body.as_bytes())?;
    Ok((response.status, String::from_utf8(response.body)?))
}

/// Sends a request line with its headers, and a body. The server must close the connection after
/// its response.
///
/// # Errors
/// If no response arrives in time.
pub fn exchange(address: impl ToSocketAddrs, head: &str, body: &[u8]) -> Result<Response> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(RESPONSE_TIME_MAX))?;
    let head = format!("{head}Content-Length: {}\r\n\r\n", body.len());
    stream.write_all(&[head.as_bytes(), body].concat())?;
    let mut bytes = Vec::new();
    stream.read_to_end(&mut bytes)?;
    let end = bytes.windows(4).position(|four| four == b"\r\n\r\n");
    let end = end.context("the response is incomplete")?;
    let head = str::from_utf8(&bytes[..end])?.to_ascii_lowercase();
    let status = head.split(' ').nth(1).context("the response has no status")?.parse()?;
    Ok(Response { status, head, body: bytes.split_off(end + 4) })
}

/// A response that a test has received.
#[derive(Debug)]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// The status line and the headers, in lower case.
    pub head: String,
    /// The body as it was sent.
    pub body: Vec<u8>,
}

impl Response {
    /// Parses the body.
    ///
    /// # Errors
    /// If it is not JSON.
    pub fn json(&self) -> Result<serde_json::Value> {
        serde_json::from_slice(&self.body)
            .with_context(|| String::from_utf8_lossy(&self.body).into_owned())
    }
}

/// A request that a service of a test has received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReceivedRequest {
    /// The path and the query.
    pub target: String,
    /// The headers, with their names in lower case.
    pub headers: BTreeMap<String, String>,
    /// The body.
    pub body: String,
}

impl ReceivedRequest {
    /// Reads a request that has a `Content-Length`.
    ///
    /// # Errors
    /// If it is malformed, or the connection ends before it.
    pub fn read(stream: &TcpStream) -> Result<ReceivedRequest> {
        let (mut reader, mut head) = (BufReader::new(stream), String::new());
        while !head.ends_with("\r\n\r\n") {
            ensure!(reader.read_line(&mut head)? > 0, "the request is incomplete");
        }
        let target = head.split(' ').nth(1).context("the request has no path")?.to_owned();
        let mut headers = BTreeMap::new();
        for (name, value) in head.lines().filter_map(|line| line.split_once(": ")) {
            headers.insert(name.to_lowercase(), value.to_owned());
        }
        let length = headers.get("content-length").context("the request has no length")?;
        let mut body = vec![0; length.parse()?];
        reader.read_exact(&mut body)?;
        Ok(ReceivedRequest { target, headers, body: String::from_utf8(body)? })
    }
}

/// Sends a response without a body.
///
/// # Errors
/// If the connection has ended.
pub fn respond(mut stream: &TcpStream, status: u16) -> Result<()> {
    Ok(write!(stream, "HTTP/1.1 {status} X\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")?)
}

const RESPONSE_TIME_MAX: Duration = Duration::from_secs(60);
