//! The JSON of the view of the heaviest clients and paths.

use serde::{Deserialize, Serialize};

types! {
    /// Requests the highest rows by one column.
    #[derive(Deserialize)]
    struct TopUsageRequest {
        by: UsageColumn,
    }

    /// A column of [`UsageRow`].
    #[derive(Copy, Eq, Deserialize)]
    enum UsageColumn {
        Work,
        Growth,
        Requests,
        Bytes,
        Watches,
        Ephemerals,
        Stored,
    }

    /// The heaviest users of all members, up to 10 of each kind.
    #[derive(Serialize)]
    struct TopUsage {
        sessions: Vec<UsageRow>,
        addresses: Vec<UsageRow>,
        identities: Vec<UsageRow>,
        /// Each row includes all znodes below its path. Paths are omitted if the user may not read
        /// their parent.
        paths: Vec<UsageRow>,
        /// The sessions that write most, each with a subtree. Hidden like `paths`.
        writers: Vec<UsageRow>,
        rate_limits: Vec<RateLimit>,
        /// The members that have sent no report, each with the reason.
        problems: Vec<String>,
        hints: Vec<String>,
    }

    /// What a session, address, identity or subtree uses.
    #[derive(Serialize)]
    struct UsageRow {
        name: String,
        /// The subtree in which a writer writes.
        path: Option<String>,
        /// The address of a session's client.
        client: Option<String>,
        /// The member that a session's client is connected to.
        server: Option<String>,
        /// Work per second, where a small read is 1.
        work: u64,
        /// The net growth of paths and data, in bytes per second.
        growth: i64,
        /// Requests per second.
        requests: u64,
        /// Bytes per second.
        bytes: u64,
        watches: u64,
        ephemerals: u64,
        stored: u64,
    }

    /// A limit on the request rate of an address or identity, on one member.
    #[derive(Serialize)]
    struct RateLimit {
        client: String,
        server: Option<String>,
        requests_per_second: u32,
        /// How many requests the limit has delayed.
        delayed: u64,
    }
}
