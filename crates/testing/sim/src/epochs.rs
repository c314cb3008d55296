//! The epochs that a member must still have after a crash, by what its disk had acknowledged.

use base::NodeId;

/// What the world knows of the epochs on a member's disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Epochs {
    /// The epochs that are durable: the one that the member has promised to follow, and the one
    /// whose initial history it has.
    pub held: (i64, i64),
    /// The epoch that the member wrote last, and the last entry that had to be durable before it.
    pub written: (i64, i64),
    /// The epoch that was in the file when the member's process ended. The next start may correct
    /// it by the log.
    pub stated: i64,
}

impl Epochs {
    /// Checks what a start finds: the promised epoch, the begun one, and the last entry of the log.
    /// No durable epoch may be lost, and an epoch may be there only with the history that had to be
    /// durable before it.
    ///
    /// If the epoch was not written yet, a start takes it from the log. Then the log may end
    /// anywhere, since a member logs entries of an epoch only after the whole initial history.
    ///
    /// # Errors
    /// What is wrong, as a text for the violation.
    pub fn may_be(
        &self,
        node: NodeId,
        last: i64,
        (promised, begun): (i64, i64),
    ) -> Result<(), String> {
        let (node, (before, due)) = (node.0, self.held);
        if promised < before || begun < due {
            return Err(format!(
                "member {node} recovered epochs {promised} and {begun}, had {before} and {due}"
            ));
        }
        let (epoch, tip) = self.written;
        let is_written = self.stated == epoch || last >> 32 < epoch;
        if begun == epoch && is_written && last < tip {
            return Err(format!("member {node} has epoch {epoch}, but {last:#x} and not {tip:#x}"));
        }
        Ok(())
    }
}
