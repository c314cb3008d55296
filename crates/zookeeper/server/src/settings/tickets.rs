//! Kerberos authentication of clients, and between members.

use crate::settings::Settings;
use crate::settings::start_error::StartError;
use config::SaslConfig;
use kerberos::{AllowedPrincipals, KerberosAcceptor, KerberosCredentials, ServerPrincipalPattern};
use sasl::members::MemberHosts;
use sasl::{Acceptor, Credentials, Krb5Location, Krb5Options};
use std::sync::Arc;

/// Makes the service verify the Kerberos tickets of clients, if that is configured.
///
/// # Errors
/// If the name mapping rules cannot be parsed, or the server has no keys.
pub(crate) fn enable_client_kerberos(settings: &mut Settings) -> Result<(), StartError> {
    let Some(kerberos) = &settings.config.logins.kerberos else { return Ok(()) };
    let config::ClientKerberosConfig { keytab, realm, rules, removes_host, removes_realm } =
        kerberos;
    configure(&settings.config.logins)?;
    let realm = kerberos::default_realm().unwrap_or_else(|| realm.clone());
    let names = kerberos::PrincipalMapper::new(rules, &realm, *removes_host, *removes_realm);
    let names = names.map_err(|kerberos::InvalidRulesError(rest)| {
        StartError::Kerberos(format!("cannot parse security.auth_to_local from here on: {rest}"))
    })?;
    let keytab = keytab.as_ref().map(|path| Krb5Location::At(path.display().to_string()));
    let tickets = ticket_acceptor(
        AllowedPrincipals::Users(names),
        &keytab.unwrap_or(Krb5Location::System),
        None,
    )?;
    Arc::make_mut(&mut settings.keeper).logins = Some(Arc::new(tickets));
    Ok(())
}

/// An acceptor that verifies the tickets of members.
///
/// # Errors
/// If this server has no key for `principal`.
pub(crate) fn member_acceptor(
    logins: &SaslConfig,
    hosts: &MemberHosts,
    keytab: &Krb5Location,
    principal: Option<&str>,
) -> Result<Arc<dyn Acceptor>, StartError> {
    configure(logins)?;
    let acceptor = ticket_acceptor(AllowedPrincipals::Members(hosts.clone()), keytab, principal)?;
    if logins.canonicalizes_hosts {
        acceptor.accept_canonical_names(hosts).map_err(StartError::Kerberos)?;
    }
    Ok(Arc::new(acceptor))
}

fn configure(logins: &SaslConfig) -> Result<(), StartError> {
    logins.krb5.iter().try_for_each(kerberos::configure).map_err(StartError::Kerberos)
}

fn ticket_acceptor(
    allowed: AllowedPrincipals,
    keytab: &Krb5Location,
    principal: Option<&str>,
) -> Result<KerberosAcceptor, StartError> {
    KerberosAcceptor::new(allowed, keytab, principal).map_err(StartError::Kerberos)
}

/// The Kerberos credentials with which this server authenticates to the other members. `others` is
/// the principal of those members.
///
/// # Errors
/// If the server has no key with which to obtain the credentials.
pub(crate) fn own_credentials(
    logins: &SaslConfig,
    hosts: &MemberHosts,
    krb5: &Krb5Options,
    others: &str,
    realm: Option<&str>,
    kinit: &str,
) -> Result<Arc<dyn Credentials>, StartError> {
    configure(logins)?;
    let (principal, realm) = (others.to_owned(), realm.map(str::to_owned));
    let target =
        ServerPrincipalPattern { principal, is_canonical: logins.canonicalizes_hosts, realm };
    let report = Box::new(|why: &str| {
        tracing::warn!(why, "cannot renew this server's Kerberos ticket: run kinit again");
    });
    let credentials = KerberosCredentials::new(krb5.clone(), target, kinit, report);
    let credentials = Arc::new(credentials.map_err(StartError::Kerberos)?);
    let report = Box::new(|why: &str| {
        tracing::warn!(why, "cannot refresh the Kerberos ticket for a member");
    });
    credentials.prefetch_tickets(hosts, report).map_err(StartError::Kerberos)?;
    Ok(credentials)
}
