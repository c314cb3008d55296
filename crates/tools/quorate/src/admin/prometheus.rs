//! The Prometheus metrics port.

mod process;

use crate::admin::routes::refuse_trace;
use crate::admin::subject::Subject;
use axum::Router;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use config::MetricsPort;
use metrics::Metrics;
use server::Measured;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use web::blocking;

/// The routes of the port.
pub(crate) fn routes(subject: Arc<Subject>, config: &MetricsPort) -> Router {
    let process = config.process;
    let window = Arc::new(Mutex::new(Window::new(config.rotation)));
    let page = move || {
        let (subject, window) = (Arc::clone(&subject), Arc::clone(&window));
        blocking(move || page(&subject, &window, process))
    };
    Router::new().route("/metrics", get(page)).layer(axum::middleware::map_request(refuse_trace))
}

/// Renders `/metrics`. The server's own metrics are omitted until it has recovered its data.
fn page(subject: &Subject, window: &Mutex<Window>, process: bool) -> Response {
    let mut text = match subject.facts().map(|facts| facts.measured()) {
        Some(measured) => {
            let earlier = {
                let mut window = window.lock().unwrap_or_else(PoisonError::into_inner);
                window.earlier(&measured, Instant::now())
            };
            metrics::prometheus(&measured.view(), &earlier)
        }
        None => String::new(),
    };
    if let Some(time) = subject.certificate_expiry() {
        text.push_str(&format!(
            "# HELP {EXPIRY} {EXPIRY_HELP}\n# TYPE {EXPIRY} gauge\n{EXPIRY} {time}\n"
        ));
    }
    if process {
        text.push_str(&process::process_metrics());
    }
    (StatusCode::OK, [(header::CONTENT_TYPE, CONTENT_TYPE)], text).into_response()
}

/// Two earlier copies of the metrics, which serve as the baseline for quantiles. The older copy is
/// dropped once the newer copy is one `interval` old. Quantiles therefore cover one to two
/// intervals, provided that the port is scraped at least once per interval.
#[derive(Debug)]
struct Window {
    interval: Duration,
    older: Arc<Metrics>,
    newer: Arc<Metrics>,
    rotated: Instant,
}

impl Window {
    fn new(interval: Duration) -> Window {
        let (older, newer) = (Arc::default(), Arc::default());
        Window { interval, older, newer, rotated: Instant::now() }
    }

    /// The metrics at the beginning of the window that ends `now`.
    fn earlier(&mut self, measured: &Measured, now: Instant) -> Arc<Metrics> {
        if now.saturating_duration_since(self.rotated) >= self.interval {
            let current = Arc::new(measured.view().metrics.clone());
            self.older = std::mem::replace(&mut self.newer, current);
            self.rotated = now;
        }
        Arc::clone(&self.older)
    }
}

const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";
const EXPIRY: &str = "http_cert_expiry_timestamp_seconds";
const EXPIRY_HELP: &str = "Expiry of a certificate of the HTTP ports, or of its CA, as Unix time.";
