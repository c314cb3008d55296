//! The commands of `quorate` that operate on a running ensemble or on its files, one module each.
//!
//! Each module's documentation states the invariants of its command.

pub mod backup;
mod connect;
pub mod control;
pub mod group;
pub mod inspect;
pub mod lock;
mod progress;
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
    let advice = if is_caused_by(error, &Error::AuthFailed) { LOGIN_ADVICE } else { "" };
    eprintln!("quorate: {}{advice}", describe_error(error));
}

fn is_caused_by(error: &anyhow::Error, cause: &Error) -> bool {
    error.chain().any(|it| it.downcast_ref() == Some(cause))
}

/// An error and its causes. Some errors end with the text of their cause, which is not repeated.
fn describe_error(error: &anyhow::Error) -> String {
    let mut text = error.to_string();
    for cause in error.chain().skip(1).map(ToString::to_string) {
        if !text.ends_with(&cause) {
            text = format!("{text}: {cause}");
        }
    }
    text
}

const LOGIN_ADVICE: &str = "; the server rejects a scheme or credentials in --auth-file, or \
    requires a SASL login in --client-configuration";
