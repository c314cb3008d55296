//! Applies reads to the model: their replies, and the watches that they set.

use crate::checker::errors::*;
use crate::checker::model::Model;
use crate::checker::record::{AclEntry, MultiOpResult, Op, ReplyBody, SetWatchesLists, perms};
use crate::checker::watches::ConnectionWatches;
use crate::checker::writes::RequestOutcome;

/// The reading client, with all its authenticated identities (scheme and id).
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReaderIdentity<'a> {
    pub(crate) session: i64,
    pub(crate) ids: &'a [(String, String)],
}

impl Model {
    pub(crate) fn read(
        &self,
        op: &Op,
        who: ReaderIdentity<'_>,
        watches: &mut ConnectionWatches,
    ) -> RequestOutcome {
        match op {
            Op::Exists { path, watch } => {
                let znode = self.node(path);
                if znode.is_some_and(|znode| !znode.permits(who.ids, perms::READ)) {
                    return Err(NO_AUTH);
                }
                if *watch {
                    watches.add_data_watch(path);
                }
                Ok(ReplyBody::Stat(znode.ok_or(NO_NODE)?.stat()))
            }
            Op::GetData { path, watch } => {
                let body = self.data_of(path, who)?;
                if *watch {
                    watches.add_data_watch(path);
                }
                Ok(body)
            }
            Op::GetChildren { path, watch, with_stat } => {
                let body = self.children_of(path, *with_stat, who)?;
                if *watch {
                    watches.add_child_watch(path);
                }
                Ok(body)
            }
            Op::GetAcl { path } => self.acl_of(path, who),
            Op::CountDescendants { path } => {
                self.readable_node(path, who)?;
                let prefix = if path == "/" { "/".into() } else { format!("{path}/") };
                let below = self.nodes.keys().filter(|p| p.starts_with(&prefix) && *p != "/");
                Ok(ReplyBody::Count(below.count() as i32))
            }
            Op::GetEphemerals { prefix } => {
                let mut own = self.ephemerals(who.session);
                own.retain(|path| path.starts_with(prefix));
                Ok(ReplyBody::Names(own))
            }
            Op::MultiRead(reads) => {
                let part = |read: &Op| {
                    if let Op::GetChildren { path, .. } = read {
                        self.children_of(path, false, who)
                    } else if let Op::GetData { path, .. } = read {
                        self.data_of(path, who)
                    } else {
                        Err(UNIMPLEMENTED)
                    }
                };
                let result =
                    |read| part(read).map_or_else(MultiOpResult::Failed, MultiOpResult::Done);
                Ok(ReplyBody::Parts(reads.iter().map(result).collect()))
            }
            Op::Sync { path } => Ok(ReplyBody::Path(path.clone())),
            Op::Ping | Op::SetWatches(_) => Ok(ReplyBody::Empty),
            Op::AddWatch { path, recursive } => {
                watches.add_persistent_watch(path, *recursive);
                Ok(ReplyBody::Count(0))
            }
            Op::CheckWatches { path, of } => watch_lookup_outcome(watches.has(path, *of)),
            Op::RemoveWatches { path, of } => watch_lookup_outcome(watches.remove(path, *of)),
            Op::Create { .. }
            | Op::Delete { .. }
            | Op::SetData { .. }
            | Op::SetAcl { .. }
            | Op::Check { .. }
            | Op::Multi(_)
            | Op::Reconfig(_)
            | Op::Close => Err(UNIMPLEMENTED),
        }
    }

    /// Applies a setWatches request. If the client has missed a change, the watch fires instead of
    /// being set again. Returns the kind and path of each event that the client gets, in order.
    pub(crate) fn set_watches(
        &self,
        lists: &SetWatchesLists,
        who: ReaderIdentity<'_>,
        watches: &mut ConnectionWatches,
    ) -> Vec<(i32, String)> {
        let mut events = Vec::new();
        for path in &lists.data {
            match self.node(path) {
                None => events.push((2, path.clone())),
                Some(znode) if znode.mzxid > lists.relative => events.push((3, path.clone())),
                Some(_) => watches.add_data_watch(path),
            }
        }
        for path in &lists.exist {
            match self.node(path) {
                Some(_) => events.push((1, path.clone())),
                None => watches.add_data_watch(path),
            }
        }
        for path in &lists.child {
            match self.node(path) {
                None => events.push((2, path.clone())),
                Some(znode) if znode.pzxid > lists.relative => events.push((4, path.clone())),
                Some(_) => watches.add_child_watch(path),
            }
        }
        lists.persistent.iter().for_each(|path| watches.add_persistent_watch(path, false));
        lists.recursive.iter().for_each(|path| watches.add_persistent_watch(path, true));
        events.retain(|(_, path)| !matches!(self.readable_node(path, who), Err(NO_AUTH)));
        events
    }

    fn readable_node(
        &self,
        path: &str,
        who: ReaderIdentity<'_>,
    ) -> Result<&crate::checker::ModelZnode, i32> {
        let znode = self.node(path).ok_or(NO_NODE)?;
        if znode.permits(who.ids, perms::READ) { Ok(znode) } else { Err(NO_AUTH) }
    }

    fn data_of(&self, path: &str, who: ReaderIdentity<'_>) -> RequestOutcome {
        let znode = self.readable_node(path, who)?;
        Ok(ReplyBody::Data(znode.data.clone(), znode.stat()))
    }

    fn children_of(&self, path: &str, with_stat: bool, who: ReaderIdentity<'_>) -> RequestOutcome {
        let znode = self.readable_node(path, who)?;
        let names = znode.children.iter().cloned().collect();
        Ok(if with_stat {
            ReplyBody::NamesStat(names, znode.stat())
        } else {
            ReplyBody::Names(names)
        })
    }

    /// The ACL of a znode. Clients without admin permission see `x` in place of the password
    /// hashes.
    fn acl_of(&self, path: &str, who: ReaderIdentity<'_>) -> RequestOutcome {
        let znode = self.node(path).ok_or(NO_NODE)?;
        if !znode.permits(who.ids, perms::READ | perms::ADMIN) {
            return Err(NO_AUTH);
        }
        let sees_all = znode.permits(who.ids, perms::ADMIN);
        let shown = |acl: &AclEntry| match acl.id.split_once(':') {
            Some((user, _)) if acl.scheme == "digest" && !sees_all => {
                AclEntry { id: format!("{user}:x"), ..acl.clone() }
            }
            _ => acl.clone(),
        };
        Ok(ReplyBody::Acl(znode.acl.iter().map(shown).collect(), znode.stat()))
    }
}

fn watch_lookup_outcome(is_there: bool) -> RequestOutcome {
    if is_there { Ok(ReplyBody::Empty) } else { Err(NO_WATCHER) }
}
