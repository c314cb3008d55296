//! What the laboratory and the console share: the look, the components, Preact, and the code that
//! serves embedded files.
//!
//! A page's own files are in the directory `pages` of its crate. To the page, the shared
//! directories `kit` and `vendor` appear to be next to those files.
//!
//! # Invariants
//!
//! - A page can load nothing from another origin, and no other site can embed it in a frame.

use axum::body::Body;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};

/// Embedded files: each one's relative path and text.
pub type EmbeddedFiles = &'static [(&'static str, &'static str)];

static SHARED_FILES: EmbeddedFiles = include!(concat!(env!("OUT_DIR"), "/pages.rs"));

/// Serves one of the page's own files, or a shared file, under any path prefix. A path that ends
/// with a slash serves the page itself. A path without an extension is redirected to the same path
/// with a trailing slash, because the page's links are relative.
#[must_use]
pub fn serve_embedded_file(own: EmbeddedFiles, path: &str) -> Response {
    let wanted = if path.ends_with('/') { "/index.html" } else { path };
    let is_wanted = |name: &str| wanted.strip_suffix(name).is_some_and(|rest| rest.ends_with('/'));
    let found = own.iter().chain(SHARED_FILES).filter(|(name, _)| is_wanted(name));
    if let Some((name, text)) = found.max_by_key(|(name, _)| name.len()) {
        return file_response(StatusCode::OK, name.rsplit('.').next().unwrap_or(""), *text);
    }
    match path.rsplit('/').next().filter(|last| !last.contains('.')) {
        Some(last) => {
            (StatusCode::FOUND, [(header::LOCATION, format!("./{last}/"))]).into_response()
        }
        None => file_response(StatusCode::NOT_FOUND, "txt", "The page has no such file.\n"),
    }
}

/// A response with the security headers, and with the content type that matches the file name
/// extension.
pub fn file_response(status: StatusCode, extension: &str, body: impl Into<Body>) -> Response {
    let content_type = match extension {
        "html" => "text/html; charset=utf-8",
        "js" => "text/javascript; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "svg" => "image/svg+xml",
        "json" => "application/json",
        _ => "text/plain; charset=utf-8",
    };
    let headers = [
        (header::CONTENT_TYPE, content_type),
        (header::CONTENT_SECURITY_POLICY, CSP_HEADER_VALUE),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        // A different release may later serve different files on the same port.
        (header::CACHE_CONTROL, "no-cache"),
    ];
    (status, headers, body.into()).into_response()
}

/// The policy allows WebAssembly because the laboratory's static site, which has the same files,
/// needs it.
const CSP_HEADER_VALUE: &str = "default-src 'self'; script-src 'self' 'wasm-unsafe-eval'; \
    img-src 'self' data: blob:; frame-ancestors 'none'";

#[cfg(test)]
mod tests {
    use super::{EmbeddedFiles, header, serve_embedded_file};

    #[test]
    fn files_are_found_below_any_prefix() {
        const OWN: EmbeddedFiles = &[("index.html", ""), ("look.css", ""), ("views/look.css", "")];
        let answer = |path: &str, name| {
            let response = serve_embedded_file(OWN, path);
            let value = response.headers()[name].to_str().unwrap().to_owned();
            format!("{} {value}", response.status().as_u16())
        };
        for prefix in ["", "/a", "/a/b.c"] {
            let kind = |path| answer(&format!("{prefix}{path}"), &header::CONTENT_TYPE);
            assert_eq!(kind("/"), "200 text/html; charset=utf-8");
            assert_eq!(kind("/kit/view.js"), "200 text/javascript; charset=utf-8");
            assert_eq!(kind("/outlook.css"), "404 text/plain; charset=utf-8");
        }
        assert_eq!(answer("/a/ui", &header::LOCATION), "302 ./ui/");
        assert_eq!(answer("//evil:80", &header::LOCATION), "302 ./evil:80/");
    }

    #[test]
    fn no_site_may_frame_a_page() {
        let response = serve_embedded_file(&[("index.html", "")], "/");
        let policy = response.headers()[header::CONTENT_SECURITY_POLICY].to_str().unwrap();
        assert!(policy.ends_with("frame-ancestors 'none'"), "{policy}");
    }
}
