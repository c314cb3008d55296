//! Shows sessions with their ephemeral znodes and watches.
//!
//! Four-letter words ignore ACLs, so they can report paths that the user may not see. The console
//! therefore shows such a path only if the user's own session may list all of the path's ancestors.

mod lock_queue;
mod locks;
mod session_list;

pub(crate) use locks::{list_locks, lock_detail};
pub(crate) use session_list::{
    DUMP_MAX, SessionListCache, fuzz_parsers, parse_cons_line, parse_ephemerals,
    parse_session_paths,
};

use crate::access::Caller;
use crate::api::access::FailureKind;
use crate::api::sessions::{RowFilter, Session, SessionDetail, SessionSelector, Sessions, Watch};
use crate::failure::{Result, failure_at_path, invalid_request};
use ensemble_status::FourLetterResponse;
use member_status::{WatchListEntry, Word};
use quorate_client::subtree::all_children;
use quorate_client::{Acl, Error, perms};
use std::collections::BTreeSet;

pub(crate) async fn list_sessions(
    caller: &Caller<'_>,
    RowFilter { text, offset }: RowFilter,
) -> Result<Sessions> {
    let (session_list, text) = (SessionListCache::get(caller).await?, text.trim().to_lowercase());
    let matches = |it: &&Session| {
        [Some(&it.id), it.client.as_ref(), it.server.as_ref()]
            .into_iter()
            .any(|field| field.is_some_and(|field| field.contains(&text)))
    };
    let mut all: Vec<&Session> = session_list.sessions.values().filter(matches).collect();
    all.sort_by_key(|session| std::cmp::Reverse(session.ephemerals));
    let sessions = all.iter().skip(offset).take(PAGE_ROWS).map(|it| (*it).clone()).collect();
    let is_known = session_list.has_connections || session_list.has_ephemerals;
    Ok(Sessions { sessions, total: all.len(), is_known, hints: session_list.hints.clone() })
}

pub(crate) async fn session_detail(
    caller: &Caller<'_>,
    SessionSelector { id }: SessionSelector,
) -> Result<SessionDetail> {
    let number = session_list::parse_session_id(&id)
        .ok_or_else(|| invalid_request("a session id is like 0x1a2b"))?;
    let session_list = SessionListCache::get(caller).await?;
    let mut hints = session_list.hints.clone();
    let Some(session) = session_list.sessions.get(&number).cloned() else {
        let why = format!("session {id} has ended, or is new. {}", hints.join(" "));
        return Err(FailureKind::NotFound.with_message(why.trim_end()));
    };
    let ephemerals = session_list.ephemerals.get(&number).map_or(&[][..], Vec::as_slice);
    let watches = fetch_watches(caller, &session, number, &mut hints).await?;
    if ephemerals.len().max(watches.len()) > PATHS_MAX {
        hints.push("Only the first 1,000 paths are shown.".to_owned());
    }
    let ephemerals = &ephemerals[..ephemerals.len().min(PATHS_MAX)];
    let watches = &watches[..watches.len().min(PATHS_MAX)];
    let paths = ephemerals.iter().chain(watches.iter().map(|watch| &watch.path));
    let paths: Vec<&str> = paths.map(String::as_str).collect();
    let readable = readable_parents(caller, &paths).await?;
    let shown = |path: &str| strip_chroot(caller, path).filter(|it| readable.contains(parent(it)));
    let detail = SessionDetail {
        session,
        ephemerals: ephemerals.iter().filter_map(|path| shown(path)).collect(),
        watches: (watches.iter())
            .filter_map(|it| Some(Watch { path: shown(&it.path)?, kind: it.kind.clone() }))
            .collect(),
        hints: Vec::new(),
    };
    let hidden = paths.len() - detail.ephemerals.len() - detail.watches.len();
    if hidden > 0 {
        hints.push(format!("{hidden} paths are hidden, because you cannot read their parents."));
    }
    Ok(SessionDetail { hints, ..detail })
}

/// Fetches a session's watches from the member that its client is connected to. No other member
/// knows them.
async fn fetch_watches(
    caller: &Caller<'_>,
    session: &Session,
    id: i64,
    hints: &mut Vec<String>,
) -> Result<Vec<WatchListEntry>> {
    let server = caller.servers()?.all().find(|it| Some(it.host.to_string()) == session.server);
    let Some(server) = server else { return Ok(Vec::new()) };
    let reports = caller.console.monitor.latest_reports();
    let report = reports.iter().find(|(host, _)| *host == server.host).map(|(_, report)| report);
    let is_quorate = report.is_some_and(|report| report.is_quorate());
    if is_quorate
        && let Ok(FourLetterResponse::Text(text)) =
            server.send_four_letter_word(Word::Qwch, &id.to_be_bytes()).await
    {
        return Ok(serde_json::from_str(&text).unwrap_or_default());
    }
    // `wchc` lists the watches of all sessions, and blocks the server meanwhile.
    let is_small = report.and_then(|it| it.status.watches).is_some_and(|it| it <= DUMP_MAX);
    if is_small
        && let Ok(FourLetterResponse::Text(text)) =
            server.send_four_letter_word(Word::Wchc, &[]).await
    {
        hints.push("This server does not report watches on children.".to_owned());
        let paths = parse_session_paths(&text).into_iter().filter(|(session, _)| *session == id);
        let watch = |path| WatchListEntry { path, kind: "data".to_owned() };
        return Ok(paths.flat_map(|(_, paths)| paths).map(watch).collect());
    }
    hints.push(match is_quorate {
        true => "To see watches, add qwch to 4lw.commands.whitelist.".to_owned(),
        false => "Watches need mntr and wchc in 4lw.commands.whitelist, and a server with at most \
                  200,000 of them."
            .to_owned(),
    });
    Ok(Vec::new())
}

/// The parents of these paths that the user can reach by listing znodes from the root down. ACLs
/// are not inherited, so the path of an open znode would otherwise reveal the names in a closed
/// one.
pub(crate) async fn readable_parents(
    caller: &Caller<'_>,
    paths: &[&str],
) -> Result<BTreeSet<String>> {
    let mut ancestors = BTreeSet::new();
    for path in paths.iter().filter_map(|path| strip_chroot(caller, path)) {
        let mut ancestor = parent(&path);
        while ancestors.insert(ancestor.to_owned()) {
            ancestor = parent(ancestor);
        }
    }
    let (client, mut readable) = (caller.client().await?, BTreeSet::new());
    // A parent sorts before its children.
    for paths in Vec::from_iter(ancestors).chunks(PATHS_MAX) {
        // Unlike `exists`, `getACL` checks the ACL in every version of ZooKeeper.
        for (call, path) in Vec::from_iter(paths.iter().map(|it| (client.acl(it), it))) {
            // It also admits an administrator who may not read.
            let is_admin_only = |it: &Acl| it.perms & (perms::READ | perms::ADMIN) == perms::ADMIN;
            let listed = match call.await {
                Ok((acl, _)) if acl.iter().any(is_admin_only) => {
                    all_children(&client, path).await.map(drop)
                }
                result => result.map(drop),
            };
            match listed {
                Err(Error::NoAuth | Error::NoNode | Error::InvalidPath(_)) => {}
                result => {
                    result.map_err(failure_at_path(path))?;
                    if path == "/" || readable.contains(parent(path)) {
                        readable.insert(path.clone());
                    }
                }
            }
        }
    }
    Ok(readable)
}

/// A server's path as the user sees it; `None` if it is outside the chroot.
pub(crate) fn strip_chroot(caller: &Caller<'_>, path: &str) -> Option<String> {
    match path.strip_prefix(caller.servers().ok()?.connect.chroot.as_str())? {
        "" => Some("/".to_owned()),
        rest => rest.starts_with('/').then(|| rest.to_owned()),
    }
}

pub(crate) fn parent(path: &str) -> &str {
    wire::parent_and_name(path).map(|(parent, _)| parent).filter(|it| !it.is_empty()).unwrap_or("/")
}

const PAGE_ROWS: usize = 100;
const PATHS_MAX: usize = 1_000;
