//! The bridge to a running Consul: copies the instances of each side into the other side's catalog.
//!
//! Several agents may be configured with the bridge. Among the live ones, the agent whose name
//! sorts first runs the bridge. On both sides, the copies are external records, which belong to no
//! agent. The copies therefore remain while no agent runs the bridge, and the next agent to run it
//! takes them over.
//!
//! Invariant: the bridge removes a copy only after it has read all instances of the other side.
//! Consul omits what a token may not read without saying so, so the bridge asks before each
//! removal.

mod copies;

use crate::config::ConsulBridgeConfig;
use crate::host::GossipHost;
use crate::host::start::StartError;
use agent_core::member_tags;
use copies::{CatalogSnapshot, CatalogWrite, ConsulHealthEntry};
use registry::Registry;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use web::http::{Method, Request};
use web::percent_encode;
use web::{Client, ClientFlags};

/// The tag by which an agent announces that it can run the bridge.
pub(crate) const BRIDGE_TAG: &str = "consul-bridge";

/// The client of Consul's HTTP API, if a bridge is configured.
pub(crate) fn build_consul_client(
    bridge: &ConsulBridgeConfig,
) -> Result<Option<Client>, StartError> {
    let ConsulBridgeConfig { url, token_file, ca_file, cert_file, key_file, .. } = bridge.clone();
    let flags = ClientFlags::from_files(ca_file, [cert_file, key_file], token_file);
    let client = url.map(|url| flags.build_client(&url, None)).transpose();
    client.map_err(|error| StartError::Invalid(format!("quorate.consul_bridge: {error}")))
}

/// Runs the bridge whenever it is this agent's turn.
pub(crate) async fn run(host: GossipHost, client: Client) {
    let bridge = ConsulCatalogBridge { host, client };
    let (mut is_running, mut reported) = (false, BTreeSet::new());
    loop {
        if !bridge.is_active_bridge() {
            is_running = false;
            tokio::time::sleep(RETRY_DELAY).await;
            continue;
        }
        if !std::mem::replace(&mut is_running, true) {
            tracing::info!("this agent now runs the bridge to Consul");
        }
        let (begin, mut problems) = (Instant::now(), BTreeSet::new());
        let indexes = bridge.sync_once(&mut problems).await;
        let indexes =
            indexes.map_err(|why| problems.insert(format!("paused, with all copies kept: {why}")));
        problems.difference(&reported).for_each(|it| tracing::warn!("bridge to Consul: {it}"));
        reported = problems;
        // Pause longer after a slow pass, so that both sides have most of their time for other
        // work.
        tokio::time::sleep(SYNC_INTERVAL_MIN.max(begin.elapsed() * 4).min(LOOK_AGAIN)).await;
        match indexes {
            Ok(indexes) => bridge.wait_for_change(&indexes).await,
            Err(_) => tokio::time::sleep(RETRY_DELAY).await,
        }
    }
}

struct ConsulCatalogBridge {
    host: GossipHost,
    client: Client,
}

/// The state of both sides before a pass: Consul's index for each endpoint in
/// [`WATCHED_ENDPOINTS`], and a digest of the registry.
struct ChangeIndexes([String; 3], u64);

impl ConsulCatalogBridge {
    fn is_active_bridge(&self) -> bool {
        let is_first = self.host.with_members(|swim| {
            let mut earlier = swim.members().filter(|znode| znode.record.name < swim.me().name);
            !swim.is_name_taken()
                && !earlier
                    .any(|it| it.state.is_living() && member_tags(&it).contains_key(BRIDGE_TAG))
        });
        is_first && !self.host.has_partial_view()
    }

    /// Updates the copies on both sides. The instances that either side rejects are reported in
    /// `problems`.
    async fn sync_once(&self, problems: &mut BTreeSet<String>) -> Result<ChangeIndexes, String> {
        let (of_services, names): (_, BTreeMap<String, Option<Vec<String>>>) =
            self.fetch_json(WATCHED_ENDPOINTS[0]).await?;
        let (of_nodes, _): (_, serde::de::IgnoredAny) =
            self.fetch_json(WATCHED_ENDPOINTS[1]).await?;
        let (of_checks, _): (_, serde::de::IgnoredAny) =
            self.fetch_json(WATCHED_ENDPOINTS[2]).await?;
        let mut entries: Vec<ConsulHealthEntry> = Vec::new();
        for name in names.keys() {
            entries.append(
                &mut self
                    .fetch_json(&format!("/v1/health/service/{}", percent_encode(name)))
                    .await?
                    .1,
            );
        }
        let acl = self.host.acl();
        let permissions = acl.bridge_permissions().ok_or("quorate.bridge_token is not valid")?;
        let consul = CatalogSnapshot::of_consul(entries, permissions);
        let (quorate, digest) = self.host.with_registry(|it, _, _| {
            (CatalogSnapshot::of_quorate(it, permissions), registry_digest(it))
        });
        for write in quorate.writes_to_mirror(&consul) {
            if let Some((node, services)) = quorate.originals_of_removed(&write)
                && !self.may_read(node, &services).await?
            {
                let text = "the token may no longer read some of Consul's nodes or services, so their \
                            copies are kept with their last health";
                problems.insert(text.to_owned());
                continue;
            }
            problems.extend(
                self.host.with_registry(|it, now, out| write.apply_to_registry(it, now, out)).err(),
            );
        }
        for write in consul.writes_to_mirror(&quorate) {
            let (path, body) = write.to_consul_request();
            let (status, _, text) = self.send_request(Method::PUT, path, body.to_string()).await?;
            if status != 200 {
                let (CatalogWrite::Set(node, ..) | CatalogWrite::Remove(node, _)) = write;
                problems.insert(format!("Consul rejects a change of the node {node}: {text}"));
            }
        }
        Ok(ChangeIndexes([of_services, of_nodes, of_checks], digest))
    }

    /// Whether Consul lets the bridge's token read these services on a node.
    async fn may_read(&self, node: &str, services: &[&str]) -> Result<bool, String> {
        let wanted = services.iter().map(|name| ("service", *name)).chain([("node", node)]);
        let wanted = wanted
            .map(|(kind, name)| json!({ "Resource": kind, "Segment": name, "Access": "read" }));
        for wanted in wanted.collect::<Vec<_>>().chunks(AUTHORIZE_MAX) {
            let body = json!(wanted).to_string();
            let (status, _, text) = self.send_request(Method::POST, AUTHORIZE_PATH, body).await?;
            let Ok(answers) = serde_json::from_str::<Vec<Value>>(&text) else {
                if status == 403 || status >= 500 {
                    return Err(format!("{AUTHORIZE_PATH}: status {status}: {text}"));
                }
                // ACLs are off, or Consul is older than 1.7. It always has the service of its
                // servers.
                return Ok(!self
                    .fetch_json::<Vec<Value>>("/v1/health/service/consul")
                    .await?
                    .1
                    .is_empty());
            };
            if !answers.iter().all(|answer| answer["Allow"] == true) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Waits until either side has changed, or for [`LOOK_AGAIN`].
    async fn wait_for_change(&self, ChangeIndexes(indexes, since): &ChangeIndexes) {
        let block = |at: usize| {
            let target = format!(
                "{}?index={}&wait={}s",
                WATCHED_ENDPOINTS[at],
                percent_encode(&indexes[at]),
                LOOK_AGAIN.as_secs()
            );
            async move { drop(self.send_request(Method::GET, &target, String::new()).await) }
        };
        let local =
            self.host.watch_services(LOOK_AGAIN, |registry| registry_digest(registry) != *since);
        tokio::select! {
            () = block(0) => {}
            () = block(1) => {}
            () = block(2) => {}
            () = local => {}
        }
    }

    /// Reads JSON and its index from Consul.
    async fn fetch_json<T: DeserializeOwned>(&self, target: &str) -> Result<(String, T), String> {
        let (status, index, text) = self.send_request(Method::GET, target, String::new()).await?;
        if status != 200 {
            return Err(format!("{target}: status {status}: {text}"));
        }
        Ok((index, serde_json::from_str(&text).map_err(|error| format!("{target}: {error}"))?))
    }

    /// Returns the status, the index and the body of Consul's response.
    async fn send_request(
        &self,
        method: Method,
        target: &str,
        body: String,
    ) -> Result<(u16, String, String), String> {
        let request = Request::builder().method(method).uri(target).body(body);
        let response =
            self.client.fetch(request.expect("the target is encoded"), 2 * LOOK_AGAIN).await;
        let response = response.map_err(|error| format!("Consul does not respond: {error}"))?;
        let index = response.headers().get("x-consul-index").and_then(|index| index.to_str().ok());
        let text = String::from_utf8_lossy(response.body()).into_owned();
        Ok((response.status().as_u16(), index.unwrap_or("0").to_owned(), text))
    }
}

/// A number that changes whenever any instance in the registry does.
fn registry_digest(registry: &mut Registry) -> u64 {
    let (index, names) = registry.services();
    names.keys().fold(index, |digest, name| base::mix(digest ^ registry.service(name).index))
}

/// The Consul endpoints that the bridge watches. Every change of an instance changes the index of
/// at least one of them.
const WATCHED_ENDPOINTS: [&str; 3] =
    ["/v1/catalog/services", "/v1/catalog/nodes", "/v1/health/state/any"];
/// Tells what a token may do. Consul's web UI uses it.
const AUTHORIZE_PATH: &str = "/v1/internal/acl/authorize";
/// Consul's limit on the questions in one request.
const AUTHORIZE_MAX: usize = 64;
/// The minimum time between two passes.
const SYNC_INTERVAL_MIN: Duration = Duration::from_millis(100);
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The interval between passes when nothing changes.
const LOOK_AGAIN: Duration = Duration::from_secs(10);
