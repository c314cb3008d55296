//! The command line and the environment, and the order in which all sources are merged.
//!
//! Sources are merged in Consul's order: first the defaults of `-dev`, then the flags that add to
//! lists and maps, then the files, then the other flags, and finally `-hcl`. The supported
//! environment variables are those of Consul's container image. The image turns them into flags,
//! which precede the operator's own flags.

use crate::config::decode::ConfigField;
use crate::config::document::{DocumentNode, Format, Position, Value};
use crate::config::files::{self, ConfigDocument};
use crate::config::keys::{self, KeySpec};
use crate::config::merge::{self, KeyOccurrence};
use crate::config::message::{
    ConfigDiagnostic, ConfigDiagnostics, Error, Warning, unknown_name_message,
};
use crate::config::model::Config;
use crate::config::network::HostEnvironment;
use std::ffi::{OsStr, OsString};
use std::fmt;
use std::path::{Path, PathBuf};

/// A usable configuration.
#[derive(Clone, Debug, PartialEq)]
pub struct LoadedConfig {
    /// The merged settings.
    pub config: Config,
    /// The warnings, ordered by file and line.
    pub warnings: Vec<Warning>,
}

/// Where the configuration comes from. It holds the paths of files, not their contents.
#[derive(Clone, Default)]
pub struct AgentConfigSources {
    /// `CONSUL_CONFIG_DIR`.
    image_directory: Option<PathBuf>,
    /// `CONSUL_LOCAL_CONFIG`.
    local_config: Option<String>,
    paths: Vec<PathBuf>,
    format: Option<Format>,
    fragments: Vec<String>,
    flags: Vec<KeyOverride>,
    is_dev: bool,
    warnings: Vec<Warning>,
}

/// A flag or variable that sets a key.
#[derive(Clone)]
struct KeyOverride {
    source: String,
    key: &'static KeySpec,
    node: DocumentNode,
}

impl AgentConfigSources {
    /// Parses Consul's flags as Go does, with one or two dashes. `args` has no program name.
    ///
    /// # Errors
    /// If an argument is not one of Consul's flags, or a flag lacks its value.
    pub fn parse(
        args: &[OsString],
        env: &dyn Fn(&str) -> Option<String>,
    ) -> Result<AgentConfigSources, Error> {
        let mut sources = AgentConfigSources::default();
        sources.read_environment(&|name| env(name).filter(|value| !value.is_empty()))?;
        sources.read_arguments(args)?;
        Ok(sources)
    }

    /// Only these files and directories, without flags or environment.
    pub fn of_paths(paths: impl IntoIterator<Item = impl Into<PathBuf>>) -> AgentConfigSources {
        AgentConfigSources {
            paths: paths.into_iter().map(Into::into).collect(),
            ..AgentConfigSources::default()
        }
    }

    /// Adds files and directories, as `-config-file` does.
    #[must_use]
    pub fn with_paths(mut self, paths: impl IntoIterator<Item = PathBuf>) -> AgentConfigSources {
        self.paths.extend(paths);
        self
    }

    /// Whether there is a configuration file, or a text in place of one.
    #[must_use]
    pub fn has_files(&self) -> bool {
        let mut diagnostics = ConfigDiagnostics::default();
        let mut paths = self.image_directory.iter().chain(&self.paths);
        self.local_config.is_some()
            || !self.fragments.is_empty()
            || paths
                .any(|it| !files::list_config_files(it, self.format, &mut diagnostics).is_empty())
    }

    /// Reads the files and merges all sources. Each call reads the files again.
    ///
    /// # Errors
    /// If a file is unreadable or invalid, or if a key requests a protection that the agent cannot
    /// provide.
    pub fn load(&self, host: &HostEnvironment) -> Result<LoadedConfig, Error> {
        let mut diagnostics =
            ConfigDiagnostics { warnings: self.warnings.clone(), errors: Vec::new() };
        let dev = self.is_dev.then(|| ConfigDocument::parse("-dev", DEV_DEFAULTS, Format::Hcl));
        let files = self.read_files(&mut diagnostics);
        let fragments =
            self.fragments.iter().map(|text| ConfigDocument::parse("-hcl", text, Format::Hcl));
        let dev = collect_documents(dev.into_iter().collect(), &mut diagnostics);
        let (files, fragments) = (
            collect_documents(files, &mut diagnostics),
            collect_documents(fragments.collect(), &mut diagnostics),
        );
        if !diagnostics.errors.is_empty() {
            return Err(Error { messages: diagnostics.errors });
        }
        let overrides = self.flags.iter().map(|KeyOverride { source, key, node }| KeyOccurrence {
            key,
            name: key.name(),
            field: ConfigField { file: source, key: String::new(), node },
        });
        let (lists, scalars): (Vec<_>, Vec<_>) = overrides.partition(KeyOccurrence::accumulates);
        let mut entries = entries_of(&dev, &mut diagnostics);
        entries.extend(lists);
        entries.extend(entries_of(&files, &mut diagnostics));
        entries.extend(scalars);
        entries.extend(entries_of(&fragments, &mut diagnostics));
        let mut loaded = merge::merge(entries, host, diagnostics)?;
        loaded.config.dev = self.is_dev;
        Ok(loaded)
    }

    fn read_files(
        &self,
        diagnostics: &mut ConfigDiagnostics,
    ) -> Vec<Result<ConfigDocument, ConfigDiagnostic>> {
        let read = |(path, format): &(PathBuf, Format)| ConfigDocument::read(path, *format);
        let image = self.image_directory.iter();
        let mut image: Vec<_> =
            image.flat_map(|dir| files::list_config_files(dir, self.format, diagnostics)).collect();
        let mut documents = Vec::new();
        if let Some(text) = &self.local_config {
            // Consul's container image writes this variable to `local.json` in its configuration
            // directory. So merge the variable's text at the position that `local.json` would have
            // among the sorted files.
            let local = Some(OsStr::new("local.json"));
            let before = image.extract_if(.., |(path, _)| path.file_name() < local);
            documents.extend(before.map(|file| read(&file)));
            image.retain(|(path, _)| path.file_name() != local);
            documents.push(ConfigDocument::parse("CONSUL_LOCAL_CONFIG", text, Format::Json));
        }
        documents.extend(image.iter().map(read));
        for path in &self.paths {
            documents
                .extend(files::list_config_files(path, self.format, diagnostics).iter().map(read));
        }
        documents
    }

    fn read_environment(
        &mut self,
        env: &dyn Fn(&str) -> Option<String>,
    ) -> Result<(), ConfigDiagnostic> {
        self.image_directory = env("CONSUL_CONFIG_DIR").map(PathBuf::from);
        self.local_config = env("CONSUL_LOCAL_CONFIG");
        if let Some(directory) = env("CONSUL_DATA_DIR") {
            self.set_flag("CONSUL_DATA_DIR", "data-dir", &directory)?;
        }
        for (variable, flag) in [("CONSUL_BIND", "bind"), ("CONSUL_CLIENT", "client")] {
            let by_interface = format!("{variable}_INTERFACE");
            // The image expects a whole flag in the variable, such as `-bind=10.0.0.1`.
            if let Some(value) = env(variable) {
                let value = value.trim_start_matches('-');
                let value = value.trim_prefix(flag);
                self.set_flag(variable, flag, value.trim_start_matches(['=', ' ']))?;
            } else if let Some(name) = env(&by_interface) {
                let template = format!(
                    "{{{{ GetAllInterfaces | include `name` `^{}$` | include `type` `IPv4` \
                     | attr `address` }}}}",
                    regex::escape(&name)
                );
                self.set_flag(&by_interface, flag, &template)?;
            }
        }
        for variable in ["CONSUL_LICENSE", "CONSUL_LICENSE_PATH"] {
            let reason = "has no effect: Quorate needs no license";
            self.warnings
                .extend(env(variable).map(|_| ConfigDiagnostic::for_source(variable, reason)));
        }
        Ok(())
    }

    fn read_arguments(&mut self, args: &[OsString]) -> Result<(), ConfigDiagnostic> {
        let mut args = args.iter().enumerate();
        while let Some((at, arg)) = args.next() {
            let Some((name, inline)) = split_flag(arg) else {
                // The error does not quote the argument, because it may be a misplaced secret.
                let reason = "expected a flag in UTF-8; a boolean flag takes its value after `=`";
                return Err(ConfigDiagnostic::for_source(&format!("argument {}", at + 1), reason));
            };
            let source = format!("-{name}");
            let Some(is_switch) = is_switch(name) else {
                let mut known = keys::all_keys().flat_map(KeySpec::flags).chain(OWN_FLAGS);
                return Err(ConfigDiagnostic::for_source(
                    &source,
                    unknown_name_message("flag", name, &mut known),
                ));
            };
            let value = inline.or(is_switch.then_some("true")).map(OsStr::new);
            let value = value.or_else(|| args.next().map(|(_, arg)| arg.as_os_str()));
            let value =
                value.ok_or_else(|| ConfigDiagnostic::for_source(&source, "needs a value"))?;
            if matches!(name, "config-dir" | "config-file") {
                self.paths.push(Path::new(value).to_owned());
            } else {
                let value = value
                    .to_str()
                    .ok_or_else(|| ConfigDiagnostic::for_source(&source, "is not UTF-8"))?;
                self.set_flag(&source, name, value)?;
            }
        }
        Ok(())
    }

    fn set_flag(&mut self, source: &str, flag: &str, value: &str) -> Result<(), ConfigDiagnostic> {
        let element = |value| DocumentNode { position: Position::default(), value };
        let text = |text: &str| element(Value::Text(text.to_owned()));
        let element = if flag == "node-meta" {
            let (name, value) = value.split_once(':').unwrap_or((value, ""));
            element(Value::Object(vec![(name.to_owned(), text(value))]))
        } else {
            text(value)
        };
        let field = ConfigField { file: source, key: String::new(), node: &element };
        match flag {
            "dev" => self.is_dev = field.boolean()?,
            "hcl" => self.fragments.push(value.to_owned()),
            "config-format" => {
                self.format =
                    Some([Format::Json, Format::Hcl][field.choice_index(&["json", "hcl"])?]);
            }
            _ => {
                let key = keys::find_flag(flag).expect("the caller has checked the name");
                self.flags.push(KeyOverride { source: source.to_owned(), key, node: element });
            }
        }
        Ok(())
    }
}

/// Omits the values of flags, which may be secrets.
impl fmt::Debug for AgentConfigSources {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sources").field("paths", &self.paths).finish_non_exhaustive()
    }
}

/// Loads a configuration from a single text, without I/O. Warnings and errors refer to the text as
/// `name`.
///
/// # Errors
/// As [`AgentConfigSources::load`].
pub fn load_text(
    name: &str,
    text: &str,
    format: Format,
    host: &HostEnvironment,
) -> Result<LoadedConfig, Error> {
    let documents = [ConfigDocument::parse(name, text, format)?];
    let mut diagnostics = ConfigDiagnostics::default();
    let entries = entries_of(&documents, &mut diagnostics);
    merge::merge(entries, host, diagnostics)
}

/// Whether `arg` is a flag of `consul agent`, with one or two dashes and possibly `=VALUE`.
pub fn is_consul_flag(arg: impl AsRef<OsStr>) -> bool {
    split_flag(arg.as_ref()).is_some_and(|(name, _)| is_switch(name).is_some())
}

/// Whether `arg` is a flag of `consul agent` whose value is the next argument.
pub fn flag_takes_next_argument(arg: impl AsRef<OsStr>) -> bool {
    split_flag(arg.as_ref())
        .is_some_and(|(name, value)| value.is_none() && is_switch(name) == Some(false))
}

/// Splits a flag into its name and the value after `=`.
fn split_flag(arg: &OsStr) -> Option<(&str, Option<&str>)> {
    let flag = arg.to_str()?.strip_prefix('-')?;
    let flag = flag.trim_prefix('-');
    Some(flag.split_once('=').map_or((flag, None), |(name, value)| (name, Some(value))))
}

/// Whether a flag is a boolean. `None` if the flag is unknown.
fn is_switch(name: &str) -> Option<bool> {
    let own = OWN_FLAGS.contains(&name).then_some(name == "dev");
    own.or_else(|| keys::find_flag(name).map(|key| key.is_switch))
}

fn collect_documents(
    results: Vec<Result<ConfigDocument, ConfigDiagnostic>>,
    diagnostics: &mut ConfigDiagnostics,
) -> Vec<ConfigDocument> {
    results
        .into_iter()
        .filter_map(|result| result.map_err(|e| diagnostics.errors.push(e)).ok())
        .collect()
}

fn entries_of<'a>(
    documents: &'a [ConfigDocument],
    diagnostics: &mut ConfigDiagnostics,
) -> Vec<KeyOccurrence<'a>> {
    let field =
        |d: &'a ConfigDocument| ConfigField { file: &d.name, key: String::new(), node: &d.root };
    documents
        .iter()
        .flat_map(|document| merge::document_entries(&field(document), diagnostics))
        .collect()
}

/// The flags that set no key.
const OWN_FLAGS: [&str; 5] = ["config-dir", "config-file", "config-format", "hcl", "dev"];
/// The defaults that Consul's `-dev` sets, limited to those that have an effect here.
const DEV_DEFAULTS: &str =
    r#"bind_addr = "127.0.0.1" log_level = "debug" ui_config { enabled = true }"#;
