//! The coordination server inside an agent with `--embedded-ensemble`, and how the commands for
//! ensembles find it from the agent's files.

use super::flags::AgentFlags;
use super::replica::InProcessReplica;
use crate::config_sources;
use crate::serve::{StopReason, wait_for_stop};
use agent::config::AgentConfigSources;
use agent::{
    AgentOptions, ExportedBackup, MemberBackups, MemberFailure, MemberReplica, MemberRunner,
    RunningMember, ServerStatusReader,
};
use base::Zxid;
use config::ConfigSources;
use ensemble_status::{MemberStatusSource, StatusPorts};
use member_status::{MemberStatus, ServerDataSource};
use server::{Server, ServerHandle};
use std::fs::File;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use wire::NodeRecord;

#[derive(Debug)]
pub(super) struct InProcessRunner;

struct InProcessMember(Server);

struct InProcessBackups(ServerHandle);

impl MemberRunner for InProcessRunner {
    fn start(&self, config: &Path) -> Result<Box<dyn RunningMember>, String> {
        let version = crate::version::full_version();
        let options = server::Options { workers: 1, version, dialer: None };
        let server = Server::start(load_own_config(config)?, options);
        let mut server = server.map_err(|error| error.to_string())?;
        let refuse_reload = || Err("the agents change their members themselves".to_owned());
        server.open_control_socket(Arc::new(refuse_reload), crate::admin::run_local_command);
        Ok(Box::new(InProcessMember(server)))
    }

    fn permit_founding(&self, data_dir: &Path) -> Result<(), String> {
        server::permit_bootstrap(data_dir).map_err(|error| error.to_string())
    }
}

/// JVM flags in the environment are meant for another server.
fn load_own_config(file: &Path) -> Result<config::Config, String> {
    let bytes = std::fs::read(file).map_err(|error| error.to_string())?;
    let sources = ConfigSources::new().file(&file.to_string_lossy(), &bytes);
    Ok(config_sources::resolve_config(sources)?.config)
}

impl RunningMember for InProcessMember {
    fn client_address(&self) -> SocketAddr {
        self.0.address()
    }

    fn status(&self) -> Option<MemberStatus> {
        Some(self.0.handle().server_view()?.member_status())
    }

    fn backups(&self) -> Arc<dyn MemberBackups> {
        Arc::new(InProcessBackups(self.0.handle()))
    }

    fn replica(&self) -> Arc<dyn MemberReplica> {
        Arc::new(InProcessReplica(self.0.handle()))
    }

    fn failure(&self) -> Option<MemberFailure> {
        match pin!(wait_for_stop(&self.0)).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Pending => None,
            Poll::Ready(StopReason::Failed(why)) => Some(MemberFailure::Fatal(why)),
            Poll::Ready(StopReason::Restart(why)) => Some(MemberFailure::NeedsRestart(why)),
        }
    }

    fn stop(self: Box<Self>) {
        self.0.stop();
    }
}

impl std::fmt::Debug for InProcessMember {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("InProcessMember")
    }
}

impl MemberBackups for InProcessBackups {
    fn export(&self) -> Result<ExportedBackup, String> {
        let exported = self.0.export_exact_state()?;
        Ok(ExportedBackup { file: exported.file, zxid: exported.zxid.0.cast_unsigned() })
    }

    fn read(
        &self,
        backup: &File,
        zxid: Option<u64>,
        visit: &mut dyn FnMut(&NodeRecord<'_>),
    ) -> Result<(), String> {
        let zxid = zxid.map(|zxid| Zxid(zxid.cast_signed()));
        commands::backup::read_znodes(backup, zxid, visit).map_err(|error| format!("{error:#}"))
    }

    fn has_room(&self, znodes: i64, bytes: i64) -> bool {
        self.0.has_room_in_tree(znodes, bytes)
    }
}

impl std::fmt::Debug for InProcessBackups {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("InProcessBackups")
    }
}

/// The member's `zoo.cfg`, if `path` is a server's configuration or its data directory.
pub(crate) fn find_member_config(path: &Path) -> Result<Option<PathBuf>, String> {
    let data_dirs = [path.to_owned(), path.join("quorate")];
    let mut configs = data_dirs.iter().map(|directory| agent::member_config_path(directory));
    if let Some(config) = configs.find(|config| config.is_file()) {
        return Ok(Some(config));
    }
    let Some(options) = load_agent_options(path)? else { return Ok(None) };
    let name = path.display();
    let data_dir =
        options.data.ok_or_else(|| format!("{name} has no data_dir: give that instead"))?;
    let config = agent::member_config_path(&data_dir);
    if !config.try_exists().map_err(|error| format!("{}: {error}", config.display()))? {
        return Err(format!(
            "{} does not exist, so this agent has never been a member. Start it with \
             --embedded-ensemble, together with the other servers",
            config.display()
        ));
    }
    Ok(Some(config))
}

/// The servers of the agent that `path` configures. `None` if it is no agent's configuration.
pub(crate) fn server_status_ports(path: &Path) -> Result<Option<StatusPorts>, String> {
    let Some(options) = load_agent_options(path)? else { return Ok(None) };
    let mut sources: Vec<Arc<dyn MemberStatusSource>> = Vec::new();
    for reader in ServerStatusReader::for_all_members(&options)? {
        sources.push(Arc::new(ServerStatusSource(reader)));
    }
    Ok(Some(StatusPorts::Agents(sources)))
}

fn load_agent_options(path: &Path) -> Result<Option<AgentOptions>, String> {
    if !is_agent_config(path) {
        return Ok(None);
    }
    let (options, _) = AgentFlags::default().load_options(&AgentConfigSources::of_paths([path]))?;
    Ok(Some(options))
}

/// A member's own data directory has a `myid` or a database, and may have any other file.
fn is_agent_config(path: &Path) -> bool {
    let has_agent_suffix =
        |file: &Path| file.extension().is_some_and(|it| it == "hcl" || it == "json");
    let Ok(entries) = std::fs::read_dir(path) else { return has_agent_suffix(path) };
    let is_data_dir = ["myid", "version-2"].iter().any(|name| path.join(name).exists());
    !is_data_dir && entries.flatten().any(|entry| has_agent_suffix(&entry.path()))
}

struct ServerStatusSource(ServerStatusReader);

impl MemberStatusSource for ServerStatusSource {
    fn address(&self) -> (String, u16) {
        (self.0.name.clone(), self.0.address.map_or(0, |address| address.port()))
    }

    fn read_status(
        &self,
    ) -> Pin<Box<dyn Future<Output = Result<MemberStatus, String>> + Send + '_>> {
        Box::pin(self.0.read_status())
    }
}
