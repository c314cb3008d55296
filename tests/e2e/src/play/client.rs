//! One client of a program: its connection, its session, and its outstanding requests.
//!
//! Guarantees: every frame that arrives becomes one [`ReceivedItem`], in order. A reply is matched
//! to the oldest request with the same xid. Any earlier requests that still have no reply are
//! reported as missing.

use crate::program::{ConnectParams, Form, Password, Request, Seen};
use crate::raw::{Connection, FrameReadOutcome, framed};
use crate::tree;
use anyhow::{Result, ensure};
use jute::{Decode, Encode, Reader};
use std::collections::VecDeque;
use std::net::SocketAddr;
use wire::{ConnectRequest, ConnectResponse, OpCode, ReplyHeader};

/// A frame or connection event that a client has received.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // `op` is the opcode, `body` follows the header
pub enum ReceivedItem {
    /// The response to a connect request, undecoded.
    Hello(Vec<u8>),
    /// The reply to a request.
    Reply { op: i32, header: ReplyHeader, body: Vec<u8> },
    /// The reply to the ping that was sent after the requests. It marks the end of the replies to
    /// those requests.
    Barrier(ReplyHeader),
    /// A watch event.
    Event { header: ReplyHeader, body: Vec<u8> },
    /// A request got no reply, although a later request did.
    Missing { op: i32 },
    /// A frame that does not match any request.
    Unexpected(Vec<u8>),
    /// The connection ended.
    Closed,
    /// Nothing arrived in time. The client closes the connection.
    Silence,
}

/// The session as its client knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionCredentials {
    /// The session id assigned by the server.
    pub id: i64,
    /// The password with which the client can renew it.
    pub password: Vec<u8>,
}

#[derive(Debug)]
struct ExpectedReply {
    xid: i32,
    op: i32,
    barrier: bool,
}

/// A client, which has at most one session and one connection.
#[derive(Debug, Default)]
pub struct Client {
    /// The last session that a server granted, even if it has since ended.
    pub session: Option<SessionCredentials>,
    /// The highest zxid in the header of any reply.
    pub last_zxid: i64,
    connection: Option<Connection>,
    next_xid: i32,
    expected: VecDeque<ExpectedReply>,
}

/// With `Seen::Ahead`, a client claims to be this many transactions ahead of the server. No program
/// creates that many transactions.
const ZXIDS_AHEAD: i64 = 1 << 30;
/// A password that no session has.
const WRONG_PASSWORD: [u8; 16] = [0x5a; 16];

impl Client {
    /// A client with a new session. Fails if the server grants none.
    pub fn open(address: SocketAddr) -> Result<Client> {
        Client::open_with_timeout(address, ConnectParams::new_session().timeout_ms)
    }

    /// Like [`Client::open`], with this session timeout.
    pub fn open_with_timeout(address: SocketAddr, timeout_ms: i32) -> Result<Client> {
        let mut client = Client::default();
        let items = client.connect(
            address,
            &ConnectParams { timeout_ms, ..ConnectParams::new_session() },
            &[],
        )?;
        let is_granted = client.session.is_some() && client.is_connected();
        ensure!(is_granted, "{address} grants no session: {items:?}");
        Ok(client)
    }

    /// A client that holds a session and has no connection.
    #[must_use]
    pub fn from_session(session: SessionCredentials) -> Client {
        Client { session: Some(session), ..Client::default() }
    }

    /// Whether the client has a connection, as far as it knows.
    #[must_use]
    pub fn is_connected(&self) -> bool {
        self.connection.is_some()
    }

    /// Opens a connection, and sends the connect request and `requests` in one write. Returns the
    /// connect response and, if it grants a session, the replies to `requests`.
    ///
    /// # Errors
    /// If the server does not accept connections.
    pub fn connect(
        &mut self,
        address: SocketAddr,
        params: &ConnectParams,
        requests: &[Request],
    ) -> Result<Vec<ReceivedItem>> {
        let mut connection = Connection::open(address)?;
        let mut bytes = framed(&self.encode_connect(params));
        self.next_xid = 0;
        self.expected.clear();
        self.encode(requests, &mut bytes);
        self.encode_barrier(&mut bytes);
        connection.send(&bytes);
        let frame = match connection.receive()? {
            FrameReadOutcome::Frame(frame) => frame,
            FrameReadOutcome::Closed => return Ok(vec![ReceivedItem::Closed]),
            FrameReadOutcome::Silence => return Ok(vec![ReceivedItem::Silence]),
        };
        if let Ok(answer) = ConnectResponse::decode(&mut Reader::new(&frame))
            && answer.session_id != 0
        {
            let password = answer.password.to_vec();
            self.session = Some(SessionCredentials { id: answer.session_id, password });
        }
        self.connection = Some(connection);
        let mut items = vec![ReceivedItem::Hello(frame)];
        self.receive_expected(&mut items)?;
        Ok(items)
    }

    /// Resumes the session on a new connection. Fails unless the server grants the same session.
    pub fn resume_session(&mut self, address: SocketAddr, params: &ConnectParams) -> Result<()> {
        let before = self.session.clone();
        let items = self.connect(address, params, &[])?;
        ensure!(self.is_connected(), "{address} refuses the session: {items:?}");
        ensure!(self.session == before, "{address} grants another session");
        Ok(())
    }

    /// Sends one request, and returns the header and the body of its reply.
    pub fn call(&mut self, request: Request) -> Result<(ReplyHeader, Vec<u8>)> {
        Ok(tree::send_requests(self, &[request])?.remove(0))
    }

    /// Like [`Client::call`], but fails if the reply has an error code.
    pub fn call_ok(&mut self, request: Request) -> Result<(ReplyHeader, Vec<u8>)> {
        let (header, body) = self.call(request.clone())?;
        ensure!(header.err == 0, "{request}: {}", header.err);
        Ok((header, body))
    }

    /// Closes the session, and reads until the connection closes.
    pub fn close(&mut self) -> Result<Vec<ReceivedItem>> {
        self.exchange_until_closed(&[Request::new(OpCode::CloseSession, Vec::new())])
    }

    fn encode_connect(&self, params: &ConnectParams) -> Vec<u8> {
        let session = self.session.as_ref().filter(|_| params.resumes_session);
        let right = session.map_or_else(|| vec![0; 16], |s| s.password.clone());
        let password = match params.password {
            Password::Right | Password::Null => right,
            Password::Wrong => WRONG_PASSWORD.to_vec(),
            Password::Short => right[..15].to_vec(),
        };
        let mut bytes = Vec::new();
        let request = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: match params.seen {
                Seen::Zero => 0,
                Seen::Last => self.last_zxid,
                Seen::Ahead => self.last_zxid + ZXIDS_AHEAD,
                Seen::Negative => -5,
            },
            timeout_ms: params.timeout_ms,
            session_id: session.map_or(0, |s| s.id),
            password: &password,
            read_only: match params.form {
                Form::New => Some(false),
                Form::ReadOnly => Some(true),
                Form::Old => None,
            },
        };
        request.encode(&mut bytes);
        if params.password == Password::Null {
            // The password's length follows 24 bytes of fixed fields.
            let flag = bytes.split_off(24).split_off(4 + password.len());
            jute::put_int(&mut bytes, -1);
            bytes.extend(flag);
        }
        bytes
    }

    /// Sends requests and a ping in one write, and reads until the reply to the ping.
    ///
    /// # Errors
    /// If the socket fails.
    pub fn exchange(&mut self, requests: &[Request]) -> Result<Vec<ReceivedItem>> {
        self.send_with_ping(requests);
        self.finish_exchange()
    }

    /// Sends requests and a ping in one write. [`Client::finish_exchange`] reads the replies.
    pub fn send_with_ping(&mut self, requests: &[Request]) {
        let mut bytes = Vec::new();
        self.encode(requests, &mut bytes);
        self.encode_barrier(&mut bytes);
        if let Some(connection) = &mut self.connection {
            connection.send(&bytes);
        }
    }

    /// Reads until the reply to the ping that [`Client::send_with_ping`] has sent.
    ///
    /// # Errors
    /// If the socket fails.
    pub fn finish_exchange(&mut self) -> Result<Vec<ReceivedItem>> {
        let mut items = Vec::new();
        self.receive_expected(&mut items)?;
        Ok(items)
    }

    /// Reads one frame, or the end of the connection.
    ///
    /// # Errors
    /// If the socket fails.
    pub fn receive_next(&mut self) -> Result<Vec<ReceivedItem>> {
        let mut items = Vec::new();
        self.receive(&mut items)?;
        Ok(items)
    }

    /// Sends requests, and reads until the connection closes.
    ///
    /// # Errors
    /// If the socket fails.
    pub fn exchange_until_closed(&mut self, requests: &[Request]) -> Result<Vec<ReceivedItem>> {
        let mut bytes = Vec::new();
        self.encode(requests, &mut bytes);
        self.send_and_drain(&bytes)
    }

    /// Sends bytes, and reads until the connection closes.
    ///
    /// # Errors
    /// If the socket fails.
    pub fn send_and_drain(&mut self, bytes: &[u8]) -> Result<Vec<ReceivedItem>> {
        if let Some(connection) = &mut self.connection {
            connection.send(bytes);
        }
        self.drain()
    }

    /// Shuts down the write side and reads until the connection closes. By then the server has
    /// removed the connection's watches.
    ///
    /// # Errors
    /// If the socket fails.
    pub fn drop_connection(&mut self) -> Result<Vec<ReceivedItem>> {
        if let Some(connection) = &self.connection {
            connection.shutdown_write();
        }
        self.drain()
    }

    /// Moves the connection into a new `Client` without a session, and returns that client. `self`
    /// can then connect again while the old connection is still open.
    pub fn detach_connection(&mut self) -> Client {
        Client {
            connection: self.connection.take(),
            expected: std::mem::take(&mut self.expected),
            ..Client::default()
        }
    }

    /// Closes the connection without reading remaining data, because the server is down or
    /// unresponsive.
    pub fn abandon_connection(&mut self) {
        self.connection = None;
        self.expected.clear();
    }

    fn encode(&mut self, requests: &[Request], bytes: &mut Vec<u8>) {
        for request in requests {
            let xid = request.xid.unwrap_or_else(|| {
                self.next_xid += 1;
                self.next_xid
            });
            request.encode(xid, self.last_zxid, bytes);
            let ping = request.op == OpCode::Ping.number();
            let xid = if ping { wire::xid::PING } else { xid };
            self.expected.push_back(ExpectedReply { xid, op: request.op, barrier: false });
        }
    }

    fn encode_barrier(&mut self, bytes: &mut Vec<u8>) {
        let xid = wire::xid::PING;
        let op = OpCode::Ping.number();
        Request::new(OpCode::Ping, Vec::new()).encode(xid, 0, bytes);
        self.expected.push_back(ExpectedReply { xid, op, barrier: true });
    }

    fn receive_expected(&mut self, items: &mut Vec<ReceivedItem>) -> Result<()> {
        while !self.expected.is_empty() && self.connection.is_some() {
            self.receive(items)?;
        }
        Ok(())
    }

    /// Reads until the connection closes.
    ///
    /// # Errors
    /// If the socket fails.
    pub fn drain(&mut self) -> Result<Vec<ReceivedItem>> {
        let mut items = Vec::new();
        while self.connection.is_some() {
            self.receive(&mut items)?;
        }
        Ok(items)
    }

    fn receive(&mut self, items: &mut Vec<ReceivedItem>) -> Result<()> {
        let Some(connection) = &mut self.connection else { return Ok(()) };
        match connection.receive()? {
            FrameReadOutcome::Frame(frame) => self.handle_frame(frame, items),
            FrameReadOutcome::Closed => self.handle_close(ReceivedItem::Closed, items),
            FrameReadOutcome::Silence => self.handle_close(ReceivedItem::Silence, items),
        }
        Ok(())
    }

    fn handle_close(&mut self, item: ReceivedItem, items: &mut Vec<ReceivedItem>) {
        items.push(item);
        self.abandon_connection();
    }

    fn handle_frame(&mut self, frame: Vec<u8>, items: &mut Vec<ReceivedItem>) {
        let mut reader = Reader::new(&frame);
        let Ok(header) = ReplyHeader::decode(&mut reader) else {
            items.push(ReceivedItem::Unexpected(frame));
            return;
        };
        let body = reader.rest().to_vec();
        if header.xid == wire::xid::NOTIFICATION {
            items.push(ReceivedItem::Event { header, body });
            return;
        }
        if !self.expected.iter().any(|e| e.xid == header.xid) {
            items.push(ReceivedItem::Unexpected(frame));
            return;
        }
        self.last_zxid = self.last_zxid.max(header.zxid);
        while let Some(expected) = self.expected.pop_front() {
            if expected.xid != header.xid {
                items.push(ReceivedItem::Missing { op: expected.op });
            } else if expected.barrier {
                items.push(ReceivedItem::Barrier(header));
                return;
            } else {
                items.push(ReceivedItem::Reply { op: expected.op, header, body });
                return;
            }
        }
    }
}
