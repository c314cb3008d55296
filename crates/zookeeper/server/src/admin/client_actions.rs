//! The operator's actions on clients. Each action is logged with the operator's address and name.

use super::end_session::end_session;
use crate::admin::handle::{STOPPED_MESSAGE, ServerHandle};
use crate::jobs::restore::OperatorIdentity;
use crate::service::SharedServerState;
use crate::service::remote_client::AdminCaller;
use crate::state::rate_limits::RateLimitKey;
use crate::status::usage::names;
use base::SessionId;
use member_status::RateLimit;
use std::num::NonZeroU32;

impl ServerHandle {
    /// Ends a session on behalf of `remote`, which must be
    /// [authorized](ServerHandle::authorize_admin). Blocks until the session's ephemeral znodes are
    /// deleted. Returns false if there is no such session, or if it is local to another member.
    ///
    /// # Errors
    /// A message for the operator, if it is unknown whether the session has ended.
    pub fn end_session(&self, session: SessionId, remote: AdminCaller<'_>) -> Result<bool, String> {
        let state = self.0.upgrade().ok_or(STOPPED_MESSAGE)?;
        let (operator, user) = identify_operator(&state, remote);
        let (result, address) = (end_session(&state, &operator, session), operator.address);
        match result {
            Ok(true) => tracing::warn!(%session, %address, user, "an operator has ended a session"),
            Ok(false) => tracing::info!(%session, %address, user, "cannot end an unknown session"),
            Err(error) => tracing::warn!(%session, %address, user, error, "cannot end a session"),
        }
        Ok(result?)
    }

    /// Limits the requests per second of a client on this server, or removes the limit, on behalf
    /// of `remote`, which must be [authorized](ServerHandle::authorize_admin). Returns the previous
    /// limit.
    ///
    /// # Errors
    /// A message for the operator, if there are too many limits.
    pub fn set_rate_limit(
        &self,
        key: &RateLimitKey,
        per_second: Option<NonZeroU32>,
        remote: AdminCaller<'_>,
    ) -> Result<Option<NonZeroU32>, String> {
        let state = self.0.upgrade().ok_or(STOPPED_MESSAGE)?;
        let previous = state.rate_limits.set(key, per_second)?;
        let (address, user) = (remote.address, identify_operator(&state, remote).1);
        tracing::warn!(
            client = %key, per_second, previous, %address, user,
            "an operator has changed a rate limit"
        );
        // Connections may be waiting for a slot of the previous limit.
        state.shared.table.all().iter().for_each(|entry| entry.wake());
        Ok(previous)
    }

    /// The rate limits of this server.
    #[must_use]
    pub fn rate_limits(&self) -> Vec<RateLimit> {
        self.0.upgrade().map_or_default(|state| state.rate_limits.list())
    }
}

/// The operator, and the operator's name for the log.
fn identify_operator(
    state: &SharedServerState,
    remote: AdminCaller<'_>,
) -> (OperatorIdentity, Option<String>) {
    let ids = remote.identities(state).unwrap_or_default();
    let user = names::identity_names(&state.settings.keeper.auth, &ids).next();
    (OperatorIdentity { address: remote.address, ids }, user)
}
