//! An HTTP client with keep-alive, for calling services that participate in transactions.

use crate::services::body::{read_body_prefix, search_body};
use crate::services::{
    RequestUrl, SecretRedactor, Timeout, TlsClientConfigs, TlsParams, build_request, connect,
    parse_headers,
};
use crate::{ConnectionIo, ConnectionPool};
use hyper::body::Incoming;
use hyper::header::{CONNECTION, CONTENT_LENGTH, HeaderValue};
use hyper::{Method, Uri};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// An idempotent request: it may be delivered twice.
#[derive(Clone, Copy, Debug)]
pub struct IdempotentRequest<'a> {
    /// The request URL.
    pub url: &'a str,
    /// The request method, such as `POST`.
    pub method: &'a str,
    /// Header names and values.
    pub headers: &'a [(String, String)],
    /// Strings that are redacted from every response.
    pub secrets: &'a [String],
    /// The request body.
    pub body: &'a str,
    /// The timeout.
    pub timeout: Duration,
}

/// An HTTP/1.1 client with a connection pool.
#[derive(Debug)]
pub struct PooledHttpClient(ConnectionPool);

impl PooledHttpClient {
    /// Creates a client with an empty pool.
    #[must_use]
    pub fn new(configs: TlsClientConfigs) -> PooledHttpClient {
        let configs = Arc::new(configs);
        PooledHttpClient(ConnectionPool::new(move |url| open_connection(url, Arc::clone(&configs))))
    }

    /// Sends a request, and returns the status code and the first 4 KiB of the body. Redirects are
    /// not followed.
    ///
    /// A service may echo the request, so [`IdempotentRequest::secrets`] are always redacted from
    /// the body. If the status is not 2xx, possible credentials from the request's URL and headers
    /// are redacted too, because callers log and store errors. They are not redacted from a
    /// successful response, which may contain the same strings as legitimate data.
    ///
    /// # Errors
    /// If there is no response. The error text gives the reason, with credentials redacted.
    pub async fn call(
        &self,
        idempotent_request: &IdempotentRequest<'_>,
    ) -> Result<(u16, String), String> {
        let timeout = Timeout::new(idempotent_request.timeout);
        let (status, body, redactor) = self.send(idempotent_request, timeout).await?;
        let text = read_body_prefix(body, BODY_MAX_BYTES, timeout.end()).await;
        Ok((status, redactor.redact(text)))
    }

    /// Like [`PooledHttpClient::call`], and also returns whether the whole body contains each word.
    ///
    /// # Errors
    /// Also if the body is incomplete, because the rest could contain a word.
    pub async fn call_and_search<const N: usize>(
        &self,
        idempotent_request: &IdempotentRequest<'_>,
        words: [&str; N],
    ) -> Result<(u16, String, [bool; N]), String> {
        let timeout = Timeout::new(idempotent_request.timeout);
        let (status, body, redactor) = self.send(idempotent_request, timeout).await?;
        let (text, found) = timeout.within(search_body(body, BODY_MAX_BYTES, words)).await?;
        Ok((status, redactor.redact(text), found))
    }

    /// Returns the status, the body, and what to redact from it.
    async fn send(
        &self,
        idempotent_request: &IdempotentRequest<'_>,
        timeout: Timeout,
    ) -> Result<(u16, Incoming, SecretRedactor), String> {
        let url = utf8_percent_encode(idempotent_request.url, NOT_IN_URLS).to_string();
        let url = RequestUrl::parse(&url)?;
        let method = Method::from_bytes(idempotent_request.method.as_bytes());
        let method = method.map_err(|_| "the method contains invalid characters".to_owned())?;
        let headers = parse_headers(idempotent_request.headers)?;
        let mut request = build_request(&url, &method, &headers, idempotent_request.body);
        request.headers_mut().remove(CONNECTION);
        // Some servers refuse a POST without a length, which hyper omits for an empty body.
        if method == Method::POST && request.body().is_empty() {
            request.headers_mut().insert(CONTENT_LENGTH, HeaderValue::from(0));
        }
        let scheme = if url.is_secure { "https" } else { "http" };
        let absolute = format!("{scheme}://{}{}", url.host, request.uri());
        *request.uri_mut() = absolute.parse().map_err(|error| format!("invalid URL: {error}"))?;
        let send = async { self.0.send_idempotent(request).await.map_err(|it| it.to_string()) };
        let sent = timeout.within(send).await;
        let redactor = match &sent {
            Ok(response) if response.status().is_success() => SecretRedactor::default(),
            _ => SecretRedactor::new(&url, idempotent_request.headers),
        };
        let redactor = redactor.with_known_secrets(idempotent_request.secrets);
        let response = sent.map_err(|error| redactor.redact(error))?;
        Ok((response.status().as_u16(), response.into_body(), redactor))
    }
}

async fn open_connection(
    url: Uri,
    trust: Arc<TlsClientConfigs>,
) -> io::Result<Box<dyn ConnectionIo>> {
    let url = RequestUrl::parse(&url.to_string()).map_err(io::Error::other)?;
    let params = TlsParams {
        server_name: "",
        skips_verification: false,
        trust: &trust,
        protocol: "http/1.1",
    };
    let attempt = connect(&url.address, url.is_secure.then_some(params));
    tokio::time::timeout(CONNECT_TIME_MAX, attempt).await?.map_err(io::Error::other)
}

/// How much of a response's body is kept.
const BODY_MAX_BYTES: usize = 4096;
/// About as long as Linux itself tries to connect. A request's own timeout is usually shorter.
const CONNECT_TIME_MAX: Duration = Duration::from_secs(130);
/// Characters outside ASCII are encoded too.
const NOT_IN_URLS: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'<').add(b'>').add(b'`');

#[cfg(test)]
mod tests {
    use super::{BODY_MAX_BYTES, IdempotentRequest, PooledHttpClient, TlsClientConfigs};
    use std::net::SocketAddr;
    use std::time::Duration;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;
    use tokio_rustls::rustls::RootCertStore;

    /// Starts a server that responds to one request without a body.
    async fn respond_once(status: &str, body: &str) -> SocketAddr {
        let response = format!("HTTP/1.1 {status}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = Vec::new();
            while !request.ends_with(b"\r\n\r\n") {
                request.push(stream.read_u8().await.unwrap());
            }
            stream.write_all(response.as_bytes()).await.unwrap();
        });
        address
    }

    #[tokio::test]
    async fn a_call_redacts_the_secrets_that_a_service_echoes() {
        let padding = ".".repeat(BODY_MAX_BYTES - 5);
        let long = format!("{padding}6f1d0c");
        let truncated = format!("{padding}[hidden]");
        for (status, echo, expected) in [
            ("500 No", "hunter2 abcdef a=crumb 6f1d0c", "[hidden] [hidden] [hidden] [hidden]"),
            ("200 OK", "abcdef 6f1d0c xy", "abcdef [hidden] [hidden]"),
            ("200 OK", &long, &truncated),
        ] {
            let address = respond_once(status, echo).await;
            let request = IdempotentRequest {
                url: &format!("http://me:hunter2@{address}/?id=abcdef"),
                method: "POST",
                headers: &[("Cookie".to_owned(), "a=crumb; b=2".to_owned())],
                secrets: &["6f1d0c".to_owned(), "xy".to_owned()],
                body: "",
                timeout: Duration::from_secs(20),
            };
            let client =
                PooledHttpClient::new(TlsClientConfigs::with_roots(RootCertStore::empty()));
            assert_eq!(client.call(&request).await.expect("the server responds").1, expected);
        }
    }
}
