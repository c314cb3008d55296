//! Service discovery, together with programs that use Curator's or Spring Cloud's.

use crate::recipe::cache::Cache;
use crate::recipe::guard::Turn;
use crate::recipe::instance::{Instance, ServiceType};
use crate::{Acl, Client, Error, Guard};
use client_core::Presence;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

/// The services that programs offer and use. They are folders with a node for each instance, as
/// Curator's `ServiceDiscovery` has them.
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
pub struct Services {
    client: Client,
    path: String,
    acl: Vec<Acl>,
}

/// The instances of one service, as a copy that follows them.
#[derive(Debug)]
pub struct Service {
    cache: Cache,
    path: String,
    /// What the nodes say, and the version of the copy that it is from.
    read: Mutex<(u64, Arc<Instances>)>,
    turn: AtomicUsize,
}

/// The instances of one service at one moment.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Instances {
    /// Those that can be read, sorted by the names of their nodes.
    pub all: Vec<Arc<Instance>>,
    /// What is wrong with the others. Each error names the path.
    pub unreadable: Vec<Error>,
}

/// Services.
impl Client {
    /// The services below a node. Spring Cloud has them in `/services` unless it is told otherwise.
    #[must_use]
    pub fn services(&self, path: &str) -> Services {
        let path = path.trim_end_matches('/').to_owned();
        Services { client: self.clone(), path, acl: Acl::open() }
    }
}

impl Services {
    /// The access list of the nodes that are created.
    #[must_use]
    pub fn acl(self, acl: Vec<Acl>) -> Services {
        Services { acl, ..self }
    }

    /// Registers an instance until the guard is dropped or released, or the session ends. While
    /// another session has one with the same id, it waits. Nothing but the time of registration is
    /// changed, and that only if it is 0.
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] if the instance is not to live with a session, or no node can have its
    /// id. Otherwise those of [`Lock::take`](crate::Lock::take).
    pub async fn register(&self, instance: &Instance) -> Result<Guard, Error> {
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
            let ms = now.map(|now| now.as_millis()).unwrap_or_default();
            instance.registration_time_ms = i64::try_from(ms).unwrap_or_default();
        }
        let path = format!("{}/{}", self.folder(&instance.name), instance.id);
        let presence = Presence { path, data: instance.to_json().into(), acl: self.acl.clone() };
        Turn::enter(&self.client, presence.recipe())?.guard(true).await?.ok_or(Error::Closed)
    }

    /// The names of all services, also of those without instances.
    ///
    /// # Errors
    /// Those of [`Client::children`].
    pub async fn names(&self) -> Result<Vec<String>, Error> {
        match self.client.children(if self.path.is_empty() { "/" } else { &self.path }).await {
            Err(Error::NoNode) => Ok(Vec::new()),
            names => names,
        }
    }

    /// A copy of a service's instances that follows them.
    ///
    /// # Errors
    /// Those of [`Client::cache`].
    pub async fn follow(&self, name: &str) -> Result<Service, Error> {
        let path = self.folder(name);
        let cache = self.client.cache(&path).children().await?;
        Ok(Service { cache, path, read: Mutex::default(), turn: AtomicUsize::new(0) })
    }

    /// Spring Cloud has names of services that are paths.
    fn folder(&self, name: &str) -> String {
        format!("{}/{}", self.path, name.trim_matches('/'))
    }
}

impl Service {
    /// All instances at this moment.
    #[must_use]
    pub fn instances(&self) -> Arc<Instances> {
        let (number, nodes) = self.cache.numbered();
        // Held only to read what has changed.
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

    /// One of the instances that want to be used: each time the next one. `None` if there is none.
    #[must_use]
    pub fn choose(&self) -> Option<Arc<Instance>> {
        let instances = self.instances();
        let usable = || instances.all.iter().filter(|instance| instance.is_enabled());
        let turn = self.turn.fetch_add(1, Ordering::Relaxed);
        usable().nth(turn.checked_rem(usable().count())?).cloned()
    }

    /// The copy that they are read from. It tells changes, whether it is current, and why it ends.
    #[must_use]
    pub fn cache(&self) -> &Cache {
        &self.cache
    }
}
