//! Single HTTP requests for OCSP responses and revocation lists. They use no TLS, because the
//! responses are signed. Redirects are not followed, so that the client connects only to URLs that
//! a CA has signed.

use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::Bytes;
use hyper::client::conn::http1;
use hyper::header::{CONNECTION, CONTENT_TYPE, HOST};
use hyper::http::uri::{Authority, Scheme};
use hyper::{Method, Request, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use std::error::Error;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

type FetchResult = Result<Vec<u8>, Box<dyn Error + Send + Sync>>;

/// A URL of the form `http://host:port/path`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HttpUrl {
    authority: Authority,
    port: u16,
    path: String,
}

impl HttpUrl {
    /// Parses the URL; `None` if it does not have that form.
    pub(crate) fn parse(text: &str) -> Option<HttpUrl> {
        let url: Uri = text.parse().ok()?;
        let authority = url.authority()?.clone();
        let has_user = authority.as_str().contains('@');
        if url.scheme() != Some(&Scheme::HTTP) || has_user || authority.host().is_empty() {
            return None;
        }
        // `Uri` does not tell an invalid port from a missing one.
        let port = match authority.as_str().strip_prefix(authority.host())? {
            "" | ":" => 80,
            _ => authority.port_u16()?,
        };
        Some(HttpUrl { authority, port, path: url.path_and_query()?.to_string() })
    }

    /// Sends `question` by POST, or a GET request if it is `None`, and returns the response body.
    /// The caller must apply a timeout.
    ///
    /// # Errors
    /// If the connection fails, or there is no successful response of at most `size_max` bytes.
    pub(crate) async fn fetch(&self, question: Option<&[u8]>, size_max: usize) -> FetchResult {
        let mut request = Request::get(&self.path)
            .header(HOST, self.authority.as_str())
            .header(CONNECTION, "close");
        if question.is_some() {
            request = request.method(Method::POST).header(CONTENT_TYPE, "application/ocsp-request");
        }
        let request = request.body(Full::from(question.unwrap_or_default().to_vec()))?;
        let stream = TcpStream::connect((self.host(), self.port)).await?;
        exchange(stream, request, size_max).await
    }

    fn host(&self) -> &str {
        base::resolvable_host(self.authority.host())
    }
}

async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    request: Request<Full<Bytes>>,
    size_max: usize,
) -> FetchResult {
    let mut builder = http1::Builder::new();
    // Simple responders know the names of headers only as OpenSSL writes them.
    builder.title_case_headers(true).max_buf_size(HEAD_SIZE_MAX);
    let (mut sender, connection) = builder.handshake(TokioIo::new(stream)).await?;
    // Dropping the set closes the connection, also after the caller's timeout.
    let mut driver = JoinSet::new();
    driver.spawn(connection);
    let response = sender.send_request(request).await?;
    if response.status() != StatusCode::OK {
        return Err(format!("the response has HTTP status {}", response.status().as_u16()).into());
    }
    match Limited::new(response.into_body(), size_max).collect().await {
        Ok(body) => Ok(body.to_bytes().into()),
        Err(error) if error.is::<LengthLimitError>() => {
            Err(format!("the response is longer than {size_max} bytes").into())
        }
        Err(error) => Err(error),
    }
}

/// Real responses have a few hundred bytes of headers.
const HEAD_SIZE_MAX: usize = 16 << 10;

#[cfg(test)]
mod tests {
    use super::{HttpUrl, exchange};
    use hyper::Request;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    #[test]
    fn only_plain_addresses_of_http_are_taken() {
        let parts = |text: &str| {
            let url = HttpUrl::parse(text)?;
            Some(format!("{} {} {}", url.host(), url.port, url.path))
        };
        for (text, expected) in [
            ("http://ca.example", "ca.example 80 /"),
            ("HTTP://ca.example:8080/ocsp/a?b#c", "ca.example 8080 /ocsp/a?b"),
            ("http://ca.example:?a", "ca.example 80 /?a"),
            ("http://[::1]:81/", "::1 81 /"),
        ] {
            assert_eq!(parts(text).as_deref(), Some(expected), "{text}");
        }
        for text in [
            "https://ca.example/",
            "ldap://ca.example/",
            "http://",
            "http:///a",
            "http://:80/",
            "http://user@ca.example/",
            "http://ca.example:x/",
            "http://ca.example:70000/",
            "http://ca.example/a b",
            "http://ca.example/\r\nX: y",
            "http://cä.example/",
            "é",
        ] {
            assert_eq!(parts(text), None, "{text}");
        }
    }

    #[tokio::test]
    async fn a_body_ends_with_its_length_or_its_connection() {
        let long = format!("HTTP/1.0 200 OK\r\na: {}\r\n\r\n", "b".repeat(100_000));
        let chunked = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n0\r\n\r\n";
        for (answer, expected) in [
            ("HTTP/1.0 200 OK\r\n\r\nabc", Ok("abc")),
            ("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nabc", Ok("ab")),
            (chunked, Ok("ab")),
            ("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nabc", Err("error reading a body")),
            ("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nabcdefghi", Err("longer than 4")),
            ("HTTP/1.1 200 OK\r\nContent-Length: -1\r\n\r\nabc", Err("content-length")),
            ("HTTP/1.0 200 OK\r\n\r\nabcde", Err("longer than 4")),
            ("HTTP/1.0 302 Found\r\nLocation: http://a/\r\n\r\n", Err("status 302")),
            ("HTTP/1.0 200 OK\r\n", Err("connection closed")),
            ("", Err("connection closed")),
            ("ZK", Err("invalid")),
            (&long, Err("too large")),
        ] {
            let (client, mut server) = duplex(1 << 20);
            let respond = async move {
                server.read_u8().await.unwrap();
                server.write_all(answer.as_bytes()).await.unwrap();
                server.shutdown().await.unwrap();
                server
            };
            let (got, _server) = tokio::join!(exchange(client, Request::default(), 4), respond);
            let got = got.map_err(|error| error.to_string());
            match expected {
                Ok(text) => assert_eq!(got.as_deref(), Ok(text.as_bytes())),
                Err(part) => assert!(got.clone().unwrap_err().contains(part), "{got:?}"),
            }
        }
    }
}
