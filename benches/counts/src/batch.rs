//! The interface of all batches.

/// A number of operations of one kind, ready to run.
pub(crate) trait BenchmarkRun {
    /// Performs the operations once. The returned value must depend on their results, so that the
    /// compiler cannot optimize them away.
    fn run(&mut self) -> usize;

    /// Panics unless the operations had the right results. A failing operation takes few
    /// instructions, so without this check it would look like a speedup.
    fn assert_results(&mut self);
}

type SetUpFn = fn() -> Box<dyn BenchmarkRun>;

/// A batch and its name.
pub(crate) struct Benchmark {
    /// The name in the baseline.
    pub(crate) name: &'static str,
    /// The number of operations. The instruction count is divided by this number.
    pub(crate) operations: usize,
    /// Prepares the batch. Its instructions are not counted.
    pub(crate) set_up: SetUpFn,
}

impl Benchmark {
    pub(crate) const fn new(name: &'static str, operations: usize, set_up: SetUpFn) -> Benchmark {
        Benchmark { name, operations, set_up }
    }
}
