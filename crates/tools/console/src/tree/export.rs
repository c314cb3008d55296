//! Exports subtrees that fit into memory, and parses the files. `quorate backup` handles larger
//! subtrees.

use super::walk::{SubtreeReader, VisitResult};
use super::{has_hidden_digest, to_api_acl};
use crate::access::Caller;
use crate::api::access::FailureKind;
use crate::api::tree::{Acl, ExportedSubtree, ZnodePathRequest};
use crate::failure::{Result, failure_at_path, invalid_request};
use crate::value;
use base64::Engine;
use quorate_client::Error;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// An exported file.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SubtreeExportFile {
    format: String,
    /// The path of the subtree's root. Stored exports of 0.1 lack it.
    source: Option<String>,
    /// The znodes, keyed by their path relative to the subtree's root. The root's key is empty. In
    /// key order, a parent precedes its children.
    pub(super) znodes: BTreeMap<String, ExportFileEntry>,
}

/// A znode. Without `text` and `base64` its data is null.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ExportFileEntry {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) text: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) base64: Option<String>,
    pub(super) acl: Vec<Acl>,
}

pub(crate) async fn export(
    caller: &Caller<'_>,
    ZnodePathRequest { path }: ZnodePathRequest,
) -> Result<ExportedSubtree> {
    let (file, ephemerals) = read_subtree(caller, &path).await?;
    let text = serde_json::to_string_pretty(&file).expect("all keys are strings") + "\n";
    if text.len() > FILE_BYTES_MAX {
        return Err(too_large_failure());
    }
    let hidden = file.znodes.values().filter(|entry| entry.acl.iter().any(has_hidden_digest));
    let (znodes, hidden_digests) = (file.znodes.len() as u64, hidden.count() as u64);
    Ok(ExportedSubtree { file: text, znodes, ephemerals, hidden_digests })
}

/// Returns the subtree without its ephemeral znodes, and the number of ephemeral znodes omitted.
/// Fails if any other znode cannot be read.
pub(super) async fn read_subtree(
    caller: &Caller<'_>,
    top: &str,
) -> Result<(SubtreeExportFile, u64)> {
    let (client, chroot) = (caller.client().await?, &caller.servers()?.connect.chroot);
    if client.descendant_count(top).await.map_err(failure_at_path(top))? >= ZNODES_MAX as u64 {
        return Err(too_large_failure());
    }
    let mut reader = SubtreeReader::names_only(client.clone(), top).with_data();
    let (mut znodes, mut ephemerals, mut bytes) = (BTreeMap::new(), 0, 0);
    let is_system = |path: &str| top == "/" && (chroot.add(path) + "/").starts_with("/zookeeper/");
    while !reader.is_done() {
        let mut batch = Vec::new();
        for visit in reader.next_batch().await? {
            match visit {
                VisitResult::Read(path, ..) | VisitResult::Denied(path) if is_system(&path) => {}
                VisitResult::Read(_, _, stat) if stat.ephemeral_owner != 0 => ephemerals += 1,
                VisitResult::Read(path, data, _) => batch.push((client.acl(&path), path, data)),
                VisitResult::Denied(path) => return Err(failure_at_path(&path)(Error::NoAuth)),
                VisitResult::Unlisted(failure) => return Err(failure),
            }
        }
        for (acl, path, data) in batch {
            let acl = to_api_acl(acl.await.map_err(failure_at_path(&path))?.0);
            let text = data.as_deref().and_then(value::as_editable_text).map(str::to_owned);
            let binary = data.as_ref().filter(|_| text.is_none());
            let base64 = binary.map(|data| base64::engine::general_purpose::STANDARD.encode(data));
            bytes += path.len() + data.map_or(0, |data| data.len());
            let below = if path == top { "" } else { &path[top.trim_end_matches('/').len()..] };
            znodes.insert(below.to_owned(), ExportFileEntry { text, base64, acl });
        }
        if bytes > FILE_BYTES_MAX || znodes.len() > ZNODES_MAX {
            return Err(too_large_failure());
        }
    }
    if znodes.is_empty() {
        return Err(invalid_request(format!("{top} is ephemeral, or has been deleted")));
    }
    let (format, source) = (EXPORT_FORMAT.to_owned(), Some(top.to_owned()));
    Ok((SubtreeExportFile { format, source, znodes }, ephemerals))
}

pub(crate) fn parse_file(text: &str) -> Result<SubtreeExportFile> {
    let wrong =
        |why: &str| invalid_request(format!("the file is not an export of the console: {why}"));
    let text = text_files::decode(text.as_bytes()).map_err(|error| wrong(&error.to_string()))?;
    let file: SubtreeExportFile =
        serde_json::from_str(&text).map_err(|error| wrong(&error.to_string()))?;
    if file.format != EXPORT_FORMAT {
        return Err(wrong(&format!("its format is {:?}, not {EXPORT_FORMAT:?}", file.format)));
    }
    if file.znodes.len() > ZNODES_MAX {
        return Err(too_large_failure());
    }
    for (below, entry) in &file.znodes {
        let parent = below.rsplit_once('/').map(|(parent, _)| parent);
        if !below.is_empty() && (below == "/" || wire::validate_path(below).is_err()) {
            return Err(wrong(&format!("{below:?} is not a path")));
        } else if parent.is_some_and(|parent| !file.znodes.contains_key(parent)) {
            return Err(wrong(&format!("the parent of {below:?} is missing")));
        } else if entry.text.is_some() && entry.base64.is_some() {
            return Err(wrong(&format!("{below:?} has both text and base64")));
        }
    }
    Ok(file)
}

fn too_large_failure() -> crate::api::access::Failure {
    FailureKind::Invalid.with_message(
        "the subtree exceeds 100,000 znodes or 32 MiB: use `quorate backup` and `quorate restore`",
    )
}

const EXPORT_FORMAT: &str = "quorate-znodes-1";
const ZNODES_MAX: usize = 100_000;
const FILE_BYTES_MAX: usize = 32 << 20;
