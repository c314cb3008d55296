//! Requests that agents send to each other above the gossip layer. Each uses its own connection.

use consul::acl::TokenStore;
use consul::{ApiRequest, ApiResponse};
use keyring::KeyringCommand;
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};
use registry::{CausalSession, NoteSubject};
use std::sync::{Mutex, PoisonError};
use tokio::sync::{Semaphore, mpsc, oneshot};

/// A request with its destination.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct PeerRequestEnvelope {
    /// The destination datacenter. `None` for the datacenter of the receiving agent.
    #[n(0)]
    pub(crate) datacenter: Option<String>,
    #[n(1)]
    pub(crate) request: PeerRequest,
}

/// The operation that one agent requests from another.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum PeerRequest {
    /// Applies a command to the receiver's own keyring. The response is a `Result<Vec<String>,
    /// String>`.
    #[n(0)]
    Keyring(#[n(0)] KeyringCommand),
    /// Applies a keyring command on all agents of the receiver's datacenter. The response is a
    /// [`KeyringStatus`](crate::host::key_rotation::KeyringStatus). The receiver checks the
    /// client's token.
    #[n(1)]
    DatacenterKeyring(#[n(0)] KeyringCommand, #[n(1)] String),
    /// Handles an HTTP request that a client sent to another agent. The response is a
    /// [`ForwardedResponse`](crate::api::datacenters::ForwardedResponse).
    #[n(2)]
    Http(#[n(0)] ForwardedHttpRequest),
    /// Resolves a DNS query. The response is the DNS response message.
    #[n(3)]
    Dns(#[n(0)] ForwardedDnsQuery),
    /// Reports which notes the receiver has seen about a service or an instance. The response is a
    /// [`WriteContext`](registry::VersionVector).
    #[n(4)]
    NotesContext(#[n(0)] NoteSubject),
    /// Responds as soon as the receiver has all notes that this token covers.
    #[n(5)]
    AwaitNotes(#[n(0)] CausalSession),
    /// Passes a request for keys or sessions to the receiver's bridge to Consul. The response is a
    /// [`ForwardedResponse`](crate::api::datacenters::ForwardedResponse).
    #[n(6)]
    ConsulKeys(#[n(0)] ForwardedHttpRequest),
    /// Asks the receiver's bridge whether Consul runs. The response is a
    /// [`ConsulStatus`](crate::from_consul::key_move::ConsulStatus).
    #[n(7)]
    ConsulStatus,
}

/// A forwarded HTTP request.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct ForwardedHttpRequest {
    #[n(0)]
    pub(crate) method: String,
    #[n(1)]
    pub(crate) target: String,
    #[n(2)]
    pub(crate) body: ByteVec,
    /// The client's ACL token. The agent that answers the request checks it.
    #[n(3)]
    pub(crate) token: String,
}

impl ForwardedHttpRequest {
    /// The request for another agent. It names the token, or that agent would apply its own default.
    pub(crate) fn new(request: &ApiRequest<'_>, tokens: &TokenStore) -> ForwardedHttpRequest {
        ForwardedHttpRequest {
            method: request.method.to_owned(),
            target: request.target(),
            body: request.body.to_vec().into(),
            token: tokens.effective_secret(request.token_secret()).to_owned(),
        }
    }

    /// The request as the receiver handles it.
    pub(crate) fn to_request(&self) -> Result<ApiRequest<'_>, ApiResponse> {
        let request = ApiRequest::new(&self.method, &self.target, &self.body)?;
        Ok(request.forwarded(Some(&self.token)))
    }
}

/// A forwarded DNS query.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct ForwardedDnsQuery {
    #[n(0)]
    pub(crate) message: ByteVec,
    /// Whether the client used TCP, which allows a large response.
    #[n(1)]
    pub(crate) is_by_tcp: bool,
    /// The token for DNS of the agent that the client asked.
    #[n(2)]
    pub(crate) token: String,
}

/// A received request and the channel for its response.
#[derive(Debug)]
pub(crate) struct PendingPeerRequest {
    pub(crate) message: PeerRequestEnvelope,
    pub(crate) answer: oneshot::Sender<Vec<u8>>,
}

/// The inbox for requests from other agents.
#[derive(Debug)]
pub(crate) struct PeerInbox {
    sender: mpsc::Sender<PendingPeerRequest>,
    receiver: Mutex<Option<mpsc::Receiver<PendingPeerRequest>>>,
    permits: Semaphore,
}

impl PeerInbox {
    pub(crate) fn new() -> PeerInbox {
        let (sender, receiver) = mpsc::channel(1);
        PeerInbox {
            sender,
            receiver: Mutex::new(Some(receiver)),
            permits: Semaphore::new(PEER_REQUESTS_MAX),
        }
    }

    /// Takes the receiver of the requests. `None` if it has already been taken.
    pub(crate) fn take_receiver(&self) -> Option<mpsc::Receiver<PendingPeerRequest>> {
        self.receiver.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    /// Passes a request to its handler and returns the response. `None` if no handler responds or
    /// too many requests are pending. The sender then tries another agent.
    pub(crate) async fn dispatch(&self, text: &[u8]) -> Option<Vec<u8>> {
        let _seat = self.permits.try_acquire().ok()?;
        let message = minicbor::decode(text).ok()?;
        let (answer, told) = oneshot::channel();
        self.sender.send(PendingPeerRequest { message, answer }).await.ok()?;
        told.await.ok()
    }
}

/// How many requests are handled concurrently. Most of them are blocking queries.
const PEER_REQUESTS_MAX: usize = 1_000;
