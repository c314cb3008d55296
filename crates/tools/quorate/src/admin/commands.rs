//! The commands of the admin server: names, aliases and preconditions.
//!
//! Source: the commands of ZooKeeper 3.9.5, and `shed_connections` of 3.10.

mod connections;
mod member;
mod process;
mod server;
mod watches;

use crate::admin::clients;
use crate::admin::json::{Json, JsonObject};
use crate::admin::server_ref::ServerRef;
use ::server::ServerView;
use member_status::ServerDataSource;

/// An admin command.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AdminCommand {
    /// The primary name, then the aliases.
    pub(crate) names: &'static [&'static str],
    pub(crate) action: CommandAction,
}

/// The action of a command, and its precondition.
#[derive(Clone, Copy, Debug)]
pub(crate) enum CommandAction {
    /// Runs even while the server is not serving clients.
    Always(fn(&mut CommandInput<'_>) -> JsonObject),
    /// Reports or resets state. Requires that the server is serving clients.
    Serving(fn(&mut ServerView) -> JsonObject),
    /// Like `Serving`, but the response has the paths of znodes, regardless of their ACLs.
    Paths(fn(&mut ServerView) -> JsonObject),
    /// Sends a snapshot. Requires all permissions on `/`.
    Snapshot,
    /// Restores the tree from a snapshot. Requires all permissions on `/`.
    Restore,
    /// Closes connections. Requires all permissions on `/`.
    Shed,
    /// Ends a session. Requires all permissions on `/`.
    EndSession,
    /// Sets or removes a rate limit, even while the server is not serving clients. Requires all
    /// permissions on `/`.
    LimitRate,
}

/// The input of commands that also run while the server is not serving clients.
pub(crate) struct CommandInput<'a> {
    pub(crate) server_ref: &'a ServerRef,
    /// `None` before the server has recovered its data, and after it has stopped.
    pub(crate) view: Option<ServerView>,
    /// The query parameters of the URL.
    pub(crate) parameters: &'a [(String, String)],
}

macro_rules! commands {
    ($($name:literal $($alias:literal)* => $work:expr,)*) => {
        /// Every command, sorted by its primary name.
        pub(crate) const ALL: &[AdminCommand] =
            &[$(AdminCommand { names: &[$name $(, $alias)*], action: $work },)*];
    };
}

use CommandAction::{Always, EndSession, LimitRate, Paths, Restore, Serving, Shed, Snapshot};

commands! {
    "configuration" "conf" "config" => Serving(server::configuration),
    "connection_stat_reset" "crst" => Serving(connections::reset_connection_stats),
    "connections" "cons" => Serving(connections::detailed_connections),
    "dirs" => Serving(server::directories),
    "dump" => Paths(server::dump),
    "end_session" => EndSession,
    "environment" "env" "envi" => Always(process::environment),
    "get_trace_mask" "gtmk" => Always(process::trace_mask),
    "hash" => Serving(server::digests),
    "initial_configuration" "icfg" => Always(process::initial_configuration),
    "is_read_only" "isro" => Serving(server::is_read_only),
    "last_snapshot" "lsnp" => Serving(server::last_snapshot),
    "leader" "lead" => Serving(member::leader),
    "limit_rate" => LimitRate,
    "monitor" "mntr" => Always(process::monitor),
    "observer_connection_stat_reset" "orst" => Serving(member::reset_observer_stats),
    "observers" "obsr" => Serving(member::observers),
    "rate_limits" => Always(clients::rate_limits),
    "restore" "rest" => Restore,
    "ruok" => Serving(server::are_you_ok),
    "server_stats" "srvr" => Serving(server::statistics),
    "set_trace_mask" "stmk" => Always(process::set_trace_mask),
    "shed_connections" "shed" => Shed,
    "snapshot" "snap" => Snapshot,
    "stat_reset" "srst" => Serving(server::reset_stats),
    "stats" "stat" => Serving(connections::statistics),
    "system_properties" "sysp" => Always(process::system_properties),
    "top" "qtop" => Paths(clients::top_clients),
    "voting_view" => Serving(member::voting_view),
    "watch_summary" "wchs" => Serving(watches::summary),
    "watches" "wchc" => Paths(watches::by_session),
    "watches_by_path" "wchp" => Paths(watches::by_path),
    "zabstate" => Always(member::zab_state),
}

impl AdminCommand {
    /// The command with this name or alias.
    pub(crate) fn named(name: &str) -> Option<&'static AdminCommand> {
        ALL.iter().find(|command| command.names.contains(&name))
    }

    /// The primary name, which responses show.
    pub(crate) fn name(&self) -> &'static str {
        self.names[0]
    }

    /// Whether the command requires POST instead of GET.
    pub(crate) fn is_post(&self) -> bool {
        matches!(self.action, Restore | Shed | EndSession | LimitRate)
    }

    /// Whether the command requires that the server is serving clients.
    pub(crate) fn needs_serving(&self) -> bool {
        !matches!(self.action, Always(_) | LimitRate)
    }

    /// Whether the command reads or changes data, or acts on clients.
    pub(crate) fn touches_data(&self) -> bool {
        self.needs_authorization() || matches!(self.action, Paths(_))
    }

    /// Whether the command requires all permissions on `/`.
    pub(crate) fn needs_authorization(&self) -> bool {
        matches!(self.action, Snapshot | Restore | Shed | EndSession | LimitRate)
    }
}

/// Whether the server serves clients.
pub(crate) fn is_serving(view: Option<&ServerView>) -> bool {
    view.is_some_and(|view| view.mode().is_some())
}

/// Completes a response with the `command` and `error` fields. `error` is null on success.
pub(crate) fn add_standard_fields(
    mut answer: JsonObject,
    command: &str,
    error: Option<&str>,
) -> JsonObject {
    answer.set("command", command);
    if !answer.has("error") {
        answer.set("error", error.map_or(Json::Null, Json::from));
    }
    answer
}

#[cfg(test)]
mod tests {
    use super::{ALL, AdminCommand};
    use std::collections::BTreeSet;

    #[test]
    fn names_are_unique_and_sorted() {
        let names: Vec<&str> = ALL.iter().flat_map(|command| command.names).copied().collect();
        assert_eq!(names.iter().collect::<BTreeSet<_>>().len(), names.len());
        assert!(ALL.is_sorted_by_key(|command| command.name()));
        assert_eq!(AdminCommand::named("srvr").unwrap().name(), "server_stats");
        assert!(AdminCommand::named("nope").is_none());
    }

    #[test]
    fn privileged_commands_need_authorization() {
        let privileged = ALL.iter().filter(|command| command.needs_authorization());
        let names: Vec<&str> = privileged.map(AdminCommand::name).collect();
        assert_eq!(names, ["end_session", "limit_rate", "restore", "shed_connections", "snapshot"]);
    }
}
