//! Encrypts and authenticates messages between machines, so that only senders with the cluster's
//! keys are accepted.
//!
//! A [`Keyring`] holds the keys. Operators rotate a key in three steps: install the new key on all
//! machines, make it the primary key everywhere, and then remove the old key everywhere. There are
//! two ways to encrypt:
//!
//! - [`Keyring::seal`] is stateless. It is for infrequent messages from arbitrary senders.
//! - [`DatagramCipher`] is for streams of datagrams between the members of a group. It is many
//!   times faster, and has replay protection.
//!
//! # Invariants
//!
//! - A [`DatagramCipher`] never accepts the same datagram twice.
//! - No two datagrams are encrypted with the same key and nonce.
//! - Key rotation loses no message.

mod files;
mod guard;
mod keyring;
mod messages;

pub use files::replace_file;
pub use guard::{
    DatagramCipher, DecryptedDatagram, DropCounts, DropReason, OVERHEAD_MAX, ProcessRunId,
};
pub use keyring::{InvalidKeyError, KEY, KeyFileError, Keyring, KeyringCommand, KeyringError};
pub use messages::{MessagePurpose, SEAL, unique_prefix};
