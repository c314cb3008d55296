//! A disk that is slow or hangs: which clients have to wait for it, and which do not.

use super::client::{Client, create, put_multi_of_sets, set, word};
use super::{NO_NODE, config, options};
use crate::{Options, Server};
use jute::Encode;
use std::io::{self, Write};
use std::net::{Shutdown, TcpStream};
use std::path::Path;
use std::sync::{Arc, Condvar, Mutex};
use std::time::{Duration, Instant};
use storage::simulated::{SimulatedDisk, SimulatedFile};
use storage::{Disk, DiskFile, ListedFile};
use wire::OpCode;

/// How fsync calls behave.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FsyncBehavior {
    /// Syncs return immediately.
    Quick,
    /// Syncs are delayed.
    Slow,
    /// Syncs do not return.
    Hang,
}

#[derive(Debug)]
struct Gate {
    /// How fsync calls behave, and how many of them are hanging.
    state: Mutex<(FsyncBehavior, usize)>,
    changed: Condvar,
}

impl Gate {
    fn set(&self, behavior: FsyncBehavior) {
        self.state.lock().unwrap().0 = behavior;
        self.changed.notify_all();
    }

    fn wait_until_one_hangs(&self) {
        let state = self.state.lock().unwrap();
        drop(self.changed.wait_while(state, |(_, hanging)| *hanging == 0).unwrap());
    }

    fn pass(&self) {
        let mut state = self.state.lock().unwrap();
        match state.0 {
            FsyncBehavior::Quick => return,
            FsyncBehavior::Slow => {
                drop(state);
                std::thread::sleep(SLOW); // simulated disk latency
                return;
            }
            FsyncBehavior::Hang => {}
        }
        state.1 += 1;
        self.changed.notify_all();
        let mut state = self
            .changed
            .wait_while(state, |(behavior, _)| *behavior == FsyncBehavior::Hang)
            .unwrap();
        state.1 -= 1;
    }
}

#[derive(Clone)]
struct GatedDisk(SimulatedDisk, Arc<Gate>);

struct GatedFile(SimulatedFile, Arc<Gate>);

impl GatedDisk {
    fn new() -> GatedDisk {
        let state = Mutex::new((FsyncBehavior::Slow, 0));
        GatedDisk(SimulatedDisk::default(), Arc::new(Gate { state, changed: Condvar::new() }))
    }

    fn file(&self, file: io::Result<SimulatedFile>) -> io::Result<GatedFile> {
        Ok(GatedFile(file?, Arc::clone(&self.1)))
    }
}

impl Disk for GatedDisk {
    type File = GatedFile;

    fn list(&self, dir: &Path) -> io::Result<Vec<ListedFile>> {
        self.0.list(dir)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.0.exists(path)
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.0.create_dir_all(dir)
    }

    fn create(&self, path: &Path) -> io::Result<GatedFile> {
        self.file(self.0.create(path))
    }

    fn open(&self, path: &Path) -> io::Result<GatedFile> {
        self.file(self.0.open(path))
    }

    fn open_rw(&self, path: &Path) -> io::Result<GatedFile> {
        self.file(self.0.open_rw(path))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.0.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.0.remove(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.0.sync_dir(dir)
    }
}

impl DiskFile for GatedFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read_at(offset, buffer)
    }

    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.0.write_at(offset, bytes)
    }

    fn allocate(&mut self, len: u64) -> io::Result<()> {
        self.0.allocate(len)
    }

    fn sync_data(&mut self) -> io::Result<()> {
        self.1.pass();
        self.0.sync_data()
    }

    fn another(&self) -> io::Result<GatedFile> {
        Ok(GatedFile(self.0.another()?, Arc::clone(&self.1)))
    }

    fn set_len(&mut self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }

    fn len(&self) -> io::Result<u64> {
        self.0.len()
    }
}

fn start() -> (Server, Arc<Gate>) {
    let disk = GatedDisk::new();
    let gate = Arc::clone(&disk.1);
    // No space is preallocated, so the operation that hangs is a commit.
    let config = config(Path::new("/data"), &[("preAllocSize", "0")]);
    let server = Server::start_on(disk, config, Options { workers: 1, ..options() }).unwrap();
    (server, gate)
}

#[test]
fn shutdown_answers_writes_whose_fsync_outlasts_its_wait_for_clients() {
    let (server, gate) = start();
    let mut client = Client::open(server.address());
    gate.set(FsyncBehavior::Hang);
    client.send(OpCode::Create, |out| create("/a", b"").encode(out));
    gate.wait_until_one_hangs();
    let stopping = std::thread::spawn(|| server.stop());
    std::thread::sleep(Duration::from_millis(2_300)); // simulated disk latency
    gate.set(FsyncBehavior::Quick);
    stopping.join().unwrap();
    assert_eq!(client.answer().map(|answer| answer.header.err), Some(0));
}

#[test]
fn while_a_slow_disk_hangs_reads_and_words_are_answered_by_the_same_worker() {
    hang_after(FsyncBehavior::Slow);
}

/// The disk has been fast so far, so the worker does not hand the commit to the `slow-disk`
/// thread.
#[test]
fn while_a_quick_disk_hangs_once_reads_and_words_are_answered_for_the_only_worker() {
    hang_after(FsyncBehavior::Quick);
}

/// To simulate a long listing, the test makes `dump` wait for a hanging disk.
#[test]
fn a_listing_does_not_delay_the_other_connections_of_its_worker() {
    let (server, gate) = start();
    let [mut writer, mut reader] = [(); 2].map(|()| Client::open(server.address()));
    gate.set(FsyncBehavior::Hang);
    writer.send(OpCode::Create, |out| create("/a", b"").encode(out));
    gate.wait_until_one_hangs();
    let mut dump = TcpStream::connect(server.address()).unwrap();
    dump.write_all(b"dump").unwrap();
    dump.shutdown(Shutdown::Write).unwrap();
    // The worker accepts connections in order, so it has already read the `dump` command when it
    // answers `mntr`.
    assert!(word(server.address(), b"mntr").contains("zk_num_alive_connections\t4\n"));
    assert_eq!(reader.get("/a", false), Err(NO_NODE));
    gate.set(FsyncBehavior::Quick);
    let text = io::read_to_string(dump).unwrap();
    assert!(text.contains(")/(2):\n") && text.contains("Connections dump:"), "{text}");
    server.stop();
}

/// The hanging disk keeps the multi in flight, where it counts more than half of the limit.
#[test]
fn small_writes_are_pipelined_while_a_large_multi_is_in_flight() {
    let (server, gate) = start();
    let [mut flooder, mut writer] = [(); 2].map(|()| Client::open(server.address()));
    gate.set(FsyncBehavior::Hang);
    flooder.send(OpCode::Multi, |out| put_multi_of_sets(&vec!["/"; 30_000], out));
    gate.wait_until_one_hangs();
    for _ in 0..50 {
        writer.send(OpCode::SetData, |out| set("/", b"x").encode(out));
    }
    let deadline = Instant::now() + Duration::from_mins(1);
    let mut are_submitted = false;
    while !are_submitted && Instant::now() < deadline {
        are_submitted = word(server.address(), b"srvr").contains("Outstanding: 51\n");
    }
    gate.set(FsyncBehavior::Quick);
    assert!(are_submitted);
    assert!((0..50).all(|_| writer.answer().unwrap().header.err == 0));
    server.stop();
}

fn hang_after(before: FsyncBehavior) {
    let (server, gate) = start();
    gate.set(before);
    let mut writer = Client::open(server.address());
    let mut reader = Client::open(server.address());
    assert_eq!(writer.create("/a", b"before"), 0);
    (0..20).for_each(|_| assert_eq!(writer.set("/a", b"before"), 0));
    gate.set(FsyncBehavior::Hang);
    writer.send(OpCode::Create, |out| create("/b", b"").encode(out));
    gate.wait_until_one_hangs();
    assert_eq!(reader.get("/a", false), Ok(b"before".to_vec()));
    assert_eq!(reader.get("/b", false), Err(NO_NODE));
    assert!(word(server.address(), b"srvr").contains("Mode: standalone\n"));
    let mntr = word(server.address(), b"mntr");
    assert!(mntr.contains("zk_global_sessions\t2\n"), "{mntr}");
    gate.set(before);
    assert_eq!(writer.answer().unwrap().header.err, 0);
    assert_eq!(reader.get("/b", false), Ok(Vec::new()));
    server.stop();
}

/// Slow enough for workers to hand commits to the `slow-disk` thread.
const SLOW: Duration = Duration::from_millis(15);
