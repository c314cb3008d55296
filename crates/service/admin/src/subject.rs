//! The server that the ports tell of.

use server::{Facts, Handle};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use web::Speaks;

/// What is known of a server before it starts.
#[derive(Clone, Debug, Default)]
pub struct About {
    /// The version that `srvr` shows.
    pub version: String,
    /// The text of the file that the server was started with, without secrets.
    pub initial_configuration: String,
    /// The settings that somebody has made, as names of system properties, without secrets.
    pub properties: Vec<(String, String)>,
}

/// The server, from before its start until after its end.
#[allow(missing_debug_implementations)]
pub(crate) struct Subject {
    about: About,
    handle: OnceLock<Handle>,
    /// Of the HTTP ports with TLS.
    certificates: Mutex<Vec<Arc<tls::Server>>>,
}

impl Subject {
    pub(crate) fn new(about: About) -> Subject {
        Subject { about, handle: OnceLock::new(), certificates: Mutex::default() }
    }

    /// Notes the certificate of an HTTP port, if it has one.
    pub(crate) fn presents(&self, speaks: &Speaks) {
        if let Speaks::Tls(server) | Speaks::Both(server) = speaks {
            self.certificates
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .push(Arc::clone(server));
        }
    }

    /// When the first of these certificates expires, in seconds since 1970.
    pub(crate) fn certificate_expiry(&self) -> Option<i64> {
        let servers = self.certificates.lock().unwrap_or_else(PoisonError::into_inner);
        servers.iter().filter_map(|server| Some(server.expiry()?.not_after)).min()
    }

    /// The server has recovered its data, and runs.
    pub(crate) fn started(&self, handle: Handle) {
        self.handle.get_or_init(|| handle);
    }

    pub(crate) fn about(&self) -> &About {
        &self.about
    }

    /// The running server; `None` before it has recovered its data.
    pub(crate) fn handle(&self) -> Option<&Handle> {
        self.handle.get()
    }

    /// What the server knows; `None` before it has recovered its data, and after its end.
    pub(crate) fn facts(&self) -> Option<Facts> {
        self.handle()?.facts()
    }
}
