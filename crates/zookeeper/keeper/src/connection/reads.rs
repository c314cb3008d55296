//! Read requests. They run directly in the connection, against the current tree.

use super::{
    Connection, ConnectionContext, ConnectionLimitKind, ConnectionLimits, ReplyHeaderFields,
};
use crate::auth;
use crate::namespace_metrics;
use crate::submission::ClientIdentities;
use base::{ConnectionId, SessionId, Time};
use jute::{Decode, Encode, Reader, put_buffer, put_int, put_string};
use std::cell::Cell;
use tree::NodeHandle;
use wire::{
    Acl, AddWatchMode, AddWatchRequest, CheckWatchesRequest, ChildrenPageRequest, ErrorCode,
    LockQueueFilter, OpCode, PathRequest, PathWatchRequest, WatcherType, perms, xid,
};

/// The client of a read: the connection that gets the reply and the watch, the session, and the
/// identities for the ACL check.
pub(super) struct ReadHandler<'a> {
    pub(super) connection: ConnectionId,
    pub(super) session: SessionId,
    pub(super) ids: &'a ClientIdentities,
    watch_bytes_max: usize,
    pub(super) reply_bytes_max: usize,
    /// The work that the sizes of the request and the reply do not reflect.
    pub(super) extra_work: Cell<usize>,
    /// The limit because of which the read was refused.
    pub(super) exceeded: Cell<Option<ConnectionLimitKind>>,
}

pub(super) type ServeReadResult = Result<(), ErrorCode>;

impl Connection {
    /// Serves one read and appends its reply.
    pub(super) fn serve_read(
        &mut self,
        op: OpCode,
        xid: i32,
        body: &[u8],
        ids: &ClientIdentities,
        arrived: Time,
        context: &mut ConnectionContext<'_>,
    ) {
        let zxid = context.tree.last_zxid();
        let request = Reader::with_length_max(body, context.config.field_size_max);
        let ConnectionLimits { watch_bytes, reply_bytes, .. } = self.limits;
        let client = ReadHandler {
            connection: self.id,
            session: self.session,
            ids,
            watch_bytes_max: watch_bytes,
            reply_bytes_max: reply_bytes,
            extra_work: Cell::new(READ_WORK + body.len()),
            exceeded: Cell::new(None),
        };
        let start = self.outbox.len();
        let xid = if op == OpCode::Ping { xid::PING } else { xid };
        if matches!(op, OpCode::SetWatches | OpCode::SetWatches2) {
            let outcome = self.set_watches(op, request, &client, context);
            if let Some(limit) = client.exceeded.get() {
                // Clients ignore the result, and would rely on watches that they do not have.
                return self.abort(limit);
            }
            self.put_reply(ReplyHeaderFields::new(xid, zxid, 0), |_| outcome);
        } else if op == OpCode::MultiRead {
            self.multi_read(xid, zxid, request, &client, context);
        } else {
            self.put_reply(ReplyHeaderFields::new(xid, zxid, 0), |out| {
                client.dispatch(op, request, context, out)
            });
        }
        self.work += (client.extra_work.get() + (self.outbox.len() - start) / 2) as u64;
        if let Some(limit) = client.exceeded.get() {
            self.record_exceeded_limit(limit);
        }
        let latency = context.now.since(arrived);
        self.counters.record_read(latency);
        self.stats.record_read(op, xid, zxid, latency, context.now);
    }
}

impl ReadHandler<'_> {
    fn dispatch(
        &self,
        op: OpCode,
        request: Reader<'_>,
        context: &mut ConnectionContext<'_>,
        out: &mut Vec<u8>,
    ) -> ServeReadResult {
        match op {
            OpCode::Exists => self.exists(request, context, out),
            OpCode::GetData => self.get_data(request, context, out),
            OpCode::GetChildren => self.get_children(request, true, context, out).map(drop),
            OpCode::GetChildren2 => {
                let node = self.get_children(request, false, context, out)?;
                context.tree.stat(node).encode(out);
                Ok(())
            }
            OpCode::GetAcl => self.get_acl(request, context, out),
            OpCode::GetAllChildrenNumber => self.count_descendants(request, context, out),
            OpCode::GetEphemerals => self.get_ephemerals(request, context, out),
            OpCode::Sync => self.sync(request, out),
            OpCode::CheckWatches => self.check_watches(request, context),
            OpCode::RemoveWatches => self.remove_watches(request, context),
            OpCode::AddWatch => self.add_watch(request, context, out),
            OpCode::WhoAmI => self.who_am_i(context, out),
            OpCode::Ping => Ok(()),
            OpCode::MultiRead
            | OpCode::SetWatches
            | OpCode::SetWatches2
            | OpCode::Error
            | OpCode::CreateSession
            | OpCode::CloseSession
            | OpCode::Create
            | OpCode::Delete
            | OpCode::SetData
            | OpCode::SetAcl
            | OpCode::Check
            | OpCode::Multi
            | OpCode::Create2
            | OpCode::Reconfig
            | OpCode::CreateContainer
            | OpCode::DeleteContainer
            | OpCode::CreateTtl
            | OpCode::Auth
            | OpCode::Sasl => Err(ErrorCode::Unimplemented),
        }
    }

    /// The znode, if it exists and the client may read it.
    pub(super) fn find_readable(
        &self,
        path: &str,
        context: &ConnectionContext<'_>,
    ) -> Result<NodeHandle, ErrorCode> {
        let node = context.tree.find(path).ok_or(ErrorCode::NoNode)?;
        self.check_permission(context, node, perms::READ)?;
        Ok(node)
    }

    fn check_permission(
        &self,
        context: &ConnectionContext<'_>,
        node: NodeHandle,
        perms: i32,
    ) -> ServeReadResult {
        if context.tree.has_open_acl(node) {
            return Ok(());
        }
        let acl = context.tree.acl(node);
        self.charge_work((acl.map_or(0, <[Acl]>::len) + self.ids.len()) * ACL_WORK);
        if context.config.auth.permits(acl, self.ids, perms) {
            Ok(())
        } else {
            Err(ErrorCode::NoAuth)
        }
    }

    pub(super) fn charge_work(&self, work: usize) {
        self.extra_work.set(self.extra_work.get() + work);
    }

    /// Sets a watch, unless the connection's watches would exceed their limit.
    #[inline]
    pub(super) fn set_watch(
        &self,
        path: &str,
        of: WatcherType,
        context: &mut ConnectionContext<'_>,
    ) -> ServeReadResult {
        let table = context.watches.watches();
        self.charge_work(WATCH_WORK);
        if !table.has_room(self.connection, path, of, self.watch_bytes_max) {
            self.exceeded.set(Some(ConnectionLimitKind::Watches));
            return Err(ErrorCode::QuotaExceeded);
        }
        match of {
            WatcherType::Data | WatcherType::Any => table.watch_data(self.connection, path),
            WatcherType::Children => table.watch_children(self.connection, path),
            WatcherType::Persistent => table.add(self.connection, path, AddWatchMode::Persistent),
            WatcherType::PersistentRecursive => {
                table.add(self.connection, path, AddWatchMode::PersistentRecursive);
            }
        }
        Ok(())
    }

    /// Refuses a reply that is too large, of which `built` bytes were already encoded.
    #[cold]
    pub(super) fn refuse_large_reply(&self, built: usize) -> ErrorCode {
        self.charge_work(built);
        self.exceeded.set(Some(ConnectionLimitKind::Reply));
        ErrorCode::MarshallingError
    }

    fn put_names<S: AsRef<str>>(&self, names: &[S], out: &mut Vec<u8>) -> ServeReadResult {
        let size: usize = names.iter().map(|name| LENGTH_SIZE + name.as_ref().len()).sum();
        if size > self.reply_bytes_max {
            return Err(self.refuse_large_reply(size_of_val(names)));
        }
        put_int(out, count_as_i32(names.len()));
        names.iter().for_each(|name| put_string(out, name.as_ref()));
        Ok(())
    }

    fn exists(
        &self,
        request: Reader<'_>,
        context: &mut ConnectionContext<'_>,
        out: &mut Vec<u8>,
    ) -> ServeReadResult {
        let PathWatchRequest { path, watch } = decode_request(request)?;
        if path.contains('\0') {
            return Err(ErrorCode::BadArguments);
        }
        let node = context.tree.find(&path);
        if let Some(node) = node {
            self.check_permission(context, node, perms::READ)?;
        }
        if watch {
            self.set_watch(&path, WatcherType::Data, context)?;
        }
        context.tree.stat(node.ok_or(ErrorCode::NoNode)?).encode(out);
        namespace_metrics::count_read(context.watches.metrics(), &path, 0);
        Ok(())
    }

    fn get_data(
        &self,
        request: Reader<'_>,
        context: &mut ConnectionContext<'_>,
        out: &mut Vec<u8>,
    ) -> ServeReadResult {
        let PathWatchRequest { path, watch } = decode_request(request)?;
        let start = out.len();
        self.put_data(&path, context, out)?;
        if watch {
            self.set_watch(&path, WatcherType::Data, context)
                .inspect_err(|_| self.charge_work(out.len() - start))?;
        }
        Ok(())
    }

    /// Appends a getData result.
    pub(super) fn put_data(
        &self,
        path: &str,
        context: &mut ConnectionContext<'_>,
        out: &mut Vec<u8>,
    ) -> ServeReadResult {
        let node = self.find_readable(path, context)?;
        let data = context.tree.data(node);
        // Otherwise the stat would double the buffer after large data.
        out.reserve(LENGTH_SIZE + data.map_or(0, <[u8]>::len) + size_of::<wire::Stat>());
        put_buffer(out, data);
        context.tree.stat(node).encode(out);
        namespace_metrics::count_read(
            context.watches.metrics(),
            path,
            data.map_or(0, |data| data.len()),
        );
        Ok(())
    }

    fn get_children(
        &self,
        mut request: Reader<'_>,
        allows_excerpt: bool,
        context: &mut ConnectionContext<'_>,
        out: &mut Vec<u8>,
    ) -> Result<NodeHandle, ErrorCode> {
        let PathWatchRequest { path, watch } =
            PathWatchRequest::decode(&mut request).map_err(|_| ErrorCode::MarshallingError)?;
        let start = out.len();
        let listed = match LockQueueFilter::parse(request.rest()).filter(|_| allows_excerpt) {
            Some(excerpt) => self.put_lock_queue_excerpt(&path, excerpt, context, out),
            None => self.put_children(&path, self.reply_bytes_max, context, out),
        };
        let node = match listed {
            Err(ErrorCode::NoNode) if !watch => return self.put_children_page(&path, context, out),
            other => other?,
        };
        if watch {
            self.set_watch(&path, WatcherType::Children, context)
                .inspect_err(|_| self.charge_work(out.len() - start))?;
        }
        Ok(node)
    }

    fn put_lock_queue_excerpt(
        &self,
        path: &str,
        excerpt: LockQueueFilter,
        context: &mut ConnectionContext<'_>,
        out: &mut Vec<u8>,
    ) -> Result<NodeHandle, ErrorCode> {
        let node = self.find_readable(path, context)?;
        let (names, omitted) = context.tree.excerpt(node, excerpt);
        self.put_names(&names, out)?;
        put_int(out, count_as_i32(omitted));
        namespace_metrics::count_read(
            context.watches.metrics(),
            path,
            names.iter().map(|name| name.len()).sum(),
        );
        Ok(node)
    }

    /// Appends a page of children, if `path` is a [`ChildrenPageRequest`] request. Returns the
    /// parent.
    #[cold]
    fn put_children_page(
        &self,
        path: &str,
        context: &ConnectionContext<'_>,
        out: &mut Vec<u8>,
    ) -> Result<NodeHandle, ErrorCode> {
        let ChildrenPageRequest { parent, count: wanted, after } =
            ChildrenPageRequest::parse(path).ok_or(ErrorCode::NoNode)?;
        let node = self.find_readable(parent, context)?;
        let names = context.tree.children_after(node, after).ok_or(ErrorCode::BadArguments)?;
        self.put_names(&Vec::from_iter(names.take(wanted)), out)?;
        Ok(node)
    }

    /// Appends a getChildren result of at most `size_max` bytes.
    pub(super) fn put_children(
        &self,
        path: &str,
        size_max: usize,
        context: &mut ConnectionContext<'_>,
        out: &mut Vec<u8>,
    ) -> Result<NodeHandle, ErrorCode> {
        let node = self.find_readable(path, context)?;
        let start = out.len();
        if !context.tree.put_children_within(node, size_max, out) {
            return Err(self.refuse_large_reply(out.len() - start));
        }
        let lengths = LENGTH_SIZE * (1 + context.tree.num_children(node));
        namespace_metrics::count_read(context.watches.metrics(), path, out.len() - start - lengths);
        Ok(node)
    }

    fn get_acl(
        &self,
        request: Reader<'_>,
        context: &ConnectionContext<'_>,
        out: &mut Vec<u8>,
    ) -> ServeReadResult {
        let PathRequest { path } = decode_request(request)?;
        let path = path.ok_or(ErrorCode::MarshallingError)?;
        let node = context.tree.find(&path).ok_or(ErrorCode::NoNode)?;
        self.check_permission(context, node, perms::READ | perms::ADMIN)?;
        let sees_all = self.check_permission(context, node, perms::ADMIN).is_ok();
        let open = Acl::open();
        let list = context.tree.acl(node).unwrap_or(&open);
        put_int(out, count_as_i32(list.len()));
        for acl in list {
            if sees_all { acl.encode(out) } else { auth::mask_password_hash(acl).encode(out) }
        }
        context.tree.stat(node).encode(out);
        Ok(())
    }

    fn count_descendants(
        &self,
        request: Reader<'_>,
        context: &ConnectionContext<'_>,
        out: &mut Vec<u8>,
    ) -> ServeReadResult {
        let PathRequest { path } = decode_request(request)?;
        let path = path.ok_or(ErrorCode::MarshallingError)?;
        let node = self.find_readable(&path, context)?;
        // When addressed by the empty path, the root counts as its own descendant, as in ZooKeeper.
        put_int(out, count_as_i32(context.tree.descendants(node) + usize::from(path.is_empty())));
        Ok(())
    }

    fn get_ephemerals(
        &self,
        request: Reader<'_>,
        context: &ConnectionContext<'_>,
        out: &mut Vec<u8>,
    ) -> ServeReadResult {
        let PathRequest { path } = decode_request(request)?;
        let prefix = path.as_deref().filter(|path| !matches_all_paths(path)).unwrap_or_default();
        let all = context.tree.ephemeral_usage(self.session);
        self.charge_work(all.count * EPHEMERAL_WORK + all.bytes);
        let paths = context.tree.ephemerals(self.session).filter(|path| path.starts_with(prefix));
        self.put_names(&Vec::from_iter(paths), out)
    }

    /// Answers ZooKeeper's `sync` request with its path. A standalone server already has every
    /// committed write, so there is nothing to wait for.
    fn sync(&self, request: Reader<'_>, out: &mut Vec<u8>) -> ServeReadResult {
        let PathRequest { path } = decode_request(request)?;
        put_buffer(out, path.as_deref().map(str::as_bytes));
        Ok(())
    }

    fn check_watches(
        &self,
        request: Reader<'_>,
        context: &mut ConnectionContext<'_>,
    ) -> ServeReadResult {
        let (path, of) = decode_watch_request(request)?;
        if context.watches.watches().contains(self.connection, &path, of) {
            Ok(())
        } else {
            Err(ErrorCode::NoWatcher)
        }
    }

    fn remove_watches(
        &self,
        request: Reader<'_>,
        context: &mut ConnectionContext<'_>,
    ) -> ServeReadResult {
        let (path, of) = decode_watch_request(request)?;
        if context.watches.watches().remove(self.connection, &path, of) {
            Ok(())
        } else {
            Err(ErrorCode::NoWatcher)
        }
    }

    fn add_watch(
        &self,
        request: Reader<'_>,
        context: &mut ConnectionContext<'_>,
        out: &mut Vec<u8>,
    ) -> ServeReadResult {
        let AddWatchRequest { path, mode } = decode_request(request)?;
        let mode = AddWatchMode::from_number(mode).ok_or(ErrorCode::MarshallingError)?;
        let of = match mode {
            AddWatchMode::Persistent => WatcherType::Persistent,
            AddWatchMode::PersistentRecursive => WatcherType::PersistentRecursive,
        };
        self.set_watch(&path, of, context)?;
        put_int(out, 0);
        Ok(())
    }

    fn who_am_i(&self, context: &ConnectionContext<'_>, out: &mut Vec<u8>) -> ServeReadResult {
        put_int(out, count_as_i32(self.ids.len()));
        for id in self.ids.iter() {
            put_string(out, &id.scheme);
            put_string(out, context.config.auth.user_name(id));
        }
        Ok(())
    }
}

fn decode_request<'a, T: Decode<'a>>(mut request: Reader<'a>) -> Result<T, ErrorCode> {
    T::decode(&mut request).map_err(|_| ErrorCode::MarshallingError)
}

fn decode_watch_request(
    request: Reader<'_>,
) -> Result<(std::borrow::Cow<'_, str>, WatcherType), ErrorCode> {
    let CheckWatchesRequest { path, watcher_type } = decode_request(request)?;
    let of = WatcherType::from_number(watcher_type).ok_or(ErrorCode::MarshallingError)?;
    Ok((path, of))
}

/// Whether a prefix matches all paths: it is blank, or `/` surrounded only by spaces and control
/// characters.
fn matches_all_paths(prefix: &str) -> bool {
    prefix.chars().all(char::is_whitespace) || prefix.trim_matches(|c| c <= ' ') == "/"
}

fn count_as_i32(n: usize) -> i32 {
    i32::try_from(n).unwrap_or(i32::MAX)
}

/// The size in bytes of an encoded count or length.
const LENGTH_SIZE: usize = 4;
/// The work of any read, besides the bytes of its request and reply.
const READ_WORK: usize = 128;
/// The work of comparing one ACL entry or identity.
const ACL_WORK: usize = 32;
/// The work of building and sorting the path of an ephemeral znode, besides its bytes.
const EPHEMERAL_WORK: usize = 512;
/// The work of setting a watch, besides the bytes of its path.
pub(super) const WATCH_WORK: usize = 256;
