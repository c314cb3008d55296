//! The requests that a server answers for other agents.

use crate::api::datacenters::ForwardedResponse;
use crate::host::peer_requests::ForwardedHttpRequest;
use bytes::Bytes;
use consul::ApiResponse;
use member_status::MemberStatus;
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use wire::quorum::Membership;

/// The first message of a connection.
#[derive(Clone, Debug, Encode, Decode)]
pub(super) struct Hello {
    #[n(0)]
    pub(super) name: String,
    #[n(1)]
    pub(super) datacenter: String,
    /// The id of the agent's data directory, for the sessions that it creates. Release 1.2 omits it.
    #[n(2)]
    pub(super) data_id: Option<String>,
}

/// Results are JSON, unless a request says otherwise.
#[derive(Clone, Debug, Encode, Decode)]
pub(super) enum ServerRequest {
    /// Handles a client's request. The result is a [`ServerResponse::Http`].
    #[n(0)]
    Http(#[n(0)] ForwardedHttpRequest),
    /// Says that the agent runs, with its own `session_grace`. Returns the time until the next one.
    #[n(1)]
    Heartbeat(#[n(0)] Option<Duration>),
    /// Responds once the ACLs have another revision, or after this time.
    #[n(2)]
    WaitForAcls(#[n(0)] Option<u64>, #[n(1)] Duration),
    /// Returns the `AclUpdate` since this revision.
    #[n(3)]
    FetchAcls(#[n(0)] Option<u64>),
    /// Returns the agent's sessions, each as its id and its record.
    #[n(4)]
    ListSessions,
    /// Ends one of the agent's sessions.
    #[n(5)]
    EndSession(#[n(0)] String),
    /// Ends all of them.
    #[n(6)]
    EndAllSessions,
    /// Ends the sessions of a failed agent, and removes its vote. Has its name and a token.
    #[n(7)]
    ForceLeave(#[n(0)] String, #[n(1)] String),
    /// Returns a [`ServerReport`], with the further fields of a `ServerDescription`.
    #[n(8)]
    Describe,
    /// Adds the calling server as an observer.
    #[n(9)]
    Join,
    /// Handles a request for `/v1/snapshot`, and then closes the connection. For a restore, the
    /// result `Done` asks for the body. An archive follows the [`ServerResponse::Http`] as a
    /// stream.
    #[n(20)]
    Snapshot(#[n(0)] ForwardedHttpRequest),
}

#[derive(Clone, Debug, Encode, Decode)]
pub(super) enum ServerResponse {
    #[n(0)]
    Done(#[n(0)] ByteVec),
    /// The server has no quorum, and has changed nothing. The agent may ask another.
    #[n(1)]
    Unavailable(#[n(0)] String),
    #[n(2)]
    Failed(#[n(0)] String),
    /// The response for a client.
    #[n(3)]
    Http {
        #[n(0)]
        response: ForwardedResponse,
        /// The length of `long_body`.
        #[n(1)]
        long_body_bytes: usize,
        /// The response's body if it is long. It follows in further messages.
        #[cbor(skip)]
        long_body: Bytes,
    },
    /// The server has no room for the request, and closes the connection. The agent may ask
    /// another.
    #[n(4)]
    Full(#[n(0)] String),
}

/// What a server says about itself.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct ServerReport {
    pub(super) name: String,
    /// Its `bootstrap_expect`.
    pub(super) expected: Option<usize>,
    /// Its `autopilot.min_quorum`, or 0.
    pub(super) min_quorum: usize,
    /// Whether it has `autopilot.cleanup_dead_servers = false`.
    pub(super) keeps_dead_servers: bool,
    /// The names of the live servers that it knows.
    pub(super) live_servers: Vec<String>,
    /// The server lines of its member, if it has one.
    pub(super) lines: Option<String>,
    /// The member's status, if it runs.
    pub(super) status: Option<MemberStatus>,
    /// A directory which shows that it has joined an ensemble, or has left one.
    pub(super) old_data: Option<String>,
    /// While it has no member: an agent that is in its catalog, but that gossip has not found.
    pub(super) unreached_agent: Option<String>,
    /// Why it has no running member.
    pub(super) waits_for: String,
}

impl ServerReport {
    pub(super) fn membership(&self) -> Option<Membership> {
        Membership::of_text(self.lines.as_ref()?.as_bytes(), false)
    }

    pub(super) fn is_leader(&self) -> bool {
        let mode = self.status.as_ref().and_then(MemberStatus::mode);
        mode == Some(member_status::ServerMode::Leader)
    }
}

impl ServerResponse {
    pub(super) fn json(result: &impl Serialize) -> ServerResponse {
        ServerResponse::Done(serde_json::to_vec(result).expect("all keys are texts").into())
    }

    pub(super) fn http(mut response: ApiResponse) -> ServerResponse {
        let mut long_body = Bytes::new();
        if response.body.len() > BODY_PART_BYTES {
            long_body = std::mem::take(&mut response.body);
        }
        let response = ForwardedResponse::new(response);
        ServerResponse::Http { response, long_body_bytes: long_body.len(), long_body }
    }

    pub(super) fn lacks_leader(&self) -> bool {
        matches!(self, ServerResponse::Http { response, .. } if response.lacks_leader())
    }

    /// The response for a client, or an error in its place.
    pub(super) fn into_http(self) -> ApiResponse {
        let ServerResponse::Http { response, long_body, .. } = self else {
            return ApiResponse::text(500, MALFORMED);
        };
        let response = response.into_answer();
        if long_body.is_empty() { response } else { ApiResponse { body: long_body, ..response } }
    }

    /// The result, or the reason why there is none.
    pub(super) fn into_json<T: DeserializeOwned>(self) -> Result<T, String> {
        match self {
            ServerResponse::Done(bytes) => {
                serde_json::from_slice(&bytes).map_err(|error| format!("{MALFORMED}: {error}"))
            }
            ServerResponse::Unavailable(why)
            | ServerResponse::Failed(why)
            | ServerResponse::Full(why) => Err(why),
            ServerResponse::Http { .. } => Err(MALFORMED.to_owned()),
        }
    }
}

/// The most of a body that one message carries.
pub(super) const BODY_PART_BYTES: usize = 64 << 10;
const MALFORMED: &str = "a server's response is malformed";
