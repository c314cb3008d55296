//! The commands that move ACLs, keys and sessions from Consul.

use super::client::{AgentApiFlags, BoxError, read_index, send_request};
use agent::{AclImportReport, ConsulExport, ConsulImportReport, ConsulStopCheck, ExportOptions};
use clap::Args;
use member_status::escape_unprintable;
use serde_json::{Value, json};
use std::fs::{self, File};
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};

/// The Consul to read.
#[derive(Debug, Args)]
pub(super) struct ConsulFlags {
    /// Address of Consul's HTTP API
    #[arg(long, value_name = "HOST:PORT | URL")]
    consul: String,
    /// File with a token for Consul
    #[arg(long, value_name = "FILE")]
    consul_token_file: Option<PathBuf>,
    /// PEM file with the CAs of Consul's certificate
    #[arg(long, value_name = "FILE")]
    consul_tls_ca: Option<PathBuf>,
    /// PEM file with a client certificate for Consul
    #[arg(long, value_name = "FILE")]
    consul_tls_cert: Option<PathBuf>,
    /// PEM file with that certificate's private key
    #[arg(long, value_name = "FILE", requires = "consul_tls_cert")]
    consul_tls_key: Option<PathBuf>,
}

impl ConsulFlags {
    fn build_client(&self) -> Result<web::Client, web::ClientError> {
        let identity = [self.consul_tls_cert.clone(), self.consul_tls_key.clone()];
        let token_file = self.consul_token_file.clone();
        web::ClientFlags::from_files(self.consul_tls_ca.clone(), identity, token_file)
            .build_client(&self.consul, None)
    }
}

pub(super) fn import_acls(
    from: &ConsulFlags,
    to: &AgentApiFlags,
    out: &mut impl Write,
) -> Result<(), BoxError> {
    let consul = from.build_client()?;
    let agent = to.credentials.build_client(&to.http, None)?;
    let report = agent::import_acls(
        &|method, path, body| send_request(&consul, &from.consul, method, path, body),
        &|method, path, body| send_request(&agent, &to.http, method, path, body),
    )?;
    if to.json {
        writeln!(out, "{}", acl_report_json(&report))?;
    } else {
        print_acl_report(&report, out)?;
    }
    require_no_problems(report.problems.len())
}

pub(super) fn export_consul(
    path: &Path,
    from: &ConsulFlags,
    options: ExportOptions,
    out: &mut impl Write,
) -> Result<(), BoxError> {
    let consul = from.build_client()?;
    // An earlier export may be the only copy.
    if path.symlink_metadata().is_ok_and(|file| file.len() > 0 || !file.is_file()) {
        return Err(format!("{}: the file exists", path.display()).into());
    }
    let absolute = std::path::absolute(path)?;
    let directory = absolute.parent().unwrap_or(&absolute);
    let with_path = |error| format!("{}: {error}", path.display());
    // A directory that cannot be written must fail while Consul still runs.
    tempfile::tempfile_in(directory).map_err(with_path)?;
    let export = agent::export_consul(
        &|method, path, body| send_request(&consul, &from.consul, method, path, body),
        &|path| read_index(&consul, &from.consul, path),
        options,
        &|instruction| eprintln!("{}", escape_unprintable(instruction)),
    );
    let export = export.map_err(|error| format!("nothing was exported: {error}"))?;
    write_export(&export, directory, path).map_err(with_path)?;
    let (keys, sessions) = (export.keys.len(), export.sessions.len());
    writeln!(out, "exported: keys {keys}, sessions {sessions}")?;
    Ok(writeln!(out, "Stop this server too, and do not start Consul again.")?)
}

/// The file gets its name only when it is complete. Only its owner can read it.
fn write_export(export: &ConsulExport, directory: &Path, path: &Path) -> std::io::Result<()> {
    let mut writer = BufWriter::new(tempfile::NamedTempFile::new_in(directory)?);
    serde_json::to_writer(&mut writer, export)?;
    let file = writer.into_inner()?;
    file.as_file().sync_all()?;
    file.persist(path)?;
    File::open(directory)?.sync_all()
}

pub(super) fn import_consul(
    path: Option<&Path>,
    stop_check: ConsulStopCheck,
    to: &AgentApiFlags,
    out: &mut impl Write,
) -> Result<(), BoxError> {
    let export = path.map(read_export).transpose()?.unwrap_or_default();
    let (keys, sessions) = (export.keys.len(), export.sessions.len());
    let agent = to.credentials.build_client(&to.http, None)?;
    let send = |method, path: &str, body: &str| send_request(&agent, &to.http, method, path, body);
    let ConsulImportReport { acls, external_problems } =
        agent::import_consul(export, stop_check, &send)?;
    if to.json {
        let acls = acls.as_ref().map(acl_report_json);
        writeln!(out, "{}", json!({ "keys": keys, "sessions": sessions, "acls": acls }))?;
    } else {
        if let Some(report) = &acls {
            print_acl_report(report, out)?;
        }
        writeln!(out, "imported: keys {keys}, sessions {sessions}")?;
        writeln!(out, "The agents serve keys and locks now.")?;
    }
    for problem in &external_problems {
        eprintln!("left out: {}", escape_unprintable(problem));
    }
    let acl_problems = acls.map_or(0, |report| report.problems.len());
    require_no_problems(acl_problems + external_problems.len())
}

fn read_export(path: &Path) -> Result<ConsulExport, String> {
    let name = path.display();
    let bytes = fs::read(path).map_err(|error| format!("{name}: {error}"))?;
    // serde would quote the part that it cannot read, which may be a secret.
    serde_json::from_slice(&bytes)
        .map_err(|_| format!("{name} is not a complete file of `quorate agent export-consul`"))
}

fn acl_report_json(report: &AclImportReport) -> Value {
    let AclImportReport { imported, deleted, problems } = report;
    let [policies, roles, methods, rules, tokens] = imported;
    let imported = json!({
        "policies": policies,
        "roles": roles,
        "auth_methods": methods,
        "binding_rules": rules,
        "tokens": tokens,
    });
    json!({ "imported": imported, "deleted": deleted, "problems": problems })
}

fn print_acl_report(report: &AclImportReport, out: &mut impl Write) -> std::io::Result<()> {
    let AclImportReport { imported, deleted, problems } = report;
    let [policies, roles, methods, rules, tokens] = imported;
    writeln!(out, "imported: policies {policies}, roles {roles}, tokens {tokens}")?;
    if *methods > 0 {
        writeln!(out, "imported: auth methods {methods}, binding rules {rules}")?;
    }
    writeln!(out, "deleted, because Consul no longer has them: {deleted}")?;
    for problem in problems {
        writeln!(out, "left out: {}", escape_unprintable(problem))?;
    }
    Ok(())
}

fn require_no_problems(count: usize) -> Result<(), BoxError> {
    match count {
        0 => Ok(()),
        count => Err(format!("{count} of Consul's records were left out").into()),
    }
}
