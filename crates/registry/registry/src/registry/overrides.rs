//! Writes through the catalog to the records of another agent's node.
//!
//! As in Consul, the node's agent has the last word. It accepts other tags for an instance that
//! allows this, and nothing else.
//!
//! Invariant: no external record stays hidden behind an agent's own record, because it would appear
//! when the agent deregisters its own.

use super::Registry;
use crate::contract::Output;
use crate::limits::{self, RegistrationError};
use crate::model::{RecordKey, RecordValue, ServiceInstance};
use base::Time;

impl Registry {
    /// Registers records on a node other than this agent's own. They become external records,
    /// unless they belong to that node's agent.
    ///
    /// # Errors
    /// If a record exceeds a limit.
    pub fn register_on_other_node(
        &mut self,
        now: Time,
        records: Vec<(RecordKey, RecordValue)>,
        out: &mut Vec<Output>,
    ) -> Result<(), RegistrationError> {
        // The client may have read the instance just before its agent deregistered it.
        let is_owned = |(key, value): &(RecordKey, RecordValue)| {
            self.directory.is_owned_by_its_host(key)
                || (tag_overridable_service(value).is_some() && self.has_agent(key.node()))
        };
        let (owned, external): (Vec<_>, Vec<_>) = records.into_iter().partition(is_owned);
        owned.iter().try_for_each(|(key, value)| limits::validate_record(key, value))?;
        self.register_external(now, &external, out)?;
        let requests = owned.into_iter().filter_map(|(key, value)| match value {
            RecordValue::Service(it) => {
                Some(self.shared.prepare_set_tags(key, &it.tags, self.wall_time_ms(now)))
            }
            RecordValue::Node(_) | RecordValue::Check(_) => None,
        });
        self.write_shared(now, requests.collect(), out);
        Ok(())
    }

    /// Handles what clients have written to this agent's node through other agents.
    pub(super) fn apply_overrides(&mut self, now: Time, out: &mut Vec<Output>) {
        for key in std::mem::take(&mut self.overridden) {
            let (own, mut tags) = (self.own_record(&key), None);
            // The writer did not know that the record is this agent's.
            if let Some(external) = self.shared.get(&key)
                && (own.is_some() || tag_overridable_service(&external).is_some())
            {
                self.remove_external_on_own_node(now, &key, out);
                if let RecordValue::Service(service) = external {
                    tags = Some(service.tags);
                }
            }
            if let Some((requested, handled)) = self.shared.take_tag_request(key.clone()) {
                tags = Some(requested);
                self.write_shared(now, vec![handled], out);
            }
            if let Some((own, tags)) = own.as_ref().and_then(tag_overridable_service).zip(tags) {
                let service = RecordValue::Service(ServiceInstance { tags, ..own.clone() });
                // If the new tags make the record too large, the old ones stay.
                drop(self.register(now, &[(key, service)], out));
            }
        }
    }

    /// Deregisters the external instance or check with this key, if it is on this agent's node.
    pub(super) fn remove_external_on_own_node(
        &mut self,
        now: Time,
        key: &RecordKey,
        out: &mut Vec<Output>,
    ) {
        if key.node() == self.name() && !matches!(key, RecordKey::Node(_)) && self.shared.has(key) {
            self.remove_external(now, key, out);
        }
    }
}

/// The instance in a record, if clients may change its tags through the catalog.
fn tag_overridable_service(value: &RecordValue) -> Option<&ServiceInstance> {
    match value {
        RecordValue::Service(service) => service.enable_tag_override.then_some(service),
        RecordValue::Node(_) | RecordValue::Check(_) => None,
    }
}
