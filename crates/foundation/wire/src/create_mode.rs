//! The kinds of znode that a create request can specify.

/// The decoded `flags` of a create request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CreateMode {
    /// The znode is deleted when its session ends.
    pub ephemeral: bool,
    /// A sequence number is appended to the name.
    pub sequential: bool,
    /// The znode is deleted after its last child is deleted.
    pub container: bool,
    /// The znode is deleted once it has no children and has not been modified within its TTL.
    pub ttl: bool,
}

impl CreateMode {
    /// The mode with that number (0 to 6).
    #[must_use]
    pub const fn from_flags(flags: i32) -> Option<CreateMode> {
        Some(match flags {
            0 => CreateMode { ephemeral: false, sequential: false, container: false, ttl: false },
            1 => CreateMode { ephemeral: true, sequential: false, container: false, ttl: false },
            2 => CreateMode { ephemeral: false, sequential: true, container: false, ttl: false },
            3 => CreateMode { ephemeral: true, sequential: true, container: false, ttl: false },
            4 => CreateMode { ephemeral: false, sequential: false, container: true, ttl: false },
            5 => CreateMode { ephemeral: false, sequential: false, container: false, ttl: true },
            6 => CreateMode { ephemeral: false, sequential: true, container: false, ttl: true },
            _ => return None,
        })
    }
}
