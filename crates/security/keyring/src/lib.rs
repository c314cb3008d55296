//! Seals what machines send to each other, so that only those with the cluster's keys are heard.
//!
//! A [`Keyring`] has the keys. Operators replace one in three steps, in which no message is lost:
//! all machines get the new key, all seal with it, all forget the old one. There are two ways to
//! seal:
//!
//! - [`Keyring::seal`] is for messages that come seldom and from anybody: it remembers nothing.
//! - [`Guard`] is for streams of datagrams between the members of a group. It is many times faster,
//!   and it remembers what has come, so that nothing counts twice.

mod files;
mod guard;
mod keyring;
mod messages;

pub use files::replace_file;
pub use guard::{Guard, OVERHEAD_MAX, Opened, Refusal, Refused, Start};
pub use keyring::{BadKey, Disobeyed, KEY, Keyring, NoKeys, Order};
pub use messages::{Purpose, SEAL};
