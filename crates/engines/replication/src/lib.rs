//! Building blocks for engines whose members form a full mesh: Raft, Paxos and Totem.
//!
//! - [`Configuration`]: the members and their quorums.
//! - [`Admission`]: the identity of the ensemble, and whether a member's vote counts.
//! - [`Limits`]: timeouts and size limits.
//! - [`Links`]: the connections, from the greeting to the engine's messages ([`frames`]).
//! - [`Service`]: the service's view, request forwarding and the reads of a follower.
//! - [`Reads`]: read index and leases on the leader.
//! - [`Fetching`] and [`LeadershipTransfer`]: snapshot and leadership transfers in progress.
//! - [`log`]: entries in memory and on disk, for engines whose log has one writer at a time.
//! - [`Persisted`], [`Marks`] and [`in_force()`]: journal sequence numbers and log bases.
//! - [`Window`]: flow control for the frames in flight to a follower.
//!
//! This crate implements no consensus protocol: elections and decisions are left to the engines.

mod admission;
mod catch_up;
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
pub mod view;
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
