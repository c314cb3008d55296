//! Shows a sandbox's znodes, with the clients that own and watch them.

use super::Sandbox;
use std::collections::BTreeSet;
use wire::{Acl, Stat, ZnodeLifetime};

/// A znode.
#[derive(Clone, Debug)]
pub struct ZnodeView {
    /// Its path.
    pub path: String,
    /// What deletes it.
    pub lifetime: ZnodeLifetime,
    /// The client whose session owns it.
    pub owner: Option<usize>,
    /// Its data, as text.
    pub data: String,
    /// Its metadata.
    pub stat: Stat,
    /// Its ACL.
    pub acl: Vec<Acl>,
    /// The clients that watch it, at any server.
    pub watchers: Vec<usize>,
}

/// The last applied zxid, and each watch as its path and client.
pub(super) type ZnodesVersion = (i64, BTreeSet<(String, usize)>);

impl Sandbox {
    /// The first `count` znodes of the serving server that has applied the most, each after its
    /// parent and without `/zookeeper`. `None` if nothing has changed since the last call, or if no
    /// server serves.
    pub fn changed_znodes(&mut self, count: usize) -> Option<Vec<ZnodeView>> {
        let sessions = self.world.apps.iter().map(|app| app.session_id());
        self.session_clients.extend(sessions.zip(0..).filter(|(session, _)| *session != 0));
        let serving = self.world.machines.iter().filter(|machine| machine.serves());
        let state = serving.filter_map(|it| it.host.as_ref()).max_by_key(|it| it.last_zxid())?;
        // A server that lags must not take the picture back in time.
        let shown = self.znodes_version.as_ref().map_or(0, |(zxid, _)| *zxid);
        let version = (state.last_zxid(), self.watches());
        if version.0 < shown || self.znodes_version.as_ref() == Some(&version) {
            return None;
        }
        let (_, watches) = self.znodes_version.insert(version);
        let tree = &state.shared.0.borrow().tree;
        let (mut znodes, mut pending) = (Vec::new(), Vec::from_iter(tree.find("/")));
        while let Some(node) = pending.pop().filter(|_| znodes.len() < count) {
            let (path, stat) = (tree.path(node), tree.stat(node));
            let path = if path.is_empty() { "/".to_owned() } else { path };
            let mut names: Vec<_> =
                tree.children(node).filter(|name| (&*path, *name) != ("/", "zookeeper")).collect();
            // The names in a lock's queue have random prefixes, so sort by the time of creation.
            let child = |name: &str| tree.child(node, name);
            names.sort_by_key(|name| child(name).map(|it| std::cmp::Reverse(tree.stat(it).czxid)));
            pending.extend(names.into_iter().filter_map(child));
            znodes.push(ZnodeView {
                lifetime: tree.owner(node),
                owner: self.session_clients.get(&stat.ephemeral_owner).copied(),
                data: String::from_utf8_lossy(tree.data(node).unwrap_or_default()).into_owned(),
                acl: tree
                    .acl(node)
                    .filter(|acl| !acl.is_empty())
                    .map_or_else(Acl::open, <[_]>::to_vec),
                watchers: watches.iter().filter(|it| it.0 == path).map(|it| it.1).collect(),
                stat,
                path,
            });
        }
        Some(znodes)
    }

    fn watches(&self) -> BTreeSet<(String, usize)> {
        let mut watches = BTreeSet::new();
        for state in self.world.machines.iter().filter_map(|machine| machine.host.as_ref()) {
            let shared = state.shared.0.borrow();
            for (id, connection) in &shared.table.connections {
                let client = self.session_clients.get(&connection.session().0);
                let paths = shared.watches.data_watch_paths(*id, None);
                watches.extend(paths.filter_map(|path| Some((path.to_string(), *client?))));
            }
        }
        watches
    }
}
