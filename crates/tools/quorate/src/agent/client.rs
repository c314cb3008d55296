//! The commands that query or control a running agent through its HTTP API.

use super::migration::{self, ConsulFlags};
use agent::{ConsulStopCheck, ExportOptions};
use agent::{InstanceExplanation, percent_encode};
use clap::{Args, Subcommand, ValueEnum};
use member_status::escape_unprintable;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::PathBuf;
use std::time::Duration;
use web::http::{Method, Request};

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// List all agents in the cluster
    Members {
        /// List the agents of the WAN pool, which connects datacenters
        #[arg(long)]
        wan: bool,
        #[command(flatten)]
        agent: AgentApiFlags,
    },
    /// List the encryption keys of all agents, or rotate a key without downtime: install, use, then
    /// remove
    Keys {
        /// The operation to perform on the key; if omitted, all keys are listed
        #[arg(value_enum, requires = "key")]
        act: Option<KeyringAction>,
        /// A key, as printed by `quorate agent keygen`
        key: Option<String>,
        #[command(flatten)]
        agent: AgentApiFlags,
    },
    /// List all services, with the tags of their instances
    Services(AgentApiFlags),
    /// Explain why each instance of a service is or is not returned to callers
    Why {
        /// Name of the service
        service: String,
        #[command(flatten)]
        agent: AgentApiFlags,
    },
    /// Make an agent join a cluster
    Join {
        /// Address of any agent in the cluster to join
        #[arg(value_name = "HOST[:PORT]")]
        address: String,
        #[command(flatten)]
        agent: AgentApiFlags,
    },
    /// Make an agent leave the cluster gracefully and exit
    Leave(AgentApiFlags),
    /// Make an agent reload its configuration, as SIGHUP does
    Reload(AgentApiFlags),
    /// Copy the tokens, policies and roles of a Consul datacenter, with their ids and secrets
    ///
    /// Run it again to copy later changes. It then also deletes earlier imports that Consul no
    /// longer has. Both tokens need `acl = "write"`.
    ImportAcls {
        #[command(flatten)]
        consul: ConsulFlags,
        #[command(flatten)]
        agent: AgentApiFlags,
    },
    /// Save the final keys, sessions and ACLs of a Consul datacenter, while you stop it
    ///
    /// Point it at Consul's leader, with a management token. It asks you to stop the other servers,
    /// and reads the leader once that has lost its quorum. If Consul has only one server, the command
    /// makes it leave. The file has the tokens' secrets.
    ExportConsul {
        /// The file to create
        file: PathBuf,
        /// Count a server that does not respond as stopped. If it runs, locks get two holders
        #[arg(long)]
        assume_stopped: bool,
        /// Go on although the import will refuse some ACL records or external services
        #[arg(long)]
        skip_refused: bool,
        #[command(flatten)]
        consul: ConsulFlags,
    },
    /// Import the file of export-consul, and serve keys and locks from then on
    ImportConsul {
        /// The file of export-consul
        #[arg(required_unless_present = "empty")]
        file: Option<PathBuf>,
        /// Import nothing, because Consul's data is lost or not needed. Stop Consul first
        #[arg(long, conflicts_with = "file")]
        empty: bool,
        /// Do not ask the bridges whether Consul has stopped. If it runs, locks get two holders
        #[arg(long)]
        assume_stopped: bool,
        #[command(flatten)]
        agent: AgentApiFlags,
    },
    /// Remove a failed agent and its services from the catalog, and a failed server's vote
    ForceLeave {
        /// Also remove it from the list of members
        #[arg(long)]
        prune: bool,
        /// Name of the failed agent
        name: String,
        #[command(flatten)]
        agent: AgentApiFlags,
    },
}

/// The agent to send the request to.
#[derive(Debug, Args)]
pub(super) struct AgentApiFlags {
    /// Address of the agent's HTTP API
    #[arg(long, value_name = "HOST:PORT | URL", default_value = "127.0.0.1:8500")]
    pub(super) http: String,
    #[command(flatten)]
    pub(super) credentials: web::ClientFlags,
    /// Print JSON
    #[arg(long)]
    pub(super) json: bool,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ListedAgent {
    name: String,
    addr: String,
    port: u16,
    status: u8,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(super) enum KeyringAction {
    /// Make all agents accept a new key
    Install,
    /// Make all agents encrypt with the key
    Use,
    /// Make all agents stop accepting the key
    Remove,
}

/// For one datacenter, the number of agents that have each key.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct DatacenterKeyCounts {
    datacenter: String,
    keys: BTreeMap<String, u32>,
    primary_keys: BTreeMap<String, u32>,
    num_nodes: u32,
}

pub(super) type BoxError = Box<dyn std::error::Error>;

pub(super) fn run(command: &Command, out: &mut impl Write) -> Result<(), BoxError> {
    match command {
        Command::Members { wan: false, agent } => {
            agent.print_endpoint("/v1/agent/members", out, print_members)
        }
        Command::Members { wan: true, agent } => {
            agent.print_endpoint("/v1/agent/members?wan=1", out, print_members)
        }
        Command::Services(agent) => {
            agent.print_endpoint("/v1/catalog/services", out, print_services)
        }
        Command::Why { service, agent } => agent.print_endpoint(
            &format!("/v1/quorate/why/{}", percent_encode(service)),
            out,
            print_instance_explanations,
        ),
        Command::Keys { act: Some(act), key, agent } => {
            let method = match act {
                KeyringAction::Install => Method::POST,
                KeyringAction::Use => Method::PUT,
                KeyringAction::Remove => Method::DELETE,
            };
            let body = json!({ "Key": key }).to_string();
            agent.request(method, KEYRING_PATH, &body).map(drop)
        }
        Command::Keys { agent, .. } => agent.print_endpoint(KEYRING_PATH, out, print_keys),
        Command::Join { address, agent } => {
            agent.put(&format!("/v1/agent/join/{}", percent_encode(address)))
        }
        Command::ImportAcls { consul, agent } => migration::import_acls(consul, agent, out),
        Command::ExportConsul { file, assume_stopped, skip_refused, consul } => {
            let options =
                ExportOptions { assumes_stopped: *assume_stopped, skips_refused: *skip_refused };
            migration::export_consul(file, consul, options, out)
        }
        Command::ImportConsul { file, assume_stopped, agent, .. } => {
            let stop_check =
                if *assume_stopped { ConsulStopCheck::Assume } else { ConsulStopCheck::AskBridges };
            migration::import_consul(file.as_deref(), stop_check, agent, out)
        }
        Command::Leave(agent) => agent.put("/v1/agent/leave"),
        Command::Reload(agent) => agent.put("/v1/agent/reload"),
        Command::ForceLeave { prune, name, agent } => {
            let query = if *prune { "?prune" } else { "" };
            agent.put(&format!("/v1/agent/force-leave/{}{query}", percent_encode(name)))
        }
    }
}

impl AgentApiFlags {
    /// Prints the response of an endpoint, as raw JSON or in human-readable form.
    fn print_endpoint<T: DeserializeOwned, W: Write>(
        &self,
        path: &str,
        out: &mut W,
        show: fn(T, &mut W) -> io::Result<()>,
    ) -> Result<(), BoxError> {
        let text = self.request(Method::GET, path, "")?;
        if self.json {
            writeln!(out, "{}", text.trim_end())?;
        } else {
            show(serde_json::from_str(&text)?, out)?;
        }
        Ok(())
    }

    fn put(&self, path: &str) -> Result<(), BoxError> {
        self.request(Method::PUT, path, "").map(drop)
    }

    fn request(&self, method: Method, path: &str, body: &str) -> Result<String, BoxError> {
        let client = self.credentials.build_client(&self.http, None)?;
        match send_request(&client, &self.http, method, path, body)? {
            (200..300, text) => Ok(text),
            (_, text) => Err(text.into()),
        }
    }
}

/// Returns the status and the body of the response.
pub(super) fn send_request(
    client: &web::Client,
    address: &str,
    method: Method,
    path: &str,
    body: &str,
) -> Result<(u16, String), String> {
    let answer = client.send_with_notice(build_request(method, path, body)?, TIMEOUT);
    let answer = answer.map_err(|error| no_response(address, &error))?;
    let status = answer.status.as_u16();
    // All keys of a datacenter come in one response, which `text` would truncate.
    let text = io::read_to_string(answer).map_err(|error| error.to_string())?;
    Ok((status, text.trim_end().to_owned()))
}

/// Returns the `X-Consul-Index` of the response to a GET request, and does not read its body.
pub(super) fn read_index(
    client: &web::Client,
    address: &str,
    path: &str,
) -> Result<Option<u64>, String> {
    // A blocking query is meant to take long, so it needs no notice.
    let answer = client.send(build_request(Method::GET, path, "")?, TIMEOUT);
    let answer = answer.map_err(|error| no_response(address, &error))?;
    let index = answer.headers.get("x-consul-index");
    Ok(index.and_then(|index| index.to_str().ok()?.parse().ok()))
}

fn build_request(method: Method, path: &str, body: &str) -> Result<Request<String>, String> {
    let request = Request::builder().method(method).uri(path).body(body.to_owned());
    request.map_err(|error| error.to_string())
}

fn no_response(address: &str, error: &io::Error) -> String {
    format!("no agent responds at {address}: {error}")
}

fn print_members(mut members: Vec<ListedAgent>, out: &mut impl Write) -> io::Result<()> {
    // An agent always knows itself.
    if members.is_empty() {
        eprintln!(
            "quorate: ACLs hide all agents: pass a token that may read nodes in --token-file"
        );
    }
    members.sort_by(|a, b| a.name.cmp(&b.name));
    for ListedAgent { name, addr, port, status } in members {
        // These are Serf's status codes.
        let status = match status {
            1 => "alive",
            2 => "leaving",
            3 => "left",
            4 => "failed",
            _ => "unknown",
        };
        writeln!(
            out,
            "{:<24} {:<24} {status}",
            escape_unprintable(&name),
            format!("{addr}:{port}")
        )?;
    }
    Ok(())
}

fn print_keys(sites: Vec<DatacenterKeyCounts>, out: &mut impl Write) -> io::Result<()> {
    for DatacenterKeyCounts { datacenter, keys, primary_keys, num_nodes } in sites {
        for (key, has) in keys {
            let encrypt = primary_keys.get(&key).copied().unwrap_or(0);
            let datacenter = escape_unprintable(&datacenter);
            writeln!(
                out,
                "{key}  {datacenter}: {has} of {num_nodes} accept it, {encrypt} encrypt with it"
            )?;
        }
    }
    Ok(())
}

fn print_services(services: BTreeMap<String, Vec<String>>, out: &mut impl Write) -> io::Result<()> {
    for (name, tags) in services {
        let tags: Vec<String> = tags.iter().map(|tag| escape_unprintable(tag)).collect();
        writeln!(out, "{:<32} {}", escape_unprintable(&name), tags.join(", "))?;
    }
    Ok(())
}

fn print_instance_explanations(
    instances: Vec<InstanceExplanation>,
    out: &mut impl Write,
) -> io::Result<()> {
    if instances.is_empty() {
        return writeln!(out, "no instances are known");
    }
    for instance in instances {
        let InstanceExplanation { node, id, address, offered, standing: status, reasons, .. } =
            instance;
        let offered = if offered { "offered" } else { "not offered" };
        writeln!(
            out,
            "{} on {}, {}: {offered}, {status}",
            escape_unprintable(&id),
            escape_unprintable(&node),
            escape_unprintable(&address)
        )?;
        for reason in reasons {
            let since = reason.for_seconds.map_or_default(|s| format!(", for {s} s"));
            writeln!(
                out,
                "  {} says{since}: {}",
                escape_unprintable(&reason.who),
                escape_unprintable(&reason.says)
            )?;
        }
    }
    Ok(())
}

/// The endpoint for the cluster's keyring.
const KEYRING_PATH: &str = "/v1/operator/keyring";
/// The timeout for an agent's response.
const TIMEOUT: Duration = Duration::from_secs(60);
