//! Keeps a forwarding agent's copy of the ACLs current. The copy has hashes in place of secrets.

use super::{ForwardError, Forwarder, REQUEST_MAX, RETRY_DELAY};
use crate::servers::requests::ServerRequest;
use crate::store::acl_passes;
use crate::store::ensemble::EnsembleError;
use consul::acl::StoredAcls;
use tokio::time::sleep;

impl Forwarder {
    /// Follows the servers' ACLs for as long as the agent runs.
    pub(super) async fn follow_acls(self) {
        loop {
            if !self.0.host.acl().is_enabled() || self.refresh_acls().await.is_err() {
                sleep(RETRY_DELAY).await;
                continue;
            }
            let wait = self.0.host.with_core(|core, _, _| core.acl_copy_ttl()) / 3;
            let request = ServerRequest::WaitForAcls(self.acl_revision(), wait);
            // The next pass reports a failure.
            drop(self.call(&request, 2 * wait).await);
        }
    }

    /// Waits a few seconds at most for the copy to become current.
    pub(crate) async fn try_refresh_acls(&self) {
        let forwarder = self.clone();
        let pass = async move { drop(forwarder.refresh_acls().await) };
        acl_passes::wait_briefly(&self.0.host, pass).await;
    }

    async fn refresh_acls(&self) -> Result<(), EnsembleError> {
        let (mut turn, due) = self.0.acl_passes.take_turn(&self.0.host).await;
        if let Some(pass) = due {
            let request = ServerRequest::FetchAcls(self.acl_revision());
            let result = self.call_json(&request, REQUEST_MAX).await;
            let result = result.map_err(|it: ForwardError| EnsembleError::NoServer(it.to_string()));
            self.0.acl_passes.finish(&self.0.host, &mut turn, &pass, result);
        }
        turn.result()
    }

    fn acl_revision(&self) -> Option<u64> {
        self.0.host.acl().stored.as_ref().and_then(StoredAcls::revision)
    }
}
