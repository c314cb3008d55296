//! Batches that serve clients: reads, watch events and sessions. The input is request frames, and
//! the output is the bytes of the replies.

use crate::batch::{Benchmark, BenchmarkRun};
use crate::harness::MemberHarness;
use crate::requests::{self, BenchmarkRequest};

pub(crate) const BENCHMARKS: &[Benchmark] = &[
    Benchmark::new("get", GETS, || set_up_reads(BenchmarkRequest::Get, NODES, GETS)),
    Benchmark::new("list-10000", LISTS, || set_up_reads(BenchmarkRequest::Children, NODES, LISTS)),
    Benchmark::new("watch-fan-out", WATCHERS, set_up_fan_out),
    Benchmark::new("session", SESSIONS, set_up_sessions),
];

const NODES: usize = 10_000;
const GETS: usize = 1000;
const LISTS: usize = 10;
const WATCHERS: usize = 1000;
const SESSIONS: usize = 500;

/// The pipelined reads of one client.
struct ReadBenchmark {
    harness: MemberHarness,
    slot: usize,
    rounds: Vec<Vec<u8>>,
    each: usize,
    sent: usize,
}

fn set_up_reads(request: BenchmarkRequest, nodes: usize, count: usize) -> Box<dyn BenchmarkRun> {
    let mut harness = MemberHarness::new(nodes);
    let slot = harness.open_session();
    let each = if request == BenchmarkRequest::Children { 1 } else { PIPELINED };
    let rounds: Vec<Vec<u8>> = (0..count / each)
        .map(|round| {
            let mut bytes = Vec::new();
            for number in round * each..(round + 1) * each {
                // Real clients read nodes that are far apart, so the batch does too.
                request.append_frame(1, number * STRIDE % nodes, &mut bytes);
            }
            bytes
        })
        .collect();
    let mut batch = ReadBenchmark { harness, slot, rounds, each, sent: 0 };
    batch.run(); // warms up the buffers
    batch.sent = 0;
    Box::new(batch)
}

impl BenchmarkRun for ReadBenchmark {
    fn run(&mut self) -> usize {
        for round in &self.rounds {
            self.harness.receive(self.slot, round);
            self.sent += self.harness.send_replies(self.slot);
        }
        self.sent
    }

    fn assert_results(&mut self) {
        assert!(self.sent > self.rounds.len() * self.each * 100);
        assert_eq!(self.harness.reply_count(), self.each, "all of the last round");
    }
}

/// A batch in which one client writes a node that all other clients watch.
struct WatchFanOutBenchmark {
    harness: MemberHarness,
    writer: usize,
    watchers: Vec<usize>,
    set: Vec<u8>,
}

fn set_up_fan_out() -> Box<dyn BenchmarkRun> {
    let mut harness = MemberHarness::new(10);
    let watch = requests::request_frames(BenchmarkRequest::Watch, 1);
    let watchers: Vec<usize> = (0..WATCHERS).map(|_| harness.open_session()).collect();
    for watcher in &watchers {
        harness.receive(*watcher, &watch);
        harness.send_replies(*watcher);
        assert_eq!(harness.reply_count(), 1, "the watch is set");
    }
    let writer = harness.open_session();
    Box::new(WatchFanOutBenchmark {
        harness,
        writer,
        watchers,
        set: requests::request_frames(BenchmarkRequest::Set, 1),
    })
}

impl BenchmarkRun for WatchFanOutBenchmark {
    fn run(&mut self) -> usize {
        self.harness.receive(self.writer, &self.set);
        self.harness.process_pending();
        self.harness.send_replies(self.writer)
    }

    fn assert_results(&mut self) {
        for watcher in &self.watchers {
            self.harness.send_replies(*watcher);
            assert_eq!(self.harness.reply_count(), 1, "the event is there");
        }
    }
}

/// Sessions that are opened and closed in groups. Each session has its own connection.
struct SessionOpenCloseBenchmark {
    harness: MemberHarness,
    connect: Vec<u8>,
    close: Vec<u8>,
    opened: usize,
    closed: usize,
}

fn set_up_sessions() -> Box<dyn BenchmarkRun> {
    let harness = MemberHarness::new(10);
    let mut connect = Vec::new();
    requests::append_connect_frame(&mut connect);
    let close = requests::request_frames(BenchmarkRequest::Close, 1);
    Box::new(SessionOpenCloseBenchmark { harness, connect, close, opened: 0, closed: 0 })
}

impl BenchmarkRun for SessionOpenCloseBenchmark {
    fn run(&mut self) -> usize {
        let SessionOpenCloseBenchmark { harness, connect, close, opened, closed } = self;
        for _ in 0..SESSIONS / SESSIONS_PER_GROUP {
            let mut slots = [0; SESSIONS_PER_GROUP];
            for slot in &mut slots {
                *slot = harness.accept_connection();
                harness.receive(*slot, connect);
            }
            harness.process_pending();
            for slot in slots {
                *opened += usize::from(harness.send_replies(slot) > 0 && harness.has_session(slot));
                harness.receive(slot, close);
            }
            harness.process_pending();
            for slot in slots {
                *closed +=
                    usize::from(harness.send_replies(slot) > 0 && !harness.has_session(slot));
            }
        }
        *closed
    }

    fn assert_results(&mut self) {
        assert_eq!((self.opened, self.closed), (SESSIONS, SESSIONS));
    }
}

/// The number of pipelined requests of one client.
const PIPELINED: usize = 20;
/// The distance between two consecutively read nodes. It is coprime with [`NODES`], so the sequence
/// covers every node.
const STRIDE: usize = 3779;
const SESSIONS_PER_GROUP: usize = 50;
