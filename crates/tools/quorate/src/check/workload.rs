//! Finds out what a server holds: from its files, and from the running server.
//!
//! Whatever cannot be found out becomes a finding, with the way to make it available.

use super::findings::{Findings, Unknown};
use crate::top::format_size;
use config::Config;
use console::{EnsembleEndpoints, Omission, ServerUsage, UsagePort};
use member_status::Word;
use quorate_client::Properties;
use server::{DataSize, EphemeralUsage, MigrateError, StoredData};
use std::error::Error;
use std::path::Path;

/// What is known of a server's data and clients.
#[derive(Debug, Default)]
pub(super) struct Workload {
    pub(super) data: Option<DataSize>,
    pub(super) running: Option<ServerUsage>,
    /// The damage in the files with which a server would not start.
    pub(super) damage: Option<String>,
}

/// The server that `--running` names.
pub(super) struct RunningServer<'a> {
    address: &'a str,
    port: UsagePort,
}

impl<'a> RunningServer<'a> {
    /// # Errors
    /// If the address is malformed, or a file with certificates or tokens cannot be used.
    pub(super) fn new(
        address: &'a str,
        client_configuration: Option<&Path>,
        config: &Config,
    ) -> Result<RunningServer<'a>, Box<dyn Error>> {
        let properties = client_configuration.map(Properties::read).transpose()?;
        let properties = properties.unwrap_or_default();
        let port = if let Some((_, rest)) = address.split_once("://") {
            let commands = config.web.admin.as_ref().map_or("/commands", |it| &it.command_url);
            let url = match rest.trim_end_matches('/').contains('/') {
                true => address.to_owned(),
                false => {
                    format!("{}/{}", address.trim_end_matches('/'), commands.trim_matches('/'))
                }
            };
            let tokens = config.web.access.token_file.clone();
            let flags = web::ClientFlags::default().or_token_file(tokens);
            let tls = properties.tls.unwrap_or_else(|| config.tls.servers.options.clone());
            UsagePort::Admin(Box::new(flags.build_client(&url, Some(tls))?))
        } else if address.contains(',') {
            return Err("give one server: each member has its own clients".into());
        } else {
            UsagePort::Client(Box::new(EnsembleEndpoints::new(address, &properties)?))
        };
        Ok(RunningServer { address, port })
    }

    /// Asks the server. Its description of the tree replaces the data if that is missing or outdated.
    fn poll(
        &self,
        data: &mut Option<DataSize>,
        findings: &mut Findings,
    ) -> Result<ServerUsage, Box<dyn Error>> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let mut usage =
            sockets::with_wait_notice(self.address, || runtime.block_on(self.port.poll_usage()))?;
        let reported = reported_size(&usage);
        if let (Some(stored), Some(reported)) = (&data, &reported)
            && reported.tree_bytes / 2 > stored.tree_bytes.max(SMALL_TREE_BYTES)
        {
            let (stored, reported) = (stored.tree_bytes as u64, reported.tree_bytes as u64);
            tracing::warn!(
                "the files hold {}, but the running server holds {}: check that dataDir and \
                 dataLogDir are this server's directories",
                format_size(stored),
                format_size(reported)
            );
            *data = None;
        }
        if data.is_none() {
            runtime.block_on(self.port.poll_ephemerals(&mut usage));
            let listed = usage.ephemerals.iter().flatten();
            let ephemerals =
                listed.map(|(id, &(count, bytes))| (*id, EphemeralUsage { count, bytes }));
            *data = reported.map(|size| DataSize { ephemerals: ephemerals.collect(), ..size });
            let message = match data {
                Some(size) => format!(
                    "data: {}, from the running server's metrics; ACLs and the largest znode are \
                     not checked",
                    describe(size)
                ),
                None => "the tree and the ephemeral znodes are not checked".to_owned(),
            };
            findings.unknown(Unknown::Data, message);
        }
        Ok(usage)
    }
}

impl Workload {
    pub(super) fn collect(
        config: &Config,
        server: Option<&RunningServer<'_>>,
        findings: &mut Findings,
    ) -> Workload {
        let mut workload = Workload::default();
        workload.read_files(config, findings);
        let Some(server) = server else {
            if workload.data.is_some() {
                tracing::info!(
                    "watches and connections are not checked: add --running HOST:PORT to ask the \
                     running server"
                );
            }
            return workload;
        };
        match server.poll(&mut workload.data, findings) {
            Ok(usage) => {
                report_omissions(&usage.omissions, findings);
                workload.running = Some(usage);
            }
            Err(error) => {
                let address = server.address;
                let text = format!("watches and connections are not checked: {address}: {error}");
                findings.unknown(Unknown::Clients, text);
            }
        }
        workload
    }

    fn read_files(&mut self, config: &Config, findings: &mut Findings) {
        match server::estimate_stored_data(config) {
            Ok(Some(StoredData { size, snapshot, log_entries, missing_log_dir })) => {
                if let Some(dir) = missing_log_dir {
                    let dir = dir.display();
                    let text =
                        format!("the log is not checked: {dir} is missing; correct dataLogDir");
                    findings.unknown(Unknown::Data, text);
                }
                let snapshot = snapshot.map_or("no snapshot".into(), |it| it.display().to_string());
                let data = describe(&size);
                tracing::info!("data: {data}, from {snapshot} and {log_entries} later log entries");
                self.data = Some(size);
            }
            Ok(None) => tracing::info!("data: none in {}", config.storage.data_dir.display()),
            Err(MigrateError::Storage(error)) if is_damage(&error) => {
                self.damage = Some(error.to_string());
            }
            Err(error) => {
                findings.unknown(Unknown::Data, format!("the data files are not checked: {error}"));
            }
        }
    }
}

/// Other errors may be this process's alone, such as a missing permission.
fn is_damage(error: &storage::Error) -> bool {
    use storage::Error::{Corrupt, Gap, Journal, NoValidSnapshot};
    matches!(error, Corrupt { .. } | Gap { .. } | Journal(_) | NoValidSnapshot { .. })
}

fn describe(DataSize { znodes, sessions, .. }: &DataSize) -> String {
    format!("{znodes} znodes and {sessions} session{}", if *sessions == 1 { "" } else { "s" })
}

fn reported_size(usage: &ServerUsage) -> Option<DataSize> {
    let metric = |name: &str| usage.metrics.get(name).copied();
    let (znodes, bytes) = (metric("znode_count")?, metric("approximate_data_size")?);
    let size = DataSize::from_metrics(znodes, bytes, metric("global_sessions").unwrap_or(0));
    Some(DataSize { tree_bytes: metric("tree_bytes").unwrap_or(size.tree_bytes), ..size })
}

fn report_omissions(omissions: &[(Word, Omission)], findings: &mut Findings) {
    for (word, omission) in omissions {
        let (name, what) = (word.name(), reported_by(*word));
        match omission {
            Omission::NotAllowed => findings.unknown(
                Unknown::Clients,
                format!(
                    "not checked: {what}; add {name} to the running server's \
                     4lw.commands.whitelist, or give --running the URL of its admin server"
                ),
            ),
            // The estimate is then a range, which is a finding if it exceeds a limit.
            Omission::TooLong => tracing::info!(
                "not listed: {what}, because {name} would stall a server that has so many"
            ),
            Omission::Failed(why) => {
                let text = format!("not checked: {what}; {name} failed: {why}");
                findings.unknown(Unknown::Clients, text);
            }
        }
    }
}

fn reported_by(word: Word) -> &'static str {
    let subjects = [
        (Word::Mntr, "child watches and the size of replies"),
        (Word::Cons, "the connections of each address"),
        (Word::Wchs, "the number of watched paths"),
        (Word::Wchc, "the watches of each session"),
        (Word::Dump, "the ephemeral znodes of each session"),
    ];
    subjects.into_iter().find(|(known, _)| *known == word).map_or(word.help(), |(_, what)| what)
}

/// A tree below this size may double between reading the files and asking the server.
const SMALL_TREE_BYTES: usize = 1 << 20;
