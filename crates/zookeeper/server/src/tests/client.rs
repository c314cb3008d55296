//! A small client that sends raw frames over a blocking socket.

use jute::{Decode, Encode, Reader};
use std::borrow::Cow;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;
use wire::{ConnectRequest, ConnectResponse, CreateRequest, EncodedAclList, OpCode, RequestHeader};
use wire::{DeleteRequest, PathWatchRequest, ReplyHeader, SetDataRequest};

/// One connection.
pub(super) struct Client<S = TcpStream> {
    pub(super) stream: S,
    next_xid: i32,
}

/// One reply or event.
#[derive(Debug)]
pub(super) struct Answer {
    pub(super) header: ReplyHeader,
    pub(super) body: Vec<u8>,
}

impl Client<TcpStream> {
    /// Connects, and sends nothing.
    pub(super) fn dial(address: SocketAddr) -> Client {
        let stream = TcpStream::connect(("127.0.0.1", address.port())).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream.set_write_timeout(Some(TIMEOUT)).unwrap();
        Client::on(stream)
    }

    /// Connects and opens a session.
    pub(super) fn open(address: SocketAddr) -> Client {
        let mut key = Client::dial(address);
        let response = key.handshake(0, &[0; 16]).expect("a session");
        assert_ne!(response.session_id, 0);
        key
    }
}

impl<S: Read + Write> Client<S> {
    /// A client on an existing connection.
    pub(super) fn on(stream: S) -> Client<S> {
        Client { stream, next_xid: 0 }
    }

    /// Requests a new session, or resumes `session_id`; `None` if the server closes the connection.
    pub(super) fn handshake(
        &mut self,
        session_id: i64,
        password: &[u8],
    ) -> Option<ConnectResponse> {
        let mut frame = Vec::new();
        ConnectRequest { session_id, password, ..ConnectRequest::new_session(20_000) }
            .encode(&mut frame);
        // Over TLS this write first waits for the server's part of the handshake, so it fails if
        // the server disconnects.
        unless_hung_up(self.try_send_frame(&frame))?;
        let frame = self.frame()?;
        Some(ConnectResponse::decode(&mut Reader::new(&frame)).unwrap())
    }

    /// Sends a request and returns its xid.
    pub(super) fn send(&mut self, op: OpCode, body: impl FnOnce(&mut Vec<u8>)) -> i32 {
        let mut frame = Vec::new();
        self.next_xid += 1;
        RequestHeader { xid: self.next_xid, op: op.number() }.encode(&mut frame);
        body(&mut frame);
        self.send_frame(&frame);
        self.next_xid
    }

    /// Sends a request and waits for its reply. Events that arrive first are discarded.
    pub(super) fn call(&mut self, op: OpCode, body: impl FnOnce(&mut Vec<u8>)) -> Answer {
        self.try_call(op, body).expect("an answer")
    }

    /// Like `call`, but `None` if the server closes the connection, as a leader does when it steps
    /// down.
    pub(super) fn try_call(
        &mut self,
        op: OpCode,
        body: impl FnOnce(&mut Vec<u8>),
    ) -> Option<Answer> {
        let xid = self.send(op, body);
        loop {
            let answer = self.answer()?;
            if answer.header.xid == xid {
                return Some(answer);
            }
        }
    }

    pub(super) fn create(&mut self, path: &str, data: &[u8]) -> i32 {
        self.call(OpCode::Create, |out| create(path, data).encode(out)).header.err
    }

    pub(super) fn set(&mut self, path: &str, data: &[u8]) -> i32 {
        self.call(OpCode::SetData, |out| set(path, data).encode(out)).header.err
    }

    pub(super) fn delete(&mut self, path: &str) -> i32 {
        let request = DeleteRequest { path: Cow::Borrowed(path), version: -1 };
        self.call(OpCode::Delete, |out| request.encode(out)).header.err
    }

    /// The data of a node, or the error code.
    pub(super) fn get(&mut self, path: &str, watch: bool) -> Result<Vec<u8>, i32> {
        self.try_get(path, watch).expect("an answer")
    }

    /// Like `get`, but `None` if the server closes the connection.
    pub(super) fn try_get(&mut self, path: &str, watch: bool) -> Option<Result<Vec<u8>, i32>> {
        let answer = self.try_call(OpCode::GetData, |out| get(path, watch).encode(out))?;
        if answer.header.err != 0 {
            return Some(Err(answer.header.err));
        }
        Some(Ok(Reader::new(&answer.body).buffer().unwrap().unwrap_or_default().to_vec()))
    }

    /// The next reply or event; `None` at the end of the stream.
    pub(super) fn answer(&mut self) -> Option<Answer> {
        let frame = self.frame()?;
        let mut reader = Reader::new(&frame);
        let header = ReplyHeader::decode(&mut reader).unwrap();
        Some(Answer { header, body: reader.rest().to_vec() })
    }

    pub(super) fn send_frame(&mut self, frame: &[u8]) {
        self.try_send_frame(frame).unwrap();
    }

    fn try_send_frame(&mut self, frame: &[u8]) -> io::Result<()> {
        let length = i32::try_from(frame.len()).unwrap().to_be_bytes();
        self.stream.write_all(&[&length, frame].concat())
    }

    /// Waits until the server closes the connection, and returns the bytes received until then.
    pub(super) fn rest(&mut self) -> Vec<u8> {
        let mut rest = Vec::new();
        if let Err(error) = self.stream.read_to_end(&mut rest) {
            assert_eq!(error.kind(), io::ErrorKind::ConnectionReset);
        }
        rest
    }

    pub(super) fn frame(&mut self) -> Option<Vec<u8>> {
        let mut length = [0; 4];
        unless_hung_up(self.stream.read_exact(&mut length))?;
        let mut frame = vec![0; usize::try_from(i32::from_be_bytes(length)).unwrap()];
        self.stream.read_exact(&mut frame).unwrap();
        Some(frame)
    }
}

/// `None` if the server has closed the connection. A timeout fails the test.
fn unless_hung_up(result: io::Result<()>) -> Option<()> {
    let is_silent = result.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock);
    assert!(!is_silent, "no answer");
    result.ok()
}

/// The response to a four-letter word.
pub(super) fn word(address: SocketAddr, word: &[u8]) -> String {
    let mut key = Client::dial(address);
    key.stream.write_all(word).unwrap();
    String::from_utf8(key.rest()).unwrap()
}

pub(crate) fn create<'a>(path: &'a str, data: &'a [u8]) -> CreateRequest<'a> {
    CreateRequest {
        path: Cow::Borrowed(path),
        data: Some(data),
        acl: Some(EncodedAclList::OPEN),
        flags: 0,
        ttl_ms: -1,
    }
}

pub(super) fn set<'a>(path: &'a str, data: &'a [u8]) -> SetDataRequest<'a> {
    SetDataRequest { path: Cow::Borrowed(path), data: Some(data), version: -1 }
}

pub(crate) fn get(path: &str, watch: bool) -> PathWatchRequest<'_> {
    PathWatchRequest { path: Cow::Borrowed(path), watch }
}

/// A timeout that no test should reach.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Appends the body of a multi that sets each path to empty data.
pub(crate) fn put_multi_of_sets(paths: &[&str], out: &mut Vec<u8>) {
    for &path in paths {
        wire::MultiHeader { op: OpCode::SetData.number(), done: false, err: -1 }.encode(out);
        wire::SetDataRequest { path: path.into(), data: Some(b""), version: -1 }.encode(out);
    }
    wire::MULTI_END.encode(out);
}
