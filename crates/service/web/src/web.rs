//! The threads that serve all HTTP ports, from their start to their stop.

use crate::connection::Answers;
use crate::express::Express;
use crate::listener::{self, OpenError, Port};
use axum::Router;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;
use tokio::runtime::{Builder, Handle};
use tokio::sync::watch;

/// All HTTP ports of a process. Dropping it stops them as [`Web::stop`] does.
#[derive(Debug)]
pub struct Web {
    /// One for each thread. The first one accepts connections, and all take turns to serve them.
    runtimes: Arc<[Handle]>,
    /// True as soon as the ports close. When the threads have gone, nobody listens to it any more.
    stopping: Arc<watch::Sender<bool>>,
    threads: Vec<JoinHandle<()>>,
}

impl Web {
    /// Starts one thread. That is enough for people and monitoring. No port is open yet.
    ///
    /// # Errors
    /// If the system gives no thread.
    pub fn start() -> io::Result<Web> {
        Web::with_threads(1)
    }

    /// Starts so many threads, for ports that programs ask all the time.
    ///
    /// # Errors
    /// If the system gives no threads.
    pub fn with_threads(count: usize) -> io::Result<Web> {
        let stopping = Arc::new(watch::Sender::new(false));
        let (mut runtimes, mut threads) = (Vec::new(), Vec::new());
        for _ in 0..count.max(1) {
            let runtime = Builder::new_current_thread()
                .enable_all()
                .max_blocking_threads(BLOCKING_THREADS_MAX)
                .thread_name("http-work")
                .build()?;
            runtimes.push(runtime.handle().clone());
            let told = Arc::clone(&stopping);
            threads.push(thread::Builder::new().name("http".to_owned()).spawn(move || {
                runtime.block_on(run(&told));
                // A command that still runs must not hold up the end of the process.
                runtime.shutdown_background();
            })?);
        }
        Ok(Web { runtimes: runtimes.into(), stopping, threads })
    }

    /// Opens a port and serves `routes` on it. Returns the address, with the real port if 0 was
    /// asked for.
    ///
    /// # Errors
    /// If the address does not exist, or another process has the port.
    pub fn open(&self, port: Port, routes: Router) -> Result<SocketAddr, OpenError> {
        self.open_for(port, Answers { routes, express: None })
    }

    /// The same with an express lane for simple requests.
    ///
    /// # Errors
    /// As for [`Web::open`].
    pub fn open_with(
        &self,
        port: Port,
        routes: Router,
        express: Arc<dyn Express>,
    ) -> Result<SocketAddr, OpenError> {
        self.open_for(port, Answers { routes, express: Some(express) })
    }

    fn open_for(&self, port: Port, answers: Answers) -> Result<SocketAddr, OpenError> {
        let first = &self.runtimes[0];
        let _runtime = first.enter();
        let (listener, address) = listener::bind(&port)?;
        if let Some(exposure) = port.exposure().filter(|_| !listener::is_local(address)) {
            tracing::warn!(%address, "the {} is reachable from other hosts {exposure}", port.name);
        }
        let (runtimes, stopping) = (Arc::clone(&self.runtimes), self.stopping.subscribe());
        first.spawn(listener::serve(listener, port, answers, runtimes, stopping));
        Ok(address)
    }

    /// Closes all ports. Answers that are under way have a second to leave.
    pub fn stop(mut self) {
        self.end();
    }

    fn end(&mut self) {
        self.stopping.send_replace(true);
        for thread in self.threads.drain(..) {
            if thread.join().is_err() {
                tracing::error!("a thread of the HTTP ports panicked");
            }
        }
    }
}

impl Drop for Web {
    fn drop(&mut self) {
        self.end();
    }
}

async fn run(stopping: &watch::Sender<bool>) {
    let mut told = stopping.subscribe();
    let _ = told.wait_for(|stopping| *stopping).await; // an error means that the sender is gone
    drop(told);
    // Each port and each connection listens to `stopping` for as long as it lives.
    let _ = tokio::time::timeout(STOP_MAX, stopping.closed()).await;
}

/// Runs work that may take long on a thread of its own, so that other requests go on.
///
/// # Panics
/// If the work panics. That ends the connection, and nothing else.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await {
        Ok(result) => result,
        Err(error) => panic!("the task of an HTTP request did not finish: {error}"),
    }
}

/// Requests that compute or wait for the disk at the same time; further ones wait. Each may hold
/// the text of a large answer, so this bounds memory.
const BLOCKING_THREADS_MAX: usize = 8;
/// How long a stop waits for answers that are under way.
const STOP_MAX: Duration = Duration::from_secs(1);
