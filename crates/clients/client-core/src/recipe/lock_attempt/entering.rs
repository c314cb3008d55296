//! How an attempt begins: it creates its znodes, and searches for them if the outcome is unknown.

use super::super::exactly_once::unwrap_multi_error;
use super::super::{LossReason, NamingScheme, RecipeOutput, RecipeUpdate};
use super::{AttemptStage, LockAttempt, OwnLockZnode, ask, atomic_request};
use crate::{ANY_VERSION, ChildNames, Error, MultiWriteOp, OpResult, Reply, Request, ZnodeMode};
use bytes::Bytes;
use wire::ErrorCode;

impl LockAttempt {
    /// Creates the znode and lists the children in one round trip. An uncontended lock needs no
    /// further round trip.
    pub(super) fn create_and_list(&mut self, out: &mut Vec<RecipeOutput>) {
        self.stage = AttemptStage::Entering;
        let create = |path| {
            MultiWriteOp::create(path, &self.data, &self.acl, ZnodeMode::EphemeralSequential)
        };
        let mut ops = vec![create(self.entry.create_path())];
        ops.extend(self.entry.companion_create_paths().map(create));
        out.push(RecipeOutput::Ask(ask::CREATE, atomic_request(ops)));
        self.list_relevant_children(out);
    }

    pub(super) fn on_created(
        &mut self,
        outcome: Result<Reply, Error>,
        out: &mut Vec<RecipeOutput>,
    ) {
        match outcome.map_err(unwrap_multi_error) {
            Ok(Reply::Created(path, stat)) => self.wait_with_znode(&path, stat.czxid, out),
            Ok(Reply::Multi(ref results))
                if let [OpResult::Created(path, stat), ..] = &results[..] =>
            {
                self.wait_with_znode(path, stat.czxid, out);
            }
            Err(Error::Refused(ErrorCode::NoNode))
                if self.parent_missing_count < PATH_RETRIES_MAX =>
            {
                match self.parent_error.take() {
                    Some(error) => self.clean_up_and_fail(error.into(), out),
                    None => self.stage = AttemptStage::ParentMissing,
                }
            }
            Err(Error::Unknown) => self.stage = AttemptStage::Searching { is_synced: false },
            Ok(_) => self.clean_up_and_fail(Error::BadReply.into(), out),
            Err(error) => self.clean_up_and_fail(error.into(), out),
        }
    }

    /// Starts to wait with the znode at `path`, unless the attempt must end.
    fn wait_with_znode(&mut self, path: &str, token: i64, out: &mut Vec<RecipeOutput>) {
        let number = self.entry.own_sequence_number(path);
        let name = path.rsplit('/').next().unwrap_or_default().to_owned();
        let mut remaining = vec![name.clone()];
        remaining.extend(self.entry.companion_names(&name));
        self.own = Some(OwnLockZnode { name, number: number.unwrap_or(0), token, remaining });
        self.stage = AttemptStage::Waiting;
        if number.is_none() {
            self.clean_up_and_fail(LossReason::Exhausted, out);
        } else if self.is_stopped {
            self.leave(out);
        }
    }

    /// Creates the parent znode and its ancestors. Existing znodes are left unchanged.
    pub(super) fn ensure_path(&mut self, out: &mut Vec<RecipeOutput>) {
        if self.is_stopped {
            return self.end(RecipeUpdate::Left, out);
        }
        self.parent_missing_count += 1;
        let directory = self.entry.parent();
        let ends = directory.match_indices('/').skip(1).map(|(at, _)| at).chain([directory.len()]);
        for (n, end) in (ask::CREATE_PARENT..).zip(ends) {
            let mode = match self.entry.naming_scheme() {
                NamingScheme::Curator if self.parent_missing_count == 1 => ZnodeMode::Container,
                // A persistent znode is also the fallback for servers that have no containers.
                NamingScheme::Curator | NamingScheme::Kazoo => ZnodeMode::Persistent,
            };
            let op =
                MultiWriteOp::create(directory[..end].to_owned(), &Bytes::new(), &self.acl, mode);
            out.push(RecipeOutput::Ask(n, Request::Write(op)));
        }
        self.create_and_list(out);
    }

    pub(super) fn send_sync(&self, out: &mut Vec<RecipeOutput>) {
        out.push(RecipeOutput::Ask(
            ask::SYNC,
            Request::Sync { path: self.entry.parent().to_owned() },
        ));
    }

    pub(super) fn on_synced(&mut self, outcome: Result<Reply, Error>, out: &mut Vec<RecipeOutput>) {
        match outcome {
            Ok(_) => {
                self.stage = AttemptStage::Searching { is_synced: true };
                self.list_relevant_children(out);
            }
            // Retry until the `sync` succeeds. A leader without a quorum serves reads but not
            // `sync` requests, and it may still commit the create later.
            Err(Error::ConnectionLost | Error::Refused(ErrorCode::ThrottledOp)) => {
                self.send_sync(out)
            }
            Err(error) => self.clean_up_and_fail(error.into(), out),
        }
    }

    /// Looks for this entry's znode. By now, every request that this session sent on earlier
    /// connections has either been applied or never will be.
    pub(super) fn find_own_znode(&mut self, names: &ChildNames, out: &mut Vec<RecipeOutput>) {
        let Some(path) = names.iter().find_map(|name| self.entry.own_path_from(&name)) else {
            self.orphans = self.entry.orphaned_companions(&names.to_vec());
            return self.check_next_orphan(out);
        };
        self.wait_with_znode(&path, 0, out);
        if self.stage == AttemptStage::Waiting {
            self.watch_own(ask::OWN, out);
            self.list_relevant_children(out);
        }
    }

    /// The create may have succeeded, and another client may have deleted all znodes that have the
    /// unique prefix. Once no orphan is left, the attempt begins again.
    fn check_next_orphan(&mut self, out: &mut Vec<RecipeOutput>) {
        match self.orphans.last() {
            Some(name) => {
                let request = Request::Exists { path: self.entry.child(name), watch: None };
                out.push(RecipeOutput::Ask(ask::DELETE, request));
            }
            None if self.is_stopped => self.end(RecipeUpdate::Left, out),
            None => self.create_and_list(out),
        }
    }

    /// Handles the response to the check of an orphan, or to its deletion.
    pub(super) fn on_orphan(&mut self, outcome: Result<Reply, Error>, out: &mut Vec<RecipeOutput>) {
        let Some(name) = self.orphans.last() else { return };
        match outcome {
            Ok(Reply::Exists(Some(stat))) if Some(stat.ephemeral_owner) == self.session => {
                let op =
                    MultiWriteOp::Delete { path: self.entry.child(name), version: ANY_VERSION };
                out.push(RecipeOutput::Ask(ask::DELETE, Request::Write(op)));
            }
            Ok(_) | Err(Error::Refused(ErrorCode::NoNode)) => {
                self.orphans.pop();
                self.check_next_orphan(out);
            }
            Err(Error::Unknown | Error::ConnectionLost) => self.check_next_orphan(out),
            Err(error) => self.clean_up_and_fail(error.into(), out),
        }
    }
}

/// How many times the parent znode is recreated. Retries are needed because the parent can be
/// deleted whenever it is empty.
const PATH_RETRIES_MAX: u32 = 10;
