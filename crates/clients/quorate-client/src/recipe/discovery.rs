//! Service discovery that is compatible with Curator and Spring Cloud.

use crate::recipe::cache::Cache;
use crate::recipe::contender::children_or_empty;
use crate::recipe::guard::AcquireAttempt;
use crate::recipe::instance::{Instance, ServiceType};
use crate::{Acl, Client, Error, LockGuard};
use client_core::EphemeralZnode;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

/// Registers and discovers services. As in Curator's `ServiceDiscovery`, each service is a znode
/// with one child per instance.
///
/// ```no_run
/// use quorate_client::{Client, Error, Instance};
///
/// # async fn run(client: Client) -> Result<(), Error> {
/// let services = client.services("/services");
/// let mail = Instance::new("mail", "mail-1").at("10.0.0.7", 25);
/// let registration = services.register(&mail).await?;
///
/// let shop = services.follow("shop").await?;
/// if let Some(instance) = shop.choose() {
///     println!("{}", instance.uri());
/// }
/// return Err(registration.lost().await);
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct ServiceDiscovery {
    client: Client,
    path: String,
    acl: Vec<Acl>,
}

/// A continuously updated cache of one service's instances.
#[derive(Debug)]
pub struct ServiceCache {
    cache: Cache,
    path: String,
    /// The version of the cache that was last parsed, and the parsed instances.
    read: Mutex<(u64, Arc<Instances>)>,
    turn: AtomicUsize,
}

/// A snapshot of one service's instances.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Instances {
    /// The instances that could be parsed, sorted by znode name.
    pub all: Vec<Arc<Instance>>,
    /// An error for each znode that could not be parsed, with its path.
    pub unreadable: Vec<Error>,
}

/// Services.
impl Client {
    /// The services under this path. Spring Cloud uses `/services` by default.
    #[must_use]
    pub fn services(&self, path: &str) -> ServiceDiscovery {
        let path = path.trim_end_matches('/').to_owned();
        ServiceDiscovery { client: self.clone(), path, acl: Acl::open() }
    }
}

impl ServiceDiscovery {
    /// Sets the ACL of the znodes that are created.
    #[must_use]
    pub fn acl(self, acl: Vec<Acl>) -> ServiceDiscovery {
        ServiceDiscovery { acl, ..self }
    }

    /// Registers an instance until the guard is dropped or released, or the session ends. Waits for
    /// as long as another session has an instance with the same id. The instance is stored as
    /// given, except that a registration time of 0 is replaced with the current time.
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] if the instance's type is not `Dynamic`, or its id is not a valid
    /// znode name. Otherwise the errors of [`Lock::take`](crate::Lock::take).
    pub async fn register(&self, instance: &Instance) -> Result<LockGuard, Error> {
        if instance.service_type != ServiceType::Dynamic {
            return Err(Error::InvalidArgument(
                "only dynamic instances can be registered with a session",
            ));
        }
        if instance.id.is_empty() || instance.id.contains('/') {
            return Err(Error::InvalidArgument("an instance's id must be a valid node name"));
        }
        let mut instance = instance.clone();
        if instance.registration_time_ms == 0 {
            let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
            let ms = now.map_or_default(|now| now.as_millis());
            instance.registration_time_ms = i64::try_from(ms).unwrap_or_default();
        }
        let path = format!("{}/{}", self.service_path(&instance.name), instance.id);
        let znode = EphemeralZnode { path, data: instance.to_json().into(), acl: self.acl.clone() };
        AcquireAttempt::start(&self.client, znode.recipe())?
            .wait_for_guard(true)
            .await?
            .ok_or(Error::Closed)
    }

    /// The names of all services, including those without instances.
    ///
    /// # Errors
    /// The errors of [`Client::children`].
    pub async fn names(&self) -> Result<Vec<String>, Error> {
        children_or_empty(&self.client, if self.path.is_empty() { "/" } else { &self.path }).await
    }

    /// Opens a continuously updated cache of a service's instances.
    ///
    /// # Errors
    /// The errors of [`Client::cache`].
    pub async fn follow(&self, name: &str) -> Result<ServiceCache, Error> {
        let path = self.service_path(name);
        let cache = self.client.cache(&path).children().await?;
        Ok(ServiceCache { cache, path, read: Mutex::default(), turn: AtomicUsize::new(0) })
    }

    /// The path of a service. In Spring Cloud, a service name can itself be a path.
    fn service_path(&self, name: &str) -> String {
        format!("{}/{}", self.path, name.trim_matches('/'))
    }
}

impl ServiceCache {
    /// A snapshot of all instances.
    #[must_use]
    pub fn instances(&self) -> Arc<Instances> {
        let (number, nodes) = self.cache.numbered_snapshot();
        // The mutex is held only while changed instances are parsed.
        let mut read = self.read.lock().unwrap_or_else(PoisonError::into_inner);
        if read.0 < number {
            let mut instances = Instances::default();
            for (name, node) in nodes.children(&self.path) {
                match Instance::from_json(&node.data) {
                    Ok(instance) => instances.all.push(Arc::new(instance)),
                    Err(why) => {
                        let path = format!("{}/{name}", self.path);
                        instances.unreadable.push(Error::Unfit { path, why });
                    }
                }
            }
            *read = (number, Arc::new(instances));
        }
        Arc::clone(&read.1)
    }

    /// Picks an enabled instance, round robin. `None` if there is none.
    #[must_use]
    pub fn choose(&self) -> Option<Arc<Instance>> {
        let instances = self.instances();
        let usable = || instances.all.iter().filter(|instance| instance.is_enabled());
        let turn = self.turn.fetch_add(1, Ordering::Relaxed);
        usable().nth(turn.checked_rem(usable().count())?).cloned()
    }

    /// The underlying cache. Use it to follow changes, to check whether it is current, and to learn
    /// why it has ended.
    #[must_use]
    pub fn cache(&self) -> &Cache {
        &self.cache
    }
}
