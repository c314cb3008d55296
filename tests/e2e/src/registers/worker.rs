//! One client of the registers: its session, its connection, and its recorded history.

use super::request::{decode_reply, register_at_path, to_server_request};
use super::{RegisterLoadOptions, SharedWorkerState};
use crate::play::{Client, ReceivedItem};
use crate::program::{ConnectParams, Request, RequestField, Seen};
use anyhow::{Context, Result, bail, ensure};
use base::Rng;
use jute::Reader;
use sim_kit::checker::registers::{
    ReceivedFrame, RegisterOperation, RegisterReply, RegisterRequest, RegisterWrite, SessionHistory,
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread;
use std::time::Duration;
use wire::{EventType, OpCode, ReplyHeader};

pub(super) struct RegisterWorker {
    number: usize,
    addresses: Vec<SocketAddr>,
    /// The member in whose network namespace the client runs. The client usually connects to this
    /// member.
    home: usize,
    shape: RegisterLoadOptions,
    shared: Arc<SharedWorkerState>,
    rng: Rng,
    client: Client,
    /// The xid of the last request. It is unique within a session, across all its connections.
    xid: i32,
    /// The number of values written so far, used to generate the next value.
    values: u64,
    /// The registers that have a watch which has not fired yet, each given by group and index.
    watched: BTreeSet<(usize, usize)>,
    /// The last version seen of each register.
    versions: BTreeMap<(usize, usize), i32>,
    /// The operations on this connection that have no reply yet, by their index in the session.
    open: VecDeque<usize>,
    sessions: Vec<SessionHistory>,
}

/// The maximum number of operations drawn for one burst.
const BURST_MAX: u64 = 6;
/// The time between two attempts to connect.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);
/// The high 32 bits of a value identify the client, so that no two clients write the same value.
const VALUES_SHIFT: u32 = 32;
/// Errors after which this connection cannot use the session: the session has expired, or has moved
/// to another connection.
const SESSION_ENDS: [i32; 2] = [-112, -118];

impl RegisterWorker {
    pub(super) fn new(
        number: usize,
        addresses: Vec<SocketAddr>,
        home: usize,
        shape: RegisterLoadOptions,
        shared: Arc<SharedWorkerState>,
        rng: Rng,
    ) -> RegisterWorker {
        RegisterWorker {
            number,
            addresses,
            home,
            shape,
            shared,
            rng,
            client: Client::default(),
            xid: 0,
            values: 0,
            watched: BTreeSet::new(),
            versions: BTreeMap::new(),
            open: VecDeque::new(),
            sessions: Vec::new(),
        }
    }

    /// Sends requests until the stop flag is set. Returns the history of each of this client's
    /// sessions.
    pub(super) fn run(mut self) -> Result<Vec<SessionHistory>> {
        while !self.shared.stop.load(Ordering::Relaxed) {
            if self.client.is_connected() {
                let calls = self.draw_operations();
                self.send_and_wait(calls)?;
                thread::sleep(self.shape.pause);
                // Sometimes the client moves to another member, with its session.
                if self.rng.one_in(300) {
                    self.disconnect()?;
                }
            } else {
                let other = *self.rng.pick(&self.addresses);
                let near = self.rng.percent(80);
                self.connect(if near { self.addresses[self.home] } else { other })?;
                if !self.client.is_connected() {
                    thread::sleep(RETRY_INTERVAL);
                }
            }
        }
        Ok(self.sessions)
    }

    pub(super) fn into_sessions(self) -> Vec<SessionHistory> {
        self.sessions
    }

    fn disconnect(&mut self) -> Result<()> {
        let items = self.client.drop_connection()?;
        items.into_iter().try_for_each(|item| self.handle_item(item))
    }

    /// Tries to resume the session and restore its watches. If the session has expired, the next
    /// call opens a new one.
    pub(super) fn connect(&mut self, address: SocketAddr) -> Result<()> {
        self.open.clear();
        let before = self.client.session.clone();
        let resumes_session = before.is_some();
        let params =
            ConnectParams { resumes_session, seen: Seen::Last, ..ConnectParams::new_session() };
        let mut first = Vec::new();
        if self.shape.linearizable_reads {
            // This auth request proves no identity: it enables linearizable reads for the client.
            first.push(Request::auth("reads", "linearizable"));
        }
        if resumes_session {
            first.push(self.set_watches_request()?);
        }
        // A partitioned server does not respond; a server without a leader closes the connection.
        let Ok(items) = self.client.connect(address, &params, &first) else { return Ok(()) };
        let refused =
            matches!(items.first(), Some(ReceivedItem::Hello(_))) && !self.client.is_connected();
        if !resumes_session && self.client.session.is_some() {
            self.sessions.push(SessionHistory::default());
        } else if resumes_session
            && refused
            && items.contains(&ReceivedItem::Closed)
            && is_expired(&items)
        {
            // The session has expired.
            self.client = Client::default();
            self.watched.clear();
            return Ok(());
        }
        items.into_iter().try_for_each(|item| self.handle_item(item))
    }

    fn set_watches_request(&self) -> Result<Request> {
        let paths = self
            .watched
            .iter()
            .map(|(g, r)| RequestField::Text(super::request::register_path(*g, *r)));
        let count = RequestField::Int(i32::try_from(self.watched.len())?);
        let mut fields = vec![RequestField::Zxid(0), count];
        fields.extend(paths);
        fields.extend([RequestField::Int(0), RequestField::Int(0)]);
        Ok(Request::new(OpCode::SetWatches, fields).with_xid(wire::xid::SET_WATCHES))
    }

    /// Sends operations in one write, and waits for the replies or the end of the connection.
    pub(super) fn send_and_wait(&mut self, calls: Vec<(usize, RegisterRequest)>) -> Result<()> {
        let invoked = self.shared.now();
        let mut requests = Vec::new();
        for (group, register_request) in calls {
            self.xid += 1;
            requests.push(to_server_request(group, &register_request).with_xid(self.xid));
            let reply = RegisterReply::Unknown;
            let operation = RegisterOperation {
                group,
                request: register_request,
                invoked,
                returned: 0,
                answer: reply,
                zxid: 0,
            };
            let session = self.sessions.last_mut().context("no session")?;
            self.open.push_back(session.operations.len());
            session.operations.push(operation);
        }
        self.client.send_with_ping(&requests);
        loop {
            for item in self.client.receive_next()? {
                let is_last = matches!(item, ReceivedItem::Barrier(_));
                self.handle_item(item)?;
                if is_last {
                    ensure!(self.open.is_empty(), "{} requests got no reply", self.open.len());
                    return Ok(());
                }
            }
            if !self.client.is_connected() {
                return Ok(());
            }
        }
    }

    fn handle_item(&mut self, item: ReceivedItem) -> Result<()> {
        match item {
            ReceivedItem::Hello(_) | ReceivedItem::Closed | ReceivedItem::Silence => Ok(()),
            ReceivedItem::Barrier(header) => self.record_zxid_reply(header.zxid),
            ReceivedItem::Reply { op, header, body } => {
                if op == OpCode::SetWatches.number() {
                    self.record_zxid_reply(header.zxid)
                } else if op == OpCode::Auth.number() {
                    ensure!(header.err == 0, "no linearizable reads: {}", header.err);
                    Ok(())
                } else {
                    self.handle_reply(header, &body)
                }
            }
            ReceivedItem::Event { body, .. } => self.handle_event(&body),
            ReceivedItem::Missing { .. } | ReceivedItem::Unexpected(_) => {
                bail!("client {}: {item:?}", self.number)
            }
        }
    }

    /// Records a reply that contains no register but still reveals the server's zxid.
    fn record_zxid_reply(&mut self, zxid: i64) -> Result<()> {
        let now = self.shared.now();
        let session = self.sessions.last_mut().context("no session")?;
        session.received.push(ReceivedFrame::Reply(session.operations.len()));
        session.operations.push(RegisterOperation {
            group: 0,
            request: RegisterRequest::Sync,
            invoked: now,
            returned: now,
            answer: RegisterReply::Empty,
            zxid,
        });
        Ok(())
    }

    fn handle_reply(&mut self, header: ReplyHeader, body: &[u8]) -> Result<()> {
        let index = self.open.pop_front().context("a reply to nothing")?;
        if SESSION_ENDS.contains(&header.err) {
            self.client.abandon_connection();
            return Ok(());
        }
        let returned = self.shared.now();
        let session = self.sessions.last_mut().context("no session")?;
        let operation = &mut session.operations[index];
        let register_reply = decode_reply(&operation.request, header, body)
            .with_context(|| format!("client {}: {:?}", self.number, operation.request))?;
        *operation = RegisterOperation {
            returned,
            answer: register_reply,
            zxid: header.zxid,
            ..operation.clone()
        };
        session.received.push(ReceivedFrame::Reply(index));
        let group = operation.group;
        match (&operation.request, &operation.answer) {
            (RegisterRequest::Read { register, watches, .. }, RegisterReply::Read(shown, _)) => {
                self.versions.insert((group, *register), shown.version);
                if *watches {
                    self.watched.insert((group, *register));
                }
            }
            (RegisterRequest::Write(writes), RegisterReply::Written(versions)) => {
                let seen = writes.iter().zip(versions);
                self.versions.extend(seen.map(|(w, version)| ((group, w.register), *version)));
            }
            (
                RegisterRequest::Read { .. } | RegisterRequest::Write(_) | RegisterRequest::Sync,
                _,
            ) => {}
        }
        self.shared.answered.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    fn handle_event(&mut self, body: &[u8]) -> Result<()> {
        let mut reader = Reader::new(body);
        let kind = reader.int()?;
        reader.int()?;
        let path = reader.string()?.context("no path")?;
        ensure!(kind == EventType::NodeDataChanged as i32, "event {kind} of {path}");
        let (group, register) = register_at_path(&path)?;
        self.watched.remove(&(group, register));
        let session = self.sessions.last_mut().context("no session")?;
        session.received.push(ReceivedFrame::Event(group, register));
        Ok(())
    }

    fn draw_operations(&mut self) -> Vec<(usize, RegisterRequest)> {
        let many = self.rng.between(1, BURST_MAX);
        let mut calls = Vec::new();
        for _ in 0..many {
            let group = self.rng.below(self.shape.groups as u64) as usize;
            let register = self.rng.below(self.shape.size as u64) as usize;
            let is_linearizable = self.shape.linearizable_reads;
            match self.rng.below(100) {
                0..45 => {
                    let watches = self.rng.one_in(3);
                    calls.push((
                        group,
                        RegisterRequest::Read { register, watches, is_linearizable },
                    ));
                }
                45..50 => {
                    calls.push((group, RegisterRequest::Sync));
                    let watches = false;
                    calls.push((
                        group,
                        RegisterRequest::Read { register, watches, is_linearizable },
                    ));
                }
                50..85 => calls
                    .push((group, RegisterRequest::Write(vec![self.draw_write(group, register)]))),
                _ => calls.push((group, RegisterRequest::Write(self.draw_multi(group)))),
            }
        }
        calls
    }

    /// Draws a write. It may be conditional on the version that this client last saw.
    fn draw_write(&mut self, group: usize, register: usize) -> RegisterWrite {
        let seen = self.versions.get(&(group, register)).copied();
        let version = if self.rng.percent(40) { seen } else { None };
        RegisterWrite { register, version, value: Some(self.next_unique_value()) }
    }

    /// Draws a multi that writes all registers of a group. For the last register it may only check
    /// the version.
    fn draw_multi(&mut self, group: usize) -> Vec<RegisterWrite> {
        let mut writes: Vec<RegisterWrite> =
            (0..self.shape.size).map(|r| self.draw_write(group, r)).collect();
        if self.rng.one_in(3)
            && let Some(last) = writes.last_mut()
            && last.version.is_some()
        {
            last.value = None;
        }
        writes
    }

    fn next_unique_value(&mut self) -> u64 {
        self.values += 1;
        ((self.number as u64 + 1) << VALUES_SHIFT) | self.values
    }
}

/// Whether the server reported that the session no longer exists.
fn is_expired(items: &[ReceivedItem]) -> bool {
    let Some(ReceivedItem::Hello(answer)) = items.first() else { return false };
    // In the connect response, the session id follows the protocol version and the timeout.
    answer.get(8..16).is_some_and(|id| id.iter().all(|byte| *byte == 0))
}
