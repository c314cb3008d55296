//! What engines share whose members all connect to each other: Raft, Paxos and Totem.
//!
//! - [`Configuration`]: the members, and what is a quorum of them.
//! - [`Admission`]: the identity of the ensemble, and whether a member's vote counts.
//! - [`Limits`]: times and sizes.
//! - [`Links`]: the connections, from the greeting to the frames of the engine ([`frames`]).
//! - [`Service`]: the service's view, request forwarding and the reads of a follower.
//! - [`Reads`]: when a leader may answer a read.
//! - [`Fetching`] and [`LeadershipTransfer`]: snapshot and leadership transfers in progress.
//! - [`log`]: entries in memory and on the disk, for engines whose log has one writer at a time.
//! - [`Persisted`], [`Marks`] and [`in_force()`]: the journal's numbers, and where a log begins.
//! - [`Window`]: what a follower was sent and has not answered yet.
//!
//! Nothing here knows a protocol: which message means what, and what is decided, is the engine's.

mod admission;
mod configuration;
mod corrupt;
pub mod frames;
mod identity;
mod in_force;
mod introduction;
mod leadership_transfer;
mod limits;
mod links;
pub mod log;
mod marks;
mod outputs;
mod persisted;
mod reads;
mod retention;
mod search;
mod service;
mod state_transfer;
mod whole;
mod window;

pub use admission::{Admission, LOST, Profile, founding_registers};
pub use broadcast::{Difference, Relations};
pub use configuration::{Configuration, ConfigurationError, MEMBERS_MAX};
pub use corrupt::{Corrupt, diverged};
pub use in_force::{InForce, in_force};
pub use introduction::{Note, reread_control};
pub use leadership_transfer::LeadershipTransfer;
pub use limits::{Lease, Limits, random_below};
pub use links::{Greeting, LISTEN_RETRY, Links, Message, Next, PEERS, Patience, Roster};
pub use marks::Marks;
pub use outputs::{decline, emit, reject};
pub use persisted::{History, Persisted};
pub use reads::{ReadIndex, Reader, Reads, Standing};
pub use retention::Retention;
pub use search::Search;
pub use service::Service;
pub use state_transfer::Fetching;
pub use window::Window;
