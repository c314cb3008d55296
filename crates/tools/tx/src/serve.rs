//! `quorate tx serve`.

use crate::Place;
use anyhow::{Context, Result};
use clap::Args;
use quorate_client::Client;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tx_service::{Allowed, Calls, Service, routes};
use web::{Port, PortFlags, Speaks, Web};

#[derive(Debug, Args)]
pub(crate) struct Serve {
    #[command(flatten)]
    place: Place,
    /// Address of the API
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:8700")]
    http: SocketAddr,
    #[command(flatten)]
    protection: PortFlags,
    /// URL at which other servers' clients reach this one [default: that of --http]
    #[arg(long, value_name = "URL")]
    url: Option<String>,
    /// Beginning of URLs at which services may take part; may be repeated
    #[arg(long, value_name = "URL")]
    allow: Vec<String>,
}

impl Serve {
    /// Serves until a signal comes.
    pub(crate) async fn run(&self) -> Result<bool> {
        let allowed = Allowed::new(&self.allow)
            .map_err(|url| anyhow::anyhow!("--allow {url}: expected a URL without .. or %"))?;
        let (speaks, access) = self.protection.open()?;
        let scheme = if matches!(speaks, Speaks::Plain) { "http" } else { "https" };
        let url = self.url.clone().unwrap_or_else(|| format!("{scheme}://{}", self.http));
        let (coordinator, databases) = self.place.open(&url, Some(SWEEP_EVERY)).await?;
        for warning in coordinator.survey().await?.warnings {
            eprintln!("quorate: {warning}");
        }
        let client: Client = self.place.access.builder(&self.place.server)?.connect().await?;
        let domain = coordinator.domain().await?;
        let calls = Calls::new(client, &self.place.root, domain).await?;
        let service = Service::new(coordinator.clone(), databases.0, calls, allowed);
        let (mut stop, mut interrupt) =
            (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
        let port = Port {
            name: "API for transactions",
            address: self.http.ip().to_string(),
            port: self.http.port(),
            idle_max: IDLE_MAX,
            connections_max: CONNECTIONS_MAX,
            speaks,
            access,
        };
        let web = Web::start().context("no thread")?;
        let address = web.open(port, routes(service))?;
        eprintln!("quorate: transactions at {scheme}://{address}");
        tokio::select! {
            _ = stop.recv() => {}
            _ = interrupt.recv() => {}
        }
        // What is under way gets some time; others finish the rest.
        tokio::task::spawn_blocking(move || web.stop()).await?;
        coordinator.close(STOP_MAX).await;
        Ok(true)
    }
}

const SWEEP_EVERY: Duration = Duration::from_secs(5);
/// An answer may take a minute.
const IDLE_MAX: Duration = Duration::from_secs(120);
const CONNECTIONS_MAX: usize = 4_096;
const STOP_MAX: Duration = Duration::from_secs(5);
