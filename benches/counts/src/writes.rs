//! End-to-end writes: request frames are decoded, prepared, logged and applied, and the replies are
//! encoded.

use crate::batch::{Benchmark, BenchmarkRun};
use crate::harness::MemberHarness;
use crate::requests::{BenchmarkRequest, OPS_PER_MULTI};

pub(crate) const BENCHMARKS: &[Benchmark] = &[
    Benchmark::new("set", COUNT, || set_up(BenchmarkRequest::Set, COUNT)),
    Benchmark::new("create", COUNT, || set_up(BenchmarkRequest::Create, COUNT)),
    Benchmark::new("delete", COUNT, || set_up(BenchmarkRequest::Delete, COUNT)),
    Benchmark::new("multi10", MULTIS, || set_up(BenchmarkRequest::Multi, MULTIS)),
    Benchmark::new("multi10-set", MULTIS, || set_up(BenchmarkRequest::MultiSet, MULTIS)),
];

const COUNT: usize = 1000;
const MULTIS: usize = 200;

/// Several clients, each with several requests in a round.
struct WriteBenchmark {
    harness: MemberHarness,
    clients: Vec<usize>,
    /// For each round, the bytes of each client.
    rounds: Vec<Vec<Vec<u8>>>,
    sent: usize,
    /// The zxid and the number of nodes at the end.
    expected: (i64, usize),
}

fn set_up(request: BenchmarkRequest, count: usize) -> Box<dyn BenchmarkRun> {
    let mut harness = MemberHarness::new(NODES);
    let clients: Vec<usize> = (0..CLIENTS).map(|_| harness.open_session()).collect();
    let mut numbers = 0..count;
    let rounds = (0..count / (CLIENTS * PIPELINED))
        .map(|_| (0..CLIENTS).map(|_| pipelined_frames(request, &mut numbers)).collect())
        .collect();
    let zxid = harness.last_zxid().0 + i64::try_from(count).expect("few");
    let nodes = match request {
        BenchmarkRequest::Create => harness.node_count() + count,
        BenchmarkRequest::Multi => harness.node_count() + count * OPS_PER_MULTI,
        BenchmarkRequest::Delete => harness.node_count() - count,
        BenchmarkRequest::Set
        | BenchmarkRequest::MultiSet
        | BenchmarkRequest::Get
        | BenchmarkRequest::Watch
        | BenchmarkRequest::Children
        | BenchmarkRequest::Close => harness.node_count(),
    };
    let expected = (zxid, nodes);
    Box::new(WriteBenchmark { harness, clients, rounds, sent: 0, expected })
}

fn pipelined_frames(
    request: BenchmarkRequest,
    numbers: &mut impl Iterator<Item = usize>,
) -> Vec<u8> {
    let mut bytes = Vec::new();
    for number in numbers.take(PIPELINED) {
        request.append_frame(1, number, &mut bytes);
    }
    bytes
}

impl BenchmarkRun for WriteBenchmark {
    fn run(&mut self) -> usize {
        let WriteBenchmark { harness, clients, rounds, sent, .. } = self;
        for round in rounds {
            for (client, bytes) in clients.iter().zip(round) {
                harness.receive(*client, bytes);
            }
            harness.process_pending();
            for client in &*clients {
                *sent += harness.send_replies(*client);
            }
        }
        *sent
    }

    fn assert_results(&mut self) {
        let found = (self.harness.last_zxid().0, self.harness.node_count());
        assert_eq!(found, self.expected, "each took its place and did its work");
        assert_eq!(self.harness.reply_count(), PIPELINED, "all of the last window");
    }
}

const NODES: usize = 10_000;
const CLIENTS: usize = 10;
const PIPELINED: usize = 5;
