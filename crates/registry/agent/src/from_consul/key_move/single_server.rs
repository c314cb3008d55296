//! Reads the final state of a Consul that has one server, and so cannot lose its quorum.
//!
//! A server that leaves accepts writes for a few more seconds. It then refuses all new requests for
//! `leave_drain_time`, even stale reads, and exits. Blocking queries from before that time show
//! whether the last read was final. A later query also hangs until the exit, and shows nothing.

use super::export::{StateReader, with_query};
use super::keys::parse_list;
use crate::from_consul::acl_import::SendRequest;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use web::http::Method;

/// Sends a GET request for this path. Returns the response's `X-Consul-Index`, if it has one.
pub(super) type ReadIndex<'a> = &'a (dyn Fn(&str) -> Result<Option<u64>, String> + Sync);

struct SingleServer<'a> {
    consul: SendRequest<'a>,
    read_index: ReadIndex<'a>,
    reader: Mutex<&'a mut StateReader>,
    has_leave_ended: AtomicBool,
}

/// One of Consul's lists. Its index is read before the state, so any write that the export may lack
/// changes the index.
struct WatchedList {
    path: String,
    index: u64,
}

/// Makes the server leave, unless its keys keep changing. On success, `reader` has its final state.
pub(super) fn read_and_leave(
    consul: SendRequest<'_>,
    read_index: ReadIndex<'_>,
    reader: &mut StateReader,
    say: &dyn Fn(&str),
) -> Result<(), String> {
    let other_lists = reader.other_lists();
    let has_leave_ended = AtomicBool::new(false);
    let server = SingleServer { consul, read_index, reader: Mutex::new(reader), has_leave_ended };
    let keys = server.watch("/v1/kv/?keys")?;
    let mut lists = Vec::new();
    for path in other_lists {
        lists.push(server.watch(&path)?);
    }
    server.read_state()?;
    if !server.stays_unchanged(&keys, "3s")? {
        return Err(format!("keys keep changing, and Consul has one server: {QUIET_EXPORT}"));
    }
    lists.push(keys);
    say("Consul has one server, which leaves now.");
    server.leave_while_following(&lists)
}

impl<'a> SingleServer<'a> {
    fn leave_while_following(&self, lists: &[WatchedList]) -> Result<(), String> {
        let (leave, is_final) = std::thread::scope(|scope| {
            let mut followers = Vec::new();
            for list in lists {
                followers.push(scope.spawn(|| self.follow(list)));
            }
            let leave = (self.consul)(Method::PUT, "/v1/agent/leave", "");
            self.has_leave_ended.store(true, Ordering::SeqCst);
            (leave, followers.into_iter().all(|it| it.join().expect("a watch does not panic")))
        });
        match leave {
            Ok((200, _)) if is_final => Ok(()),
            Ok((200, _)) => Err(format!(
                "Consul's data may have changed just before it exited. {RESTART}. Then {QUIET_EXPORT}"
            )),
            Ok((_, why)) => Err(format!("Consul does not leave: {why}")),
            Err(error) => Err(format!(
                "{error}. Consul may have exited. {RESTART}. Then run the command again"
            )),
        }
    }

    /// Reads the state whenever the list changes. Returns whether the last read was final.
    fn follow(&self, list: &WatchedList) -> bool {
        let mut is_current = self.stays_unchanged(list, "30s") == Ok(true);
        while !self.has_leave_ended.load(Ordering::SeqCst) && self.is_serving() {
            is_current = self.read_and_watch(&list.path) == Ok(true);
        }
        is_current
    }

    /// Brings the export up to date after a change of this list, and waits for the next change.
    /// Returns whether none came.
    fn read_and_watch(&self, path: &str) -> Result<bool, String> {
        let list = self.watch(path)?;
        std::thread::scope(|scope| {
            let watch = scope.spawn(|| self.stays_unchanged(&list, "30s"));
            let is_affected = self.lock_reader().is_affected(self.consul, path)?;
            if is_affected {
                self.read_state()?;
            }
            // A response shows that Consul still accepted requests after the watch had begun.
            let is_read_current = self.watch(path)?.index == list.index;
            Ok(watch.join().expect("a watch does not panic")? && is_read_current)
        })
    }

    fn watch(&self, path: &str) -> Result<WatchedList, String> {
        let index = (self.read_index)(path)?;
        let index = index.ok_or_else(|| format!("{path}: Consul's response has no index"))?;
        Ok(WatchedList { path: path.to_owned(), index })
    }

    fn read_state(&self) -> Result<(), String> {
        // Reading under the lock keeps an older result from replacing a newer one.
        let mut reader = self.lock_reader();
        // A server that is leaving has no time for a request for each batch.
        let keys = parse_list((self.consul)(Method::GET, "/v1/kv/?recurse", "")?)?;
        reader.read(self.consul, keys)
    }

    /// Whether no change comes before Consul exits or ends the wait.
    fn stays_unchanged(&self, list: &WatchedList, wait: &str) -> Result<bool, String> {
        let WatchedList { path, index } = list;
        match (self.read_index)(&with_query(path, &format!("wait={wait}&index={index}"))) {
            Ok(later) => Ok(later == Some(*index)),
            Err(_) if self.has_exited() => Ok(true),
            // The watch may have missed a change.
            Err(error) => Err(error),
        }
    }

    fn lock_reader(&self) -> MutexGuard<'_, &'a mut StateReader> {
        self.reader.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_serving(&self) -> bool {
        matches!((self.consul)(Method::GET, "/v1/kv/quorate", ""), Ok((200 | 404, _)))
    }

    /// A server that is only leaving still responds, with an error.
    fn has_exited(&self) -> bool {
        (self.consul)(Method::GET, "/v1/status/leader", "").is_err()
    }
}

/// A leader that does not know its clients deregisters them, which ends their sessions.
const RESTART: &str = "It keeps its data. Start it with `-retry-join` and a client's address, or \
    its clients lose their locks";
const QUIET_EXPORT: &str =
    "stop the programs that write to it or join a second server, and run the command again";

#[cfg(test)]
mod tests {
    use crate::{ExportOptions, export_consul};
    use serde_json::json;
    use std::sync::OnceLock;
    use std::sync::atomic::{AtomicBool, Ordering};

    /// The response of a leader that has no data and no ACLs.
    fn empty_server(path: &str) -> (u16, String) {
        let body = match path {
            "/v1/acl/token/self" => return (401, String::new()),
            "/v1/status/leader" => json!("10.0.0.1:8300"),
            "/v1/status/peers" => json!(["10.0.0.1:8300"]),
            "/v1/agent/self" => json!({ "Stats": { "consul": { "leader": "true" } } }),
            _ => json!([]),
        };
        (200, body.to_string())
    }

    /// Exports from a server whose lists have the index 7, until a watch of `path` ends like this.
    /// Returns the error, and whether the server has left.
    fn export(path: &str, watch: &Result<Option<u64>, String>) -> (Option<String>, bool) {
        let has_left = AtomicBool::new(false);
        let respond = |_, path: &str, _: &str| {
            if path == "/v1/agent/leave" {
                has_left.store(true, Ordering::SeqCst);
            }
            match path {
                "/v1/kv/quorate" => Ok((500, "No cluster leader".to_owned())),
                _ => Ok(empty_server(path)),
            }
        };
        let read_index = |request: &str| {
            let is_watch = request.starts_with(path) && request.ends_with("index=7");
            if is_watch { watch.clone() } else { Ok(Some(7)) }
        };
        let error = export_consul(&respond, &read_index, ExportOptions::default(), &|_| ()).err();
        (error, has_left.into_inner())
    }

    /// The watch then ends at once with the keys that were read, although Consul is not quiet.
    #[test]
    fn a_single_server_does_not_leave_if_a_key_changed_during_the_read() {
        let (error, has_left) = export("/v1/kv/", &Ok(Some(8)));
        assert!(error.unwrap().contains("keys keep changing") && !has_left);
        assert_eq!(export("/v1/kv/", &Ok(Some(7))), (None, true));
    }

    #[test]
    fn a_broken_watch_of_a_running_server_does_not_count_as_quiet() {
        let reset = "connection reset".to_owned();
        assert_eq!(export("/v1/kv/", &Err(reset.clone())), (Some(reset), false));
    }

    /// Exports from a server that creates a session while it leaves. It then responds to requests
    /// up to the one for `last_path`, and to no later one. Returns the error.
    fn export_with_late_session(last_path: &str) -> Option<String> {
        let (has_changed, exit) = (AtomicBool::new(false), OnceLock::new());
        let exited = || "connection closed".to_owned();
        let respond = |_, path: &str, _: &str| {
            if path == "/v1/agent/leave" {
                exit.wait();
            } else if exit.get().is_some() {
                return Err(exited());
            } else if path == last_path && has_changed.load(Ordering::SeqCst) {
                exit.get_or_init(|| ());
            }
            Ok(empty_server(path))
        };
        let read_index = |request: &str| {
            if request.contains("wait=30s") {
                let is_sessions = request.starts_with("/v1/session/list");
                if is_sessions && !has_changed.swap(true, Ordering::SeqCst) {
                    return Ok(Some(8));
                }
                exit.wait();
            }
            if exit.get().is_some() {
                return Err(exited());
            }
            Ok(Some(7 + u64::from(has_changed.load(Ordering::SeqCst))))
        };
        export_consul(&respond, &read_index, ExportOptions::default(), &|_| ()).err()
    }

    #[test]
    fn a_read_that_fails_while_the_server_drains_fails_the_export() {
        for last_path in ["/v1/kv/quorate", "/v1/kv/?recurse"] {
            let error = export_with_late_session(last_path);
            assert!(error.unwrap().contains("may have changed just before it exited"));
        }
    }

    /// The list of nodes is the last part of a read.
    #[test]
    fn a_watch_that_may_have_begun_during_the_drain_does_not_count_as_quiet() {
        let error = export_with_late_session("/v1/catalog/nodes");
        assert!(error.unwrap().contains("may have changed just before it exited"));
    }

    #[test]
    fn a_change_that_can_no_longer_be_read_fails_the_export() {
        let (error, _) = export("/v1/session/list", &Ok(Some(8)));
        assert!(error.unwrap().contains("may have changed just before it exited"));
    }
}
