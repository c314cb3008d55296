//! Whole ensembles of bare engines in a simulated world: links, disks, clocks and faults by seed.
//!
//! There is no keeper and no tree. The state machine is a chain of hashes, so that a step costs
//! little and every history can be compared with every other. [`Subject`] says how an engine
//! recovers and what it shows of itself; the rest knows only the contract of `broadcast`.
//!
//! A run has three phases. In the first one anything may fail. Then a set of members that is able
//! to decide is healed, and must decide. At last the clients ask for nothing, and the members may
//! send little more than heartbeats. The same seed with the same options gives the same run.
//! [`explore()`] needs no seeds: it tries every order of events in a small ensemble.

mod campaign;
mod change;
mod chaos;
mod claims;
mod configurations;
mod declare;
mod disk;
mod driver;
mod events;
mod explore;
mod fallback;
mod heal;
mod history;
mod host;
mod judge;
mod manual;
mod operator;
mod options;
mod outage;
mod payload;
mod quorums;
mod report;
mod service;
mod subject;
mod transfer;
mod votes;
mod work;

pub use campaign::{run_drawn, run_planned, run_seed, simulate};
pub use change::Members;
pub use disk::Durable;
pub use explore::{Bounds, Explored, explore};
pub use fallback::QuorumInForce;
pub use history::State;
pub use manual::{EngineState, manual};
pub use options::Options;
pub use outage::outage;
pub use quorums::Quorums;
pub use report::{Counts, Report};
pub use subject::paxos::PaxosSubject;
pub use subject::raft::RaftSubject;
pub use subject::totem::TotemSubject;
pub use subject::zab::{ZabSubject, draw_limits, membership, settles_within};
pub use subject::{Changes, Claim, Letter, Observation, Registers, Setup, Subject};
pub use votes::{Counted, Votes, ballot};
