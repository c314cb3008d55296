//! The threads that serve all HTTP ports, and their lifecycle.

use crate::connection::PortHandlers;
use crate::listener::{self, OpenPortError, PortConfig};
use axum::Router;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;
use tokio::runtime::{Builder, Handle};
use tokio::sync::watch;

/// All HTTP ports of a process. Dropping it stops them as [`HttpServer::stop`] does.
#[derive(Debug)]
pub struct HttpServer {
    /// One runtime per thread. The first runtime accepts connections, and assigns them to all
    /// runtimes round-robin.
    runtimes: Arc<[Handle]>,
    /// Set to true when the ports close. Once the threads have exited, this channel has no
    /// receivers left.
    stopping: Arc<watch::Sender<bool>>,
    threads: Vec<JoinHandle<()>>,
}

impl HttpServer {
    /// Starts one thread, which is enough for operators and monitoring. No port is open yet.
    ///
    /// # Errors
    /// If the thread cannot be spawned.
    pub fn start() -> io::Result<HttpServer> {
        HttpServer::with_threads(1)
    }

    /// Starts `count` threads, for ports with heavy traffic from programs.
    ///
    /// # Errors
    /// If a thread cannot be spawned.
    pub fn with_threads(count: usize) -> io::Result<HttpServer> {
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
                runtime.block_on(wait_for_shutdown(&told));
                // A command that is still running must not delay the exit of the process.
                runtime.shutdown_background();
            })?);
        }
        Ok(HttpServer { runtimes: runtimes.into(), stopping, threads })
    }

    /// Opens a port and serves `routes` on it. Returns the address, with the actual port if 0 was
    /// requested.
    ///
    /// # Errors
    /// If the address does not exist, or another process is using the port.
    pub fn open(&self, port: PortConfig, routes: Router) -> Result<SocketAddr, OpenPortError> {
        self.open_with_handlers(port, PortHandlers { routes, is_lenient: false })
    }

    /// Like [`HttpServer::open`], but also accepts `"`, `<` and `>` in request targets and
    /// capitalizes header names, as Go's HTTP server does.
    ///
    /// # Errors
    /// As for [`HttpServer::open`].
    pub fn open_lenient(
        &self,
        port: PortConfig,
        routes: Router,
    ) -> Result<SocketAddr, OpenPortError> {
        self.open_with_handlers(port, PortHandlers { routes, is_lenient: true })
    }

    fn open_with_handlers(
        &self,
        port: PortConfig,
        answers: PortHandlers,
    ) -> Result<SocketAddr, OpenPortError> {
        let first = &self.runtimes[0];
        let _runtime = first.enter();
        let (listener, address) = listener::bind(&port)?;
        if let Some(exposure) = port.exposure_warning().filter(|_| !listener::is_local(address)) {
            tracing::warn!(%address, "the {} is reachable from other hosts {exposure}", port.name);
        }
        let (runtimes, stopping) = (Arc::clone(&self.runtimes), self.stopping.subscribe());
        first.spawn(listener::serve_port(listener, port, answers, runtimes, stopping));
        Ok(address)
    }

    /// Runs a task on the first of the threads that serve the ports, until the ports close.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.runtimes[0].spawn(task);
    }

    /// Closes all ports. Responses in flight get one second to complete.
    pub fn stop(self) {
        drop(self);
    }
}

impl Drop for HttpServer {
    fn drop(&mut self) {
        self.stopping.send_replace(true);
        for thread in self.threads.drain(..) {
            if thread.join().is_err() {
                tracing::error!("a thread of the HTTP ports panicked");
            }
        }
    }
}

async fn wait_for_shutdown(stopping: &watch::Sender<bool>) {
    let mut told = stopping.subscribe();
    let _ = told.wait_for(|stopping| *stopping).await; // fails only if the sender is dropped
    drop(told);
    // Each port and each connection holds a receiver of `stopping` until it ends.
    let _ = tokio::time::timeout(STOP_MAX, stopping.closed()).await;
}

/// Runs slow work on a separate thread, so that it does not block other requests.
///
/// # Panics
/// If the work panics. That ends only the connection.
pub async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await {
        Ok(result) => result,
        Err(error) => panic!("the task of an HTTP request did not finish: {error}"),
    }
}

/// The maximum number of requests that compute or wait for the disk concurrently; further requests
/// queue. Each running request may hold the text of a large response, so this limit bounds memory.
const BLOCKING_THREADS_MAX: usize = 8;
/// How long a shutdown waits for responses in flight.
const STOP_MAX: Duration = Duration::from_secs(1);
