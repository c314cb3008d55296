//! The instances of one service, and which of them are offered to callers.
//!
//! A verdict is an instance's apparent health. The mass-failure guard may override the verdict of
//! an instance whose host is unreachable but may be running. It never overrides an instance's own
//! checks. This module never removes an instance by itself; only the instance's owner can
//! deregister it.

use super::flaps::FlapCounter;
use super::spellings::NameCaseVariants;
use crate::config::AvailabilityPolicy;
use crate::model::Status;
use crate::view::{
    Availability, InstanceView, InstanceWithAvailability, MassFailureGuard, ServiceView,
};
use base::Time;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Identifies an instance or a check, by its host and its ID on that host.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct NodeScopedId {
    pub(super) node: Arc<str>,
    pub(super) id: Arc<str>,
}

/// The apparent health of an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ObservedHealth {
    pub(super) status: Status,
    /// The source of the verdict.
    pub(super) evidence: HealthEvidence,
}

/// The evidence behind a verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HealthEvidence {
    /// The checks that its provider has defined.
    Provider,
    /// Its host is unreachable, or the instance has vanished from its agent. It may still be
    /// working.
    Unreachable,
    /// Its host is unreachable, or the instance has vanished, and the guard does not doubt that.
    Dead,
    /// It was withdrawn deliberately: its host left gracefully, it is in maintenance, or a note
    /// disables it.
    Withdrawn,
}

impl ObservedHealth {
    pub(super) fn is_good(self) -> bool {
        self.status != Status::Critical
    }
}

/// A service.
#[derive(Clone, Debug, Default)]
pub(super) struct ServiceInstanceSet {
    members: BTreeMap<NodeScopedId, InstanceState>,
    pub(super) spellings: NameCaseVariants,
    /// Instances that have failed recently.
    failure_histories: BTreeMap<NodeScopedId, FailureHistory>,
    /// Number of instances that appear healthy.
    good: usize,
    /// Number of recently failed instances that count toward the guard.
    lost: usize,
    /// When the guard became active, if it is.
    guarded_since: Option<Time>,
    pub(super) modified: u64,
    /// When the service must be re-evaluated.
    pub(super) due: Option<Time>,
    view: Option<Arc<ServiceView>>,
    /// Whether the service was queried since the last sweep.
    was_queried: bool,
}

#[derive(Clone, Debug)]
struct InstanceState {
    verdict: ObservedHealth,
    cached: Option<Arc<InstanceView>>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct FailureHistory {
    /// When the instance was lost; `None` unless the loss currently counts toward the mass-failure
    /// guard.
    pub(super) lost: Option<Time>,
    flaps: FlapCounter,
    pub(super) is_damped: bool,
}

impl ServiceInstanceSet {
    pub(super) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub(super) fn instance_ids(&self) -> impl Iterator<Item = &NodeScopedId> {
        self.members.keys()
    }

    pub(super) fn failure_history(&self, place: &NodeScopedId) -> Option<&FailureHistory> {
        self.failure_histories.get(place)
    }

    /// Whether callers may still need an instance. True if the mass-failure guard is active, or if
    /// this is the only instance of the service that might work.
    pub(super) fn is_instance_needed(&self, place: &NodeScopedId) -> bool {
        let is_of_use = |health: ObservedHealth| {
            health.is_good() || health.evidence == HealthEvidence::Unreachable
        };
        let mut of_use = self.members.iter().filter(|(_, member)| is_of_use(member.verdict));
        self.guarded_since.is_some()
            || (of_use.next().is_some_and(|(p, _)| p == place) && of_use.next().is_none())
    }

    /// Applies a verdict. An instance's first verdict never counts as a failure.
    pub(super) fn apply_health(
        &mut self,
        now: Time,
        place: &NodeScopedId,
        mut observed_health: ObservedHealth,
        health: &AvailabilityPolicy,
    ) {
        self.view = None;
        let Some(member) = self.members.get_mut(place) else {
            self.good += usize::from(observed_health.is_good());
            self.members
                .insert(place.clone(), InstanceState { verdict: observed_health, cached: None });
            return;
        };
        member.cached = None;
        let before = member.verdict;
        // If an instance with failing checks vanishes together with those checks, keep the failing
        // verdict. Otherwise the instance would count as possibly working.
        if matches!(observed_health.evidence, HealthEvidence::Unreachable | HealthEvidence::Dead)
            && before.evidence == HealthEvidence::Provider
            && !before.is_good()
        {
            observed_health = before;
        }
        member.verdict = observed_health;
        match (before.is_good(), observed_health.is_good()) {
            (true, false) => {
                self.good -= 1;
                if observed_health.evidence == HealthEvidence::Withdrawn {
                    return self.clear_failures(now, place, health);
                }
                let problem = self.failure_histories.entry(place.clone()).or_default();
                if observed_health.evidence == HealthEvidence::Unreachable {
                    self.lost += usize::from(problem.lost.replace(now).is_none());
                }
                problem.flaps.record_failure(now, health.half_life, health.flaps_max);
                problem.update(now, health);
            }
            (false, true) => self.good += 1,
            (true, true) | (false, false) => {}
        }
        if observed_health.evidence != HealthEvidence::Unreachable
            && let Some(problem) = self.failure_histories.get_mut(place)
        {
            self.lost -= usize::from(problem.lost.take().is_some());
        }
        self.update_mass_failure_guard(now, health);
    }

    /// Removes a deregistered instance.
    pub(super) fn remove(&mut self, now: Time, place: &NodeScopedId, health: &AvailabilityPolicy) {
        self.view = None;
        if let Some(member) = self.members.remove(place) {
            self.good -= usize::from(member.verdict.is_good());
        }
        self.clear_failures(now, place, health);
    }

    /// Clears an instance's failure history.
    fn clear_failures(&mut self, now: Time, place: &NodeScopedId, health: &AvailabilityPolicy) {
        let problem = self.failure_histories.remove(place);
        self.lost -= usize::from(problem.is_some_and(|problem| problem.lost.is_some()));
        self.update_mass_failure_guard(now, health);
    }

    /// Handles expired timers. Returns whether the query result has changed.
    pub(super) fn handle_timers(&mut self, now: Time, health: &AvailabilityPolicy) -> bool {
        let before = (self.guarded_since, self.damped_count());
        let is_over = self.guarded_since.is_some_and(|since| since + health.guard_max <= now);
        let is_guarded = self.guarded_since.is_some() && !is_over;
        for problem in self.failure_histories.values_mut() {
            let is_old = |lost: &Time| *lost + health.guard_window <= now;
            if is_over || (!is_guarded && problem.lost.as_ref().is_some_and(is_old)) {
                problem.lost = None;
            }
            problem.update(now, health);
        }
        self.lost =
            self.failure_histories.values().filter(|problem| problem.lost.is_some()).count();
        let half_life = health.half_life;
        self.failure_histories
            .retain(|_, t| t.lost.is_some() || !t.flaps.has_decayed(now, half_life));
        self.update_mass_failure_guard(now, health);
        let has_changed = before != (self.guarded_since, self.damped_count());
        if has_changed {
            self.view = None;
        }
        has_changed
    }

    /// When the service must next be re-evaluated. Damped instances are polled at regular
    /// intervals.
    pub(super) fn deadline(&self, now: Time, health: &AvailabilityPolicy) -> Option<Time> {
        if self.failure_histories.is_empty() {
            return None;
        }
        let lost = self.failure_histories.values().filter_map(|problem| problem.lost).min();
        let lost = match self.guarded_since {
            Some(since) => Some(since + health.guard_max),
            None => lost.map(|lost| lost + health.guard_window),
        };
        let step = health.half_life / if self.damped_count() > 0 { 16 } else { 1 };
        let step = now + step.max(STEP_MIN);
        Some(lost.map_or(step, |lost| lost.min(step)))
    }

    /// Evicts the cached results if the service was not queried since the last sweep.
    pub(super) fn evict_unused_views(&mut self) {
        if !std::mem::take(&mut self.was_queried) {
            self.view = None;
            self.members.values_mut().for_each(|member| member.cached = None);
        }
    }

    /// Drops the cached result.
    pub(super) fn invalidate_view(&mut self) {
        self.view = None;
    }

    /// The cached result, if it is still valid.
    pub(super) fn cached_view(&mut self) -> Option<&Arc<ServiceView>> {
        self.was_queried = true;
        self.view.as_ref()
    }

    /// Builds the query result, reusing the instances that have not changed.
    pub(super) fn build_view(
        &mut self,
        mut instance: impl FnMut(&NodeScopedId) -> Arc<InstanceView>,
    ) -> Arc<ServiceView> {
        let is_guarded = self.guarded_since.is_some();
        let problems = &self.failure_histories;
        let listed = self.members.iter_mut().map(|(place, member)| {
            let built = member.cached.get_or_insert_with(|| instance(place));
            let problem = problems.get(place);
            let status = compute_availability(member.verdict, problem, is_guarded);
            InstanceWithAvailability { instance: Arc::clone(built), availability: status }
        });
        let mut instances: Vec<InstanceWithAvailability> = listed.collect();
        if !instances.iter().any(|listed| listed.availability.is_offered()) {
            let healths = self.members.values().map(|member| member.verdict);
            offer_last_known(&mut instances, healths);
        }
        let lost = self.lost;
        let guard = self.guarded_since.map(|since| MassFailureGuard {
            since,
            lost,
            total: self.good + lost,
        });
        let name = self.spellings.first().unwrap_or_default().to_owned();
        let caveat = ServiceView::describe_caveat(&instances);
        let view = ServiceView { name, index: self.modified, instances, guard, caveat };
        let view = Arc::new(view);
        self.view = Some(Arc::clone(&view));
        view
    }

    /// The cached view of an instance, if the view was built after the instance last changed.
    pub(super) fn cached_instance(&self, place: &NodeScopedId) -> Option<&Arc<InstanceView>> {
        self.members.get(place).and_then(|member| member.cached.as_ref())
    }

    fn update_mass_failure_guard(&mut self, now: Time, health: &AvailabilityPolicy) {
        let (lost, percent) = (self.lost, health.guard_percent as usize);
        let is_mass = lost * 100 > percent * (self.good + lost);
        if !is_mass || lost < health.guard_min as usize {
            self.guarded_since = None;
        } else if self.guarded_since.is_none() {
            self.guarded_since = Some(now);
        }
    }

    fn damped_count(&self) -> usize {
        self.failure_histories.values().filter(|problem| problem.is_damped).count()
    }
}

impl FailureHistory {
    fn update(&mut self, now: Time, health: &AvailabilityPolicy) {
        let AvailabilityPolicy { half_life, flaps_max, .. } = *health;
        self.is_damped = self.flaps.must_damp(now, half_life, flaps_max, self.is_damped);
    }
}

fn compute_availability(
    health: ObservedHealth,
    problem: Option<&FailureHistory>,
    is_guarded: bool,
) -> Availability {
    match problem {
        Some(problem) if health.is_good() && problem.is_damped => Availability::Damped,
        _ if health.is_good() => Availability::Healthy,
        Some(problem) if is_guarded && problem.lost.is_some() => Availability::Guarded,
        _ => Availability::Failing,
    }
}

/// The fallback when no healthy instance can be offered. Offers the damped (flapping) instances. If
/// there are none, the guard offers the instances that are unreachable but have no failing check.
fn offer_last_known(
    instances: &mut [InstanceWithAvailability],
    healths: impl Iterator<Item = ObservedHealth>,
) {
    let any_damped = instances.iter().any(|listed| listed.availability == Availability::Damped);
    for (listed, observed_health) in instances.iter_mut().zip(healths) {
        if listed.availability == Availability::Damped {
            listed.availability = Availability::Healthy;
        } else if !any_damped && observed_health.evidence == HealthEvidence::Unreachable {
            listed.availability = Availability::LastKnown;
        }
    }
}

/// Minimum interval between periodic re-evaluations of a service, regardless of the settings.
const STEP_MIN: Duration = Duration::from_secs(1);
