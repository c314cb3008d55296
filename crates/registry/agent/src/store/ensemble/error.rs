//! Errors of requests to the ensemble, worded as Consul's clients expect them.

use consul::ApiResponse;
use consul::kv::OperationError;
use quorate_client::Error;
use wire::ErrorCode;

#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum EnsembleError {
    #[error("{0}")]
    Client(#[from] Error),
    /// No server can serve the request, or this server has no member yet.
    #[error("{0}")]
    NoServer(String),
    /// The datacenter's keys are in another store, or may be.
    #[error("{0}")]
    OtherStore(String),
    /// Every attempt conflicted with a concurrent write to the same keys.
    #[error("too many concurrent changes to the same keys: try again")]
    Busy,
    #[error("these keys hold more than {0} MiB: request fewer keys, or only their names")]
    TooMuch(usize),
    #[error(
        "not enough memory to list these keys: request fewer keys, wait until other clients have \
         read their lists, or raise the memory limit of the agents"
    )]
    NoMemory,
    #[error("a transaction of {0} bytes is too large: it writes more than 1 MiB")]
    TooLarge(usize),
    #[error("{}", OperationError::HalfRestored)]
    HalfRestored,
    /// A check that a session depends on is missing or critical.
    #[error("{0}")]
    Check(String),
    #[error("the token lacks a permission")]
    Denied(ApiResponse),
    #[error(
        "the agents' znodes are open to other clients of the ensemble, who could read and change \
         the tokens: give all agents the same login and a path of their own, or set \
         quorate.ensemble_acl = [\"auth::cdrwa\"]"
    )]
    OpenZnodes,
    #[error("the znode {0} was not written by an agent")]
    Unreadable(String),
}

impl EnsembleError {
    /// The HTTP response for this error. Clients retry after status 500, and treat any other status
    /// as a mistake in their request.
    pub(crate) fn http_response(&self, servers: &str) -> ApiResponse {
        match self {
            EnsembleError::Denied(response) => response.clone(),
            EnsembleError::Client(Error::NoAuth) => ApiResponse::text(
                403,
                &format!("Permission denied: the ensemble {servers}: {NOT_ADMITTED}"),
            ),
            EnsembleError::Client(error @ Error::AuthFailed) => ApiResponse::text(
                403,
                &format!("Permission denied: the ensemble {servers}: {error}"),
            ),
            EnsembleError::Client(error) if is_full(error) => ApiResponse::text(
                500,
                &format!("the ensemble {servers} is full: delete keys, or give it more memory"),
            ),
            EnsembleError::Client(error) if error.outcome_unknown() => {
                ApiResponse::text(500, &format!("the ensemble {servers}: {error}"))
            }
            EnsembleError::Client(error) => ApiResponse::text(
                500,
                &format!("No cluster leader: the ensemble {servers}: {error}"),
            ),
            EnsembleError::NoServer(why) => {
                ApiResponse::text(500, &format!("No cluster leader: {why}"))
            }
            EnsembleError::TooMuch(_) | EnsembleError::TooLarge(_) => {
                ApiResponse::text(413, &self.to_string())
            }
            EnsembleError::Busy
            | EnsembleError::NoMemory
            | EnsembleError::HalfRestored
            | EnsembleError::Check(_)
            | EnsembleError::OtherStore(_)
            | EnsembleError::OpenZnodes
            | EnsembleError::Unreadable(_) => ApiResponse::text(500, &self.to_string()),
        }
    }
}

/// Whether the ensemble has refused a write because of its memory limit or a quota.
fn is_full(error: &Error) -> bool {
    if let Error::Transaction { error, .. } = error {
        return is_full(error);
    }
    *error == Error::Refused(ErrorCode::QuotaExceeded)
}

pub(super) const NOT_ADMITTED: &str = "the ACLs of the znodes do not admit this agent: give it the \
    login of the other agents, or list its login in their quorate.ensemble_acl";
