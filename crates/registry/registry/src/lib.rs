//! The service registry: an eventually consistent catalogue of hosts, service instances and their
//! health, replicated to every agent.
//!
//! [`Registry`] is one agent's replica. Providers (the programs that offer services) register
//! hosts, instances and checks with the registry. The registry gossips these records to all other
//! agents, and answers queries from its own memory. Only the agent that owns a record writes it.
//! Agents therefore need no consensus, and both sides of a partition stay available.
//!
//! The modules, from the records up: `owner` and `catalogue` hold the state, `replica` synchronizes
//! it by gossip and anti-entropy, `directory` answers queries, and `provider` manages this agent's
//! own records. `shared` has the records that belong to no agent, such as external services.
//!
//! # Invariants
//! - An agent never changes a record that another agent owns.
//! - No operation needs a quorum.
//! - An instance on a failed host is offered only if this agent may be cut off itself, or if the
//!   operator has turned on the mass-failure guard.
//! - An instance that was deregistered, withdrawn or reported as failing is never offered.

mod catalogue;
mod causality;
mod config;
mod contract;
mod directory;
mod hash;
mod limits;
mod local_registrations;
mod message;
pub mod model;
mod notes;
mod owner;
mod registry;
mod replica;
mod shared_records;
mod state;
pub mod view;

pub use catalogue::SharedBucketPool;
pub use causality::{VersionVector, WriterId};
pub use config::{AvailabilityPolicy, Config};
pub use contract::{Input, MembershipState, Output, WatchTopic};
pub use directory::{AvailabilityCause, NodeViews, ReportedCondition, TagsByService};
pub use limits::{
    INSTANCES_MAX, NAME_MAX, PAIRS_MAX, RECORD_MAX, RECORDS_MAX, RegistrationError, TAGS_MAX,
    VALUE_MAX,
};
pub use notes::{
    CausalSession, Note, NoteContext, NoteSubject, ParseTokenError, ReplicaBehindError,
    SubjectNotes,
};
pub use registry::{CheckReport, Registry};
pub use replica::Replica;
pub use shared_records::EXTERNAL_OWNER;
pub use state::{RegistrySnapshot, StateFileError};

#[cfg(test)]
mod tests;
