//! How a server is reached: over TLS or not, with a login or without.
//!
//! The settings are those of ZooKeeper's client properties, as for `quorate shell`.

use anyhow::{Context, Result, bail};
use quorate_client::Properties;
use quorate_client::tls::{Online, Options};
use sasl::{Credentials, Initiator};
use std::fmt;
use std::io;
use std::path::Path;
use std::sync::Arc;
use tls::rustls::ClientConfig;

/// What connections need besides an address.
#[derive(Clone, Default)]
pub struct Access {
    pub(crate) tls: Option<Arc<ClientConfig>>,
    /// What proves a user to servers.
    login: Option<Arc<dyn Credentials>>,
}

impl fmt::Debug for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let user = self.login.as_ref().map(|login| login.user());
        f.debug_struct("Access").field("tls", &self.tls.is_some()).field("user", &user).finish()
    }
}

impl Access {
    /// Reads a file of client properties.
    ///
    /// # Errors
    /// If the file, or one that it names, cannot be used.
    pub fn read(path: &Path) -> Result<Access> {
        let properties = Properties::read(path)?;
        // Each connection would ask, and the responder be measured.
        let asks = |tls: &Options| tls.revocation_online != Online::Off;
        if properties.tls.as_ref().is_some_and(asks) {
            bail!(
                "{}: online revocation checks are not supported here: remove `ssl.ocsp`, and \
                 specify a file with `ssl.crl`",
                path.display()
            );
        }
        let tls = properties.tls.clone().map(tls::Client::open).transpose().context("TLS")?;
        Ok(Access { tls: tls.map(|tls| tls.config()), login: properties.credentials()? })
    }

    /// Whether connections are just sockets, as they are without a file.
    pub(crate) fn is_plain(&self) -> bool {
        self.tls.is_none() && self.login.is_none()
    }

    /// The client's side of a login at the server with this name, if there is to be one. The first of
    /// a thousand may wait for a Kerberos server, and the others take its ticket.
    ///
    /// # Errors
    /// If the system has no random numbers, or there is no ticket.
    pub(crate) fn begin_login(&self, host: &str) -> io::Result<Option<Box<dyn Initiator>>> {
        let Some(login) = &self.login else { return Ok(None) };
        let mut random = [0; 16];
        getrandom::fill(&mut random).map_err(io::Error::other)?;
        login.begin(host, random).map(Some).map_err(io::Error::other)
    }
}
