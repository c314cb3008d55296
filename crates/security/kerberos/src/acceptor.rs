//! The server side of GSSAPI authentication. The two sides first exchange Kerberos tokens, and then
//! agree to use no security layer.

use crate::gssapi::SecurityContext;
use crate::host_refresh::{POLL_INTERVAL, REFRESH_INTERVAL, refresh_hosts};
use crate::names::PrincipalMapper;
use crate::server_keys::ServerKeys;
use crate::target::canonical_name;
use sasl::members::MemberHosts;
use sasl::{Acceptor, AcceptorExchange, AcceptorStep, AuthError, AuthSuccess, Krb5Location};
use std::sync::Arc;
use std::time::Duration;

/// Authenticates clients that present a Kerberos ticket for this server.
#[derive(Clone, Debug)]
pub struct KerberosAcceptor {
    keys: Arc<ServerKeys>,
    allowed_principals: Arc<AllowedPrincipals>,
}

/// Which principals are accepted, and which user names they get.
#[derive(Debug)]
pub enum AllowedPrincipals {
    /// Any principal is accepted, and is mapped to a user name.
    Users(PrincipalMapper),
    /// Only members of the ensemble that runs on these hosts are accepted.
    Members(MemberHosts),
}

/// The authentication exchange with one client.
#[derive(Debug)]
struct GssapiServerExchange {
    acceptor: KerberosAcceptor,
    state: ExchangeState,
}

#[derive(Debug)]
enum ExchangeState {
    /// The server expects the client's ticket.
    Started,
    /// The server has sent its own proof, and expects an empty token from the client.
    Proved(SecurityContext),
    /// The server has sent its offer of security layers.
    Offered(SecurityContext),
    Finished,
}

impl KerberosAcceptor {
    /// Creates an acceptor that verifies tickets with the keys in `keytab`. It uses only the keys
    /// of `principal` if one is given, and otherwise all keys.
    ///
    /// # Errors
    /// If the keytab has no such keys.
    pub fn new(
        allowed_principals: AllowedPrincipals,
        keytab: &Krb5Location,
        principal: Option<&str>,
    ) -> Result<KerberosAcceptor, String> {
        Ok(KerberosAcceptor {
            keys: Arc::new(ServerKeys::load(keytab, principal)?),
            allowed_principals: Arc::new(allowed_principals),
        })
    }

    /// From now on, also accepts members whose principals have the canonical names of `hosts`.
    ///
    /// # Errors
    /// If no thread can be started for the lookups.
    pub fn accept_canonical_names(&self, hosts: &MemberHosts) -> Result<(), String> {
        let shared = hosts.clone();
        refresh_hosts(&self.keys, hosts, Duration::ZERO, move |_, host| {
            let Some(name) = canonical_name(host) else { return POLL_INTERVAL };
            shared.set_canonical_name(host, &name);
            REFRESH_INTERVAL
        })
    }
}

impl Acceptor for KerberosAcceptor {
    fn begin(&self, _number: u128) -> Box<dyn AcceptorExchange> {
        Box::new(GssapiServerExchange { acceptor: self.clone(), state: ExchangeState::Started })
    }
}

impl AcceptorExchange for GssapiServerExchange {
    fn step(&mut self, token: &[u8]) -> Result<AcceptorStep, AuthError> {
        match std::mem::replace(&mut self.state, ExchangeState::Finished) {
            ExchangeState::Started if token.is_empty() => Err(AuthError::Malformed(
                "the client sent no Kerberos ticket; it may use DIGEST-MD5",
            )),
            ExchangeState::Started => {
                let (context, proof) =
                    self.acceptor.keys.accept(token).map_err(AuthError::Other)?;
                if proof.is_empty() {
                    return self.offer_security_layer(context);
                }
                self.state = ExchangeState::Proved(context);
                Ok(AcceptorStep::Challenge(proof))
            }
            ExchangeState::Proved(context) if token.is_empty() => {
                self.offer_security_layer(context)
            }
            ExchangeState::Proved(_) => {
                Err(AuthError::Malformed("the client sent an unexpected token"))
            }
            ExchangeState::Offered(context) => self.accept_layer_choice(context, token),
            ExchangeState::Finished => {
                Err(AuthError::Malformed("authentication has already finished"))
            }
        }
    }
}

impl GssapiServerExchange {
    /// Offers no security layer, so later traffic on the connection is not wrapped.
    fn offer_security_layer(
        &mut self,
        mut context: SecurityContext,
    ) -> Result<AcceptorStep, AuthError> {
        let offer = context.sign(&NO_PROTECTION).map_err(AuthError::Other)?;
        self.state = ExchangeState::Offered(context);
        Ok(AcceptorStep::Challenge(offer))
    }

    fn accept_layer_choice(
        &self,
        mut context: SecurityContext,
        token: &[u8],
    ) -> Result<AcceptorStep, AuthError> {
        let choice = context.verify(token).map_err(AuthError::Other)?;
        let Some((layer, wanted)) = choice.split_first_chunk::<4>() else {
            return Err(AuthError::Malformed("the client's security layer message is too short"));
        };
        if layer[0] != NO_PROTECTION[0] {
            return Err(AuthError::Malformed("the client requires a SASL security layer"));
        }
        let (principal, _) = context.principals().map_err(AuthError::Other)?;
        let user = self.acceptor.allowed_principals.authorize_principal(&principal, wanted)?;
        Ok(AcceptorStep::Accepted(AuthSuccess { user, token: Vec::new() }))
    }
}

impl AllowedPrincipals {
    /// Maps a principal to a user. The peer may request a different authorization identity, which
    /// is passed as `wanted`. If the peer is a client, that request is ignored. An ensemble member
    /// may request only its own principal.
    fn authorize_principal(&self, principal: &str, wanted: &[u8]) -> Result<String, AuthError> {
        match self {
            AllowedPrincipals::Users(names) => Ok(names.user(principal)),
            AllowedPrincipals::Members(_)
                if !wanted.is_empty() && wanted != principal.as_bytes() =>
            {
                let wanted = String::from_utf8_lossy(wanted);
                Err(AuthError::Other(format!("{principal:?} asks to be authorized as {wanted:?}")))
            }
            AllowedPrincipals::Members(hosts) if hosts.admit(principal) => Ok(principal.to_owned()),
            AllowedPrincipals::Members(_) => {
                let why = "is not service/HOST@REALM with the host of a member; if server.N has another \
                           name for it, set kerberos.canonicalizeHostNames=true";
                Err(AuthError::Other(format!("{principal:?} {why}")))
            }
        }
    }
}

/// The bit for "no security layer", followed by a maximum wrapped message size of 0.
pub(crate) const NO_PROTECTION: [u8; 4] = [1, 0, 0, 0];

#[cfg(test)]
mod tests {
    use super::AllowedPrincipals;
    use crate::names::PrincipalMapper;
    use sasl::members::MemberHosts;

    #[test]
    fn a_peer_is_authorized_only_as_itself() {
        let hosts = MemberHosts::default();
        hosts.replace(["zk1"]);
        let members = AllowedPrincipals::Members(hosts);
        for (principal, wanted, expected) in [
            ("zk/zk1@HERE", "", true),
            ("zk/zk1@HERE", "zk/zk1@HERE", true),
            ("zk/zk1@HERE", "other/zk1@HERE", false),
            ("zk/zk2@HERE", "", false),
        ] {
            let user = members.authorize_principal(principal, wanted.as_bytes());
            assert_eq!(user.is_ok(), expected, "{principal} as {wanted}");
        }
        let users =
            AllowedPrincipals::Users(PrincipalMapper::new("DEFAULT", "HERE", true, true).unwrap());
        assert_eq!(users.authorize_principal("bob@HERE", b"root@HERE"), Ok("bob".to_owned()));
    }
}
