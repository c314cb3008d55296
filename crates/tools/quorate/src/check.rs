//! `quorate serve --check`: reads every file that startup reads, prints the settings, and says
//! whether the data and the clients fit the server's limits. It listens on no port, takes no lock
//! and writes nothing, so it can be used while the server is running.
//!
//! Only the settings go to stdout, and only what would stop a start changes the exit code.

mod capacity;
mod findings;
mod jvm_flags;
mod mismatches;
mod ports;
mod watches;
mod workload;

use crate::serve::{Arguments, BAD_CONFIG, EXIT_FAILURE, fail};
use config::{EffectiveSetting, LoadedConfig};
use findings::{Defect, Findings, Unknown};
use server::CertificateWarning;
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
    let mut findings = Findings::default();
    let workload = Workload::collect(config, running.as_ref(), &mut findings);
    capacity::report(config, &workload, &mut findings);
    mismatches::report(arguments, loaded, &workload, &mut findings);
    let startup = server::check_startup(config);
    let of_server = startup.errors.iter().map(|error| (error.exit_code(), error.to_string()));
    let of_http = crate::admin::check_certs_and_tokens(config).into_iter();
    let of_ports = ports::find_port_problems(config, &mut findings);
    let others = of_http.map(|error| error.to_string()).chain(of_ports);
    let errors = of_server.chain(others.map(|text| (BAD_CONFIG, text)));
    let errors = errors.chain(workload.damage.map(|text| (EXIT_FAILURE, text)));
    let codes: Vec<ExitCode> = errors.map(|(code, text)| fail(code, &text)).collect();
    if let Some(code) = codes.first() {
        return *code;
    }
    for warning in startup.certificates {
        match warning {
            CertificateWarning::OutsideValidity(_) => findings.defect(Defect::Certificate, warning),
            CertificateWarning::Unverified(_) | CertificateWarning::WildcardAddress(_) => {
                findings.unknown(Unknown::Certificate, warning);
            }
        }
    }
    findings.log_verdict();
    ExitCode::SUCCESS
}

fn print_settings(settings: &[EffectiveSetting]) -> io::Result<()> {
    let mut out = io::stdout().lock();
    settings.iter().try_for_each(|EffectiveSetting { name, value, source }| {
        writeln!(out, "{:<55}  # {source}", format!("{name}={value}"))
    })
}
