//! Clients that read and write registers, and log everything that they see for
//! [`sim_kit::checker::registers`].
//!
//! A register is a znode below `/registers`. One multi may change several registers of a group.
//! Each client is a thread in the network namespace of a member. It pipelines a few requests,
//! records when each reply arrives, and keeps its session when it loses its connection.

mod request;
mod worker;

use crate::ensemble::Ensemble;
use crate::load::{create_request, with_retries};
use crate::play::Client;
use crate::program::Request;
use anyhow::{Context, Result, bail, ensure};
use base::Rng;
use sim_kit::checker::registers::{RegisterHistory, RegisterRequest, SessionHistory};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};
use wire::ErrorCode;
use worker::RegisterWorker;

/// How many clients and registers there are, and how clients read.
#[derive(Clone, Debug)]
pub struct RegisterLoadOptions {
    /// The number of clients in the network namespace of each member.
    pub clients: usize,
    /// The number of groups of registers.
    pub groups: usize,
    /// The number of registers in each group.
    pub size: usize,
    /// Whether clients ask for linearizable reads.
    pub linearizable_reads: bool,
    /// How long a client waits after each burst of requests.
    pub pause: Duration,
}

/// Clients that read and write until [`RegisterLoad::finish`], each on a thread of its own.
#[derive(Debug)]
pub struct RegisterLoad {
    shape: RegisterLoadOptions,
    clients: Vec<JoinHandle<Result<Vec<SessionHistory>>>>,
    shared: Arc<SharedWorkerState>,
}

/// State shared by all clients: one clock, the stop flag, and the count of replies.
#[derive(Debug)]
struct SharedWorkerState {
    start: Instant,
    stop: AtomicBool,
    answered: AtomicUsize,
}

impl SharedWorkerState {
    /// Nanoseconds since the start.
    fn now(&self) -> u64 {
        u64::try_from(self.start.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }
}

impl RegisterLoad {
    /// Creates the registers, and starts the clients.
    ///
    /// # Errors
    /// If the first member does not serve.
    pub fn start(
        ensemble: &Ensemble,
        shape: RegisterLoadOptions,
        seed: u64,
    ) -> Result<RegisterLoad> {
        let address = ensemble.address(0);
        ensemble.run_in_namespace(0, || create_registers(address, &shape))?;
        let (stop, answered) = (AtomicBool::new(false), AtomicUsize::new(0));
        let shared = Arc::new(SharedWorkerState { start: Instant::now(), stop, answered });
        let mut load = RegisterLoad { shape, clients: Vec::new(), shared };
        let mut rng = Rng::new(seed);
        let addresses: Vec<_> = (0..ensemble.size()).map(|n| ensemble.address(n)).collect();
        for number in 0..ensemble.size() * load.shape.clients {
            let home = number % ensemble.size();
            let shared = Arc::clone(&load.shared);
            let shape = load.shape.clone();
            let namespace = ensemble.namespace(home).cloned();
            let (rng, addresses) = (rng.fork(), addresses.clone());
            load.clients.push(thread::spawn(move || {
                if let Some(namespace) = namespace {
                    namespace.enter()?;
                }
                RegisterWorker::new(number, addresses, home, shape, shared, rng).run()
            }));
        }
        Ok(load)
    }

    /// The number of requests that were answered so far.
    #[must_use]
    pub fn answered_count(&self) -> usize {
        self.shared.answered.load(Ordering::Relaxed)
    }

    /// Stops the clients, then syncs and reads all registers at every member. These reads are part
    /// of the history, so that the checker detects lost writes. Call this only after fault
    /// injection has ended.
    ///
    /// # Errors
    /// If a client received an invalid response, or a member does not serve.
    pub fn finish(mut self, ensemble: &Ensemble) -> Result<RegisterHistory> {
        self.shared.stop.store(true, Ordering::SeqCst);
        let mut sessions = Vec::new();
        for client in self.clients.drain(..) {
            match client.join() {
                Ok(outcome) => sessions.extend(outcome?),
                Err(_) => bail!("a client panicked"),
            }
        }
        for n in 0..ensemble.size() {
            let address = ensemble.address(n);
            let session = ensemble.run_in_namespace(n, || with_retries(|| self.read_all(address)));
            sessions.push(session.with_context(|| format!("member {}", n + 1))?);
        }
        let groups = vec![self.shape.size; self.shape.groups];
        Ok(RegisterHistory { groups, sessions })
    }

    /// Deletes the registers of a load that has finished, so that another can start.
    ///
    /// # Errors
    /// If the first member does not serve.
    pub fn delete_registers(ensemble: &Ensemble, shape: &RegisterLoadOptions) -> Result<()> {
        let paths = register_paths(shape).chain([request::ROOT.to_owned()]);
        let requests: Vec<_> = paths.map(|path| Request::delete(&path)).collect();
        ensemble
            .run_in_namespace(0, || write_all(ensemble.address(0), &requests, ErrorCode::NoNode))
    }

    /// Reads all registers at one member after a sync.
    fn read_all(&self, address: SocketAddr) -> Result<SessionHistory> {
        let (shape, shared) = (self.shape.clone(), Arc::clone(&self.shared));
        let mut worker = RegisterWorker::new(0, vec![address], 0, shape, shared, Rng::new(0));
        worker.connect(address)?;
        let all = (0..self.shape.groups).flat_map(|group| {
            (0..self.shape.size).map(move |register| {
                (group, RegisterRequest::Read { register, watches: false, is_linearizable: true })
            })
        });
        worker.send_and_wait([vec![(0, RegisterRequest::Sync)], all.collect()].concat())?;
        let mut sessions = worker.into_sessions();
        ensure!(sessions.len() == 1, "no session");
        let session = sessions.remove(0);
        let expected = 1 + self.shape.groups * self.shape.size;
        ensure!(session.received.len() >= expected, "not all registers could be read");
        Ok(session)
    }
}

impl Drop for RegisterLoad {
    fn drop(&mut self) {
        self.shared.stop.store(true, Ordering::SeqCst);
        for client in self.clients.drain(..) {
            let _ = client.join();
        }
    }
}

/// Creates all registers.
fn create_registers(address: SocketAddr, shape: &RegisterLoadOptions) -> Result<()> {
    let first = String::from_utf8(request::encode_value(0))?;
    let mut requests = vec![create_request(request::ROOT, "")];
    requests.extend(register_paths(shape).map(|path| create_request(&path, &first)));
    write_all(address, &requests, ErrorCode::NodeExists)
}

/// Sends the requests, and resumes if an election interrupts that. Only a request whose reply was
/// lost may fail with `already_applied`.
fn write_all(address: SocketAddr, requests: &[Request], already_applied: ErrorCode) -> Result<()> {
    let (mut acknowledged, mut is_in_flight) = (0, false);
    with_retries(|| {
        let mut client = Client::open(address)?;
        while let Some(request) = requests.get(acknowledged) {
            let is_retry = std::mem::replace(&mut is_in_flight, true);
            let error = client.call(request.clone())?.0.err;
            is_in_flight = false;
            let is_applied = error == 0 || (is_retry && error == already_applied.number());
            ensure!(is_applied, "{request}: {error}");
            acknowledged += 1;
        }
        client.close().map(drop)
    })
}

fn register_paths(shape: &RegisterLoadOptions) -> impl Iterator<Item = String> {
    let of_group = |group| (0..shape.size).map(move |it| request::register_path(group, it));
    (0..shape.groups).flat_map(of_group)
}
