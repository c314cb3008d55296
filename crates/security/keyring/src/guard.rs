//! Seals the datagrams of a group, and drops those that are foreign, damaged, old or double.
//!
//! Each member has a guard. It seals a datagram once, for however many members, and opens what
//! comes in place. Without keys there is no secret, but the same header and a checksum: accidents
//! are harmless then, attacks are not.
//!
//! A guard that has just begun knows nobody yet. It takes an old recording for news until the real
//! sender is heard; the protocol above must bear old datagrams, as it does in any network.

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

/// Seals and opens the datagrams of one member of a group.
pub struct Guard {
    me: NodeId,
    start: Start,
    secrets: Secrets,
    /// That of the last datagram that was sealed.
    counter: u64,
    /// The key that seals, until its time is over.
    key: Option<Key>,
    senders: BTreeMap<NodeId, Sender>,
    refused: Refused,
}

/// One start of a member's process. A later one is greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Start {
    /// Grows with each start of a member. Others drop what comes from an earlier one.
    pub incarnation: u64,
    /// A random number. It keeps the keys safe if two processes have the same incarnation by
    /// mistake.
    pub salt: u64,
}

/// A datagram that another member has sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Opened {
    /// Its sender.
    pub from: NodeId,
    /// Where the message lies in the datagram.
    pub message: Range<usize>,
}

/// Why a datagram is dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// It is from another program, or in a form that this version does not know.
    Foreign,
    /// It is from another group, or sealed with a key that is not here.
    Stranger,
    /// It was changed on its way, or made by somebody without the key.
    Damaged,
    /// It has come before, or is older than its sender's last start.
    Replayed,
    /// This member has sent it itself.
    Own,
    /// Another process has sent it under this member's id: one of the two is configured wrongly.
    Twin,
}

/// How many datagrams were dropped, by [`Refusal`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs)] // the variants say it
pub struct Refused {
    pub foreign: u64,
    pub strangers: u64,
    pub damaged: u64,
    pub replayed: u64,
    pub own: u64,
    pub twins: u64,
}

/// What is known of another member.
struct Sender {
    start: Start,
    window: Window,
    /// The newest key, and the one before: some datagrams may come late when keys change.
    keys: Vec<Key>,
}

/// A key for some datagrams of one start of a member.
struct Key {
    mark: [u8; MARK],
    era: u64,
    cipher: LessSafeKey,
}

impl Guard {
    /// A guard for the member `me` of a group. Groups with different names do not hear each other,
    /// also if they share keys and addresses.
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

    /// Appends a datagram to `out`. The parts are its message, one behind the other.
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

    /// Opens a datagram in place, and counts it if it is refused.
    ///
    /// # Errors
    /// Says why it is to be dropped. Its bytes may then be anything.
    pub fn open(&mut self, datagram: &mut [u8]) -> Result<Opened, Refusal> {
        let opened = self.judge(datagram);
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

    fn judge(&mut self, datagram: &mut [u8]) -> Result<Opened, Refusal> {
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
        // Only now it is true what the header says.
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

    /// Remembers a datagram that was good, and the key that was derived for it.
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

    /// Whether it seals a datagram with this header, of the same start of the same member.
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

/// What a datagram needs beyond its message, in bytes, with keys or without.
pub const OVERHEAD_MAX: usize = HEADER + Form::Sealed.proof();
/// Members that a guard remembers. Without keys anybody can make up ids: memory must have a bound.
const SENDERS_MAX: usize = 4096;
