//! Applies replicated records to the directory: adds and removes hosts, instances and checks.

use super::claims::KeyClaim;
use super::group::{NodeScopedId, ServiceInstanceSet};
use super::host::{IndexedHost, IndexedInstance};
use super::{ServiceDirectory, VanishedRecordGrace, lowercase_name};
use crate::contract::{MembershipState, WatchTopic};
use crate::model::{RecordKey, RecordValue, ServiceInstance, Status};
use crate::notes::{NoteEffect, NoteEffectsByService, NoteSubject};
use base::Time;
use std::collections::BTreeMap;
use std::sync::Arc;

impl ServiceDirectory {
    pub(super) fn claim(&self, key: &RecordKey) -> Option<&KeyClaim> {
        let host = self.hosts.get(key.node())?;
        match key {
            RecordKey::Node(_) => host.record.as_ref(),
            RecordKey::Service(_, id) => host.instances.get(&**id).map(|instance| &instance.claim),
            RecordKey::Check(_, id) => host.checks.get(&**id).map(|entry| &entry.claim),
        }
    }

    /// Whether the record with this key belongs to the agent of the key's node.
    pub(crate) fn is_owned_by_its_host(&self, key: &RecordKey) -> bool {
        self.claim(key).is_some_and(|claim| *claim.owner == *key.node())
    }

    fn claim_mut(&mut self, key: &RecordKey) -> Option<&mut KeyClaim> {
        let host = self.hosts.get_mut(key.node())?;
        match key {
            RecordKey::Node(_) => host.record.as_mut(),
            RecordKey::Service(_, id) => {
                host.instances.get_mut(&**id).map(|instance| &mut instance.claim)
            }
            RecordKey::Check(_, id) => host.checks.get_mut(&**id).map(|entry| &mut entry.claim),
        }
    }

    /// Adds or updates an owner's claim. Another owner's claim may take precedence.
    pub(super) fn add_claim(&mut self, now: Time, key: RecordKey, claim: KeyClaim) {
        let current = self.claim(&key).filter(|_| !self.vanished.contains_key(&key)).cloned();
        let is_alive = |owner: &str| is_alive(&self.hosts, owner);
        let claim = self.competing_claims.add(&key, current.as_ref(), claim, is_alive);
        self.install_record(now, key, claim);
    }

    /// Installs a record, replacing the current one.
    pub(super) fn install_record(&mut self, now: Time, key: RecordKey, claim: KeyClaim) {
        let was_vanished = self.vanished.remove(&key).is_some_and(|vanished| vanished.is_lost);
        if let Some(current) = self.claim_mut(&key)
            && (&current.owner, &current.value) == (&claim.owner, &claim.value)
            && !was_vanished
        {
            // The record is unchanged, as when a restarted agent resends it. Only update the
            // version.
            current.version = claim.version;
            return;
        }
        let Some(value) = claim.decode() else { return };
        let name = self.find_or_add_host(key.node());
        match (key, value) {
            (RecordKey::Node(_), RecordValue::Node(_)) => {
                let host = self.hosts.get_mut(&name).expect("it is there");
                if host.record.replace(claim).is_none() {
                    host.created = self.index;
                }
                self.mark_host_dirty(&name);
            }
            (RecordKey::Service(_, id), RecordValue::Service(service)) => {
                self.install_instance(now, name, &id, service, claim);
            }
            (RecordKey::Check(_, id), RecordValue::Check(check)) => {
                self.mark_check_dirty(&name, &id, false);
                let host = self.hosts.get_mut(&name).expect("it is there");
                host.set_check(&id, &check, claim, self.index);
                self.mark_check_dirty(&name, &id, true);
            }
            (RecordKey::Node(_) | RecordKey::Service(..) | RecordKey::Check(..), _) => {}
        }
    }

    /// Returns the shared copy of a host's name.
    fn find_or_add_host(&mut self, name: &str) -> Arc<str> {
        if let Some((name, _)) = self.hosts.get_key_value(name) {
            return Arc::clone(name);
        }
        let name: Arc<str> = name.into();
        self.hosts.insert(Arc::clone(&name), IndexedHost::default());
        name
    }

    fn install_instance(
        &mut self,
        now: Time,
        node: Arc<str>,
        id: &str,
        service: ServiceInstance,
        claim: KeyClaim,
    ) {
        let host = self.hosts.get_mut(&node).expect("its caller has looked");
        let old = host.instances.remove_entry(id);
        let id = old.as_ref().map_or_else(|| id.into(), |(id, _)| Arc::clone(id));
        let place = NodeScopedId { node, id: Arc::clone(&id) };
        let (mut created, name) = (self.index, lowercase_name(&service.name));
        let replaced = old.as_ref().map(|(_, old)| old);
        if let Some(old) = replaced {
            if *old.service == *name {
                created = old.created;
            } else {
                self.remove_from_service(now, &old.service, &place);
            }
        }
        let name = match self.services.get_key_value(&*name) {
            Some((name, _)) => Arc::clone(name),
            None => name.into(),
        };
        let group = self.services.entry(Arc::clone(&name)).or_default();
        self.dirty.names |= group.spellings.add(&service);
        // Count the new record's tags before subtracting the old record's tags. In this order, an
        // update with the same tags is not reported as a change.
        replaced.inspect(|old| self.remove_service_tags(old));
        let modified = self.index;
        let effect = self.note_effect_of(&place, &name);
        let service = name;
        let instance = IndexedInstance {
            claim,
            service,
            is_vanished: false,
            note_effect: effect,
            created,
            modified,
        };
        let host = self.hosts.get_mut(&place.node).expect("it has not been removed");
        host.instances.insert(id, instance);
        self.dirty.registrations = true;
        self.dirty.instances.insert(place);
    }

    /// Applies a change in the operators' notes on an instance, or on a service by its lowercase
    /// name.
    pub(crate) fn apply_note_effects(
        &mut self,
        now: Time,
        subject: NoteSubject,
        new: NoteEffectsByService,
    ) -> Vec<WatchTopic> {
        let old = match new.is_empty() {
            true => self.note_effects.remove(&subject),
            false => self.note_effects.insert(subject.clone(), new.clone()),
        };
        if old.unwrap_or_default() == new {
            return Vec::new();
        }
        let places: Vec<NodeScopedId> = match &subject {
            NoteSubject::Service(name) => self
                .services
                .get(&**name)
                .into_iter()
                .flat_map(ServiceInstanceSet::instance_ids)
                .cloned()
                .collect(),
            NoteSubject::Instance(node, id) => {
                vec![NodeScopedId { node: node.as_str().into(), id: id.as_str().into() }]
            }
        };
        self.index += 1;
        for place in places {
            let host = self.hosts.get(&place.node);
            let Some(instance) = host.and_then(|host| host.instances.get(&place.id)) else {
                continue;
            };
            let effect = self.note_effect_of(&place, &instance.service);
            let host = self.hosts.get_mut(&place.node);
            if let Some(instance) = host.and_then(|host| host.instances.get_mut(&place.id)) {
                self.dirty.registrations |= instance.note_effect.weights != effect.weights;
                instance.note_effect = effect;
                self.dirty.instances.insert(place);
            }
        }
        self.reevaluate_dirty(now)
    }

    /// The combined effect of the notes on an instance and on its service.
    fn note_effect_of(&self, place: &NodeScopedId, service: &str) -> NoteEffect {
        if self.note_effects.is_empty() {
            return NoteEffect::default(); // the common case: avoids copying names
        }
        let own = NoteSubject::Instance(place.node.to_string(), place.id.to_string());
        let effects =
            [own, NoteSubject::Service(service.to_owned())].map(|it| self.note_effects.get(&it));
        let effects = effects.into_iter().flatten().flatten();
        let effects = effects.filter(|(of, _)| of.as_ref().is_none_or(|of| of == service));
        effects.fold(NoteEffect::default(), |all, (_, effect)| NoteEffect {
            is_disabled: all.is_disabled || effect.is_disabled,
            weights: all.weights.or(effect.weights),
        })
    }

    /// Removes an owner's claim.
    pub(super) fn drop_claim(&mut self, now: Time, key: RecordKey, owner: &str, is_deleted: bool) {
        let is_alive = |owner: &str| is_alive(&self.hosts, owner);
        if let Some(best) = self.competing_claims.remove(&key, owner, is_alive) {
            self.install_record(now, key, best);
        } else if self.claim(&key).is_some_and(|claim| &*claim.owner == owner) {
            if is_deleted {
                self.remove_record(now, &key);
            } else {
                self.vanished
                    .insert(key, VanishedRecordGrace { first: now, since: now, is_lost: false });
            }
        }
    }

    /// Expires records that disappeared without being deleted. Their agent has restarted and may be
    /// about to send them again, so they first get a grace period. With the guard, an instance then
    /// counts as lost, and is removed after a second period. That is postponed while the guard is
    /// active, or if the instance is the last of its service.
    pub(super) fn drop_vanished(&mut self, now: Time) {
        let max = self.vanished_grace();
        let due = self.vanished.iter().filter(|(_, vanished)| vanished.since + max <= now);
        let due: Vec<(RecordKey, VanishedRecordGrace)> =
            due.map(|(key, v)| (key.clone(), *v)).collect();
        for (key, vanished) in due {
            let is_guarded = self.health.has_guard && matches!(key, RecordKey::Service(..));
            let is_over = vanished.first + self.health.last_max <= now;
            if is_guarded && (!vanished.is_lost || (self.is_record_needed(&key) && !is_over)) {
                if !vanished.is_lost {
                    self.mark_vanished(&key);
                }
                let vanished = VanishedRecordGrace { since: now, is_lost: true, ..vanished };
                self.vanished.insert(key, vanished);
            } else {
                self.remove_record(now, &key);
            }
        }
    }

    fn mark_vanished(&mut self, key: &RecordKey) {
        let RecordKey::Service(node, id) = key else { return };
        let place = NodeScopedId { node: node.as_str().into(), id: id.as_str().into() };
        let host = self.hosts.get_mut(&place.node);
        if let Some(instance) = host.and_then(|host| host.instances.get_mut(&place.id)) {
            instance.is_vanished = true;
            self.dirty.instances.insert(place);
        }
    }

    fn is_record_needed(&self, key: &RecordKey) -> bool {
        let RecordKey::Service(node, id) = key else { return false };
        let place = NodeScopedId { node: node.as_str().into(), id: id.as_str().into() };
        let instance = self.hosts.get(&place.node).and_then(|host| host.instances.get(&place.id));
        let group = instance.and_then(|instance| self.services.get(&instance.service));
        group.is_some_and(|group| group.is_instance_needed(&place))
    }

    /// Removes a record from all query results.
    fn remove_record(&mut self, now: Time, key: &RecordKey) {
        self.vanished.remove(key);
        let Some((name, host)) = self.hosts.get_key_value(key.node()) else { return };
        let name = Arc::clone(name);
        match key {
            RecordKey::Node(_) => {
                if let Some(host) = self.hosts.get_mut(&name) {
                    host.record = None;
                }
                self.mark_host_dirty(&name);
            }
            RecordKey::Service(_, id) => {
                let Some((id, _)) = host.instances.get_key_value(&**id) else { return };
                let place = NodeScopedId { node: name, id: Arc::clone(id) };
                let host = self.hosts.get_mut(&place.node).expect("it is there");
                if let Some(instance) = host.instances.remove(&place.id) {
                    self.remove_service_tags(&instance);
                    self.remove_from_service(now, &instance.service, &place);
                }
                self.dirty.affected_hosts.insert(place.node);
                self.dirty.registrations = true;
                self.dirty.checks = true;
            }
            RecordKey::Check(_, id) => {
                self.mark_check_dirty(&name, id, false);
                if let Some(host) = self.hosts.get_mut(&name) {
                    host.remove_check(id);
                }
            }
        }
    }

    /// Removes an instance from its service.
    fn remove_from_service(&mut self, now: Time, service: &Arc<str>, place: &NodeScopedId) {
        self.dirty.instances.remove(place);
        self.dirty.services.insert(Arc::clone(service));
        let Some(group) = self.services.get_mut(service) else { return };
        group.remove(now, place, &self.health);
    }

    fn remove_service_tags(&mut self, instance: &IndexedInstance) {
        let Some(RecordValue::Service(service)) = instance.claim.decode() else { return };
        let Some(group) = self.services.get_mut(&instance.service) else { return };
        self.dirty.names |= group.spellings.remove(&service);
    }

    /// Marks the checked instance or host for re-evaluation, after a check is added or before it is
    /// removed.
    fn mark_check_dirty(&mut self, node: &Arc<str>, id: &str, has_come: bool) {
        let Some(host) = self.hosts.get(node) else { return };
        let Some((id, check)) = host.checks.get_key_value(id) else { return };
        let of = Arc::clone(&check.instance_id);
        let entry = (check.status, NodeScopedId { node: Arc::clone(node), id: Arc::clone(id) });
        self.dirty.checks = true;
        if has_come && check.status != Status::Passing {
            self.failing.insert(entry);
        } else {
            self.failing.remove(&entry);
        }
        if of.is_empty() {
            self.mark_host_dirty(node);
        } else {
            self.dirty.affected_hosts.insert(Arc::clone(node));
            self.dirty.instances.insert(NodeScopedId { node: Arc::clone(node), id: of });
        }
    }

    /// Marks a host as changed, along with all results that include it.
    pub(super) fn mark_host_dirty(&mut self, name: &str) {
        let Some((name, host)) = self.hosts.get_key_value(name) else { return };
        let places = host.instances.keys();
        let places = places.map(|id| NodeScopedId { node: Arc::clone(name), id: Arc::clone(id) });
        self.dirty.instances.extend(places);
        self.dirty.hosts.insert(Arc::clone(name));
    }
}

/// Whether an owner is alive. An owner that is not a known member counts as alive.
pub(super) fn is_alive(hosts: &BTreeMap<Arc<str>, IndexedHost>, owner: &str) -> bool {
    let state = hosts.get(owner).and_then(|host| host.presence.as_ref());
    !matches!(state, Some((MembershipState::Failed | MembershipState::Left, _)))
}
