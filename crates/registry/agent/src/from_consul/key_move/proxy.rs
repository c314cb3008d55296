//! Passes requests for keys and sessions to Consul, through an agent that has the bridge.

use crate::api::datacenters::{FORWARDED_HEADERS, ForwardedResponse, ROUND_TRIP_MAX, WAIT_MAX};
use crate::bridges::consul::build_consul_client;
use crate::config::ConsulBridgeConfig;
use crate::host::GossipHost;
use crate::host::peer_requests::{ForwardedHttpRequest, PeerRequest, PeerRequestEnvelope};
use crate::host::start::StartError;
use crate::store::cluster_view::ClusterView;
use consul::{ApiRequest, ApiResponse};
use minicbor::{Decode, Encode};
use std::io::ErrorKind;
use std::time::Duration;
use tokio::net::TcpStream;
use web::http::Request;

/// What bridges find at Consul's address. Among several findings, the greatest counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub(crate) enum ConsulStatus {
    /// Consul or the bridge is silent, which shows nothing.
    #[n(0)]
    Unknown,
    /// The host refuses the connection.
    #[n(1)]
    Stopped,
    /// Even a Consul that has no leader can get one back.
    #[n(2)]
    Running,
}

/// A bridge's connection to Consul for its callers. It never sends the bridge's own token.
#[derive(Debug)]
pub(crate) struct ConsulKeyProxy(web::Client);

impl ConsulKeyProxy {
    pub(crate) fn new(bridge: &ConsulBridgeConfig) -> Result<Option<ConsulKeyProxy>, StartError> {
        let without_token = ConsulBridgeConfig { token_file: None, ..bridge.clone() };
        Ok(build_consul_client(&without_token)?.map(ConsulKeyProxy))
    }

    pub(crate) async fn probe(&self) -> ConsulStatus {
        match tokio::time::timeout(PROBE_MAX, TcpStream::connect(self.0.address())).await {
            Ok(Ok(_)) => ConsulStatus::Running,
            Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => ConsulStatus::Stopped,
            Ok(Err(_)) | Err(_) => ConsulStatus::Unknown,
        }
    }

    pub(crate) async fn send(&self, forwarded: ForwardedHttpRequest) -> ApiResponse {
        let request = match forwarded.to_request() {
            Ok(request) if request.destination() == consul::RequestDestination::Ensemble => request,
            Ok(_) => return ApiResponse::text(403, "the bridge forwards only keys and sessions"),
            Err(response) => return response,
        };
        let outgoing = Request::builder()
            .method(request.method)
            .uri(request.target())
            .header("X-Consul-Token", request.token.unwrap_or_default())
            .body(request.body.to_vec());
        let Ok(outgoing) = outgoing else {
            return ApiResponse::text(400, "the request is invalid");
        };
        let response = match self.0.fetch(outgoing, WAIT_MAX + ROUND_TRIP_MAX).await {
            Ok(response) => response,
            Err(error) => return unavailable(&format!("Consul does not respond: {error}")),
        };
        let mut headers = Vec::new();
        for name in FORWARDED_HEADERS {
            let value = response.headers().get(name).and_then(|value| value.to_str().ok());
            headers.extend(value.map(|value| (name, value.to_owned().into())));
        }
        ApiResponse {
            status: response.status().as_u16(),
            headers,
            body: response.into_body().into(),
        }
    }
}

/// Has Consul handle a request, and check its token.
pub(crate) async fn forward_to_consul(
    host: &GossipHost,
    view: &ClusterView,
    request: &ApiRequest<'_>,
) -> ApiResponse {
    if request.parameter(FORWARDED_PARAMETER).is_some() {
        return unavailable("an agent of Quorate has taken Consul's address");
    }
    let mut request = request.clone();
    request.query.push((FORWARDED_PARAMETER.into(), "".into()));
    request.limit_wait(WAIT_MAX);
    let message = PeerRequestEnvelope {
        datacenter: None,
        request: PeerRequest::ConsulKeys(ForwardedHttpRequest::new(&request, &host.acl())),
    };
    for bridge in view.bridges.iter().filter(|it| it.is_alive && it.forwards_keys == Some(true)) {
        let answer =
            host.send_peer_message(bridge.address, &message, WAIT_MAX + ROUND_TRIP_MAX).await;
        if let Some(response) =
            answer.and_then(|it| minicbor::decode::<ForwardedResponse>(&it).ok())
        {
            return response.into_answer();
        }
        if request.method != "GET" {
            return ApiResponse::text(
                500,
                "the bridge to Consul did not respond: the outcome is unknown",
            );
        }
    }
    unavailable("no bridge with forward_keys responds")
}

pub(crate) async fn ask_bridges_about_consul(
    host: &GossipHost,
    view: &ClusterView,
) -> ConsulStatus {
    let message = PeerRequestEnvelope { datacenter: None, request: PeerRequest::ConsulStatus };
    let mut status = ConsulStatus::Unknown;
    for bridge in view.bridges.iter().filter(|it| it.is_alive) {
        let answer = host.send_peer_message(bridge.address, &message, 2 * PROBE_MAX).await;
        if let Some(found) = answer.and_then(|it| minicbor::decode(&it).ok()) {
            status = status.max(found);
        }
    }
    status
}

fn unavailable(cause: &str) -> ApiResponse {
    let text = format!(
        "No cluster leader: keys and locks are still Consul's, but {cause}. \
         `quorate agent import-consul` takes them over, or with --empty starts without them"
    );
    ApiResponse::text(500, &text)
}

/// Consul ignores it. It ends a loop if the bridge's URL leads back to this cluster.
const FORWARDED_PARAMETER: &str = "forwarded-by-quorate";
/// How long a bridge waits for a connection to Consul when it is asked whether Consul runs.
const PROBE_MAX: Duration = Duration::from_secs(2);
