//! Finds out what a server holds: from its files, and from the running server.
//!
//! Whatever cannot be found out is logged, with the way to make it available.

use crate::top::format_size;
use config::Config;
use console::{EnsembleEndpoints, Omission, ServerUsage, UsagePort};
use member_status::Word;
use quorate_client::Properties;
use server::{DataSize, EphemeralUsage, StoredData};
use std::error::Error;
use std::path::Path;

/// What is known of a server's data and clients.
#[derive(Debug, Default)]
pub(super) struct Workload {
    pub(super) data: Option<DataSize>,
    pub(super) running: Option<ServerUsage>,
    /// Whether the check could not read the server's files, or could not ask the running server.
    pub(super) has_gaps: bool,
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
    fn poll(&self, workload: &mut Workload) -> Result<ServerUsage, Box<dyn Error>> {
        let Workload { data, has_gaps, .. } = workload;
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
            *has_gaps = true;
            runtime.block_on(self.port.poll_ephemerals(&mut usage));
            let listed = usage.ephemerals.iter().flatten();
            let ephemerals =
                listed.map(|(id, &(count, bytes))| (*id, EphemeralUsage { count, bytes }));
            *data = reported.map(|size| DataSize { ephemerals: ephemerals.collect(), ..size });
            match data {
                Some(size) => tracing::info!(
                    "data: {}, from the running server's metrics; ACLs and the largest znode are \
                     not checked",
                    describe(size)
                ),
                None => tracing::warn!("the tree and the ephemeral znodes are not checked"),
            }
        }
        Ok(usage)
    }
}

impl Workload {
    pub(super) fn collect(config: &Config, server: Option<&RunningServer<'_>>) -> Workload {
        let mut workload = Workload::default();
        workload.read_files(config);
        let Some(server) = server else {
            if workload.data.is_some() {
                tracing::info!(
                    "watches and connections are not checked: add --running HOST:PORT to ask the \
                     running server"
                );
            }
            return workload;
        };
        match server.poll(&mut workload) {
            Ok(usage) => {
                log_omissions(&usage.omissions);
                workload.running = Some(usage);
            }
            Err(error) => {
                let address = server.address;
                tracing::warn!("watches and connections are not checked: {address}: {error}");
                workload.has_gaps = true;
            }
        }
        workload
    }

    fn read_files(&mut self, config: &Config) {
        match server::estimate_stored_data(config) {
            Ok(Some(StoredData { size, snapshot, log_entries, missing_log_dir })) => {
                if let Some(dir) = missing_log_dir {
                    let dir = dir.display();
                    tracing::warn!("the log is not checked: {dir} is missing; correct dataLogDir");
                    self.has_gaps = true;
                }
                let snapshot = snapshot.map_or("no snapshot".into(), |it| it.display().to_string());
                let data = describe(&size);
                tracing::info!("data: {data}, from {snapshot} and {log_entries} later log entries");
                self.data = Some(size);
            }
            Ok(None) => tracing::info!("data: none in {}", config.storage.data_dir.display()),
            Err(error) => {
                tracing::warn!("the data files are not checked: {error}");
                self.has_gaps = true;
            }
        }
    }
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

fn log_omissions(omissions: &[(Word, Omission)]) {
    for (word, omission) in omissions {
        let (name, what) = (word.name(), reported_by(*word));
        match omission {
            Omission::NotAllowed => tracing::warn!(
                "not checked: {what}; add {name} to the running server's 4lw.commands.whitelist, \
                 or give --running the URL of its admin server"
            ),
            Omission::TooLong => tracing::info!(
                "not listed: {what}, because {name} would stall a server that has so many"
            ),
            Omission::Failed(why) => tracing::warn!("not checked: {what}; {name} failed: {why}"),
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
