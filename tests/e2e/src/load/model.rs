//! The model of one worker's subtree: its expected contents, according to the replies.

use super::op::{ExpectedOutcome, WriteOp, permissive_acl};
use crate::tree::{Tree, Znode};
use jute::Writer;
use std::collections::BTreeMap;
use wire::{ErrorCode, OpCode};

/// The expected state of a znode. A zxid is `None` if the write that set it got no reply.
#[derive(Clone, Debug)]
struct ExpectedNode {
    data: Vec<u8>,
    acl: usize,
    owner: i64,
    version: i32,
    aversion: i32,
    /// The number of children that were ever created under this znode. This is also the next
    /// sequence number.
    created: i32,
    children: i32,
    czxid: Option<i64>,
    mzxid: Option<i64>,
    pzxid: Option<i64>,
}

/// The nodes of a worker's subtree, by path.
#[derive(Clone, Debug)]
pub(super) struct SubtreeModel {
    base: String,
    nodes: BTreeMap<String, ExpectedNode>,
}

type ApplyResult<T> = Result<T, ErrorCode>;

impl SubtreeModel {
    /// A subtree with only its root, created at `zxid` with an open ACL.
    #[must_use]
    pub(super) fn new(base: &str, zxid: i64) -> SubtreeModel {
        let root = ExpectedNode::new(Vec::new(), 0, 0, Some(zxid));
        SubtreeModel { base: base.to_owned(), nodes: BTreeMap::from([(base.to_owned(), root)]) }
    }

    /// The paths of all znodes, including the root.
    #[must_use]
    pub(super) fn paths(&self) -> Vec<&str> {
        self.nodes.keys().map(String::as_str).collect()
    }

    /// The version of a node, if it exists.
    #[must_use]
    pub(super) fn version(&self, path: &str) -> Option<i32> {
        self.nodes.get(path).map(|node| node.version)
    }

    /// Applies a write and returns the expected outcome. `zxid` is `None` if there was no reply.
    pub(super) fn apply(
        &mut self,
        op: &WriteOp,
        session: i64,
        zxid: Option<i64>,
    ) -> ExpectedOutcome {
        match op {
            WriteOp::Create { path, data, flags, acl, op } => {
                match self.create(path, data, *acl, decode_create_flags(*op, *flags), session, zxid)
                {
                    Ok(path) => ExpectedOutcome::Created(path),
                    Err(error) => ExpectedOutcome::Failed(error.number()),
                }
            }
            WriteOp::Delete { path, version } => to_outcome(self.delete(path, *version, zxid)),
            WriteOp::Set { path, data, version } => {
                to_outcome(self.set_data(path, data, *version, zxid))
            }
            WriteOp::SetAcl { path, acl, version } => {
                to_outcome(self.set_acl(path, *acl, *version))
            }
            WriteOp::Check { path, version } => to_outcome(self.check_version(path, *version)),
            WriteOp::Multi(ops) => self.multi(ops, session, zxid),
            WriteOp::CreateSequential => ExpectedOutcome::SequentialCreated,
            WriteOp::DeleteSequential(_) => ExpectedOutcome::Done,
            WriteOp::Close => {
                self.end_session(session, zxid);
                ExpectedOutcome::Done
            }
        }
    }

    fn multi(&mut self, ops: &[WriteOp], session: i64, zxid: Option<i64>) -> ExpectedOutcome {
        let mut trial = self.clone();
        for (at, op) in ops.iter().enumerate() {
            if let ExpectedOutcome::Failed(error) = trial.apply(op, session, zxid) {
                let inconsistency = ErrorCode::RuntimeInconsistency.number();
                let after = std::iter::repeat_n(inconsistency, ops.len() - at - 1);
                let before = std::iter::repeat_n(0, at);
                return ExpectedOutcome::Multi(before.chain([error]).chain(after).collect());
            }
        }
        *self = trial;
        ExpectedOutcome::Multi(vec![0; ops.len()])
    }

    fn create(
        &mut self,
        path: &str,
        data: &[u8],
        acl: usize,
        mode: (bool, bool),
        session: i64,
        zxid: Option<i64>,
    ) -> ApplyResult<String> {
        let (ephemeral, sequential) = mode;
        let parent_path = parent(path);
        let parent = self.nodes.get(parent_path).ok_or(ErrorCode::NoNode)?;
        let path =
            if sequential { format!("{path}{:010}", parent.created) } else { path.to_owned() };
        if self.nodes.contains_key(&path) {
            return Err(ErrorCode::NodeExists);
        }
        if parent.owner != 0 {
            return Err(ErrorCode::NoChildrenForEphemerals);
        }
        let owner = if ephemeral { session } else { 0 };
        self.nodes.insert(path.clone(), ExpectedNode::new(data.to_vec(), acl, owner, zxid));
        let parent = self.nodes.get_mut(parent_path).ok_or(ErrorCode::NoNode)?;
        parent.created += 1;
        parent.children += 1;
        parent.pzxid = zxid;
        Ok(path)
    }

    fn delete(&mut self, path: &str, version: i32, zxid: Option<i64>) -> ApplyResult<()> {
        self.check_version(path, version)?;
        if self.nodes[path].children != 0 {
            return Err(ErrorCode::NotEmpty);
        }
        self.remove(path, zxid);
        Ok(())
    }

    fn remove(&mut self, path: &str, zxid: Option<i64>) {
        self.nodes.remove(path);
        if let Some(parent) = self.nodes.get_mut(parent(path)) {
            parent.children -= 1;
            parent.pzxid = zxid;
        }
    }

    fn set_data(
        &mut self,
        path: &str,
        data: &[u8],
        version: i32,
        zxid: Option<i64>,
    ) -> ApplyResult<()> {
        self.check_version(path, version)?;
        let node = self.nodes.get_mut(path).ok_or(ErrorCode::NoNode)?;
        data.clone_into(&mut node.data);
        node.version += 1;
        node.mzxid = zxid;
        Ok(())
    }

    fn set_acl(&mut self, path: &str, acl: usize, version: i32) -> ApplyResult<()> {
        let node = self.nodes.get_mut(path).ok_or(ErrorCode::NoNode)?;
        if version != -1 && version != node.aversion {
            return Err(ErrorCode::BadVersion);
        }
        node.acl = acl;
        node.aversion += 1;
        Ok(())
    }

    fn check_version(&self, path: &str, version: i32) -> ApplyResult<()> {
        let node = self.nodes.get(path).ok_or(ErrorCode::NoNode)?;
        if version != -1 && version != node.version {
            return Err(ErrorCode::BadVersion);
        }
        Ok(())
    }

    fn end_session(&mut self, session: i64, zxid: Option<i64>) {
        let owned = self.nodes.iter().filter(|(_, node)| node.owner == session);
        let paths: Vec<String> = owned.map(|(path, _)| path.clone()).collect();
        paths.iter().for_each(|path| self.remove(path, zxid));
    }

    /// Describes the first difference between a server's tree and the model. If the model does not
    /// know a zxid, the corresponding zxid in the tree is required to be above `floor`.
    #[must_use]
    pub(super) fn first_difference(&self, tree: &Tree, floor: i64) -> Option<String> {
        let below = format!("{}/", self.base);
        let is_mine = |path: &&String| **path == self.base || path.starts_with(&below);
        if let Some(path) = tree.keys().filter(is_mine).find(|path| !self.nodes.contains_key(*path))
        {
            return Some(format!("{path} should not be there"));
        }
        self.nodes.iter().find_map(|(path, known)| match tree.get(path) {
            None => Some(format!("{path} is missing: {known:?}")),
            Some(node) if known.matches(node, floor) => None,
            Some(node) => Some(format!("{path} is {node:?}, not {known:?}")),
        })
    }

    /// Fills in unknown zxids from a tree that matches the model.
    pub(super) fn fill_unknown_zxids(&mut self, tree: &Tree) {
        for (path, known) in &mut self.nodes {
            let stat = tree[path].stat;
            known.czxid = Some(stat.czxid);
            known.mzxid = Some(stat.mzxid);
            known.pzxid = Some(stat.pzxid);
        }
    }
}

impl ExpectedNode {
    fn new(data: Vec<u8>, acl: usize, owner: i64, zxid: Option<i64>) -> ExpectedNode {
        let (version, aversion, created, children) = (0, 0, 0, 0);
        let (czxid, mzxid, pzxid) = (zxid, zxid, zxid);
        ExpectedNode { data, acl, owner, version, aversion, created, children, czxid, mzxid, pzxid }
    }

    fn matches(&self, node: &Znode, floor: i64) -> bool {
        let stat = &node.stat;
        let zxid = |known: Option<i64>, found: i64| match known {
            Some(zxid) => zxid == found,
            None => found > floor,
        };
        let mut acl = Vec::new();
        Writer::new(&mut acl).vector(&permissive_acl(self.acl));
        node.data.as_deref() == Some(&self.data[..])
            && node.acl == acl
            && stat.ephemeral_owner == self.owner
            && stat.version == self.version
            && stat.aversion == self.aversion
            && stat.cversion == 2 * self.created - self.children
            && stat.num_children == self.children
            && usize::try_from(stat.data_length).ok() == Some(self.data.len())
            && zxid(self.czxid, stat.czxid)
            && zxid(self.mzxid, stat.mzxid)
            && zxid(self.pzxid, stat.pzxid)
    }
}

fn to_outcome(result: ApplyResult<()>) -> ExpectedOutcome {
    match result {
        Ok(()) => ExpectedOutcome::Done,
        Err(error) => ExpectedOutcome::Failed(error.number()),
    }
}

/// Whether a create makes an ephemeral node, and whether it makes a sequential one.
fn decode_create_flags(op: OpCode, flags: i32) -> (bool, bool) {
    let plain = matches!(op, OpCode::Create | OpCode::Create2);
    (plain && matches!(flags, 1 | 3), matches!(flags, 2 | 3 | 6))
}

fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(parent, _)| parent)
}

#[cfg(test)]
mod tests {
    use super::{ExpectedOutcome, SubtreeModel, WriteOp};
    use wire::OpCode;

    fn create(path: &str, flags: i32) -> WriteOp {
        WriteOp::Create { op: OpCode::Create, path: path.into(), data: Vec::new(), flags, acl: 0 }
    }

    #[test]
    fn a_failed_multi_leaves_nothing_and_uses_up_no_number() {
        let mut model = SubtreeModel::new("/w", 1);
        let check = WriteOp::Check { path: "/w".into(), version: 7 };
        let multi = WriteOp::Multi(vec![create("/w/s-", 2), check, create("/w/a", 0)]);
        assert_eq!(model.apply(&multi, 5, Some(2)), ExpectedOutcome::Multi(vec![0, -103, -2]));
        let first = ExpectedOutcome::Created("/w/s-0000000000".into());
        assert_eq!(model.apply(&create("/w/s-", 2), 5, Some(3)), first);
    }

    #[test]
    fn closing_a_session_deletes_only_its_own_nodes() {
        let mut model = SubtreeModel::new("/w", 1);
        model.apply(&create("/w/mine", 1), 5, Some(2));
        model.apply(&create("/w/other", 1), 6, Some(3));
        model.apply(&WriteOp::Close, 5, Some(4));
        assert_eq!(model.paths(), ["/w", "/w/other"]);
    }
}
