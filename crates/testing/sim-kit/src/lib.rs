//! The parts that both simulators share: that of bare engines, and that of whole members.
//!
//! A simulator owns the time, a queue of events and one source of randomness. From here it takes
//! the connections between members ([`net`]), partitions, clocks, planned faults ([`strikes`]), the
//! lines of a trace, and a [`Campaign`] of many seeds. Time and randomness come in as arguments, so
//! that the same seed gives the same run.

mod campaign;
pub mod chance;
pub mod clock;
pub mod damage;
pub mod hash;
mod lines;
pub mod net;
pub mod partition;
pub mod strikes;

pub use campaign::{Campaign, Ran};
pub use lines::Lines;
