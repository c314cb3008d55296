//! setWatches: restores a client's watches after a reconnect, and sends the events that the client
//! has missed.
//!
//! As in ZooKeeper 3.9.6, a client gets no event for a znode that it may not read, and loses that
//! watch. A deleted znode has no ACL left, so every client gets that event.

use super::reads::{ReadHandler, ServeReadResult, WATCH_WORK};
use super::{Connection, ConnectionContext};
use jute::Reader;
use wire::{EncodedStringList, ErrorCode, EventType, OpCode, SetWatchesRequest, WatcherType};

impl Connection {
    pub(super) fn set_watches(
        &mut self,
        op: OpCode,
        mut request: Reader<'_>,
        client: &ReadHandler<'_>,
        context: &mut ConnectionContext<'_>,
    ) -> ServeReadResult {
        let request = if op == OpCode::SetWatches2 {
            SetWatchesRequest::decode2(&mut request)
        } else {
            SetWatchesRequest::decode(&mut request)
        }
        .map_err(|_| ErrorCode::MarshallingError)?;
        let (seen, tree) = (request.relative_zxid, context.tree);
        for path in require_non_null(request.data)?.iter() {
            match tree.find(&path) {
                None => self.replay(EventType::NodeDeleted, &path, client, context),
                Some(node) if tree.stat(node).mzxid > seen => {
                    self.replay(EventType::NodeDataChanged, &path, client, context);
                }
                Some(_) => client.set_watch(&path, WatcherType::Data, context)?,
            }
        }
        for path in require_non_null(request.exist)?.iter() {
            match tree.find(&path) {
                Some(_) => self.replay(EventType::NodeCreated, &path, client, context),
                None => client.set_watch(&path, WatcherType::Data, context)?,
            }
        }
        for path in require_non_null(request.child)?.iter() {
            match tree.find(&path) {
                None => self.replay(EventType::NodeDeleted, &path, client, context),
                Some(node) if tree.stat(node).pzxid > seen => {
                    self.replay(EventType::NodeChildrenChanged, &path, client, context);
                }
                Some(_) => client.set_watch(&path, WatcherType::Children, context)?,
            }
        }
        for path in require_non_null(request.persistent)?.iter() {
            client.set_watch(&path, WatcherType::Persistent, context)?;
        }
        for path in require_non_null(request.persistent_recursive)?.iter() {
            client.set_watch(&path, WatcherType::PersistentRecursive, context)?;
        }
        Ok(())
    }

    /// Sends an event that the client has missed, unless the znode's ACL hides it.
    fn replay(
        &mut self,
        event: EventType,
        path: &str,
        client: &ReadHandler<'_>,
        context: &ConnectionContext<'_>,
    ) {
        client.charge_work(WATCH_WORK);
        if !matches!(client.find_readable(path, context), Err(ErrorCode::NoAuth)) {
            self.put_watch_event(REPLAYED_EVENT_ZXID, event, path);
        }
    }
}

fn require_non_null(paths: EncodedStringList<'_>) -> Result<EncodedStringList<'_>, ErrorCode> {
    if paths.is_null() { Err(ErrorCode::MarshallingError) } else { Ok(paths) }
}

/// The zxid in replayed watch events, which report changes that a client missed while it was
/// disconnected.
const REPLAYED_EVENT_ZXID: i64 = -1;
