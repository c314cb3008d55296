//! Commands about data watches.

use crate::admin::json::JsonObject;
use member_status::ServerDataSource;
use server::ServerView;

pub(super) fn summary(view: &mut ServerView) -> JsonObject {
    let summary = view.watches_summary();
    JsonObject::default()
        .with("num_connections", summary.connections)
        .with("num_paths", summary.paths)
        .with("num_total_watches", summary.watches)
}

pub(super) fn by_session(view: &mut ServerView) -> JsonObject {
    if let Err(refusal) = view.check_room_to_list_watches() {
        return JsonObject::default().with("error", refusal);
    }
    let watches = view.watches_by_session().0.into_iter();
    let watches: JsonObject =
        watches.map(|(session, paths)| (session.0.to_string(), paths)).collect();
    JsonObject::default().with("session_id_to_watched_paths", watches)
}

pub(super) fn by_path(view: &mut ServerView) -> JsonObject {
    if let Err(refusal) = view.check_room_to_list_watches() {
        return JsonObject::default().with("error", refusal);
    }
    let ids = |sessions: Vec<base::SessionId>| -> Vec<i64> {
        sessions.into_iter().map(|session| session.0).collect()
    };
    let watches = view.watches_by_path().0.into_iter();
    let watches: JsonObject = watches.map(|(path, sessions)| (path, ids(sessions))).collect();
    JsonObject::default().with("path_to_session_ids", watches)
}
