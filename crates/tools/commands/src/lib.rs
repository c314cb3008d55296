//! The commands of `quorate` that operate on a running ensemble or on its files, one module each.
//!
//! Each module's documentation states the invariants of its command.

pub mod backup;
mod connect;
pub mod control;
pub mod group;
pub mod inspect;
pub mod lock;
pub mod shell;
#[cfg(feature = "transactions")]
pub mod tx;

pub use connect::{prepare_kerberos, read_identities};

use quorate_client::Error;
use std::process::ExitCode;

/// Prints the error that has ended a command. Returns the exit code 1.
fn report_failure(error: anyhow::Error) -> ExitCode {
    print_error(&error);
    ExitCode::FAILURE
}

fn print_error(error: &anyhow::Error) {
    let is_login = error.chain().any(|cause| cause.downcast_ref() == Some(&Error::AuthFailed));
    let advice = if is_login { LOGIN_ADVICE } else { "" };
    eprintln!("quorate: {error:#}{advice}");
}

const LOGIN_ADVICE: &str = "; the server rejects a scheme or credentials in --auth-file, or \
    requires a SASL login in --client-configuration";
