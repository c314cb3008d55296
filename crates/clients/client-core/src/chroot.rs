//! The chroot: a prefix that the client adds to every path it sends and strips from every path it
//! receives.
//!
//! The server is unaware of the chroot. Invariant: the chroot is empty, or a valid path other than
//! `/`.

use wire::PathError;

/// A prefix of all paths of a client; the default is none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Chroot(String);

impl Chroot {
    /// Makes a chroot of `path`. `/` and the empty string mean no chroot.
    ///
    /// # Errors
    /// If `path` is not a valid path.
    pub fn new(path: &str) -> Result<Chroot, PathError> {
        if path.is_empty() || path == "/" {
            return Ok(Chroot::default());
        }
        wire::validate_path(path)?;
        Ok(Chroot(path.to_owned()))
    }

    /// The prefix; empty if there is no chroot.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Translates the client's `path` to the path on the server.
    #[must_use]
    pub fn add(&self, path: &str) -> String {
        if self.0.is_empty() {
            path.to_owned()
        } else if path == "/" {
            self.0.clone()
        } else {
            format!("{}{path}", self.0)
        }
    }

    /// Translates the server's `path` to the client's path. A path outside the prefix, such as that
    /// of the ensemble's configuration, is returned unchanged.
    #[must_use]
    pub fn strip<'a>(&self, path: &'a str) -> &'a str {
        match path.strip_prefix(self.0.as_str()) {
            Some("") if !self.0.is_empty() => "/",
            Some(rest) if rest.starts_with('/') => rest,
            Some(_) | None => path,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Chroot;

    #[test]
    fn adding_and_stripping_are_inverse() {
        for chroot in ["", "/", "/a", "/a/b"] {
            let chroot = Chroot::new(chroot).unwrap();
            for path in ["/", "/a", "/a/b", "/ab", "/x/y"] {
                assert_eq!(chroot.strip(&chroot.add(path)), path, "{chroot:?}");
            }
        }
    }

    #[test]
    fn paths_outside_the_chroot_are_unchanged() {
        let chroot = Chroot::new("/app").unwrap();
        assert_eq!(chroot.strip("/zookeeper/config"), "/zookeeper/config");
        assert_eq!(chroot.strip("/apple"), "/apple");
        assert_eq!(chroot.add("/"), "/app");
    }
}
