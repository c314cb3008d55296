//! Calls a service as DTM does.

use crate::calls::caller::{ServiceCaller, ServiceProtocol, ServiceResponse};
use crate::calls::policy::{PolicyViolation, secret_values};
use saga_core::dtm::{DtmMode, DtmTransaction};
use saga_core::{CallOutcome, StepAction, StepRequest, TccStep};
use web::percent_encode;
use web::services::IdempotentRequest;

impl ServiceCaller {
    /// Sends one request of a step, if this server's policy allows it.
    pub(crate) async fn call_dtm_service(
        &self,
        dtm: &DtmTransaction,
        step: &TccStep,
        action: StepAction,
        request: &StepRequest,
    ) -> Result<CallOutcome, PolicyViolation> {
        let headers = self.policy().headers_of(&dtm.headers, request)?;
        let call = IdempotentRequest {
            url: &dtm_url(&request.url, dtm, step, action),
            method: dtm_method(dtm, step),
            headers: &headers,
            secrets: &secret_values(&dtm.headers, request, &headers),
            body: &step.payload,
            timeout: step.timeout(),
        };
        Ok(match self.send(&call, ServiceProtocol::Dtm).await {
            Ok(response) => outcome_of(&response),
            Err(error) => CallOutcome::Failed(error),
        })
    }
}

/// `url` with the parameters by which a service's barrier recognizes the call.
pub(super) fn dtm_url(
    url: &str,
    dtm: &DtmTransaction,
    step: &TccStep,
    action: StepAction,
) -> String {
    // A fragment would swallow the parameters.
    let url = url.split('#').next().unwrap_or_default();
    format!(
        "{url}{}branch_id={}&gid={}&op={}&trans_type={}",
        if url.contains('?') { '&' } else { '?' },
        percent_encode(&step.name),
        percent_encode(&dtm.gid),
        dtm.mode.op(action),
        dtm.mode.name(),
    )
}

pub(super) fn dtm_method(dtm: &DtmTransaction, step: &TccStep) -> &'static str {
    if step.payload.is_empty() && dtm.mode != DtmMode::Xa { "GET" } else { "POST" }
}

/// A word in the body counts with any status, and `ONGOING` takes precedence.
fn outcome_of(response: &ServiceResponse) -> CallOutcome {
    let error = || format!("{} {}", response.status, response.text);
    if response.status == 425 || response.says_ongoing {
        CallOutcome::Ongoing(error())
    } else if response.status == 409 || response.says_failure {
        CallOutcome::Refused(error())
    } else if response.status == 200 {
        CallOutcome::Succeeded
    } else {
        CallOutcome::Failed(error())
    }
}

/// DTM's word for a refusal.
pub(crate) const FAILURE: &str = "FAILURE";
/// DTM's word for work that has not ended yet.
pub(crate) const ONGOING: &str = "ONGOING";
