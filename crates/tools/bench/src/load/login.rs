//! The login of a connection, between its session and its first request.
//!
//! A server's token is longer than what the scanner keeps of a frame, so the frames of a login are
//! gathered here.

use jute::{Encode, Reader, put_buffer};
use sasl::{Initiator, Reply};
use wire::{OpCode, RequestHeader};

/// A login that has begun.
#[derive(Debug)]
pub(crate) struct Exchange {
    client: Box<dyn Initiator>,
    /// Whether the server has answered with a token yet.
    is_answered: bool,
    /// The beginning of the server's next frame.
    received: Vec<u8>,
}

/// What follows from the server's bytes.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// More must come.
    Wait,
    /// This frame is to be sent.
    Send(Vec<u8>),
    /// The client has logged in.
    Done,
}

impl Exchange {
    /// Begins a login. The frame is to be sent.
    pub(crate) fn begin(client: Box<dyn Initiator>) -> (Exchange, Vec<u8>) {
        let frame = request(&client.first_token());
        (Exchange { client, is_answered: false, received: Vec::new() }, frame)
    }

    /// Takes bytes from the server.
    ///
    /// # Errors
    /// Why there is no login.
    pub(crate) fn take(&mut self, bytes: &[u8]) -> Result<Next, String> {
        self.received.extend_from_slice(bytes);
        let Some((length, rest)) = self.received.split_first_chunk::<4>() else {
            return Ok(Next::Wait);
        };
        let length = usize::try_from(i32::from_be_bytes(*length)).unwrap_or(usize::MAX);
        if length > FRAME_SIZE_MAX {
            return Err("the server's authentication response is malformed".to_owned());
        }
        if rest.len() < length {
            return Ok(Next::Wait);
        }
        let frame = rest[..length].to_vec();
        self.received.clear();
        self.answer(&frame)
    }

    /// Takes a whole frame, without its length.
    ///
    /// # Errors
    /// Why there is no login.
    pub(crate) fn answer(&mut self, frame: &[u8]) -> Result<Next, String> {
        let err = frame.get(12..16).map(|err| i32::from_be_bytes([err[0], err[1], err[2], err[3]]));
        if err != Some(0) {
            return Err(format!("the server rejected authentication: {}", self.client.refusal()));
        }
        let token = Reader::new(&frame[16..]).buffer().ok().flatten();
        // Java's server says nothing more to a client that has the last word.
        let token = token
            .or(self.is_answered.then_some(&[][..]))
            .ok_or("the server does not support SASL")?;
        self.is_answered = true;
        match self.client.step(token).map_err(|error| error.to_string())? {
            Reply::Send(token) => Ok(Next::Send(request(&token))),
            Reply::Done => Ok(Next::Done),
        }
    }
}

fn request(token: &[u8]) -> Vec<u8> {
    let mut body = Vec::new();
    RequestHeader { xid: 1, op: OpCode::Sasl.number() }.encode(&mut body);
    put_buffer(&mut body, Some(token));
    let mut frame = Vec::new();
    put_buffer(&mut frame, Some(&body));
    frame
}

/// A token has at most 4 KiB.
const FRAME_SIZE_MAX: usize = 8 << 10;
