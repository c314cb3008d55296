//! Both sides of the SASL authentication between ensemble members, which runs over a byte stream.
//!
//! The connecting side starts. The accepting side inspects the first bytes. If those bytes are not
//! an authentication packet and authentication is optional, the accepting side admits the peer, and
//! leaves the bytes for the next protocol.

mod hosts;

pub use hosts::MemberHosts;

use crate::client::{ClientError, Initiator, InitiatorStep};
use crate::packet::{self, ExchangeStatus, InvalidPacket, MAGIC};
use crate::server::{AcceptorExchange, AcceptorStep};

/// How the error begins if the accepting side refuses the credentials. Never reword it: a member
/// reports it in `qsts`, where the commands of other releases look for it.
#[doc(hidden)]
pub const LOGIN_REJECTED: &str = "the peer rejected this server's authentication";

/// What the caller must do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AuthStep {
    /// Read more bytes.
    Read,
    /// Send these bytes, then read more.
    Send(Vec<u8>),
    /// Send these bytes, if any. The exchange has ended, and the remaining inbound bytes belong to
    /// the next protocol.
    Proceed(Vec<u8>),
}

/// Why a connection between members must be closed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct MemberAuthError {
    /// Bytes to send to the peer before closing, if any.
    pub final_packet: Vec<u8>,
    /// The reason, for the log.
    pub reason: String,
}

/// The connecting member's side of the exchange.
#[derive(Debug)]
pub struct MemberAuthInitiator(Box<dyn Initiator>);

impl MemberAuthInitiator {
    /// Starts the exchange, and returns the first bytes to send.
    #[must_use]
    pub fn new(client: Box<dyn Initiator>) -> (MemberAuthInitiator, Vec<u8>) {
        let first = packet::encode_packet(ExchangeStatus::InProgress, &client.first_token());
        (MemberAuthInitiator(client), first)
    }

    /// Consumes the next packet from the front of `inbound`, if it is complete.
    ///
    /// # Errors
    /// If the peer rejects the authentication, or does not support it.
    pub fn step(&mut self, inbound: &mut Vec<u8>) -> Result<AuthStep, MemberAuthError> {
        let (status, token) = match packet::take_packet(inbound) {
            Ok(None) => return Ok(AuthStep::Read),
            Ok(Some(packet)) => packet,
            Err(InvalidPacket) => {
                return Err(auth_error("the peer does not respond to authentication"));
            }
        };
        if status == ExchangeStatus::Refused {
            return Err(auth_error(&format!("{LOGIN_REJECTED}: see its log for the reason")));
        }
        match (self.0.step(&token), status) {
            (Ok(InitiatorStep::Send(token)), ExchangeStatus::InProgress) => {
                Ok(AuthStep::Send(packet::encode_packet(ExchangeStatus::InProgress, &token)))
            }
            (Ok(InitiatorStep::Done), ExchangeStatus::LoggedIn) => {
                Ok(AuthStep::Proceed(Vec::new()))
            }
            (Err(ClientError::Impostor), _) => {
                Err(auth_error("the peer failed to prove that it knows the password"))
            }
            (Err(ClientError::Other(reason)), _) => Err(auth_error(&reason)),
            (Ok(_) | Err(ClientError::Misbehaved(_)), _) => {
                Err(auth_error("the peer's authentication response is invalid"))
            }
        }
    }
}

/// The accepting member's side of the exchange.
#[derive(Debug)]
pub struct MemberAuthAcceptor {
    login: Box<dyn AcceptorExchange>,
    required: bool,
    rounds: u8,
}

impl MemberAuthAcceptor {
    /// Waits for the peer to authenticate, which is mandatory if `required` is set.
    #[must_use]
    pub fn new(exchange: Box<dyn AcceptorExchange>, required: bool) -> MemberAuthAcceptor {
        MemberAuthAcceptor { login: exchange, required, rounds: 0 }
    }

    /// Consumes the next packet from the front of `inbound`, if it is complete.
    ///
    /// # Errors
    /// If authentication is required, and the peer does not attempt it or fails it.
    pub fn step(&mut self, inbound: &mut Vec<u8>) -> Result<AuthStep, MemberAuthError> {
        let known = inbound.len().min(MAGIC.len());
        if self.rounds == 0 && inbound[..known] != MAGIC[..known] {
            return self.allow_if_auth_optional(
                "the peer does not authenticate, and quorum.auth.serverRequireSasl is true",
            );
        }
        let (_, token) = match packet::take_packet(inbound) {
            Ok(None) => return Ok(AuthStep::Read),
            Ok(Some(packet)) => packet,
            Err(InvalidPacket) => {
                return self.refuse("the peer's authentication message is malformed".to_owned());
            }
        };
        self.rounds += 1;
        if self.rounds > ROUNDS_MAX {
            return self.refuse("the peer's authentication takes too many steps".to_owned());
        }
        match self.login.step(&token) {
            Ok(AcceptorStep::Challenge(token)) => {
                Ok(AuthStep::Send(packet::encode_packet(ExchangeStatus::InProgress, &token)))
            }
            Ok(AcceptorStep::Accepted(success)) => Ok(AuthStep::Proceed(packet::encode_packet(
                ExchangeStatus::LoggedIn,
                &success.token,
            ))),
            Err(reason) => self.refuse(format!("the peer failed to authenticate: {reason}")),
        }
    }

    /// Handles the end of the peer's stream.
    ///
    /// # Errors
    /// If authentication is required.
    pub fn end(&self) -> Result<(), MemberAuthError> {
        self.allow_if_auth_optional(
            "the peer finished without authenticating, and quorum.auth.serverRequireSasl is true",
        )
        .map(drop)
    }

    fn allow_if_auth_optional(&self, reason: &str) -> Result<AuthStep, MemberAuthError> {
        if self.required { Err(auth_error(reason)) } else { Ok(AuthStep::Proceed(Vec::new())) }
    }

    /// Rejects the peer's authentication. If authentication is optional, the peer may continue
    /// unauthenticated.
    fn refuse(&self, reason: String) -> Result<AuthStep, MemberAuthError> {
        let final_packet = packet::encode_packet(ExchangeStatus::Refused, &[]);
        if self.required {
            Err(MemberAuthError { final_packet, reason })
        } else {
            Ok(AuthStep::Proceed(final_packet))
        }
    }
}

fn auth_error(reason: &str) -> MemberAuthError {
    MemberAuthError { final_packet: Vec::new(), reason: reason.to_owned() }
}

/// The maximum number of tokens from the connecting side, as in ZooKeeper.
const ROUNDS_MAX: u8 = 5;

#[cfg(test)]
mod tests;
