//! Divides the process's file descriptors among the agent's connections.
//!
//! Invariant: with all ports full, descriptors remain for gossip, heartbeats and the member's
//! files.

use rustix::process::{Resource, getrlimit};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ConnectionLimits {
    pub(crate) per_http_port: usize,
    /// On a server. Any other agent needs this share for the requests that it forwards, each of
    /// which has a second connection.
    pub(crate) from_agents: usize,
}

impl ConnectionLimits {
    pub(crate) fn of_process(http_ports: usize) -> ConnectionLimits {
        let files = getrlimit(Resource::Nofile).current.and_then(|it| usize::try_from(it).ok());
        ConnectionLimits::new(files.unwrap_or(usize::MAX), http_ports)
    }

    fn new(files: usize, http_ports: usize) -> ConnectionLimits {
        let half = files.saturating_sub(OWN_FILES) / 2;
        ConnectionLimits {
            per_http_port: (half / http_ports.max(1)).clamp(1, CONNECTIONS_MAX),
            from_agents: half.clamp(1, CONNECTIONS_MAX),
        }
    }
}

/// File descriptors reserved for gossip, health checks, DNS and files. Each of these uses has its
/// own limit.
const OWN_FILES: usize = 768;
/// The upper limit for each port. Most connections stay open for a blocking query, and each costs
/// memory.
const CONNECTIONS_MAX: usize = 25_000;

#[cfg(test)]
mod tests {
    use super::{CONNECTIONS_MAX, ConnectionLimits, OWN_FILES};

    #[test]
    fn all_ports_together_fit_into_the_limit_on_open_files() {
        for files in [1024, 4096, 65_536, 1 << 20] {
            for ports in 0..5 {
                let limits = ConnectionLimits::new(files, ports);
                let http = ports * limits.per_http_port;
                assert!(OWN_FILES + http + limits.from_agents <= files, "{files}, {ports}");
                assert!(OWN_FILES + 2 * http <= files, "{files}, {ports}: forwarded");
            }
        }
    }

    #[test]
    fn the_limit_of_the_systemd_unit_is_enough_for_the_most_connections() {
        let most =
            ConnectionLimits { per_http_port: CONNECTIONS_MAX, from_agents: CONNECTIONS_MAX };
        assert_eq!(ConnectionLimits::new(65_536, 1), most);
    }
}
