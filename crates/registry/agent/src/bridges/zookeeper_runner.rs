//! Runs the bridges that connect the registry to the service discovery znodes in an ensemble.
//!
//! Among the agents that are configured with the same bridge, one holds a lock and keeps both sides
//! in sync. The znodes that it writes are persistent, so the next lock holder simply continues.
//! While the ensemble is unavailable, nothing changes on either side.

mod imports;

pub(crate) use imports::is_target_host;

use crate::bridges::zookeeper::{BridgeSyncPlan, BridgeTarget, ZnodeWrite, plan_sync};
use crate::config::options::AgentOptions;
use crate::host::GossipHost;
use crate::host::clock::wall_time;
use crate::store::ensemble::split_connect_string;
use base::mix;
use consul::acl::{AccessLevel, ResourceKind};
use quorate_client::{Builder, Cache, CacheSnapshot, Error, LockGuard, Transaction, ZnodeMode};
use registry::Registry;
use registry::model::API_OWNER;
use registry::view::InstanceView;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// Starts the bridges of an agent. Dropping the result stops them.
pub(crate) fn start_bridges(host: &GossipHost, options: &AgentOptions) -> JoinSet<()> {
    host.with_registry(|registry, now, out| {
        imports::deregister_removed_bridges(registry, now, out, &options.bridges);
    });
    let mut bridges = JoinSet::new();
    for (target, ensemble) in options.bridges.iter().zip(options.ensemble.iter().cycle()) {
        // The path in the connect string applies only to the agents' own znodes. The target's path
        // is absolute.
        let (servers, root) = split_connect_string(ensemble, DEFAULT_ROOT);
        let bridge = EnsembleBridge {
            host: host.clone(),
            target: target.clone(),
            client: options.login.builder(servers).session_timeout(SESSION_TIMEOUT),
            lock: format!("{root}/bridges/{}", target.to_string().replace('/', "%2F")),
            name: options.name.clone(),
            last_error: None,
            logged_problems: BTreeSet::new(),
        };
        bridges.spawn(bridge.run());
    }
    bridges
}

/// One bridge of this agent.
#[derive(Debug)]
struct EnsembleBridge {
    host: GossipHost,
    target: BridgeTarget,
    client: Builder,
    /// The path of the lock.
    lock: String,
    /// This agent's name.
    name: String,
    /// The last error that paused the bridge, kept so that the error is logged only once.
    /// `logged_problems` keeps the problems of the last pass for the same reason.
    last_error: Option<Error>,
    logged_problems: BTreeSet<String>,
}

/// All registered instances, each with a flag that says whether clients should use it.
#[derive(Debug, Default)]
struct RegisteredInstances {
    instances: Vec<(Arc<InstanceView>, bool)>,
    /// Changes whenever any of the instances changes.
    digest: u64,
}

impl EnsembleBridge {
    async fn run(mut self) {
        loop {
            let Err(error) = self.lock_and_sync().await;
            if self.last_error.as_ref() != Some(&error) {
                let target = &self.target;
                tracing::warn!(
                    %target, %error, "the bridge is paused; imported instances are kept"
                );
                self.last_error = Some(error);
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    /// Waits for the lock, and runs the bridge while the lock is held.
    async fn lock_and_sync(&mut self) -> Result<Infallible, Error> {
        let client = self.client.clone().connect().await?;
        let lock = client.leadership(&self.lock).owner(self.name.clone());
        let guard = tokio::select! {
            guard = lock.take() => guard?,
            never = self.stand_by() => match never {},
        };
        tracing::info!(target = %self.target, "this agent now runs the bridge");
        self.last_error = None;
        client.create_all(&self.target.base_path).await?;
        let cache = client.cache(&self.target.base_path).await?;
        tokio::select! {
            error = guard.lost() => Err(error),
            ended = self.keep_in_sync(&guard, &cache) => ended,
        }
    }

    /// Runs while another agent holds the bridge's lock. During that time, it deregisters the
    /// instances that this agent imported earlier.
    async fn stand_by(&self) -> Infallible {
        loop {
            self.host.with_registry(|registry, now, out| {
                imports::deregister_taken_over(registry, now, out, &self.target);
            });
            tokio::time::sleep(LOOK_AGAIN).await;
        }
    }

    async fn keep_in_sync(
        &mut self,
        guard: &LockGuard,
        cache: &Cache,
    ) -> Result<Infallible, Error> {
        loop {
            cache.current().await?;
            let Some(permissions) = self.host.acl().bridge_permissions().cloned() else {
                tokio::time::sleep(SYNC_INTERVAL_MIN * 10).await;
                continue;
            };
            let begin = Instant::now();
            let mut changes = cache.changes();
            let is_partial = self.host.has_partial_view();
            let registered =
                self.host.with_registry(|registry, _, _| registered_instances(registry));
            let mut plan = self.build_sync_plan(changes.nodes(), &registered, &permissions);
            if is_partial {
                // An agent with a partial view of the registry must not delete znodes, because they
                // may represent instances that the agent does not know yet.
                plan.writes.retain(|write| !matches!(write, ZnodeWrite::Delete(_)));
            }
            let mut wrong = self.import_instances(&plan);
            wrong.extend(apply_writes(guard, &plan.writes).await);
            self.log_new_problems(wrong);
            // Sleep ten times as long as the pass took, so that a large comparison leaves most of
            // the time for other work.
            tokio::time::sleep(SYNC_INTERVAL_MIN.max(begin.elapsed() * 10)).await;
            let differs =
                |it: &mut Registry| self::registered_instances(it).digest != registered.digest;
            tokio::select! {
                _ = changes.next() => {}
                () = self.host.watch_services(LOOK_AGAIN, differs) => {}
            }
        }
    }

    fn build_sync_plan(
        &self,
        snapshot: &CacheSnapshot,
        registered: &RegisteredInstances,
        validator: &consul::acl::TokenPermissions,
    ) -> BridgeSyncPlan {
        let nodes = snapshot.iter().map(|(path, node)| (path, &*node.data));
        let instances = registered.instances.iter().map(|(it, is_offered)| {
            (&**it, *is_offered && validator.can_see(&it.node.name, Some(&it.service.name)))
        });
        let mut plan = plan_sync(&self.target, nodes, &instances.collect::<Vec<_>>());
        plan.imports.retain(|instance| {
            let is_allowed =
                validator.allows(ResourceKind::Service, AccessLevel::Write, &instance.service.name);
            let why = || (instance.id.clone(), "the bridge's token may not write it".to_owned());
            plan.unreadable.extend((!is_allowed).then(why));
            is_allowed
        });
        plan
    }

    /// Registers the instances found in the ensemble. Returns a message for each one that is
    /// invalid or rejected.
    fn import_instances(&self, plan: &BridgeSyncPlan) -> Vec<String> {
        let wrong = plan.unreadable.iter().map(|(path, why)| format!("{path}: {why}"));
        let mut wrong: Vec<String> = wrong.collect();
        let wall = wall_time();
        wrong.extend(self.host.with_registry(|registry, now, out| {
            imports::register_imports(registry, now, out, &self.target, plan, wall)
        }));
        wrong
    }

    /// Logs the problems that did not already occur in the previous pass.
    fn log_new_problems(&mut self, wrong: Vec<String>) {
        let wrong: BTreeSet<String> = wrong.into_iter().collect();
        for why in wrong.difference(&self.logged_problems) {
            tracing::warn!(target = %self.target, "not bridged: {why}");
        }
        self.logged_problems = wrong;
    }
}

fn registered_instances(registry: &mut Registry) -> RegisteredInstances {
    let (_, names) = registry.services();
    let mut registered = RegisteredInstances::default();
    for name in names.keys() {
        let view = registry.service(name);
        registered.digest = mix(registered.digest ^ view.index);
        let listed = view.instances.iter().filter(|one| one.instance.service.name == *name);
        let listed = listed.filter(|one| one.instance.owner != API_OWNER);
        let listed = listed.map(|one| (Arc::clone(&one.instance), one.availability.is_offered()));
        registered.instances.extend(listed);
    }
    registered
}

/// Applies writes to the ensemble, provided that the lock is still held. Returns a message for each
/// rejected write. Writes that fail for another reason are planned again in the next pass.
async fn apply_writes(guard: &LockGuard, writes: &[ZnodeWrite]) -> Vec<String> {
    let mut wrong = Vec::new();
    for together in writes.chunks(TOGETHER_MAX) {
        if as_request_rejection(commit_batch(guard, together).await).is_none() {
            continue;
        }
        // One rejected write aborted the whole transaction, so retry the writes one by one.
        for write in together {
            let error =
                as_request_rejection(commit_batch(guard, std::slice::from_ref(write)).await);
            if let Some(error) = error.filter(|error| !is_already_applied(error)) {
                wrong.push(format!("{}: {error}", write.path()));
            }
        }
    }
    wrong
}

/// Returns the error if the request itself was rejected: the transaction failed, a path is invalid,
/// or the request is too large. Returns `None` for success and for other failures, such as a lost
/// connection.
fn as_request_rejection(sent: Result<(), Error>) -> Option<Error> {
    let error = sent.err()?;
    let is_refusal =
        matches!(error, Error::Transaction { .. } | Error::InvalidPath(_) | Error::TooLarge { .. });
    is_refusal.then_some(error)
}

/// Whether a write was rejected only because its change is already in the ensemble. This happens
/// when the local znode cache is stale.
fn is_already_applied(error: &Error) -> bool {
    let Error::Transaction { error, .. } = error else { return false };
    matches!(**error, Error::NodeExists | Error::NoNode)
}

async fn commit_batch(guard: &LockGuard, writes: &[ZnodeWrite]) -> Result<(), Error> {
    let transaction = writes.iter().fold(Transaction::new(), |all, write| match write {
        ZnodeWrite::Create(path, data) => all.create(path, data.clone(), ZnodeMode::Persistent),
        ZnodeWrite::Set(path, data) => all.set(path, data.clone(), None),
        ZnodeWrite::Delete(path) => all.delete(path, None),
    });
    guard.write(transaction).await.map(drop)
}

/// The parent of the agents' own znodes if the connect string has no path.
const DEFAULT_ROOT: &str = "/quorate";
/// The session timeout. If the bridging agent is silent for this long, another agent takes over.
const SESSION_TIMEOUT: Duration = Duration::from_secs(15);
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// The minimum time between two passes. Changes in the meantime are handled together.
const SYNC_INTERVAL_MIN: Duration = Duration::from_millis(100);
/// The interval between passes when nothing changes. These passes deregister instances whose znodes
/// have been missing for too long.
const LOOK_AGAIN: Duration = Duration::from_secs(10);
/// Writes per transaction, far below the servers' limit.
const TOGETHER_MAX: usize = 100;

#[cfg(test)]
mod tests {
    use super::{DEFAULT_ROOT, split_connect_string};

    #[test]
    fn a_lone_slash_is_no_path() {
        assert_eq!(split_connect_string("a:1,b:1/", DEFAULT_ROOT), ("a:1,b:1", "/quorate"));
        assert_eq!(split_connect_string("a:1", DEFAULT_ROOT), ("a:1", "/quorate"));
        assert_eq!(split_connect_string("a:1/x/y", DEFAULT_ROOT), ("a:1", "/x/y"));
    }
}
