//! A forwarding agent's part in its sessions: it shows that it runs, and it ends the sessions whose
//! checks fail. The servers time the TTLs.

use super::{ForwardError, Forwarder, REQUEST_MAX, RETRY_DELAY};
use crate::servers::requests::ServerRequest;
use agent_core::{HEARTBEATS_PER_GRACE, ORPHANED_MESSAGE, failed_check_message, is_orphaned};
use consul::kv::SessionRecord;
use consul::{ApiRequest, ApiResponse};
use registry::view::MEMBER_CHECK;
use registry::{Registry, WatchTopic};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

/// The sessions that depend on a health check of this host.
#[derive(Debug, Default)]
pub(super) struct CheckedSessions {
    by_id: Mutex<BTreeMap<String, SessionRecord>>,
    /// Whether `by_id` is complete. It is not after a start, or a creation with an unknown outcome.
    is_complete: AtomicBool,
    changed: Notify,
}

impl CheckedSessions {
    /// Lock order: take the host's lock first.
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, SessionRecord>> {
        self.by_id.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Marks the list as incomplete when it is dropped, as it is if the client hangs up.
struct PendingCreation<'a>(Option<&'a CheckedSessions>);

impl Drop for PendingCreation<'_> {
    fn drop(&mut self) {
        if let Some(sessions) = self.0 {
            sessions.is_complete.store(false, Ordering::SeqCst);
            sessions.changed.notify_one();
        }
    }
}

impl Forwarder {
    /// Forwards a request that creates this session.
    pub(crate) async fn create_session(
        &self,
        request: &ApiRequest<'_>,
        session: SessionRecord,
    ) -> ApiResponse {
        if !has_local_checks(&session) {
            return self.forward(request).await;
        }
        let complaint = self.0.host.with_registry(|it, _, _| failed_check_message(it, &session));
        if let Some(complaint) = complaint {
            return ApiResponse::text(500, &complaint);
        }
        let sessions = &self.0.sessions;
        let mut pending = PendingCreation(Some(sessions));
        let response = self.forward(request).await;
        let created: serde_json::Value = serde_json::from_slice(&response.body).unwrap_or_default();
        if let Some(id) = created["ID"].as_str() {
            sessions.lock().insert(id.to_owned(), session);
            sessions.changed.notify_one();
            pending.0 = None;
        }
        response
    }

    /// Ends the sessions of this agent's clients at once, since other clients may be waiting for
    /// their locks.
    pub(crate) async fn end_own_sessions(&self) {
        if self.is_active() && !self.0.host.with_members(swim::Swim::is_name_taken) {
            // If no server responds, the sessions end as after a crash.
            drop(timeout(LEAVE_MAX, self.call(&ServerRequest::EndAllSessions, LEAVE_MAX)).await);
        }
    }

    pub(super) async fn send_heartbeats(self) {
        let request = ServerRequest::Heartbeat(self.0.session_grace);
        let mut interval = FIRST_HEARTBEAT_MAX;
        let mut was_served = None;
        loop {
            let result = self.call_json::<Duration>(&request, interval).await;
            match (&result, was_served.replace(result.is_ok())) {
                (Ok(_), None | Some(false)) => tracing::info!("the servers serve keys and locks"),
                (Err(error), Some(true)) => {
                    tracing::warn!(%error, "keys and locks are unavailable")
                }
                (Ok(_), Some(true)) | (Err(_), None | Some(false)) => {}
            }
            match result {
                Ok(next) => {
                    interval = next;
                    sleep(interval).await;
                }
                Err(_) => sleep(RETRY_DELAY.min(interval)).await,
            }
        }
    }

    /// Ends the sessions that an earlier agent with this name has left behind.
    pub(super) async fn end_orphaned_sessions(self) {
        while self.try_end_orphaned_sessions().await.is_err() {
            sleep(RETRY_DELAY).await;
        }
    }

    async fn try_end_orphaned_sessions(&self) -> Result<(), ForwardError> {
        // The grace may be the servers' setting, which only the response to a heartbeat shows.
        let heartbeat = ServerRequest::Heartbeat(self.0.session_grace);
        let interval: Duration = self.call_json(&heartbeat, FIRST_HEARTBEAT_MAX).await?;
        self.0.host.wait_to_succeed_namesake(interval * HEARTBEATS_PER_GRACE).await;
        let listed: Vec<(String, SessionRecord)> =
            self.call_json(&ServerRequest::ListSessions, REQUEST_MAX).await?;
        for (id, session) in listed {
            if is_orphaned(&session, self.0.host.data_id()) {
                self.call_json::<()>(&ServerRequest::EndSession(id.clone()), REQUEST_MAX).await?;
                tracing::info!(session = id, "a session has ended: {ORPHANED_MESSAGE}");
            }
        }
        Ok(())
    }

    pub(super) async fn end_sessions_with_failed_checks(self) {
        let host = &self.0.host;
        let mut listed_at = Instant::now();
        loop {
            // A second agent with this name lacks the checks on which the first one's sessions depend.
            if host.has_partial_view() || host.with_members(swim::Swim::is_name_taken) {
                sleep(RETRY_DELAY).await;
                continue;
            }
            // The list also loses the sessions that have ended.
            let is_old = listed_at.elapsed() > LIST_INTERVAL && !self.0.sessions.lock().is_empty();
            if !self.0.sessions.is_complete.swap(true, Ordering::SeqCst) || is_old {
                listed_at = Instant::now();
                if self.list_checked_sessions().await.is_err() {
                    self.0.sessions.is_complete.store(false, Ordering::SeqCst);
                    sleep(RETRY_DELAY).await;
                    continue;
                }
            }
            let look = |registry: &mut Registry, is_over| self.failed_sessions(registry, is_over);
            let failed = tokio::select! {
                failed = host.blocking_query(LIST_INTERVAL, look) => failed,
                () = self.0.sessions.changed.notified() => continue,
            };
            for (id, why) in failed {
                self.end_session(&id, &why).await;
            }
        }
    }

    async fn list_checked_sessions(&self) -> Result<(), ForwardError> {
        let known: Vec<String> = self.0.sessions.lock().keys().cloned().collect();
        let listed: Vec<(String, SessionRecord)> =
            self.call_json(&ServerRequest::ListSessions, REQUEST_MAX).await?;
        // A session that was created during the call may be missing from its result.
        let mut sessions = self.0.sessions.lock();
        for id in &known {
            sessions.remove(id);
        }
        sessions.extend(listed.into_iter().filter(|(_, session)| has_local_checks(session)));
        Ok(())
    }

    /// The sessions that must end, each with the reason, or else the topic to wait for.
    fn failed_sessions(
        &self,
        registry: &Registry,
        is_over: bool,
    ) -> Result<Vec<(String, String)>, Vec<WatchTopic>> {
        let mut failed = Vec::new();
        for (id, session) in self.0.sessions.lock().iter() {
            failed.extend(failed_check_message(registry, session).map(|why| (id.clone(), why)));
        }
        if failed.is_empty() && !is_over {
            return Err(vec![WatchTopic::Node(registry.name().to_owned())]);
        }
        Ok(failed)
    }

    async fn end_session(&self, id: &str, why: &str) {
        if self.call(&ServerRequest::EndSession(id.to_owned()), REQUEST_MAX).await.is_ok() {
            self.0.sessions.lock().remove(id);
            tracing::info!(session = id, "a session has ended: {why}");
        } else {
            sleep(RETRY_DELAY).await;
        }
    }
}

fn has_local_checks(session: &SessionRecord) -> bool {
    session.node_checks.iter().chain(&session.service_checks).any(|check| check != MEMBER_CHECK)
}

const FIRST_HEARTBEAT_MAX: Duration = Duration::from_secs(3);
const LIST_INTERVAL: Duration = Duration::from_secs(60);
const LEAVE_MAX: Duration = Duration::from_secs(7);
