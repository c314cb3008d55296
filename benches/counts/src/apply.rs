//! Applies transactions: decodes each from the form in which an engine delivers it, and changes the
//! tree.

use crate::batch::{Benchmark, BenchmarkRun};
use crate::prepare::prepared_transactions;
use crate::requests::BenchmarkRequest;
use keeper::Proposal;
use tree::Tree;
use wire::TxnRecord;

pub(crate) const BENCHMARKS: &[Benchmark] = &[
    Benchmark::new("apply-create", COUNT, || set_up_apply(BenchmarkRequest::Create, COUNT)),
    Benchmark::new("apply-set", COUNT, || set_up_apply(BenchmarkRequest::Set, COUNT)),
    Benchmark::new("apply-delete", COUNT, || set_up_apply(BenchmarkRequest::Delete, COUNT)),
    Benchmark::new("apply-multi10", MULTIS, || set_up_apply(BenchmarkRequest::Multi, MULTIS)),
];

const COUNT: usize = 1000;
const MULTIS: usize = 100;

struct ApplyBenchmark {
    tree: Tree,
    proposals: Vec<Proposal>,
    /// The number of transactions that succeeded and after which the tree had the digest that the
    /// transaction carries.
    right: usize,
    changes: usize,
}

fn set_up_apply(request: BenchmarkRequest, count: usize) -> Box<dyn BenchmarkRun> {
    let (tree, proposals) = prepared_transactions(request, count);
    Box::new(ApplyBenchmark { tree, proposals, right: 0, changes: 0 })
}

impl BenchmarkRun for ApplyBenchmark {
    fn run(&mut self) -> usize {
        let ApplyBenchmark { tree, proposals, right, changes } = self;
        for proposal in proposals {
            let Ok(record) = TxnRecord::decode(&proposal.item) else { break };
            let applied = tree.apply(&record, &mut |_| *changes += 1);
            let is_right = applied.results.err() == 0 && applied.digest_mismatch.is_none();
            *right += usize::from(is_right);
        }
        *right
    }

    fn assert_results(&mut self) {
        assert_eq!(self.right, self.proposals.len());
        assert_eq!(Some(self.tree.last_zxid()), self.proposals.last().map(|last| last.at));
        assert!(self.changes >= self.right);
    }
}
