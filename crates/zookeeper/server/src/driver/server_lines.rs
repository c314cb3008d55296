//! The driver's part in a reload of the server lines.

use super::MemberDriver;
use wire::quorum::Membership;

impl MemberDriver {
    /// See [`node::Member::reload_server_lines`].
    pub(crate) fn reload_server_lines(
        &mut self,
        lines: &Membership,
        settings: Vec<String>,
    ) -> Result<(), &'static str> {
        let ensemble = self.ensemble.as_mut().filter(|_| !self.has_stopped);
        let ensemble = ensemble.ok_or("this member has stopped: restart it")?;
        self.member.reload_server_lines(self.clock.now(), lines, settings, &mut self.outputs)?;
        ensemble.committed = lines.clone();
        self.peers.set_members(lines);
        self.perform_outputs();
        self.peers.flush();
        self.publish_role_status();
        Ok(())
    }
}
