//! The settings of SASL authentication, for clients and between servers, and of the optional ACL
//! schemes.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use sasl::{Krb5Location, Krb5Options, Krb5Properties, Password};

/// The settings of SASL authentication, for clients and between servers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SaslConfig {
    /// The client users that can authenticate with a password; `None` if there are none.
    pub clients: Option<UserPasswords>,
    /// Kerberos authentication of clients; `None` if it is disabled.
    pub kerberos: Option<ClientKerberosConfig>,
    /// The configuration of the Kerberos library; `None` if this server does not use Kerberos.
    pub krb5: Option<Krb5Properties>,
    /// Whether the members' principals have canonical host names (`kerberos.canonicalizeHostNames`).
    pub canonicalizes_hosts: bool,
    /// Whether a client stays connected after failing to authenticate (`allowSaslFailedClients`).
    pub keeps_failed_clients: bool,
    /// Authentication between the members of an ensemble (`quorum.auth.enableSasl`); `None` if it
    /// is disabled.
    pub members: Option<MemberSaslConfig>,
}

/// The settings of Kerberos authentication for clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientKerberosConfig {
    /// The server's keytab; `None` for the system default.
    pub keytab: Option<PathBuf>,
    /// The realm of the server's own principal, which the rule `DEFAULT` uses if there is no
    /// default realm.
    pub realm: String,
    /// The rules that map principals to user names (`security.auth_to_local`).
    pub rules: String,
    /// Whether the principal's host is removed from the user name.
    pub removes_host: bool,
    /// Whether the principal's realm is removed from the user name.
    pub removes_realm: bool,
}

/// User names and passwords from a section of the JAAS file.
pub type UserPasswords = BTreeMap<String, Password>;

/// The settings of SASL authentication between the members of an ensemble.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberSaslConfig {
    /// How peers authenticate to this member (`quorum.auth.server.saslLoginContext`).
    pub guests: AcceptedPeerCredentials,
    /// Whether peers must authenticate (`quorum.auth.serverRequireSasl`).
    pub required: bool,
    /// How this member authenticates to its peers (`quorum.auth.learner.saslLoginContext`); `None`
    /// if it does not authenticate (`quorum.auth.learnerRequireSasl`).
    pub own: Option<OwnSaslCredentials>,
}

/// How peers authenticate to this member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AcceptedPeerCredentials {
    /// With one of these user names and passwords.
    Users(UserPasswords),
    /// With Kerberos tickets, which are verified against a keytab.
    Tickets {
        /// The keytab.
        keytab: Krb5Location,
        /// The service principal that tickets must be for; `None` for any principal in the keytab.
        principal: Option<String>,
    },
}

/// How a member authenticates to its peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OwnSaslCredentials {
    /// With a user name and password.
    Password(String, Password),
    /// With Kerberos tickets.
    Tickets {
        /// The source of the tickets.
        krb5: Krb5Options,
        /// The peers' service principal, in which `_HOST` is replaced by the peer's host name
        /// (`quorum.auth.kerberos.servicePrincipal`).
        others: String,
        /// The peers' realm, if the principal has none (`server.realm`).
        realm: Option<String>,
        /// The program that renews tickets (`kinit`).
        kinit: String,
    },
}

/// The optional ACL schemes, which are available only if `authProvider.*` or another setting
/// enables them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OptionalAclSchemes {
    /// Whether ACLs can name the subjects of client certificates (scheme `x509`). Always true if
    /// clients can connect over TLS.
    pub x509: bool,
    /// The certificate subject of the superuser (`X509AuthenticationProvider.superUser`).
    pub x509_superuser: Option<String>,
    /// Whether ACLs can name SASL users (scheme `sasl`).
    pub sasl: bool,
    /// An ACL entry with this id matches every client that has authenticated with SASL
    /// (`letAnySaslUserDoX`).
    pub any_sasl_user: Option<String>,
    /// The SASL users that are superusers (`superUser`, `superUser.*`).
    pub sasl_superusers: BTreeSet<String>,
    /// The names of this ensemble (`ensembleAuthName`). A client can require that the ensemble has
    /// a given name. An empty set matches any name; `None` if the `ensemble` scheme is not enabled.
    pub ensemble_names: Option<BTreeSet<String>>,
}
