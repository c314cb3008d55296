//! Runs batches of operations on the hot paths. Each batch runs in its own process, under an
//! instruction counter.
//!
//! `counts list` prints the batches with their numbers of operations. `counts run NAME` prepares a
//! batch, runs it inside [`measured`], and checks the result. `cargo xtask counts` runs all batches
//! under valgrind, which counts only the instructions executed inside that function. It then
//! compares the results with `baseline.txt`.
//!
//! # Invariants
//! - No batch uses a clock, entropy, a thread or I/O, so the same program always gives the same
//!   count.
//! - A batch that did not do its work fails its check.

mod apply;
mod batch;
mod codec;
mod ensemble;
mod harness;
mod journal;
mod null_disk;
mod prepare;
mod requests;
mod service;
mod writes;

use batch::{Benchmark, BenchmarkRun};
use std::process::ExitCode;

/// All batches, in the order in which a request passes through the code.
const BENCHMARKS: &[&[Benchmark]] = &[
    codec::BENCHMARKS,
    prepare::BENCHMARKS,
    journal::BENCHMARKS,
    apply::BENCHMARKS,
    service::BENCHMARKS,
    writes::BENCHMARKS,
    ensemble::BENCHMARKS,
];

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let mut all = BENCHMARKS.iter().flat_map(|group| group.iter());
    match args.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["list"] => all.for_each(|each| println!("{} {}", each.name, each.operations)),
        ["run", name] => {
            let Some(found) = all.find(|each| each.name == name) else {
                eprintln!("counts: no such batch: {name}");
                return ExitCode::FAILURE;
            };
            let mut run = (found.set_up)();
            measured(&mut *run);
            run.assert_results();
        }
        _ => {
            eprintln!("usage: counts list | counts run NAME");
            return ExitCode::from(2);
        }
    }
    ExitCode::SUCCESS
}

/// The function in which instructions are counted. Valgrind finds it by name, so it must not be
/// inlined into its caller. It must not end with a tail call to the batch either, since that would
/// stop the counting.
#[inline(never)]
fn measured(run: &mut dyn BenchmarkRun) {
    let done = run.run();
    std::hint::black_box(done);
}
