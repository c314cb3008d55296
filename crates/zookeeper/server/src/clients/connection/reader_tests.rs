//! A test of concurrent readers. Each reader is a worker with one connection, and shares a thread
//! with its client. By default the test checks that all readers get responses.
//! `cargo xtask readers` runs it in two more modes, selected by `QUORATE_READERS`:
//!
//! - `lines`: runs one reader at a time, under a memory access tracer. A write to one of the
//!   [`MARKS`] tells the tracer which reader is running. The tracer reports cache lines that one
//!   reader writes and another reads, because such a line makes two cores contend.
//! - `scale`: measures the read throughput of a single reader, and then of one reader
//!   per core.

use super::{ClientStream, ConnectionTask, TaskLoopAction};
use crate::server;
use crate::service::SharedServerState;
use crate::state::limits::buffers::GRANULARITY_BYTES;
use crate::tests::client::{create, get};
use crate::worker::ConnectionCountGuard;
use allocator::meter::heap_size_of;
use jute::Encode;
use std::future::Future;
use std::io::{self, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, Barrier};
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::runtime::Runtime;
use wire::{ConnectRequest, OpCode, RequestHeader};

/// Variables that signal to the tracer. A write to the first mark signals that no reader is
/// running. A write to any other mark signals that the corresponding reader is running.
static MARKS: [TraceMarker; READERS + 1] = [const { TraceMarker(AtomicU64::new(0)) }; READERS + 1];

#[repr(align(128))]
struct TraceMarker(AtomicU64);

/// A worker's thread with one connection and its client.
struct Reader {
    service: Arc<SharedServerState>,
    runtime: Runtime,
    task: ConnectionTask,
    client: TcpStream,
    /// The replies of the last exchange. The next exchange reuses the buffer.
    replies: Vec<u8>,
}

impl Reader {
    fn new(state: &Arc<SharedServerState>, number: usize) -> Reader {
        let runtime = crate::process::build_worker_runtime().unwrap();
        let (stream, client, remote) = {
            let _guard = runtime.enter();
            sockets().unwrap()
        };
        state.limits.add_connection(remote.ip()).unwrap();
        let worker = ConnectionCountGuard::acquire(&state.workers[number]);
        let task =
            ConnectionTask::new(Arc::clone(state), worker, ClientStream::Plain(stream), remote);
        let state = Arc::clone(state);
        let mut reader = Reader { service: state, runtime, task, client, replies: Vec::new() };
        reader.open_session();
        reader
    }

    fn open_session(&mut self) {
        let request = ConnectRequest::new_session(30_000);
        let mut frame = Vec::new();
        put_frame(&mut frame, |out| request.encode(out));
        self.write(&frame);
        assert!(self.task.entry.lock().connection.is_open());
    }

    /// Feeds writes, and drives the member until it has replied. Returns the size of the replies in
    /// bytes.
    fn write(&mut self, frames: &[u8]) -> usize {
        self.feed(frames);
        self.service.drive_until_idle();
        self.take_replies()
    }

    /// Feeds requests and takes the replies, without a socket. Returns the size of the replies in
    /// bytes.
    fn exchange_without_socket(&mut self, requests: &[u8]) -> usize {
        self.feed(requests);
        self.take_replies()
    }

    /// Runs reads through the sockets, and writes to a mark before and after them. A warm-up pass
    /// runs first, so that one-time setup is not traced.
    fn run_traced_reads(&mut self, mark: usize) {
        let windows = [1, 16].map(encode_get_requests);
        let sizes = windows.each_ref().map(|window| self.exchange_without_socket(window));
        let Reader { runtime, task, client, replies, .. } = self;
        // Like a worker, the reader enters its runtime only once. Entering writes to the thread's
        // handle, which the parent thread has allocated next to the shared service.
        runtime.block_on(async {
            for mark in [0, mark] {
                MARKS[mark].0.store(1, Ordering::SeqCst);
                for (window, size) in windows.iter().zip(sizes) {
                    replies.resize(size, 0);
                    for _ in 0..EXCHANGES {
                        exchange(task, client, window, replies).await;
                    }
                }
                MARKS[0].0.store(1, Ordering::SeqCst);
            }
        });
    }

    fn feed(&mut self, frames: &[u8]) {
        assert!(matches!(self.task.feed_buffered_input(frames), TaskLoopAction::Again));
    }

    fn take_replies(&mut self) -> usize {
        self.task.entry.lock().connection.take_output(&mut self.replies);
        self.replies.len()
    }
}

/// A round trip through the sockets: the client sends, and the task reads, serves and sends, until
/// the client has filled `replies`.
async fn exchange(
    task: &mut ConnectionTask,
    client: &mut TcpStream,
    requests: &[u8],
    replies: &mut [u8],
) {
    let mut work = pin!(async {
        client.write_all(requests).await?;
        client.read_exact(replies).await
    });
    std::future::poll_fn(|cx| {
        let ended = Pin::new(&mut *task).poll(cx).is_ready();
        assert!(!ended, "the connection stays open");
        work.as_mut().poll(cx)
    })
    .await
    .unwrap();
}

/// Returns the server's end of a new connection, the client's end, and the client's address.
fn sockets() -> io::Result<(TcpStream, TcpStream, SocketAddr)> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let client = std::net::TcpStream::connect(listener.local_addr()?)?;
    let (stream, remote) = listener.accept()?;
    stream.set_nonblocking(true)?;
    client.set_nonblocking(true)?;
    client.set_nodelay(true)?;
    Ok((TcpStream::from_std(stream)?, TcpStream::from_std(client)?, remote))
}

/// A service without threads, with one znode that all readers read.
fn service(workers: usize) -> Arc<SharedServerState> {
    let runtimes: Vec<Runtime> =
        (0..workers).map(|_| crate::process::build_worker_runtime().unwrap()).collect();
    let state = server::build_test_service(&runtimes);
    let mut frame = Vec::new();
    put_frame(&mut frame, |out| {
        RequestHeader { xid: 1, op: OpCode::Create.number() }.encode(out);
        create(PATH, &[7; 100]).encode(out);
    });
    assert!(Reader::new(&state, 0).write(&frame) > 0);
    state
}

/// Encodes `count` `getData` requests for the same znode.
fn encode_get_requests(count: usize) -> Vec<u8> {
    let mut out = Vec::new();
    for _ in 0..count {
        put_frame(&mut out, |out| {
            RequestHeader { xid: 2, op: OpCode::GetData.number() }.encode(out);
            get(PATH, false).encode(out);
        });
    }
    out
}

fn put_frame(out: &mut Vec<u8>, payload: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    out.extend_from_slice(&[0; 4]);
    payload(out);
    let length = i32::try_from(out.len() - start - 4).unwrap();
    out[start..start + 4].copy_from_slice(&length.to_be_bytes());
}

#[test]
fn readers_beside_each_other_are_all_answered() {
    match std::env::var("QUORATE_READERS").as_deref() {
        Ok("lines") => run_readers_sequentially(),
        Ok("scale") => check_read_scaling(),
        _ => {
            let state = service(READERS);
            for window in [1, 16] {
                assert!(measure_rate(&state, READERS, window, BRIEFLY).per_second > 0.0);
            }
        }
    }
}

#[test]
fn idle_connection_takes_less_than_is_left_uncounted() {
    let (state, requests) = (service(1), encode_get_requests(500));
    let mut reader = Reader::new(&state, 0);
    let mut replies = vec![0; 500 * reader.exchange_without_socket(&encode_get_requests(1))];
    let Reader { runtime, mut task, mut client, .. } = reader;
    runtime.block_on(exchange(&mut task, &mut client, &requests, &mut replies));
    assert_eq!(state.shared.buffers.bytes(), 0);
    let real = heap_size_of(task);
    assert!((1..GRANULARITY_BYTES).contains(&real), "{real}");
}

#[test]
fn counted_buffers_are_what_a_stalled_connection_takes() {
    let state = service(1);
    let Reader { runtime: _runtime, mut task, .. } = Reader::new(&state, 0);
    // The connection stops at its limit of unread replies, and keeps the remaining requests.
    task.feed_buffered_input(&encode_get_requests(50_000));
    task.update_buffer_usage();
    let (counted, real) = (state.shared.buffers.bytes(), heap_size_of(task));
    assert!(counted > 500_000, "{counted}");
    assert!((counted..counted + 2 * GRANULARITY_BYTES).contains(&real), "{counted}, {real}");
}

/// Runs each reader on its own thread, but creates the second reader only after the first has
/// finished and is waiting. The trace between two marks then belongs to a single reader.
fn run_readers_sequentially() {
    let program = std::env::current_exe().unwrap().display().to_string();
    let (marks, begin) = (MARKS.as_ptr().addr(), executable_base_address(&program));
    // Print the line with a single write, because the tracer writes to the same stream.
    let report = format!("readers: marks at {marks:#x} program at {begin:#x} {program}\n");
    io::stderr().write_all(report.as_bytes()).unwrap();
    let state = service(READERS);
    std::thread::scope(|scope| {
        let (done, is_done) = channel();
        let keep: Vec<Sender<()>> = (1..=READERS)
            .map(|number| {
                let (keep, is_over) = channel();
                let (state, done) = (&state, done.clone());
                scope.spawn(move || {
                    let mut reader = Reader::new(state, number - 1);
                    reader.run_traced_reads(number);
                    done.send(()).unwrap();
                    // Keep this thread alive, so that the next reader reuses neither its memory nor
                    // its thread number.
                    let _ = is_over.recv();
                });
                is_done.recv().unwrap();
                keep
            })
            .collect();
        drop(keep);
    });
}

/// The address at which the executable is mapped, so that traced addresses can be symbolized.
fn executable_base_address(program: &str) -> u64 {
    let maps = std::fs::read_to_string("/proc/self/maps").unwrap();
    let first = maps.lines().find(|line| line.ends_with(program)).unwrap();
    u64::from_str_radix(first.split('-').next().unwrap(), 16).unwrap()
}

/// Two readers must be clearly faster than one. This is checked twice: first with one request per
/// acquisition of the tree lock, and then with many. A shared cache line costs the most in the
/// first case.
fn check_read_scaling() {
    let cores = std::thread::available_parallelism().unwrap().get();
    assert!(cores >= 2, "there is nothing to scale to");
    let state = service(cores);
    for window in [1, 16] {
        // The two measurements alternate, so that other load on the machine affects both.
        let (mut one, mut two) = (Rate::default(), Rate::default());
        for _ in 0..REPETITIONS {
            one = one.faster(measure_rate(&state, 1, window, A_WHILE));
            two = two.faster(measure_rate(&state, 2, window, A_WHILE));
        }
        print_rate(window, 1, one);
        print_rate(window, 2, two);
        if cores > 2 {
            print_rate(window, cores, measure_rate(&state, cores, window, A_WHILE));
        }
        let ratio = two.per_second / one.per_second;
        eprintln!("readers: two do {ratio:.2} times what one does");
        assert!(
            two.cores() > CORES_MIN,
            "no verdict: two readers never had two cores to themselves"
        );
        assert!(ratio >= RATIO_MIN, "two readers must do {RATIO_MIN} times what one does");
    }
}

fn print_rate(window: usize, readers: usize, rate: Rate) {
    let Rate { per_second, nanos } = rate;
    let cores = rate.cores();
    eprintln!(
        "readers: {window:>2} gets at once, {readers} readers: {per_second:>9.0} gets/s on {cores:.2} \
         cores, {nanos:.0} ns of a core each"
    );
}

/// The measured throughput of gets.
#[derive(Clone, Copy, Debug, Default)]
struct Rate {
    /// Gets per second of all readers together.
    per_second: f64,
    /// CPU time per get, in nanoseconds. It grows when a reader waits for a cache line, but not
    /// when it waits for a core.
    nanos: f64,
}

impl Rate {
    fn faster(self, other: Rate) -> Rate {
        if other.per_second > self.per_second { other } else { self }
    }

    /// The number of cores that the readers used.
    fn cores(self) -> f64 {
        self.per_second * self.nanos / 1e9
    }
}

/// Runs `readers` readers for `time`, each on its own thread.
fn measure_rate(
    state: &Arc<SharedServerState>,
    readers: usize,
    window: usize,
    time: Duration,
) -> Rate {
    let (start, is_over) = (Barrier::new(readers + 1), AtomicBool::new(false));
    std::thread::scope(|scope| {
        let threads: Vec<_> = (0..readers)
            .map(|number| {
                let (start, is_over) = (&start, &is_over);
                scope.spawn(move || {
                    let mut reader = Reader::new(state, number);
                    let requests = encode_get_requests(window);
                    let size = reader.exchange_without_socket(&requests);
                    start.wait();
                    let (began, mut count) = (core_nanos(), 0);
                    while !is_over.load(Ordering::Relaxed) {
                        assert_eq!(reader.exchange_without_socket(&requests), size);
                        count += window;
                    }
                    (count as f64, core_nanos() - began)
                })
            })
            .collect();
        start.wait();
        let started = Instant::now();
        std::thread::sleep(time);
        is_over.store(true, Ordering::Relaxed);
        let (mut count, mut nanos) = (0.0, 0.0);
        for thread in threads {
            let (of_one, took) = thread.join().unwrap();
            count += of_one;
            nanos += took;
        }
        Rate { per_second: count / started.elapsed().as_secs_f64(), nanos: nanos / count }
    })
}

/// The CPU time of this thread, in nanoseconds.
fn core_nanos() -> f64 {
    let stat = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap();
    stat.split(' ').next().unwrap().parse().unwrap()
}

const PATH: &str = "/hot";
const READERS: usize = 2;
const EXCHANGES: usize = 20;
const BRIEFLY: Duration = Duration::from_millis(20);
/// The duration of one run. The test makes many short runs, so that at least one of them is
/// undisturbed by other load.
const A_WHILE: Duration = Duration::from_millis(50);
const REPETITIONS: usize = 50;
/// If two readers got fewer cores than this, the machine had other load and the result is
/// inconclusive.
const CORES_MIN: f64 = 1.8;
/// The minimum speedup of two readers over one. Two cores give nearly 2, and two hardware threads
/// of one core give less. When both readers incremented and decremented a counter in a shared cache
/// line on each turn, the measured speedup was 1.4 to 1.5.
const RATIO_MIN: f64 = 1.6;
