//! Totally ordered multicast: all processes in a group receive the same messages in the same order.
//!
//! ```no_run
//! use quorate_group::{DeliveryGuarantee, Event, Group, NodeId, Options};
//!
//! # fn run() -> anyhow::Result<()> {
//! let members = [(1, "10.0.0.1:7400"), (2, "10.0.0.2:7400"), (3, "10.0.0.3:7400")];
//! let members = members.map(|(id, address)| (NodeId(id), address.parse().expect("an address")));
//! let (group, events) = Group::join(Options::new(NodeId(1), members))?;
//! group.send("hello", DeliveryGuarantee::Agreed)?;
//! for event in events {
//!     match event {
//!         Event::Message { from, message } => println!("{}: {message:?}", from.0),
//!         Event::Transitional { members } => println!("only {members:?} go on together"),
//!         Event::Regular { members, .. } => println!("the members are {members:?}"),
//!     }
//! }
//! # Ok(())
//! # }
//! ```
//!
//! There is no server and no daemon: the members pass a token around a ring, and the token holder
//! sends (crate `totem`). Each group runs on its own thread in the application and needs no async
//! runtime. Async tasks use [`EventReceiver::recv`] and [`Group::send_async`]; threads use
//! [`EventReceiver`] as an iterator and [`Group::send`].
//!
//! # Guarantees
//! - **Total order.** All members deliver the same messages in the same order, their own included.
//! - **[`DeliveryGuarantee::Agreed`]**: a message is delivered as soon as its position in that
//!   order is known. **[`DeliveryGuarantee::Safe`]**: a message is delivered once the group's
//!   thread on every member has received it. Even if some members crash, the survivors then have
//!   the message. Later messages are held back until it is delivered.
//! - **Membership changes are part of the same order.** Members that move together from one ring to
//!   the next have delivered the same messages in between.
//! - After a network partition, each side continues on its own. To let only one side proceed, check
//!   that the ring contains more than half of the configured members. At most one ring can have
//!   such a majority.
//!
//! Messages are not persisted, and a joining member does not receive earlier messages.
//!
//! # Invariants
//! - An application that does not read its events cannot stall the other members indefinitely.
//! - A message is never delivered as safe before all members of the current configuration have it.

mod driver;
mod durable_counters;
mod events;
mod group;
mod hold_back;
mod monitor;
mod options;
mod report;
mod shared;
mod status;
#[cfg(test)]
mod tests;

pub use base::NodeId;
pub use bytes::Bytes;
pub use datagrams::BroadcastMode;
pub use events::{Event, EventReceiver, StreamEndReason};
pub use group::{Group, JoinError, MESSAGE_MAX, SendError};
pub use keyring::Keyring;
pub use options::Options;
pub use status::{MemberStatus, Status};
pub use totem::{DeliveryGuarantee, RingId};
