//! What engines share whose members all connect to each other: Raft, Paxos and Totem.
//!
//! - [`Configuration`]: the members, and what is a quorum of them.
//! - [`Admission`]: the identity of the ensemble, and whether a member's vote counts.
//! - [`Limits`]: times and sizes.
//! - [`Links`]: the connections, from the greeting to the frames of the engine ([`frames`]).
//! - [`Reads`]: when a leader may answer a read, and [`Whole`]: when a follower may.
//! - [`log`]: entries in memory and on the disk, for engines whose log has one writer at a time.
//! - [`Persisted`], [`Marks`] and [`in_force()`]: the journal's numbers, and where a log begins.
//! - [`Window`]: what a follower was sent and has not answered yet.
//!
//! Nothing here knows a protocol: which message means what, and what is decided, is the engine's.

mod admission;
mod configuration;
mod corrupt;
mod decline;
pub mod frames;
mod identity;
mod in_force;
mod introduction;
mod limits;
mod links;
pub mod log;
mod marks;
mod persisted;
mod reads;
mod retention;
mod search;
mod whole;
mod window;

pub use admission::{Admission, LOST, Profile, founding_registers};
pub use broadcast::{Difference, Relations};
pub use configuration::{Configuration, ConfigurationError, MEMBERS_MAX};
pub use corrupt::{Corrupt, diverged};
pub use decline::decline;
pub use in_force::{InForce, in_force};
pub use introduction::{Note, reread_control};
pub use limits::{Lease, Limits};
pub use links::{Greeting, Links, Message, Next, PEERS, Patience};
pub use marks::Marks;
pub use persisted::Persisted;
pub use reads::{Reads, Standing};
pub use retention::Retention;
pub use search::Search;
pub use whole::Whole;
pub use window::Window;
