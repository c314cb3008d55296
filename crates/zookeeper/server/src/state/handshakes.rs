//! The threads that run TLS handshakes with clients, and the limit on their number.

use crate::process::log_limiter::LogLimiter;
use crate::process::sync::lock;
use crate::settings::start_error::StartError;
use config::Config;
use std::io;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tls::rustls;
use tokio::runtime::{Builder, Runtime};

/// State shared by the handshakes of all clients.
pub(crate) struct TlsHandshakePool {
    pub(crate) tls: tls::Server,
    /// `None` once the server stops.
    runtime: Mutex<Option<Runtime>>,
    pub(crate) in_progress: AtomicUsize,
    pub(crate) max: usize,
    pub(crate) detection_timeout: Duration,
    log: Mutex<LogLimiter>,
}

impl TlsHandshakePool {
    /// Loads the certificates for client connections, and starts the handshake threads.
    pub(crate) fn start(config: &Config) -> Result<TlsHandshakePool, StartError> {
        let tls = tls::Server::open(config.tls.clients.options.clone())?;
        let threads = std::thread::available_parallelism().map_or(1, |count| count.get() / 2);
        let runtime = Builder::new_multi_thread()
            .worker_threads(threads.max(1))
            .thread_name("handshakes")
            .enable_time()
            .build()
            .map_err(StartError::System)?;
        Ok(TlsHandshakePool {
            tls,
            runtime: Mutex::new(Some(runtime)),
            in_progress: AtomicUsize::new(0),
            max: config.tls.handshakes_max.map_or(HANDSHAKES_MAX, |max| max as usize),
            detection_timeout: config.tls.clients.detection_timeout,
            log: Mutex::default(),
        })
    }

    /// The number of handshakes in progress.
    pub(crate) fn in_progress(&self) -> usize {
        self.in_progress.load(Ordering::Relaxed)
    }

    /// Aborts all handshakes, and accepts no new ones.
    pub(crate) fn abort_all(&self) {
        lock(&self.runtime).take().into_iter().for_each(Runtime::shutdown_background);
    }

    pub(crate) fn spawn(&self, handshake: impl Future<Output = ()> + Send + 'static) {
        if let Some(runtime) = &*lock(&self.runtime) {
            runtime.spawn(handshake);
        }
    }

    pub(crate) fn log_failure(&self, remote: SocketAddr, error: &io::Error) {
        if error.kind() == io::ErrorKind::UnexpectedEof {
            return tracing::debug!(
                %remote, "a client disconnected during its handshake"
            ); // e.g. a probe
        }
        if let Some(more) = lock(&self.log).try_log() {
            tracing::warn!(more, %remote, "refused a client at the TLS port: {}", describe_handshake_error(error));
        }
    }
}

/// Describes a handshake error for the server's operator.
fn describe_handshake_error(error: &io::Error) -> String {
    let tls = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>());
    match tls {
        Some(rustls::Error::NoCertificatesPresented) => {
            "the client has no certificate, but ssl.clientAuth requires one".to_owned()
        }
        _ if error.kind() == io::ErrorKind::TimedOut => "the handshake timed out".to_owned(),
        Some(_) | None => error.to_string(),
    }
}

/// The default limit for concurrent handshakes. This many handshakes use less than 256 MiB in
/// total.
const HANDSHAKES_MAX: usize = 4096;
