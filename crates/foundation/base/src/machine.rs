//! The interface that every protocol core implements.

use crate::Time;

/// A protocol core: a sans-I/O state machine. It owns no socket, file, clock, thread, log or source
/// of randomness.
///
/// The driver passes it one input, executes all resulting commands in order, and only then passes
/// the next input.
pub trait Machine {
    /// Events that the driver reports to the core.
    type Input;
    /// Commands that the driver must execute.
    type Output;

    /// Handles one input at time `now` and appends the resulting commands to `out`.
    fn handle(&mut self, now: Time, input: Self::Input, out: &mut Vec<Self::Output>);

    /// The time at which the core needs a timer input, unless another input arrives first.
    fn deadline(&self) -> Option<Time>;
}
