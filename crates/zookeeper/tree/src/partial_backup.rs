//! The marker that identifies a partial backup: one that contains only part of a tree.
//!
//! A restore that mistook such a backup for a whole tree would delete all other nodes. Snapshots
//! use ZooKeeper's format, so the marker is stored as an ACL with a reserved id. No node refers to
//! this ACL. A server can start from such a backup as from any other snapshot. The snapshots that
//! the server then writes do not have the marker.

use std::fmt;
use wire::{Acl, AuthId};

/// Which part of the ensemble's tree a backup holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartialBackupMarker {
    /// The chroot of the client that made the backup; empty if the client had none. Paths in the
    /// file omit this prefix.
    pub chroot: String,
    /// The path of the subtree's top node, as it appears in the file.
    pub top: String,
}

impl PartialBackupMarker {
    /// The id of the marker in a snapshot's ACL table.
    pub const ACL_ID: i64 = -3;

    /// The marker as an entry of the ACL table.
    #[must_use]
    pub fn to_acl(&self) -> Vec<Acl> {
        let entry = |scheme, path: &String| Acl { perms: 0, id: AuthId::new(scheme, path.clone()) };
        vec![entry(CHROOT_SCHEME, &self.chroot), entry(PATH_SCHEME, &self.top)]
    }

    /// The marker in an entry of the ACL table.
    #[must_use]
    pub fn from_acl(list: &[Acl]) -> PartialBackupMarker {
        let path = |scheme: &str| {
            let entry = list.iter().find(|entry| entry.id.scheme == scheme);
            entry.map_or_default(|entry| entry.id.id.clone())
        };
        PartialBackupMarker { chroot: path(CHROOT_SCHEME), top: path(PATH_SCHEME) }
    }
}

/// The path of the top node in the ensemble.
impl fmt::Display for PartialBackupMarker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.chroot, self.top.trim_end_matches('/'))
    }
}

impl crate::Tree {
    /// The marker of the file from which this tree was loaded, if that was a partial backup.
    #[must_use]
    pub fn partial(&self) -> Option<&PartialBackupMarker> {
        self.partial.as_deref()
    }
}

const CHROOT_SCHEME: &str = "quorate-backup-chroot";
const PATH_SCHEME: &str = "quorate-backup-path";
