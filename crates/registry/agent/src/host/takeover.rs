//! Takes over what Consul has saved in the data directory of this host.

use super::GossipHost;
use crate::AgentOptions;
use crate::consul_maintenance::maintenance_checks;
use crate::consul_registrations::{SavedRegistration, read_newer_files, read_registrations};
use crate::consul_tokens::{TOKEN_FILE, read_agent_tokens};
use consul::{ApiRequest, ResponseOrWait};
use std::path::Path;
use std::time::SystemTime;

impl GossipHost {
    /// Call it before the first configuration. That applies the tokens, and turns on the ACLs,
    /// which do not know the tokens of Consul's clients until the import.
    pub(super) fn take_over_from_consul(&self, options: &AgentOptions) {
        let (Some(dir), Some(consuls)) = (&self.0.store, &options.config.data_dir) else { return };
        // What Consul wrote before this agent's last save may have been changed here since.
        let since = dir.last_save_time();
        let check_files = read_newer_files(&consuls.join("checks"), since);
        // Maintenance modes come first, so that their instances are never offered.
        let records = maintenance_checks(&check_files, &options.name);
        if let Err(error) = self.with_registry(|it, now, out| it.register(now, &records, out)) {
            tracing::error!(%error, "cannot keep the maintenance mode that was enabled in Consul");
        }
        for registration in read_registrations(consuls, check_files, since) {
            self.repeat_registration(&registration);
        }
        if options.config.acl.enable_token_persistence == Some(true) {
            self.take_over_tokens(consuls, since);
        }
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

    fn take_over_tokens(&self, data_dir: &Path, since: Option<SystemTime>) {
        match read_agent_tokens(data_dir, since) {
            Ok(tokens) => {
                for (kind, secret) in tokens {
                    tracing::info!(?kind, "keeping a token that was set in Consul");
                    self.with_core(|core, _, _| core.save_agent_token(kind, secret));
                }
            }
            Err(error) => tracing::error!(
                path = %data_dir.join(TOKEN_FILE).display(),
                %error,
                "cannot keep the agent's tokens: set them again with `consul acl set-agent-token`"
            ),
        }
    }
}
