//! Purges long-dead agents, permanently and on every agent.
//!
//! Each agent purges a dead owner when the owner's retention time ends, and then remembers the
//! purge for the duration `dead_max`. Peers learn of the purge through anti-entropy. This keeps two
//! agents from endlessly restoring the dead owner's records to each other.

use super::{Replica, Timer};
use crate::catalogue::RecordChange;
use crate::contract::MembershipState;
use base::Time;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// The liveness of owners.
#[derive(Clone, Debug, Default)]
pub(super) struct OwnerLiveness {
    alive: BTreeSet<Arc<str>>,
    /// Owners that are not alive, or not known to be.
    absent: BTreeMap<Arc<str>, AbsentOwner>,
    /// Purged owners, each with the purged generation and the time until which the purge is
    /// remembered.
    purge_records: BTreeMap<Arc<str>, (u64, Time)>,
    missing: Vec<Arc<str>>,
    /// Owners that were purged since the registry last asked.
    purged: Vec<Arc<str>>,
}

#[derive(Clone, Copy, Debug)]
struct AbsentOwner {
    since: Time,
    has_left: bool,
    /// Whether the owner has never appeared in the membership, and has not been reported as missing
    /// yet.
    is_unnamed: bool,
}

impl OwnerLiveness {
    /// Applies a membership change. Returns whether an absent agent has returned.
    pub(super) fn apply_membership(
        &mut self,
        now: Time,
        name: &str,
        state: &MembershipState,
    ) -> bool {
        let has_left = match state {
            MembershipState::Alive | MembershipState::Suspect { .. } => {
                let is_back = self.absent.remove(name).is_some();
                self.purge_records.remove(name);
                if !self.alive.contains(name) {
                    self.alive.insert(name.into());
                }
                return is_back;
            }
            MembershipState::Failed => false,
            MembershipState::Left => true,
        };
        self.alive.remove(name);
        let owner = AbsentOwner { since: now, has_left, is_unnamed: false };
        let owner = self.absent.entry(name.into()).or_insert(owner);
        owner.has_left |= has_left;
        owner.is_unnamed = false;
        false
    }

    /// Marks owners as missing if the membership has still not mentioned them.
    pub(super) fn mark_missing(&mut self) {
        let unnamed = self.absent.iter_mut().filter(|(_, owner)| owner.is_unnamed);
        self.missing.extend(unnamed.map(|(name, owner)| {
            owner.is_unnamed = false;
            Arc::clone(name)
        }));
    }

    /// The generation up to which an owner has been purged.
    pub(super) fn purged_generation(&self, name: &str) -> Option<u64> {
        self.purge_records.get(name).map(|(generation, _)| *generation)
    }

    pub(super) fn purged_generations(&self) -> impl Iterator<Item = (&str, u64)> {
        self.purge_records.iter().map(|(name, (generation, _))| (&**name, *generation))
    }
}

impl Replica {
    /// All other agents that the membership considers alive.
    pub(crate) fn alive_peers(&self) -> &BTreeSet<Arc<str>> {
        &self.liveness.alive
    }

    pub(crate) fn unnamed_owners(&self) -> impl Iterator<Item = &str> {
        self.liveness.absent.iter().filter(|(_, owner)| owner.is_unnamed).map(|(name, _)| &**name)
    }

    /// The agents that own records, and that have failed or left.
    pub(crate) fn absent_owners(&self) -> impl Iterator<Item = &str> {
        let named = self.liveness.absent.iter().filter(|(_, owner)| !owner.is_unnamed);
        named.map(|(name, _)| &**name).filter(|name| self.catalogue.get(name).is_some())
    }

    /// Handles a peer's [`absent_owners`](Replica::absent_owners). Those that the membership has
    /// not named are missing at once, so their instances are not offered until the time limit.
    pub(super) fn adopt_absent_owners(&mut self, now: Time, names: Vec<String>) {
        let liveness = &mut self.liveness;
        for name in names {
            let is_known = name == self.config.name
                || liveness.alive.contains(&*name)
                || liveness.purge_records.contains_key(&*name)
                || liveness.absent.get(&*name).is_some_and(|owner| !owner.is_unnamed);
            if !is_known {
                liveness.apply_membership(now, &name, &MembershipState::Failed);
                liveness.missing.push(name.into());
            }
        }
    }

    /// Agents that own records but did not appear in the membership in time. Each is returned once.
    pub(crate) fn missing_owners(&mut self) -> Vec<Arc<str>> {
        std::mem::take(&mut self.liveness.missing)
    }

    /// Whether to accept updates from an owner. For an owner that has never been seen alive, this
    /// starts the purge timer.
    pub(super) fn should_accept_owner(&mut self, now: Time, owner: &str, generation: u64) -> bool {
        let liveness = &mut self.liveness;
        if liveness.purged_generation(owner).is_some_and(|buried| generation <= buried) {
            return false;
        }
        if !liveness.alive.contains(owner) && !liveness.absent.contains_key(owner) {
            let absent_owner = AbsentOwner { since: now, has_left: false, is_unnamed: true };
            liveness.absent.insert(owner.into(), absent_owner);
            self.timers.set(Timer::Missing, now + self.config.start_max);
        }
        true
    }

    /// Schedules the next search for owners to purge.
    pub(super) fn schedule_purge(&mut self, now: Time) {
        let left = self.liveness.absent.values().filter(|owner| owner.has_left);
        let first = left.map(|owner| owner.since + self.config.left_max).min();
        self.timers.set(Timer::Purge, first.map_or(now + PURGE_MAX, |first| first.max(now)));
    }

    /// Purges the owners whose retention time has ended. If most agents appear dead, this agent is
    /// probably cut off by a partition itself. It then purges only agents that left gracefully.
    pub(super) fn purge_expired(&mut self, now: Time, changes: &mut Vec<RecordChange>) {
        self.liveness.purge_records.retain(|_, (_, until)| *until > now);
        let failed = self.liveness.absent.values().filter(|owner| !owner.has_left).count();
        let is_cut_off = failed > self.liveness.alive.len() + 1;
        let is_over = |owner: &AbsentOwner| {
            let max = if owner.has_left { self.config.left_max } else { self.config.dead_max };
            owner.since + max <= now && (owner.has_left || !is_cut_off)
        };
        let absent = self.liveness.absent.iter();
        let over: Vec<Arc<str>> =
            absent.filter(|(_, a)| is_over(a)).map(|(name, _)| Arc::clone(name)).collect();
        for name in over {
            let generation = self.generation_of(&name).unwrap_or(0);
            self.purge_owner(now, &name, generation, changes);
        }
    }

    /// Handles a peer's report that it has purged an owner. This agent purges the owner too, unless
    /// it sees the owner alive or knows a later generation of the owner.
    pub(super) fn apply_purge(
        &mut self,
        now: Time,
        owner: &str,
        generation: u64,
        changes: &mut Vec<RecordChange>,
    ) {
        let is_there =
            self.catalogue.get(owner).is_some_and(|owner| owner.generation() <= generation);
        if is_there && owner != self.config.name && !self.liveness.alive.contains(owner) {
            self.purge_owner(now, owner, generation, changes);
        }
    }

    /// Handles an operator's decision that an agent will not return. If the decision is about this
    /// agent, this agent switches to a later generation, so that the decision no longer applies to
    /// it.
    pub(crate) fn prune_owner(
        &mut self,
        now: Time,
        name: &str,
        generation: u64,
        changes: &mut Vec<RecordChange>,
    ) {
        if name == self.config.name {
            self.accepts_updates_about(now, name, generation, u64::MAX);
        } else if !self.liveness.alive.contains(name)
            && self.generation_of(name) <= Some(generation)
        {
            self.purge_owner(now, name, generation, changes);
        }
    }

    /// The latest known generation of an owner, also after it has been purged.
    pub(crate) fn generation_of(&self, name: &str) -> Option<u64> {
        self.catalogue
            .get(name)
            .map(|owner| owner.generation())
            .or(self.liveness.purged_generation(name))
    }

    /// The owners that were purged since the last call.
    pub(crate) fn take_purged(&mut self) -> Vec<Arc<str>> {
        std::mem::take(&mut self.liveness.purged)
    }

    fn purge_owner(
        &mut self,
        now: Time,
        name: &str,
        generation: u64,
        changes: &mut Vec<RecordChange>,
    ) {
        self.liveness.absent.remove(name);
        self.liveness.purged.push(name.into());
        self.liveness.purge_records.insert(name.into(), (generation, now + self.config.dead_max));
        self.catalogue.remove_owner(name, changes);
    }
}

/// The longest interval between two searches for owners to purge.
pub(super) const PURGE_MAX: Duration = Duration::from_secs(30);
