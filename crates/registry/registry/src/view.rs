//! Query results: immutable snapshots that many callers share.
//!
//! A view's `index` never decreases while the agent runs, and stays the same as long as the result
//! does. This supports blocking queries: the caller passes the index it has, and
//! [`Output::Changed`](crate::Output::Changed) signals when to query again. A caller's index that
//! is higher than this agent's can only have come from another agent. In that case the query
//! returns immediately.

use crate::contract::MembershipState;
use crate::model::{Check, Node, ServiceInstance, Status};
use base::Time;
use std::sync::Arc;

/// All instances of a service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceView {
    /// The service's name. Its instances may spell the name with different capitalization.
    pub name: String,
    /// The index of this result's last change.
    pub index: u64,
    /// Sorted by host and ID. Empty if none is registered.
    pub instances: Vec<InstanceWithAvailability>,
    /// Set while the mass-failure guard keeps offering failed instances.
    pub guard: Option<MassFailureGuard>,
    /// An explanation for clients, set if the guard or flap damping has changed which instances are
    /// offered.
    pub caveat: Option<String>,
}

impl ServiceView {
    /// The instances that callers should use. With the guard on, this is empty only if every
    /// instance was deregistered or withdrawn, or is reported as failing by its own checks.
    pub fn offered_instances(&self) -> impl Iterator<Item = &InstanceView> {
        let offered = self.instances.iter().filter(|listed| listed.availability.is_offered());
        offered.map(|listed| &*listed.instance)
    }

    /// The [`caveat`](ServiceView::caveat) for these instances.
    pub(crate) fn describe_caveat(instances: &[InstanceWithAvailability]) -> Option<String> {
        let all = instances.len();
        let count =
            |availability| instances.iter().filter(|it| it.availability == availability).count();
        let silent = count(Availability::Guarded) + count(Availability::LastKnown);
        let offered =
            format!("{silent} of {all} instances appear to have failed; they are still offered");
        match (silent, count(Availability::Damped)) {
            (0, 0) => None,
            (_, 0) => Some(offered),
            (0, damped) => {
                Some(format!("{damped} of {all} instances are flapping; they are not offered"))
            }
            (_, damped) => Some(format!("{offered}; {damped} are flapping and are not offered")),
        }
    }
}

/// An instance, and whether callers should use it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InstanceWithAvailability {
    /// The instance.
    pub instance: Arc<InstanceView>,
    /// Whether it is offered, taking the other instances of its service into account.
    pub availability: Availability,
}

/// Whether callers should use an instance, and why.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Availability {
    /// It is healthy, and offered. That includes a flapping instance if no other one is healthy.
    Healthy,
    /// It appears to have failed, but is still offered because too many instances failed at once:
    /// see [`MassFailureGuard`].
    Guarded,
    /// It is offered, because no healthy instance is known and its own checks do not report a
    /// failure.
    LastKnown,
    /// It is healthy, but has been flapping. It is not offered.
    Damped,
    /// It or its host has failed. It is not offered.
    Failing,
}

impl Availability {
    /// Whether callers should use it.
    #[must_use]
    pub const fn is_offered(self) -> bool {
        matches!(self, Availability::Healthy | Availability::Guarded | Availability::LastKnown)
    }
}

/// The state of an active mass-failure guard: so many instances were lost at once that the registry
/// assumes that its own view is wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MassFailureGuard {
    /// When the guard became active.
    pub since: Time,
    /// Number of instances that appear to have failed but are still offered.
    pub lost: usize,
    /// Number of healthy and lost instances together.
    pub total: usize,
}

/// One instance of a service, with its host and its checks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InstanceView {
    /// The host it runs on.
    pub node: Arc<NodeView>,
    /// Its ID on that host.
    pub id: String,
    /// Its registration.
    pub service: ServiceInstance,
    /// Its own checks, sorted by ID. The host's checks are in `node`.
    pub checks: Vec<CheckView>,
    /// Set while a note disables the instance. Clients that derive health from checks need one
    /// that fails, and some, such as Fabio, accept an instance with any passing check unless it is
    /// in maintenance. So this check has the ID of maintenance mode. It has no record.
    pub note_check: Option<Box<CheckView>>,
    /// The worst status of its checks and its host's checks.
    pub status: Status,
    /// Whether its record disappeared from its agent without being deregistered, and has been
    /// missing for longer than the grace period.
    pub is_vanished: bool,
    /// The agent that owns its record.
    pub owner: String,
    /// The index at which it was registered.
    pub created: u64,
    /// Index of its last change.
    pub modified: u64,
}

impl InstanceView {
    /// Whether all checks of the instance and its host pass, apart from [`MEMBER_CHECK`], which the
    /// guard may override.
    #[must_use]
    pub fn passes_own_checks(&self) -> bool {
        let mut checks = self.checks.iter().chain(&self.node.checks);
        checks.all(|view| view.check.status == Status::Passing || view.id == MEMBER_CHECK)
    }

    /// The address to call it at: its own if it has one, otherwise its host's.
    #[must_use]
    pub fn address(&self) -> &str {
        if self.service.address.is_empty() {
            &self.node.node.address
        } else {
            &self.service.address
        }
    }
}

/// A host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeView {
    /// Its name.
    pub name: String,
    /// Its registration.
    pub node: Node,
    /// The host's membership state; `None` if the host has no agent of its own. This field does not
    /// show suspicions, because they change no query result.
    /// [`Registry::availability_reasons`](crate::Registry::availability_reasons) reports them.
    pub presence: Option<MembershipState>,
    /// When that membership state began.
    pub since: Time,
    /// The host-level checks, including the membership check [`MEMBER_CHECK`].
    pub checks: Vec<CheckView>,
    /// The worst status of these checks.
    pub status: Status,
    /// The index at which it was registered.
    pub created: u64,
    /// Index of its last change.
    pub modified: u64,
}

/// A host with all its instances.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeWithInstances {
    /// The host.
    pub node: Arc<NodeView>,
    /// Its instances, sorted by ID.
    pub instances: Vec<Arc<InstanceView>>,
}

/// A check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckView {
    /// Its ID on its host.
    pub id: String,
    /// Its definition and latest result.
    pub check: Check,
    /// The index at which it was registered.
    pub created: u64,
    /// Index of its last change.
    pub modified: u64,
}

/// A check, with the host and instance that it applies to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckWithTarget {
    /// The host.
    pub node: Arc<NodeView>,
    /// The instance; `None` for a host check.
    pub instance: Option<Arc<InstanceView>>,
    /// The check.
    pub check: CheckView,
}

/// The ID of the check that reports whether a host's agent is reachable. Consul's clients rely on
/// this value.
pub const MEMBER_CHECK: &str = "serfHealth";
