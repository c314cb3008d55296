//! The HTTP endpoint for notes: annotations that any client can attach to services and instances,
//! through any agent.
//!
//! Notes are replicated to all agents. For stronger consistency, a client can specify how many
//! agents must take part in a request. A read then includes the notes of that many agents, and a
//! write waits until that many agents have the new note.

use crate::api::datacenters::DatacenterRouter;
use crate::host::GossipHost;
use crate::host::peer_requests::{PeerRequest, PeerRequestEnvelope};
use consul::acl::{AccessLevel, ResourceKind, TokenPermissions};
use registry::model::{RecordKey, RecordValue, Weights};
use registry::{
    CausalSession, Note, NoteContext, NoteSubject, ReplicaBehindError, SubjectNotes, WatchTopic,
};
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;
use std::time::Duration;
use swim::MemberLiveness;
use tokio::task::JoinSet;

/// Why a request is rejected: an HTTP status and a message.
type StatusAndMessage = (u16, String);

/// The parameters of a request.
struct NotesParams {
    subject: NoteSubject,
    /// The versions that the client has already seen.
    seen: CausalSession,
    /// How many agents must take part in the read or write.
    agents: usize,
}

/// The response body of the notes endpoint.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct NotesResponse {
    /// The current notes. There are several if they were written concurrently.
    notes: Vec<NoteJson>,
    /// A token that the client sends with a later write in order to replace these notes.
    context: String,
    /// A token that the client sends with later requests, so that no agent responds with older
    /// state.
    seen: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields, default)]
struct NoteJson {
    weights: Option<WeightsJson>,
    disabled: bool,
    text: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    context: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
struct WeightsJson {
    passing: u16,
    warning: u16,
}

/// Handles a request to `/v1/quorate/notes`.
pub(crate) async fn handle_request(
    datacenters: &DatacenterRouter,
    request: &consul::ApiRequest<'_>,
    validator: &TokenPermissions,
) -> Result<NotesResponse, StatusAndMessage> {
    let mut params = NotesParams::read(request)?;
    if let NoteSubject::Instance(node, _) = &mut params.subject {
        // Node names are case-insensitive, but a note applies only under the registered spelling.
        let host = &datacenters.lan_host;
        if let Some(name) = host.with_registry(|it, _, _| it.node_name(node).map(str::to_owned)) {
            *node = name;
        }
    }
    let access = if request.method == "GET" { AccessLevel::Read } else { AccessLevel::Write };
    authorize(&datacenters.lan_host, validator, access, &params.subject)?;
    match request.method {
        "GET" => read_notes(&datacenters.lan_host, params).await,
        "PUT" => write_service_note(&datacenters.lan_host, params, request.body).await,
        method => Err((405, format!("method {method} not allowed"))),
    }
}

/// Checks that the token has access to the service of `subject`. For an unknown instance, the token
/// needs access to the node instead.
fn authorize(
    host: &GossipHost,
    validator: &TokenPermissions,
    access: AccessLevel,
    subject: &NoteSubject,
) -> Result<(), StatusAndMessage> {
    let (resource, name) = match subject {
        NoteSubject::Service(name) => (ResourceKind::Service, name.clone()),
        NoteSubject::Instance(node, id) => {
            let key = RecordKey::Service(node.clone(), id.clone());
            match host.with_registry(|registry, _, _| registry.winning_record(&key)) {
                Some(RecordValue::Service(service)) => (ResourceKind::Service, service.name),
                Some(RecordValue::Node(_) | RecordValue::Check(_)) | None => {
                    (ResourceKind::Node, node.clone())
                }
            }
        }
    };
    let denied = |response: consul::ApiResponse| {
        (response.status, String::from_utf8_lossy(&response.body).into_owned())
    };
    validator.check_access(resource, access, &name).map_err(denied)
}

/// Waits until this agent has caught up with the versions that a client has seen elsewhere.
pub(crate) async fn wait_until_caught_up(
    host: &GossipHost,
    seen: &CausalSession,
) -> Result<(), StatusAndMessage> {
    let known =
        host.blocking_query(BEHIND_MAX, |registry, is_over| match registry.check_caught_up(seen) {
            Err(ReplicaBehindError(subject)) if !is_over => Err(vec![WatchTopic::Notes(subject)]),
            result => Ok(result),
        });
    known.await.map_err(|behind| (503, format!("{behind}: retry, or ask another agent")))
}

/// Parses the request's `seen` token, if it has one.
pub(crate) fn parse_seen_token(
    request: &consul::ApiRequest<'_>,
) -> Result<Option<CausalSession>, StatusAndMessage> {
    let seen = request.parameter("seen").map(str::parse).transpose();
    seen.map_err(|error| (400, format!("?seen: {error}")))
}

async fn read_notes(
    host: &GossipHost,
    params: NotesParams,
) -> Result<NotesResponse, StatusAndMessage> {
    let NotesParams { subject, mut seen, agents } = params;
    let others = query_peers(host, agents, &PeerRequest::NotesContext(subject.clone())).await?;
    for answer in others {
        // An empty context would count the agent, and miss the notes that only it has.
        let context = minicbor::decode(&answer)
            .map_err(|error| (503, format!("an agent's response cannot be read: {error}")))?;
        seen.observe(&subject, &context);
    }
    wait_until_caught_up(host, &seen).await?;
    Ok(notes_response(host, &subject, seen))
}

async fn write_service_note(
    host: &GossipHost,
    params: NotesParams,
    body: &[u8],
) -> Result<NotesResponse, StatusAndMessage> {
    let NotesParams { subject, mut seen, agents } = params;
    let wanted: NoteJson =
        serde_json::from_slice(body).map_err(|error| (400, format!("invalid note: {error}")))?;
    let vector = wanted.context.as_deref().map(str::parse::<NoteContext>).transpose();
    let vector = vector.map_err(|error| (400, format!("Context: {error}")))?;
    wait_until_caught_up(host, &seen).await?;
    let weights = wanted
        .weights
        .map(|weights| Weights { passing: weights.passing, warning: weights.warning });
    let note = Note { weights, is_disabled: wanted.disabled, text: wanted.text, service: None };
    let written = host.with_registry(|registry, now, out| {
        // Without a context, the write replaces all notes that this agent currently has.
        let vector = vector.unwrap_or_else(|| registry.notes(&subject).context);
        registry.write_service_note(now, &subject, note, &vector, &mut seen, out)
    });
    written.map_err(|refused| (400, refused.to_string()))?;
    let told = notes_response(host, &subject, seen.clone());
    query_peers(host, agents, &PeerRequest::AwaitNotes(seen)).await.map_err(|(status, why)| {
        (status, format!("{why}. The note was written and will spread to all reachable agents"))
    })?;
    Ok(told)
}

fn notes_response(
    host: &GossipHost,
    subject: &NoteSubject,
    mut seen: CausalSession,
) -> NotesResponse {
    let SubjectNotes { notes, context: vector, .. } =
        host.with_registry(|registry, _, _| registry.notes(subject));
    seen.observe(subject, &vector);
    let shape = |note: Note| NoteJson {
        weights: note
            .weights
            .map(|weights| WeightsJson { passing: weights.passing, warning: weights.warning }),
        disabled: note.is_disabled,
        text: note.text,
        context: None,
    };
    let notes = notes.into_iter().map(shape).collect();
    NotesResponse { notes, context: vector.to_string(), seen: seen.to_string() }
}

/// Sends a request to other agents until enough have responded. `agents` is the required number,
/// and includes this agent.
async fn query_peers(
    host: &GossipHost,
    agents: usize,
    request: &PeerRequest,
) -> Result<Vec<Vec<u8>>, StatusAndMessage> {
    let wanted = agents.saturating_sub(1);
    if wanted == 0 {
        return Ok(Vec::new());
    }
    let mut others = live_peer_addresses(host);
    let of = others.len() + 1;
    let message = PeerRequestEnvelope { datacenter: None, request: request.clone() };
    let (mut asked, mut answers) = (JoinSet::new(), Vec::new());
    while answers.len() < wanted {
        // Keep one extra request in flight, so that one slow agent does not delay the client.
        while asked.len() <= wanted - answers.len()
            && let Some(address) = others.pop()
        {
            let (host, message) = (host.clone(), message.clone());
            asked.spawn(async move { host.send_peer_message(address, &message, BEHIND_MAX).await });
        }
        match asked.join_next().await {
            Some(answer) => answers.extend(answer.ok().flatten()),
            None => {
                let count = answers.len() + 1;
                return Err((
                    503,
                    format!("{count} of {of} agents responded, but {agents} are required"),
                ));
            }
        }
    }
    Ok(answers)
}

fn live_peer_addresses(host: &GossipHost) -> Vec<SocketAddr> {
    host.with_members(|swim| {
        let me = swim.me().address;
        let living = swim.members().filter(|znode| znode.state == MemberLiveness::Alive);
        living.map(|znode| znode.record.address).filter(|address| *address != me).collect()
    })
}

impl NotesParams {
    fn read(request: &consul::ApiRequest<'_>) -> Result<NotesParams, StatusAndMessage> {
        let parameter = |name: &str| request.parameter(name).map(str::to_owned);
        let subject = match (parameter("service"), parameter("node"), parameter("id")) {
            (Some(service), None, None) => NoteSubject::Service(service),
            (None, Some(node), Some(id)) => NoteSubject::Instance(node, id),
            _ => return Err((400, "specify ?service=, or ?node= and ?id=".to_owned())),
        };
        let agents = parameter("agents").map_or(Ok(1), |text| text.parse());
        let agents = agents.map_err(|_| (400, "?agents= must be a number".to_owned()))?;
        Ok(NotesParams { subject, seen: parse_seen_token(request)?.unwrap_or_default(), agents })
    }
}

/// How long a client waits for a lagging agent to catch up.
const BEHIND_MAX: Duration = Duration::from_secs(5);
