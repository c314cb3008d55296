//! Dispatches requests from other agents to the components that handle them.

use crate::api::datacenters::{self, DatacenterRouter, ForwardedResponse};
use crate::api::dns_server::DnsServer;
use crate::api::http::HttpApi;
use crate::api::notes_endpoint;
use crate::from_consul::key_move::ConsulKeyProxy;
use crate::host::key_rotation;
use crate::host::peer_requests::{PeerRequest, PeerRequestEnvelope, PendingPeerRequest};
use dns::Transport;
use minicbor::Encode;
use std::sync::Arc;
use tokio::sync::mpsc;

/// The components of an agent that handle requests from other agents.
#[derive(Clone, Debug)]
pub(crate) struct PeerRequestDispatcher {
    pub(crate) datacenters: DatacenterRouter,
    pub(crate) http_api: HttpApi,
    pub(crate) dns_server: DnsServer,
    /// Set if this agent's bridge to Consul forwards keys.
    pub(crate) consul_keys: Option<Arc<ConsulKeyProxy>>,
}

impl PeerRequestDispatcher {
    /// Starts serving requests. Call it inside the runtime that will serve them.
    pub(crate) fn start(&self) {
        let DatacenterRouter { lan_host, wan_host, .. } = &self.datacenters;
        for (host, is_from_afar) in [(Some(lan_host), false), (wan_host.as_ref(), true)] {
            if let Some(messages) = host.and_then(crate::GossipHost::take_request_receiver) {
                tokio::spawn(self.clone().serve_requests(messages, is_from_afar));
            }
        }
    }

    async fn serve_requests(
        self,
        mut messages: mpsc::Receiver<PendingPeerRequest>,
        is_from_afar: bool,
    ) {
        while let Some(PendingPeerRequest { message, answer }) = messages.recv().await {
            let context = self.clone();
            tokio::spawn(async move {
                if let Some(told) = context.handle_request(message, is_from_afar).await {
                    let _ = answer.send(told); // the requester may have left
                }
            });
        }
    }

    async fn handle_request(
        &self,
        message: PeerRequestEnvelope,
        is_from_afar: bool,
    ) -> Option<Vec<u8>> {
        let PeerRequestEnvelope { datacenter, request: control_request } = message;
        if let Some(datacenter) = datacenter.filter(|name| **name != *self.datacenters.own) {
            // A request leaves its datacenter at most once, which prevents loops.
            let can_leave = !is_from_afar && self.datacenters.wan_host.is_some();
            let within = datacenters::WAIT_MAX + datacenters::ROUND_TRIP_MAX;
            return if can_leave {
                self.datacenters.send_request(Some(&datacenter), control_request, within).await
            } else {
                None
            };
        }
        match control_request {
            PeerRequest::Keyring(order) => {
                Some(encode_response(&self.datacenters.lan_host.apply_keyring_command(order).await))
            }
            PeerRequest::DatacenterKeyring(order, token) => Some(encode_response(
                &key_rotation::apply_forwarded_command(&self.datacenters, &order, &token).await,
            )),
            PeerRequest::Http(request) => Some(encode_response(&ForwardedResponse::for_peer(
                self.http_api.handle_forwarded_request(&request).await,
            ))),
            // Other datacenters have their own keys, and so their own bridges.
            PeerRequest::ConsulKeys(_) | PeerRequest::ConsulStatus if is_from_afar => None,
            PeerRequest::ConsulStatus => {
                Some(encode_response(&self.consul_keys.as_ref()?.probe().await))
            }
            PeerRequest::ConsulKeys(request) => {
                let response = self.consul_keys.as_ref()?.send(request).await;
                Some(encode_response(&ForwardedResponse::for_peer(response)))
            }
            PeerRequest::Dns(query) => {
                let by = if query.is_by_tcp { Transport::Tcp } else { Transport::Udp };
                self.dns_server.look_up(by, &query.message, Some(&query.token))
            }
            PeerRequest::NotesContext(subject) => {
                let notes = self
                    .datacenters
                    .lan_host
                    .with_registry(|registry, _, _| registry.notes(&subject));
                Some(encode_response(&notes.context))
            }
            PeerRequest::AwaitNotes(seen) => {
                let known =
                    notes_endpoint::wait_until_caught_up(&self.datacenters.lan_host, &seen).await;
                known.is_ok().then(Vec::new)
            }
        }
    }
}

fn encode_response<T: Encode<()>>(answer: &T) -> Vec<u8> {
    minicbor::to_vec(answer).expect("memory never fails")
}
