//! Authentication of clients.

use super::split_csv;
use crate::model::{ClientAuthConfig, DigestAlgorithm, OptionalAclSchemes, Secret};
use crate::settings::ResolvedSettings;
use std::collections::BTreeSet;

/// Builds the client authentication settings.
pub(super) fn build_auth(settings: &mut ResolvedSettings) -> ClientAuthConfig {
    let providers = configured_providers(settings);
    let digest = settings.bool("DigestAuthenticationProvider.enabled")
        || providers.contains(&AuthProviderClass::Digest);
    let further_schemes = optional_acl_schemes(settings, &providers);
    let algorithm = settings.text("DigestAuthenticationProvider.digestAlg");
    let super_digest = settings.text("DigestAuthenticationProvider.superDigest");
    ClientAuthConfig {
        skip_acl: settings.bool("skipACL"),
        digest,
        digest_algorithm: match algorithm.as_deref() {
            Some("MD5") => DigestAlgorithm::Md5,
            Some("SHA-224" | "SHA224") => DigestAlgorithm::Sha224,
            Some("SHA-256" | "SHA256") => DigestAlgorithm::Sha256,
            Some("SHA-384" | "SHA384") => DigestAlgorithm::Sha384,
            Some("SHA-512" | "SHA512") => DigestAlgorithm::Sha512,
            Some("SHA-512/224" | "SHA512/224") => DigestAlgorithm::Sha512_224,
            Some("SHA-512/256" | "SHA512/256") => DigestAlgorithm::Sha512_256,
            Some("SHA3-224") => DigestAlgorithm::Sha3_224,
            Some("SHA3-256") => DigestAlgorithm::Sha3_256,
            Some("SHA3-384") => DigestAlgorithm::Sha3_384,
            Some("SHA3-512") => DigestAlgorithm::Sha3_512,
            Some(_) | None => DigestAlgorithm::Sha1,
        },
        super_digest: super_digest.filter(|text| !text.is_empty()).map(Secret::new),
        required_schemes: required_schemes(settings, digest, &further_schemes),
        further_schemes,
    }
}

/// The ZooKeeper authentication provider classes that Quorate also implements.
#[derive(Clone, Copy, PartialEq, Eq)]
enum AuthProviderClass {
    Digest,
    Ip,
    X509,
    Sasl,
    Ensemble,
}

/// Returns the providers named by `authProvider.*`. The part of the key after the dot is not
/// significant. As in ZooKeeper, an unknown class does not prevent startup; its scheme is just
/// unavailable.
fn configured_providers(settings: &mut ResolvedSettings) -> Vec<AuthProviderClass> {
    let mut providers = Vec::new();
    let mut unknown = Vec::new();
    for setting in settings.with_prefix("authProvider.") {
        let class = setting.entry.value.trim().strip_prefix("org.apache.zookeeper.server.auth.");
        match class.and_then(|class| class.strip_suffix("AuthenticationProvider")) {
            Some("Digest") => providers.push(AuthProviderClass::Digest),
            Some("IP") => providers.push(AuthProviderClass::Ip),
            Some("X509") => providers.push(AuthProviderClass::X509),
            Some("SASL") => providers.push(AuthProviderClass::Sasl),
            Some("Ensemble") => providers.push(AuthProviderClass::Ensemble),
            Some(_) | None => unknown.push(setting.entry.clone()),
        }
    }
    for raw_setting in unknown {
        let text =
            format!("{}: has no effect: the scheme of this class is unknown", raw_setting.key);
        settings.warn(&raw_setting.at, text);
    }
    providers
}

fn optional_acl_schemes(
    settings: &ResolvedSettings,
    providers: &[AuthProviderClass],
) -> OptionalAclSchemes {
    let superusers =
        settings.setting("superUser").into_iter().chain(settings.with_prefix("superUser."));
    let names = || split_csv(&settings.text("ensembleAuthName").unwrap_or_default());
    OptionalAclSchemes {
        x509: providers.contains(&AuthProviderClass::X509)
            || settings.is_set_and_effective("secureClientPort")
            || settings.bool("client.portUnification"),
        x509_superuser: settings.text("X509AuthenticationProvider.superUser"),
        sasl: providers.contains(&AuthProviderClass::Sasl),
        any_sasl_user: settings.text("letAnySaslUserDoX"),
        sasl_superusers: superusers
            .map(|setting| setting.entry.value.clone())
            .filter(|name| !name.is_empty())
            .collect(),
        ensemble_names: providers.contains(&AuthProviderClass::Ensemble).then(names),
    }
}

/// Returns the required authentication schemes; a client must use at least one of them. Requiring
/// an unavailable scheme is an error, because it would either lock all clients out or let all of
/// them in.
fn required_schemes(
    settings: &mut ResolvedSettings,
    digest: bool,
    further: &OptionalAclSchemes,
) -> Option<BTreeSet<String>> {
    if settings.bool("sessionRequireClientSASLAuth") {
        if !further.sasl {
            let allowed = format!("true together with {SASL_PROVIDER}");
            settings.reject_key("sessionRequireClientSASLAuth", NO_SASL_SCHEME, &allowed);
        }
        return Some(["sasl".to_owned()].into());
    }
    if !settings.bool("enforce.auth.enabled") {
        return None;
    }
    let Some(listed) = settings.text("enforce.auth.schemes") else {
        let wrong = "enforce.auth.schemes is not set";
        settings.reject_key("enforce.auth.enabled", wrong, SCHEMES_ALLOWED);
        return None;
    };
    let schemes = split_csv(&listed);
    if schemes.is_empty() {
        settings.reject_key("enforce.auth.schemes", "no scheme is named", SCHEMES_ALLOWED);
    }
    for scheme in &schemes {
        let wrong = match scheme.as_str() {
            "digest" if !digest => "DigestAuthenticationProvider.enabled is false",
            "sasl" if !further.sasl => NO_SASL_SCHEME,
            "x509" if !further.x509 => "clients cannot connect with TLS",
            "ensemble" => "the scheme ensemble does not authenticate clients",
            "ip" | "digest" | "sasl" | "x509" => continue,
            unknown => &format!("unknown scheme {unknown:?}"),
        };
        settings.reject_key("enforce.auth.schemes", wrong, SCHEMES_ALLOWED);
    }
    Some(schemes)
}

const SCHEMES_ALLOWED: &str = "enforce.auth.schemes with some of digest, ip, sasl, x509";
const NO_SASL_SCHEME: &str = "authProvider.* does not name the scheme sasl";
const SASL_PROVIDER: &str =
    "authProvider.sasl=org.apache.zookeeper.server.auth.SASLAuthenticationProvider";
