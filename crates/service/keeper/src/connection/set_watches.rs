//! setWatches: restores a client's watches after a reconnect, and sends the events that the client
//! has missed.

use super::reads::{Asker, Outcome, WATCH_WORK};
use super::{Connection, Desk};
use jute::Reader;
use wire::{ErrorCode, EventType, OpCode, SetWatchesRequest, Strings, WatcherType};

impl Connection {
    pub(super) fn set_watches(
        &mut self,
        op: OpCode,
        mut request: Reader<'_>,
        asker: &Asker<'_>,
        desk: &mut Desk<'_>,
    ) -> Outcome {
        let request = if op == OpCode::SetWatches2 {
            SetWatchesRequest::decode2(&mut request)
        } else {
            SetWatchesRequest::decode(&mut request)
        }
        .map_err(|_| ErrorCode::MarshallingError)?;
        let (seen, tree) = (request.relative_zxid, desk.tree);
        let mut missed = |event, path: &str| {
            asker.charge(WATCH_WORK);
            self.event(REPLAYED, event, path);
        };
        for path in listed(request.data)?.iter() {
            match tree.find(&path) {
                None => missed(EventType::NodeDeleted, &path),
                Some(node) if tree.stat(node).mzxid > seen => {
                    missed(EventType::NodeDataChanged, &path);
                }
                Some(_) => asker.watch(&path, WatcherType::Data, desk)?,
            }
        }
        for path in listed(request.exist)?.iter() {
            match tree.find(&path) {
                Some(_) => missed(EventType::NodeCreated, &path),
                None => asker.watch(&path, WatcherType::Data, desk)?,
            }
        }
        for path in listed(request.child)?.iter() {
            match tree.find(&path) {
                None => missed(EventType::NodeDeleted, &path),
                Some(node) if tree.stat(node).pzxid > seen => {
                    missed(EventType::NodeChildrenChanged, &path);
                }
                Some(_) => asker.watch(&path, WatcherType::Children, desk)?,
            }
        }
        for path in listed(request.persistent)?.iter() {
            asker.watch(&path, WatcherType::Persistent, desk)?;
        }
        for path in listed(request.persistent_recursive)?.iter() {
            asker.watch(&path, WatcherType::PersistentRecursive, desk)?;
        }
        Ok(())
    }
}

fn listed(paths: Strings<'_>) -> Result<Strings<'_>, ErrorCode> {
    if paths.is_null() { Err(ErrorCode::MarshallingError) } else { Ok(paths) }
}

/// The zxid in replayed watch events, which report changes that a client missed while it was
/// disconnected.
const REPLAYED: i64 = -1;
