//! The `zoo.cfg` and the binary with which a member starts.

use super::{Ensemble, EnsembleMember};
use anyhow::Result;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use wire::quorum::PeerType;

impl Ensemble {
    /// Restricts the server lines in the `zoo.cfg` of member `n` to the given members. This takes
    /// effect at that member's next start.
    pub fn set_listed_members(&mut self, n: usize, members: &[usize]) {
        self.members[n].listed = Some(members.to_vec());
    }

    /// From its next start, member `n` runs another build of our server. `None` selects the current
    /// build.
    pub fn set_binary(&mut self, n: usize, binary: Option<PathBuf>) {
        self.members[n].binary = binary;
    }

    /// Changes the server id of a member that has never run.
    ///
    /// # Errors
    /// If `myid` cannot be written.
    pub fn set_id(&mut self, n: usize, id: u64) -> Result<()> {
        self.members[n].id = id;
        self.replace_disk(n)
    }

    /// The server id of member `n`.
    #[must_use]
    pub fn id(&self, n: usize) -> u64 {
        self.members[n].id
    }

    /// The quorum port and the election port of member `n`.
    #[must_use]
    pub fn peer_ports(&self, n: usize) -> (u16, u16) {
        (self.members[n].quorum_port, self.members[n].election_port)
    }

    /// The server line for member `n` in `zoo.cfg`.
    #[must_use]
    pub fn server_line(&self, n: usize) -> String {
        let member @ EnsembleMember { quorum_port, election_port, role, .. } = &self.members[n];
        let suffix = if *role == PeerType::Observer { ":observer" } else { "" };
        format!("server.{}={}:{quorum_port}:{election_port}{suffix}", member.id, member.host())
    }

    /// Writes the `zoo.cfg` of member `n`, and returns its path.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn write_config(&self, n: usize) -> Result<PathBuf> {
        let path = self.directory.path().join(format!("{}.cfg", n + 1));
        if !self.members[n].keeps_config {
            fs::write(&path, self.config_text(n))?;
        }
        Ok(path)
    }

    /// Replaces the server lines in the `zoo.cfg` of member `n`. From now on, only this method and
    /// the server write that file.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn edit_config(&mut self, n: usize, lines: &[String]) -> Result<()> {
        let path = self.write_config(n)?;
        self.members[n].keeps_config = true;
        let old = fs::read_to_string(&path)?;
        let kept = old.lines().filter(|line| !line.starts_with("server.")).map(str::to_owned);
        Ok(fs::write(path, Vec::from_iter(kept.chain(lines.to_vec())).join("\n") + "\n")?)
    }

    /// Limits each server's data segment (`ulimit -d`), from its next start on.
    pub fn set_memory_cap(&mut self, bytes: u64) {
        self.memory_cap = Some(bytes);
    }

    pub(super) fn server_command(&self, n: usize) -> Result<Command> {
        let usual = self.members[n].kind.command()?;
        let other_binary = self.members[n].binary.as_ref().map(|path| path.as_os_str());
        let mut command = match (self.memory_cap, other_binary) {
            (None, None) => return Ok(usual),
            (None, Some(binary)) => Command::new(binary),
            (Some(bytes), _) => {
                let mut prlimit = Command::new("prlimit");
                prlimit.arg(format!("--data={bytes}"));
                prlimit.arg(other_binary.unwrap_or(usual.get_program()));
                prlimit
            }
        };
        command.args(usual.get_args());
        Ok(command)
    }

    fn config_text(&self, n: usize) -> String {
        let member = &self.members[n];
        let mut lines = vec![
            format!("dataDir={}", self.data_directory(n).display()),
            format!("clientPort={}", member.client_port),
            format!("clientPortAddress={}", member.host()),
            "admin.enableServer=false".to_owned(),
        ];
        if member.role == PeerType::Observer {
            lines.push("peerType=observer".to_owned());
        }
        let is_listed =
            |other: &usize| member.listed.as_ref().is_none_or(|all| all.contains(other));
        let is_replaced = |other: &usize| {
            member
                .lines
                .iter()
                .any(|line| line.starts_with(&format!("server.{}=", self.id(*other))))
        };
        let usual = self.indices().filter(|other| is_listed(other) && !is_replaced(other));
        lines.extend(usual.map(|other| self.server_line(other)));
        lines.extend(self.config.lines.iter().cloned());
        lines.extend(member.lines.iter().cloned());
        if member.kind.is_ours() {
            lines.extend(self.config.properties.iter().cloned());
        }
        lines.join("\n") + "\n"
    }
}
