//! Sends the calls of transactions, sagas and messages to services.
//!
//! Invariant: every call has a turn of the [`CallScheduler`], passes the [`ServiceCallPolicy`], and
//! then [`ServiceCaller::send`].

use crate::calls::dtm::{FAILURE, ONGOING};
use crate::calls::policy::{PolicyViolation, ServiceCallPolicy, secret_values};
use crate::calls::turns::CallScheduler;
use saga_core::{StepAction, StepRequest, TccStep};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use web::services::{IdempotentRequest, PooledHttpClient, TlsClientConfigs};

/// The policy and the connections for all calls of one process. Clones share them.
#[derive(Clone)]
pub struct ServiceCaller(Arc<ServiceCallerInner>);

struct ServiceCallerInner {
    policy: ServiceCallPolicy,
    client: PooledHttpClient,
    scheduler: CallScheduler,
}

/// The result of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CallResult {
    /// There was no response.
    NoResponse(String),
    /// The service responded with this status and body.
    Response(u16, String),
}

/// Where the protocol of a service puts the result of a call.
#[derive(Clone, Copy, Debug)]
pub(super) enum ServiceProtocol {
    /// In the status alone.
    Quorate,
    /// Also in a word, which may be anywhere in the body.
    Dtm,
}

/// The response of a service.
pub(super) struct ServiceResponse {
    pub(super) status: u16,
    /// The start of the body, without secrets.
    pub(super) text: String,
    /// Whether the body has DTM's word `ONGOING`. Only [`ServiceProtocol::Dtm`] searches for it.
    pub(super) says_ongoing: bool,
    /// The same for the word `FAILURE`.
    pub(super) says_failure: bool,
}

impl ServiceCaller {
    /// The default limit on first calls in flight to one service.
    pub const CALLS_MAX: usize = 256;

    /// Creates a caller that trusts the operating system's CAs. Each service gets up to `calls_max`
    /// first calls at a time, and an eighth as many retries.
    #[must_use]
    pub fn new(policy: ServiceCallPolicy, calls_max: usize) -> ServiceCaller {
        let client = PooledHttpClient::new(TlsClientConfigs::with_system_roots());
        let scheduler = CallScheduler::new(calls_max);
        ServiceCaller(Arc::new(ServiceCallerInner { policy, client, scheduler }))
    }

    pub(crate) fn scheduler(&self) -> &CallScheduler {
        &self.0.scheduler
    }

    pub(crate) fn policy(&self) -> &ServiceCallPolicy {
        &self.0.policy
    }

    /// Sends one request of a step, if this server's policy allows it.
    pub(crate) async fn call_service(
        &self,
        id: &str,
        step: &TccStep,
        action: StepAction,
        request: &StepRequest,
        timeout: Duration,
    ) -> Result<CallResult, PolicyViolation> {
        let mut headers = self.policy().headers_of(&step.headers, request)?;
        headers.extend(barrier_headers(id, step, action));
        let call = IdempotentRequest {
            url: &request.url,
            method: "POST",
            headers: &headers,
            secrets: &secret_values(&step.headers, request, &headers),
            body: request.body(),
            timeout,
        };
        Ok(match self.send(&call, ServiceProtocol::Quorate).await {
            Ok(response) => CallResult::Response(response.status, response.text),
            Err(error) => CallResult::NoResponse(error),
        })
    }

    /// The only place where this crate sends a request to a service. An error is the reason why
    /// there was no response.
    pub(super) async fn send(
        &self,
        call: &IdempotentRequest<'_>,
        protocol: ServiceProtocol,
    ) -> Result<ServiceResponse, String> {
        let client = &self.0.client;
        match protocol {
            ServiceProtocol::Quorate => {
                let (status, text) = client.call(call).await?;
                Ok(ServiceResponse { status, text, says_ongoing: false, says_failure: false })
            }
            ServiceProtocol::Dtm => {
                let (status, text, [says_ongoing, says_failure]) =
                    client.call_and_search(call, [ONGOING, FAILURE]).await?;
                Ok(ServiceResponse { status, text, says_ongoing, says_failure })
            }
        }
    }
}

impl fmt::Debug for ServiceCaller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServiceCaller").finish_non_exhaustive()
    }
}

impl CallResult {
    /// The reason for the failure, or `None` if the call succeeded.
    pub(crate) fn error(&self) -> Option<String> {
        match self {
            CallResult::Response(200..=299, _) => None,
            CallResult::Response(status, text) => Some(format!("{status} {text}")),
            CallResult::NoResponse(text) => Some(text.clone()),
        }
    }
}

/// The headers by which a service's barrier recognizes a call.
pub(super) fn barrier_headers(
    id: &str,
    step: &TccStep,
    action: StepAction,
) -> [(String, String); 3] {
    [
        ("Quorate-Transaction".to_owned(), id.to_owned()),
        ("Quorate-Step".to_owned(), step.name.clone()),
        ("Quorate-Action".to_owned(), action.name().to_owned()),
    ]
}
