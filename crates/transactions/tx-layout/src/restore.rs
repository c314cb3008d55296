//! Which znodes of a root outlast lost writes, and at which paths.
//!
//! The functions read the root through `children`, which lists the names below a path, and none if
//! that znode does not exist.

use crate::{KEYS, SagaKind, SagaPlace};
use std::collections::BTreeMap;

/// Znodes by their new paths. Parents come first.
pub type KeptZnodes = BTreeMap<String, KeptZnode>;

/// A znode that the root has afterwards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeptZnode {
    /// The path of the znode whose data and ACL it gets.
    pub source: String,
    /// For a suspended saga, the path that it has while it is open. It must never be at both.
    pub open_path: Option<String>,
}

impl KeptZnode {
    fn copy_of(source: &str) -> KeptZnode {
        KeptZnode { source: source.to_owned(), open_path: None }
    }

    /// Whether it is a suspended saga, and not a key or a parent.
    #[must_use]
    pub fn is_saga(&self) -> bool {
        self.open_path.is_some()
    }
}

/// Everything that a restore keeps: the [`suspended_sagas`], and the idempotency keys, without
/// which a retry would do its work again.
pub fn kept_by_restore(children: impl Fn(&str) -> Vec<String>) -> KeptZnodes {
    let mut kept = suspended_sagas(&children);
    let of_sagas = SagaKind::ALL.map(SagaKind::ended_path);
    for store in of_sagas.iter().map(String::as_str).chain([KEYS]) {
        for bucket in children(store) {
            let bucket = format!("{store}/{bucket}");
            for key in children(&bucket) {
                keep_with_ancestors(&mut kept, &format!("{bucket}/{key}"));
            }
        }
    }
    kept
}

/// The sagas that are open or suspended already, all as suspended, with their parents.
pub fn suspended_sagas(children: impl Fn(&str) -> Vec<String>) -> KeptZnodes {
    let mut kept = KeptZnodes::new();
    for kind in SagaKind::ALL {
        let open = kind.place_path(SagaPlace::Open);
        let suspended = kind.place_path(SagaPlace::Suspended);
        let count_before = kept.len();
        for place in [&suspended, &open] {
            for name in children(place) {
                let source = format!("{place}/{name}");
                let saga = KeptZnode { source, open_path: Some(format!("{open}/{name}")) };
                kept.insert(format!("{suspended}/{name}"), saga);
            }
        }
        if kept.len() > count_before {
            keep_with_ancestors(&mut kept, kind.parent());
            kept.insert(suspended, KeptZnode::copy_of(kind.parent()));
        }
    }
    kept
}

fn keep_with_ancestors(kept: &mut KeptZnodes, mut path: &str) {
    while !path.is_empty() && !kept.contains_key(path) {
        kept.insert(path.to_owned(), KeptZnode::copy_of(path));
        path = path.rsplit_once('/').map_or("", |(parent, _)| parent);
    }
}

#[cfg(test)]
mod tests {
    use super::{KeptZnodes, kept_by_restore, suspended_sagas};

    const LEAVES: [&str; 9] = [
        "log/7/1",
        "calls/7-1-0",
        "keys/0a/k",
        "keys/0b",
        "sagas/open/a",
        "sagas/claims/a",
        "sagas/suspended/b",
        "messages/open",
        "dtm/ended/0c/d",
    ];

    fn children(parent: &str) -> Vec<String> {
        let prefix = format!("{parent}/");
        let below = LEAVES.iter().filter_map(|path| path.strip_prefix(&prefix));
        below.filter_map(|rest| rest.split('/').next()).map(str::to_owned).collect()
    }

    fn paths_and_sources(kept: &KeptZnodes) -> Vec<(&str, &str)> {
        kept.iter().map(|(path, znode)| (&**path, &*znode.source)).collect()
    }

    #[test]
    fn open_sagas_join_the_suspended_ones() {
        let kept = suspended_sagas(children);
        let expected = [
            ("sagas", "sagas"),
            ("sagas/suspended", "sagas"),
            ("sagas/suspended/a", "sagas/open/a"),
            ("sagas/suspended/b", "sagas/suspended/b"),
        ];
        assert_eq!(paths_and_sources(&kept), expected);
        let open_paths = Vec::from_iter(kept.values().filter_map(|it| it.open_path.as_deref()));
        assert_eq!(open_paths, ["sagas/open/a", "sagas/open/b"]);
    }

    #[test]
    fn a_restore_also_keeps_the_keys_and_nothing_else() {
        let (mut kept, sagas) = (kept_by_restore(children), suspended_sagas(children));
        for (path, znode) in sagas {
            assert_eq!(kept.remove(&path), Some(znode));
        }
        let keys =
            ["dtm", "dtm/ended", "dtm/ended/0c", "dtm/ended/0c/d", "keys", "keys/0a", "keys/0a/k"];
        assert_eq!(paths_and_sources(&kept), keys.map(|path| (path, path)));
    }
}
