//! A snapshot of a running server, by the command `snapshot` of its admin server.
//!
//! Servers have it since ZooKeeper 3.9. The server writes the snapshot while it serves, so changes
//! of that time may be in it in part; then another one is asked for.

use crate::backup::progress::Progress;
use crate::backup::snapshot::{State, load};
use anyhow::{Result, anyhow, bail, ensure};
use base::Zxid;
use std::fs::File;
use std::io::{Read, Write};
use std::path::Path;
use std::thread;
use std::time::Duration;
use web::http::{Request, StatusCode};
use web::{Client, Received};

/// How many snapshots are asked for until one holds the state after one transaction.
const TRIES: u32 = 5;
/// The pause before the next: servers allow one in 0.3 s.
const PAUSE: Duration = Duration::from_millis(500);
/// How long a server may take to write its snapshot.
const SNAPSHOT_TIME_MAX: Duration = Duration::from_secs(3600);
/// The proof of identity if none is given: the address, which is enough if the root is open.
const IDENTITY_DEFAULT: &str = "ip";

/// Takes snapshots until one is exact, or gives the last one. `dir` holds the file meanwhile.
///
/// # Errors
/// Why there is none, and what to do.
pub(crate) fn read(client: &Client, identity: Option<&str>, dir: &Path) -> Result<State> {
    let file = dir.join("received");
    let mut taken = None;
    for attempt in 0..TRIES {
        if attempt > 0 {
            thread::sleep(PAUSE);
        }
        let request = Request::get("/commands/snapshot?streaming=true")
            .header("Authorization", identity.unwrap_or(IDENTITY_DEFAULT));
        let response = client.send(request.body(String::new())?, SNAPSHOT_TIME_MAX)?;
        if response.status == StatusCode::TOO_MANY_REQUESTS {
            continue;
        }
        let begun = receive(response, &file)?;
        let state = load(&file, begun)?;
        let is_exact = state.is_exact;
        taken = Some(state);
        if is_exact {
            break;
        }
    }
    taken.ok_or_else(|| {
        anyhow!("the server's snapshot rate limit was hit repeatedly: try again later")
    })
}

/// Writes the body to a file, and returns the last transaction before the snapshot.
fn receive(response: Received, path: &Path) -> Result<Option<Zxid>> {
    let status = response.status;
    let header = |name: &str| response.headers.get(name)?.to_str().ok().map(str::to_owned);
    let begun = header("last_zxid").and_then(|text| parse_zxid(&text));
    let size = header("snapshot_size").and_then(|text| text.parse::<u64>().ok());
    let is_json = header("content-type").is_some_and(|kind| kind.starts_with("application/json"));
    if status != StatusCode::OK || is_json {
        bail!(refusal(status, &response.text().unwrap_or_default()));
    }
    let progress = Progress::new("receiving", size.unwrap_or(0));
    let (mut file, mut reader) = (File::create(path)?, response);
    let (mut chunk, mut received) = (vec![0; CHUNK_SIZE], 0);
    loop {
        match reader.read(&mut chunk)? {
            0 => break,
            read => {
                file.write_all(&chunk[..read])?;
                received += read as u64;
                progress.add(read as u64);
            }
        }
    }
    ensure!(
        size.is_none_or(|size| size == received),
        "the connection ended after {received} bytes of the snapshot"
    );
    Ok(begun)
}

/// What the answer of an admin server means that sends no snapshot.
fn refusal(status: StatusCode, body: &str) -> String {
    let said = serde_json::from_str::<serde_json::Value>(body).ok();
    let said = said.as_ref().and_then(|json| json.get("error")?.as_str()).unwrap_or_default();
    let advice = match status {
        StatusCode::UNAUTHORIZED if body.contains("token") => "give a valid token in --token-file",
        StatusCode::FORBIDDEN if body.contains("Host header") => body.trim_end(),
        StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
            "give the identity of an administrator of / in --auth-file"
        }
        StatusCode::SERVICE_UNAVAILABLE => "admin.snapshot.enabled is false on this server",
        StatusCode::INTERNAL_SERVER_ERROR => {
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

const CHUNK_SIZE: usize = 256 << 10;

#[cfg(test)]
mod tests {
    use super::refusal;
    use web::http::StatusCode;

    #[test]
    fn a_refusal_says_what_to_do() {
        let text =
            refusal(StatusCode::OK, r#"{"command":"snapshot","error":"Unknown command: x"}"#);
        assert!(text.contains("before 3.9"), "{text}");
        assert!(refusal(StatusCode::UNAUTHORIZED, "").contains("--auth-file"));
        assert!(refusal(StatusCode::NOT_FOUND, "<html>").starts_with("404"));
    }
}
