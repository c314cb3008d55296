//! Lets `quorate ensemble` ask the servers for the status of their members.

use super::connection::ServerDialer;
use super::files::{MemberFiles, label_of, name_of};
use super::requests::{ServerReport, ServerRequest};
use crate::config::options::AgentOptions;
use member_status::MemberStatus;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// Asks one server, with the gossip key and the certificates of the local one.
#[derive(Debug)]
pub struct ServerStatusReader {
    dialer: Arc<ServerDialer>,
    id: i64,
    /// The node name in the server's line.
    pub name: String,
    /// Its gossip address, unless the local server has never seen it.
    pub address: Option<SocketAddr>,
}

impl ServerStatusReader {
    /// A reader for each member that the files of the server with these options list.
    ///
    /// # Errors
    /// If those files are missing or unreadable.
    pub fn for_all_members(options: &AgentOptions) -> Result<Vec<ServerStatusReader>, String> {
        let files = MemberFiles::in_data_dir(options.data.as_ref().ok_or("data_dir is not set")?);
        let directory = files.directory().display();
        let failed = |error| format!("{directory}: {error}");
        let members = files.read_membership().map_err(failed)?;
        let members = members.ok_or_else(|| format!("{directory}: this agent has no member"))?;
        let hosts = files.read_hosts().map_err(failed)?;
        let dialer = Arc::new(ServerDialer::new(options));
        let mut readers = Vec::new();
        for server in members.servers() {
            let address = hosts.get(label_of(server)).map(|addresses| addresses.gossip);
            readers.push(ServerStatusReader {
                dialer: Arc::clone(&dialer),
                id: server.id(),
                name: name_of(server),
                address,
            });
        }
        Ok(readers)
    }

    /// The status of the server's member.
    ///
    /// # Errors
    /// If the server does not respond, or its member does not run.
    pub async fn read_status(&self) -> Result<MemberStatus, String> {
        let address = self.address.ok_or("its address is unknown")?;
        let report: ServerReport =
            self.dialer.call_json(address, &ServerRequest::Describe, CALL_MAX).await?;
        // A renamed server's line has the old name until there is a quorum.
        let id = report.status.as_ref().and_then(|status| status.id);
        if report.name != self.name && id != Some(self.id) {
            return Err(format!("the server at {address} is {:?}", report.name));
        }
        report.status.ok_or_else(|| format!("its member does not run: {}", report.waits_for))
    }
}

const CALL_MAX: Duration = Duration::from_secs(3);
