//! The limits that bound the time and the memory for one request.

/// The largest request, in bytes.
pub const REQUEST_BYTES_MAX: usize = 64 << 10;
/// The maximum length of a run: ten simulated minutes, in microseconds.
pub(crate) const UNTIL_MAX: u64 = 600_000_000;
/// The largest number of commands in a script.
pub(crate) const COMMANDS_MAX: usize = 500;
/// A run ends after this many messages. The exception is the replay of a seed: it runs to its end,
/// and only its last messages are recorded.
pub(crate) const MESSAGES_MAX: usize = 120_000;
/// A run ends after this many steps of its simulator, or this many changes and notes.
pub(crate) const EVENTS_MAX: usize = 1_000_000;
/// A recording shows at most this many znodes at a time.
pub(crate) const ZNODES_MAX: usize = 100;
