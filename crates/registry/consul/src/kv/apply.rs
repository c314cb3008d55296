//! The semantics of each operation. An operation sees the effects of the operations before it.

use crate::kv::draft::{PlanBuilder, PlanningError, PlanningResult};
use crate::kv::operation::{KeyValueEntry, Operation, OperationError};
use crate::kv::record::{KeyZnodeData, SESSION_MAX_BYTES};
use bytes::Bytes;
use std::time::Duration;

impl PlanBuilder<'_> {
    /// Applies an operation, and returns the entries of its result.
    pub(crate) fn apply(
        &mut self,
        operation: &Operation,
        names: &mut Vec<String>,
    ) -> PlanningResult<Vec<KeyValueEntry>> {
        match operation {
            Operation::Set { key, value, flags, index } => {
                let before = self.current_entry(key)?;
                check_index("set", key, *index, before.as_ref().map_or(0, |entry| entry.modified))?;
                let KeyValueEntry { locks, session, .. } = before.unwrap_or_default();
                let znode_data =
                    KeyZnodeData { value: value.clone(), flags: *flags, locks, session };
                Ok(self.write_key(key, znode_data))
            }
            Operation::Lock { key, value, flags, session } => {
                let znode_data =
                    KeyZnodeData { value: value.clone(), flags: *flags, ..KeyZnodeData::default() };
                self.lock(key, znode_data, session)
            }
            Operation::Unlock { key, value, flags, session } => {
                let znode_data =
                    KeyZnodeData { value: value.clone(), flags: *flags, ..KeyZnodeData::default() };
                self.unlock(key, znode_data, session)
            }
            Operation::Get(key) => match self.current_entry(key)? {
                Some(entry) => {
                    self.index = entry.modified;
                    Ok(vec![entry])
                }
                None => fail_precondition(format!("key {key:?} doesn't exist")),
            },
            Operation::GetOrEmpty(key) => {
                let empty = || KeyValueEntry { key: key.clone(), ..KeyValueEntry::default() };
                Ok(vec![self.current_entry(key)?.unwrap_or_else(empty)])
            }
            Operation::List(prefix) => self.list_prefix(prefix),
            Operation::Names(prefix) => {
                names.extend(self.listable_names(prefix)?);
                Ok(Vec::new())
            }
            Operation::Delete { key, index } => {
                if let Some(before) = self.current_entry(key)? {
                    check_index("delete", key, *index, before.modified)?;
                    self.delete(key, &before.session)?;
                }
                Ok(Vec::new())
            }
            Operation::DeleteAll { prefix, is_stepwise } => {
                names.extend(self.delete_all(prefix, *is_stepwise)?);
                Ok(Vec::new())
            }
            Operation::CheckIndex(key, index) => self.check_key(key, "index", |entry| {
                let has = entry.modified;
                (has != *index).then(|| format!("current modify index {has} != {index}"))
            }),
            Operation::CheckSession(key, session) => self.check_key(key, "session", |entry| {
                let has = &entry.session;
                (has != session).then(|| format!("current session {has:?} != {session:?}"))
            }),
            Operation::CheckAbsent(key) => match self.current_entry(key)? {
                Some(_) => fail_precondition(format!("key {key:?} exists")),
                None => Ok(Vec::new()),
            },
            Operation::Free { key, session, delay, deletes } => {
                self.release_ended_lock(key, session, *delay, *deletes)
            }
            Operation::Restore(step) => self.restore(step).map(|()| Vec::new()),
        }
    }

    fn lock(
        &mut self,
        key: &str,
        znode_data: KeyZnodeData,
        session: &str,
    ) -> PlanningResult<Vec<KeyValueEntry>> {
        if session.is_empty() {
            return fail_invalid("missing session".to_owned());
        }
        let (hold, delay) =
            (self.layout.lock_record_path(session, key), self.layout.lock_delay_path(key));
        // Request all reads before `?` returns early for data that has not been read yet. This way,
        // the reads are sent together.
        let before = self.current_entry(key);
        let owner = self.read_non_key(self.layout.session_path(session));
        let (held, pause) = (self.read_lock_record(&hold, key), self.read_non_key(delay.clone()));
        let (before, owner, held, pause) = (before?, owner?, held?, pause?);
        let KeyValueEntry { locks, session: holder, .. } = before.unwrap_or_default();
        if let Some(pause) = pause
            && holder != session
        {
            let now = self.clock_ms()?;
            if now < pause.written_ms.saturating_add(parse_lock_delay_ms(&pause.data)) {
                return fail_precondition(format!("failed to lock key {key:?} due to lock delay"));
            }
            self.write_non_key(delay, None);
        }
        if owner.is_none() || session.len() > SESSION_MAX_BYTES {
            return fail_invalid(format!("invalid session {session:?}"));
        }
        if !holder.is_empty() && holder != session {
            return fail_precondition(format!("failed to lock key {key:?}, lock is already held"));
        }
        if held.is_none() {
            self.write_non_key(hold, Some(Bytes::new()));
        }
        let locks = locks + u64::from(holder.is_empty());
        Ok(self.write_key(key, KeyZnodeData { locks, session: session.to_owned(), ..znode_data }))
    }

    fn unlock(
        &mut self,
        key: &str,
        znode_data: KeyZnodeData,
        session: &str,
    ) -> PlanningResult<Vec<KeyValueEntry>> {
        if session.is_empty() {
            return fail_invalid("missing session".to_owned());
        }
        match self.current_entry(key)? {
            Some(before) if before.session == session => {
                self.delete_lock_record(key, session)?;
                Ok(self.write_key(key, KeyZnodeData { locks: before.locks, ..znode_data }))
            }
            _ => fail_precondition(format!(
                "failed to unlock key {key:?}, lock isn't held, or is held by another session"
            )),
        }
    }

    /// Releases the lock of a session that has ended.
    fn release_ended_lock(
        &mut self,
        key: &str,
        session: &str,
        delay: Duration,
        deletes: bool,
    ) -> PlanningResult<Vec<KeyValueEntry>> {
        let before = self.current_entry(key)?;
        self.delete_lock_record(key, session)?;
        let Some(before) = before.filter(|before| before.session == session) else {
            return Ok(Vec::new());
        };
        if !delay.is_zero() {
            let path = self.layout.lock_delay_path(key);
            self.read_non_key(path.clone())?;
            self.write_non_key(path, Some(delay.as_millis().to_string().into()));
        }
        if deletes {
            self.remove_key(key);
            return Ok(Vec::new());
        }
        let KeyValueEntry { value, flags, locks, .. } = before;
        Ok(self.write_key(key, KeyZnodeData { value, flags, locks, session: String::new() }))
    }

    /// Deletes the znode that records a session's lock on a key.
    fn delete_lock_record(&mut self, key: &str, session: &str) -> PlanningResult<()> {
        let hold = self.layout.lock_record_path(session, key);
        if self.read_lock_record(&hold, key)?.is_some() {
            self.write_non_key(hold, None);
        }
        Ok(())
    }

    fn delete(&mut self, key: &str, session: &str) -> PlanningResult<()> {
        if !session.is_empty() {
            self.delete_lock_record(key, session)?;
        }
        self.remove_key(key);
        Ok(())
    }

    /// Deletes keys without reading them. If a key is locked, the znode that records the lock stays
    /// until the session ends.
    fn delete_all(&mut self, prefix: &str, is_stepwise: bool) -> PlanningResult<Vec<String>> {
        let names = self.key_names(prefix)?;
        let mut size = 0;
        let mut deleted = Vec::new();
        for key in names {
            size += self.layout.key_path(&key).len() + OPERATION_SIZE;
            if is_stepwise && size > STEP_MAX_BYTES {
                break;
            }
            self.remove_unread(&key);
            deleted.push(key);
        }
        if !is_stepwise {
            let own: Vec<String> =
                self.accessed_keys_under(prefix).map(|(key, _)| key.clone()).collect();
            own.iter().for_each(|key| self.remove_key(key));
        }
        Ok(deleted)
    }

    fn check_key(
        &mut self,
        key: &str,
        what: &str,
        complaint: impl FnOnce(&KeyValueEntry) -> Option<String>,
    ) -> PlanningResult<Vec<KeyValueEntry>> {
        let Some(entry) = self.current_entry(key)? else {
            return fail_precondition(format!("failed to check {what}, key {key:?} doesn't exist"));
        };
        match complaint(&entry) {
            Some(why) => fail_precondition(format!("failed {what} check for key {key:?}, {why}")),
            None => Ok(vec![KeyValueEntry { value: Bytes::new(), ..entry }]),
        }
    }

    fn list_prefix(&mut self, prefix: &str) -> PlanningResult<Vec<KeyValueEntry>> {
        let mut is_known = true;
        for key in self.listable_names(prefix)? {
            is_known &= self.current_entry(&key).is_ok();
        }
        if !is_known {
            return Err(PlanningError::NeedsReads);
        }
        Ok(self.accessed_keys_under(prefix).filter_map(|(key, state)| state.entry(key)).collect())
    }
}

fn check_index(verb: &str, key: &str, wanted: Option<u64>, has: u64) -> PlanningResult<()> {
    if wanted.is_none_or(|wanted| wanted == has) {
        return Ok(());
    }
    fail_precondition(format!("failed to {verb} key {key:?}, index is stale"))
}

fn fail_precondition<T>(why: String) -> PlanningResult<T> {
    Err(PlanningError::Failed(OperationError::Refused(why)))
}

fn fail_invalid<T>(why: String) -> PlanningResult<T> {
    Err(PlanningError::Failed(OperationError::Invalid(why)))
}

/// Parses the length of a lock delay. Data that another program wrote counts as no delay.
fn parse_lock_delay_ms(data: &[u8]) -> i64 {
    str::from_utf8(data).ok().and_then(|text| text.parse().ok()).unwrap_or(0)
}

/// The bytes that an operation needs in a request, besides its path.
const OPERATION_SIZE: usize = 20;
/// The size limit of one deletion step. Servers accept only requests smaller than 1 MiB.
const STEP_MAX_BYTES: usize = 512 << 10;
