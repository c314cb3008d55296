//! The server that the HTTP ports report on.

use server::{Facts, Handle};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use web::Speaks;

/// Information about a server that is available before it starts.
#[derive(Clone, Debug, Default)]
pub(crate) struct About {
    /// The version that `srvr` shows.
    pub version: String,
    /// The text of the configuration file that the server was started with, without secrets.
    pub initial_configuration: String,
    /// The explicitly configured settings, under their system property names, without secrets.
    pub properties: Vec<(String, String)>,
}

/// A reference to the server that is also valid before it starts and after it stops.
#[allow(missing_debug_implementations)]
pub(crate) struct Subject {
    /// Whether a readiness probe has seen the server as a full member of its ensemble.
    pub(crate) has_rejoined: AtomicBool,
    about: About,
    handle: OnceLock<Handle>,
    /// Why no server is running, if the reason is not an ordinary recovery.
    absence: Mutex<Option<String>>,
    /// The certificates of the HTTP ports that use TLS.
    certificates: Mutex<Vec<Arc<tls::Server>>>,
}

impl Subject {
    pub(crate) fn new(about: About) -> Subject {
        Subject {
            has_rejoined: AtomicBool::new(false),
            about,
            handle: OnceLock::new(),
            absence: Mutex::default(),
            certificates: Mutex::default(),
        }
    }

    /// Records the certificate of an HTTP port, if it has one.
    pub(crate) fn presents(&self, speaks: &Speaks) {
        if let Speaks::Tls(server) | Speaks::Both(server) = speaks {
            self.certificates
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .push(Arc::clone(server));
        }
    }

    /// The earliest expiry time of the recorded certificates, in seconds since 1970.
    pub(crate) fn certificate_expiry(&self) -> Option<i64> {
        let servers = self.certificates.lock().unwrap_or_else(PoisonError::into_inner);
        servers.iter().filter_map(|server| Some(server.expiry()?.not_after)).min()
    }

    /// Records that the server has recovered its data and is running.
    pub(crate) fn started(&self, handle: Handle) {
        self.handle.get_or_init(|| handle);
    }

    pub(crate) fn about(&self) -> &About {
        &self.about
    }

    /// Records why no server is running; `None` stands for a recovery.
    pub(crate) fn set_absence(&self, reason: Option<String>) {
        *self.absence.lock().unwrap_or_else(PoisonError::into_inner) = reason;
    }

    /// Why [`Subject::handle`] has no server.
    pub(crate) fn absence(&self) -> String {
        let reason = self.absence.lock().unwrap_or_else(PoisonError::into_inner).clone();
        reason.unwrap_or_else(|| "the server is recovering its data".to_owned())
    }

    /// The running server; `None` before it has recovered its data, and while it restarts.
    pub(crate) fn handle(&self) -> Option<&Handle> {
        let is_absent = self.absence.lock().unwrap_or_else(PoisonError::into_inner).is_some();
        self.handle.get().filter(|_| !is_absent)
    }

    /// The server's state; `None` before it has recovered its data, and after it has stopped.
    pub(crate) fn facts(&self) -> Option<Facts> {
        self.handle()?.facts()
    }
}
