//! Bounded records of what clients use, from which `qtop` is computed.

pub(crate) mod names;
mod samples;
mod sketch;

pub(crate) use samples::{BatchOrigin, RequestPathSamples};
pub(crate) use sketch::TopKSketch;

/// The traffic of a connection since the latest report.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ConnectionTraffic {
    /// In the units of [`OPERATION_WORK`].
    pub(crate) work: u64,
    pub(crate) requests: u64,
    pub(crate) bytes: u64,
}

/// The work of one operation, in the units of [`keeper::Connection::take_work_spent`], where two
/// bytes are one unit.
const OPERATION_WORK: u64 = 1_024;
