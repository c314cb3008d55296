//! Runs the health checks of this host and reports their results to the registry.

use crate::clock::{Clock, wall_time};
use crate::host::Host;
use base::{Machine, Rng};
use health::{Accepted, Checks, Config, Definition, Finding, Input, Origin, Output};
use health::{Refused, RunId, Subject};
use probes::Trust;
use registry::model::{Key, Status, Value};
use registry::{Found, Registry, Topic};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::task::AbortHandle;

/// The health check runner of an agent.
#[derive(Clone, Debug)]
pub(crate) struct Checker(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    host: Host,
    checks: Mutex<Checks>,
    clock: Clock,
    trust: Trust,
    runtime: Handle,
    running: Mutex<BTreeMap<RunId, AbortHandle>>,
    /// The hosts and instances whose health alias checks mirror. Each has its own task that watches
    /// it.
    followed: Mutex<BTreeSet<Subject>>,
    /// The checks that API clients have defined, by id. They are resumed after a restart.
    defined: Mutex<BTreeMap<String, Definition>>,
    /// Signals that `defined` has changed since it was last saved.
    changed: Notify,
    /// Whether the operator has enabled script checks.
    runs_programs: bool,
}

impl Checker {
    /// Starts the runner without any checks. Call it inside the runtime that will run the checks.
    pub(crate) fn start(host: Host, trust: Trust, rng: Rng, runs_programs: bool) -> Checker {
        let checker = Checker(Arc::new(Shared {
            host,
            checks: Mutex::new(Checks::new(Config::default(), rng)),
            clock: Clock::new(),
            trust,
            runtime: Handle::current(),
            running: Mutex::default(),
            followed: Mutex::default(),
            defined: Mutex::default(),
            changed: Notify::new(),
            runs_programs,
        }));
        tokio::spawn(checker.clone().keep_time());
        tokio::spawn(checker.clone().keep_saved());
        checker
    }

    /// Resumes the checks saved before a restart, except those that have already been defined
    /// again. A check whose definition was lost becomes critical, so that it does not keep
    /// reporting success.
    pub(crate) fn resume(&self) {
        for definition in self.0.host.saved_checks() {
            let id = definition.id.clone();
            if self.0.checks().definition(&id).is_some() {
                continue;
            }
            if let Err(error) = self.define(definition, Origin::Caller) {
                tracing::warn!(id, %error, "cannot resume a check");
            }
        }
        let own = self.0.host.with_registry(|registry, _, _| {
            let check = |(key, _)| match key {
                Key::Check(_, id) => Some(id),
                Key::Node(_) | Key::Service(..) => None,
            };
            registry.all_own().filter_map(check).collect::<Vec<String>>()
        });
        for id in own {
            if self.0.checks().definition(&id).is_none() {
                let output = "this check stopped when its agent did: register it again".to_owned();
                self.found(&id, &Finding { status: Status::Critical, output });
            }
        }
    }

    /// Changes the client-defined checks and triggers a save.
    fn change(&self, change: impl FnOnce(&mut BTreeMap<String, Definition>)) {
        change(&mut self.0.defined.lock().unwrap_or_else(PoisonError::into_inner));
        self.0.changed.notify_one();
    }

    /// Saves the client-defined checks whenever they change.
    async fn keep_saved(self) {
        loop {
            self.0.changed.notified().await;
            let checker = self.clone();
            let saved = tokio::task::spawn_blocking(move || {
                let defined = checker.0.defined.lock().unwrap_or_else(PoisonError::into_inner);
                let checks: Vec<Definition> = defined.values().cloned().collect();
                drop(defined);
                checker.0.host.save_checks(&checks);
            });
            if let Err(error) = saved.await {
                tracing::error!(%error, "the checks could not be saved");
            }
        }
    }

    /// Stops a check and removes its definition.
    pub(crate) fn remove(&self, id: String) {
        self.change(|defined| drop(defined.remove(&id)));
        self.tell(Input::Removed(id));
    }

    /// Starts running a check. Its record must already be registered.
    ///
    /// # Errors
    /// If the check cannot run or is not allowed.
    pub(crate) fn define(&self, definition: Definition, origin: Origin) -> Result<(), Refused> {
        let accepted = Accepted::new(definition.clone(), origin, self.0.runs_programs)?;
        let id = accepted.id.clone();
        // Checks from the operator's definition files need no saving: the files are read again at
        // the next start.
        if origin == Origin::Caller {
            self.change(|defined| drop(defined.insert(id.clone(), definition)));
        }
        let followed = accepted.kind.subject();
        self.tell(Input::Defined(accepted));
        if let Some(subject) = followed
            && self.0.followed().insert(subject.clone())
        {
            self.0.runtime.spawn(self.clone().follow(subject));
        }
        // A redefined check keeps its last result. Copy that result to the check's new registry
        // record, which does not have it yet.
        let finding = self.0.checks().finding(&id).cloned();
        if let Some(finding) = finding {
            self.found(&id, &finding);
        }
        Ok(())
    }

    /// Feeds an input to the state machine and performs the resulting commands.
    pub(crate) fn tell(&self, input: Input) {
        let mut out = Vec::new();
        let deadline = {
            let mut checks = self.0.checks();
            checks.handle(self.0.clock.now(), input, &mut out);
            checks.deadline()
        };
        self.0.clock.wants(deadline);
        out.into_iter().for_each(|output| self.perform(output));
    }

    fn perform(&self, output: Output) {
        match output {
            Output::Run { run, check } => {
                let checker = self.clone();
                let mut running = self.0.running();
                let task = self.0.runtime.spawn(async move {
                    let finding = probes::run(&check, &checker.0.trust).await;
                    checker.0.running().remove(&run);
                    checker.tell(Input::Ended { run, finding });
                });
                running.insert(run, task.abort_handle());
            }
            Output::Cancel(run) => {
                if let Some(task) = self.0.running().remove(&run) {
                    task.abort();
                }
            }
            Output::Found { check, finding } => self.found(&check, &finding),
            Output::Deregister { service, check } => {
                tracing::warn!(
                    service,
                    check,
                    "deregistered a service that was critical for too long"
                );
                self.deregister(&service);
            }
        }
    }

    fn found(&self, check: &str, finding: &Finding) {
        let told = self.0.host.with_registry(|registry, now, out| {
            let node = registry.name().to_owned();
            let Finding { status, output } = finding;
            let found = Found { node: &node, check, status: *status, output, at: wall_time() };
            registry.report(now, found, out)
        });
        if let Err(error) = told {
            tracing::debug!(check, %error, "the registry rejected a check result");
        }
    }

    /// Deregisters an instance and stops its checks.
    fn deregister(&self, service: &str) {
        let checks = self.0.host.with_registry(|registry, now, out| {
            let checks = checks_of(registry, service);
            let key = Key::Service(registry.name().to_owned(), service.to_owned());
            // A client may have just deregistered the instance.
            let _ = registry.deregister(now, &key, out);
            checks
        });
        checks.into_iter().for_each(|check| self.remove(check));
    }

    /// Watches the health of `subject`, a host or an instance, and reports each change to the check
    /// runner. Returns when no alias check refers to `subject` any more.
    async fn follow(self, subject: Subject) {
        let mut last = None;
        loop {
            if !self.0.checks().subjects().contains(&subject) {
                self.0.followed().remove(&subject);
                return;
            }
            let look = |registry: &mut Registry, is_over: bool| {
                let node = subject.node.clone().unwrap_or_else(|| registry.name().to_owned());
                let finding = look(registry, &node, subject.service.as_deref());
                if last.as_ref() != Some(&finding) || is_over {
                    Ok(finding)
                } else {
                    Err(vec![Topic::Node(node)])
                }
            };
            let finding = self.0.host.ask(LOOK_AGAIN, look).await;
            last = Some(finding.clone());
            self.tell(Input::Seen { subject: subject.clone(), finding });
        }
    }

    async fn keep_time(self) {
        loop {
            self.0.clock.sleep(|| self.0.checks().deadline()).await;
            if self.0.checks().deadline().is_some_and(|due| due <= self.0.clock.now()) {
                self.tell(Input::TimerExpired);
            }
        }
    }
}

impl Shared {
    fn checks(&self) -> std::sync::MutexGuard<'_, Checks> {
        self.checks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn running(&self) -> std::sync::MutexGuard<'_, BTreeMap<RunId, AbortHandle>> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn followed(&self) -> std::sync::MutexGuard<'_, BTreeSet<Subject>> {
        self.followed.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The ids of the checks that this agent has registered for an instance.
fn checks_of(registry: &Registry, service: &str) -> Vec<String> {
    let check = |(key, value)| match (key, value) {
        (Key::Check(_, id), Value::Check(check)) if check.service.as_deref() == Some(service) => {
            Some(id)
        }
        (Key::Check(..) | Key::Node(_) | Key::Service(..), _) => None,
    };
    registry.all_own().filter_map(check).collect()
}

/// The current health of a host, or of an instance on it.
fn look(registry: &mut Registry, node: &str, service: Option<&str>) -> Option<Finding> {
    let host = registry.node(node).1?;
    let status = match service {
        Some(id) => host.instances.iter().find(|instance| instance.id == id)?.status,
        None => host.node.status,
    };
    let what = service.unwrap_or(node);
    let output = match status {
        Status::Passing => format!("{what} is passing"),
        Status::Warning => format!("{what} has a warning"),
        Status::Critical => format!("{what} is critical"),
    };
    Some(Finding { status, output })
}

/// How often the task that watches an alias target verifies that it is still needed, if the
/// target's health does not change.
const LOOK_AGAIN: Duration = Duration::from_secs(60);
