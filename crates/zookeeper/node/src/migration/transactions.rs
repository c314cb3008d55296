//! Finds the znodes of distributed transactions in a tree, and applies to them what a restore or a
//! recovery must do. [`tx_layout`] has their names and those rules.

use super::RestoreOrigin;
use base::{WallTime, Zxid};
use jute::{Encode, Reader, put_int};
use tree::{NodeHandle, Tree};
use tx_layout::{FENCE, KeptZnodes, LIVE, LOG, LOST, LostEpochs};
use wire::{Acl, CreateKind, CreateTxn, EncodedAclList, Txn, TxnHeader, TxnRecord};

/// The paths of all roots of transactions. The call visits every znode.
#[must_use]
pub fn transaction_roots(tree: &Tree) -> Vec<String> {
    let (mut walk, mut roots) = (tree.begin_stats_walk(), Vec::new());
    while tree.walk_next(&mut walk, usize::MAX, &mut |node| {
        if let Some((parent, FENCE)) = node.path.rsplit_once('/')
            && tree.find(parent).is_some_and(|node| is_root(tree, node))
        {
            roots.push(parent.to_owned());
        }
    }) {}
    roots
}

/// Whether the path is a root of transactions, or below one. Its znode need not exist.
#[must_use]
pub fn holds_transactions(tree: &Tree, path: &str) -> bool {
    let mut names = path.split('/').skip(1);
    std::iter::successors(tree.find("/"), |node| tree.child(*node, names.next()?))
        .any(|node| is_root(tree, node))
}

/// What a restore keeps of this root.
#[must_use]
pub fn kept_by_restore(tree: &Tree, root: &str) -> KeptZnodes {
    tx_layout::kept_by_restore(|path| children(tree, &format!("{root}/{path}")))
}

fn is_root(tree: &Tree, node: NodeHandle) -> bool {
    let has_child = |name: &str| tree.child(node, name).is_some();
    tx_layout::is_root(tree.data(node).unwrap_or_default(), has_child)
}

impl RestoreOrigin {
    /// Drops the outcomes of distributed transactions, and gives each of their roots a new domain.
    /// Coordinators then leave the old branches to an operator, and do not roll them back for lack
    /// of a commit record. Idempotency keys stay, and unfinished sagas are suspended. Returns each
    /// root with the number of those sagas.
    pub fn reset_transactions(&self, tree: &mut Tree) -> Vec<(String, usize)> {
        let mut editor = TreeEditor { tree, zxid: self.first_zxid(), time: self.time };
        let mut roots = Vec::new();
        for root in transaction_roots(editor.tree) {
            // Each root gets another domain, and each member gives it the same one.
            let mut seed = self.identity;
            for byte in editor.data(&root) {
                seed = seed.rotate_left(8) ^ u64::from(byte);
            }
            let kept = kept_by_restore(editor.tree, &root);
            editor.move_into_place(&root, &kept);
            for path in descendants(editor.tree, &root).into_iter().rev() {
                if !kept.contains_key(&path[root.len() + 1..]) {
                    editor.delete(&path);
                }
            }
            editor.set(&root, &tx_layout::domain_from_seed(seed));
            roots.push((root, kept.values().filter(|znode| znode.is_saga()).count()));
        }
        roots
    }
}

/// Suspends the unfinished sagas, and lists the epochs of coordinators whose records may be lost.
/// Sweeps leave their unrecorded branches to an operator. Keys, outcomes and calls all stay.
pub(super) fn mark_lost_writes(tree: &mut Tree, zxid: Zxid, time: WallTime) {
    let mut editor = TreeEditor { tree, zxid, time };
    for root in transaction_roots(editor.tree) {
        let sagas =
            tx_layout::suspended_sagas(|path| children(editor.tree, &format!("{root}/{path}")));
        editor.move_into_place(&root, &sagas);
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
    /// Creates the znodes that are missing, and deletes the open sagas that they replace.
    fn move_into_place(&mut self, root: &str, znodes: &KeptZnodes) {
        for (path, znode) in znodes {
            let (path, source) = (format!("{root}/{path}"), format!("{root}/{}", znode.source));
            if self.tree.find(&path).is_none() {
                self.create(&path, &self.data(&source), &source, NEXT_CVERSION);
            }
        }
        for znode in znodes.values() {
            if znode.open_path.as_ref() == Some(&znode.source) {
                self.delete(&format!("{root}/{}", znode.source));
            }
        }
    }

    fn list_lost_epochs(&mut self, root: &str) {
        let (live, lost) = (format!("{root}/{LIVE}"), format!("{root}/{LOST}"));
        let stat = self.tree.stat(self.tree.find(&live).expect("every root has it"));
        let next_epoch = tx_layout::next_epoch(stat.cversion, stat.num_children);
        let first_safe = tx_layout::first_epoch_after_recovery(next_epoch);
        // Only the creation of a child can raise the counter from which epochs come.
        let placeholder = format!("{live}/skipped");
        self.create(
            &placeholder,
            b"",
            &live,
            i32::try_from(first_safe).expect("it fits the counter"),
        );
        self.delete(&placeholder);

        let log = children(self.tree, &format!("{root}/{LOG}"));
        let added =
            LostEpochs::of_recovery(log.iter().filter_map(|name| name.parse().ok()), next_epoch);
        let mut text = self.data(&lost);
        text.extend(added.to_string().bytes());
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

/// None if the znode does not exist.
fn children(tree: &Tree, path: &str) -> Vec<String> {
    let names = tree.find(path).into_iter().flat_map(|node| tree.children(node));
    names.map(str::to_owned).collect()
}

/// The paths below `top`, parents first.
fn descendants(tree: &Tree, top: &str) -> Vec<String> {
    let (mut paths, mut next) = (vec![top.to_owned()], 0);
    while let Some(parent) = paths.get(next).cloned() {
        paths.extend(children(tree, &parent).iter().map(|name| format!("{parent}/{name}")));
        next += 1;
    }
    paths.split_off(1)
}

/// As a `parent_cversion`, this counts one more child.
const NEXT_CVERSION: i32 = -1;
