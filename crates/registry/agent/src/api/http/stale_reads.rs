//! Reads of keys with `stale` or `max_stale`, which a server answers with or without a quorum.
//!
//! Invariant: a server that has not served the datacenter's keys since its start answers no such
//! read. It would report keys as missing.

use super::HttpApi;
use crate::servers::EmbeddedMember;
use crate::store::KeyStore;
use crate::store::ensemble::KeysHome;
use consul::kv::Operation;
use consul::{ApiRequest, ApiResponse, EnsembleAction, EnsembleRequest, LeaderContact};
use std::time::Duration;

impl HttpApi {
    /// This server's member, if the request may be answered from it alone.
    pub(crate) fn member_for_stale_read(
        &self,
        request: &ApiRequest<'_>,
    ) -> Option<&EmbeddedMember> {
        let KeyStore::Embedded(member) = &self.0.store else { return None };
        let ensemble = member.ensemble();
        let has_keys = ensemble.has_served_store() && ensemble.keys_home() != KeysHome::Consul;
        (has_keys && request.is_stale_key_read()).then_some(member)
    }

    /// Handles a request for keys or sessions. `within` caps the wait of a blocking query.
    pub(super) async fn answer_stored_request(
        &self,
        request: &ApiRequest<'_>,
        within: Option<Duration>,
    ) -> Option<ApiResponse> {
        let Some(member) = self.member_for_stale_read(request) else {
            return self.answer_ensemble_request(request, within).await;
        };
        let Some((parsed, read)) = self.parse_stale_read(request) else {
            return self.answer_ensemble_request(request, within).await;
        };
        let mut offsets = member.ensemble().index_offsets();
        let parsed = parsed.with_index_offset(*offsets.borrow_and_update());
        if let (Some(mut params), Some(replica)) = (parsed.wait, member.replica()) {
            params.time = params.time.min(within.unwrap_or(Duration::MAX));
            // The agent's next query then goes to a server at which changes arrive.
            let is_futile = || request.origin.is_some() && self.knows_other_server_with_quorum();
            tokio::select! {
                () = member.ensemble().wait_on_replica(&*replica, &read, params, is_futile) => {}
                // A restore has raised all indexes.
                Ok(()) = offsets.changed() => {}
            }
        }
        match self.answer_from_replica(member, request).await {
            Some(response) => Some(response),
            None => self.answer_ensemble_request(request, Some(Duration::ZERO)).await,
        }
    }

    /// `None` if the request is refused, or needs a quorum after all.
    async fn answer_from_replica(
        &self,
        member: &EmbeddedMember,
        request: &ApiRequest<'_>,
    ) -> Option<ApiResponse> {
        // A blocking query may have outlasted its token, or the member.
        let (parsed, read) = self.parse_stale_read(request)?;
        self.member_for_stale_read(request)?;
        if let Err(response) = self.cluster_view().require_one_ensemble() {
            return Some(response);
        }
        let replica = member.replica()?;
        let progress = replica.progress()?;
        let contact =
            LeaderContact { is_known: progress.leader.is_some(), age: progress.last_contact? };
        if !parsed.accepts_age(contact.age) {
            return None;
        }
        let parsed = parsed.with_index_offset(*member.ensemble().index_offsets().borrow());
        match member.ensemble().respond_from_replica(&*replica, &parsed, &read).await {
            Ok(response) => Some(contact.set_headers(response?)),
            Err(error) => Some(member.ensemble().error_response(&error)),
        }
    }

    /// The request and its one operation, if the last known ACLs permit it.
    fn parse_stale_read(&self, request: &ApiRequest<'_>) -> Option<(EnsembleRequest, Operation)> {
        self.require_known_policy().ok()?;
        let parsed = self.parse_ensemble_request(request)?.ok()?;
        let EnsembleAction::Operations(operations) = &parsed.task else { return None };
        let read = operations.first()?.clone();
        Some((parsed, read))
    }

    fn knows_other_server_with_quorum(&self) -> bool {
        let own_name = self.0.host.with_members(|swim| swim.me().name.clone());
        let view = self.cluster_view();
        let mut others = view.servers.iter().filter(|server| server.name != *own_name);
        others.any(|server| server.is_alive && server.serves_in.is_some())
    }
}
