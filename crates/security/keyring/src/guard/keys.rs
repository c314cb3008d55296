//! Derives the keys of a group's datagrams from those that the cluster shares.
//!
//! AES-GCM breaks if one key seals two datagrams under the same nonce. The counter is the nonce,
//! and each start of each member has keys of its own, so that nobody needs to know what others have
//! counted. A key serves for 2^23 datagrams, which is QUIC's limit for datagrams of 64 KiB (RFC
//! 9001, appendix B): what it seals can then be told from noise with a chance of 2^-57 at most.

use super::header::{Form, Header, MARK};
use crate::keyring::Keyring;
use ring::aead::{AES_256_GCM, LessSafeKey, Nonce, UnboundKey};
use ring::hkdf::{HKDF_SHA256, KeyType, Prk, Salt};

/// The keys of a ring, as one group uses them.
pub(super) struct Secrets {
    ring: Keyring,
    /// Of how many changes of the ring the secrets below know.
    changes: u64,
    group: Salt,
    pub(super) form: Form,
    /// The first one seals. There is always one: without keys it gives the group's mark.
    all: Vec<Secret>,
}

/// What the keys of all members are derived from.
pub(super) struct Secret {
    pub(super) mark: [u8; MARK],
    source: Prk,
}

impl Secrets {
    pub(super) fn new(group: &str, ring: Keyring) -> Secrets {
        let group = Salt::new(HKDF_SHA256, format!("quorate datagrams of {group}").as_bytes());
        let (form, all) = (Form::Plain, Vec::new());
        let mut secrets = Secrets { changes: ring.changes(), ring, group, form, all };
        secrets.derive();
        secrets
    }

    /// Takes up what operators have done with the keys.
    pub(super) fn renew(&mut self) {
        let changes = self.ring.changes();
        if changes != self.changes {
            self.changes = changes;
            self.derive();
        }
    }

    fn derive(&mut self) {
        let keys = self.ring.keys();
        self.all = keys.iter().map(|key| Secret::new(&self.group, &key.secret)).collect();
        self.form = Form::Sealed;
        if keys.is_empty() {
            self.form = Form::Plain;
            self.all.push(Secret::new(&self.group, &[]));
        }
    }

    /// The one that seals.
    pub(super) fn first(&self) -> &Secret {
        &self.all[0]
    }

    /// The one that has sealed a datagram. `None` if it is of another group, or its key is not
    /// here.
    pub(super) fn of(&self, header: &Header) -> Option<&Secret> {
        let is_of = |secret: &&Secret| header.form == self.form && header.mark == secret.mark;
        self.all.iter().find(is_of)
    }
}

impl Secret {
    fn new(group: &Salt, key: &[u8]) -> Secret {
        let source = group.extract(key);
        let mut mark = [0; MARK];
        let derived = source.expand(&[b"mark"], Mark).and_then(|okm| okm.fill(&mut mark));
        derived.expect("a mark is short");
        Secret { mark, source }
    }

    /// The key that seals a datagram with this header.
    pub(super) fn key(&self, header: &Header) -> LessSafeKey {
        let numbers =
            [header.sender.0, header.start.incarnation, header.start.salt, era(header.counter)];
        let numbers = numbers.map(u64::to_be_bytes);
        let about = [b"key", numbers.as_flattened()];
        let key = self.source.expand(&about, &AES_256_GCM).expect("a key is short");
        LessSafeKey::new(UnboundKey::from(key))
    }
}

/// Which of its keys a member uses for a datagram.
pub(super) fn era(counter: u64) -> u64 {
    counter >> 23
}

pub(super) fn nonce(counter: u64) -> Nonce {
    let mut nonce = [0; 12];
    nonce[4..].copy_from_slice(&counter.to_be_bytes());
    Nonce::assume_unique_for_key(nonce)
}

struct Mark;

impl KeyType for Mark {
    fn len(&self) -> usize {
        MARK
    }
}
