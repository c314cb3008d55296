//! A scripted cluster for the unit tests of engines: members, their disks and connections, and one
//! clock. The test decides what happens next, except in [`chaos`], where a seed decides.
//!
//! A step is one event: bytes arrive, a disk syncs, or a timer expires. In a scripted test all
//! steps run in order, unless the test holds back a disk's syncs or a connection's packets. Members
//! can start, crash, pause, and recover from their durable state.
//!
//! After every step [`Cluster`] checks the guarantees of all engines: members apply the same order,
//! a proposal has one outcome, a read sees all earlier commits, and a register does not decrease.
//! An engine's tests add their own invariants, and check each sent message against its sender's
//! disk.
//!
//! # Adding an engine
//! To test an engine that is built on `replication`, define a type that holds a member's settings,
//! and implement [`ClusterProtocol`] for it:
//!
//! ```text
//! struct Setup { voters: Vec<u64>, learners: Vec<u64>, limits: Limits }
//! impl Protocol for Setup {
//!     type Engine = Paxos;
//!     type Checker = Checker;       // the state of the invariant checks
//!     fn recover(&self, node, disk, rng, now, out) -> Paxos { .. }
//!     fn check(cluster, checker, id) { /* invariants, after each step of member `id` */ }
//!     ..
//! }
//!
//! let mut cluster = Cluster::<Setup>::of(3);   // three voters with empty disks
//! let leader = cluster.elect();
//! cluster.hold_disk(2);                        // nothing becomes durable at member 2
//! cluster.propose(leader, &["a"]);
//! cluster.run(ms(500));
//! assert_eq!(cluster.state(leader), ["a"]);
//! ```
//!
//! A test can also act as a member and send arbitrary messages ([`Cluster::make_fake_peer`]). The
//! same adapter runs seeded random tests ([`chaos::run`]), transcripts ([`scripts::check`]) and
//! [`scenarios`].
//!
//! An engine with another log format and several ports, such as ZAB, implements [`ClusterHarness`]
//! instead. That implementation supplies its own log and its own order of steps, and reuses
//! [`Net`], [`RunningMember`], [`Transcript`] and [`scripts`].
#![expect(clippy::wildcard_enum_match_arm, reason = "only a few kinds of output matter each time")]

pub mod chaos;
mod control;
mod disk;
mod fake_peer;
mod harness;
mod host;
mod item;
mod lifecycle;
mod net;
mod node;
mod protocol;
pub mod scenarios;
pub mod scripts;
mod transcript;

pub use disk::{Disk, SyncResult};
pub use harness::ClusterHarness;
pub use host::MemberHostState;
pub use item::{
    address, configuration, item_configuration, members_item, ms, parse_members_item, text_item,
};
pub use lifecycle::Cluster;
pub use net::{LinkEndId, Net, Packet};
pub use node::RunningMember;
pub use protocol::{CLUSTER_ID, ClusterProtocol, random_limits};
pub use transcript::{Transcript, log_record_text, quoted};
