//! Keys for TLS. Most exist twice: for the client port (`ssl.`) and between servers
//! (`ssl.quorum.`).

use super::DefaultValue::{Derived, Is, Unset};
use super::KeySupport::{Honoured, Inert};
use super::Unit::{Count, Milliseconds};
use super::ValueType::{Address, Choice, Csv, LenientBool, Path, Secret, StrictBool, Text};
use super::{
    KeyDefinition, KeySpelling, PORT, int_at_least, int_or_off, keys, refused, refused_unless,
};

/// Expands each `both` line to two rows, and each `client` line to one row for the client port.
macro_rules! tls {
    ($(both $suffix:literal $kind:expr, $fallback:expr, $disposition:expr, $help:literal;)*
     $(client $only:literal $only_kind:expr, $only_fallback:expr, $only_disposition:expr,
       $only_help:literal;)*) => {
        &[
            $(key_definition(concat!("ssl.", $suffix), $kind, $fallback, $disposition, $help),)*
            $(key_definition(concat!("ssl.quorum.", $suffix), $kind, $fallback, $disposition, $help),)*
            $(key_definition(concat!("ssl.", $only), $only_kind, $only_fallback, $only_disposition,
                $only_help),)*
        ]
    };
}

pub(super) const ROWS: &[KeyDefinition] = tls! {
    both "keyStore.location" Text, Unset, Honoured, "File with the certificate and its key";
    both "keyStore.password" Secret, Unset, Honoured, "Password of the key store";
    both "keyStore.passwordPath" Text, Unset, Honoured, "File with the password of the key store";
    both "keyStore.type" STORE_FORMATS, Unset, Honoured,
        "Format of the key store; by default taken from its extension";
    both "trustStore.location" Text, Unset, Honoured, "File with the trusted certificates";
    both "trustStore.password" Secret, Unset, Honoured, "Password of the trust store";
    both "trustStore.passwordPath" Text, Unset, Honoured,
        "File with the password of the trust store";
    both "trustStore.type" STORE_FORMATS, Unset, Honoured,
        "Format of the trust store; by default taken from its extension";
    both "protocol" Choice(&["TLSv1.3", "TLS", "TLSv1.2"]), Is("TLSv1.3"), Honoured,
        "If set, the only TLS version for clients, and the newest one between servers";
    both "enabledProtocols" Csv, Derived("TLSv1.2 up to protocol"), Honoured,
        "Allowed TLS versions";
    both "ciphersuites" Csv, Derived("all that the TLS library supports"), Honoured,
        "Allowed cipher suites";
    both "hostnameVerification" LenientBool, Is("true"), Honoured, "Verifies the server's host name";
    both "clientHostnameVerification" LenientBool, Derived("true between servers, else false"),
        Honoured, "Also verifies the client's host name; needs hostnameVerification";
    both "allowReverseDnsLookup" LenientBool, Derived("true between servers, else false"),
        Honoured, "Whether a peer's name may be found by reverse DNS lookup";
    both "crl" LenientBool, Unset, Honoured, "Checks the revocation lists that certificates name";
    both "crl.location" Path, Unset, Honoured,
        "File with revocation lists to use instead of fetching them; an extension";
    both "ocsp" LenientBool, Is("false"), Honoured,
        "Queries the OCSP responders that certificates name, and falls back to revocation lists";
    both "clientAuth" Choice(&["need", "want", "none"]), Is("need"), Honoured,
        "Whether a client needs a certificate";
    both "handshakeDetectionTimeoutMillis" int_at_least(1, Milliseconds), Is("5000"), Honoured,
        "Timeout for detecting whether a connection uses TLS";
    both "context.supplier.class" Text, Unset, refused("it is a Java class"),
        "Class that creates the TLS context";
    client "authProvider" Text, Is("x509"),
        refused_unless("x509", "a custom certificate provider would be a Java class"),
        "Scheme that reads client certificates";
    client "sslProvider" Text, Is("JDK"), Inert("the TLS library is rustls"), "TLS library";
};

pub(super) const STORE_FORMATS: super::ValueType = Choice(&["", "JKS", "BCFKS", "PEM", "PKCS12"]);

const fn key_definition(
    name: &'static str,
    value_type: super::ValueType,
    value: super::DefaultValue,
    support: super::KeySupport,
    help: &'static str,
) -> KeyDefinition {
    KeyDefinition {
        name,
        spelling: KeySpelling::Property,
        kind: value_type,
        fallback: value,
        disposition: support,
        help,
    }
}

pub(super) const CLIENT_ROWS: &[KeyDefinition] = keys! {
    Own "secureClientPort" PORT, Unset, Honoured, "Port for clients over TLS";
    Own "secureClientPortAddress" Address, Is("0.0.0.0"), Honoured,
        "Address of secureClientPort";
    Property "client.portUnification" LenientBool, Is("false"), Honoured,
        "Accepts plaintext and TLS on clientPort";
    Property "client.certReload" LenientBool, Is("false"), Honoured,
        "Reloads changed certificates at runtime";
    Property "netty.server.outstandingHandshake.limit" int_or_off(Count), Is("-1"), Honoured,
        "Maximum concurrent TLS handshakes; 0 or less means 4096";
    Property "netty.server.earlyDropSecureConnectionHandshakes" LenientBool, Is("false"), Honoured,
        "Drops TLS handshakes while not serving";
    Property "X509AuthenticationProvider.superUser" Text, Unset, Honoured,
        "Subject of the certificate that becomes the super user";
};

pub(super) const BETWEEN_SERVERS: &[KeyDefinition] = keys! {
    Own "sslQuorum" StrictBool, Is("false"), Honoured, "TLS between servers";
    Own "portUnification" StrictBool, Is("false"), Honoured,
        "Accepts plaintext and TLS between servers";
    Own "sslQuorumReloadCertFiles" StrictBool, Is("false"), Honoured,
        "Reloads changed certificates at runtime";
};
