//! Appends to the transaction log: framing, checksums and padding, with one write and one sync in
//! each round.

use crate::batch::{Benchmark, BenchmarkRun};
use crate::null_disk::NullDisk;
use crate::prepare::prepared_transactions;
use crate::requests::BenchmarkRequest;
use keeper::Proposal;
use storage::{LogOptions, TxnLog};

pub(crate) const BENCHMARKS: &[Benchmark] = &[Benchmark::new("journal-append", COUNT, set_up)];

const COUNT: usize = 1000;

struct AppendBenchmark {
    disk: NullDisk,
    log: TxnLog<NullDisk>,
    proposals: Vec<Proposal>,
}

fn set_up() -> Box<dyn BenchmarkRun> {
    let (_, proposals) = prepared_transactions(BenchmarkRequest::Set, COUNT);
    let disk = NullDisk::default();
    let log = TxnLog::new(disk.clone(), "/log", LogOptions::default());
    Box::new(AppendBenchmark { disk, log, proposals })
}

impl BenchmarkRun for AppendBenchmark {
    fn run(&mut self) -> usize {
        let mut failed = 0;
        for round in self.proposals.chunks(RECORDS_PER_SYNC) {
            for proposal in round {
                failed += usize::from(self.log.append(proposal.at, &proposal.item).is_err());
            }
            failed += usize::from(self.log.commit().is_err());
        }
        failed
    }

    fn assert_results(&mut self) {
        assert!(!self.log.has_failed());
        assert_eq!(self.log.last_synced(), self.proposals.last().map(|last| last.at));
        let bytes: usize = self.proposals.iter().map(|proposal| proposal.item.len()).sum();
        assert!(self.disk.bytes_written() > bytes as u64);
    }
}

/// How many records share one write and one sync.
const RECORDS_PER_SYNC: usize = 50;
