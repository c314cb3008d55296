//! Takes over what Consul has saved in the data directory of this host.

use super::GossipHost;
use crate::AgentOptions;
use crate::from_consul::maintenance::maintenance_checks;
use crate::from_consul::registrations::{
    SavedRegistration, read_newer_files, read_registrations, read_ttl_reports,
};
use crate::from_consul::tokens::read_agent_tokens;
use crate::host::start::StartError;
use agent_core::ReloadableConfig;
use consul::{ApiRequest, ResponseOrWait};
use std::io;

impl GossipHost {
    /// Call it before the first configuration. That applies the tokens, and turns on the ACLs,
    /// which do not know the tokens of Consul's clients until the import.
    ///
    /// The agent must save nothing after an error, or its next start would skip Consul's files.
    pub(super) fn take_over_from_consul(
        &self,
        options: &AgentOptions,
        config: &ReloadableConfig,
    ) -> Result<(), StartError> {
        let (Some(dir), Some(consuls)) = (&self.0.store, options.consul_data_dir()) else {
            return Ok(());
        };
        // What Consul wrote before this agent's last save may have been changed here since.
        let since = dir.last_save_time();
        let check_files = read_newer_files(&consuls.join("checks"), since)?;
        let maintenance = maintenance_checks(&check_files, &options.name);
        let registrations = read_registrations(consuls, check_files, since)?;
        let ttl_reports = read_ttl_reports(consuls, since)?;
        let mut tokens = Vec::new();
        if options.config.acl.enable_token_persistence == Some(true) {
            tokens = read_agent_tokens(consuls, since)?;
        }
        // Maintenance modes come first, so that their instances are never offered.
        if let Err(error) = self.with_registry(|it, now, out| it.register(now, &maintenance, out)) {
            return Err(StartError::Takeover(consuls.join("checks"), io::Error::other(error)));
        }
        if !registrations.is_empty() || !ttl_reports.is_empty() {
            // A program may have added a check to a service that a file defines.
            self.with_core(|core, now, out| core.register_configured_services(now, config, out))
                .map_err(StartError::Invalid)?;
        }
        for registration in &registrations {
            self.repeat_registration(registration);
        }
        if !ttl_reports.is_empty() {
            // Consul also saves the reports for checks that files define.
            self.with_core(|core, now, out| core.register_configured_checks(now, config, out))
                .map_err(StartError::Invalid)?;
        }
        for report in &ttl_reports {
            self.repeat_registration(report);
        }
        for (kind, secret) in tokens {
            tracing::info!(?kind, "keeping a token that was set in Consul");
            self.with_core(|core, _, _| core.save_agent_token(kind, secret));
        }
        Ok(())
    }

    fn repeat_registration(&self, registration: &SavedRegistration) {
        let SavedRegistration { id, path, token, body } = registration;
        let target = format!("{path}?token={}", web::percent_encode(token));
        let request = ApiRequest::new("PUT", &target, body.as_bytes()).expect("the path is valid");
        let result = self.with_core(|core, now, out| {
            core.handle_api_request(now, &request, &mut Vec::new(), out)
        });
        match result {
            ResponseOrWait::Now(response) if response.status != 200 => tracing::warn!(
                id,
                error = %String::from_utf8_lossy(&response.body),
                "cannot keep a service or check that was registered with Consul"
            ),
            ResponseOrWait::Now(_) | ResponseOrWait::Wait { .. } => {
                tracing::info!(id, "keeping a service or check that was registered with Consul");
            }
        }
    }
}
