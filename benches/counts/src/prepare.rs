//! Turns requests into transactions. Each request is validated against the tree and against all
//! transactions that are not applied yet.

use crate::batch::{Benchmark, BenchmarkRun};
use crate::harness::{NOW, WALL_TIME, initial_tree};
use crate::requests::BenchmarkRequest;
use base::{ConnectionId, SessionId};
use keeper::{
    ClientIdentities, Config, EngineRequests, Keeper, Proposal, SubmissionOrigin, SubmissionQueue,
};
use std::sync::Arc;
use tree::Tree;
use wire::{Txn, TxnHeader, TxnRecord};

pub(crate) const BENCHMARKS: &[Benchmark] = &[
    Benchmark::new("prepare-create", COUNT, || set_up_prepare(BenchmarkRequest::Create, COUNT)),
    Benchmark::new("prepare-set", COUNT, || set_up_prepare(BenchmarkRequest::Set, COUNT)),
    Benchmark::new("prepare-multi10", MULTIS, || set_up_prepare(BenchmarkRequest::Multi, MULTIS)),
];

const COUNT: usize = 1000;
const MULTIS: usize = 100;

/// Requests, and the keeper that prepares them.
struct PrepareBenchmark {
    tree: Tree,
    keeper: Keeper,
    submissions: Vec<SubmissionQueue>,
    outgoing: EngineRequests,
    count: usize,
}

fn set_up_prepare(request: BenchmarkRequest, count: usize) -> Box<dyn BenchmarkRun> {
    Box::new(PrepareBenchmark::new(request, count))
}

/// Transactions from the keeper, and the tree to which they can be applied.
pub(crate) fn prepared_transactions(
    request: BenchmarkRequest,
    count: usize,
) -> (Tree, Vec<Proposal>) {
    let mut batch = PrepareBenchmark::new(request, count);
    batch.run();
    batch.assert_results();
    (batch.tree, batch.outgoing.proposals)
}

impl PrepareBenchmark {
    fn new(request: BenchmarkRequest, count: usize) -> PrepareBenchmark {
        let mut tree = initial_tree(NODES);
        open_session(&mut tree);
        let config = Arc::new(Config::standalone());
        let ids = Arc::new(config.auth.initial_ids([127, 0, 0, 1].into()));
        let mut keeper = Keeper::new(config, WALL_TIME);
        keeper.become_primary(&tree, tree.last_zxid(), NOW);
        let numbers: Vec<usize> = (0..count).collect();
        let submissions = numbers
            .chunks(REQUESTS_PER_ROUND)
            .map(|part| build_submissions(request, part, &ids))
            .collect();
        let mut requests = EngineRequests::default();
        requests.proposals.reserve(count);
        PrepareBenchmark { tree, keeper, submissions, outgoing: requests, count }
    }
}

impl BenchmarkRun for PrepareBenchmark {
    fn run(&mut self) -> usize {
        let PrepareBenchmark { tree, keeper, submissions, outgoing: requests, .. } = self;
        for round in submissions {
            keeper.prepare(tree, NOW, WALL_TIME, round, &|| None, requests);
        }
        requests.proposals.len()
    }

    fn assert_results(&mut self) {
        assert_eq!(self.outgoing.proposals.len(), self.count);
        for proposal in &self.outgoing.proposals {
            let record = TxnRecord::decode(&proposal.item).expect("a transaction");
            let has_failed = matches!(record.txn, Txn::Error(_))
                || matches!(record.txn, Txn::Multi(multi) if multi.has_failed());
            assert!(!has_failed, "a request was refused");
        }
    }
}

fn build_submissions(
    request: BenchmarkRequest,
    numbers: &[usize],
    ids: &ClientIdentities,
) -> SubmissionQueue {
    let mut submissions = SubmissionQueue::default();
    let connection = ConnectionId { slot: 1, generation: 1 };
    let mut body = Vec::new();
    for number in numbers {
        body.clear();
        request.append_body(*number, &mut body);
        let origin = SubmissionOrigin { connection, session: SESSION, xid: 1, ids, arrived: NOW };
        submissions.push_write(origin, request.op(), &body);
    }
    submissions
}

fn open_session(tree: &mut Tree) {
    let zxid = tree.last_zxid().next().0;
    let header = TxnHeader { client_id: SESSION.0, cxid: 0, zxid, time: WALL_TIME.0, op: -10 };
    let txn = Txn::CreateSession { timeout_ms: 30_000 };
    tree.replay(&TxnRecord { header, txn, digest: None });
}

/// The number of nodes in the tree.
const NODES: usize = 10_000;
/// The number of requests that are prepared together.
const REQUESTS_PER_ROUND: usize = 50;
const SESSION: SessionId = SessionId(0x0100_0000_0000_0001);
