//! Builds HTTP/1.1 requests.

use crate::services::RequestUrl;
use hyper::header::{ACCEPT, AUTHORIZATION, CONNECTION, HOST, HeaderMap, USER_AGENT};
use hyper::header::{CONTENT_LENGTH, HeaderName, HeaderValue, TRAILER, TRANSFER_ENCODING};
use hyper::{Method, Request};

/// Parses headers. Connection and framing headers are dropped, because they are
/// generated for each request.
///
/// # Errors
/// If a name or a value contains invalid characters.
pub fn parse_headers(pairs: &[(String, String)]) -> Result<HeaderMap, String> {
    let mut headers = HeaderMap::new();
    for (name, value) in pairs {
        let wrong = || format!("the header {name:?} contains invalid characters");
        let key: HeaderName = name.parse().map_err(|_| wrong())?;
        let value = HeaderValue::from_bytes(value.as_bytes()).map_err(|_| wrong())?;
        if ![CONNECTION, CONTENT_LENGTH, TRAILER, TRANSFER_ENCODING].contains(&key) {
            headers.append(key, value);
        }
    }
    Ok(headers)
}

/// Builds a request after which the server closes the connection. The `own` headers replace the
/// default ones.
///
/// # Panics
/// If a field of the URL was changed to a text that no URL can contain.
#[must_use]
pub fn build_request(
    url: &RequestUrl,
    method: &Method,
    own: &HeaderMap,
    body: &str,
) -> Request<String> {
    let mut request = Request::new(body.to_owned());
    *request.method_mut() = method.clone();
    let path = format!("{}{}", url.path, url.query);
    *request.uri_mut() = path.parse().expect("it was part of a URL");
    let headers = request.headers_mut();
    let host = HeaderValue::from_str(&url.host).expect("it was part of a URL");
    headers.insert(HOST, host);
    headers.insert(USER_AGENT, HeaderValue::from_static(DEFAULT_USER_AGENT));
    headers.insert(ACCEPT, HeaderValue::from_static("text/plain, text/*, */*"));
    if let Some(value) = url.authorization() {
        headers.insert(AUTHORIZATION, value.parse().expect("base64 is plain"));
    }
    for name in own.keys() {
        headers.remove(name);
        for value in own.get_all(name) {
            headers.append(name, value.clone());
        }
    }
    headers.insert(CONNECTION, HeaderValue::from_static("close"));
    request
}

/// The default `User-Agent` header, which health checks send. It contains Consul's user agent
/// string, because operators use that string to recognize health checks in their logs.
const DEFAULT_USER_AGENT: &str = "Quorate (like Consul Health Check)";
