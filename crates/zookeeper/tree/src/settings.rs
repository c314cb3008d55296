//! Settings that are part of the replicated state, for ensembles in which every member executes
//! requests.
//!
//! The tree stores the settings as opaque lines of text. Snapshots use ZooKeeper's format, so a
//! snapshot stores the lines as an ACL with a reserved id. No node refers to this ACL, and clients
//! cannot see it. A snapshot reader that does not know the id drops the ACL like any other unused
//! one.

use crate::auto_delete::AutoDeleteIndexes;
use crate::nodes::ROOT;
use crate::tree::{NodeHandle, Tree};
use std::sync::Arc;
use wire::{Acl, AuthId, EphemeralOwnerCodec, ZnodeLifetime};

/// The id of the ACL that holds the settings. Real ACLs have positive ids, and the open one has -1.
pub(crate) const SETTINGS_ACL_ID: i64 = -2;
const SETTING_SCHEME: &str = "quorate-setting";

impl Tree {
    /// The lines passed to [`Tree::set_settings`]; empty if there are none. Snapshots preserve
    /// these lines.
    #[must_use]
    pub fn settings(&self) -> &[String] {
        &self.settings
    }

    /// Replaces the settings. Walks that have already begun keep the old settings.
    pub fn set_settings(&mut self, lines: Vec<String>) {
        self.settings = lines;
    }

    /// Changes how the `ephemeralOwner` field is interpreted. If the rules differ from the current
    /// ones, this visits every node.
    pub fn set_owner_rules(&mut self, rules: EphemeralOwnerCodec) {
        if std::mem::replace(&mut self.config.owners, rules) == rules {
            return;
        }
        let mut indexes = AutoDeleteIndexes::default();
        for node in self.nodes.subtree(ROOT) {
            let kind = self.owner_kind(node);
            if kind != ZnodeLifetime::Persistent {
                indexes.insert(kind, node, self.path(NodeHandle(node)).len());
            }
        }
        self.owned = indexes;
    }

    /// The settings as an entry of a snapshot's table of ACLs.
    pub(crate) fn settings_as_acl(&self) -> Option<(i64, Arc<[Acl]>)> {
        let entry = |line: &String| Acl { perms: 0, id: AuthId::new(SETTING_SCHEME, line.clone()) };
        let list = self.settings.iter().map(entry);
        (!self.settings.is_empty()).then(|| (SETTINGS_ACL_ID, list.collect()))
    }
}
