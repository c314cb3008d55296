//! Forwards requests to other datacenters.
//!
//! One or a few agents of each datacenter join the WAN pool, which gossips at its own, slower pace.
//! These gateways forward requests to each other. All other agents send their cross-datacenter
//! requests to a local gateway.

use crate::host::GossipHost;
use crate::host::peer_requests::{
    ForwardedDnsQuery, ForwardedHttpRequest, PeerRequest, PeerRequestEnvelope,
};
use crate::host::rpc::FRAME_MAX;
use agent_core::member_tags;
use consul::ApiResponse;
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use swim::{MemberLiveness, MemberView};

/// One agent's routes to all datacenters.
#[derive(Clone, Debug)]
pub(crate) struct DatacenterRouter {
    /// The name of the local datacenter.
    pub(crate) own: Arc<str>,
    /// This agent in the LAN pool.
    pub(crate) lan_host: GossipHost,
    /// This agent in the WAN pool, if it is a member.
    pub(crate) wan_host: Option<GossipHost>,
    /// The round-robin counter that spreads requests over the gateways.
    round_robin: Arc<AtomicUsize>,
}

/// An HTTP response, encoded for its return to the forwarding agent.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct ForwardedResponse {
    #[n(0)]
    status: u16,
    #[n(1)]
    headers: Vec<(String, String)>,
    #[n(2)]
    body: ByteVec,
}

impl DatacenterRouter {
    pub(crate) fn new(
        own: &str,
        lan_host: GossipHost,
        wan_host: Option<GossipHost>,
    ) -> DatacenterRouter {
        DatacenterRouter { own: own.into(), lan_host, wan_host, round_robin: Arc::default() }
    }

    /// The names of the other datacenters. Empty unless this agent is in the WAN pool.
    pub(crate) fn remote_names(&self) -> BTreeSet<String> {
        let Some(wide) = &self.wan_host else { return BTreeSet::new() };
        let mut names: BTreeSet<String> = wide.with_members(|swim| {
            let names = swim.members().filter(|view| view.state != MemberLiveness::Left);
            names.filter_map(|view| member_tags(&view).remove(DATACENTER_TAG)).collect()
        });
        names.remove(&*self.own);
        names
    }

    /// Whether this agent depends on a gateway. That is the case if this agent is not in the WAN
    /// pool but another agent of its datacenter is. A gateway that is currently down counts too.
    pub(crate) fn depends_on_gateway(&self) -> bool {
        let leads = |view: MemberView| {
            view.state != MemberLiveness::Left && member_tags(&view).contains_key(WAN_GATEWAY_TAG)
        };
        self.wan_host.is_none() && self.lan_host.with_members(|swim| swim.members().any(leads))
    }

    /// Sends a request to an agent of another datacenter, or to a local gateway if no datacenter is
    /// named. `None` if no route works.
    pub(crate) async fn send_request(
        &self,
        datacenter: Option<&str>,
        request: PeerRequest,
        within: Duration,
    ) -> Option<Vec<u8>> {
        let host = self.wan_host.as_ref().unwrap_or(&self.lan_host);
        let message = PeerRequestEnvelope { datacenter: datacenter.map(str::to_owned), request };
        for way in self.next_hops(datacenter).into_iter().take(WAYS_MAX) {
            if let Some(answer) = host.send_peer_message(way, &message, within).await {
                return Some(answer);
            }
        }
        None
    }

    /// Forwards a client's HTTP request.
    pub(crate) async fn forward_http(
        &self,
        datacenter: Option<&str>,
        request: ForwardedHttpRequest,
    ) -> Option<ApiResponse> {
        let answer = self
            .send_request(datacenter, PeerRequest::Http(request), WAIT_MAX + ROUND_TRIP_MAX)
            .await?;
        minicbor::decode::<ForwardedResponse>(&answer).ok().map(ForwardedResponse::into_answer)
    }

    /// Forwards a DNS query.
    pub(crate) async fn forward_dns(
        &self,
        datacenter: &str,
        query: ForwardedDnsQuery,
    ) -> Option<Vec<u8>> {
        self.send_request(Some(datacenter), PeerRequest::Dns(query), ROUND_TRIP_MAX).await
    }

    /// The addresses of the live agents that can serve as the next hop towards a datacenter, in
    /// round-robin order.
    fn next_hops(&self, datacenter: Option<&str>) -> Vec<SocketAddr> {
        let leads = |view: &MemberView| match (&self.wan_host, datacenter) {
            (Some(_), Some(datacenter)) => {
                member_tags(view).get(DATACENTER_TAG).is_some_and(|name| name == datacenter)
            }
            (Some(_), None) => false,
            (None, _) => member_tags(view).contains_key(WAN_GATEWAY_TAG),
        };
        let mut ways: Vec<SocketAddr> =
            self.wan_host.as_ref().unwrap_or(&self.lan_host).with_members(|swim| {
                let living = swim.members().filter(|view| view.state == MemberLiveness::Alive);
                living.filter(leads).map(|view| view.record.address).collect()
            });
        if !ways.is_empty() {
            let turn = self.round_robin.fetch_add(1, Ordering::Relaxed) % ways.len();
            ways.rotate_left(turn);
        }
        ways
    }
}

impl ForwardedResponse {
    pub(crate) fn new(response: ApiResponse) -> ForwardedResponse {
        let header = |(name, value): (&str, Cow<'_, str>)| (name.to_owned(), value.into_owned());
        let headers = response.headers.into_iter().map(header).collect();
        ForwardedResponse {
            status: response.status,
            headers,
            body: Vec::from(response.body).into(),
        }
    }

    /// The response for another agent's request, which must fit one frame.
    pub(crate) fn for_peer(response: ApiResponse) -> ForwardedResponse {
        if response.body.len() > FRAME_MAX as usize {
            let text = "the response is too large to forward: it has more than 16 MiB";
            return ForwardedResponse::new(ApiResponse::text(413, text));
        }
        ForwardedResponse::new(response)
    }

    /// Whether the response is from a server without a quorum.
    pub(crate) fn lacks_leader(&self) -> bool {
        let mut headers = self.headers.iter();
        headers.any(|(name, value)| name == consul::LeaderContact::KNOWN_HEADER && value == "false")
    }

    pub(crate) fn into_answer(self) -> ApiResponse {
        let headers = self.headers.into_iter().filter_map(|(name, value)| {
            let known = FORWARDED_HEADERS.into_iter().find(|known| *known == name)?;
            Some((known, Cow::Owned(value)))
        });
        ApiResponse {
            status: self.status,
            headers: headers.collect(),
            body: Vec::from(self.body).into(),
        }
    }
}

/// The tag that holds the datacenter of a WAN pool member.
pub(crate) const DATACENTER_TAG: &str = "dc";
/// The tag with which a gateway tells its LAN pool that it is also a member of the WAN pool.
pub(crate) const WAN_GATEWAY_TAG: &str = "wan";
/// The response headers that are preserved between datacenters: all that an [`ApiResponse`] can
/// have.
pub(crate) const FORWARDED_HEADERS: [&str; 18] = [
    "Content-Type",
    "Content-Security-Policy",
    "X-Content-Type-Options",
    "Allow",
    "Age",
    "X-Cache",
    "X-Consul-Index",
    "X-Consul-KnownLeader",
    "X-Consul-LastContact",
    "X-Consul-Effective-Consistency",
    "X-Consul-Default-ACL-Policy",
    "X-Consul-Query-Backend",
    "X-Consul-ContentHash",
    "X-Consul-Reason",
    "X-Consul-Results-Filtered-By-ACLs",
    "X-Quorate-Guard",
    "X-Quorate-Partial",
    "X-Quorate-Age",
];
/// How many agents are tried before a datacenter counts as unreachable.
const WAYS_MAX: usize = 3;
/// The longest wait of a blocking query that was forwarded from another datacenter. After this time
/// the client repeats the query. Keeping the wait short means that a broken WAN link is detected
/// quickly.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(55);
/// The time allowed for the round trip.
pub(crate) const ROUND_TRIP_MAX: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use super::{ApiResponse, ForwardedResponse};

    #[test]
    fn a_forwarded_raw_value_keeps_the_headers_that_protect_browsers() {
        let mut response = ApiResponse::text(200, "<html>");
        response.headers.push(("X-Content-Type-Options", "nosniff".into()));
        response.headers.push(("Content-Security-Policy", "sandbox".into()));
        assert_eq!(ForwardedResponse::new(response.clone()).into_answer(), response);
    }

    #[test]
    fn a_response_that_fits_no_frame_becomes_an_error() {
        let response = ApiResponse::json(200, vec![0; 17 << 20].into());
        assert_eq!(ForwardedResponse::for_peer(response).status, 413);
    }
}
