//! The limits that bound the time and the memory for one request.

/// The largest request, in bytes.
pub const REQUEST_BYTES_MAX: usize = 64 << 10;
/// The latest end of a run: ten simulated minutes, in microseconds.
pub(crate) const UNTIL_MAX: u64 = 600_000_000;
/// The largest number of commands in a script.
pub(crate) const COMMANDS_MAX: usize = 500;
/// A run ends after this many messages. The replay of a seed keeps the last ones instead.
pub(crate) const MESSAGES_MAX: usize = 120_000;
/// A run ends after this many steps of its simulator, or this many changes and notes.
pub(crate) const EVENTS_MAX: usize = 1_000_000;
