//! The messages that services exchange through their engines: requests, responses and heartbeats.

use crate::engines::adapter::{AnyEngineAdapter, ServiceMessageKind};
use crate::engines::checker::{StepResult, violated};
use crate::engines::host::{EngineHost, StepContext};
use crate::engines::payload;
use base::Zxid;
use broadcast::{Input, LinkId, ReadLevel, RequestTag};
use bytes::Bytes;

impl EngineHost {
    /// Handles a read or a write that a replica has forwarded. A write is answered immediately.
    pub(super) fn handle_forwarded_request(
        &mut self,
        from: LinkId,
        message: &Bytes,
        scene: &mut StepContext<'_>,
    ) {
        let Some(body) = scene.adapter.message_payload(message) else { return };
        let Some(id) = payload::read_u64(&body, 0) else { return };
        if let Some(linearizable) = body.get(8) {
            self.service.forwarded_reads.insert(id, from);
            let level = match linearizable {
                0 => ReadLevel::Proposed,
                _ => ReadLevel::Linearizable,
            };
            self.inputs.push_back(Input::ReadRequested { context: RequestTag(id), level });
            return;
        }
        if let Some(input) = self.service.propose(scene.adapter, &[id]) {
            self.inputs.push_back(input);
        }
        let seen = Bytes::copy_from_slice(&self.state.last.0.to_be_bytes());
        let message = scene.adapter.wrap_service_payload(ServiceMessageKind::Answer, seen);
        self.inputs.push_back(Input::Answer { to: from, message });
    }

    /// Handles a response from the primary's service. Responses and deliveries must keep their
    /// relative order.
    pub(super) fn handle_response(
        &mut self,
        message: &Bytes,
        scene: &mut StepContext<'_>,
    ) -> StepResult {
        let body = scene.adapter.message_payload(message).unwrap_or_default();
        let Some(seen) = payload::read_u64(&body, 0) else {
            return violated("messages arrive unmodified", format!("{message:?}"));
        };
        let seen = Zxid(seen as i64);
        if let Some(id) = payload::read_u64(&body, 8) {
            let is_open = self.service.reads.contains_key(&id);
            return if is_open {
                self.handle_read_ready(RequestTag(id), seen, scene)
            } else {
                Ok(())
            };
        }
        if seen <= self.state.last {
            return Ok(());
        }
        let (node, has) = (self.node.0, self.state.last);
        let evidence = format!("node {node} has {has}, the primary sent it after {seen}");
        violated("messages keep their order relative to deliveries", evidence)
    }

    pub(crate) fn send_heartbeat(&mut self, link: LinkId, scene: &mut StepContext<'_>) {
        let message = scene.adapter.wrap_service_payload(
            ServiceMessageKind::Heartbeat,
            Bytes::from_static(&HEARTBEAT_PAYLOAD[..]),
        );
        self.inputs.push_back(Input::Heartbeat { link, message });
    }
}

/// Checks a received heartbeat. A follower appends the heartbeats of its observers to its own.
pub(super) fn check_heartbeat(subject: &AnyEngineAdapter, message: &Bytes) -> StepResult {
    match subject.message_payload(message) {
        Some(body) if is_repetition_of(&body, HEARTBEAT_PAYLOAD) => Ok(()),
        other => violated("messages arrive unmodified", format!("{other:?}")),
    }
}

/// Whether `body` consists of the byte string `one`, repeated at least once.
fn is_repetition_of(body: &[u8], one: &[u8]) -> bool {
    !body.is_empty() && body.chunks(one.len()).all(|chunk| chunk == one)
}

/// The content of every heartbeat.
const HEARTBEAT_PAYLOAD: &[u8; 24] = b"a sign of life, at last.";
