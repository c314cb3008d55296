//! `wchs`, `wchc` and `wchp`. They report only data watches, because ZooKeeper omits child watches
//! from these words.

use std::fmt;

use base::SessionId;

/// The data for `wchs`. `Display` prints the response.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WatchesSummary {
    /// The number of connections that have a watch.
    pub connections: usize,
    /// The number of watched paths.
    pub paths: usize,
    /// The number of watches, each a pair of connection and path.
    pub watches: usize,
}

/// The data for `wchc`. `Display` prints the response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WatchesBySession(pub Vec<(SessionId, Vec<String>)>);

/// The data for `wchp`. `Display` prints the response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WatchesByPath(pub Vec<(String, Vec<SessionId>)>);

impl fmt::Display for WatchesSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{} connections watching {} paths", self.connections, self.paths)?;
        writeln!(f, "Total watches:{}", self.watches)
    }
}

impl fmt::Display for WatchesBySession {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_groups(f, &self.0)
    }
}

impl fmt::Display for WatchesByPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_groups(f, &self.0)
    }
}

fn write_groups<K: fmt::Display, V: fmt::Display>(
    f: &mut fmt::Formatter<'_>,
    groups: &[(K, Vec<V>)],
) -> fmt::Result {
    for (key, values) in groups {
        writeln!(f, "{key}")?;
        for value in values {
            writeln!(f, "\t{value}")?;
        }
    }
    writeln!(f)
}
