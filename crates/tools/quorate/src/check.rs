//! `quorate serve --check`: reads every file that startup reads, prints the settings, and says
//! whether the data and the clients fit the server's limits. It listens on no port, takes no lock
//! and writes nothing, so it can be used while the server is running.
//!
//! Only the settings go to stdout, and neither limits nor mismatches change the exit code.

mod capacity;
mod jvm_flags;
mod mismatches;
mod ports;
mod watches;
mod workload;

use crate::serve::{Arguments, BAD_CONFIG, fail};
use config::{EffectiveSetting, LoadedConfig};
use std::io::{self, Write};
use std::process::ExitCode;
use workload::{RunningServer, Workload};

pub(crate) fn run(arguments: &Arguments, loaded: &LoadedConfig) -> ExitCode {
    let (config, client_file) = (&loaded.config, arguments.client_configuration.as_deref());
    let running =
        arguments.running.as_deref().map(|it| RunningServer::new(it, client_file, config));
    let running = match running.transpose() {
        Ok(running) => running,
        Err(error) => return fail(BAD_CONFIG, &format!("--running: {error}")),
    };
    // The result of the check is reported even if stdout has been closed.
    let _ = print_settings(&loaded.effective);
    loaded.warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    let workload = Workload::collect(config, running.as_ref());
    let fits = capacity::report(config, &workload);
    let mismatches = mismatches::find(arguments, loaded, &workload);
    mismatches.iter().for_each(|mismatch| tracing::warn!("{mismatch}"));
    let of_server = server::check_startup(config).into_iter();
    let of_server = of_server.map(|error| (error.exit_code(), error.to_string()));
    let of_http = crate::admin::check_certs_and_tokens(config).into_iter();
    let others = of_http.map(|error| error.to_string()).chain(ports::find_port_problems(config));
    let errors = of_server.chain(others.map(|text| (BAD_CONFIG, text)));
    let codes: Vec<ExitCode> = errors.map(|(code, text)| fail(code, &text)).collect();
    if let Some(code) = codes.first() {
        return *code;
    }
    if !fits || !mismatches.is_empty() {
        tracing::warn!("a server would start, but not with the settings that its clients need");
    } else if workload.has_gaps {
        tracing::warn!("the settings have no error, but it is unknown whether they suit the data");
    } else {
        tracing::info!("the configuration is valid");
    }
    ExitCode::SUCCESS
}

fn print_settings(settings: &[EffectiveSetting]) -> io::Result<()> {
    let mut out = io::stdout().lock();
    settings.iter().try_for_each(|EffectiveSetting { name, value, source }| {
        writeln!(out, "{:<55}  # {source}", format!("{name}={value}"))
    })
}
