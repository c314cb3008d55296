//! A room of members: engines under test, their disks and connections, and the time that they
//! share.
//!
//! A step is one thing that happens: bytes arrive, a disk syncs, time passes. Directed tests let all
//! of it happen in order, unless they hold something back; random worlds ([`chaos`]) pick. Members
//! start, crash, stand still, and go on from what is durable.
//!
//! After every step the room checks what each engine promises: all members apply the same order, a
//! proposal has one outcome, a read sees what was decided before, a register does not go back.
//! The engine's tests add invariants of its own, and check every message that leaves against its
//! sender's disk.
//!
//! # How to put an engine into it
//! The room knows the contract in `broadcast`. The rest it asks of a [`Protocol`], which the tests
//! of the engine implement for a type with the settings of a member:
//!
//! ```text
//! struct Setup { voters: Vec<u64>, learners: Vec<u64>, limits: Limits }
//! impl Protocol for Setup {
//!     type Engine = Paxos;          // over broadcast::Input and Output
//!     type Seen = Truth;            // what the invariants remember
//!     fn recover(&self, node, disk, rng, now, out) -> Paxos { .. }
//!     fn check(room, truth, id) { /* invariants, after each step of member `id` */ }
//!     ..
//! }
//! type Room = room::Room<Setup>;
//!
//! let mut room = Room::of(3);                  // three voters, on empty disks
//! let leader = room.elect();
//! room.hold_disk(2);                           // nothing becomes durable there
//! room.propose(leader, &["a"]);
//! room.run(ms(500));
//! assert_eq!(room.state(leader), ["a"]);
//! ```
//!
//! A test can also be a member itself: it plays one ([`Room::play`]), and says what it likes. The
//! same value runs random worlds ([`chaos::run`]) and transcripts ([`scripts::check`]).
#![expect(clippy::wildcard_enum_match_arm, reason = "it looks at a few of many outputs")]

mod ask;
pub mod chaos;
mod disk;
mod host;
mod item;
mod member;
mod net;
mod played;
mod protocol;
mod room;
pub mod scenarios;
pub mod scripts;
mod transcript;

pub use disk::Disk;
pub use item::{address, item, members_item, ms, named};
pub use member::Member;
pub use net::Net;
pub use protocol::Protocol;
pub use room::Room;
pub use transcript::{Transcript, quoted};
