//! Total-order broadcast: the contract that every engine implements, and the engine of a standalone
//! server.
//!
//! An engine is a [`Machine`](base::Machine) over [`Input`] and [`Output`]. It accepts proposals
//! and delivers the same entries in the same order on every member. Durability requirements are
//! expressed as data: a *gated* output names the journal record that it depends on, and the driver
//! holds the output back until that record is durable ([`Input::Durable`]). The driver only has to
//! honour these gates and preserve the order of outputs.
//!
//! Links are connections. Each is FIFO and gap-free while it lasts, but there are no guarantees
//! across connections. Links carry plain bytes, and each engine does its own framing.
//!
//! # Invariants
//! - Entries are opaque to the engine. The exception is a reconfiguration, from which the engine
//!   reads the next configuration.
//! - An output that depends on a journal record always names the record that must be durable first.

mod bootstrap;
mod capabilities;
mod codec;
mod contract;
mod extra_registers;
mod inbound;
mod items;
mod record;
mod settings;
mod standalone;
mod view;

pub use bootstrap::BootstrapPolicy;
pub use capabilities::{Capabilities, EngineKind, LogFormat, UPGRADE_ADVICE};
pub use codec::ANNOUNCED;
pub use contract::{Addresses, Input, ItemBytes, LinkId, Output, PortId, Proposal, RequestTag};
pub use extra_registers::{EXTRA_REGISTERS, parse_extra_registers};
pub use inbound::InboundFrameBuffer;
pub use items::{ItemBatch, RecordItemIter};
pub use record::{DROPPED_AFTER, LogBase, LogSlot, Record, RecoveredJournal, SlotKind};
pub use settings::{MembershipStatus, SettingDifference};
pub use standalone::StandaloneEngine;
pub use view::{OrderingMode, ReadLevel, RejectionReason, ServingRole, UndeliveredOutcome};
