//! Bearer tokens from a file, which may change while the port is open.

use sha2::{Digest, Sha256};
use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The tokens in a file, one per line.
#[derive(Debug)]
pub struct TokenFile {
    path: PathBuf,
    state: Mutex<LoadedTokens>,
}

#[derive(Debug)]
struct LoadedTokens {
    /// Only digests are compared, so the timing of a comparison reveals nothing about a token.
    digests: BTreeSet<[u8; 32]>,
    read_at: Instant,
    is_failing: bool,
}

/// Why a token file cannot be used. The message never contains a token.
#[derive(Debug, thiserror::Error)]
#[error("the token file {}: {cause}", path.display())]
pub struct TokenFileError {
    path: PathBuf,
    cause: io::Error,
}

impl TokenFile {
    /// Reads the file.
    ///
    /// # Errors
    /// If it cannot be read, or has no token.
    pub fn open(path: &Path) -> Result<Arc<TokenFile>, TokenFileError> {
        let digests = hash_tokens(&read_required_tokens(path)?);
        let tokens =
            Mutex::new(LoadedTokens { digests, read_at: Instant::now(), is_failing: false });
        Ok(Arc::new(TokenFile { path: path.to_owned(), state: tokens }))
    }

    /// Whether the file has this token.
    #[must_use]
    pub fn accepts(&self, token: &str) -> bool {
        let digest: [u8; 32] = Sha256::digest(token).into();
        let mut tokens = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if tokens.read_at.elapsed() >= RELOAD_AFTER {
            tokens.reload(&self.path);
        }
        tokens.digests.contains(&digest)
    }
}

impl LoadedTokens {
    /// An empty file revokes all tokens. An unreadable file changes nothing.
    fn reload(&mut self, path: &Path) {
        let read = read_token_file(path).map(|tokens| hash_tokens(&tokens));
        let was_failing = std::mem::replace(&mut self.is_failing, read.is_err());
        self.read_at = Instant::now();
        match read {
            Ok(digests) if digests != self.digests => {
                tracing::info!(file = %path.display(), count = digests.len(), "tokens reloaded");
                self.digests = digests;
            }
            Err(error) if !was_failing => tracing::error!("{error}; the old tokens stay valid"),
            Ok(_) | Err(_) => {}
        }
    }
}

/// Reads a file that must contain at least one token.
pub(crate) fn read_required_tokens(path: &Path) -> Result<Vec<String>, TokenFileError> {
    let tokens = read_token_file(path)?;
    if tokens.is_empty() {
        let cause = io::Error::other("it contains no token");
        return Err(TokenFileError { path: path.to_owned(), cause });
    }
    Ok(tokens)
}

fn read_token_file(path: &Path) -> Result<Vec<String>, TokenFileError> {
    read_tokens(path).map_err(|cause| TokenFileError { path: path.to_owned(), cause })
}

fn read_tokens(path: &Path) -> io::Result<Vec<String>> {
    let mut tokens = Vec::new();
    for mut entry in text_files::entries(&text_files::read(path)?) {
        let token = entry.last_word()?;
        if token.is_empty() || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(entry.error("a token must be ASCII without spaces, and not empty").into());
        }
        tokens.push(token.to_owned());
    }
    Ok(tokens)
}

fn hash_tokens(tokens: &[String]) -> BTreeSet<[u8; 32]> {
    tokens.iter().map(|token| Sha256::digest(token).into()).collect()
}

/// A request reloads the file if it was last read at least this long ago.
const RELOAD_AFTER: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::{RELOAD_AFTER, TokenFile};
    use std::fs;
    use std::time::Instant;

    #[test]
    fn reload_applies_a_valid_file_and_ignores_an_invalid_one() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("tokens");
        fs::write(&path, "old").unwrap();
        let tokens = TokenFile::open(&path).unwrap();
        for (text, expected) in [
            (Some("old\nnew"), [true, true]),
            (Some("new\n"), [false, true]),
            (Some("old comment"), [false, true]),
            (Some("old\n''"), [false, true]),
            (None, [false, true]),
            (Some("\"old\" # comment\r\nnew#1"), [true, false]),
            (Some(""), [false, false]),
        ] {
            text.map_or_else(|| fs::remove_file(&path), |text| fs::write(&path, text)).unwrap();
            tokens.state.lock().unwrap().reload(&path);
            assert_eq!(["old", "new"].map(|token| tokens.accepts(token)), expected, "{text:?}");
        }
        assert!(TokenFile::open(&path).unwrap_err().to_string().ends_with("it contains no token"));
    }

    #[test]
    fn a_request_reloads_a_stale_file() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, "old").unwrap();
        let tokens = TokenFile::open(file.path()).unwrap();
        fs::write(&file, "new").unwrap();
        tokens.state.lock().unwrap().read_at = Instant::now().checked_sub(RELOAD_AFTER).unwrap();
        assert!(!tokens.accepts("old"));
    }
}
