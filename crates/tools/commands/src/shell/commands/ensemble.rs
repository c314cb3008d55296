//! Commands about the session's identities, the server and the ensemble.

use crate::shell::command::ParsedLine;
use crate::shell::failure::{CommandFailure, PathContext};
use crate::shell::show::{self, print_result};
use crate::shell::state::Shell;
use crate::shell::watch_printer::WatchType;
use quorate_client::Reconfig;

pub(crate) async fn add_auth(shell: &mut Shell, parsed: &ParsedLine) -> Result<(), CommandFailure> {
    let credentials = parsed.argument(1).unwrap_or_default().to_owned();
    shell.client()?.add_auth(parsed.path_argument(0), credentials).await.at_path("")
}

pub(crate) async fn who_am_i(shell: &mut Shell, _: &ParsedLine) -> Result<(), CommandFailure> {
    let identities = shell.client()?.who_am_i().await.at_path("")?;
    print_result("Auth scheme: User");
    for id in identities {
        print_result(&format!("{}: {}", id.scheme, id.id));
    }
    Ok(())
}

pub(crate) async fn sync(shell: &mut Shell, parsed: &ParsedLine) -> Result<(), CommandFailure> {
    let path = parsed.path_argument(0);
    shell.client()?.sync(path).await.at_path(path)?;
    print_result("Sync is OK");
    Ok(())
}

pub(crate) async fn config(shell: &mut Shell, parsed: &ParsedLine) -> Result<(), CommandFailure> {
    let client = shell.client()?;
    let (data, stat) = if parsed.has_flag("w") {
        let (data, stat, watch) = client.config_watched().await.at_path("")?;
        shell.watch_printer.follow_watch(watch, WatchType::Data);
        (data, stat)
    } else {
        client.config().await.at_path("")?
    };
    let text = String::from_utf8_lossy(&data);
    print_result(&if parsed.has_flag("c") {
        client_config_string(&text)
    } else {
        text.into_owned()
    });
    show::print_stat_if_requested(parsed, &stat);
    Ok(())
}

/// Reduces a configuration to its version and client addresses: `1000000 host:2181,host:2182`.
fn client_config_string(config: &str) -> String {
    let mut version = "";
    let mut hosts = Vec::new();
    for (key, value) in config.lines().filter_map(|line| line.split_once('=')) {
        if key.trim() == "version" {
            version = value.trim();
        } else if key.starts_with("server.")
            && let Some((servers, client)) = value.split_once(';')
        {
            let client = client.trim();
            // If the client part is only a port, clients use the host of the server's quorum
            // address.
            hosts.push(match client.rsplit_once(':') {
                Some(_) => client.to_owned(),
                None => format!("{}:{client}", quorum_host(servers)),
            });
        }
    }
    format!("{version} {}", hosts.join(","))
}

fn quorum_host(servers: &str) -> &str {
    let bracketed = servers.find(']').map(|end| &servers[..=end]);
    bracketed.or_else(|| servers.split(':').next()).unwrap_or(servers)
}

pub(crate) async fn reconfig(shell: &mut Shell, parsed: &ParsedLine) -> Result<(), CommandFailure> {
    let text = |flag| parsed.flag_value(flag).map(str::to_lowercase);
    let (file, members) = (parsed.flag_value("file"), text("members"));
    let change = Reconfig { joining: text("add"), leaving: text("remove"), ..Reconfig::default() };
    let is_whole = file.is_some() || members.is_some();
    let is_step = change.joining.is_some() || change.leaving.is_some();
    let complaint = "-v must be followed by a long (configuration version)";
    let refuse = |text: &str| Err(CommandFailure::Other(text.to_owned()));
    if !is_whole && !is_step {
        return Err(CommandFailure::Usage(None));
    }
    // The version is printed in hexadecimal, so it is also parsed as hexadecimal.
    let from_version = parsed.flag_value("v").map(|hex| i64::from_str_radix(hex, 16)).transpose();
    let Ok(from_version) = from_version else { return refuse(complaint) };
    if is_whole && is_step {
        return refuse(
            "Can't use -file or -members together with -add or -remove (mixing incremental and \
             non-incremental modes is not allowed)",
        );
    }
    let members = match (file, members) {
        (Some(_), Some(_)) => {
            let text = "Can't use -file and -members together (conflicting non-incremental modes)";
            return refuse(text);
        }
        (Some(file), None) => Some(membership_lines(file)?),
        (None, members) => members,
    };
    let change = Reconfig { members, from_version, ..change };
    let (config, stat) = shell.client()?.reconfig(change).await.at_path("")?;
    print_result(&format!("Committed new configuration:\n{}", String::from_utf8_lossy(&config)));
    show::print_stat_if_requested(parsed, &stat);
    Ok(())
}

/// The lines of a configuration file that describe the members.
fn membership_lines(file: &str) -> Result<String, CommandFailure> {
    let text = text_files::read(file.as_ref());
    let text = text.map_err(|error| format!("Error processing {file}: {error}"))?;
    let servers: Vec<&str> =
        text.lines().map(str::trim).filter(|line| line.starts_with("server.")).collect();
    if servers.is_empty() {
        return Err(CommandFailure::Other(format!("Error processing {file}: no server lines")));
    }
    Ok(servers.join(","))
}

#[cfg(test)]
mod tests {
    use super::client_config_string;

    #[test]
    fn a_configuration_becomes_a_connect_string() {
        let config = "server.1=a:2888:3888:participant;2181\n\
                      server.2=[::1]:2888:3888;127.0.0.1:2182\nversion=1f";
        assert_eq!(client_config_string(config), "1f a:2181,127.0.0.1:2182");
        assert_eq!(client_config_string(""), " ");
    }
}
