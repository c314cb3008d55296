//! Signatures by another implementation, and a key server that changes its keys or fails.

use super::jwks::{JwksEndpoint, KEYS_AGE_MAX};
use super::keys::{PublicKey, SignedJwt};
use super::{JwtError, JwtVerifier, check_key_download, check_key_settings};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use consul::acl::{JwtKeySource, SignatureRules, StoredAcls};
use serde::Deserialize;
use serde_json::{Value, json};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use tls::rustls::ServerConfig;
use tls::server::TlsAcceptor;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time::Instant;
use web::ConnectionIo;

#[derive(Deserialize)]
struct Issuer {
    pem: String,
    jwk: Value,
    jwts: Vec<String>,
}

fn issuers() -> [Issuer; 4] {
    serde_json::from_str(include_str!("../../../testdata/jwts.json")).unwrap()
}

fn key_set(keys: &[&Value]) -> Vec<PublicKey> {
    PublicKey::from_jwks(json!({ "keys": keys }).to_string().as_bytes()).unwrap()
}

fn verify(jwt: &str, keys: &[PublicKey]) -> Result<Value, String> {
    SignedJwt::parse(jwt, &[]).and_then(|jwt| jwt.verify(keys)).map_err(|it| it.to_string())
}

fn with_part(jwt: &str, at: usize, json: &Value) -> String {
    let mut parts: Vec<String> = jwt.split('.').map(str::to_owned).collect();
    parts[at] = URL_SAFE_NO_PAD.encode(json.to_string());
    parts.join(".")
}

#[derive(Default)]
struct KeyServer {
    url: String,
    /// The status and the body of its responses.
    response: Mutex<(u16, String)>,
    requests: AtomicUsize,
}

impl KeyServer {
    async fn start(tls: Option<TlsAcceptor>) -> Arc<KeyServer> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let scheme = if tls.is_some() { "https" } else { "http" };
        let url = format!("{scheme}://{}/keys", listener.local_addr().unwrap());
        let server = Arc::new(KeyServer { url, ..KeyServer::default() });
        tokio::spawn(Arc::clone(&server).serve(listener, tls));
        server
    }

    async fn serve(self: Arc<Self>, listener: TcpListener, tls: Option<TlsAcceptor>) {
        loop {
            let (socket, _) = listener.accept().await.unwrap();
            let Some(tls) = &tls else {
                self.respond(socket).await;
                continue;
            };
            if let Ok(stream) = tls.accept(socket).await {
                self.respond(stream).await;
            }
        }
    }

    async fn respond(&self, mut stream: impl ConnectionIo) {
        let mut request = Vec::new();
        while !request.ends_with(b"\r\n\r\n") {
            request.push(stream.read_u8().await.unwrap());
        }
        assert!(request.starts_with(b"GET /keys HTTP/1.1\r\n"));
        self.requests.fetch_add(1, Ordering::SeqCst);
        let (status, body) = self.response.lock().unwrap().clone();
        let response =
            format!("HTTP/1.1 {status} X\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        stream.write_all(response.as_bytes()).await.unwrap();
        stream.flush().await.unwrap();
    }

    fn publish(&self, issuers: &[&Issuer]) {
        let keys: Vec<&Value> = issuers.iter().map(|issuer| &issuer.jwk).collect();
        *self.response.lock().unwrap() = (200, json!({ "keys": keys }).to_string());
    }

    fn source(&self, ca_certificates: &str) -> JwtKeySource {
        JwtKeySource::Jwks { url: self.url.clone(), ca_certificates: ca_certificates.to_owned() }
    }

    fn request_count(&self) -> usize {
        self.requests.load(Ordering::SeqCst)
    }
}

/// The status of a login with this issuer's JWT.
async fn status_at(endpoint: &JwksEndpoint, issuer: &Issuer, now: Instant) -> u16 {
    let result = endpoint.verify(&SignedJwt::parse(&issuer.jwts[0], &[]).unwrap(), now).await;
    result.map_or_else(|error| error.http_response().status, |_| 200)
}

#[test]
fn each_algorithm_is_verified_by_its_own_key_only() {
    let issuers = issuers();
    let pem_keys = issuers.each_ref().map(|it| PublicKey::from_pem(&it.pem).unwrap());
    let web_keys = key_set(&issuers.each_ref().map(|it| &it.jwk));
    for (at, issuer) in issuers.iter().enumerate() {
        for (jwt, keys) in
            issuer.jwts.iter().flat_map(|it| [(it, &pem_keys[..]), (it, &web_keys[..])])
        {
            assert_eq!(verify(&format!("{jwt}\n"), keys), Ok(json!({ "sub": "shop" })));
            let changed = with_part(jwt, 1, &json!({ "sub": "bank" }));
            assert!(verify(&changed, keys).unwrap_err().contains("no key"));
            let others = [&keys[..at], &keys[at + 1..]].concat();
            assert!(verify(jwt, &others).unwrap_err().contains("no key"));
        }
    }
}

#[test]
fn a_jwt_needs_an_accepted_algorithm_with_a_public_key() {
    let [rsa, ..] = issuers();
    let (jwt, keys) = (&rsa.jwts[0], key_set(&[&rsa.jwk]));
    for (jwt, error) in [
        (with_part(jwt, 0, &json!({ "alg": "none" })), "not a supported JWT"),
        (with_part(jwt, 0, &json!({ "alg": "HS256" })), "HS256 is not supported"),
        (with_part(jwt, 0, &json!({ "alg": "ES512" })), "ES512"),
        (jwt.rsplit_once('.').unwrap().0.to_owned() + ".", "no key"),
        (String::new(), "not a supported JWT"),
    ] {
        assert!(verify(&jwt, &keys).unwrap_err().contains(error), "{error}");
    }
    assert!(SignedJwt::parse(jwt, &["ES512".to_owned(), "RS256".to_owned()]).is_ok());
    let refusal = SignedJwt::parse(jwt, &["ES256".to_owned()]).err().unwrap();
    assert!(refusal.to_string().contains("JWTSupportedAlgs"));
}

#[test]
fn a_key_set_may_have_keys_that_are_not_for_signatures() {
    let [rsa, ..] = issuers();
    let mut for_encryption = rsa.jwk.clone();
    for_encryption["use"] = json!("enc");
    let (shared, unknown) = (json!({ "kty": "oct", "k": "YQ" }), json!({ "kty": "new" }));
    assert!(key_set(&[&for_encryption, &shared, &unknown, &json!(7)]).is_empty());
    let mut padded = rsa.jwk.clone();
    padded["n"] = json!(format!("AAAA{}", rsa.jwk["n"].as_str().unwrap()));
    assert!(verify(&rsa.jwts[0], &key_set(&[&unknown, &padded])).is_ok());
}

#[tokio::test]
async fn a_new_key_works_at_once_and_a_withdrawn_one_expires() {
    let ([old, new, ..], server) = (issuers(), KeyServer::start(None).await);
    let endpoint = JwksEndpoint::new(&server.url, "").unwrap();
    server.publish(&[&old]);
    for _ in 0..3 {
        assert_eq!(status_at(&endpoint, &old, Instant::now()).await, 200);
    }
    assert_eq!(server.request_count(), 1);
    server.publish(&[&old, &new]);
    assert_eq!(status_at(&endpoint, &new, Instant::now()).await, 200);
    server.publish(&[&new]);
    assert_eq!(status_at(&endpoint, &old, Instant::now()).await, 200);
    assert_eq!(status_at(&endpoint, &old, Instant::now() + KEYS_AGE_MAX).await, 403);
}

#[tokio::test]
async fn known_keys_work_while_the_url_fails() {
    let ([old, new, ..], server) = (issuers(), KeyServer::start(None).await);
    let endpoint = JwksEndpoint::new(&server.url, "").unwrap();
    server.publish(&[&old]);
    assert_eq!(status_at(&endpoint, &old, Instant::now()).await, 200);
    *server.response.lock().unwrap() = (503, String::new());
    assert_eq!(status_at(&endpoint, &old, Instant::now() + KEYS_AGE_MAX).await, 200);
    *server.response.lock().unwrap() = (200, "<html>".to_owned());
    assert_eq!(status_at(&endpoint, &new, Instant::now()).await, 500);
    assert_eq!(status_at(&endpoint, &old, Instant::now()).await, 200);
    assert_eq!(server.request_count(), 3);
}

#[tokio::test]
async fn logins_with_an_unknown_key_share_a_download() {
    let ([known, unknown, ..], server) = (issuers(), KeyServer::start(None).await);
    server.publish(&[&known]);
    let shared = Arc::new((JwksEndpoint::new(&server.url, "").unwrap(), unknown));
    let (mut logins, now) = (JoinSet::new(), Instant::now());
    for shared in vec![shared; 100] {
        logins.spawn(async move { status_at(&shared.0, &shared.1, now).await });
    }
    assert_eq!(logins.join_all().await, [403; 100]);
    assert_eq!(server.request_count(), 1);
}

#[tokio::test]
async fn a_change_of_the_auth_method_drops_its_keys() {
    let ([old, new, ..], server) = (issuers(), KeyServer::start(None).await);
    let (verifier, stored) = (JwtVerifier::default(), StoredAcls::new("dc1"));
    let rules = |index| SignatureRules {
        auth_method: "nomad".to_owned(),
        index,
        keys: server.source(""),
        algorithms: Vec::new(),
    };
    server.publish(&[&old]);
    assert!(verifier.verify(&old.jwts[0], rules(1), &stored).await.is_ok());
    server.publish(&[&new]);
    assert!(verifier.verify(&old.jwts[0], rules(1), &stored).await.is_ok());
    let result = verifier.verify(&old.jwts[0], rules(2), &stored).await;
    assert!(matches!(result, Err(JwtError::Invalid(_))));
}

#[tokio::test]
async fn keys_come_only_from_a_server_that_the_ca_has_certified() {
    let certify = || rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let (own, other) = (certify(), certify());
    let config = ServerConfig::builder_with_provider(Arc::new(tls::cryptography()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(
            vec![own.cert.der().clone()],
            own.signing_key.serialize_der().try_into().unwrap(),
        );
    let server = KeyServer::start(Some(Arc::new(config.unwrap()).into())).await;
    server.publish(&[&issuers()[0]]);
    assert_eq!(check_key_download(&server.source(&own.cert.pem())).await, Ok(()));
    for ca_certificates in ["", &other.cert.pem()] {
        let error = check_key_download(&server.source(ca_certificates)).await.unwrap_err();
        assert!(error.contains("error checking JWKSURL") && error.contains("TLS"), "{error}");
    }
}

#[test]
fn unusable_key_settings_are_named() {
    let jwks =
        |url: &str, ca: &str| JwtKeySource::Jwks { url: url.into(), ca_certificates: ca.into() };
    let own = rcgen::generate_simple_self_signed([]).unwrap();
    let with_second = |text: &str| JwtKeySource::Pem(vec![own.cert.pem(), text.to_owned()]);
    for (keys, error) in [
        (jwks("nomad:4646/keys", ""), "JWKSURL"),
        (jwks("https://nomad/keys", "ca.pem"), "JWKSCACert"),
        (with_second("key.pem"), "JWTValidationPubKeys[1]: it is not PEM"),
        (with_second(&own.signing_key.serialize_pem()), "[1]: it is neither"),
    ] {
        assert!(check_key_settings(&keys).unwrap_err().contains(error), "{error}");
    }
}
