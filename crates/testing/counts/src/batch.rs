//! The interface of all batches.

/// A number of operations of one kind, ready to run.
pub(crate) trait Batch {
    /// Performs the operations, once. The result must depend on what they did, so that the compiler
    /// cannot drop them.
    fn run(&mut self) -> usize;

    /// Panics unless the operations had the right results. A failing operation is cheap, and must
    /// not count as a fast success.
    fn check(&mut self);
}

/// A batch and its name.
pub(crate) struct Benchmark {
    /// The name in the baseline.
    pub(crate) name: &'static str,
    /// The number of operations, by which the instructions are divided.
    pub(crate) operations: usize,
    /// Prepares the batch. Its instructions are not counted.
    pub(crate) set_up: fn() -> Box<dyn Batch>,
}
