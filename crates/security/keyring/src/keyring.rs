//! The shared keys of a cluster, which operators can rotate without downtime.

use crate::files::replace_file;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use chacha20poly1305::XChaCha20Poly1305;
use chacha20poly1305::aead::{Aead, KeyInit, Payload};
use minicbor::{Decode, Encode};
use sha2::{Digest, Sha256};
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard};

/// The keys of a cluster. The first (primary) key encrypts and all keys decrypt, so that keys can
/// be rotated while agents are running. Clones share the same keyring.
#[derive(Clone, Default)]
pub struct Keyring(Arc<KeyringState>);

#[derive(Default)]
struct KeyringState {
    keys: RwLock<Vec<ClusterKey>>,
    /// The number of changes to the keys. Code that derives other keys from this keyring watches
    /// the count to detect when it must derive them again.
    changes: AtomicU64,
    /// The file from which the keys are loaded at the next start.
    file: Option<PathBuf>,
    /// Serializes changes of the keys. This lock is held during disk writes, but encryption and
    /// decryption never wait for it.
    update_lock: Mutex<()>,
}

#[derive(Clone)]
pub(crate) struct ClusterKey {
    pub(crate) key_id: [u8; KEY_ID_LEN],
    pub(crate) cipher: XChaCha20Poly1305,
    pub(crate) secret: [u8; KEY],
    text: String,
}

/// A keyring operation that an operator requests.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum KeyringCommand {
    /// List the installed keys.
    #[n(0)]
    List,
    /// Install a new key for decryption.
    #[n(1)]
    Install(#[n(0)] String),
    /// Encrypt with an installed key.
    #[n(2)]
    Use(#[n(0)] String),
    /// Remove a key, so that it is no longer accepted.
    #[n(3)]
    Remove(#[n(0)] String),
}

/// A line of the key file is not a valid key. Holds the line number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "line {0}: a key must be 16, 24 or {KEY} bytes in base64, as printed by `quorate agent keygen`"
)]
pub struct InvalidKeyError(usize);

/// Why keys cannot be read from a file.
#[derive(Debug, thiserror::Error)]
pub enum KeyFileError {
    /// The file cannot be read.
    #[error("{0}")]
    File(#[from] io::Error),
    /// The file contains something other than keys.
    #[error("{0}")]
    Bad(#[from] InvalidKeyError),
}

/// Why a keyring operation failed.
#[derive(Debug, thiserror::Error)]
pub enum KeyringError {
    /// The keyring is empty: encryption is off, so there are no keys to rotate.
    #[error("gossip encryption is off: start all agents with `--keys`")]
    Plain,
    /// The text is not a valid key.
    #[error("a key must be 16, 24 or {KEY} bytes in base64, as printed by `quorate agent keygen`")]
    Bad,
    /// The key must be installed first.
    #[error("this key is not installed")]
    Unknown,
    /// The key is the primary key, which encrypts, so it cannot be removed.
    #[error("this is the primary key: make another key the primary first")]
    Used,
    /// The key file cannot be written. The keys are unchanged.
    #[error("cannot save the keys in {0}: {1}")]
    File(PathBuf, io::Error),
}

impl fmt::Debug for Keyring {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Keyring of {}", self.keys().len())
    }
}

impl ClusterKey {
    fn new(bytes: &[u8; KEY]) -> ClusterKey {
        let cipher = XChaCha20Poly1305::new(bytes.into());
        // Identify the key by the authentication tag of an empty message, encrypted with a fixed
        // nonce. The tag does not reveal the key.
        let payload = Payload { msg: b"", aad: b"quorate key" };
        let named = cipher.encrypt(&Default::default(), payload).expect("it is short");
        let mut key_id = [0; KEY_ID_LEN];
        key_id.copy_from_slice(&named[..KEY_ID_LEN]);
        ClusterKey { key_id, cipher, secret: *bytes, text: BASE64_STANDARD.encode(bytes) }
    }

    /// Parses a key. Older versions of Consul generated shorter keys. Such a key is hashed to the
    /// size that the cipher needs.
    fn read(text: &str) -> Option<ClusterKey> {
        let bytes = BASE64_STANDARD.decode(text.trim()).ok()?;
        if let Ok(bytes) = bytes.as_slice().try_into() {
            return Some(ClusterKey::new(bytes));
        }
        let secret =
            Sha256::new().chain_update("quorate short key").chain_update(&bytes).finalize();
        let key =
            ClusterKey { text: BASE64_STANDARD.encode(&bytes), ..ClusterKey::new(&secret.into()) };
        [16, 24].contains(&bytes.len()).then_some(key)
    }
}

impl Keyring {
    /// Creates a keyring from these keys, primary key first. Without keys, nothing is encrypted.
    #[must_use]
    pub fn new(keys: &[[u8; KEY]]) -> Keyring {
        Keyring::from_keys(keys.iter().map(ClusterKey::new).collect(), None)
    }

    fn from_keys(keys: Vec<ClusterKey>, file: Option<PathBuf>) -> Keyring {
        Keyring(Arc::new(KeyringState { keys: RwLock::new(keys), file, ..KeyringState::default() }))
    }

    /// Reads keys from a file. Later changes of the keys are saved to the same file.
    ///
    /// # Errors
    /// If the file cannot be read, or contains something other than keys.
    pub fn read_file(path: &Path) -> Result<Keyring, KeyFileError> {
        let keys = parse_keys(&text_files::read(path)?)?;
        Ok(Keyring::from_keys(keys, Some(path.to_owned())))
    }

    /// Parses keys, one per line. Later changes are saved to `file`, if there is one.
    ///
    /// # Errors
    /// If the text contains something other than keys.
    pub fn parse(text: &str, file: Option<PathBuf>) -> Result<Keyring, InvalidKeyError> {
        Ok(Keyring::from_keys(parse_keys(text)?, file))
    }

    /// Reloads the file, for operators who edit it by hand. Returns whether the keys have changed.
    /// A keyring without a file is unchanged.
    ///
    /// # Errors
    /// If the file cannot be read, or contains something other than keys. The keys are then
    /// unchanged.
    pub fn reload(&self) -> Result<bool, KeyFileError> {
        let _change = self.0.update_lock.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(file) = &self.0.file else { return Ok(false) };
        let keys = parse_keys(&text_files::read(file)?)?;
        let is_same = keys.iter().map(|key| &key.text).eq(self.keys().iter().map(|key| &key.text));
        if !is_same {
            self.replace(keys);
        }
        Ok(!is_same)
    }

    /// Writes the keys to the keyring's file, if it has one.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn save(&self) -> io::Result<()> {
        let _change = self.0.update_lock.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(file) = &self.0.file else { return Ok(()) };
        let text = file_text(&self.keys());
        replace_file(file, text.as_bytes())
    }

    /// Generates a new key, formatted as a line of the key file for [`Keyring::read_file`].
    ///
    /// # Errors
    /// If the system's random number generator fails.
    pub fn generate() -> Result<String, getrandom::Error> {
        let mut key = [0; KEY];
        getrandom::fill(&mut key)?;
        Ok(BASE64_STANDARD.encode(key))
    }

    /// Whether there are no keys, so that nothing is encrypted.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.keys().is_empty()
    }

    /// A secret for another purpose from each key, the primary key's first. It does not reveal the
    /// key.
    #[must_use]
    pub fn derive_secrets(&self, purpose: &str) -> Vec<[u8; KEY]> {
        let derive =
            |key: &ClusterKey| Sha256::new().chain_update(purpose).chain_update(key.secret);
        self.keys().iter().map(|key| derive(key).finalize().into()).collect()
    }

    /// The current keys.
    pub(crate) fn keys(&self) -> RwLockReadGuard<'_, Vec<ClusterKey>> {
        self.0.keys.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// The number of changes to the keys.
    pub(crate) fn change_count(&self) -> u64 {
        self.0.changes.load(Ordering::Acquire)
    }

    fn replace(&self, keys: Vec<ClusterKey>) {
        *self.0.keys.write().unwrap_or_else(PoisonError::into_inner) = keys;
        // Increment last, so that a thread that sees the new count also sees the new keys.
        self.0.changes.fetch_add(1, Ordering::Release);
    }

    /// Performs a keyring operation and returns all resulting keys, primary key first. Blocks on
    /// the disk. The operations are idempotent.
    ///
    /// # Errors
    /// The reason for the failure. The keys are then unchanged.
    pub fn apply_command(&self, command: &KeyringCommand) -> Result<Vec<String>, KeyringError> {
        let _change = self.0.update_lock.lock().unwrap_or_else(PoisonError::into_inner);
        let mut keys = self.keys().clone();
        if keys.is_empty() {
            return Err(KeyringError::Plain);
        }
        let named = |text: &String| ClusterKey::read(text).ok_or(KeyringError::Bad);
        let place = |key: &ClusterKey| keys.iter().position(|other| other.text == key.text);
        match command {
            KeyringCommand::List => {}
            KeyringCommand::Install(key) => {
                let key = named(key)?;
                if place(&key).is_none() {
                    keys.push(key);
                }
            }
            KeyringCommand::Use(key) => {
                let at = place(&named(key)?).ok_or(KeyringError::Unknown)?;
                keys[..=at].rotate_right(1);
            }
            KeyringCommand::Remove(key) => match place(&named(key)?) {
                Some(0) => return Err(KeyringError::Used),
                Some(at) => drop(keys.remove(at)),
                None => {}
            },
        }
        let texts: Vec<String> = keys.iter().map(|key| key.text.clone()).collect();
        if *command != KeyringCommand::List {
            // Write to disk first: an agent that restarted with outdated keys could no longer
            // communicate with its peers.
            if let Some(file) = &self.0.file {
                let failed = |error| KeyringError::File(file.clone(), error);
                replace_file(file, file_text(&keys).as_bytes()).map_err(failed)?;
            }
            self.replace(keys);
        }
        Ok(texts)
    }
}

fn file_text(keys: &[ClusterKey]) -> String {
    keys.iter().flat_map(|key| [&key.text, "\n"]).collect()
}

/// Parses keys in Consul's format: 16, 24 or 32 bytes in base64, one key per line.
fn parse_keys(text: &str) -> Result<Vec<ClusterKey>, InvalidKeyError> {
    let mut keys = Vec::new();
    for mut entry in text_files::entries(text) {
        let key = entry.last_word().ok().and_then(ClusterKey::read);
        keys.push(key.ok_or(InvalidKeyError(entry.line))?);
    }
    if keys.is_empty() { Err(InvalidKeyError(1)) } else { Ok(keys) }
}

/// The size of a key in bytes, as generated by `consul keygen`.
pub const KEY: usize = 32;
/// The size in bytes of the key identifier in a message.
pub(crate) const KEY_ID_LEN: usize = 4;

#[cfg(test)]
mod tests {
    use super::{Keyring, KeyringCommand, KeyringError, parse_keys};

    fn made() -> String {
        Keyring::generate().expect("there is randomness")
    }

    #[test]
    fn keys_are_read_as_they_are_made() {
        let (one, two) = (made(), made());
        let keys = parse_keys(&format!("{one}\n\n {two} \r\n")).expect("two keys");
        assert_eq!(keys.len(), 2);
        let edited = format!("\u{feff}# keys\r\n\"{one}\" # new\r\n{two}\r\n");
        let edited = Keyring::parse(&edited, None).expect("two keys");
        assert_eq!(edited.apply_command(&KeyringCommand::List).expect("all"), [&*one, &*two]);
        assert!(parse_keys("").is_err(), "nothing must not mean no encryption");
        let short = Keyring::parse("AAECAwQFBgcICQoLDA0ODw==", None).expect("16 bytes suffice");
        assert_eq!(
            short.apply_command(&KeyringCommand::List).expect("all"),
            ["AAECAwQFBgcICQoLDA0ODw=="]
        );
        let error = parse_keys(&format!("{one}\nc2hvcnQ=\n")).err().expect("it is too short");
        assert!(error.to_string().starts_with("line 2"), "{error}");
    }

    #[test]
    fn a_key_is_replaced_step_by_step_and_the_file_follows() {
        let directory = tempfile::tempdir().expect("there is room");
        let file = directory.path().join("keys");
        let (old, new) = (made(), made());
        std::fs::write(&file, &old).expect("there is room");
        let ring = Keyring::read_file(&file).expect("it has a key");
        let kept = || {
            Keyring::read_file(&file)
                .expect("it has keys")
                .apply_command(&KeyringCommand::List)
                .expect("all")
        };
        let both = [old.clone(), new.clone()];
        assert!(matches!(
            ring.apply_command(&KeyringCommand::Use(new.clone())),
            Err(KeyringError::Unknown)
        ));
        for _ in 0..2 {
            assert_eq!(
                ring.apply_command(&KeyringCommand::Install(new.clone())).expect("it is a key"),
                both
            );
        }
        assert!(matches!(
            ring.apply_command(&KeyringCommand::Remove(old.clone())),
            Err(KeyringError::Used)
        ));
        assert_eq!(
            ring.apply_command(&KeyringCommand::Use(new.clone())).expect("it is there")[0],
            new
        );
        assert_eq!(kept(), [new.clone(), old.clone()]);
        let only = [new];
        assert_eq!(ring.apply_command(&KeyringCommand::Remove(old)).expect("it is not used"), only);
        assert_eq!(kept(), only);
        assert!(matches!(
            ring.apply_command(&KeyringCommand::Install("x".to_owned())),
            Err(KeyringError::Bad)
        ));
        std::fs::write(&file, &both[0]).expect("there is room");
        assert!(ring.reload().expect("it has a key"), "the file has changed");
        assert!(!ring.reload().expect("it has a key"), "the file is unchanged");
        assert_eq!(ring.apply_command(&KeyringCommand::List).expect("all"), both[..1]);
        std::fs::write(&file, "").expect("there is room");
        assert!(ring.reload().is_err());
        assert_eq!(
            ring.apply_command(&KeyringCommand::List).expect("all"),
            both[..1],
            "a bad file changes nothing"
        );
        let plain = Keyring::default().apply_command(&KeyringCommand::Install(made()));
        assert!(matches!(plain, Err(KeyringError::Plain)));
    }

    #[test]
    fn debug_output_hides_the_keys() {
        assert_eq!(format!("{:?}", Keyring::new(&[[7; 32]])), "Keyring of 1");
    }
}
