//! Follows the effect of Totem's log on the sizes of znodes. That log holds requests, including
//! those that failed.
//!
//! The outcome of a request is derived from the existence, version and children of its znodes.
//! Permissions and quotas are not evaluated, so a write that they refused counts as done.

use super::table::{PathFilter, ZnodeTable, path_key};
use super::totals::{Totals, Znode};
use base::SessionId;
use jute::{Decode, Reader};
use keeper::auth;
use keeper::{SubRequest, decode_multi};
use std::collections::BTreeMap;
use tree::parent_path;
use wire::quorum::{AuthIds, OrderedRequest, RequestOriginator};
use wire::{
    CreateMode, CreateRequest, DeleteRequest, EncodedAclList, NodeRecord, OpCode, SetAclRequest,
};

/// What the outcomes of requests depend on.
#[derive(Debug)]
pub(super) struct RequestReplay<'a> {
    auth: &'a auth::Config,
    /// By key, for the znodes that the log names and for all ephemeral ones.
    states: BTreeMap<u64, ZnodeState>,
    /// The keys of the ephemeral znodes that each session has had.
    ephemerals: BTreeMap<SessionId, Vec<u64>>,
    /// The earlier values of what the current request has changed.
    undo: Vec<(u64, Option<ZnodeState>, Option<Znode>)>,
}

#[derive(Clone, Copy, Debug, Default)]
struct ZnodeState {
    parent: u64,
    owner: Option<SessionId>,
    version: i32,
    /// The number of children ever created, which is also the next sequence number.
    cversion: i32,
    children: u32,
}

/// The request that is being executed, and what it changes.
struct Execution<'a> {
    session: SessionId,
    ids: AuthIds<'a>,
    table: &'a mut ZnodeTable,
    totals: &'a mut Totals,
}

impl<'a> RequestReplay<'a> {
    pub(super) fn new(auth: &'a auth::Config) -> RequestReplay<'a> {
        let (states, ephemerals) = (BTreeMap::new(), BTreeMap::new());
        RequestReplay { auth, states, ephemerals, undo: Vec::new() }
    }

    /// Takes the next znode of the snapshot. A parent precedes its children there.
    pub(super) fn restore(
        &mut self,
        node: &NodeRecord<'_>,
        owner: Option<SessionId>,
        written: &PathFilter,
    ) {
        let (key, parent) = (path_key(&node.path), path_key(parent_path(&node.path)));
        self.states.entry(parent).and_modify(|parent| parent.children += 1);
        if let Some(session) = owner {
            self.ephemerals.entry(session).or_default().push(key);
        }
        if owner.is_some() || written.may_contain(key) {
            let (version, cversion) = (node.stat.version, node.stat.cversion);
            self.states.insert(key, ZnodeState { parent, owner, version, cversion, children: 0 });
        }
    }

    pub(super) fn execute(
        &mut self,
        request: &OrderedRequest<'_>,
        ids: AuthIds<'_>,
        table: &mut ZnodeTable,
        totals: &mut Totals,
    ) {
        let session = SessionId(request.session_id);
        let run = &mut Execution { session, ids, table, totals };
        self.undo.clear();
        if request.op == OpCode::CreateSession.number() {
            let mut body = Reader::new(request.body);
            if body.int().and_then(|_timeout| body.bool()) == Ok(false) {
                run.totals.sessions.insert(session); // otherwise the client only resumes it
            }
        } else if request.op == OpCode::CloseSession.number() {
            self.close_session(run);
        } else if let Some(SetAclRequest { path, acl, .. }) = decode_set_acl(request) {
            let key = path_key(&path);
            if let (Some(mut znode), Some(acl)) = (run.table.find(key), self.stored_acl(acl, run)) {
                znode.acl = run.totals.acl_index(&acl);
                run.table.insert(key, znode);
            }
        } else if operations(request).iter().try_for_each(|op| self.write(op, run)).is_none() {
            while let Some((key, state, znode)) = self.undo.pop() {
                self.store(key, state, znode, run.table);
            }
        }
    }

    fn close_session(&mut self, run: &mut Execution<'_>) {
        run.totals.sessions.remove(&run.session);
        for key in self.ephemerals.remove(&run.session).unwrap_or_default() {
            if self.states.get(&key).is_some_and(|state| state.owner == Some(run.session)) {
                self.delete(key, ANY_VERSION, run.table);
            }
        }
    }

    /// Returns `None` if the operation fails.
    fn write(&mut self, operation: &SubRequest<'_>, run: &mut Execution<'_>) -> Option<()> {
        match operation {
            SubRequest::Create(_, create) => self.create(create, run),
            SubRequest::Delete(delete) => {
                self.delete(path_key(&delete.path), delete.version, run.table)
            }
            SubRequest::SetData(set) => {
                let key = path_key(&set.path);
                let mut state = self.state_at_version(key, set.version)?;
                state.version = state.version.wrapping_add(1);
                let znode = run.table.find(key).map(|znode| znode.with_data(set.data));
                self.change(key, Some(state), znode, run.table);
                Some(())
            }
            SubRequest::Check(check) => {
                self.state_at_version(path_key(&check.path), check.version).map(drop)
            }
        }
    }

    fn create(&mut self, create: &CreateRequest<'_>, run: &mut Execution<'_>) -> Option<()> {
        let (mode, parent) =
            (CreateMode::from_flags(create.flags)?, path_key(parent_path(&create.path)));
        let mut above = *self.states.get(&parent).filter(|parent| parent.owner.is_none())?;
        let path = match mode.sequential {
            true => format!("{}{:010}", create.path, above.cversion).into(),
            false => create.path.clone(),
        };
        let (key, owner) = (path_key(&path), mode.ephemeral.then_some(run.session));
        if self.states.contains_key(&key) {
            return None;
        }
        let acl = self.stored_acl(create.acl, run)?;
        let znode = Znode::new(&path, create.data, run.totals.acl_index(&acl), owner);
        let state = ZnodeState { parent, owner, ..ZnodeState::default() };
        self.change(key, Some(state), Some(znode), run.table);
        above.cversion = above.cversion.wrapping_add(1);
        above.children += 1;
        self.change(parent, Some(above), run.table.find(parent), run.table);
        if mode.ephemeral {
            self.ephemerals.entry(run.session).or_default().push(key);
        }
        Some(())
    }

    fn delete(&mut self, key: u64, version: i32, table: &mut ZnodeTable) -> Option<()> {
        let parent = self.state_at_version(key, version).filter(|it| it.children == 0)?.parent;
        self.change(key, None, None, table);
        if let Some(mut above) = self.states.get(&parent).copied() {
            above.children = above.children.saturating_sub(1);
            self.change(parent, Some(above), table.find(parent), table);
        }
        Some(())
    }

    fn state_at_version(&self, key: u64, version: i32) -> Option<ZnodeState> {
        self.states.get(&key).copied().filter(|it| [ANY_VERSION, it.version].contains(&version))
    }

    fn stored_acl(
        &self,
        acl: Option<EncodedAclList<'_>>,
        run: &Execution<'_>,
    ) -> Option<Vec<wire::Acl>> {
        Some(self.auth.fix_up(acl, &run.ids.to_vec()).ok()?.into_vec())
    }

    /// Like [`RequestReplay::store`], but a later failure in the same multi undoes the change.
    fn change(
        &mut self,
        key: u64,
        state: Option<ZnodeState>,
        znode: Option<Znode>,
        table: &mut ZnodeTable,
    ) {
        self.undo.push((key, self.states.get(&key).copied(), table.find(key)));
        self.store(key, state, znode, table);
    }

    fn store(
        &mut self,
        key: u64,
        state: Option<ZnodeState>,
        znode: Option<Znode>,
        table: &mut ZnodeTable,
    ) {
        match state {
            Some(state) => self.states.insert(key, state),
            None => self.states.remove(&key),
        };
        match znode {
            Some(znode) => table.insert(key, znode),
            None => table.remove(key),
        }
    }
}

/// Adds the paths on which the outcome of a request depends.
pub(super) fn add_paths(request: &OrderedRequest<'_>, filter: &mut PathFilter) {
    if let Some(set_acl) = decode_set_acl(request) {
        filter.add(&set_acl.path);
    }
    for operation in operations(request) {
        let path = match &operation {
            SubRequest::Create(_, create) => &create.path,
            SubRequest::Delete(delete) => &delete.path,
            SubRequest::SetData(set) => &set.path,
            SubRequest::Check(check) => &check.path,
        };
        filter.add(path);
        filter.add(parent_path(path));
    }
}

/// The operations of a multi, or the request itself if a multi could contain it.
fn operations<'a>(request: &OrderedRequest<'a>) -> Vec<SubRequest<'a>> {
    let mut body = Reader::new(request.body);
    if request.asker == RequestOriginator::Member {
        // The member deletes an expired container or TTL znode, and the body is its path.
        let is_delete = request.op == OpCode::DeleteContainer.number();
        let path = std::str::from_utf8(request.body).ok().filter(|_| is_delete);
        let delete = |path: &'a str| DeleteRequest { path: path.into(), version: ANY_VERSION };
        Vec::from_iter(path.map(delete).map(SubRequest::Delete))
    } else if request.op == OpCode::Multi.number() {
        decode_multi(body).unwrap_or_default()
    } else {
        Vec::from_iter(SubRequest::decode(request.op, &mut body))
    }
}

fn decode_set_acl<'a>(request: &OrderedRequest<'a>) -> Option<SetAclRequest<'a>> {
    let body = (request.op == OpCode::SetAcl.number()).then_some(request.body)?;
    SetAclRequest::decode(&mut Reader::new(body)).ok()
}

const ANY_VERSION: i32 = -1;
