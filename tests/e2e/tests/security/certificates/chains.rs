//! The kinds of certificate chain that a client presents, and the expected verdicts.

use Verdict::{Accepted, OnlyOursAccepts, OnlyOursRefuses, OursNeedsTls13, Refused};

/// How OpenSSL creates one certificate.
pub(super) struct Certificate {
    /// A command that prints its private key.
    pub(super) key: &'static str,
    /// Lines of `-extfile`, separated by `; `.
    pub(super) extensions: &'static str,
    /// Options of `openssl x509`.
    pub(super) options: &'static str,
}

/// The expected outcome for a chain. The variants for a refusal contain part of the expected
/// Quorate error message. `docs/operating/tls.md` lists the differences from ZooKeeper.
pub(super) enum Verdict {
    Accepted,
    Refused(&'static str),
    OnlyOursRefuses(&'static str),
    OnlyOursAccepts,
    OursNeedsTls13,
}

impl Certificate {
    const fn with_key(self, key: &'static str) -> Certificate {
        Certificate { key, ..self }
    }

    const fn signed(self, options: &'static str) -> Certificate {
        Certificate { options, ..self }
    }
}

const fn having(extensions: &'static str) -> Certificate {
    Certificate { key: P256, extensions, options: "" }
}

pub(super) const PEER: Certificate = having("basicConstraints=CA:FALSE");
const CA: Certificate = having("basicConstraints=critical,CA:TRUE");
const RSA_CA: Certificate = CA.with_key(RSA);
const VERSION_1: Certificate = having("");
/// The JDK accepts a trusted X.509 version 1 certificate as an issuer only if the issuer expires
/// after the issued certificate. The test creates the issued certificate a moment later, so the
/// issuer needs a longer validity.
const VERSION_1_CA: Certificate = VERSION_1.signed("-days 60");
const FOR_ONE_DOMAIN: Certificate =
    having("basicConstraints=CA:TRUE; nameConstraints=critical,permitted;DNS:a.example");

const P256: &str = "openssl genpkey -algorithm EC -pkeyopt group:P-256";
const P384: &str = "openssl genpkey -algorithm EC -pkeyopt group:P-384";
const P521: &str = "openssl genpkey -algorithm EC -pkeyopt group:P-521";
const ED25519: &str = "openssl genpkey -algorithm ED25519";
const RSA: &str = "openssl genpkey -algorithm RSA";
const RSA_PSS: &str = "openssl genpkey -algorithm RSA-PSS";
const RSA_1024: &str = "openssl genrsa 1024";

/// A chain begins with the client's certificate. The trust store contains the last certificate of
/// each chain, except for the chain `stranger`.
#[rustfmt::skip]
pub(super) const CHAINS: &[(&str, &[Certificate], Verdict)] = &[
    // Issuers
    ("plain", &[PEER, CA], Accepted),
    ("stranger", &[PEER, CA], Refused("UnknownIssuer")),
    ("stored", &[PEER], Accepted),
    ("stored-and-expired", &[PEER.signed("-days -1")], Accepted),
    ("by-a-stored-peer", &[PEER, PEER], Refused("lacks basicConstraints CA:TRUE")),
    ("by-a-peer", &[PEER, PEER, CA], Refused("lacks basicConstraints CA:TRUE")),
    ("by-version-1", &[PEER, VERSION_1_CA], OnlyOursRefuses("may not issue")),
    ("intermediate", &[PEER, CA, CA], Accepted),
    ("three-intermediates", &[PEER, CA, CA, CA, CA], Accepted),
    ("path-too-long", &[PEER, CA, having("basicConstraints=CA:TRUE,pathlen:0"), CA], Refused("pathlen")),
    ("ca-cannot-sign", &[PEER, having("basicConstraints=CA:TRUE; keyUsage=cRLSign"), CA], Refused("keyCertSign")),
    ("root-cannot-sign", &[PEER, having("basicConstraints=CA:TRUE; keyUsage=cRLSign")], Refused("keyCertSign")),
    ("peer-with-ca-flag", &[CA, CA], Accepted),
    ("version-1", &[VERSION_1, CA], Accepted),
    ("version-1-below-intermediate", &[VERSION_1, CA, CA], Accepted),
    // Dates
    ("expired", &[PEER.signed("-days -1"), CA], Refused("expires before it becomes valid")),
    ("expired-intermediate", &[PEER, CA.signed("-days -1"), CA], Refused(
        "expires before it becomes valid"
    )),
    ("expired-root", &[PEER, CA.signed("-days -1")], Accepted),
    // Purposes
    ("for-clients", &[having("extendedKeyUsage=critical,clientAuth"), CA], Accepted),
    ("for-servers", &[having("extendedKeyUsage=serverAuth"), CA], Refused("lacks clientAuth")),
    ("any-purpose", &[having("extendedKeyUsage=anyExtendedKeyUsage"), CA], Accepted),
    ("ca-for-servers", &[PEER, having("basicConstraints=CA:TRUE; extendedKeyUsage=serverAuth"), CA], OnlyOursRefuses("lacks clientAuth")),
    ("netscape-server", &[having("nsCertType=server"), CA], Refused("nsCertType")),
    // Other extensions
    ("critical-policy", &[having("certificatePolicies=critical,2.999.1"), CA], Accepted),
    ("cas-with-policies", &[PEER, having(CA_WITH_POLICY), having(CA_WITH_POLICY)], Accepted),
    ("policy-with-qualifier", &[having("certificatePolicies=critical,@p; [p]; policyIdentifier=2.999.1; CPS=http://a.example"), CA], OnlyOursAccepts),
    ("policy-required", &[PEER, having("basicConstraints=CA:TRUE; policyConstraints=critical,requireExplicitPolicy:0"), CA], Refused("2.5.29.36")),
    ("unknown-extension", &[having("2.25.329800735698586629295641978511506172918=ASN1:NULL"), CA], Accepted),
    ("unknown-critical", &[having("2.999.2=critical,ASN1:NULL"), CA], Refused("critical extension")),
    ("permitted-name", &[having("subjectAltName=critical,DNS:x.a.example"), FOR_ONE_DOMAIN, CA], Accepted),
    ("forbidden-name", &[having("subjectAltName=DNS:b.example"), FOR_ONE_DOMAIN, CA], Refused("nameConstraints")),
    // Keys and signatures
    ("sha512", &[PEER.signed("-sha512"), CA], Accepted),
    ("p384", &[PEER.with_key(P384).signed("-sha512"), CA.with_key(P384)], Accepted),
    ("p521", &[PEER.with_key(P521), CA.with_key(P521)], Accepted),
    ("ed25519", &[PEER.with_key(ED25519), CA.with_key(ED25519)], Accepted),
    ("rsa", &[PEER.with_key(RSA), RSA_CA], Accepted),
    ("pss-long-salt", &[PEER.signed("-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:max"), RSA_CA], Accepted),
    ("pss-usual-salt", &[PEER.signed("-sha384 -sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest"), RSA_CA], Accepted),
    ("pss-key", &[PEER.with_key(RSA_PSS), CA.with_key(RSA_PSS)], OursNeedsTls13),
    ("by-a-pss-key", &[PEER, CA.with_key(RSA_PSS)], Accepted),
    ("sha1-rsa", &[PEER.signed("-sha1"), RSA_CA], Accepted),
    ("sha1-p521", &[PEER.signed("-sha1"), CA.with_key(P521)], Accepted),
    ("md5", &[PEER.signed("-md5"), RSA_CA], Refused("MD5, which is unsafe")),
    ("ed448", &[PEER, CA.with_key("openssl genpkey -algorithm ED448")], OnlyOursRefuses("Ed448, which is not supported")),
    ("short-ca-key", &[PEER, CA.with_key(RSA_1024)], OnlyOursRefuses("RSA key of 1024 bits, which is unsafe")),
    ("short-key", &[PEER.with_key(RSA_1024), CA], OnlyOursRefuses("RSA key of 1024 bits, which is unsafe")),
    ("bad-signature", &[PEER.signed("-badsig"), CA], Refused("BadSignature")),
    ("bad-p521-signature", &[PEER.signed("-badsig"), CA.with_key(P521)], Refused("BadSignature")),
    ("bad-pss-signature", &[PEER.signed("-badsig -sigopt rsa_pss_saltlen:max"), CA.with_key(RSA_PSS)], Refused("BadSignature")),
    ("bad-intermediate", &[PEER, CA.signed("-badsig"), CA], Refused("BadSignature")),
    ("cannot-sign", &[having("keyUsage=critical,keyEncipherment"), CA], Refused("lacks digitalSignature")),
];

const CA_WITH_POLICY: &str =
    "basicConstraints=CA:TRUE; certificatePolicies=critical,2.999.1; inhibitAnyPolicy=critical,1";
