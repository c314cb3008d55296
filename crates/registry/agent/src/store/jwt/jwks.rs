//! Downloads the keys at an auth method's `JWKSURL`, and keeps them.
//!
//! A new key works at once, because a JWT that the known keys do not verify causes a download. A
//! key that the issuer has withdrawn stops working after [`KEYS_AGE_MAX`]. While the URL is down,
//! the known keys stay valid, as in Consul.
//!
//! Invariant: whatever clients send, the URL gets one request at a time, and one each second.

use super::JwtError;
use super::keys::{PublicKey, SignedJwt};
use axum::body::Body;
use serde_json::Value;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tls::rustls::RootCertStore;
use tls::rustls::pki_types::CertificateDer;
use tls::rustls::pki_types::pem::PemObject;
use tokio::time::{Instant, sleep_until};
use web::http::Method;
use web::services::{
    RequestUrl, Timeout, TlsClientConfigs, TlsParams, build_request, connect, parse_headers,
};
use web::{ConnectionIo, ConnectionPool};

#[derive(Debug)]
pub(super) struct JwksEndpoint {
    url: RequestUrl,
    connections: ConnectionPool,
    cache: Mutex<CachedKeys>,
    /// A download holds this lock. A login with a current key never waits for it.
    downloads: tokio::sync::Mutex<Downloads>,
}

#[derive(Clone, Debug, Default)]
struct CachedKeys {
    /// From the last download that has succeeded.
    keys: Arc<[PublicKey]>,
    /// Until then, these keys are used without a download.
    current_until: Option<Instant>,
}

#[derive(Debug, Default)]
struct Downloads {
    /// A download may also be cancelled, with the request of its client.
    last_start: Option<Instant>,
    /// When the last complete download started, and its result.
    last_result: Option<(Instant, Result<(), String>)>,
}

impl JwksEndpoint {
    /// If `ca_certificates` is empty, the system's CAs are trusted.
    pub(super) fn new(url: &str, ca_certificates: &str) -> Result<JwksEndpoint, String> {
        let url = RequestUrl::parse(url).map_err(|why| format!("JWKSURL: {why}"))?;
        let trust = if url.is_secure && ca_certificates.is_empty() {
            TlsClientConfigs::with_system_roots()
        } else {
            TlsClientConfigs::with_roots(parse_roots(ca_certificates)?)
        };
        let server = Arc::new((url.clone(), trust));
        Ok(JwksEndpoint {
            url,
            connections: ConnectionPool::new(move |_| open_connection(Arc::clone(&server))),
            cache: Mutex::default(),
            downloads: tokio::sync::Mutex::default(),
        })
    }

    /// Returns the claims of a JWT that has arrived at the time `now`.
    pub(super) async fn verify(
        &self,
        jwt: &SignedJwt<'_>,
        now: Instant,
    ) -> Result<Value, JwtError> {
        let cached = self.lock_cache().clone();
        if cached.current_until.is_some_and(|until| now < until)
            && let Ok(claims) = jwt.verify(&cached.keys)
        {
            return Ok(claims);
        }
        let refreshed = self.refresh(now).await;
        let keys = Arc::clone(&self.lock_cache().keys);
        jwt.verify(&keys).map_err(|error| refreshed.err().map_or(error, JwtError::NoKeys))
    }

    /// Waits for a download that has started after this time. Callers that wait together share it.
    async fn refresh(&self, after: Instant) -> Result<(), String> {
        let mut downloads = self.downloads.lock().await;
        if let Some((started, result)) = &downloads.last_result
            && *started > after
        {
            return result.clone();
        }
        if let Some(previous) = downloads.last_start {
            sleep_until(previous + DOWNLOAD_INTERVAL_MIN).await;
        }
        let started = Instant::now();
        downloads.last_start = Some(started);
        let result = self.download().await;
        self.lock_cache().update(Instant::now(), result.as_deref().ok());
        let result = result.map(drop);
        let has_failed_before = matches!(downloads.last_result, Some((_, Err(_))));
        if !has_failed_before && let Err(error) = &result {
            tracing::warn!(%error, "cannot download an auth method's keys: only known keys work");
        }
        downloads.last_result = Some((started, result.clone()));
        result
    }

    pub(super) async fn download(&self) -> Result<Vec<PublicKey>, String> {
        let keys = Timeout::new(DOWNLOAD_MAX).within(self.request_keys()).await;
        keys.map_err(|why| format!("{}: {why}", self.url))
    }

    async fn request_keys(&self) -> Result<Vec<PublicKey>, String> {
        let headers = [("Accept", "application/json, */*"), ("User-Agent", "Quorate")];
        let headers = parse_headers(&headers.map(|(name, value)| (name.into(), value.into())))?;
        let mut request = build_request(&self.url, &Method::GET, &headers, "");
        // The pool needs an absolute URI. Whether it has TLS is up to `open_connection`.
        let absolute = format!("http://{}{}", self.url.host, request.uri());
        *request.uri_mut() = absolute.parse().map_err(|error| format!("invalid URL: {error}"))?;
        let response = self.connections.send_once(request).await.map_err(|it| it.to_string())?;
        if !response.status().is_success() {
            return Err(format!("the response has the status {}", response.status()));
        }
        let body = web::read_body(Body::new(response.into_body()), JWKS_MAX_BYTES, DOWNLOAD_MAX);
        Ok(PublicKey::from_jwks(&body.await.map_err(|error| error.to_string())?)?)
    }

    fn lock_cache(&self) -> MutexGuard<'_, CachedKeys> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl CachedKeys {
    /// Takes the result of a download. `None` is a failure.
    fn update(&mut self, now: Instant, keys: Option<&[PublicKey]>) {
        match keys {
            Some(keys) => {
                self.keys = keys.into();
                self.current_until = Some(now + KEYS_AGE_MAX);
            }
            None => self.current_until = self.current_until.max(Some(now + RETRY_DELAY)),
        }
    }
}

async fn open_connection(
    server: Arc<(RequestUrl, TlsClientConfigs)>,
) -> io::Result<Box<dyn ConnectionIo>> {
    let (url, trust) = &*server;
    let tls = TlsParams { server_name: "", skips_verification: false, trust, protocol: "http/1.1" };
    let attempt = connect(&url.address, url.is_secure.then_some(tls));
    Timeout::new(DOWNLOAD_MAX).within(attempt).await.map_err(io::Error::other)
}

fn parse_roots(pem: &str) -> Result<RootCertStore, String> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(pem.as_bytes()).flatten());
    if roots.is_empty() && !pem.is_empty() {
        return Err("JWKSCACert has no certificate in PEM format".to_owned());
    }
    Ok(roots)
}

pub(super) const KEYS_AGE_MAX: Duration = Duration::from_secs(300);
/// After a failure, logins with a known key do not wait for another attempt during this time.
const RETRY_DELAY: Duration = Duration::from_secs(60);
const DOWNLOAD_INTERVAL_MIN: Duration = Duration::from_secs(1);
const DOWNLOAD_MAX: Duration = Duration::from_secs(5);
/// A key takes about 500 bytes, or a few thousand with its certificates.
const JWKS_MAX_BYTES: usize = 1 << 20;
