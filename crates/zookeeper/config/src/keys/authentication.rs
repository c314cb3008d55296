//! Keys for authentication, of clients and between servers.

use super::DefaultValue::{Is, Unset};
use super::KeySupport::{self, Honoured, Inert};
use super::ValueType::{Choice, Csv, LenientBool, Secret, StrictBool, Text};
use super::{KeyDefinition, NO_ADMIN, ignored, ignored_unless, keys};

pub(super) const ROWS: &[KeyDefinition] = keys! {
    Property "DigestAuthenticationProvider.enabled" LenientBool, Is("true"), Honoured,
        "Enables the digest scheme";
    Property "DigestAuthenticationProvider.digestAlg" Choice(DIGEST_ALGORITHMS), Is("SHA1"), Honoured,
        "Hash algorithm of the digest scheme; must be the same on servers and clients";
    Property "DigestAuthenticationProvider.superDigest" Secret, Unset, Honoured,
        "The super user, as super:hash";
    Property "enforce.auth.enabled" LenientBool, Is("false"), Honoured,
        "Whether a connection must authenticate before any other request";
    Property "enforce.auth.schemes" Csv, Unset, Honoured,
        "Schemes to enforce; a connection must authenticate with one of them";
    Property "superUser" Text, Unset, Honoured, "SASL name that becomes the super user";
    Property "superUser.*" Text, Unset, Honoured, "Additional SASL names of the super user";
    Property "authProvider.*" Text, Unset, Honoured,
        "Class of an additional scheme: ZooKeeper's classes for x509, sasl and ensemble";
    Property "sessionRequireClientSASLAuth" LenientBool, Is("false"), Honoured,
        "Clients must authenticate with SASL";
    Property "allowSaslFailedClients" LenientBool, Is("false"), Honoured,
        "Clients that fail SASL authentication stay connected";
    Property "sasl.serverconfig" Text, Is("Server"), Honoured,
        "Section of the JAAS file that lists the client users";
    Property "SASLAuthenticationProvider.superPassword" Secret, Unset, Honoured,
        "Password of the SASL user super; overrides the JAAS file";
    Bare "java.security.auth.login.config" Text, Unset, Honoured,
        "JAAS file with the SASL users and their passwords";
    Property "letAnySaslUserDoX" Text, Unset, Honoured, "ACL id that matches every SASL user";
    Property "requireKerberosConfig" Text, Unset, ignored(BY_LIBRARY), "Kerberos must be configured";
    Property "kinit" Text, Is("/usr/bin/kinit"), kerberos_only(None),
        "Program that renews the cached tickets with which this member authenticates to its peers";
    Property "server.realm" Text, Unset, kerberos_only(None),
        "Kerberos realm of the other members, if quorum.auth.kerberos.servicePrincipal has none";
    Property "security.auth_to_local" Text, Is("DEFAULT"), kerberos_only(None),
        "Rules that map Kerberos principals to users";
    Property "kerberos.removeHostFromPrincipal" LenientBool, Is("false"),
        kerberos_only(Some("false")), "Removes the host from Kerberos principals";
    Property "kerberos.removeRealmFromPrincipal" LenientBool, Is("false"),
        kerberos_only(Some("false")), "Removes the realm from Kerberos principals";
    Property "kerberos.canonicalizeHostNames" LenientBool, Is("false"),
        kerberos_only(Some("false")), "Canonicalizes the host names of peers for Kerberos";
    Bare "java.security.krb5.conf" Text, Unset, kerberos_only(None),
        "Kerberos configuration file; overrides KRB5_CONFIG";
    Bare "java.security.krb5.realm" Text, Unset, kerberos_only(None),
        "Default Kerberos realm; overrides krb5.conf";
    Bare "java.security.krb5.kdc" Text, Unset, kerberos_only(None),
        "Hosts of that realm's KDCs, separated by colons";
    Property "ensembleAuthName" Csv, Unset, Honoured,
        "Names of this ensemble that clients may request with the scheme ensemble";
    Property "IPAuthenticationProvider.usexforwardedfor" LenientBool, Is("false"),
        ignored_unless("false", NO_ADMIN), "Trusts X-Forwarded-For of HTTP requests";
    Property "fips-mode" LenientBool, Is("true"),
        Inert("host names are verified in both modes"), "Restricts Java's security providers";
};

/// The digest algorithm names that the JDK accepts.
const DIGEST_ALGORITHMS: &[&str] = &[
    "MD5",
    "SHA1",
    "SHA-1",
    "SHA",
    "SHA-224",
    "SHA224",
    "SHA-256",
    "SHA256",
    "SHA-384",
    "SHA384",
    "SHA-512",
    "SHA512",
    "SHA-512/224",
    "SHA512/224",
    "SHA-512/256",
    "SHA512/256",
    "SHA3-224",
    "SHA3-256",
    "SHA3-384",
    "SHA3-512",
];

pub(super) const BETWEEN_SERVERS: &[KeyDefinition] = keys! {
    Own "quorum.auth.enableSasl" StrictBool, Is("false"), Honoured,
        "Enables SASL authentication between members";
    Own "quorum.auth.learnerRequireSasl" StrictBool, Is("false"), Honoured,
        "Whether this server authenticates to its peers";
    Own "quorum.auth.serverRequireSasl" StrictBool, Is("false"), Honoured,
        "Whether peers must authenticate to this server";
    Own "quorum.auth.learner.saslLoginContext" Text, Is("QuorumLearner"), Honoured,
        "Section of the JAAS file with which this server authenticates to its peers";
    Own "quorum.auth.server.saslLoginContext" Text, Is("QuorumServer"), Honoured,
        "Section of the JAAS file against which peers are authenticated";
    Own "quorum.auth.kerberos.servicePrincipal" Text, Is("zkquorum/localhost"),
        kerberos_only(Some("zkquorum/localhost")),
        "Kerberos principal of the other members; in service/_HOST, _HOST is replaced by the host \
         name";
};

/// The disposition of keys that apply only to Kerberos authentication.
const fn kerberos_only(unless: Option<&'static str>) -> KeySupport {
    if cfg!(feature = "kerberos") {
        Honoured
    } else {
        KeySupport::Ignored { reason: "this build has no Kerberos", unless }
    }
}

const BY_LIBRARY: &str = "the Kerberos library reports a missing realm when it needs one";
