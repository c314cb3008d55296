//! A backup on its way to becoming the first state of a new ensemble.

use crate::backup::snapshot::{TreeSnapshot, node_count};
use base::WallTime;
use jiff::Timestamp;
use node::migration::transactions::transaction_roots;
use node::migration::{RestoreEpochError, RestoreEpochRule, RestoreOrigin};
use std::time::Duration;
use tree::Tree;

/// A verified backup.
#[allow(missing_debug_implementations)]
pub struct InitialState {
    pub(super) snapshot: TreeSnapshot,
    pub(super) keeps_transactions: bool,
}

impl InitialState {
    /// The rule for a member whose old data has reached the epoch `old_data`.
    #[must_use]
    pub fn epoch_rule(&self, old_data: u32) -> RestoreEpochRule {
        let TreeSnapshot { tree, zxid, .. } = &self.snapshot;
        // A member sets this znode when it starts, which dates a backup that has no recent write.
        let started = tree.find("/zookeeper/config").map_or(0, |node| tree.stat(node).mtime);
        let written = WallTime(self.snapshot.latest_mtime().max(started));
        RestoreEpochRule::new(*zxid, written, old_data)
    }

    /// A text that is equal on members that restore the same state.
    #[must_use]
    pub fn fingerprint(&self) -> String {
        let TreeSnapshot { tree, zxid, .. } = &self.snapshot;
        let mut text =
            format!("{zxid} {} {} {}", tree.digest(), tree.node_count(), self.keeps_transactions);
        // A member that still runs 1.2 would drop the keys, so it must not accept this token.
        if !self.keeps_transactions && !transaction_roots(tree).is_empty() {
            text += " with idempotency keys";
        }
        text
    }

    /// Resets the distributed transactions. Returns what to tell the operator after the restore.
    pub fn prepare(&mut self, origin: &RestoreOrigin) -> String {
        let TreeSnapshot { tree, zxid, .. } = &mut self.snapshot;
        let roots =
            if self.keeps_transactions { Vec::new() } else { origin.reset_transactions(tree) };
        let nodes = node_count(tree) - tree.ephemerals_count();
        let mut text = format!(
            "Restored {nodes} nodes, the state after {zxid}, without sessions. Zxids continue at {}.",
            origin.first_zxid()
        );
        for (root, sagas) in roots {
            text += &format!(
                "\n{}: the outcomes of transactions are not restored, because later ones are lost. \
                 Resolve the prepared branches that `quorate tx list` shows. Idempotency keys from \
                 after the backup are lost, so a retry of such a request runs again.",
                root.escape_debug()
            );
            if sagas > 0 {
                text += &format!("\n{}", describe_suspended(&root, sagas));
            }
        }
        text
    }

    /// The tree to restore.
    #[must_use]
    pub fn into_tree(self) -> Tree {
        self.snapshot.tree
    }
}

/// Chooses the epoch by this machine's clock, and waits until it may be used.
///
/// # Errors
/// As for [`RestoreEpochRule::choose`].
pub fn wait_for_epoch(
    rule: RestoreEpochRule,
    requested: Option<u32>,
) -> Result<u32, RestoreEpochError> {
    let now = WallTime(Timestamp::now().as_millisecond());
    let (epoch, ready) = rule.choose(requested, now)?;
    if epoch >= RestoreEpochRule::LARGE_EPOCH_MIN {
        eprintln!(
            "quorate: with epoch {epoch}, zxids exceed 2^53. Programs that read zxids or Consul's \
             indexes as floating-point numbers, as JavaScript does, will confuse them"
        );
    }
    std::thread::sleep(Duration::from_millis(ready.0.abs_diff(now.0)));
    Ok(epoch)
}

/// What the operator must know of the unfinished sagas in a backup.
pub(super) fn describe_suspended(root: &str, count: usize) -> String {
    format!(
        "{}: {count} unfinished sagas are suspended, because they may have gone on after the \
         backup. See `quorate tx list`, and resume, compensate or discard them. Sagas that began \
         after the backup are lost: check your services for their work.",
        root.escape_debug()
    )
}
