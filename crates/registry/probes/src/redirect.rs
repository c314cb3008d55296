//! Resolves the redirects of an HTTP check.

use web::services::RequestUrl;

/// Resolves a redirect. Checks connect only to the server in their definition, so the target
/// must have the same host and port. The one exception is an upgrade from HTTP on port 80 to
/// HTTPS on port 443.
pub(crate) fn follow_redirect(from: &RequestUrl, location: &str) -> Result<RequestUrl, String> {
    let url = join(from, location);
    let mut next = RequestUrl::parse(&url).map_err(|_| "redirect to an invalid URL".to_owned())?;
    let old = &from.address;
    let new = &next.address;
    let is_upgrade = (from.is_secure, old.port, next.is_secure, new.port) == (false, 80, true, 443);
    let is_same = from.is_secure == next.is_secure && old.port == new.port;
    if !old.host.eq_ignore_ascii_case(&new.host) || !(is_same || is_upgrade) {
        return Err(format!("redirect to {next}: checks only follow redirects to the same server"));
    }
    next.user = next.user.or_else(|| from.user.clone());
    Ok(next)
}

/// Resolves a URI reference against a URL, as in RFC 3986.
fn join(from: &RequestUrl, location: &str) -> String {
    let scheme = if from.is_secure { "https" } else { "http" };
    let location = location.split('#').next().unwrap_or_default();
    let has_scheme = location.split(['/', '?']).next().is_some_and(|start| start.contains(':'));
    if has_scheme {
        return location.to_owned();
    }
    if location.starts_with("//") {
        return format!("{scheme}:{location}");
    }
    let (path, query) = location.split_at(location.find('?').unwrap_or(location.len()));
    let path = match path {
        "" => from.path.clone(),
        path if path.starts_with('/') => remove_dot_segments(path),
        path => remove_dot_segments(&format!(
            "{}/{path}",
            from.path.rsplit_once('/').unwrap_or_default().0
        )),
    };
    format!("{scheme}://{}{path}{query}", from.host)
}

/// Removes `.` and `..` segments from a path.
fn remove_dot_segments(path: &str) -> String {
    let mut parts = Vec::new();
    for part in path.split('/').skip(1) {
        match part {
            "." => {}
            ".." => drop(parts.pop()),
            part => parts.push(part),
        }
    }
    if path.ends_with("/.") || path.ends_with("/..") {
        parts.push("");
    }
    format!("/{}", parts.join("/"))
}

#[cfg(test)]
mod tests {
    use super::follow_redirect;
    use base::Rng;
    use web::services::{RequestUrl, build_request};

    fn parse(url: &str) -> RequestUrl {
        RequestUrl::parse(url).expect("it is a URL")
    }

    #[test]
    fn redirections_stay_on_their_server() {
        let from = parse("http://shop/a/b?c");
        let follow = |to| follow_redirect(&from, to).map(|url| format!("{url}{}", url.query));
        for (to, expected) in [
            ("/health", "http://shop/health"),
            ("ok", "http://shop/a/ok"),
            ("../ok?d", "http://shop/ok?...?d"),
            ("./", "http://shop/a/"),
            ("?d", "http://shop/a/b?...?d"),
            ("//SHOP/x#y", "http://SHOP/x"),
            ("http://shop:80/x", "http://shop/x"),
            ("https://shop/x", "https://shop/x"),
        ] {
            assert_eq!(follow(to).as_deref(), Ok(expected), "{to}");
        }
        for to in ["http://other/", "//other/", "http://shop:81/", "https://shop:80/", "mailto:me"]
        {
            assert!(follow(to).is_err(), "{to}");
        }
        assert!(
            follow_redirect(&parse("https://shop/"), "http://shop/").is_err(),
            "a redirect must not drop TLS"
        );
    }

    #[test]
    fn random_redirects_stay_on_the_server_and_are_valid() {
        let mut rng = Rng::new(1);
        let from = parse("http://me:secret@shop:81/a/b?c");
        let parts = [
            "http:", "//", "/", "shop", ":81", "other", "@", ":", "..", ".", "?", "#", "%2f", "%",
            "\\", "[", "]", "é", " ", "\r\n", "*",
        ];
        let mut good = 0;
        for _ in 0..200_000 {
            let length = rng.below(8);
            let to: String = (0..length).map(|_| *rng.pick(&parts)).collect();
            if let Ok(next) = follow_redirect(&from, &to) {
                good += 1;
                assert_eq!((&next.address, next.is_secure), (&from.address, false), "{to:?}");
                assert!(next.path.starts_with('/'), "{to:?}");
                // Panics if the target does not make a valid request.
                let _ = build_request(&next, &hyper::Method::GET, &hyper::HeaderMap::new(), "");
            }
        }
        assert!(good > 10_000, "only {good} are redirections");
    }
}
