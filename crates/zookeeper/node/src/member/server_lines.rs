//! Lets a serving member take edited server lines without a restart.

use super::Member;
use crate::Output;
use crate::shared::SharedTreeAccess;
use base::Time;
use wire::quorum::Membership;

impl<S: SharedTreeAccess> Member<S> {
    /// Takes the server lines of a configuration file that the host has reread. They must list this
    /// member at its present addresses. `settings` are those with which the member has started. The
    /// lines count under the same conditions as after a restart.
    ///
    /// # Errors
    /// The reason why the member keeps its lines.
    pub fn reload_server_lines(
        &mut self,
        now: Time,
        lines: &Membership,
        settings: Vec<String>,
        out: &mut Vec<Output>,
    ) -> Result<(), &'static str> {
        if self.keeper.config().reconfig_enabled {
            return Err("with reconfigEnabled, only a reconfiguration changes the members");
        }
        if !self.status().is_some_and(|status| status.serving) {
            return Err("this member does not serve, so a restart costs nothing: restart it");
        }
        if !self.engine.reload_server_lines(now, lines, &mut self.engine_out) {
            return Err("the engine cannot take these lines");
        }
        if self.is_tree_committed {
            self.gated.extend(self.configuration_for_tree());
        }
        self.set_config_file(now, lines, settings, out);
        Ok(())
    }
}
