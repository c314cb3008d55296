//! The commands of the admin server: names, aliases, and what each needs.
//!
//! Source: the commands of ZooKeeper 3.9.5, and `shed_connections` of 3.10.

mod connections;
mod member;
mod process;
mod server;
mod watches;

use crate::json::{Json, Object};
use crate::subject::Subject;
use ::server::Facts;
use four_letter_words::Source;

/// A command.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Command {
    /// The primary name, then the aliases.
    pub(crate) names: &'static [&'static str],
    pub(crate) work: Work,
}

/// What a command does, and what it needs for that.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Work {
    /// Shows something, also while no clients are served.
    Always(fn(&mut Asked<'_>) -> Object),
    /// Shows or resets something of a server that serves clients.
    Serving(fn(&mut Facts) -> Object),
    /// Sends a snapshot, to those who may do everything.
    Snapshot,
    /// Takes a snapshot in place of the tree, from those who may do everything.
    Restore,
    /// Closes connections, for those who may do everything.
    Shed,
}

/// What commands have that also answer while no clients are served.
pub(crate) struct Asked<'a> {
    pub(crate) subject: &'a Subject,
    /// `None` before the server has recovered its data, and after its end.
    pub(crate) facts: Option<Facts>,
    /// The parameters of the address.
    pub(crate) parameters: &'a [(String, String)],
}

macro_rules! commands {
    ($($name:literal $($alias:literal)* => $work:expr,)*) => {
        /// Every command, sorted by its primary name.
        pub(crate) const ALL: &[Command] =
            &[$(Command { names: &[$name $(, $alias)*], work: $work },)*];
    };
}

use Work::{Always, Restore, Serving, Shed, Snapshot};

commands! {
    "configuration" "conf" "config" => Serving(server::configuration),
    "connection_stat_reset" "crst" => Serving(connections::reset),
    "connections" "cons" => Serving(connections::full),
    "dirs" => Serving(server::directories),
    "dump" => Serving(server::dump),
    "environment" "env" "envi" => Always(process::environment),
    "get_trace_mask" "gtmk" => Always(process::trace_mask),
    "hash" => Serving(server::digests),
    "initial_configuration" "icfg" => Always(process::initial_configuration),
    "is_read_only" "isro" => Serving(server::is_read_only),
    "last_snapshot" "lsnp" => Serving(server::last_snapshot),
    "leader" "lead" => Serving(member::leader),
    "monitor" "mntr" => Always(process::monitor),
    "observer_connection_stat_reset" "orst" => Serving(member::reset_observers),
    "observers" "obsr" => Serving(member::observers),
    "restore" "rest" => Restore,
    "ruok" => Serving(server::are_you_ok),
    "server_stats" "srvr" => Serving(server::statistics),
    "set_trace_mask" "stmk" => Always(process::set_trace_mask),
    "shed_connections" "shed" => Shed,
    "snapshot" "snap" => Snapshot,
    "stat_reset" "srst" => Serving(server::reset),
    "stats" "stat" => Serving(connections::statistics),
    "system_properties" "sysp" => Always(process::system_properties),
    "voting_view" => Serving(member::voting_view),
    "watch_summary" "wchs" => Serving(watches::summary),
    "watches" "wchc" => Serving(watches::by_session),
    "watches_by_path" "wchp" => Serving(watches::by_path),
    "zabstate" => Always(member::zab_state),
}

impl Command {
    /// The command with this name or alias.
    pub(crate) fn named(name: &str) -> Option<&'static Command> {
        ALL.iter().find(|command| command.names.contains(&name))
    }

    /// The name that answers show.
    pub(crate) fn name(&self) -> &'static str {
        self.names[0]
    }

    /// Whether it answers POST and not GET.
    pub(crate) fn is_post(&self) -> bool {
        matches!(self.work, Restore | Shed)
    }

    /// Whether it needs a server that serves clients.
    pub(crate) fn needs_serving(&self) -> bool {
        !matches!(self.work, Always(_))
    }

    /// Whether only those may use it who may do everything with `/`.
    pub(crate) fn needs_authorization(&self) -> bool {
        matches!(self.work, Snapshot | Restore | Shed)
    }
}

/// Whether the server serves clients.
pub(crate) fn serves(facts: Option<&Facts>) -> bool {
    facts.is_some_and(|facts| facts.mode().is_some())
}

/// An answer as it is sent: with the command's name, and an error or null.
pub(crate) fn complete(mut answer: Object, command: &str, error: Option<&str>) -> Object {
    answer.set("command", command);
    if !answer.has("error") {
        answer.set("error", error.map_or(Json::Null, Json::from));
    }
    answer
}

#[cfg(test)]
mod tests {
    use super::{ALL, Command};
    use std::collections::BTreeSet;

    #[test]
    fn names_are_unique_and_sorted() {
        let names: Vec<&str> = ALL.iter().flat_map(|command| command.names).copied().collect();
        assert_eq!(names.iter().collect::<BTreeSet<_>>().len(), names.len());
        assert!(ALL.is_sorted_by_key(|command| command.name()));
        assert_eq!(Command::named("srvr").unwrap().name(), "server_stats");
        assert!(Command::named("nope").is_none());
    }
}
