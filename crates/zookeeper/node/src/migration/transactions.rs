//! What a restore and a recovery do to the znodes of distributed transactions.
//!
//! Both may lose writes, so afterwards a missing commit record proves no abort, and a saga may have
//! gone further than its record. The layout is that of the crates `quorate-tx` and `tx-server`.

use super::RestoreOrigin;
use base::{WallTime, Zxid};
use jute::{Encode, Reader, put_int};
use tree::{SuspendedSagas, Tree};
use wire::{Acl, CreateKind, CreateTxn, EncodedAclList, Txn, TxnHeader, TxnRecord};

impl RestoreOrigin {
    /// Drops the outcomes of distributed transactions, and gives each of their roots a new domain.
    /// Coordinators then leave the old branches to an operator, and do not roll them back for lack
    /// of a commit record. Idempotency keys stay, and unfinished sagas are suspended. Returns each
    /// root with the number of those sagas.
    pub fn reset_transactions(&self, tree: &mut Tree) -> Vec<(String, usize)> {
        let mut editor = TreeEditor { tree, zxid: self.first_zxid(), time: self.time };
        let mut roots = Vec::new();
        for root in editor.tree.transaction_roots() {
            // Each root gets another domain, and each member gives it the same one.
            let mut seed = self.identity;
            for byte in editor.data(&root) {
                seed = seed.rotate_left(8) ^ u64::from(byte);
            }
            let sagas = editor.suspend_sagas(&root);
            let keys = editor.tree.idempotency_keys(&root);
            for path in descendants(editor.tree, &root).into_iter().rev() {
                let below_root = &path[root.len()..];
                if !sagas.sources.contains_key(below_root) && !keys.contains(below_root) {
                    editor.delete(&path);
                }
            }
            editor.set(&root, &tree::transaction_domain(seed));
            roots.push((root, sagas.count));
        }
        roots
    }
}

/// Suspends the unfinished sagas, and lists the epochs of coordinators whose records may be lost.
/// Sweeps leave their unrecorded branches to an operator. Keys, outcomes and calls all stay.
pub(super) fn mark_lost_writes(tree: &mut Tree, zxid: Zxid, time: WallTime) {
    let mut editor = TreeEditor { tree, zxid, time };
    for root in editor.tree.transaction_roots() {
        editor.suspend_sagas(&root);
        editor.list_lost_epochs(&root);
    }
}

/// Changes the tree of a stopped member, with transactions that all have one zxid.
struct TreeEditor<'a> {
    tree: &'a mut Tree,
    zxid: Zxid,
    time: WallTime,
}

impl TreeEditor<'_> {
    fn suspend_sagas(&mut self, root: &str) -> SuspendedSagas {
        let sagas = self.tree.suspended_sagas(root);
        for (path, source) in &sagas.sources {
            let (path, source) = (format!("{root}{path}"), format!("{root}{source}"));
            if self.tree.find(&path).is_none() {
                self.create(&path, &self.data(&source), &source, NEXT_CVERSION);
            }
        }
        for source in sagas.sources.values().filter(|source| source.contains("/open/")) {
            self.delete(&format!("{root}{source}"));
        }
        sagas
    }

    fn list_lost_epochs(&mut self, root: &str) {
        let (live, lost) = (format!("{root}/live"), format!("{root}/lost"));
        let stat = self.tree.stat(self.tree.find(&live).expect("every root has it"));
        // `cversion` counts both creations and deletions, and an epoch is a number of creations.
        let next_epoch = i32::midpoint(stat.cversion, stat.num_children);
        let first_safe = next_epoch.saturating_add(COORDINATOR_EPOCHS_SKIPPED);
        let placeholder = format!("{live}/skipped");
        self.create(&placeholder, b"", &live, first_safe);
        self.delete(&placeholder);

        // A sweep deletes the directory of an epoch only after it has seen the end of its session.
        let log = self.tree.find(&format!("{root}/log")).expect("every root has it");
        let mut text = self.data(&lost);
        for epoch in self.tree.children(log).filter_map(|name| name.parse::<i32>().ok()) {
            text.extend(format!(" {epoch}..{}", epoch.saturating_add(1)).bytes());
        }
        text.extend(format!(" {next_epoch}..{first_safe}").bytes());
        if self.tree.find(&lost).is_some() {
            self.set(&lost, &text);
        } else {
            self.create(&lost, &text, root, NEXT_CVERSION);
        }
    }

    fn data(&self, path: &str) -> Vec<u8> {
        self.tree.find(path).and_then(|node| self.tree.data(node)).unwrap_or_default().to_vec()
    }

    /// The new znode gets the ACL of `model`.
    fn create(&mut self, path: &str, data: &[u8], model: &str, parent_cversion: i32) {
        let entries = self.tree.find(model).and_then(|node| self.tree.acl(node));
        let entries = entries.map_or_else(Acl::open, <[Acl]>::to_vec);
        let mut acl_bytes = Vec::new();
        put_int(&mut acl_bytes, i32::try_from(entries.len()).expect("an ACL fits into a request"));
        entries.iter().for_each(|entry| entry.encode(&mut acl_bytes));
        let acl = EncodedAclList::decode(&mut Reader::new(&acl_bytes));
        self.apply(Txn::Create(CreateTxn {
            kind: CreateKind::Create,
            path: path.into(),
            data: Some(data),
            acl: acl.ok().flatten().expect("it was just encoded"),
            ephemeral: false,
            parent_cversion,
        }));
    }

    fn set(&mut self, path: &str, data: &[u8]) {
        let node = self.tree.find(path).expect("the caller has found it");
        let version = self.tree.stat(node).version.wrapping_add(1);
        self.apply(Txn::SetData { path: path.into(), data: Some(data), version, reconfig: false });
    }

    fn delete(&mut self, path: &str) {
        self.apply(Txn::Delete { path: path.into(), by_reaper: false });
    }

    fn apply(&mut self, txn: Txn<'_>) {
        let (zxid, time, op) = (self.zxid.0, self.time.0, txn.op().number());
        let header = TxnHeader { client_id: 0, cxid: 0, zxid, time, op };
        self.tree.replay(&TxnRecord { header, txn, digest: None });
    }
}

/// The paths below `top`, parents first.
fn descendants(tree: &Tree, top: &str) -> Vec<String> {
    let (mut paths, mut next) = (vec![top.to_owned()], 0);
    while let Some(parent) = paths.get(next).cloned() {
        let children = tree.find(&parent).into_iter().flat_map(|node| tree.children(node));
        paths.extend(children.map(|name| format!("{parent}/{name}")));
        next += 1;
    }
    paths.split_off(1)
}

/// As a `parent_cversion`, this counts one more child.
const NEXT_CVERSION: i32 = -1;
/// More coordinators than can have registered in the lost writes. No new one gets their epochs.
const COORDINATOR_EPOCHS_SKIPPED: i32 = 1_000_000;
