//! Public keys, and the check of a JWT's signature against them.

use super::{JwtError, ring_provider};
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::jwk::{Jwk, PublicKeyUse};
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, Header, Validation};
use serde_json::{Map, Value};
use x509_parser::oid_registry::{
    OID_EC_P256, OID_KEY_TYPE_EC_PUBLIC_KEY, OID_NIST_EC_P384, OID_PKCS1_RSAENCRYPTION,
    OID_SIG_ED25519,
};
use x509_parser::pem::parse_x509_pem;
use x509_parser::prelude::{FromDer, SubjectPublicKeyInfo};

#[derive(Clone, Debug)]
pub(super) struct PublicKey {
    /// Its `kid` in a key set.
    id: Option<String>,
    key: DecodingKey,
}

/// A JWT with an accepted algorithm, whose signature has not been verified.
pub(super) struct SignedJwt<'a> {
    text: &'a str,
    header: Header,
}

impl PublicKey {
    /// Parses a public key or a certificate.
    pub(super) fn from_pem(text: &str) -> Result<PublicKey, &'static str> {
        let (_, pem) = parse_x509_pem(text.trim().as_bytes()).map_err(|_| "it is not PEM")?;
        let info = match pem.parse_x509() {
            Ok(certificate) => Ok(certificate.tbs_certificate.subject_pki),
            Err(_) => SubjectPublicKeyInfo::from_der(&pem.contents).map(|(_, info)| info),
        };
        let info = info.map_err(|_| "it is neither a PUBLIC KEY nor a CERTIFICATE")?;
        let key = decoding_key(&info).ok_or("it is no key for RSA, P-256, P-384 or Ed25519")?;
        Ok(PublicKey { id: None, key })
    }

    /// Parses a JSON Web Key Set. It may also have keys of other kinds and for other purposes.
    pub(super) fn from_jwks(json: &[u8]) -> Result<Vec<PublicKey>, &'static str> {
        let set: Value = serde_json::from_slice(json).unwrap_or_default();
        let keys = set["keys"].as_array().ok_or("the response is not a JSON Web Key Set")?;
        Ok(keys.iter().filter_map(PublicKey::from_jwk).collect())
    }

    fn from_jwk(json: &Value) -> Option<PublicKey> {
        let jwk: Jwk = serde_json::from_value(json.clone()).ok()?;
        let key = DecodingKey::from_jwk(&jwk).ok()?;
        let purpose = jwk.common.public_key_use.unwrap_or(PublicKeyUse::Signature);
        if purpose != PublicKeyUse::Signature || key.family() == AlgorithmFamily::Hmac {
            return None;
        }
        Some(PublicKey { id: jwk.common.key_id, key })
    }

    fn may_have_signed(&self, header: &Header) -> bool {
        self.id.is_none() || header.kid.is_none() || self.id == header.kid
    }
}

impl<'a> SignedJwt<'a> {
    /// If `algorithms` is empty, all with public keys are accepted.
    pub(super) fn parse(text: &'a str, algorithms: &[String]) -> Result<SignedJwt<'a>, JwtError> {
        // A JWT often comes from a file that ends with a line break.
        let text = text.trim();
        let header = jsonwebtoken::decode_header(text).map_err(|it| malformed_error(&it))?;
        let algorithm = header.alg;
        if ring_provider::ring_algorithm(algorithm).is_none() {
            return Err(JwtError::Invalid(format!("the algorithm {algorithm:?} is not supported")));
        }
        let is_used = |name: &String| name.parse::<Algorithm>().is_ok_and(|it| it == algorithm);
        if !algorithms.is_empty() && !algorithms.iter().any(is_used) {
            let why = format!("the algorithm {algorithm:?} is not among the JWTSupportedAlgs");
            return Err(JwtError::Invalid(why));
        }
        Ok(SignedJwt { text, header })
    }

    /// Returns the claims, if one of these keys has signed them.
    pub(super) fn verify(&self, keys: &[PublicKey]) -> Result<Value, JwtError> {
        ring_provider::install();
        // The claims are checked later, by Consul's rules.
        let mut validation = Validation::new(self.header.alg);
        validation.required_spec_claims.clear();
        validation.validate_exp = false;
        validation.validate_aud = false;
        for key in keys.iter().filter(|key| key.may_have_signed(&self.header)) {
            match jsonwebtoken::decode::<Map<String, Value>>(self.text, &key.key, &validation) {
                Ok(decoded) => return Ok(decoded.claims.into()),
                Err(error) if *error.kind() == ErrorKind::InvalidSignature => {}
                Err(error) => return Err(malformed_error(&error)),
            }
        }
        Err(JwtError::Invalid("no key of the auth method has signed the JWT".to_owned()))
    }
}

fn decoding_key(info: &SubjectPublicKeyInfo<'_>) -> Option<DecodingKey> {
    let (kind, bytes) = (&info.algorithm.algorithm, &*info.subject_public_key.data);
    if *kind == OID_PKCS1_RSAENCRYPTION {
        return Some(DecodingKey::from_rsa_der(bytes));
    }
    if *kind == OID_SIG_ED25519 {
        return Some(DecodingKey::from_ed_der(bytes));
    }
    let curve = info.algorithm.parameters.as_ref()?.as_oid().ok()?;
    if *kind == OID_KEY_TYPE_EC_PUBLIC_KEY && (curve == OID_EC_P256 || curve == OID_NIST_EC_P384) {
        return Some(DecodingKey::from_ec_der(bytes));
    }
    None
}

fn malformed_error(error: &jsonwebtoken::errors::Error) -> JwtError {
    JwtError::Invalid(format!("the BearerToken is not a supported JWT: {error}"))
}
