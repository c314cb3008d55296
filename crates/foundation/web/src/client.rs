//! An HTTP client for the CLI commands and the bridge to Consul. It opens one connection per
//! request, and supports neither proxies nor redirects.

use crate::pool::{ConnectionIo, ConnectionPool, io_error_with_cause};
use crate::tokens::TokenFileError;
use axum::body::Bytes;
use axum::http::{HeaderMap, Request, Response, StatusCode, Uri, header};
use hyper::body::{Body, Incoming};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use std::error::Error;
use std::future::poll_fn;
use std::io::{self, Read};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;

/// A client of one port.
#[derive(Debug)]
pub struct Client {
    url: Uri,
    connections: Box<ConnectionPool>,
    token: Option<String>,
}

/// Why a client could not be created.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// The URL, and what is wrong with it.
    #[error("{0}: {1}")]
    Url(String, &'static str),
    /// A file with certificates or a key cannot be used.
    #[error(transparent)]
    Tls(#[from] tls::Error),
    /// The token file cannot be used.
    #[error(transparent)]
    Token(#[from] TokenFileError),
}

/// A response, whose body is read as it arrives.
#[derive(Debug)]
pub struct StreamingResponse {
    /// The HTTP status.
    pub status: StatusCode,
    /// The response headers.
    pub headers: HeaderMap,
    body: Incoming,
    unread: Bytes,
    silence_max: Duration,
    runtime: Runtime,
}

impl Client {
    pub(crate) fn new(
        text: &str,
        tls: tls::Options,
        token: Option<String>,
    ) -> Result<Client, ClientError> {
        let wrong = || ClientError::Url(text.to_owned(), "expected http:// or https://HOST:PORT");
        let url: Uri = text.parse().map_err(|_| wrong())?;
        let tls = match url.scheme_str() {
            Some("http") => None,
            Some("https") => Some(Arc::new(tls::Client::open(tls)?)),
            Some(_) | None => return Err(wrong()),
        };
        let connections = ConnectionPool::new(move |url| {
            let attempt = timeout(CONNECT_TIME_MAX, connect(url, tls.clone()));
            async { attempt.await? }
        });
        Ok(Client { url, connections: Box::new(connections), token })
    }

    /// The host and the port of the client's URL.
    #[must_use]
    pub fn address(&self) -> (&str, u16) {
        address_in(&self.url)
    }

    /// Sends a request whose URI is a path relative to the client's URL.
    ///
    /// # Errors
    /// If the connection fails, or the server is silent for `silence_max`.
    pub fn send(
        &self,
        request: Request<String>,
        silence_max: Duration,
    ) -> io::Result<StreamingResponse> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let (head, body) =
            runtime.block_on(self.connect_and_send(request, silence_max))?.into_parts();
        let (status, headers) = (head.status, head.headers);
        Ok(StreamingResponse { status, headers, body, unread: Bytes::new(), silence_max, runtime })
    }

    /// Like [`Client::send`], for a command. If the response is late, it says so on stderr.
    ///
    /// # Errors
    /// As for [`Client::send`].
    pub fn send_with_notice(
        &self,
        request: Request<String>,
        silence_max: Duration,
    ) -> io::Result<StreamingResponse> {
        let address = format!("{}:{}", self.url.host().unwrap_or_default(), self.address().1);
        sockets::with_wait_notice(&address, || self.send(request, silence_max))
    }

    /// Like [`Client::send`], for callers with a runtime. The body may have up to 64 MiB.
    ///
    /// # Errors
    /// If the connection fails, or the server is silent for `silence_max`.
    pub async fn fetch(
        &self,
        request: Request<impl Into<axum::body::Body>>,
        silence_max: Duration,
    ) -> io::Result<Response<Vec<u8>>> {
        let (head, body) = self.connect_and_send(request, silence_max).await?.into_parts();
        let body =
            crate::read_body(axum::body::Body::new(body), TEXT_SIZE_MAX as usize, silence_max);
        Ok(Response::from_parts(head, body.await.map_err(io::Error::other)?))
    }

    async fn connect_and_send(
        &self,
        request: Request<impl Into<axum::body::Body>>,
        silence_max: Duration,
    ) -> io::Result<Response<Incoming>> {
        let request =
            self.add_base_url_and_headers(request).map_err(|error| io_error_with_cause(&*error))?;
        timeout(silence_max, self.connections.send_once(request)).await?
    }

    fn add_base_url_and_headers<B>(
        &self,
        mut request: Request<B>,
    ) -> Result<Request<B>, Box<dyn Error>> {
        let target = format!("{}{}", self.url.path().trim_end_matches('/'), request.uri());
        let mut url = self.url.clone().into_parts();
        url.path_and_query = Some(target.parse()?);
        *request.uri_mut() = Uri::from_parts(url)?;
        let host = self.url.authority().map_or("", |authority| authority.as_str());
        request.headers_mut().insert(header::HOST, host.parse()?);
        if let Some(token) = &self.token {
            let (name, value) = match request.headers().contains_key(header::AUTHORIZATION) {
                true => ("x-quorate-token", token.clone()),
                false => ("authorization", format!("Bearer {token}")),
            };
            request.headers_mut().insert(name, value.parse()?);
        }
        Ok(request)
    }
}

/// Why one of our HTTP ports has refused a request, before any route has seen it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PortRefusal {
    /// The request lacks a valid token.
    Token,
    /// The port does not accept the request's host name or origin. The body says how to allow it.
    Host,
}

impl StreamingResponse {
    /// Tells these refusals from those of the admin server's commands, which respond with JSON.
    #[must_use]
    pub fn port_refusal(&self) -> Option<PortRefusal> {
        let starts_with = |name, start: &[u8]| {
            self.headers.get(name).is_some_and(|value| value.as_bytes().starts_with(start))
        };
        match self.status {
            StatusCode::UNAUTHORIZED if starts_with(header::WWW_AUTHENTICATE, b"Bearer") => {
                Some(PortRefusal::Token)
            }
            StatusCode::FORBIDDEN if starts_with(header::CONTENT_TYPE, b"text/plain") => {
                Some(PortRefusal::Host)
            }
            _ => None,
        }
    }

    /// The body as text, truncated at 64 MiB.
    ///
    /// # Errors
    /// If the connection fails, or the body is not UTF-8.
    pub fn text(self) -> io::Result<String> {
        io::read_to_string(self.take(TEXT_SIZE_MAX))
    }
}

impl Read for StreamingResponse {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.unread.is_empty() {
            let frame = poll_fn(|cx| Pin::new(&mut self.body).poll_frame(cx));
            let frame = self.runtime.block_on(async { timeout(self.silence_max, frame).await })?;
            let Some(frame) = frame else { return Ok(0) };
            self.unread =
                frame.map_err(|it| io_error_with_cause(&it))?.into_data().unwrap_or_default();
        }
        let part = self.unread.split_to(buffer.len().min(self.unread.len()));
        buffer[..part.len()].copy_from_slice(&part);
        Ok(part.len())
    }
}

/// Percent-encodes a part of a URL.
#[must_use]
pub fn percent_encode(text: &str) -> String {
    /// All but the unreserved characters of RFC 3986.
    const ENCODED: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(text, ENCODED).to_string()
}

fn address_in(url: &Uri) -> (&str, u16) {
    let usual_port = if url.scheme_str() == Some("https") { 443 } else { 80 };
    (base::resolvable_host(url.host().unwrap_or_default()), url.port_u16().unwrap_or(usual_port))
}

async fn connect(url: Uri, tls: Option<Arc<tls::Client>>) -> io::Result<Box<dyn ConnectionIo>> {
    let socket = TcpStream::connect(address_in(&url)).await?;
    Ok(match tls {
        Some(tls) => Box::new(tls.connect(socket, url.host().unwrap_or_default()).await?),
        None => Box::new(socket),
    })
}

const CONNECT_TIME_MAX: Duration = Duration::from_secs(10);
const TEXT_SIZE_MAX: u64 = 64 << 20;

#[cfg(test)]
mod tests {
    #[test]
    fn only_unreserved_characters_stay_unencoded() {
        assert_eq!(super::percent_encode("a/b c?ä-._~"), "a%2Fb%20c%3F%C3%A4-._~");
    }
}
