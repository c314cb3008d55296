//! The TCP side of the gossip port: requests from and to other agents.

use super::GossipHost;
use crate::host::peer_requests::{PeerRequestEnvelope, PendingPeerRequest};
use crate::host::rpc::{self, IncomingConnection, IncomingRequest, RpcKind};
use crate::servers::ServerEndpoint;
use keyring::KeyringCommand;
use std::net::SocketAddr;
use std::time::Duration;
use swim::{CallId, Input};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot};

impl GossipHost {
    /// Reads a request from another agent and responds to it.
    pub(super) async fn serve_peer_connection(self, stream: TcpStream, from: SocketAddr) {
        let connection = IncomingConnection::read(stream, &self.0.keys).await;
        self.0.count_message(connection.is_some());
        let request = match connection {
            Some(IncomingConnection::Request(request)) => request,
            Some(IncomingConnection::ToServer(stream, transport)) => {
                if let Some(server) = self.0.server.get() {
                    server.accept(stream, transport);
                }
                return;
            }
            None => return,
        };
        match request.kind {
            RpcKind::Gossip => self.answer_gossip_request(request, from).await,
            // This request may block for a long time, so run it in its own task. Otherwise it would
            // occupy one of the connection slots that gossip needs.
            RpcKind::PeerMessage => drop(tokio::spawn(async move {
                if let Some(answer) = self.0.peer_inbox.dispatch(&request.payload).await {
                    request.respond(&answer, &self.0.keys).await;
                }
            })),
        }
    }

    /// Passes the connections of forwarding agents to this agent's server from now on.
    pub(crate) fn attach_server(&self, server: ServerEndpoint) {
        drop(self.0.server.set(server)); // an agent has one server
    }

    /// Takes the receiver of requests from other agents. `None` if it has already been taken.
    pub(crate) fn take_request_receiver(&self) -> Option<mpsc::Receiver<PendingPeerRequest>> {
        self.0.peer_inbox.take_receiver()
    }

    /// Sends a request to another agent. `None` if that agent does not respond.
    pub(crate) async fn send_peer_message(
        &self,
        to: SocketAddr,
        message: &PeerRequestEnvelope,
        within: Duration,
    ) -> Option<Vec<u8>> {
        let text = minicbor::to_vec(message).expect("memory never fails");
        let answer = rpc::send_request(to, RpcKind::PeerMessage, &text, within, &self.0.keys).await;
        answer.ok().map(Vec::from)
    }

    /// Applies an operator's command to this agent's keyring. Returns all keys, or the error.
    pub(crate) async fn apply_keyring_command(
        &self,
        command: KeyringCommand,
    ) -> Result<Vec<String>, String> {
        let keys = self.0.keys.clone();
        let obeyed = tokio::task::spawn_blocking(move || keys.apply_command(&command));
        match obeyed.await {
            Ok(result) => result.map_err(|error| error.to_string()),
            Err(error) => Err(error.to_string()),
        }
    }

    async fn answer_gossip_request(&self, request: IncomingRequest, from: SocketAddr) {
        let (sender, answer) = oneshot::channel();
        let call = {
            let mut requests = self.0.lock_pending_requests();
            requests.last += 1;
            let call = CallId(requests.last);
            requests.open.insert(call, sender);
            call
        };
        self.feed_gossip(Input::Asked { call, from, bytes: request.payload.clone() });
        let answer = tokio::time::timeout(ANSWER_MAX, answer).await;
        self.0.lock_pending_requests().open.remove(&call);
        if let Ok(Ok(bytes)) = answer {
            request.respond(&bytes, &self.0.keys).await;
        }
    }
}

/// How long the state machine may take to respond to a request.
const ANSWER_MAX: Duration = Duration::from_secs(10);
