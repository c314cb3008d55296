//! The caller of an admin command, and the identities that it proves.

use crate::service::SharedServerState;
use std::net::IpAddr;
use wire::AuthId;

/// Why a request is denied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessDenied {
    /// The credentials are invalid.
    NotAuthenticated,
    /// The ACL of `/` does not allow the request.
    NotAuthorized,
}

/// A remote client and its credentials.
#[derive(Clone, Copy, Debug)]
pub struct AdminCaller<'a> {
    /// The address that the request came from.
    pub address: IpAddr,
    /// An ACL scheme: `digest`, `ip` or `x509`.
    pub scheme: &'a str,
    /// The credentials for the scheme: `user:password` for `digest`, none for the others.
    pub credentials: Option<&'a str>,
    /// The subject of the connection's verified client certificate.
    pub subject: Option<&'a str>,
}

impl AdminCaller<'_> {
    /// The identities that the request authenticates as.
    pub(crate) fn identities(
        &self,
        state: &SharedServerState,
    ) -> Result<Vec<AuthId>, AccessDenied> {
        let (auth, mut ids) = (&state.settings.keeper.auth, Vec::new());
        if let ("x509", Some(subject)) = (self.scheme, self.subject) {
            auth.add_proven_identity(AuthId::new("x509", subject), &mut ids);
        }
        let credentials = self.credentials.map(str::as_bytes);
        let proved = auth.authenticate(self.scheme, credentials, self.address, &mut ids);
        proved.map(|()| ids).map_err(|_| AccessDenied::NotAuthenticated)
    }
}
