//! The client side of GSSAPI authentication. The two sides first exchange Kerberos tokens, and then
//! agree to use no security layer.

use crate::acceptor::NO_PROTECTION;
use crate::credentials::acquire_cached_tickets;
use crate::gssapi::{Credential, Name, SecurityContext};
use crate::ticket_cache::TicketCache;
use sasl::{ClientError, Initiator, InitiatorStep};
use std::cell::Cell;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Where the ticket for one server is, or will be once the KDC has issued it.
#[derive(Debug)]
pub(crate) struct ServiceTicket {
    pub(crate) cache: Arc<TicketCache>,
    pub(crate) client: String,
    pub(crate) server: Name,
}

/// The authentication exchange with one server.
pub(crate) struct GssapiClientExchange {
    credential: Credential,
    context: SecurityContext,
    first: Vec<u8>,
    state: ExchangeState,
    is_sent: Cell<bool>,
    /// Dropped last, because `credential` refers to its cache.
    pub(crate) ticket: Arc<ServiceTicket>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ExchangeState {
    /// The client expects the server's proof.
    Proving,
    /// Both sides are authenticated. The server sends its offer of security layers next.
    Proved,
    /// The client has chosen the security layer and waits for the server's confirmation.
    Chosen,
    Finished,
}

impl GssapiClientExchange {
    /// Starts authenticating. Requests the ticket from the KDC unless it is in the cache.
    pub(crate) fn begin(ticket: Arc<ServiceTicket>) -> Result<GssapiClientExchange, String> {
        let credential = acquire_cached_tickets(&ticket.cache.location, Some(&ticket.client))?;
        let (context, first) = SecurityContext::initiate(&credential, &ticket.server)?;
        Ok(GssapiClientExchange {
            ticket,
            credential,
            context,
            first,
            state: ExchangeState::Proving,
            is_sent: Cell::new(false),
        })
    }

    fn choose_security_layer(&mut self, offer: &[u8]) -> Result<InitiatorStep, ClientError> {
        let offer = self.context.verify(offer).map_err(ClientError::Other)?;
        if offer.first().is_none_or(|layers| layers & NO_PROTECTION[0] == 0) {
            return Err(ClientError::Other("the server requires a SASL security layer".to_owned()));
        }
        self.state = ExchangeState::Chosen;
        self.context.sign(&NO_PROTECTION).map(InitiatorStep::Send).map_err(ClientError::Other)
    }
}

/// A server may reject a ticket just by closing the connection.
impl Drop for GssapiClientExchange {
    fn drop(&mut self) {
        if self.is_sent.get() && self.state == ExchangeState::Proving {
            self.ticket.cache.was_rejected.store(true, Ordering::Relaxed);
        }
    }
}

impl fmt::Debug for GssapiClientExchange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("GssapiClientExchange").field(&self.state).finish()
    }
}

impl Initiator for GssapiClientExchange {
    fn first_token(&self) -> Vec<u8> {
        self.is_sent.set(true);
        self.first.clone()
    }

    fn step(&mut self, token: &[u8]) -> Result<InitiatorStep, ClientError> {
        match std::mem::replace(&mut self.state, ExchangeState::Finished) {
            ExchangeState::Proving => {
                let verified =
                    self.context.verify_server(&self.credential, &self.ticket.server, token);
                verified.map_err(ClientError::Other)?;
                self.state = ExchangeState::Proved;
                Ok(InitiatorStep::Send(Vec::new()))
            }
            ExchangeState::Proved => self.choose_security_layer(token),
            ExchangeState::Chosen if token.is_empty() => Ok(InitiatorStep::Done),
            ExchangeState::Chosen => {
                Err(ClientError::Other("the server sent an unexpected token".into()))
            }
            ExchangeState::Finished => {
                Err(ClientError::Other("authentication has already finished".into()))
            }
        }
    }

    fn refusal(&self) -> &'static str {
        "the server rejected the ticket: see its log for the reason"
    }
}
