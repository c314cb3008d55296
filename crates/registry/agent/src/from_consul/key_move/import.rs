//! Gives the agents an export of Consul, and has them serve keys from then on.

use super::export::{ConsulExport, with_query};
use super::external::write_registrations;
use crate::from_consul::acl_import::{AclImportReport, SendRequest};
use consul::kv::ZnodeLayout;
use consul::{ConsulKey, IMPORT_PATH, ImportBatch};
use web::http::Method;

/// What an import has done besides writing the keys and sessions.
#[derive(Debug)]
pub struct ConsulImportReport {
    /// `None` if Consul had no ACLs.
    pub acls: Option<AclImportReport>,
    /// Why records of external nodes were left out.
    pub external_problems: Vec<String>,
}

/// How an import learns that Consul has stopped, if the move has had a bridge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConsulStopCheck {
    /// Consul's address must refuse a bridge's connection.
    AskBridges,
    /// The operator has made sure of it.
    Assume,
}

/// Imports the ACLs, the external nodes, the keys and the sessions. An interrupted import can be
/// run again.
///
/// # Errors
/// If the agent refuses, as it does once an import is complete.
pub fn import_consul(
    export: ConsulExport,
    stop_check: ConsulStopCheck,
    agent: SendRequest<'_>,
) -> Result<ConsulImportReport, String> {
    export.check_keys_and_sessions()?;
    let batches: SendRequest<'_> = &|method, path, body| match stop_check {
        ConsulStopCheck::AskBridges => agent(method, path, body),
        ConsulStopCheck::Assume => agent(method, &with_query(path, ASSUME_STOPPED_PARAMETER), body),
    };
    // The ACLs of a second import would bring back the tokens that have been revoked since.
    send_batch(batches, &ImportBatch::default())?;
    let acls = export.acls.map(|acls| acls.write(agent)).transpose()?;
    let external_problems = write_registrations(agent, &export.external)?;
    // A session's TTL runs from its import, so the locks come last.
    let (free, locked) = export.keys.into_iter().partition(|key| key.session.is_none());
    send_keys(batches, free)?;
    for sessions in export.sessions.chunks(BATCH_MAX) {
        let batch = ImportBatch { sessions: sessions.to_vec(), ..ImportBatch::default() };
        send_batch(batches, &batch)?;
    }
    send_keys(batches, locked)?;
    send_batch(batches, &ImportBatch { is_last: true, ..ImportBatch::default() })?;
    Ok(ConsulImportReport { acls, external_problems })
}

fn send_keys(agent: SendRequest<'_>, keys: Vec<ConsulKey>) -> Result<(), String> {
    let mut batch = ImportBatch::default();
    let mut batch_bytes = 0;
    for key in keys {
        let bytes = ZnodeLayout::write_size(&key.key, key.value.as_ref().map_or(0, String::len));
        if batch.keys.len() == BATCH_MAX || batch_bytes + bytes > BATCH_MAX_BYTES {
            send_batch(agent, &std::mem::take(&mut batch))?;
            batch_bytes = 0;
        }
        batch.keys.push(key);
        batch_bytes += bytes;
    }
    send_batch(agent, &batch)
}

fn send_batch(agent: SendRequest<'_>, batch: &ImportBatch) -> Result<(), String> {
    let body = serde_json::to_string(batch).expect("all keys are texts");
    match agent(Method::PUT, IMPORT_PATH, &body)? {
        (200, _) => Ok(()),
        (_, why) => Err(format!("the agent: {why}")),
    }
}

/// Tells the agent of [`ConsulStopCheck::Assume`].
pub(crate) const ASSUME_STOPPED_PARAMETER: &str = "assume-stopped";
/// Keys or sessions in one request.
const BATCH_MAX: usize = 64;
/// Half of what one write to the ensemble may have. A larger key goes alone.
const BATCH_MAX_BYTES: usize = 500_000;
