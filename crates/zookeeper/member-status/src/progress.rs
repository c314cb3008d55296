//! How current a member's copy of the data is, for a program that embeds the member.

use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A member's position in the log, and its contact with a leader. The positions are zxids.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct MemberProgress {
    /// The leader under which the member serves, which may be the member itself. `None` while it
    /// has no quorum, or catches up.
    pub leader: Option<i64>,
    /// Whether the member serves as the leader.
    pub is_leader: bool,
    /// Whether the member knows no leader, not even one from which it catches up.
    pub is_looking: bool,
    /// The last epoch in which the member has served since its start.
    pub epoch: Option<i64>,
    /// The time since the member last served and was in contact with a leader. It is zero on the
    /// leader, and `None` if the member has not served since its start.
    pub last_contact: Option<Duration>,
    /// The end of its log. With ZAB or Totem, this is only the committed position.
    pub logged: i64,
    /// The last position that it knows to be committed.
    pub committed: i64,
    /// The last position that its tree has.
    pub applied: i64,
}
