//! Access to a running server from outside of it: for the admin server, health checks and metrics.
//!
//! A [`Handle`] does not keep its server alive. What it does takes the locks of the service for
//! moments only, and never waits for the disk unless its method says so.

use crate::export::{self, Snapshot};
use crate::facts::Facts;
use crate::restore::{self, RestoreError};
use crate::service::Service;
use crate::sync::lock;
use base::Zxid;
use std::io::Read;
use std::net::IpAddr;
use std::sync::{Arc, Weak};
use wire::Id;

/// Access to a running server.
#[derive(Clone)]
#[allow(missing_debug_implementations)]
pub struct Handle(Weak<Service>);

/// Whether a server serves clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Health {
    /// It serves them; the text says as what.
    Serves(&'static str),
    /// It runs, and does not serve them at present. The text says why.
    Waits(String),
    /// It has to be stopped, or was. The text says why.
    Failed(String),
}

/// Why somebody may not do something.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The credentials prove nothing.
    NotAuthenticated,
    /// The access list of `/` does not allow it.
    NotAuthorized,
}

/// Who asks, and how he proves it.
#[derive(Clone, Copy, Debug)]
pub struct Remote<'a> {
    /// The address that the request came from.
    pub address: IpAddr,
    /// An ACL scheme: `digest`, `ip` or `x509`.
    pub scheme: &'a str,
    /// What the scheme wants: `user:password` for `digest`, nothing for the others.
    pub credentials: Option<&'a str>,
    /// The subject of the verified certificate of the connection.
    pub subject: Option<&'a str>,
}

impl Remote<'_> {
    /// The identities that the request proves.
    pub(crate) fn identities(&self, service: &Service) -> Result<Vec<Id>, Refusal> {
        let (auth, mut ids) = (&service.settings.keeper.auth, Vec::new());
        if let ("x509", Some(subject)) = (self.scheme, self.subject) {
            auth.identify(Id::new("x509", subject), &mut ids);
        }
        let credentials = self.credentials.map(str::as_bytes);
        let proved = auth.authenticate(self.scheme, credentials, self.address, &mut ids);
        proved.map(|()| ids).map_err(|_| Refusal::NotAuthenticated)
    }
}

impl Handle {
    pub(crate) fn new(service: &Arc<Service>) -> Handle {
        Handle(Arc::downgrade(service))
    }

    /// What the server knows of itself; `None` if it has stopped.
    #[must_use]
    pub fn facts(&self) -> Option<Facts> {
        self.0.upgrade().map(|service| Facts::of(&service))
    }

    /// Whether the server serves clients.
    #[must_use]
    pub fn health(&self) -> Health {
        let Some(service) = self.0.upgrade() else {
            return Health::Failed("the server has stopped".to_owned());
        };
        if let Some(reason) = service.failure.reason() {
            return Health::Failed(reason.to_owned());
        }
        if service.is_stopping() {
            return Health::Waits("the server is stopping".to_owned());
        }
        match service.mode() {
            Some(mode) => Health::Serves(mode.name()),
            None => Health::Waits(match service.published.standing() {
                Some(standing) => format!("not serving clients: {}", standing.peer_state()),
                None => "the server has not found its ensemble yet".to_owned(),
            }),
        }
    }

    /// Checks that somebody may do everything with the node `/`. That is what ZooKeeper asks for
    /// before it gives away, or replaces, the whole tree.
    ///
    /// # Errors
    /// If he may not, or has not proved who he is.
    pub fn authorize(&self, remote: Remote<'_>) -> Result<(), Refusal> {
        let service = self.0.upgrade().ok_or(Refusal::NotAuthorized)?;
        let auth = &service.settings.keeper.auth;
        let ids = remote.identities(&service)?;
        let tree = service.hub.tree();
        let list = tree.find("/").and_then(|root| tree.acl(root));
        let every = (0..PERMISSIONS).all(|bit| auth.permits(list, &ids, 1 << bit));
        if every { Ok(()) } else { Err(Refusal::NotAuthorized) }
    }

    /// Takes a snapshot into the data directory, and returns it as a file of one moment. It waits
    /// for the disk.
    ///
    /// # Errors
    /// The reason, for the one who asked.
    pub fn snapshot(&self) -> Result<Snapshot, String> {
        export::snapshot(&self.0.upgrade().ok_or(STOPPED)?)
    }

    /// Takes a snapshot into the data directory. Returns its zxid and its length in bytes. It waits
    /// for the disk.
    ///
    /// # Errors
    /// The reason, for the one who asked.
    pub fn checkpoint(&self) -> Result<(Zxid, u64), String> {
        export::checkpoint(&self.0.upgrade().ok_or(STOPPED)?)
    }

    /// Brings a snapshot back for `remote`, who must be [authorized](Handle::authorize). It waits
    /// for the source, for the disk and, in an ensemble, for the other members. Returns the zxid
    /// from which the server goes on. Clients of a server alone have to connect again.
    ///
    /// # Errors
    /// [`RestoreError`]; it says if something has changed.
    pub fn restore(&self, source: &mut dyn Read, remote: Remote<'_>) -> Result<Zxid, RestoreError> {
        restore::restore(&self.0.upgrade().ok_or(RestoreError::Stopped)?, source, remote)
    }

    /// Changes the counters, for what is counted outside of the server.
    pub fn count(&self, act: impl FnOnce(&mut metrics::Counters)) {
        if let Some(service) = self.0.upgrade() {
            act(&mut lock(&service.limits.counters).metrics.counters);
        }
    }

    /// Closes about so many percent of the clients' connections, which then go to other servers.
    /// Returns how many.
    #[must_use]
    pub fn shed(&self, percent: u8) -> usize {
        let Some(service) = self.0.upgrade() else { return 0 };
        let all = service.hub.table.all();
        let count = (all.len() * usize::from(percent.min(100))).div_ceil(100);
        // Clients spread over the slots by chance, so a regular choice is fair.
        let chosen = (0..count).map(|at| &all[at * all.len() / count]);
        for entry in chosen {
            entry.lock().connection.close();
            entry.wake();
        }
        count
    }
}

/// Read, write, create, delete and admin.
const PERMISSIONS: u32 = 5;
const STOPPED: &str = "the server has stopped";
