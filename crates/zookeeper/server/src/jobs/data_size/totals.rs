//! Sums the sizes of znodes, ACLs and sessions in the same way as the tree does.

use base::SessionId;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::Path;
use storage::{Compression, Disk, Error, SnapshotItem, SnapshotReader};
use tree::{EphemeralUsage, NODE_MEMORY, SESSION_MEMORY, acl_memory, node_size};
use wire::{Acl, NodeRecord, OPEN_ACL_ID, StatPersisted};

/// The size of a tree.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DataSize {
    /// The number of znodes as `znode_count` reports it, which counts the root twice.
    pub znodes: usize,
    /// The number of sessions.
    pub sessions: usize,
    /// The memory of znodes, ACLs and sessions, as the metric `tree_bytes` reports it.
    pub tree_bytes: usize,
    /// The total length of all paths, in bytes.
    pub path_bytes: usize,
    /// The encoded size of the largest ACL, in bytes.
    pub largest_acl_bytes: usize,
    /// The largest sum of a znode's path and value, in bytes.
    pub largest_znode_bytes: usize,
    /// The schemes that the znodes' ACLs use.
    pub acl_schemes: BTreeSet<String>,
    /// The ephemeral znodes of each session that has any.
    pub ephemerals: BTreeMap<SessionId, EphemeralUsage>,
}

impl DataSize {
    /// The size of a tree of which only ZooKeeper's metrics are known. They do not cover ACLs.
    #[must_use]
    pub fn from_metrics(znodes: usize, approximate_data_size: usize, sessions: usize) -> DataSize {
        let tree_bytes = approximate_data_size
            .saturating_add(znodes.saturating_sub(1).saturating_mul(NODE_MEMORY))
            .saturating_add(sessions.saturating_mul(SESSION_MEMORY));
        DataSize { znodes, sessions, tree_bytes, ..DataSize::default() }
    }
}

/// What a znode contributes to the totals.
#[derive(Clone, Copy, Debug)]
pub(super) struct Znode {
    path_bytes: u32,
    /// The path's part of [`node_size`].
    path_size: u32,
    data_bytes: u32,
    pub(super) acl: AclIndex,
    /// The session of an ephemeral znode.
    pub(super) owner: Option<SessionId>,
}

impl Znode {
    pub(super) fn new(
        path: &str,
        data: Option<&[u8]>,
        acl: AclIndex,
        owner: Option<SessionId>,
    ) -> Znode {
        let path = if path.is_empty() { "/" } else { path };
        // The casts are exact, because the files store lengths in 32 bits.
        let (path_bytes, path_size) = (path.len() as u32, node_size(path, None) as u32);
        Znode { path_bytes, path_size, data_bytes: 0, acl, owner }.with_data(data)
    }

    pub(super) fn with_data(self, data: Option<&[u8]>) -> Znode {
        Znode { data_bytes: data.map_or(0, <[u8]>::len) as u32, ..self }
    }
}

/// Identifies a distinct ACL. `None` is the open ACL that a snapshot does not store.
pub(super) type AclIndex = Option<u32>;

/// The sums so far.
#[derive(Debug, Default)]
pub(super) struct Totals {
    pub(super) sessions: BTreeSet<SessionId>,
    /// The sums for persistent znodes.
    persistent: ZnodeSums,
    /// The sums for each session. They count only if the session is still open at the end.
    ephemeral: BTreeMap<SessionId, ZnodeSums>,
    acls: Vec<AclSize>,
    /// Positions in `acls`, by a hash of the ACL.
    acl_indexes: BTreeMap<u64, u32>,
    /// The positions in `acls` of the ACLs that use each scheme.
    acls_by_scheme: BTreeMap<String, Vec<u32>>,
}

#[derive(Debug, Default)]
struct ZnodeSums {
    count: usize,
    path_bytes: usize,
    size: usize,
    largest_bytes: usize,
    acls: BTreeSet<u32>,
}

#[derive(Clone, Copy, Debug)]
struct AclSize {
    entries: usize,
    encoded_bytes: usize,
}

impl Totals {
    /// Takes the sessions and ACLs of a snapshot, and passes each znode to `visit`, which decides
    /// whether to add it.
    pub(super) fn scan_snapshot(
        &mut self,
        disk: &impl Disk,
        file: &Path,
        compression: Compression,
        mut visit: impl FnMut(&mut Totals, &NodeRecord<'_>, AclIndex),
    ) -> Result<(), Error> {
        let mut reader = SnapshotReader::open(disk, file, compression)?;
        let mut acls = BTreeMap::new();
        self.sessions.clear();
        while let Some(item) = reader.next_item()? {
            match item {
                SnapshotItem::Session(session, _) => _ = self.sessions.insert(session),
                SnapshotItem::Acl(id, acl) => _ = acls.insert(id, self.acl_index(&acl.to_vec())),
                SnapshotItem::Node(node) => {
                    visit(self, &node, acls.get(&node.acl_id).copied().flatten());
                }
                SnapshotItem::End(_) => {}
            }
        }
        Ok(())
    }

    /// Like [`Totals::scan_snapshot`], for the tree of a new server.
    pub(super) fn scan_new_tree(
        &mut self,
        mut visit: impl FnMut(&mut Totals, &NodeRecord<'_>, AclIndex),
    ) {
        self.sessions.clear();
        for path in ["", "/zookeeper", tree::QUOTA_ROOT, tree::CONFIG_PATH] {
            let acl = (path == tree::CONFIG_PATH).then(|| self.acl_index(&Acl::read_only()));
            let (path, stat) = (path.into(), StatPersisted::default());
            visit(self, &NodeRecord { path, data: None, acl_id: OPEN_ACL_ID, stat }, acl.flatten());
        }
    }

    /// The tree stores each distinct ACL once.
    pub(super) fn acl_index(&mut self, acl: &[Acl]) -> AclIndex {
        let (mut hasher, mut encoded_bytes) = (DefaultHasher::new(), size_of::<i32>());
        for Acl { perms, id } in acl {
            (perms, &id.scheme, &id.id).hash(&mut hasher);
            encoded_bytes += Acl::entry_size(&id.scheme, &id.id);
        }
        let hash = hasher.finish();
        if let Some(index) = self.acl_indexes.get(&hash) {
            return Some(*index);
        }
        let index = self.acls.len() as u32;
        self.acls.push(AclSize { entries: acl.len(), encoded_bytes });
        self.acl_indexes.insert(hash, index);
        for scheme in BTreeSet::from_iter(acl.iter().map(|entry| &entry.id.scheme)) {
            self.acls_by_scheme.entry(scheme.to_string()).or_default().push(index);
        }
        Some(index)
    }

    pub(super) fn add(&mut self, znode: &Znode) {
        let sums = match znode.owner {
            Some(session) => self.ephemeral.entry(session).or_default(),
            None => &mut self.persistent,
        };
        sums.count += 1;
        sums.path_bytes += znode.path_bytes as usize;
        sums.size += znode.path_size as usize + znode.data_bytes as usize;
        let bytes = znode.path_bytes as usize + znode.data_bytes as usize;
        sums.largest_bytes = sums.largest_bytes.max(bytes);
        sums.acls.extend(znode.acl);
    }

    pub(super) fn close_session(&mut self, session: SessionId) {
        self.sessions.remove(&session);
        self.ephemeral.remove(&session);
    }

    /// A tree holds all ACLs of a snapshot until it is complete.
    pub(super) fn add_unused_acls(&mut self) {
        self.persistent.acls.extend(self.acl_indexes.values());
    }

    pub(super) fn finish(mut self) -> DataSize {
        self.ephemeral.retain(|session, _| self.sessions.contains(session));
        let (mut total, mut ephemerals) = (self.persistent, BTreeMap::new());
        for (session, sums) in self.ephemeral {
            ephemerals
                .insert(session, EphemeralUsage { count: sums.count, bytes: sums.path_bytes });
            total.count += sums.count;
            total.path_bytes += sums.path_bytes;
            total.size += sums.size;
            total.largest_bytes = total.largest_bytes.max(sums.largest_bytes);
            total.acls.extend(sums.acls);
        }
        let mut size = DataSize::from_metrics(total.count + 1, total.size, self.sessions.len());
        for acl in total.acls.iter().map(|index| self.acls[*index as usize]) {
            size.tree_bytes += acl_memory(acl.entries, acl.encoded_bytes);
            size.largest_acl_bytes = size.largest_acl_bytes.max(acl.encoded_bytes);
        }
        for (scheme, acls) in self.acls_by_scheme {
            if acls.iter().any(|index| total.acls.contains(index)) {
                size.acl_schemes.insert(scheme);
            }
        }
        size.largest_znode_bytes = total.largest_bytes;
        DataSize { path_bytes: total.path_bytes, ephemerals, ..size }
    }
}
