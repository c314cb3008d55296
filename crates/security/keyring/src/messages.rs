//! Encrypts messages between agents, so that only senders with the cluster's key are accepted.
//!
//! ```text
//! | key: 4 bytes of its hash | nonce 24 | cipher text and tag |
//! ```
//! The cipher is XChaCha20-Poly1305. Its nonces are long enough that all agents can choose them at
//! random, and no two collide during the lifetime of a key. A message's `MessagePurpose` is
//! authenticated together with the message, so one kind of message cannot be passed off as another.

use crate::keyring::{ClusterKey, KEY_ID_LEN, Keyring};
use chacha20poly1305::XNonce;
use chacha20poly1305::aead::{Aead, Payload};

/// The kind of a message. It is authenticated, so that a response cannot be replayed as a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessagePurpose<'a> {
    /// A message that needs no response.
    Datagram,
    /// A request of the gossip protocol.
    Question,
    /// A request to the layers above the gossip protocol.
    Letter,
    /// A response. Holds the first bytes of the encrypted request, which identify that request
    /// uniquely.
    Answer(&'a [u8]),
    /// A message from an agent to its server. Holds the previous message of their connection, so
    /// that it cannot be replayed.
    ToServer(&'a [u8]),
    /// A message in the other direction.
    FromServer(&'a [u8]),
}

impl Keyring {
    /// Encrypts a message.
    ///
    /// # Panics
    /// If the system's random number generator fails.
    #[must_use]
    pub fn seal(&self, purpose: MessagePurpose<'_>, message: &[u8]) -> Vec<u8> {
        let keys = self.keys();
        let Some(ClusterKey { key_id, cipher, .. }) = keys.first() else { return message.to_vec() };
        let mut nonce = [0; NONCE_LEN];
        getrandom::fill(&mut nonce).expect("the system has random numbers");
        let aad = purpose.associated_data();
        let payload = Payload { msg: message, aad: &aad };
        let sealed = cipher.encrypt(&XNonce::from(nonce), payload).expect("no message is so long");
        [&key_id[..], &nonce, &sealed].concat()
    }

    /// Decrypts a message; `None` if no key matches, or the message has a different purpose.
    #[must_use]
    pub fn open(&self, purpose: MessagePurpose<'_>, sealed: &[u8]) -> Option<Vec<u8>> {
        let keys = self.keys();
        if keys.is_empty() {
            return Some(sealed.to_vec());
        }
        let (mark, rest) = sealed.split_first_chunk::<KEY_ID_LEN>()?;
        let (nonce, message) = rest.split_first_chunk::<NONCE_LEN>()?;
        let key = keys.iter().find(|key| key.key_id == *mark)?;
        let aad = purpose.associated_data();
        key.cipher.decrypt(&XNonce::from(*nonce), Payload { msg: message, aad: &aad }).ok()
    }
}

impl MessagePurpose<'_> {
    fn associated_data(self) -> Vec<u8> {
        match self {
            MessagePurpose::Datagram => b"datagram".to_vec(),
            MessagePurpose::Question => b"question".to_vec(),
            MessagePurpose::Letter => b"letter".to_vec(),
            MessagePurpose::Answer(request) => [b"answer", unique_prefix(request)].concat(),
            MessagePurpose::ToServer(last) => [b"to server", unique_prefix(last)].concat(),
            MessagePurpose::FromServer(last) => [b"from server", unique_prefix(last)].concat(),
        }
    }
}

/// The bytes that identify an encrypted message.
#[must_use]
pub fn unique_prefix(sealed: &[u8]) -> &[u8] {
    &sealed[..sealed.len().min(UNIQUE_PREFIX_LEN)]
}

const NONCE_LEN: usize = 24;
/// The length of the prefix that is unique to each encrypted message.
const UNIQUE_PREFIX_LEN: usize = KEY_ID_LEN + NONCE_LEN;
/// The overhead that encryption adds to a message, in bytes.
pub const SEAL: usize = KEY_ID_LEN + NONCE_LEN + 16;

#[cfg(test)]
mod tests {
    use super::{Keyring, MessagePurpose};

    #[test]
    fn only_the_right_key_and_purpose_open_a_message() {
        let (old, new) = ([1; 32], [2; 32]);
        let before = Keyring::new(&[old]);
        let between = Keyring::new(&[new, old]);
        let after = Keyring::new(&[new]);
        let sealed = before.seal(MessagePurpose::Datagram, b"hello");
        assert_eq!(before.open(MessagePurpose::Datagram, &sealed).as_deref(), Some(&b"hello"[..]));
        assert_eq!(between.open(MessagePurpose::Datagram, &sealed).as_deref(), Some(&b"hello"[..]));
        assert_eq!(after.open(MessagePurpose::Datagram, &sealed), None, "the key was removed");
        for other in [MessagePurpose::Question, MessagePurpose::Letter] {
            assert_eq!(before.open(other, &sealed), None, "it is no question");
        }
        for at in 0..sealed.len() {
            let mut changed = sealed.clone();
            changed[at] ^= 1;
            assert_eq!(before.open(MessagePurpose::Datagram, &changed), None, "byte {at}");
            assert_eq!(before.open(MessagePurpose::Datagram, &sealed[..at]), None, "cut at {at}");
        }
    }

    #[test]
    fn response_is_bound_to_its_request() {
        let keys = Keyring::new(&[[1; 32]]);
        let questions = [(); 2].map(|()| keys.seal(MessagePurpose::Question, b"what?"));
        let answer = keys.seal(MessagePurpose::Answer(&questions[0]), b"that");
        assert!(keys.open(MessagePurpose::Answer(&questions[0]), &answer).is_some());
        assert!(keys.open(MessagePurpose::Answer(&questions[1]), &answer).is_none());
    }

    #[test]
    fn without_keys_all_is_plain() {
        let keys = Keyring::default();
        assert_eq!(keys.seal(MessagePurpose::Datagram, b"hello"), b"hello");
        assert_eq!(keys.open(MessagePurpose::Datagram, b"hello").as_deref(), Some(&b"hello"[..]));
    }
}
