//! Keys for authentication, of clients and between servers.

use super::Disposition::{self, Honoured};
use super::Fallback::{Is, Unset};
use super::Kind::{Choice, Csv, LenientBool, Secret, StrictBool, Text};
use super::{Key, NO_ADMIN, ignored, ignored_unless, keys};

pub(super) const ROWS: &[Key] = keys! {
    Property "DigestAuthenticationProvider.enabled" LenientBool, Is("true"), Honoured,
        "Whether the digest scheme exists";
    Property "DigestAuthenticationProvider.digestAlg" Choice(DIGESTS), Is("SHA1"), Honoured,
        "Hash of the digest scheme; must be the same on servers and clients";
    Property "DigestAuthenticationProvider.superDigest" Secret, Unset, Honoured,
        "The super user, as super:hash";
    Property "enforce.auth.enabled" LenientBool, Is("false"), Honoured,
        "Whether a connection must authenticate before it may do anything";
    Property "enforce.auth.schemes" Csv, Unset, Honoured,
        "Schemes of which a connection needs one";
    Property "superUser" Text, Unset, Honoured, "SASL name that becomes the super user";
    Property "superUser.*" Text, Unset, Honoured, "Further SASL names of the super user";
    Property "authProvider.*" Text, Unset, Honoured,
        "Class of a further scheme: ZooKeeper's for x509, sasl and ensemble";
    Property "sessionRequireClientSASLAuth" LenientBool, Is("false"), Honoured,
        "Clients must log in by SASL";
    Property "allowSaslFailedClients" LenientBool, Is("false"), Honoured,
        "Clients whose SASL login failed stay connected";
    Property "sasl.serverconfig" Text, Is("Server"), Honoured,
        "Section of the JAAS file with the users of clients";
    Property "SASLAuthenticationProvider.superPassword" Secret, Unset, Honoured,
        "Password of the SASL user super, in place of the one in the JAAS file";
    Bare "java.security.auth.login.config" Text, Unset, Honoured,
        "JAAS file with the users of SASL logins and their passwords";
    Property "letAnySaslUserDoX" Text, Unset, Honoured, "Id that every SASL user matches";
    Property "requireKerberosConfig" Text, Unset, ignored(BY_LIBRARY), "Kerberos must be configured";
    Property "kinit" Text, Is("/usr/bin/kinit"), kerberos(None),
        "Program that renews the tickets of a cache, by which this member logs in at others";
    Property "server.realm" Text, Unset, kerberos(None),
        "Kerberos realm of the other members, if quorum.auth.kerberos.servicePrincipal has none";
    Property "security.auth_to_local" Text, Is("DEFAULT"), kerberos(None),
        "Rules that make users of Kerberos names";
    Property "kerberos.removeHostFromPrincipal" LenientBool, Is("false"),
        kerberos(Some("false")), "Shortens Kerberos names";
    Property "kerberos.removeRealmFromPrincipal" LenientBool, Is("false"),
        kerberos(Some("false")), "Shortens Kerberos names";
    Property "kerberos.canonicalizeHostNames" LenientBool, Is("false"),
        ignored_unless("false", AS_WRITTEN), "Resolves the names of peers for Kerberos";
    Property "ensembleAuthName" Csv, Unset, Honoured,
        "Names of this ensemble that clients may ask for, by the scheme ensemble";
    Property "IPAuthenticationProvider.usexforwardedfor" LenientBool, Is("false"),
        ignored_unless("false", NO_ADMIN), "Trusts X-Forwarded-For of HTTP requests";
    Property "fips-mode" LenientBool, Is("true"), Honoured,
        "Whether certificates between servers are accepted whatever their names";
};

/// The digest algorithm names that the JDK accepts.
const DIGESTS: &[&str] = &[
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

pub(super) const BETWEEN_SERVERS: &[Key] = keys! {
    Own "quorum.auth.enableSasl" StrictBool, Is("false"), Honoured,
        "Whether members can log in to each other by SASL";
    Own "quorum.auth.learnerRequireSasl" StrictBool, Is("false"), Honoured,
        "Whether this server logs in at others";
    Own "quorum.auth.serverRequireSasl" StrictBool, Is("false"), Honoured,
        "Whether others must log in here";
    Own "quorum.auth.learner.saslLoginContext" Text, Is("QuorumLearner"), Honoured,
        "Section of the JAAS file by which this server logs in at others";
    Own "quorum.auth.server.saslLoginContext" Text, Is("QuorumServer"), Honoured,
        "Section of the JAAS file by which members log in here";
    Own "quorum.auth.kerberos.servicePrincipal" Text, Is("zkquorum/localhost"),
        kerberos(Some("zkquorum/localhost")),
        "Kerberos name of the other members; in service/_HOST the second part is the host's name";
};

/// The disposition of keys that apply only to Kerberos authentication.
const fn kerberos(unless: Option<&'static str>) -> Disposition {
    if cfg!(feature = "kerberos") {
        Honoured
    } else {
        Disposition::Ignored { reason: "this build has no Kerberos", unless }
    }
}

const BY_LIBRARY: &str = "the system's Kerberos library finds its configuration itself";
const AS_WRITTEN: &str = "members have the Kerberos names that server.N gives them";
