//! The tickets with which this process authenticates to servers.

use crate::credentials::{cached, keys, text};
use crate::earned::KeytabTickets;
use crate::initiator::TicketLogin;
use crate::renewal::Renewal;
use crate::target::Target;
use libgssapi::credential::Cred;
use sasl::{ClientError, Credentials, Initiator, Krb5, Krb5Location};
use std::sync::Arc;

/// A callback that receives ticket renewal errors, for logging.
pub type Report = Box<dyn Fn(&str) + Send>;

/// A principal with its tickets. As long as this value exists, the tickets are renewed before they
/// expire.
#[derive(Debug)]
pub struct Holder {
    krb5: Krb5,
    target: Target,
    earned: Option<Arc<KeytabTickets>>,
    _renewal: Option<Renewal>,
}

impl Holder {
    /// Uses the tickets and keys of `krb5` to authenticate to servers with the principal `target`.
    /// `kinit` is the program that renews a ticket cache.
    ///
    /// # Errors
    /// If the keytab cannot be read or has no key for the principal. The KDC is not contacted yet,
    /// and a cache may still be empty.
    pub fn new(krb5: Krb5, target: Target, kinit: &str, report: Report) -> Result<Holder, String> {
        if let (Some(keytab @ Krb5Location::At(_)), None) = (&krb5.keytab, &krb5.cache) {
            keys(keytab, krb5.principal.as_deref())?;
        }
        let earned = match (&krb5.keytab, &krb5.principal) {
            (Some(keytab), Some(principal)) => Some(KeytabTickets::of(keytab, principal)),
            _ => None,
        };
        let renewal = krb5.cache.as_ref().map(|cache| Renewal::start(cache, kinit, report));
        Ok(Holder { krb5, target, earned, _renewal: renewal })
    }

    /// The current tickets, preferring those in the ticket cache.
    fn tickets(&self) -> Result<Cred, String> {
        let Krb5 { principal, cache, .. } = &self.krb5;
        let found = cache.as_ref().map(|cache| cached(cache, principal.as_deref()));
        match (found, &self.earned) {
            (Some(Ok(tickets)), _) => Ok(tickets),
            (_, Some(earned)) => earned.tickets(),
            (Some(Err(why)), None) => Err(why),
            (None, None) => Err("there is neither a ticket cache nor a keytab".to_owned()),
        }
    }

    fn log_in(&self, host: &str) -> Result<TicketLogin, String> {
        let tickets = self.tickets()?;
        let own = tickets.name().map_err(|error| text(&error))?.to_string();
        let realm = own.rsplit_once('@').map_or("", |(_, realm)| realm);
        let mut first = None;
        for server in self.target.names(host, realm)? {
            match TicketLogin::begin(tickets.clone(), server) {
                Ok(login) => return Ok(login),
                Err(why) => first = first.or(Some(why)),
            }
        }
        Err(first.unwrap_or_else(|| "the server has no principal".to_owned()))
    }
}

impl Credentials for Holder {
    fn begin(&self, host: &str, _random: [u8; 16]) -> Result<Box<dyn Initiator>, ClientError> {
        match self.log_in(host) {
            Ok(login) => Ok(Box::new(login)),
            Err(why) => Err(ClientError::Other(format!("no Kerberos ticket: {why}"))),
        }
    }

    fn user(&self) -> &str {
        self.krb5.principal.as_deref().unwrap_or("the owner of the ticket cache")
    }
}
