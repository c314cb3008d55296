//! What an agent takes of its providers' definitions.
//!
//! Invariant: a script that a caller has sent is never [`Accepted`], and nothing else can run. So
//! nobody gets a shell on a host by reaching the agent's port.

use crate::{Definition, Kind};
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;
use thiserror::Error;

/// A definition that keeps all limits. Copies share it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Accepted(Arc<Definition>);

impl Accepted {
    /// Takes a definition. As in Consul, times that are too short become the shortest allowed, and
    /// thresholds of zero stand for the defaults: a single run changes the status, and there is no
    /// warning before a check is critical. `scripts` says whether this agent's operator allows
    /// scripts.
    ///
    /// # Errors
    /// If the check can't run, or must not.
    pub fn new(
        mut definition: Definition,
        origin: Origin,
        scripts: bool,
    ) -> Result<Accepted, Refused> {
        if definition.id.is_empty() {
            return Err(Refused::Nameless);
        }
        match &definition.kind {
            Kind::Script { .. } if !scripts => return Err(Refused::ScriptsOff),
            Kind::Script { .. } if origin == Origin::Caller => return Err(Refused::CallersScript),
            Kind::Script { args } if args.is_empty() => return Err(Refused::NoProgram),
            Kind::Ttl(time) if time.is_zero() => return Err(Refused::Timeless("TTL")),
            Kind::Ttl(_) | Kind::Alias { .. } => {}
            Kind::Http { .. }
            | Kind::Tcp { .. }
            | Kind::Udp { .. }
            | Kind::Grpc { .. }
            | Kind::Script { .. } => {
                if definition.interval.is_zero() {
                    return Err(Refused::Timeless("interval"));
                }
            }
        }
        if definition.timeout.is_zero() {
            let is_script = matches!(definition.kind, Kind::Script { .. });
            definition.timeout = if is_script { SCRIPT_TIMEOUT } else { TIMEOUT };
        }
        definition.timeout = definition.timeout.min(TIMEOUT_MAX);
        definition.interval = definition.interval.max(INTERVAL_MIN);
        definition.successes = definition.successes.max(1);
        definition.failures = definition.failures.max(1);
        definition.failures_before_warning = match definition.failures_before_warning {
            0 => definition.failures,
            count => count.min(definition.failures),
        };
        definition.deregister_after =
            definition.deregister_after.map(|after| after.max(DEREGISTER_MIN));
        Ok(Accepted(Arc::new(definition)))
    }

    /// Whether a check of this definition can go on where one of `old` was.
    pub(crate) fn continues(&self, old: &Accepted) -> bool {
        self.kind == old.kind && self.interval == old.interval && self.service == old.service
    }
}

impl Deref for Accepted {
    type Target = Definition;

    fn deref(&self) -> &Definition {
        &self.0
    }
}

/// Who has defined a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The agent's operator, in a file on its host.
    Operator,
    /// Somebody who has called the agent, now or before its restart.
    Caller,
}

/// Why an agent does not take a definition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Refused {
    /// An id is needed to find the check again.
    #[error("a check needs an id")]
    Nameless,
    /// The operator has not allowed scripts.
    #[error("script checks are disabled in this agent's configuration")]
    ScriptsOff,
    /// Callers never define scripts.
    #[error("this agent runs only the scripts that its own configuration files define")]
    CallersScript,
    /// A script without a program.
    #[error("a script check needs a program to run")]
    NoProgram,
    /// A time that must be there is zero.
    #[error("the {0} of this check must be greater than zero")]
    Timeless(&'static str),
}

/// The shortest interval. Checks of a host must not become its main work.
pub const INTERVAL_MIN: Duration = Duration::from_secs(1);

/// The shortest time after which a critical instance is deregistered: some restarts take as long.
pub const DEREGISTER_MIN: Duration = Duration::from_secs(60);

/// The longest time-out. A run that takes longer says nothing about now.
pub const TIMEOUT_MAX: Duration = Duration::from_secs(24 * 3600);

/// For a run over the network, unless its definition says something else.
const TIMEOUT: Duration = Duration::from_secs(10);
/// For a script, unless its definition says something else.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(30);
