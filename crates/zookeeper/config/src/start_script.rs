//! Determines the JVM flags that a server would get from its start script and from the JVM.
//!
//! `zkServer.sh` runs `zookeeper-env.sh` and then `java.env` from its configuration directory.
//! These scripts may change any variable. `zkServer.sh` then starts Java with the flags in
//! `SERVER_JVMFLAGS`, followed by those in `JVMFLAGS`. If `ZOO_DATADIR_AUTOCREATE_DISABLE` is set,
//! one more flag precedes all of these. Kafka's script has its own variables, and the JVM reads
//! [`java_config::OPTION_VARIABLES`]. If two flags set the same property, the last one wins, and
//! `zoo.cfg` overrides all flags.
//!
//! Deviation: no script is executed. Only plain assignments are evaluated. If any other construct
//! could set `-D` flags or have another effect, a warning names the line.

mod evaluate;
mod script;

use std::sync::Arc;

use crate::error::{SourceLocation, Warning};
use crate::flags::{self, LocatedText, METRICS_HINT};
use crate::sources::ConfigSources;

use evaluate::ScriptEvaluator;
use java_config::{OPTION_VARIABLES, options_as_flags};

/// The scripts that the start script reads in its configuration directory, in their order.
pub const START_SCRIPTS: [&str; 2] = ["zookeeper-env.sh", "java.env"];

/// The path of a script, and its bytes or the reason why it cannot be read.
pub type ScriptFile = (String, Result<Vec<u8>, String>);

/// Looks up an environment variable; `None` if it is not set.
pub type EnvLookupFn<'a> = &'a dyn Fn(&str) -> Option<String>;

/// The script that would start a ZooKeeper server with this configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartScriptKind {
    /// `zkServer.sh`. If Kafka's variables are set, they only cause a warning, because they may be
    /// meant for a broker on the same host.
    ZooKeeper,
    /// Kafka's `zookeeper-server-start.sh`.
    Kafka,
}

impl ConfigSources {
    /// Adds the flags that the start script would pass. `variable` looks up the script's
    /// environment variables, and `scripts` are the [`START_SCRIPTS`] that exist.
    #[must_use]
    pub fn start_script(
        mut self,
        variable: EnvLookupFn<'_>,
        scripts: &[ScriptFile],
        script_kind: StartScriptKind,
    ) -> Self {
        let kafka: &[&str] = if script_kind == StartScriptKind::Kafka { &OF_KAFKA } else { &[] };
        let [tool, jdk, last] = OPTION_VARIABLES;
        let names = [&[tool, jdk], kafka, &["SERVER_JVMFLAGS", "JVMFLAGS", last]].concat();
        let mut evaluator = ScriptEvaluator::evaluate_scripts(variable, scripts, &names);
        self.skipped_commands.append(&mut evaluator.skipped_commands);
        let mut flags = Vec::new();
        if !evaluator.variable_value(AUTOCREATE_DISABLE).is_empty() {
            flags.push(LocatedText::new(
                "-Dzookeeper.datadir.autocreate=false ",
                variable_location(AUTOCREATE_DISABLE),
            ));
        }
        for name in &names {
            let mut fragments = evaluator.variable_value(name);
            if let Some(first) = fragments.first().filter(|_| OPTION_VARIABLES.contains(name)) {
                fragments = vec![LocatedText::new(
                    options_as_flags(&join_fragments(&fragments)),
                    first.at.clone(),
                )];
            }
            flags.extend(fragments);
            flags.push(LocatedText::new(" ", variable_location(name)));
        }
        let unread = unused_variable_warnings(&evaluator, &names);
        self.add_flag_fragments(&flags, [evaluator.into_warnings(), unread].concat())
    }
}

/// Returns warnings about variables that other start scripts pass to the JVM, but that have no
/// effect here.
fn unused_variable_warnings(evaluator: &ScriptEvaluator<'_>, read: &[&str]) -> Vec<Warning> {
    let others = OF_KAFKA.into_iter().chain(["JAVA_OPTS"]).filter(|name| !read.contains(name));
    let has_settings = |name: &&str| {
        let flags = flags::parse_flags(&evaluator.variable_value(name));
        !flags.entries.is_empty() || !flags.warnings.is_empty()
    };
    let text = "not read: if its flags are meant for this server, pass them in SERVER_JVMFLAGS";
    let flags = others
        .filter(has_settings)
        .map(|name| Warning { at: variable_location(name), text: text.to_owned() });
    let ports = ["JMXPORT", "JMX_PORT"].into_iter().filter_map(|name| {
        let location =
            evaluator.variable_value(name).into_iter().find(|fragment| fragment.len() > 0)?.at;
        Some(Warning {
            at: location,
            text: format!("{name} is ignored, because there is no JMX; {METRICS_HINT}"),
        })
    });
    flags.chain(ports).chain(log_setting_warning(evaluator)).collect()
}

/// Only for a script, because the container's entrypoint warns about its own environment.
fn log_setting_warning(evaluator: &ScriptEvaluator<'_>) -> Option<Warning> {
    let value = evaluator.variable_value("ZOO_LOG4J_PROP");
    let at = value.into_iter().find(|fragment| fragment.at.line.is_some())?.at;
    let text = "ZOO_LOG4J_PROP is ignored, as are log4j.properties and logback.xml; set the level \
                with QUORATE_LOG, and the name of the file that zkServer.sh writes with ZOO_LOG_FILE";
    Some(Warning { at, text: text.to_owned() })
}

/// Evaluates the scripts. Returns the variables that hold a client's JVM flags, and warnings about
/// flags that only a shell could compute.
#[must_use]
pub fn client_flags(
    variable: EnvLookupFn<'_>,
    scripts: &[ScriptFile],
) -> (Vec<(&'static str, String)>, Vec<Warning>) {
    let names = [&["CLIENT_JVMFLAGS", "JVMFLAGS"], &OPTION_VARIABLES[..]].concat();
    let evaluator = ScriptEvaluator::evaluate_scripts(variable, scripts, &names);
    let values =
        names.iter().map(|name| (*name, join_fragments(&evaluator.variable_value(name)))).collect();
    (values, evaluator.into_warnings())
}

/// Evaluates the scripts, starting from the current environment, and returns the resulting value of
/// a variable. The result is empty if the variable is unset or only a shell could compute it.
#[must_use]
pub fn variable_after_scripts(
    variable: EnvLookupFn<'_>,
    scripts: &[ScriptFile],
    name: &str,
) -> String {
    join_fragments(&ScriptEvaluator::evaluate_scripts(variable, scripts, &[]).variable_value(name))
}

/// Concatenates the pieces. The result is empty if any piece is unknown.
fn join_fragments(fragments: &[LocatedText]) -> String {
    fragments
        .iter()
        .map(|fragment| fragment.text.as_deref())
        .collect::<Option<String>>()
        .unwrap_or_default()
}

fn variable_location(variable: &str) -> SourceLocation {
    SourceLocation { source: Arc::from(variable), line: None }
}

/// The variables that Kafka's script passes to the JVM, in the order in which it passes them.
const OF_KAFKA: [&str; 5] =
    ["KAFKA_HEAP_OPTS", "KAFKA_JVM_PERFORMANCE_OPTS", "KAFKA_JMX_OPTS", "KAFKA_OPTS", "EXTRA_ARGS"];
const AUTOCREATE_DISABLE: &str = "ZOO_DATADIR_AUTOCREATE_DISABLE";

#[cfg(test)]
mod tests;
