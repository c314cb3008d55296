//! Who may run the commands that expose or change data, regardless of the ACLs of its znodes.
//!
//! ZooKeeper requires all permissions on `/`. That is not enough for other hosts, because the ACL of
//! `/` starts out open, and any client can then replace it with one that names itself. They also
//! need a credential that the server's configuration defines.
//!
//! The `Authorization` header has ZooKeeper's format, not an HTTP authentication scheme:
//! `digest user:password`, or just `ip` or `x509`.

use crate::admin::response::CommandResponse;
use crate::admin::server_ref::ServerRef;
use axum::http::{HeaderMap, StatusCode, header};
use server::{AccessDenied, AdminCaller};
use web::RequestPeer;

/// The client that sent a request, and its credentials.
pub(crate) struct RequestCredentials {
    peer: RequestPeer,
    /// The header's text, which may hold a password.
    header: String,
}

impl RequestCredentials {
    /// `None` if the header is missing.
    pub(crate) fn from_headers(
        headers: &HeaderMap,
        peer: RequestPeer,
    ) -> Option<RequestCredentials> {
        let header = headers.get(header::AUTHORIZATION)?;
        Some(RequestCredentials {
            peer,
            header: String::from_utf8_lossy(header.as_bytes()).into_owned(),
        })
    }

    /// Parses the header. `None` if it is malformed.
    pub(crate) fn parse_credentials(&self) -> Option<AdminCaller<'_>> {
        let mut parts = self.header.split(' ');
        let (scheme, credentials) = (parts.next().unwrap_or_default(), parts.next());
        let (address, subject) = (self.peer.address.ip(), self.peer.subject.as_deref());
        let remote = AdminCaller { address, scheme, credentials, subject };
        parts.next().is_none().then_some(remote)
    }
}

/// Checks that a request to a port without tokens comes from this host, from a client with a
/// verified certificate, or from the superuser. Returns the error response if it does not.
pub(crate) fn check_origin(
    server_ref: &ServerRef,
    (peer, headers): (&RequestPeer, &HeaderMap),
    command: &str,
) -> Result<(), CommandResponse> {
    let is_local = peer.is_loopback && !web::is_proxied(headers);
    if is_local || peer.subject.is_some() {
        return Ok(());
    }
    let mut reason = "Except on loopback, this command needs the superuser's password, a client \
                      certificate, or a token of quorate.http.tokenFile"
        .to_owned();
    if let Some(asker) = RequestCredentials::from_headers(headers, peer.clone())
        && let Some(remote) = asker.parse_credentials()
    {
        if remote.scheme == "digest" {
            reason.insert_str(0, "This user and password are not the superuser's. ");
        }
        if server_ref.handle().is_some_and(|handle| handle.is_superuser(remote)) {
            return Ok(());
        }
    }
    Err(CommandResponse::error(command, StatusCode::FORBIDDEN, &reason))
}

/// Checks that a request with a valid token also names an identity for the ACL of `/`. Returns the
/// error response if it does not.
pub(crate) fn check_identity_beside_token(
    asker: Option<&RequestCredentials>,
    command: &str,
) -> Result<(), CommandResponse> {
    let is_token = |remote: AdminCaller<'_>| remote.scheme.eq_ignore_ascii_case("bearer");
    if asker.is_some_and(|asker| !asker.parse_credentials().is_some_and(is_token)) {
        return Ok(());
    }
    let reason = "This command also needs an identity: send `X-Quorate-Token: TOKEN`, and \
                  `Authorization: ip` or `Authorization: digest USER:PASSWORD`";
    Err(CommandResponse::error(command, StatusCode::UNAUTHORIZED, reason))
}

/// Checks that the client has all permissions on `/`. Returns the error response if it does not.
pub(crate) fn check_root_permissions(
    server_ref: &ServerRef,
    asker: Option<&RequestCredentials>,
    command: &str,
) -> Result<(), CommandResponse> {
    let refused = |status, reason| Err(CommandResponse::error(command, status, reason));
    let Some(asker) = asker else {
        return refused(StatusCode::UNAUTHORIZED, "Auth info is missing for the command");
    };
    let result = match (server_ref.handle(), asker.parse_credentials()) {
        (Some(handle), Some(remote)) => handle.authorize_admin(remote),
        (None, _) | (_, None) => Err(AccessDenied::NotAuthenticated),
    };
    match result {
        Ok(()) => Ok(()),
        Err(AccessDenied::NotAuthenticated) => {
            refused(StatusCode::UNAUTHORIZED, "Not authenticated")
        }
        Err(AccessDenied::NotAuthorized) => refused(StatusCode::FORBIDDEN, "Not authorized"),
    }
}

#[cfg(test)]
mod tests {
    use super::check_root_permissions;
    use crate::admin::server_ref::{ServerRef, StaticServerInfo};

    #[test]
    fn a_privileged_command_without_credentials_is_refused() {
        let server_ref = ServerRef::new(StaticServerInfo::default());
        assert!(check_root_permissions(&server_ref, None, "snapshot").is_err());
    }
}
