//! SASL authentication: the token exchange that proves a client's identity.
//!
//! Tokens are answered on arrival, ahead of waiting requests. Each connection gets only one
//! exchange. If the exchange fails, the connection is closed. With `allowSaslFailedClients` the
//! client stays connected instead, but does not get the identity.

use super::{AfterReply, Connection, ConnectionContext, ReplyHeaderFields};
use crate::Config;
use base::Zxid;
use jute::{Reader, put_buffer};
use sasl::{AcceptorExchange, AcceptorStep};
use wire::{AuthId, ErrorCode};

/// The SASL authentication state of a connection.
#[derive(Debug, Default)]
pub(super) struct SaslState {
    exchange: Option<Box<dyn AcceptorExchange>>,
    /// How many tokens the client has sent.
    tokens: u8,
    /// Why authentication failed. Kept until the host takes it for logging.
    pub(super) refusal: Option<String>,
}

impl Connection {
    /// Handles a SASL token. A request without a token closes the connection.
    pub(super) fn handle_sasl_token(
        &mut self,
        xid: i32,
        mut reader: Reader<'_>,
        context: &mut ConnectionContext<'_>,
    ) {
        let Ok(Some(token)) = reader.buffer() else { return self.close() };
        self.login.tokens += 1;
        if self.login.tokens > TOKENS_MAX {
            return self.refuse_login(
                xid,
                context.config,
                "authentication takes too many steps".to_owned(),
            );
        }
        let Some(logins) = &context.config.logins else {
            return self.reply_to_sasl_token(xid, None);
        };
        let number = self.unique_number();
        let exchange = self.login.exchange.get_or_insert_with(|| logins.begin(number));
        match exchange.step(token) {
            Ok(AcceptorStep::Challenge(challenge)) => {
                self.reply_to_sasl_token(xid, Some(&challenge))
            }
            Ok(AcceptorStep::Accepted(accepted)) => {
                self.add_identity(context.config, AuthId::new("sasl", accepted.user));
                if self.is_closed() {
                    return;
                }
                // Kerberos has no final token, and the Java client expects null.
                let last = Some(&accepted.token[..]).filter(|token| !token.is_empty());
                self.reply_to_sasl_token(xid, last);
            }
            Err(reason) if self.may_stay_after_failed_login(context.config) => {
                // Any further token exceeds the limit and closes the connection.
                self.login.tokens = TOKENS_MAX;
                self.login.refusal = Some(reason.to_string());
                self.reply_to_sasl_token(xid, None);
            }
            Err(reason) => self.refuse_login(xid, context.config, reason.to_string()),
        }
    }

    /// A number that no other connection of this process has.
    fn unique_number(&self) -> u128 {
        let place = u128::from(self.id.slot) << 96 | u128::from(self.id.generation) << 64;
        place | u128::from(self.stats.established.0)
    }

    fn may_stay_after_failed_login(&self, config: &Config) -> bool {
        config.keeps_failed_logins && !config.auth.enforces_scheme("sasl")
    }

    /// Replies to a token. A server without SASL replies to every token with null. Some clients
    /// (kazoo 2.11) treat that reply as the first step of an exchange, and would loop indefinitely
    /// if the number of tokens were not limited.
    fn reply_to_sasl_token(&mut self, xid: i32, token: Option<&[u8]>) {
        self.put_reply(ReplyHeaderFields::new(xid, Zxid::ZERO, 0), |out| {
            put_buffer(out, token);
            Ok(())
        });
    }

    fn refuse_login(&mut self, xid: i32, config: &Config, reason: String) {
        self.counters.auth_failures += 1;
        self.login.refusal = Some(reason);
        let code = match config.auth.enforces_scheme("sasl") {
            true => ErrorCode::SessionClosedRequireSaslAuth,
            false => ErrorCode::AuthFailed,
        };
        let reply = ReplyHeaderFields {
            xid,
            zxid: Zxid::ZERO,
            err: code.number(),
            then: AfterReply::Close,
        };
        self.put_reply(reply, |out| {
            put_buffer(out, None);
            Ok(())
        });
        self.close();
    }
}

/// A client sends two tokens with DIGEST-MD5, and three or four with Kerberos.
const TOKENS_MAX: u8 = 8;
