//! Both ends of an HTTP exchange, for tests of Quorate's APIs and of the calls that it makes. Each
//! connection carries one request.

use anyhow::{Context, Result, ensure};
use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};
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
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(RESPONSE_TIME_MAX))?;
    stream.write_all(format!("{head}Content-Length: {}\r\n\r\n{body}", body.len()).as_bytes())?;
    let response = io::read_to_string(stream)?;
    let (head, body) = response.split_once("\r\n\r\n").context("the response is incomplete")?;
    let status = head.split(' ').nth(1).context("the response has no status")?;
    Ok((status.parse()?, body.to_owned()))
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
