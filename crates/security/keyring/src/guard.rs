//! Encrypts the datagrams of a group. Drops received datagrams that come from outside the group, or
//! that are corrupt, stale or duplicated.
//!
//! Each member has one guard. It encrypts a datagram once for any number of recipients, and
//! decrypts received datagrams in place. Without keys, datagrams are sent in plain text with the
//! same header and a checksum, which protects against accidents but not against attacks.
//!
//! A new guard has no state about other senders. Until it receives a current datagram from a
//! sender, it therefore accepts replays of that sender's old datagrams. The protocol that uses the
//! guard must tolerate old datagrams, as it must on any network.

mod header;
mod keys;
mod window;

#[cfg(test)]
mod tests;

use crate::keyring::Keyring;
use base::NodeId;
use header::{Form, HEADER, Header, MARK};
use keys::{Secrets, era, nonce};
use ring::aead::{Aad, LessSafeKey};
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use window::Window;

/// Encrypts and decrypts the datagrams of one member of a group.
pub struct Guard {
    me: NodeId,
    start: Start,
    secrets: Secrets,
    /// The counter of the last datagram that was encrypted.
    counter: u64,
    /// The current encryption key, used until it must be replaced.
    key: Option<Key>,
    senders: BTreeMap<NodeId, Sender>,
    refused: Refused,
}

/// Identifies one run of a member's process. A later run compares greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Start {
    /// Increases with each start of a member. Receivers drop datagrams from an earlier incarnation.
    pub incarnation: u64,
    /// A random number that keeps the derived keys distinct if two processes have the same
    /// incarnation by mistake.
    pub salt: u64,
}

/// An accepted datagram from another member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Opened {
    /// The sender.
    pub from: NodeId,
    /// The byte range of the message within the datagram.
    pub message: Range<usize>,
}

/// Why a datagram is dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The datagram is from another program, or in a format that this version does not know.
    Foreign,
    /// The datagram is from another group, or is encrypted with a key that is not installed.
    Stranger,
    /// The datagram was modified in transit, or forged without the key.
    Damaged,
    /// The datagram is a duplicate, or predates its sender's last start.
    Replayed,
    /// This member sent the datagram itself.
    Own,
    /// Another process sent the datagram with this member's id, so one of the two is misconfigured.
    Twin,
}

/// How many datagrams were dropped, by [`Refusal`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs)] // documented at the variants of `Refusal`
pub struct Refused {
    pub foreign: u64,
    pub strangers: u64,
    pub damaged: u64,
    pub replayed: u64,
    pub own: u64,
    pub twins: u64,
}

/// The receive state for another member.
struct Sender {
    start: Start,
    window: Window,
    /// The sender's newest key and its previous key. The previous key is kept because datagrams may
    /// arrive late after a key change.
    keys: Vec<Key>,
}

/// A derived key. It encrypts a range of the datagrams that a member sends during one run of its
/// process.
struct Key {
    mark: [u8; MARK],
    era: u64,
    cipher: LessSafeKey,
}

impl Guard {
    /// Creates a guard for the group member whose id is `me`. Groups with different names reject
    /// each other's datagrams, even if they share keys and addresses.
    #[must_use]
    pub fn new(group: &str, me: NodeId, start: Start, keys: Keyring) -> Guard {
        Guard {
            me,
            start,
            secrets: Secrets::new(group, keys),
            counter: 0,
            key: None,
            senders: BTreeMap::new(),
            refused: Refused::default(),
        }
    }

    /// Appends a datagram to `out`. Its message is the concatenation of `parts`.
    ///
    /// # Panics
    /// If the message is longer than 64 GiB.
    pub fn seal(&mut self, parts: &[&[u8]], out: &mut Vec<u8>) {
        self.secrets.renew();
        self.counter += 1;
        let secret = self.secrets.first();
        let (form, mark, counter) = (self.secrets.form, secret.mark, self.counter);
        let header = Header { form, mark, sender: self.me, start: self.start, counter };
        let begin = out.len();
        out.reserve(HEADER + parts.iter().map(|part| part.len()).sum::<usize>() + form.proof());
        out.extend_from_slice(&header.write());
        parts.iter().for_each(|part| out.extend_from_slice(part));
        if form == Form::Plain {
            let check = crc32c::crc32c(&out[begin..]);
            out.extend_from_slice(&check.to_be_bytes());
            return;
        }
        let key = match self.key.take() {
            Some(key) if key.is_for(&header) => key,
            _ => Key::new(&header, secret.key(&header)),
        };
        let (head, message) = out[begin..].split_at_mut(HEADER);
        let tag = key.cipher.seal_in_place_separate_tag(nonce(counter), Aad::from(&*head), message);
        out.extend_from_slice(tag.expect("no message is so long").as_ref());
        self.key = Some(key);
    }

    /// Verifies and decrypts a datagram in place, and counts it if it is rejected.
    ///
    /// # Errors
    /// The reason to drop the datagram. Its bytes are then unspecified.
    pub fn open(&mut self, datagram: &mut [u8]) -> Result<Opened, Refusal> {
        let opened = self.verify_and_open(datagram);
        if let Err(refusal) = opened {
            *self.refused.of(refusal) += 1;
        }
        opened
    }

    /// How many datagrams were dropped.
    #[must_use]
    pub fn refused(&self) -> Refused {
        self.refused
    }

    fn verify_and_open(&mut self, datagram: &mut [u8]) -> Result<Opened, Refusal> {
        let header = Header::read(datagram).ok_or(Refusal::Foreign)?;
        let Header { sender, start, counter, .. } = header;
        if (sender, start) == (self.me, self.start) {
            return Err(Refusal::Own);
        }
        self.secrets.renew();
        let secret = self.secrets.of(&header).ok_or(Refusal::Stranger)?;
        let known = self.senders.get(&sender);
        if known.is_some_and(|known| known.has_seen(start, counter)) {
            return Err(Refusal::Replayed);
        }
        let mut derived = None;
        if header.form == Form::Sealed {
            let kept = known.and_then(|known| known.key(&header));
            let key = match kept {
                Some(key) => key,
                None => &*derived.insert(Key::new(&header, secret.key(&header))),
            };
            decrypt(&key.cipher, counter, datagram)?;
        } else {
            check(datagram)?;
        }
        // The header can be trusted only from here on.
        if sender == self.me {
            return Err(if start < self.start { Refusal::Own } else { Refusal::Twin });
        }
        if known.is_none() && self.senders.len() >= SENDERS_MAX {
            return Err(Refusal::Stranger);
        }
        let known = self.senders.entry(sender).or_insert_with(|| Sender::new(start));
        known.note(start, counter, derived);
        Ok(Opened { from: sender, message: HEADER..datagram.len() - header.form.proof() })
    }
}

fn decrypt(cipher: &LessSafeKey, counter: u64, datagram: &mut [u8]) -> Result<(), Refusal> {
    let (head, sealed) = datagram.split_at_mut(HEADER);
    let opened = cipher.open_in_place(nonce(counter), Aad::from(&*head), sealed);
    opened.map(drop).map_err(|_| Refusal::Damaged)
}

fn check(datagram: &[u8]) -> Result<(), Refusal> {
    let whole = datagram
        .split_last_chunk()
        .is_some_and(|(rest, check)| crc32c::crc32c(rest) == u32::from_be_bytes(*check));
    if whole { Ok(()) } else { Err(Refusal::Damaged) }
}

impl Sender {
    fn new(start: Start) -> Sender {
        Sender { start, window: Window::new(), keys: Vec::new() }
    }

    fn has_seen(&self, start: Start, counter: u64) -> bool {
        start < self.start || start == self.start && !self.window.is_new(counter)
    }

    fn key(&self, header: &Header) -> Option<&Key> {
        let keys = if header.start == self.start { &self.keys[..] } else { &[] };
        keys.iter().find(|key| key.is_for(header))
    }

    /// Records an accepted datagram, and the key that was derived for it.
    fn note(&mut self, start: Start, counter: u64, key: Option<Key>) {
        if start > self.start {
            *self = Sender::new(start);
        }
        self.window.note(counter);
        if let Some(key) = key {
            self.keys.truncate(1);
            self.keys.insert(0, key);
        }
    }
}

impl Key {
    fn new(header: &Header, cipher: LessSafeKey) -> Key {
        Key { mark: header.mark, era: era(header.counter), cipher }
    }

    /// Whether this key decrypts a datagram with this header. The caller must already know that the
    /// datagram and the key belong to the same run of the same member.
    fn is_for(&self, header: &Header) -> bool {
        (self.mark, self.era) == (header.mark, era(header.counter))
    }
}

impl Refused {
    fn of(&mut self, refusal: Refusal) -> &mut u64 {
        match refusal {
            Refusal::Foreign => &mut self.foreign,
            Refusal::Stranger => &mut self.strangers,
            Refusal::Damaged => &mut self.damaged,
            Refusal::Replayed => &mut self.replayed,
            Refusal::Own => &mut self.own,
            Refusal::Twin => &mut self.twins,
        }
    }
}

impl fmt::Debug for Guard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Guard of {:?}, {:?}, counter {}", self.me, self.start, self.counter)
    }
}

/// The maximum overhead of a datagram beyond its message, in bytes, with or without keys.
pub const OVERHEAD_MAX: usize = HEADER + Form::Sealed.proof();
/// The maximum number of senders that a guard tracks. Without keys, sender ids can be forged, so
/// memory must be bounded.
const SENDERS_MAX: usize = 4096;
