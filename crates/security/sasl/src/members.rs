//! Logins between the members of an ensemble: both sides, over a stream of bytes.
//!
//! The side that has connected begins. The other one looks at the first bytes: without a login it
//! lets the connection in if none is required, and those bytes belong to whatever comes next.

mod hosts;

pub use hosts::Hosts;

use crate::client::{ClientError, Initiator, Reply};
use crate::packet::{self, MAGIC, NoPacket, Status};
use crate::server::{Answer, Login};

/// What a side does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next {
    /// It reads more.
    Read,
    /// It sends these bytes, and reads more.
    Send(Vec<u8>),
    /// It sends these bytes, if any. The login is over, and what is left of the inbound bytes comes
    /// after it.
    GoOn(Vec<u8>),
}

/// Why a connection between members must be closed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct NoLogin {
    /// The last bytes for the other side, if any.
    pub farewell: Vec<u8>,
    /// The reason, for the log.
    pub reason: String,
}

/// The login of the member that has connected.
#[derive(Debug)]
pub struct Dialling(Box<dyn Initiator>);

impl Dialling {
    /// Begins it: the first bytes are to be sent.
    #[must_use]
    pub fn new(client: Box<dyn Initiator>) -> (Dialling, Vec<u8>) {
        let first = packet::make(Status::GoesOn, &client.first_token());
        (Dialling(client), first)
    }

    /// Takes what it needs from the front of the bytes that have come.
    ///
    /// # Errors
    /// If the other side refuses the login, or does not know what a login is.
    pub fn step(&mut self, inbound: &mut Vec<u8>) -> Result<Next, NoLogin> {
        let (status, token) = match packet::take(inbound) {
            Ok(None) => return Ok(Next::Read),
            Ok(Some(packet)) => packet,
            Err(NoPacket) => return Err(failed("the peer does not respond to authentication")),
        };
        if status == Status::Refused {
            return Err(failed(
                "the peer rejected this server's authentication: see its log for the reason",
            ));
        }
        match (self.0.step(&token), status) {
            (Ok(Reply::Send(token)), Status::GoesOn) => {
                Ok(Next::Send(packet::make(Status::GoesOn, &token)))
            }
            (Ok(Reply::Done), Status::LoggedIn) => Ok(Next::GoOn(Vec::new())),
            (Err(ClientError::Impostor), _) => {
                Err(failed("the peer failed to prove that it knows the password"))
            }
            (Err(ClientError::Other(reason)), _) => Err(failed(&reason)),
            (Ok(_) | Err(ClientError::Misbehaved(_)), _) => {
                Err(failed("the peer's authentication response is invalid"))
            }
        }
    }
}

/// The login of a member that has connected to this one.
#[derive(Debug)]
pub struct Accepting {
    login: Box<dyn Login>,
    required: bool,
    rounds: u8,
}

impl Accepting {
    /// Waits for a login, which may be `required`.
    #[must_use]
    pub fn new(login: Box<dyn Login>, required: bool) -> Accepting {
        Accepting { login, required, rounds: 0 }
    }

    /// Takes what it needs from the front of the bytes that have come.
    ///
    /// # Errors
    /// If there is no login and one is required.
    pub fn step(&mut self, inbound: &mut Vec<u8>) -> Result<Next, NoLogin> {
        let known = inbound.len().min(MAGIC.len());
        if self.rounds == 0 && inbound[..known] != MAGIC[..known] {
            return self.without(
                "the peer does not authenticate, and quorum.auth.serverRequireSasl is true",
            );
        }
        let (_, token) = match packet::take(inbound) {
            Ok(None) => return Ok(Next::Read),
            Ok(Some(packet)) => packet,
            Err(NoPacket) => {
                return self.refuse("the peer's authentication message is malformed".to_owned());
            }
        };
        self.rounds += 1;
        if self.rounds > ROUNDS_MAX {
            return self.refuse("the peer's authentication takes too many steps".to_owned());
        }
        match self.login.step(&token) {
            Ok(Answer::Challenge(token)) => Ok(Next::Send(packet::make(Status::GoesOn, &token))),
            Ok(Answer::Accepted(accepted)) => {
                Ok(Next::GoOn(packet::make(Status::LoggedIn, &accepted.token)))
            }
            Err(reason) => self.refuse(format!("the peer failed to authenticate: {reason}")),
        }
    }

    /// The other side has sent everything.
    ///
    /// # Errors
    /// If a login is required.
    pub fn end(&self) -> Result<(), NoLogin> {
        self.without(
            "the peer finished without authenticating, and quorum.auth.serverRequireSasl is true",
        )
        .map(drop)
    }

    fn without(&self, reason: &str) -> Result<Next, NoLogin> {
        if self.required { Err(failed(reason)) } else { Ok(Next::GoOn(Vec::new())) }
    }

    /// Without need for a login, the other side may go on after a failed one.
    fn refuse(&self, reason: String) -> Result<Next, NoLogin> {
        let farewell = packet::make(Status::Refused, &[]);
        if self.required { Err(NoLogin { farewell, reason }) } else { Ok(Next::GoOn(farewell)) }
    }
}

fn failed(reason: &str) -> NoLogin {
    NoLogin { farewell: Vec::new(), reason: reason.to_owned() }
}

/// Tokens of the side that connects. ZooKeeper allows as many.
const ROUNDS_MAX: u8 = 5;

#[cfg(test)]
mod tests;
