//! Verifies the signatures of the JWTs with which workloads log in. [`consul::acl`] checks their
//! claims.

mod jwks;
mod keys;
mod ring_provider;

#[cfg(test)]
mod tests;

use consul::ApiResponse;
use consul::acl::{JwtKeySource, SignatureRules, StoredAcls, VerifiedJwt};
use jwks::JwksEndpoint;
use keys::{PublicKey, SignedJwt};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use tokio::time::Instant;

/// Keeps the keys that it has downloaded for each auth method, until the method changes.
#[derive(Debug, Default)]
pub(crate) struct JwtVerifier {
    endpoints: Mutex<BTreeMap<String, (SignatureRules, Arc<JwksEndpoint>)>>,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum JwtError {
    #[error("Permission denied: {0}")]
    Invalid(String),
    /// The JWT may be valid.
    #[error("cannot get the keys of the auth method: {0}")]
    NoKeys(String),
}

impl JwtVerifier {
    /// `stored` says which auth methods still exist.
    pub(crate) async fn verify(
        &self,
        jwt: &str,
        rules: SignatureRules,
        stored: &StoredAcls,
    ) -> Result<VerifiedJwt, JwtError> {
        let jwt = SignedJwt::parse(jwt, &rules.algorithms)?;
        let claims = match &rules.keys {
            JwtKeySource::Pem(texts) => {
                jwt.verify(&parse_pem_keys(texts).map_err(JwtError::NoKeys)?)?
            }
            JwtKeySource::Jwks { url, ca_certificates } => {
                let open = || JwksEndpoint::new(url, ca_certificates);
                let endpoint = self.endpoint(&rules, stored, open).map_err(JwtError::NoKeys)?;
                endpoint.verify(&jwt, Instant::now()).await?
            }
        };
        Ok(VerifiedJwt { rules, claims })
    }

    fn endpoint(
        &self,
        rules: &SignatureRules,
        stored: &StoredAcls,
        open: impl FnOnce() -> Result<JwksEndpoint, String>,
    ) -> Result<Arc<JwksEndpoint>, String> {
        let mut endpoints = self.endpoints.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((cached_rules, endpoint)) = endpoints.get(&rules.auth_method)
            && cached_rules == rules
        {
            return Ok(Arc::clone(endpoint));
        }
        let endpoint = Arc::new(open()?);
        endpoints.retain(|name, _| stored.has_auth_method(name));
        endpoints.insert(rules.auth_method.clone(), (rules.clone(), Arc::clone(&endpoint)));
        Ok(endpoint)
    }
}

impl JwtError {
    pub(crate) fn http_response(&self) -> ApiResponse {
        let status = match self {
            JwtError::Invalid(_) => 403,
            JwtError::NoKeys(_) => 500,
        };
        ApiResponse::text(status, &self.to_string())
    }
}

/// Checks the keys, the URL and the certificates of a new auth method, without a download.
pub(crate) fn check_key_settings(keys: &JwtKeySource) -> Result<(), String> {
    match keys {
        JwtKeySource::Pem(texts) => parse_pem_keys(texts).map(drop),
        JwtKeySource::Jwks { url, ca_certificates } => {
            JwksEndpoint::new(url, ca_certificates).map(drop)
        }
    }
}

/// Checks that the URL of a new auth method has keys, if the method has a URL.
pub(crate) async fn check_key_download(keys: &JwtKeySource) -> Result<(), String> {
    let JwtKeySource::Jwks { url, ca_certificates } = keys else { return Ok(()) };
    let result = JwksEndpoint::new(url, ca_certificates)?.download().await;
    // `nomad setup consul` matches on this text.
    result.map(drop).map_err(|why| format!("error checking JWKSURL: {why}"))
}

fn parse_pem_keys(texts: &[String]) -> Result<Vec<PublicKey>, String> {
    let mut keys = Vec::new();
    for (at, text) in texts.iter().enumerate() {
        let key = PublicKey::from_pem(text);
        keys.push(key.map_err(|why| format!("JWTValidationPubKeys[{at}]: {why}"))?);
    }
    Ok(keys)
}
