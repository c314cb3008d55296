//! The opcodes of requests and transactions.

use crate::numbered::numbered;

macro_rules! opcodes {
    ($($(#[$doc:meta])* $name:ident = $number:literal $text:literal,)*) => {
        numbered! {
            /// The operation of a request or transaction.
            #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
            pub enum OpCode { $($(#[$doc])* $name = $number,)* }
        }

        impl OpCode {
            /// The name in metrics and logs: lower case with underscores.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(OpCode::$name => $text,)* }
            }
        }
    };
}

opcodes! {
    /// A failed write, in the log only.
    Error = -1 "error",
    /// Opens a session. The server generates it from a connect request.
    CreateSession = -10 "create_session",
    /// Ends a session and deletes its ephemeral znodes.
    CloseSession = -11 "close_session",
    /// Creates a znode and returns its path.
    Create = 1 "create",
    /// Deletes a znode.
    Delete = 2 "delete",
    /// Checks whether a znode exists.
    Exists = 3 "exists",
    /// Reads a znode's data.
    GetData = 4 "get_data",
    /// Replaces a znode's data.
    SetData = 5 "set_data",
    /// Reads a znode's ACL.
    GetAcl = 6 "get_acl",
    /// Replaces a znode's ACL.
    SetAcl = 7 "set_acl",
    /// Lists a znode's children.
    GetChildren = 8 "get_children",
    /// Waits until the server has caught up with the leader's commits.
    Sync = 9 "sync",
    /// Keeps a session alive.
    Ping = 11 "ping",
    /// Lists a znode's children, with its stat.
    GetChildren2 = 12 "get_children2",
    /// Checks a version, inside a multi.
    Check = 13 "check",
    /// Applies several writes atomically.
    Multi = 14 "multi",
    /// Creates a znode and returns its path and stat.
    Create2 = 15 "create2",
    /// Reconfigures the ensemble.
    Reconfig = 16 "reconfig",
    /// Checks whether a watch is set.
    CheckWatches = 17 "check_watches",
    /// Removes a watch.
    RemoveWatches = 18 "remove_watches",
    /// Creates a container znode.
    CreateContainer = 19 "create_container",
    /// Deletes an empty container or an expired TTL znode. The server generates it.
    DeleteContainer = 20 "delete_container",
    /// Creates a TTL znode.
    CreateTtl = 21 "create_ttl",
    /// Several reads.
    MultiRead = 22 "multi_read",
    /// Adds an identity to the connection.
    Auth = 100 "auth",
    /// Re-registers watches after a reconnect.
    SetWatches = 101 "set_watches",
    /// A step of a SASL exchange.
    Sasl = 102 "sasl",
    /// Lists the session's ephemeral znodes.
    GetEphemerals = 103 "get_ephemerals",
    /// Counts all descendants of a znode.
    GetAllChildrenNumber = 104 "get_all_children_number",
    /// Re-registers watches, including persistent ones.
    SetWatches2 = 105 "set_watches2",
    /// Adds a persistent watch.
    AddWatch = 106 "add_watch",
    /// Lists the identities of the connection.
    WhoAmI = 107 "who_am_i",
}
