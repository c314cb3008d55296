//! UDP transport for one member of a group. It sends messages to all members, and passes the token
//! to a single member.
//!
//! A [`UdpEndpoint`] owns the sockets, and a guard (crate `keyring`) that drops foreign and
//! replayed datagrams. The host drives the port in a loop:
//!
//! ```text
//! loop {
//!     port.wait(core.deadline());             // sends what is left, then sleeps
//!     port.receive(&mut events);
//!     for event in events.drain(..) { ... }   // the core answers by port.send_all and port.send
//! }
//! ```
//! Another thread can interrupt the wait with a [`Waker`]. A host with its own event loop polls the
//! port's descriptor ([`AsFd`](std::os::fd::AsFd)) instead of blocking in `wait`. Such a host must
//! still call `wait` whenever the descriptor is readable, and once every [`Options::probe_every`].
//! It passes an expired deadline, so that the call does not block.
//!
//! Datagrams may be lost, for example when a buffer is full or a member is down. The protocol that
//! uses the port must retransmit them. Each datagram is delivered at most once, and in the sender's
//! order unless the network reorders it.
//!
//! **Crashes are detected immediately.** When a process has been killed, its machine responds to
//! datagrams with ICMP "port unreachable". The kernel reports this only on connected sockets, so
//! the port keeps one socket per member. If there is no other traffic for a member, the port probes
//! it with an empty datagram.
//!
//! # Invariants
//! - A port needs no thread or async runtime of its own.
//! - A token is never sent before the messages that were queued ahead of it.
//! - A port stays usable after an error.

mod link;
mod options;
mod outbox;
mod port;
mod receive;
mod sockets;
#[cfg(test)]
mod tests;
mod waker;

pub use options::{BroadcastMode, Options};
pub use port::{MESSAGE_MAX, MessageTooLong, PortCounters, PortEvent, UdpEndpoint};
pub use waker::Waker;
