//! Messages to a group of programs, which all get them in the same order.
//!
//! ```no_run
//! use quorate_group::{Event, Group, Guarantee, NodeId, Options};
//!
//! # fn run() -> anyhow::Result<()> {
//! let members = [(1, "10.0.0.1:7400"), (2, "10.0.0.2:7400"), (3, "10.0.0.3:7400")];
//! let members = members.map(|(id, address)| (NodeId(id), address.parse().expect("an address")));
//! let (group, events) = Group::join(Options::new(NodeId(1), members))?;
//! group.send("hello", Guarantee::Agreed)?;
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
//! There is no server and no daemon: the members pass a token to each other, and who has it sends
//! (crate `totem`). Each group has a thread of its own in the program, which needs no runtime. Tasks
//! wait by [`Events::recv`] and [`Group::send_async`], threads by [`Events`] as an iterator and
//! [`Group::send`].
//!
//! # What it promises
//! - **One order.** All members deliver the same messages in the same order, their own included.
//! - **[`Guarantee::Agreed`]**: a message comes as soon as its place in that order is certain.
//!   **[`Guarantee::Safe`]**: it comes when the group's thread at each member has it, so that no
//!   crash of some members can leave it with others only. Messages behind it wait, too.
//! - **Changes of the membership stand in the same order.** Members that go on together from one ring
//!   to the next have delivered the same messages in between.
//! - Each part of a group that falls apart goes on alone. To let only one of them do so, compare the
//!   members of a ring with all that may be there: more than half are in one ring at most.
//!
//! A message is not kept on a disk, and a program that joins gets nothing that was sent before.

mod driver;
mod events;
mod group;
mod hold_back;
mod monitor;
mod numbers;
mod options;
mod report;
mod shared;
mod status;
#[cfg(test)]
mod tests;

pub use base::NodeId;
pub use bytes::Bytes;
pub use datagrams::Reach;
pub use events::{End, Event, Events};
pub use group::{Group, JoinError, MESSAGE_MAX, SendError};
pub use keyring::Keyring;
pub use options::Options;
pub use status::{Member, Status};
pub use totem::{Guarantee, RingId};
