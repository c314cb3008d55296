//! The `Config` of a JWT auth method, and what it demands of a JWT's claims.
//!
//! The host verifies signatures, because that needs cryptography and may need a download. The rules
//! for times and audiences are those of Consul's `internal/go-sso`.

use crate::body::BodyFields;
use crate::rejection::HttpRejection;
use base::WallTime;
use serde::Serialize;
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};

/// The public keys of a JWT's issuer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JwtKeySource {
    /// A JSON Web Key Set that the host downloads.
    Jwks {
        /// Where it is.
        url: String,
        /// The CAs of that server, as PEM. Empty for those of the system.
        ca_certificates: String,
    },
    /// Public keys or certificates, as PEM.
    Pem(Vec<String>),
}

/// A parsed `Config`.
#[derive(Debug)]
pub(super) struct JwtConfig {
    pub(super) keys: JwtKeySource,
    /// The signature algorithms that are accepted. Empty for all.
    pub(super) algorithms: Vec<String>,
    /// Empty for any.
    issuer: String,
    audiences: Vec<String>,
    /// For each claim, its name below `value`.
    value_names: BTreeMap<String, String>,
    /// For each claim, its name below `list`.
    list_names: BTreeMap<String, String>,
    /// How long a JWT without `exp` is valid.
    expiration_leeway_ms: i64,
    /// How long before `exp` a JWT is valid, if it has no other time.
    not_before_leeway_ms: i64,
    clock_skew_leeway_ms: i64,
}

/// The mapped claims of a JWT, in the form that selectors test.
#[derive(Debug, Default, Serialize)]
pub(super) struct MappedClaims {
    value: BTreeMap<String, String>,
    list: BTreeMap<String, Vec<String>>,
}

impl JwtConfig {
    pub(super) fn parse(config: &Map<String, Value>) -> Result<JwtConfig, HttpRejection> {
        let mut fields = BodyFields::new(config.clone());
        let config = JwtConfig {
            keys: take_key_source(&mut fields)?,
            algorithms: take_algorithms(&mut fields)?,
            issuer: fields.take_string("BoundIssuer")?,
            audiences: fields.take_string_or_strings("BoundAudiences")?,
            value_names: take_mappings(&mut fields, "ClaimMappings")?,
            list_names: take_mappings(&mut fields, "ListClaimMappings")?,
            expiration_leeway_ms: take_leeway(&mut fields, "ExpirationLeeway", TIME_LEEWAY_MS)?,
            not_before_leeway_ms: take_leeway(&mut fields, "NotBeforeLeeway", TIME_LEEWAY_MS)?,
            clock_skew_leeway_ms: take_leeway(&mut fields, "ClockSkewLeeway", SKEW_LEEWAY_MS)?,
        };
        fields.reject_unknown()?;
        Ok(config)
    }

    /// Checks the claims of a JWT whose signature is valid, and maps them.
    pub(super) fn accept(&self, claims: &Value, now: WallTime) -> Result<MappedClaims, String> {
        self.check_times(claims, now)?;
        self.check_audience(&claims["aud"])?;
        if !self.issuer.is_empty() && claims["iss"] != self.issuer {
            return Err(format!("the JWT's issuer {} is not the BoundIssuer", claims["iss"]));
        }
        self.map_claims(claims)
    }

    /// The variables that names may contain, with their values. A missing claim is empty.
    pub(super) fn variables(&self, claims: &MappedClaims) -> BTreeMap<String, String> {
        let mut variables = BTreeMap::new();
        for name in self.value_names.values() {
            let value = claims.value.get(name).cloned().unwrap_or_default();
            variables.insert(format!("value.{name}"), value);
        }
        variables
    }

    fn check_times(&self, claims: &Value, now: WallTime) -> Result<(), String> {
        let issued = time_claim(claims, "iat")?;
        let start = time_claim(claims, "nbf")?.max(issued);
        let (start, end) = match (start, time_claim(claims, "exp")?) {
            (Some(start), Some(end)) => (start, end),
            (Some(start), None) => (start, start.saturating_add(self.expiration_leeway_ms)),
            (None, Some(end)) => (end.saturating_sub(self.not_before_leeway_ms), end),
            (None, None) => return Err("the JWT has none of iat, nbf and exp".to_owned()),
        };
        if now.0 > end.saturating_add(self.clock_skew_leeway_ms) {
            return Err("the JWT has expired".to_owned());
        }
        if now.0 < start.saturating_sub(self.clock_skew_leeway_ms) {
            return Err("the JWT is not valid yet".to_owned());
        }
        Ok(())
    }

    /// A JWT that is meant for another service must not log in, even if no audience is bound.
    fn check_audience(&self, claim: &Value) -> Result<(), String> {
        let audiences = as_list(claim);
        let is_bound = |audience: &Value| self.audiences.iter().any(|bound| audience == bound);
        if audiences.iter().any(is_bound) || (audiences.is_empty() && self.audiences.is_empty()) {
            return Ok(());
        }
        Err(format!("the JWT's audience {claim} is not among the BoundAudiences"))
    }

    fn map_claims(&self, claims: &Value) -> Result<MappedClaims, String> {
        let mut mapped = MappedClaims::default();
        for (path, name) in &self.value_names {
            if let Some(claim) = find_claim(claims, path) {
                mapped.value.insert(name.clone(), claim_text(claim, path)?);
            }
        }
        for (path, name) in &self.list_names {
            let Some(claim) = find_claim(claims, path) else { continue };
            let texts = as_list(claim).iter().map(|item| claim_text(item, path));
            let mut texts = texts.collect::<Result<Vec<_>, _>>()?;
            texts.retain(|text| !text.is_empty());
            mapped.list.insert(name.clone(), texts);
        }
        Ok(mapped)
    }
}

fn take_key_source(fields: &mut BodyFields) -> Result<JwtKeySource, HttpRejection> {
    if fields.take_is_set("OIDCDiscoveryURL") || fields.take_is_set("OIDCDiscoveryCACert") {
        return Err(invalid_method(
            "OIDC discovery is not supported: set JWKSURL to the provider's jwks_uri, and \
             BoundIssuer to its issuer",
        ));
    }
    let url = fields.take_string("JWKSURL")?;
    let ca_certificates = fields.take_string("JWKSCACert")?;
    let keys = fields.take_string_or_strings("JWTValidationPubKeys")?;
    if url.is_empty() == keys.is_empty() {
        return Err(invalid_method("exactly one of JWKSURL and JWTValidationPubKeys must be set"));
    }
    if keys.is_empty() {
        return Ok(JwtKeySource::Jwks { url, ca_certificates });
    }
    if !ca_certificates.is_empty() {
        return Err(invalid_method("JWKSCACert needs a JWKSURL"));
    }
    Ok(JwtKeySource::Pem(keys))
}

fn take_algorithms(fields: &mut BodyFields) -> Result<Vec<String>, HttpRejection> {
    let names = fields.take_string_or_strings("JWTSupportedAlgs")?;
    // A site may list all of Consul's algorithms, although its issuer uses only one.
    let may_be_unused = |name: &str| name == "ES512" && names.len() > 1;
    match names.iter().find(|name| !ALGORITHMS.contains(&name.as_str()) && !may_be_unused(name)) {
        Some(name) => Err(invalid_method(&format!(
            "JWTSupportedAlgs: {name:?} is not one of {}",
            ALGORITHMS.join(", ")
        ))),
        None => Ok(names),
    }
}

fn take_mappings(
    fields: &mut BodyFields,
    field: &str,
) -> Result<BTreeMap<String, String>, HttpRejection> {
    let mappings = fields.take_string_map(field)?;
    let mut names = BTreeSet::new();
    match mappings.values().find(|name| !names.insert(*name)) {
        Some(name) => Err(invalid_method(&format!("{field} maps several claims to {name:?}"))),
        None => Ok(mappings),
    }
}

/// As in Consul, 0 selects the default, and a negative duration means no leeway.
fn take_leeway(
    fields: &mut BodyFields,
    field: &str,
    default_ms: i64,
) -> Result<i64, HttpRejection> {
    Ok(match fields.take_nanos(field)? {
        0 => default_ms,
        nanos => nanos.max(0) / 1_000_000,
    })
}

pub(super) fn invalid_method(why: &str) -> HttpRejection {
    HttpRejection::bad_request(format!("Invalid Auth Method: {why}"))
}

/// In milliseconds since 1970. As in Consul, 0 counts as missing.
fn time_claim(claims: &Value, name: &str) -> Result<Option<i64>, String> {
    let Some(claim) = find_claim(claims, name) else { return Ok(None) };
    let seconds = claim.as_f64().ok_or_else(|| format!("the JWT's {name} is not a number"))?;
    Ok(Some((seconds * 1000.0) as i64).filter(|time| *time != 0))
}

/// `path` is a claim's name, or a JSON pointer.
fn find_claim<'a>(claims: &'a Value, path: &str) -> Option<&'a Value> {
    let claim = if path.starts_with('/') { claims.pointer(path) } else { claims.get(path) };
    claim.filter(|claim| !claim.is_null())
}

/// Issuers write a list of one item as that item.
fn as_list(claim: &Value) -> &[Value] {
    if claim.is_null() {
        return &[];
    }
    claim.as_array().map_or(std::slice::from_ref(claim), Vec::as_slice)
}

fn claim_text(claim: &Value, path: &str) -> Result<String, String> {
    match claim {
        Value::String(text) => Ok(text.clone()),
        Value::Bool(_) | Value::Number(_) => Ok(claim.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => {
            Err(format!("the JWT's claim {path:?} is not a string, a number or a boolean"))
        }
    }
}

const ALGORITHMS: [&str; 9] =
    ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "EdDSA"];
const TIME_LEEWAY_MS: i64 = 150_000;
const SKEW_LEEWAY_MS: i64 = 60_000;
