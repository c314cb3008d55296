//! The server inside `agent -dev`, which stores keys and sessions until the agent exits.

use crate::scratch::ScratchDirectory;
use agent::AgentOptions;
use config::ConfigSources;
use server::Server;
use std::error::Error;

pub(super) struct DevStore {
    server: Server,
    _directory: ScratchDirectory,
}

impl DevStore {
    /// Starts a server if the agent needs one, and makes it the agent's ensemble.
    pub(super) fn start_for(options: &mut AgentOptions) -> Result<Option<Self>, Box<dyn Error>> {
        if !options.config.dev || options.ensemble.is_some() {
            return Ok(None);
        }
        if !options.join.is_empty() {
            // With a server in each agent, two clients could hold the same lock.
            tracing::warn!(
                "-dev: an agent that joins others has no keys and sessions of its own: run \
                 `quorate serve`, and give all agents --ensemble"
            );
            return Ok(None);
        }
        let directory = ScratchDirectory::create("quorate-dev-")?;
        let sources = ConfigSources::new()
            .option("dataDir", directory.path().to_str().ok_or("TMPDIR is not UTF-8")?)
            .option("clientPortAddress", "127.0.0.1")
            .option("clientPort", "0")
            .option("4lw.commands.whitelist", "srvr")
            .option("forceSync", "no")
            .option("preAllocSize", "1024")
            .option("autopurge.purgeInterval", "1");
        let config = sources.config().map_err(|errors| errors.to_string())?.config;
        let version = crate::version::full_version();
        let server = Server::start(config, server::Options { workers: 1, version, dialer: None })?;
        options.ensemble = Some(server.address().to_string());
        if options.config.acl.enabled == Some(true) || options.api_restriction().is_some() {
            // Such an agent needs znodes that it can protect.
            let identity = agent::config::Secret(format!("agent:{}", agent::new_id()));
            options.login.identities.push(("digest".to_owned(), identity));
        }
        tracing::info!("-dev: keys and sessions are kept only until this agent exits");
        Ok(Some(DevStore { server, _directory: directory }))
    }

    pub(super) fn stop(self) {
        self.server.stop();
    }
}
