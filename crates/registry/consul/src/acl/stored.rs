//! An agent's copy of the tokens, policies and roles in the ensemble.
//!
//! A request is checked against this copy alone, so known tokens work without a quorum. A clone is
//! cheap, and so is a change of one token. A token's permissions are computed when it is first used.

use super::auth_methods::AuthMethod;
use super::fetch::{AclFetch, AclUpdate};
use super::records::{AclRecord, RecordContent, RecordKind, built_in_records};
use super::{Policy, TokenId, TokenPermissions};
use base::WallTime;
use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, OnceLock};

/// The copy.
#[derive(Clone, Debug, Default)]
pub struct StoredAcls {
    /// This agent's datacenter.
    pub(super) datacenter: String,
    /// By the names of their znodes.
    records: RedBlackTreeMapSync<String, Arc<AclRecord>>,
    tokens: RedBlackTreeMapSync<TokenId, StoredToken>,
    /// The tokens that expire, as the time and the name of the znode.
    expirations: RedBlackTreeSetSync<(i64, String)>,
    /// `None` until the agent has read the ensemble since its start. The copy lacks the secrets
    /// until then.
    revision: Option<u64>,
    /// The zxid of the last write; 0 if there has been none.
    index: u64,
    /// The latest updates, oldest first. A server passes them on to the agents that forward to it.
    recent: Arc<VecDeque<AppliedUpdate>>,
    /// Whether the agent has ever read the ensemble, in this run or an earlier one.
    pub(super) has_copy: bool,
    /// The time by which tokens expire.
    pub clock: WallTime,
    /// Whether the agent's last attempt to read the ensemble succeeded.
    pub is_reachable: bool,
    /// Whether the last success is so long ago that the down policy applies.
    pub is_outdated: bool,
}

#[derive(Clone, Debug)]
struct AppliedUpdate {
    revision_before: u64,
    znodes: Arc<[String]>,
}

#[derive(Debug)]
pub(super) struct StoredToken {
    pub(super) record: Arc<AclRecord>,
    /// With the default policies `deny` and `allow`.
    permissions: [OnceLock<Arc<TokenPermissions>>; 2],
}

impl StoredAcls {
    /// The state of an agent that has not read the ensemble yet.
    #[must_use]
    pub fn new(datacenter: &str) -> StoredAcls {
        StoredAcls { datacenter: datacenter.to_owned(), ..StoredAcls::default() }
    }

    /// The contents of the agent's file, which has no secrets.
    #[must_use]
    pub fn encode_copy(&self) -> Vec<u8> {
        let records: Vec<AclRecord> =
            self.records.values().filter_map(|it| it.for_copy()).collect();
        serde_json::to_vec(&records).expect("memory never fails")
    }

    /// Loads the result of [`StoredAcls::encode_copy`].
    ///
    /// # Errors
    /// If the file is damaged.
    pub fn decode_copy(datacenter: &str, bytes: &[u8]) -> serde_json::Result<StoredAcls> {
        let mut copy = StoredAcls { has_copy: true, ..StoredAcls::new(datacenter) };
        let records: Vec<AclRecord> = serde_json::from_slice(bytes)?;
        records.into_iter().for_each(|record| copy.insert(Arc::new(record)));
        Ok(copy)
    }

    /// Begins a pass that reads what has changed in the ensemble.
    #[must_use]
    pub fn begin_fetch(&self) -> AclFetch {
        AclFetch::new(self.revision)
    }

    /// Applies the result of that pass. Returns whether the copy has changed.
    pub fn apply_update(&mut self, update: AclUpdate) -> bool {
        let is_new = self.revision != Some(update.revision) || self.differs_from(&update);
        self.remember_update(&update);
        if update.is_complete {
            self.records = RedBlackTreeMapSync::default();
            self.tokens = RedBlackTreeMapSync::default();
            self.expirations = RedBlackTreeSetSync::default();
        }
        let token_prefix = RecordKind::Token.znode_name("");
        let changes_rules = update.records.keys().any(|name| !name.starts_with(&token_prefix));
        // A new token may have the secret of a deleted one, so all removals come first.
        update.records.keys().for_each(|name| self.remove(name));
        if changes_rules {
            let tokens = self.tokens.iter().map(|(id, it)| (*id, StoredToken::new(&it.record)));
            self.tokens = tokens.collect();
        }
        update.records.into_values().flatten().for_each(|record| self.insert(Arc::new(record)));
        self.revision = Some(update.revision);
        self.index = update.index;
        self.has_copy = true;
        is_new
    }

    /// A server's own management token can change without a new revision.
    fn differs_from(&self, update: &AclUpdate) -> bool {
        let mut records = update.records.iter();
        records.any(|(name, new)| self.records.get(name).map(Arc::as_ref) != new.as_ref())
    }

    fn remember_update(&mut self, update: &AclUpdate) {
        if update.is_complete {
            self.recent = Arc::default();
            return;
        }
        let Some(revision_before) = self.revision.filter(|old| *old != update.revision) else {
            return;
        };
        let recent = Arc::make_mut(&mut self.recent);
        let znodes = update.records.keys().cloned().collect();
        recent.push_back(AppliedUpdate { revision_before, znodes });
        if recent.len() > RECENT_UPDATES_MAX {
            recent.pop_front();
        }
    }

    /// Brings another agent's copy from its revision to this one's. The update has no secrets.
    pub(super) fn update_since(&self, revision: Option<u64>) -> Option<AclUpdate> {
        let own = self.revision?;
        let first = self.recent.iter().position(|it| Some(it.revision_before) == revision);
        let is_complete = first.is_none() && revision != Some(own);
        let mut records = BTreeMap::new();
        if is_complete {
            for (name, record) in &self.records {
                records.insert(name.clone(), record.for_copy());
            }
        } else {
            let missed = self.recent.range(first.unwrap_or(self.recent.len())..);
            for name in missed.flat_map(|update| update.znodes.iter()) {
                let record = self.records.get(name).and_then(|record| record.for_copy());
                records.insert(name.clone(), record);
            }
        }
        Some(AclUpdate { revision: own, index: self.index, is_complete, records })
    }

    /// Whether the copy is from the agent's file, and has not been refreshed since.
    #[must_use]
    pub fn is_unconfirmed(&self) -> bool {
        self.has_copy && self.revision.is_none()
    }

    /// `None` until the agent has read the ACLs since its start.
    #[must_use]
    pub fn revision(&self) -> Option<u64> {
        self.revision
    }

    /// The zxid of the last write that the copy has; 0 if there has been none.
    #[must_use]
    pub fn index(&self) -> u64 {
        self.index
    }

    /// Whether setting [`clock`](StoredAcls::clock) to `now` changes which tokens have expired.
    #[must_use]
    pub fn has_expiry_before(&self, now: WallTime) -> bool {
        let after = |time: i64| (time.saturating_add(1), String::new());
        let (earlier, later) = (self.clock.0.min(now.0), self.clock.0.max(now.0));
        self.expirations.range(after(earlier)..after(later)).next().is_some()
    }

    fn insert(&mut self, record: Arc<AclRecord>) {
        let name = record.znode_name();
        if let Some(token) = record.as_token() {
            self.tokens.insert_mut(token.secret_hash, StoredToken::new(&record));
        }
        if let Some(time) = record.expires_at() {
            self.expirations.insert_mut((time, name.clone()));
        }
        self.records.insert_mut(name, record);
    }

    fn remove(&mut self, name: &str) {
        let Some(record) = self.records.get(name).cloned() else { return };
        if let Some(token) = record.as_token() {
            self.tokens.remove_mut(&token.secret_hash);
        }
        if let Some(time) = record.expires_at() {
            self.expirations.remove_mut(&(time, name.to_owned()));
        }
        self.records.remove_mut(name);
    }

    pub(super) fn record_count(&self) -> usize {
        self.records.size()
    }

    /// All records that have a znode, by its name.
    pub(super) fn znodes(&self) -> impl Iterator<Item = (&String, &AclRecord)> {
        self.records.iter().map(|(name, record)| (name, &**record))
    }

    pub(super) fn has_znode(&self, name: &str) -> bool {
        self.records.contains_key(name)
    }

    pub(super) fn is_expired(&self, record: &AclRecord) -> bool {
        record.expires_at().is_some_and(|time| time <= self.clock.0)
    }

    /// The znodes of the tokens that expired before this time.
    pub(super) fn expired_before(&self, time: WallTime) -> impl Iterator<Item = &String> {
        self.expirations.iter().take_while(move |(at, _)| *at < time.0).map(|(_, name)| name)
    }

    /// The token with this secret, even if it has expired.
    pub(super) fn token(&self, id: &TokenId) -> Option<&StoredToken> {
        self.tokens.get(id)
    }

    /// A stored or built-in record. An expired token counts as deleted.
    pub(super) fn record(&self, kind: RecordKind, id: &str) -> Option<&AclRecord> {
        let built_in = || built_in_records().iter().find(|it| it.kind() == kind && it.id == id);
        let record = self.records.get(&kind.znode_name(id)).or_else(built_in)?;
        (!self.is_expired(record)).then_some(&**record)
    }

    /// All records of one kind, as for [`StoredAcls::record`].
    pub(super) fn records(&self, kind: RecordKind) -> impl Iterator<Item = &AclRecord> {
        let is_of_kind = move |record: &&Arc<AclRecord>| record.kind() == kind;
        let built_in = built_in_records().iter().filter(is_of_kind);
        let all = built_in.filter(|it| !self.has_znode(&it.znode_name())).map(|it| &**it);
        all.chain(self.stored_records(kind)).filter(|it| !self.is_expired(it))
    }

    /// The stored records of one kind, including expired tokens.
    fn stored_records(&self, kind: RecordKind) -> impl Iterator<Item = &AclRecord> {
        let records = self.records.range(kind.znode_name("")..).map(|(_, record)| &**record);
        records.take_while(move |record| record.kind() == kind)
    }

    /// The binding rules or the tokens of an auth method, including expired ones.
    pub(super) fn records_of_method(
        &self,
        kind: RecordKind,
        method: &str,
    ) -> impl Iterator<Item = &AclRecord> {
        self.stored_records(kind).filter(move |record| record.belongs_to_method(method))
    }

    pub(super) fn auth_method(&self, name: &str) -> Option<(&AclRecord, &AuthMethod)> {
        let record = self.record(RecordKind::AuthMethod, name)?;
        let RecordContent::AuthMethod(method) = &record.content else { return None };
        Some((record, method))
    }

    /// Whether an auth method has this name.
    #[must_use]
    pub fn has_auth_method(&self, name: &str) -> bool {
        self.auth_method(name).is_some()
    }

    /// As in Consul, names ignore case.
    pub(super) fn record_named(&self, kind: RecordKind, name: &str) -> Option<&AclRecord> {
        self.records(kind).find(|record| record.name.eq_ignore_ascii_case(name))
    }

    /// A token, followed by its roles.
    pub(super) fn with_roles<'a>(
        &'a self,
        token: &'a AclRecord,
    ) -> impl Iterator<Item = &'a AclRecord> {
        let roles = token.as_token().into_iter().flat_map(|token| &token.roles);
        [token].into_iter().chain(roles.filter_map(|id| self.record(RecordKind::Role, id)))
    }

    pub(super) fn permissions<'a>(
        &self,
        token: &'a StoredToken,
        allows_by_default: bool,
    ) -> &'a Arc<TokenPermissions> {
        token.permissions[usize::from(allows_by_default)].get_or_init(|| {
            let policies = self.local_policies(&token.record);
            Arc::new(TokenPermissions::new(&token.record.id, policies.iter(), allows_by_default))
        })
    }

    /// The policies of a token and its roles that apply in this datacenter.
    fn local_policies(&self, token: &AclRecord) -> Vec<Policy> {
        let applies = |names: &[String]| names.is_empty() || names.contains(&self.datacenter);
        let mut policies = Vec::new();
        for grants in self.with_roles(token).filter_map(AclRecord::grants) {
            for record in
                grants.policies.iter().filter_map(|id| self.record(RecordKind::Policy, id))
            {
                if let RecordContent::Policy(policy) = &record.content
                    && applies(&policy.datacenters)
                {
                    policies.push(policy.to_policy());
                }
            }
            let identities = grants.identities.iter().filter(|it| applies(&it.datacenters));
            policies.extend(identities.map(super::records::Identity::to_policy));
        }
        policies
    }
}

impl StoredToken {
    fn new(record: &Arc<AclRecord>) -> StoredToken {
        StoredToken { record: Arc::clone(record), permissions: Default::default() }
    }
}

/// An agent that has missed more updates gets all records from its server.
const RECENT_UPDATES_MAX: usize = 256;
