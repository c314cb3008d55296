//! Resolves the members' host names, and remembers the results so that elections work without DNS.
//!
//! Every use of a name starts a lookup, so a member's address may change. If the lookup fails or is
//! slow, the last addresses are used, as in ZooKeeper.
//!
//! Invariant: at most one lookup per name is in flight. A lookup cannot be cancelled, so otherwise
//! a resolver that hangs would take up one more thread at every connection attempt.

use crate::process::sync::lock;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout_at};

/// A blocking function that resolves a host name. The ports in its result are ignored.
pub(super) type DnsLookupFn = fn(&str) -> io::Result<Vec<SocketAddr>>;

/// The host names that this member has used.
#[derive(Debug)]
pub(super) struct Resolver {
    look_up: DnsLookupFn,
    hosts_file: Option<PathBuf>,
    names: Mutex<BTreeMap<String, watch::Sender<HostEntry>>>,
}

/// What is known about one host name.
#[derive(Debug, Default)]
struct HostEntry {
    /// The result of the last successful lookup; empty if there was none.
    addresses: Vec<SocketAddr>,
    /// Why the last lookup failed, if it did.
    error: Option<String>,
    /// When the lookup in flight began.
    pending_since: Option<Instant>,
}

impl Resolver {
    pub(super) fn new(look_up: DnsLookupFn) -> Resolver {
        Resolver { look_up, hosts_file: None, names: Mutex::default() }
    }

    /// With a file, DNS is not used. Each line has a host, and then its `IP:PORT`.
    pub(super) fn with_hosts_file(self, hosts_file: Option<PathBuf>) -> Resolver {
        Resolver { hosts_file, ..self }
    }

    /// Resolves `host:port` to at least one socket address, IPv4 first.
    pub(super) async fn resolve(&self, address: &str) -> Result<Vec<SocketAddr>, String> {
        if let Ok(known) = address.parse() {
            return Ok(vec![known]);
        }
        let parts = address.rsplit_once(':');
        let parts = parts.and_then(|(host, port)| Some((host, port.parse::<u16>().ok()?)));
        let (host, port) = parts.ok_or_else(|| format!("{address}: the port is missing"))?;
        if let Some(file) = self.hosts_file.clone() {
            let host = host.to_owned();
            let found = spawn_blocking(move || find_in_hosts_file(&file, &host)).await;
            return Ok(vec![found.map_err(|error| error.to_string())??]);
        }
        let mut entry = self.start_lookup(base::resolvable_host(host));
        let deadline = entry.borrow().deadline();
        let finished = async { drop(entry.wait_for(|entry| entry.pending_since.is_none()).await) };
        match deadline {
            Some(deadline) => drop(timeout_at(deadline, finished).await),
            None => finished.await,
        }
        let entry = entry.borrow();
        if entry.addresses.is_empty() {
            return Err(format!("{address}: {}", entry.error.as_deref().unwrap_or(NO_ADDRESS)));
        }
        let mut found = entry.addresses.clone();
        found.iter_mut().for_each(|found| found.set_port(port));
        Ok(found)
    }

    /// Looks up these hosts periodically, and never returns. A member may have no reason to dial
    /// another until the leader fails, and must know the current address by then.
    pub(super) async fn refresh(self: Arc<Self>, mut hosts: Vec<String>) {
        hosts.retain(|host| host.parse::<IpAddr>().is_err());
        while !hosts.is_empty() && self.hosts_file.is_none() {
            for host in &hosts {
                self.start_lookup(host);
            }
            sleep(REFRESH_INTERVAL).await;
        }
    }

    /// Starts a lookup, unless one is in flight.
    fn start_lookup(&self, host: &str) -> watch::Receiver<HostEntry> {
        let entry = lock(&self.names).entry(host.to_owned()).or_default().clone();
        let receiver = entry.subscribe();
        let is_started = entry.send_if_modified(|entry| {
            let is_idle = entry.pending_since.is_none();
            entry.pending_since.get_or_insert_with(Instant::now);
            is_idle
        });
        if is_started {
            let (look_up, host) = (self.look_up, host.to_owned());
            spawn_blocking(move || {
                let result = look_up(&host);
                entry.send_modify(|entry| entry.finish_lookup(&host, result));
            });
        }
        receiver
    }
}

fn find_in_hosts_file(file: &Path, host: &str) -> Result<SocketAddr, String> {
    let name = file.display();
    let text = std::fs::read_to_string(file).map_err(|error| format!("{name}: {error}"))?;
    for line in text.lines() {
        if let [listed, address, ..] = line.split_whitespace().collect::<Vec<_>>()[..]
            && listed == host
        {
            return address.parse().map_err(|_| format!("{name}: {address} is not IP:PORT"));
        }
    }
    Err(format!("{name} has no address of {host}"))
}

impl HostEntry {
    /// When to stop waiting for the lookup in flight; `None` if there is nothing to fall back on.
    fn deadline(&self) -> Option<Instant> {
        let since = self.pending_since.unwrap_or_else(Instant::now);
        (!self.addresses.is_empty()).then(|| since + LOOKUP_WAIT_MAX)
    }

    fn finish_lookup(&mut self, host: &str, result: io::Result<Vec<SocketAddr>>) {
        self.pending_since = None;
        let error = match result {
            Ok(addresses) if !addresses.is_empty() => {
                self.addresses = addresses;
                self.error = None;
                return;
            }
            Ok(_) => NO_ADDRESS.to_owned(),
            Err(error) => error.to_string(),
        };
        if let (Some(last), None) = (self.addresses.first(), &self.error) {
            let address = last.ip();
            tracing::warn!(host, %address, error, "cannot resolve a member: using its last address");
        }
        self.error = Some(error);
    }
}

/// How often names are looked up while no connection attempt needs them.
pub(super) const REFRESH_INTERVAL: Duration = Duration::from_secs(5);
/// How long a lookup may delay a connection attempt that could use the last addresses. A later
/// result serves the next attempt.
const LOOKUP_WAIT_MAX: Duration = Duration::from_millis(100);
const NO_ADDRESS: &str = "the host has no address";
