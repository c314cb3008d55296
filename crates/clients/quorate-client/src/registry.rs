//! The client of the service registry: programs discover service instances and register their own.
//!
//! It uses Consul's HTTP API, and works with both Quorate and Consul agents. Requires the feature
//! `registry`.
//!
//! ```no_run
//! use quorate_client::registry::{Error, Registry, ServiceDefinition};
//!
//! # async fn run() -> Result<(), Error> {
//! let registry = Registry::new(["127.0.0.1:8500"])?;
//! let registration = registry.register(ServiceDefinition::new("shop", 8080).tag("v2"));
//!
//! let mail = registry.watch("mail");
//! mail.ready().await?;
//! if let Some(instance) = mail.pick() {
//!     println!("calling {}", instance.authority());
//! }
//! registration.deregister().await
//! # }
//! ```

mod agents;
mod balancing;
mod definition;
mod error;
mod http;
mod instance;
mod instance_cache;
mod registrar;
mod registration;
mod saved_instances;
mod service;
mod watcher;

pub use balancing::BalancingPolicy;
pub use definition::ServiceDefinition;
pub use error::Error;
pub use instance::Instance;
pub use instance_cache::Instances;
pub use registration::Registration;
pub use service::HealthyInstanceCache;

use hyper::header::HeaderValue;
use service::WatchedService;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError, Weak};

/// A handle to a service registry. Clones share it.
///
/// # Guarantees
/// - **Picking an instance never waits.** Each watched service is cached in this process, and one
///   blocking query to an agent keeps it up to date.
/// - **A registry failure never removes working instances.** While the registry is unreachable, the
///   last known instances are kept. An instance is removed immediately in only two cases: its
///   health check fails, or it disappears while the registry still lists at least half as many
///   instances as before. Any other missing instance is kept and marked as *doubted*. A doubted
///   instance is removed when a call to it has [failed](HealthyInstanceCache::failed), or when it
///   has been missing from the agents' responses for five minutes.
/// - **If an agent fails, the client fails over to the next one.** When all have failed, it retries
///   with a backoff that grows from 100 ms to 10 s.
///
/// An instance is also doubted if it is missing from the partial response of an agent that has just
/// started. If the client has several agents, it queries another one about a doubted instance.
#[derive(Clone, Debug)]
pub struct Registry {
    settings: Arc<Settings>,
    watched: Arc<Mutex<BTreeMap<String, Weak<WatchedService>>>>,
}

#[derive(Clone, Debug)]
struct Settings {
    /// `HOST:PORT`, in order of preference.
    agents: Vec<String>,
    token: Option<HeaderValue>,
    cache_dir: Option<PathBuf>,
    balancing_policy: BalancingPolicy,
}

impl Registry {
    /// A registry that is reached through these agents. Each is `HOST` or `HOST:PORT`; list the
    /// nearest first.
    ///
    /// # Errors
    /// [`Error::Address`].
    pub fn new<A: AsRef<str>>(agents: impl IntoIterator<Item = A>) -> Result<Registry, Error> {
        let agents = agents.into_iter().map(|agent| normalize_agent_address(agent.as_ref()));
        let agents = agents.collect::<Result<Vec<String>, Error>>()?;
        if agents.is_empty() {
            return Err(Error::Address {
                address: String::new(),
                why: "at least one address is required",
            });
        }
        let policy = BalancingPolicy::default();
        let settings =
            Arc::new(Settings { agents, token: None, cache_dir: None, balancing_policy: policy });
        Ok(Registry { settings, watched: Arc::default() })
    }

    /// A copy with changed settings. Services that are already watched keep the old settings.
    fn with_settings(&self, change: impl FnOnce(&mut Settings)) -> Registry {
        let mut settings = (*self.settings).clone();
        change(&mut settings);
        Registry { settings: Arc::new(settings), watched: Arc::default() }
    }

    /// Sends this Consul ACL token with each request.
    ///
    /// # Errors
    /// [`Error::Token`].
    pub fn token(self, token: &str) -> Result<Registry, Error> {
        let mut token = HeaderValue::from_str(token).map_err(|_| Error::Token)?;
        token.set_sensitive(true);
        Ok(self.with_settings(|settings| settings.token = Some(token)))
    }

    /// Sets the load-balancing policy of [`HealthyInstanceCache::pick`].
    #[must_use]
    pub fn choice(self, policy: BalancingPolicy) -> Registry {
        self.with_settings(|settings| settings.balancing_policy = policy)
    }

    /// Saves the known instances in a directory, which is created if necessary. A program that
    /// restarts while the registry is unreachable continues with the saved instances, if they are
    /// less than a day old.
    ///
    /// # Errors
    /// [`Error::Folder`].
    pub fn saved_in(self, directory: impl AsRef<Path>) -> Result<Registry, Error> {
        let directory = directory.as_ref().to_owned();
        std::fs::create_dir_all(&directory).map_err(|error| Error::Folder {
            folder: directory.display().to_string(),
            why: error.to_string(),
        })?;
        Ok(self.with_settings(|settings| settings.cache_dir = Some(directory)))
    }

    /// Watches a service. All handles to one service share one cache. Must be called within a tokio
    /// runtime.
    #[must_use]
    pub fn watch(&self, service: &str) -> HealthyInstanceCache {
        let mut watched = self.watched.lock().unwrap_or_else(PoisonError::into_inner);
        let watched_service = watched.get(service).and_then(Weak::upgrade).unwrap_or_else(|| {
            watched.retain(|_, watched_service| watched_service.strong_count() > 0);
            let watched_service =
                WatchedService::start(Arc::clone(&self.settings), service, process_seed());
            let watched_service = Arc::new(watched_service);
            watched.insert(service.to_owned(), Arc::downgrade(&watched_service));
            watched_service
        });
        HealthyInstanceCache::new(watched_service)
    }

    /// Registers an instance and sends TTL heartbeats for it, until the returned `Registration` is
    /// dropped. If the agent has forgotten the instance, the client registers it again. If the
    /// agent does not respond for longer than the TTL, the client registers the instance with the
    /// next agent. Must be called within a tokio runtime.
    #[must_use = "the instance stays registered only until this value is dropped"]
    pub fn register(&self, definition: ServiceDefinition) -> Registration {
        Registration::start(Arc::clone(&self.settings), definition, process_seed())
    }
}

/// Validates an agent's address, and normalizes it to `HOST:PORT`.
fn normalize_agent_address(text: &str) -> Result<String, Error> {
    let fail = |why| Err(Error::Address { address: text.to_owned(), why });
    if text.starts_with("https://") {
        return fail("TLS is not supported");
    }
    let address = text.trim_prefix("http://").trim_end_matches('/');
    let (host, port) = match address.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => (host, port),
        Some(_) | None => (address, "8500"),
    };
    let is_bracketed = host.starts_with('[') && host.ends_with(']');
    if host.is_empty()
        || !host.bytes().all(|byte| byte.is_ascii_graphic() && !b"/@?#".contains(&byte))
    {
        return fail("the host is missing");
    }
    if host.contains(':') && !is_bracketed {
        return fail("IPv6 addresses go in brackets");
    }
    match port.parse::<u16>() {
        Ok(1..) => Ok(format!("{host}:{port}")),
        Ok(0) | Err(_) => fail("the port must be a number from 1 to 65535"),
    }
}

/// A seed that differs between processes. It is not used for anything secret.
fn process_seed() -> u64 {
    crate::builder::random_bytes().map_or_else(|_| crate::clock::now().0, u64::from_le_bytes)
}

#[cfg(test)]
mod tests {
    use super::normalize_agent_address;

    #[test]
    fn addresses_are_read_or_refused_with_a_reason() {
        for (text, expected) in [
            ("a", "a:8500"),
            ("http://a:1/", "a:1"),
            ("[::1]", "[::1]:8500"),
            ("[::1]:9", "[::1]:9"),
        ] {
            assert_eq!(normalize_agent_address(text).unwrap(), expected);
        }
        for text in ["", ":1", "a:0", "a:x", "::1", "a/b", "a b", "https://a", "a:70000"] {
            let error = normalize_agent_address(text).unwrap_err().to_string();
            assert!(error.contains(&format!("{text:?} is not a valid agent address")), "{error}");
        }
    }
}
