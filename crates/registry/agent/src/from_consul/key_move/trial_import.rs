//! Finds the records that an import would leave out, while Consul still runs.
//!
//! The import's own requests go to an empty agent in memory, which handles them with the code of a
//! real one. So no rule is written twice.

use super::export::ConsulExport;
use super::external::write_registrations;
use crate::config::acl_files::parse_rules;
use crate::host::start::new_id;
use base::{Rng, Time, WallTime};
use consul::acl::{
    AccessLevel, AclFetchStep, AclHead, AclRequest, AclWriteInputs, Policy, RecordWrite,
    StoredAcls, TokenStore,
};
use consul::{AgentInfo, ApiContext, ApiRequest, ApiResponse, ResponseBodyCache, ResponseOrWait};
use registry::Registry;
use std::sync::{Arc, Mutex, PoisonError};
use web::http::Method;

/// The external records and ACL records that agents refuse, each with the reason.
pub(super) fn find_refused_records(export: &ConsulExport) -> Result<Vec<String>, String> {
    let secret = new_id();
    let agent = Mutex::new(TrialAgent::new(&secret));
    let send = |method: Method, path: &str, body: &str| {
        let request = ApiRequest::new(method.as_str(), path, body.as_bytes());
        let request = ApiRequest { token: Some(&secret), ..request.expect("the path is valid") };
        let response = agent.lock().unwrap_or_else(PoisonError::into_inner).respond(&request);
        Ok((response.status, String::from_utf8_lossy(&response.body).into_owned()))
    };
    let mut refused = write_registrations(&send, &export.external)?;
    if let Some(acls) = &export.acls {
        let problems = acls.clone().write(&send)?.problems;
        refused.extend(problems.into_iter().filter(|it| !acls.problems().contains(it)));
    }
    Ok(refused)
}

struct TrialAgent {
    registry: Registry,
    info: AgentInfo,
    head: AclHead,
    /// The number of ACL writes so far.
    index: u64,
}

impl TrialAgent {
    /// An agent with this management token.
    fn new(secret: &str) -> TrialAgent {
        // No external node has this name.
        let name = new_id();
        let mut store = TokenStore::new(false);
        let management = Policy::for_all_resources(AccessLevel::Write);
        store.add_token(Some(secret), "trial", &[("management", &management)]);
        let mut stored = StoredAcls::new("");
        stored.is_reachable = true;
        store.stored = Some(stored);
        let mut agent = TrialAgent {
            registry: Registry::new(registry::Config::new(&name, 0), Time::ZERO, Rng::new(0)),
            info: AgentInfo { name, acl: Arc::new(store), ..AgentInfo::default() },
            head: AclHead::default(),
            index: 0,
        };
        agent.update_acl_copy(&[]);
        agent
    }

    fn respond(&mut self, request: &ApiRequest<'_>) -> ApiResponse {
        match AclRequest::parse(request, &self.info, Time::ZERO) {
            Some(Ok(parsed)) if parsed.is_write() => self.write_acl_record(&parsed),
            Some(Ok(parsed)) => parsed.read(&self.info.acl),
            Some(Err(refusal)) => refusal,
            None => self.write_catalog(request),
        }
    }

    fn write_catalog(&mut self, request: &ApiRequest<'_>) -> ApiResponse {
        let mut api = ApiContext {
            registry: &mut self.registry,
            cache: &mut ResponseBodyCache::default(),
            agent_info: &self.info,
            now: Time::ZERO,
            wall: NOW,
            out: &mut Vec::new(),
            side_effects: &mut Vec::new(),
        };
        match api.handle_request(request) {
            ResponseOrWait::Now(response) => response,
            ResponseOrWait::Wait { .. } => unreachable!("only a read blocks"),
        }
    }

    fn write_acl_record(&mut self, request: &AclRequest<'_>) -> ApiResponse {
        self.index += 1;
        let inputs = AclWriteInputs {
            head: self.head.clone(),
            head_written: NOW,
            now: NOW,
            id: new_id(),
            secret: new_id(),
            revision: self.index,
            parse_rules,
            jwt: None,
        };
        let plan = match request.plan_write(&self.info.acl, &inputs) {
            Ok(plan) => plan,
            Err(refusal) => return refusal,
        };
        self.head = AclHead::decode(&plan.head, self.index).expect("the plan has a valid head");
        self.update_acl_copy(&plan.records);
        request.written_response(plan, self.index)
    }

    /// Applies the znodes of the last write, to which later records may refer.
    fn update_acl_copy(&mut self, written: &[(String, RecordWrite)]) {
        let copy = Arc::make_mut(&mut self.info.acl).stored.as_mut().expect("`new` has set it");
        let mut fetch = copy.begin_fetch();
        loop {
            if let AclFetchStep::Done(update) = fetch.next_step(&self.head) {
                copy.apply_update(update);
                return;
            }
            for (name, write) in written {
                if let RecordWrite::Create(data) | RecordWrite::Replace(data) = write {
                    fetch.add_record(name, data, (self.index, self.index));
                }
            }
        }
    }
}

/// No token has expired at this time. One that expires during the export is no reason to stop it.
const NOW: WallTime = WallTime(0);
