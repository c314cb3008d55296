//! The connection of a session: the handshake, incoming frames, pings, connection loss, and the
//! search for a read-write server.
//!
//! After the handshake the client authenticates with SASL if configured. It then sends its
//! credentials, its watches and the queued requests, in that order.
//!
//! When the client re-registers its watches, it sends a zxid, and the server reports the changes
//! after that zxid. The client cannot simply send the highest zxid that it has seen. One
//! transaction can cause several events, so an event proves only that the events of *earlier*
//! transactions have arrived. During re-registration, which lasts until the server has responded to
//! the last setWatches request, an event does not prove even that.

use super::requests::{PendingRequest, RequestKind};
use super::{
    BACKOFF_MAX, ConnectionPhase, LinkId, LiveConnection, Output, PING_INTERVAL_MAX, PROBE_WAIT,
    STABLE_AFTER, Session, State, Timer,
};
use crate::watches::{Event, EventKind, WatchPathsByKind};
use crate::{Error, Host, SessionIdentity};
use base::Time;
use bytes::Bytes;
use jute::{Decode, Encode, Reader, put_int, put_long, put_string};
use std::time::Duration;
use wire::{
    ConnectRequest, ConnectResponse, EventType, OpCode, REPLY_HEADER_SIZE, ReplyHeader, xid,
};

impl Session {
    pub(super) fn dial(&mut self, now: Time, out: &mut Vec<Output>) {
        let link = LinkId(self.next_link);
        self.next_link += 1;
        self.phase = ConnectionPhase::Dialing(link);
        out.push(Output::Dial { link, host: self.hosts.advance().clone() });
        self.timers.set(Timer::Handshake, self.hosts.begin_dial(now, self.timeout));
    }

    /// Opens or resumes the session on a newly established connection.
    pub(super) fn send_connect_request(&mut self, now: Time, link: LinkId, out: &mut Vec<Output>) {
        if !matches!(self.phase, ConnectionPhase::Dialing(dialed) if dialed == link) {
            return;
        }
        self.phase = ConnectionPhase::Handshaking(link);
        self.timers.set(Timer::Handshake, self.hosts.finish_dial(now, self.timeout));
        let identity = if self.seen_read_write { self.identity } else { SessionIdentity::NONE };
        let timeout_ms = self.config.session_timeout.as_millis();
        let mut bytes = vec![0; 4];
        ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: self.last_zxid,
            timeout_ms: i32::try_from(timeout_ms).unwrap_or(i32::MAX),
            session_id: identity.session_id,
            password: &identity.password,
            read_only: Some(self.config.read_only),
        }
        .encode(&mut bytes);
        write_frame_length(&mut bytes);
        self.lease.on_connect_sent(now);
        self.send_bytes(now, link, bytes, out);
    }

    pub(super) fn handle_received(
        &mut self,
        now: Time,
        link: LinkId,
        frame: &Bytes,
        out: &mut Vec<Output>,
    ) {
        if self.current_link() != Some(link) {
            return;
        }
        self.last_received = now;
        match self.phase {
            ConnectionPhase::Handshaking(_) => self.handle_connect_response(now, link, frame, out),
            ConnectionPhase::LoggingIn(..) => self.handle_sasl_reply(now, frame, out),
            ConnectionPhase::Live(_) => {
                self.timers.set(Timer::Silence, now + self.timeout * 2 / 3);
                self.handle_frame(now, frame, out);
            }
            ConnectionPhase::Waiting | ConnectionPhase::Dialing(_) | ConnectionPhase::Ended(_) => {}
        }
    }

    /// Handles the server's connect response.
    fn handle_connect_response(
        &mut self,
        now: Time,
        link: LinkId,
        frame: &Bytes,
        out: &mut Vec<Output>,
    ) {
        let Ok(answer) = ConnectResponse::decode(&mut Reader::new(frame)) else {
            return self.drop_link(now, out);
        };
        let timeout_ms = match u64::try_from(answer.timeout_ms) {
            Ok(ms) if ms > 0 => ms,
            Ok(_) | Err(_) => return self.end(Error::SessionExpired, out),
        };
        let read_only = answer.read_only.unwrap_or(false);
        if read_only && !self.config.read_only {
            return self.drop_link(now, out);
        }
        self.identity =
            SessionIdentity { session_id: answer.session_id, password: answer.password };
        self.seen_read_write |= !read_only;
        self.timeout = Duration::from_millis(timeout_ms);
        self.lease.on_session_accepted();
        self.timers.clear(Timer::LocalExpiry);
        let live = LiveConnection {
            link,
            since: now,
            read_only,
            restoring: 0,
            closing: false,
            probe_wait: PROBE_WAIT.0,
            probe_step: 0,
        };
        match self.login.take() {
            Some(login) => self.start_sasl(now, live, login, out),
            None => self.become_ready(now, live, out),
        }
    }

    /// Marks the connection as ready, and sends the credentials, watches and queued requests.
    pub(super) fn become_ready(&mut self, now: Time, live: LiveConnection, out: &mut Vec<Output>) {
        let read_only = live.read_only;
        self.timers.clear(Timer::Handshake);
        self.timers.set(Timer::Silence, now + self.timeout * 2 / 3);
        self.phase = ConnectionPhase::Live(live);
        if read_only {
            self.timers.set(Timer::Probe, now + PROBE_WAIT.0);
        }
        self.become_state(if read_only { State::ReadOnly } else { State::Connected }, out);
        self.arm_ping(now);
        for i in 0..self.auths.len() {
            self.send_auth(now, i, out);
        }
        self.restore_watches(now, out);
        self.flush(now, out);
    }

    fn restore_watches(&mut self, now: Time, out: &mut Vec<Output>) {
        let frames: Vec<Vec<u8>> = self
            .watches
            .set_watches_chunks()
            .iter()
            .map(|lists| set_watches_frame(self.watched_zxid, lists))
            .collect();
        if let ConnectionPhase::Live(live) = &mut self.phase {
            live.restoring = frames.len();
        }
        for frame in frames {
            self.send_pending(now, PendingRequest::internal(frame, RequestKind::SetWatches), out);
        }
    }

    fn handle_frame(&mut self, now: Time, frame: &Bytes, out: &mut Vec<Output>) {
        let Ok(header) = ReplyHeader::decode(&mut Reader::new(frame)) else {
            return self.drop_link(now, out);
        };
        self.lease.on_reply(header.xid);
        match header.xid {
            xid::PING => {}
            xid::NOTIFICATION => self.handle_event(now, header.zxid, frame, out),
            xid::AUTH => self.handle_auth_reply(now, header.err, out),
            _ => self.handle_reply(now, header, frame, out),
        }
    }

    fn handle_event(&mut self, now: Time, zxid: i64, frame: &Bytes, out: &mut Vec<Output>) {
        let mut r = Reader::new(&frame[REPLY_HEADER_SIZE..]);
        let (Ok(number), Ok(_state), Ok(Some(path))) = (r.int(), r.int(), r.string()) else {
            return self.drop_link(now, out);
        };
        if zxid > 0 {
            self.last_zxid = self.last_zxid.max(zxid);
            self.advance_watched_zxid(zxid - 1);
        }
        let (event, kind) = match number {
            1 => (EventType::NodeCreated, EventKind::Created),
            2 => (EventType::NodeDeleted, EventKind::Deleted),
            3 => (EventType::NodeDataChanged, EventKind::DataChanged),
            4 => (EventType::NodeChildrenChanged, EventKind::ChildrenChanged),
            // Newer servers may add event types, which no watcher of this client waits for.
            _ => return,
        };
        let shown = self.config.servers.chroot.strip(&path).to_owned();
        for watcher in self.watches.trigger(event, &path) {
            out.push(Output::Event { watcher, event: Event { kind, path: shown.clone(), zxid } });
        }
    }

    /// Records that all events of transactions up to `zxid` have arrived.
    fn advance_watched_zxid(&mut self, zxid: i64) {
        if matches!(&self.phase, ConnectionPhase::Live(live) if live.restoring == 0) {
            self.watched_zxid = self.watched_zxid.max(zxid);
        }
    }

    fn handle_reply(
        &mut self,
        now: Time,
        header: ReplyHeader,
        frame: &Bytes,
        out: &mut Vec<Output>,
    ) {
        // Responses arrive in request order. After an unexpected xid, they can no longer be matched
        // to their requests.
        let Some(sent) = self.in_flight.pop_front_if(|sent| sent.xid == header.xid) else {
            return self.drop_link(now, out);
        };
        if header.zxid > 0 {
            self.last_zxid = self.last_zxid.max(header.zxid);
            self.advance_watched_zxid(header.zxid);
        }
        match &sent.kind {
            RequestKind::SetWatches => self.handle_set_watches_reply(now, header.err, out),
            RequestKind::Close => self.end(Error::Closed, out),
            RequestKind::Read(_) | RequestKind::Write | RequestKind::Remove(_) => {
                self.handle_request_reply(now, sent, header.err, frame, out);
            }
        }
    }

    fn handle_set_watches_reply(&mut self, now: Time, err: i32, out: &mut Vec<Output>) {
        let ConnectionPhase::Live(live) = &mut self.phase else { return };
        if err != 0 {
            return self.drop_link(now, out);
        }
        live.restoring -= 1;
        if live.restoring > 0 {
            return;
        }
        self.advance_watched_zxid(self.last_zxid);
        for (watcher, path) in self.watches.persistent_watchers() {
            let path = self.config.servers.chroot.strip(&path).to_owned();
            let event = Event { kind: EventKind::Resumed, path, zxid: self.last_zxid };
            out.push(Output::Event { watcher, event });
        }
    }

    pub(super) fn send_bytes(
        &mut self,
        now: Time,
        link: LinkId,
        bytes: Vec<u8>,
        out: &mut Vec<Output>,
    ) {
        out.push(Output::Send { link, bytes });
        if matches!(self.phase, ConnectionPhase::Live(_)) {
            self.arm_ping(now);
        }
    }

    fn arm_ping(&mut self, now: Time) {
        let third = self.timeout / 3;
        let second = Duration::from_secs(1);
        let interval = if third > 2 * second { third - second } else { third };
        self.timers.set(Timer::Ping, now + interval.min(PING_INTERVAL_MAX));
    }

    pub(super) fn ping(&mut self, now: Time, out: &mut Vec<Output>) {
        if let ConnectionPhase::Live(live) = &self.phase {
            let link = live.link;
            self.lease.on_request_sent(now, xid::PING);
            self.send_bytes(now, link, build_frame(xid::PING, OpCode::Ping, |_| ()), out);
        }
    }

    pub(super) fn send_close(&mut self, now: Time, out: &mut Vec<Output>) {
        let frame = build_frame(0, OpCode::CloseSession, |_| ());
        let mut pending = PendingRequest::internal(frame, RequestKind::Close);
        pending.seq = self.take_seq();
        self.send_pending(now, pending, out);
    }

    /// Closes the connection.
    pub(super) fn drop_link(&mut self, now: Time, out: &mut Vec<Output>) {
        if let Some(link) = self.current_link() {
            out.push(Output::Hangup { link });
            self.handle_connection_loss(now, out);
        }
    }

    /// Handles a connection loss: completes or requeues the requests in flight, and schedules the
    /// next connection attempt.
    pub(super) fn handle_connection_loss(&mut self, now: Time, out: &mut Vec<Output>) {
        let phase = std::mem::replace(&mut self.phase, ConnectionPhase::Waiting);
        for timer in [Timer::Handshake, Timer::Silence, Timer::Ping, Timer::Probe] {
            self.timers.clear(timer);
        }
        let lived = match phase {
            ConnectionPhase::Live(live) if live.closing => return self.end(Error::Closed, out),
            ConnectionPhase::Live(live) => Some(now.since(live.since)),
            ConnectionPhase::Waiting
            | ConnectionPhase::Dialing(_)
            | ConnectionPhase::Handshaking(_)
            | ConnectionPhase::LoggingIn(..)
            | ConnectionPhase::Ended(_) => None,
        };
        self.fail_or_requeue_in_flight(out);
        let wait = if lived.is_some_and(|lived| lived >= STABLE_AFTER) {
            self.hosts.record_success();
            Duration::ZERO
        } else {
            self.hosts.record_failure((self.timeout / 6).clamp(BACKOFF_MAX.0, BACKOFF_MAX.1))
        };
        self.timers.set(Timer::Redial, now + wait);
        if lived.is_some() {
            self.become_state(State::Suspended, out);
            if let Some(unheard) = self.config.expire_unheard_after {
                self.timers.set(Timer::LocalExpiry, self.last_received + unheard);
            }
        }
    }

    pub(super) fn probe_for_read_write(&mut self, now: Time, out: &mut Vec<Output>) {
        let ConnectionPhase::Live(live) = &mut self.phase else { return };
        live.probe_step += 1;
        out.push(Output::Probe { host: self.hosts.peek(live.probe_step).clone() });
        self.timers.set(Timer::Probe, now + live.probe_wait);
        live.probe_wait = (live.probe_wait * 2).min(PROBE_WAIT.1);
    }

    /// Handles a probe result: moves from a read-only server to a read-write server.
    pub(super) fn handle_probe_result(
        &mut self,
        now: Time,
        host: &Host,
        read_write: bool,
        out: &mut Vec<Output>,
    ) {
        let moves = matches!(&self.phase, ConnectionPhase::Live(l) if l.read_only && !l.closing);
        if moves && read_write {
            self.drop_link(now, out);
            self.hosts.prefer(host);
            self.timers.set(Timer::Redial, now);
        }
    }
}

/// Builds a whole frame: the length, the header, and the bytes that `body` appends.
pub(super) fn build_frame(xid: i32, op: OpCode, body: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(64);
    bytes.extend_from_slice(&[0; 4]);
    put_int(&mut bytes, xid);
    put_int(&mut bytes, op.number());
    body(&mut bytes);
    write_frame_length(&mut bytes);
    bytes
}

/// Writes a frame's length into its first four bytes.
pub(super) fn write_frame_length(bytes: &mut [u8]) {
    let length = i32::try_from(bytes.len() - 4).expect("frames are bounded far below 2 GiB");
    bytes[..4].copy_from_slice(&length.to_be_bytes());
}

fn set_watches_frame(zxid: i64, lists: &WatchPathsByKind<'_>) -> Vec<u8> {
    // Servers before ZooKeeper 3.6 know only the three kinds of one-time watches.
    let lasting = lists[3..].iter().any(|list| !list.is_empty());
    let (op, count) = if lasting { (OpCode::SetWatches2, 5) } else { (OpCode::SetWatches, 3) };
    build_frame(xid::SET_WATCHES, op, |out| {
        put_long(out, zxid);
        for list in &lists[..count] {
            put_int(out, i32::try_from(list.len()).expect("bounded by the text of a chunk"));
            list.iter().for_each(|path| put_string(out, path));
        }
    })
}
