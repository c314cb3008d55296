//! Stubs for builds without Kerberos. Configuration parsing rejects Kerberos settings before these
//! are called.

use crate::settings::Settings;
use crate::settings::start_error::StartError;
use sasl::members::MemberHosts;
use sasl::{Acceptor, Credentials, Krb5Location, Krb5Options};
use std::sync::Arc;

pub(crate) fn enable_client_kerberos(settings: &mut Settings) -> Result<(), StartError> {
    if settings.config.logins.kerberos.is_some() { unsupported_error() } else { Ok(()) }
}

pub(crate) fn member_acceptor(
    _: &config::SaslConfig,
    _: &MemberHosts,
    _: &Krb5Location,
    _: Option<&str>,
) -> Result<Arc<dyn Acceptor>, StartError> {
    unsupported_error()
}

pub(crate) fn own_credentials(
    _: &config::SaslConfig,
    _: &MemberHosts,
    _: &Krb5Options,
    _: &str,
    _: Option<&str>,
    _: &str,
) -> Result<Arc<dyn Credentials>, StartError> {
    unsupported_error()
}

fn unsupported_error<T>() -> Result<T, StartError> {
    Err(StartError::Kerberos("this build has no Kerberos".to_owned()))
}
