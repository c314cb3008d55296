//! Fetches a snapshot from a running server with the `snapshot` command of its admin server.
//!
//! The command exists since ZooKeeper 3.9. The server keeps serving while it writes the snapshot,
//! so the snapshot may be fuzzy: it may contain only some of the concurrent changes. In that case
//! another snapshot is requested.

use crate::backup::copy::ReceivedSnapshot;
use crate::backup::stream::copy_and_sync;
use crate::backup::summary::summarize;
use crate::progress::progress_line;
use anyhow::{Result, anyhow, bail, ensure};
use base::Zxid;
use std::fs::File;
use std::path::Path;
use std::thread;
use std::time::Duration;
use web::http::{Request, StatusCode};
use web::{Client, PortRefusal, StreamingResponse};

/// The maximum number of attempts to get a snapshot that holds the exact state after one
/// transaction.
const ATTEMPTS_MAX: u32 = 5;
/// The pause between attempts: servers allow one snapshot every 0.3 s.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// How long a server may take to write its snapshot.
const SNAPSHOT_TIME_MAX: Duration = Duration::from_secs(3600);
/// The authentication scheme to use if no identity is given. It identifies the client by its IP
/// address, which is sufficient on loopback or with a token, if the root has an open ACL.
const IDENTITY_DEFAULT: &str = "ip";
/// ZooKeeper's error for an identity that lacks a permission on `/`.
const ACL_REFUSAL: &str = "Not authorized";

/// Requests snapshots until one holds the exact state after a transaction. If none does, returns
/// the last one. The temporary file is stored in `dir`.
///
/// # Errors
/// If no snapshot could be fetched. The message says why, and what to do.
pub(crate) fn fetch_exact_snapshot(
    client: &Client,
    identity: Option<&str>,
    dir: &Path,
) -> Result<ReceivedSnapshot> {
    let file = dir.join("received");
    let mut taken = None;
    for attempt in 0..ATTEMPTS_MAX {
        if attempt > 0 {
            thread::sleep(RETRY_DELAY);
        }
        let request = Request::get("/commands/snapshot?streaming=true")
            .header("Authorization", identity.unwrap_or(IDENTITY_DEFAULT));
        let response = client.send_with_notice(request.body(String::new())?, SNAPSHOT_TIME_MAX)?;
        if response.status == StatusCode::TOO_MANY_REQUESTS {
            continue;
        }
        let begun = download_snapshot(response, &file)?;
        let summary = summarize(&file, begun)?;
        // ZooKeeper also records a wrong digest if it takes the snapshot during a multi.
        let is_exact = summary.is_exact && !summary.has_wrong_digest;
        taken = Some(ReceivedSnapshot { path: file.clone(), summary });
        if is_exact {
            break;
        }
    }
    taken.ok_or_else(|| {
        anyhow!("the server's snapshot rate limit was hit repeatedly: try again later")
    })
}

/// Writes the response body to a file, and returns the zxid of the last transaction before the
/// snapshot.
fn download_snapshot(mut response: StreamingResponse, path: &Path) -> Result<Option<Zxid>> {
    let status = response.status;
    let header = |name: &str| response.headers.get(name)?.to_str().ok().map(str::to_owned);
    let begun = header("last_zxid").and_then(|text| parse_zxid(&text));
    let size = header("snapshot_size").and_then(|text| text.parse::<u64>().ok());
    let is_json = header("content-type").is_some_and(|kind| kind.starts_with("application/json"));
    if status != StatusCode::OK || is_json {
        let refusal = response.port_refusal();
        bail!(explain_failure(status, refusal, &response.text().unwrap_or_default()));
    }
    let progress = progress_line("receiving", size.unwrap_or(0));
    let received = copy_and_sync(&mut response, &File::create(path)?, &progress)?;
    ensure!(
        size.is_none_or(|size| size == received),
        "the connection ended after {received} bytes of the snapshot"
    );
    Ok(begun)
}

/// Explains a response of the admin server that contains no snapshot.
fn explain_failure(status: StatusCode, refusal: Option<PortRefusal>, body: &str) -> String {
    let said = serde_json::from_str::<serde_json::Value>(body).ok();
    let said = said.as_ref().and_then(|json| json.get("error")?.as_str()).unwrap_or_default();
    let advice = match status {
        _ if refusal == Some(PortRefusal::Token) => "give a valid token in --token-file",
        _ if refusal == Some(PortRefusal::Host) => body.trim_end(),
        // The server has listed the credentials that it accepts from other hosts.
        StatusCode::FORBIDDEN if !matches!(said, "" | ACL_REFUSAL) => {
            "give one of them in --auth-file, --tls-cert or --token-file, or use --local on the \
             server's host"
        }
        StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
            "give an identity that has all permissions on / in --auth-file"
        }
        StatusCode::SERVICE_UNAVAILABLE => "admin.snapshot.enabled is false on this server",
        // Quorate always gives the reason.
        StatusCode::INTERNAL_SERVER_ERROR if said.is_empty() => {
            "the server cannot take a snapshot: see its log, and check whether \
             serializeLastProcessedZxid.enabled is false"
        }
        StatusCode::OK if said.starts_with("Unknown command") => {
            "servers before 3.9 have no such command: use --server without --admin"
        }
        _ => "no snapshot",
    };
    if said.is_empty() { format!("{status}: {advice}") } else { format!("{said}: {advice}") }
}

fn parse_zxid(text: &str) -> Option<Zxid> {
    i64::from_str_radix(text.trim().strip_prefix("0x")?, 16).ok().map(Zxid)
}

#[cfg(test)]
mod tests {
    use super::{PortRefusal, explain_failure};
    use web::http::StatusCode;

    #[test]
    fn a_refusal_says_what_to_do() {
        let text = explain_failure(
            StatusCode::OK,
            None,
            r#"{"command":"snapshot","error":"Unknown command: x"}"#,
        );
        assert!(text.contains("before 3.9"), "{text}");
        assert!(explain_failure(StatusCode::UNAUTHORIZED, None, "").contains("--auth-file"));
        let text = explain_failure(StatusCode::UNAUTHORIZED, Some(PortRefusal::Token), "");
        assert!(text.contains("a valid token"), "{text}");
        assert!(explain_failure(StatusCode::NOT_FOUND, None, "<html>").starts_with("404"));
    }
}
