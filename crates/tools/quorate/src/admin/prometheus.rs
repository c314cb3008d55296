//! The Prometheus metrics port.

mod jmx_names;
mod process;

use crate::admin::routes::reject_trace_method;
use crate::admin::server_ref::ServerRef;
use axum::Router;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use config::MetricsServerConfig;
use metrics::Metrics;
use server::MetricsSnapshot;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use web::run_blocking;

/// The routes of the port.
pub(crate) fn routes(server_ref: Arc<ServerRef>, config: &MetricsServerConfig) -> Router {
    let window = Arc::new(Mutex::new(QuantileWindow::new(config.rotation)));
    let config = Arc::new(config.clone());
    let page = move || {
        let server_ref = Arc::clone(&server_ref);
        let window = Arc::clone(&window);
        let config = Arc::clone(&config);
        run_blocking(move || metrics_page(&server_ref, &window, &config))
    };
    Router::new()
        .route("/metrics", get(page))
        .layer(axum::middleware::map_request(reject_trace_method))
}

/// Renders `/metrics`. The server's own metrics are omitted until it has recovered its data.
fn metrics_page(
    server_ref: &ServerRef,
    window: &Mutex<QuantileWindow>,
    config: &MetricsServerConfig,
) -> Response {
    let mut text = String::new();
    if let Some(view) = server_ref.server_state() {
        let snapshot = view.metrics_snapshot();
        let earlier = {
            let mut window = window.lock().unwrap_or_else(PoisonError::into_inner);
            window.baseline(&snapshot, Instant::now())
        };
        text = metrics::prometheus(&snapshot.view(), &earlier);
        if config.has_jmx_exporter_names {
            text.push_str(&jmx_names::jmx_exporter_metrics(&view, &snapshot.view()));
        }
    }
    if let Some(time) = server_ref.certificate_expiry() {
        text.push_str(&format!(
            "# HELP {CERT_EXPIRY_METRIC} {EXPIRY_HELP}\n# TYPE {CERT_EXPIRY_METRIC} gauge\n{CERT_EXPIRY_METRIC} {time}\n"
        ));
    }
    if config.process {
        text.push_str(&process::process_metrics());
    }
    (StatusCode::OK, [(header::CONTENT_TYPE, CONTENT_TYPE)], text).into_response()
}

/// Two earlier copies of the metrics, which serve as the baseline for quantiles. The older copy is
/// dropped once the newer copy is one `interval` old. Quantiles therefore cover one to two
/// intervals, provided that the port is scraped at least once per interval.
#[derive(Debug)]
struct QuantileWindow {
    interval: Duration,
    older: Arc<Metrics>,
    newer: Arc<Metrics>,
    rotated: Instant,
}

impl QuantileWindow {
    fn new(interval: Duration) -> QuantileWindow {
        let (older, newer) = (Arc::default(), Arc::default());
        QuantileWindow { interval, older, newer, rotated: Instant::now() }
    }

    /// The metrics at the beginning of the window that ends `now`.
    fn baseline(&mut self, snapshot: &MetricsSnapshot, now: Instant) -> Arc<Metrics> {
        if now.saturating_duration_since(self.rotated) >= self.interval {
            let current = Arc::new(snapshot.view().metrics.clone());
            self.older = std::mem::replace(&mut self.newer, current);
            self.rotated = now;
        }
        Arc::clone(&self.older)
    }
}

const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";
const CERT_EXPIRY_METRIC: &str = "http_cert_expiry_timestamp_seconds";
const EXPIRY_HELP: &str = "Expiry of a certificate of the HTTP ports, or of its CA, as Unix time.";
