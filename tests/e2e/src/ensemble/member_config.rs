//! Per-member `zoo.cfg` lines, and the ports and files that they name.

use super::Ensemble;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use test_env::free_port;

impl Ensemble {
    /// Gives these members a port on which they serve observers. They all share one address and
    /// port, so only one of them can serve observers at a time.
    #[must_use]
    pub fn with_observer_master_port(mut self, members: &[usize]) -> Ensemble {
        let line = format!("observerMasterPort={}", free_port());
        members.iter().for_each(|n| self.members[*n].lines.push(line.clone()));
        self
    }

    /// Adds a line to one member's `zoo.cfg`, effective at its next start. It overrides an earlier
    /// line with the same key.
    pub fn add_config_line(&mut self, n: usize, line: &str) {
        self.members[n].lines.push(line.to_owned());
    }

    /// Lets a quorum of empty members found an ensemble, from their next start on.
    pub fn found_with_quorum(&mut self) {
        for member in &mut self.members {
            member.lines.push("quorate.bootstrap=quorum".to_owned());
        }
    }

    /// Removes a line that [`Ensemble::add_config_line`] has added.
    pub fn remove_config_line(&mut self, n: usize, line: &str) {
        self.members[n].lines.retain(|other| other != line);
    }

    /// Sets an environment variable for one member, effective at its next start.
    pub fn set_env_var(&mut self, n: usize, name: &str, value: &str) {
        self.members[n].variables.push((name.to_owned(), value.to_owned()));
    }

    /// Prevents member `n` from dialling the member given in `other`, from the next start of `n`
    /// on. To achieve this, the `zoo.cfg` of `n` lists unused ports for that member. Dialling in
    /// the opposite direction still works.
    pub fn prevent_dialling(&mut self, n: usize, other: usize) {
        let (id, host) = (self.id(other), self.members[other].host());
        self.add_config_line(n, &format!("server.{id}={host}:{}:{}", free_port(), free_port()));
    }

    /// Gives each member an admin server. Returns their addresses, too.
    #[must_use]
    pub fn with_admin_servers(mut self) -> (Ensemble, Vec<SocketAddr>) {
        let mut addresses = Vec::new();
        for member in &mut self.members {
            let port = free_port();
            let lines = ["enableServer=true", "serverAddress=127.0.0.1"];
            member.lines.extend(lines.map(|line| format!("admin.{line}")));
            member.lines.push(format!("admin.serverPort={port}"));
            addresses.push(SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
        }
        (self, addresses)
    }

    /// Gives each member an oracle of its own: the file that [`Ensemble::oracle_path`] names.
    #[must_use]
    pub fn with_oracles(mut self) -> Ensemble {
        for n in self.indices() {
            let line = format!("oraclePath={}", self.oracle_path(n).display());
            self.members[n].lines.push(line);
        }
        self
    }

    /// The file that says whether this member of a two-member ensemble may continue without the
    /// other.
    #[must_use]
    pub fn oracle_path(&self, n: usize) -> PathBuf {
        self.directory.path().join(format!("{}.oracle", n + 1))
    }
}
