//! The sources of settings and their precedence.
//!
//! The file overrides JVM flags, as in ZooKeeper, and the command line overrides both. Without a
//! file, the defaults of `quorate serve` apply. A file must set the data directory and the port.
//! Ports are on loopback by default, except with a file or with ZooKeeper's positional arguments,
//! which keep the meaning that they have in ZooKeeper.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::assemble;
use crate::directories::{DirectoryContents, DirectoryInfo, InspectDirectoryFn};
use crate::effective::{EffectiveSetting, list_effective_settings};
use crate::ensemble::{ExternalInputs, ReadFileFn};
use crate::error::{Error, Errors, PendingWarning, SourceLocation, Warning};
use crate::flags::{self, LocatedText};
use crate::model::Config;
use crate::properties;
use crate::settings::{KeyLookupMode, RawSetting, ResolvedSettings, SourceLayer};

/// A configuration without errors, and the warnings that should be logged.
#[derive(Clone, Debug, PartialEq)]
pub struct LoadedConfig {
    /// The configuration.
    pub config: Config,
    /// Warnings for the operator, in the order of the sources and of their lines.
    pub warnings: Vec<Warning>,
    /// The explicit settings, sorted by the names of ZooKeeper's system properties. Secrets are
    /// redacted.
    pub properties: Vec<(String, String)>,
    /// Every setting that has an effect, with its source.
    pub effective: Vec<EffectiveSetting>,
}

/// The sources of one configuration.
///
/// A source overrides earlier sources of the same kind. For sources of different kinds, the order
/// in which they are added does not matter: the file overrides flags, and the command line
/// overrides both. Adding a source never fails; [`ConfigSources::config`] reports all errors. The
/// type does not implement `Debug`, because the sources hold secrets in plain text.
#[derive(Clone, Default)]
pub struct ConfigSources {
    flags: Vec<SourceLayer>,
    /// All `-D` flags, in their order.
    properties: Vec<(String, String)>,
    files: Vec<SourceLayer>,
    command_line: Vec<SourceLayer>,
    /// The name of the last file, for errors about missing keys; `None` if no keys are required.
    file_name: Option<Arc<str>>,
    static_file: Option<PathBuf>,
    has_positional: bool,
    my_id: Option<u64>,
    warnings: Vec<PendingWarning>,
    pub(crate) skipped_commands: Vec<Warning>,
    errors: Vec<Error>,
}

impl ConfigSources {
    /// Creates an empty set of sources, so that all defaults apply.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds JVM flags, such as `-Dzookeeper.snapCount=5 -Dreadonlymode.enabled=true`.
    #[must_use]
    pub fn flags(self, text: &str) -> Self {
        let location = SourceLocation { source: Arc::from("JVM flags"), line: None };
        self.add_flag_fragments(&[LocatedText::new(text, location)], Vec::new())
    }

    /// Adds flags collected from several locations, and the warnings about those locations.
    pub(crate) fn add_flag_fragments(
        mut self,
        fragments: &[LocatedText],
        warnings: Vec<Warning>,
    ) -> Self {
        let flags = flags::parse_flags(fragments);
        self.warnings.extend(warnings.into_iter().map(PendingWarning::Certain));
        self.warnings.extend(flags.warnings);
        self.properties.extend(flags.properties);
        self.flags.push(SourceLayer { entries: flags.entries, names: KeyLookupMode::Flags });
        self
    }

    /// Adds a file. `name` is the file's path, which appears in errors and warnings. An ensemble
    /// stores its dynamic configurations next to this file.
    #[must_use]
    pub fn file(mut self, name: &str, bytes: &[u8]) -> Self {
        let source: Arc<str> = Arc::from(name);
        let read = properties::read(name, bytes);
        let setting = |setting| RawSetting::of_file(setting, &source);
        let entries = read.entries.into_iter().map(setting).collect();
        self.files.push(SourceLayer { entries, names: KeyLookupMode::File });
        // Do not report missing keys after a parse error, because the keys may be in the part that
        // could not be parsed.
        self.file_name = read.errors.is_empty().then_some(source);
        self.errors.extend(read.errors);
        self.static_file = Some(PathBuf::from(name));
        self
    }

    /// Sets this server's id in the ensemble. The `myid` file is then optional, but if it exists it
    /// must have the same id.
    #[must_use]
    pub fn my_id(mut self, id: u64) -> Self {
        self.my_id = Some(id);
        self
    }

    /// Adds one setting from the command line. `key` is the name that the setting has in `zoo.cfg`.
    #[must_use]
    pub fn option(mut self, key: &str, value: &str) -> Self {
        let setting = command_line_entry(key, value);
        self.command_line
            .push(SourceLayer { entries: vec![setting], names: KeyLookupMode::CommandLine });
        self
    }

    /// Adds ZooKeeper's positional arguments `<clientPort> <dataDir> [tickTime] [maxClientCnxns]`.
    /// If `maxClientCnxns` is omitted, the number of connections per address is not limited.
    #[must_use]
    pub fn positional(mut self, arguments: &[&str]) -> Self {
        if !(2..=POSITIONAL_KEYS.len()).contains(&arguments.len()) {
            self.errors.push(Error::Malformed {
                at: command_line_location(),
                wrong: format!("{} arguments", arguments.len()),
                allowed: "<clientPort> <dataDir> [tickTime] [maxClientCnxns]".to_owned(),
            });
            return self;
        }
        self.has_positional = true;
        let given = arguments.iter().copied().map(Some).chain([None, None]);
        let entries = POSITIONAL_KEYS
            .iter()
            .zip(given)
            .filter_map(|((key, absent), given)| {
                given.or(*absent).map(|value| command_line_entry(key, value))
            })
            .collect();
        self.command_line.push(SourceLayer { entries, names: KeyLookupMode::CommandLine });
        self
    }

    /// The warnings about commands in the start scripts that are not run. They may explain an
    /// error, such as a missing `myid`.
    #[must_use]
    pub fn skipped_commands(&self) -> &[Warning] {
        &self.skipped_commands
    }

    /// Builds the configuration, assuming that no other files exist.
    ///
    /// # Errors
    /// As [`ConfigSources::config_with_files`].
    pub fn config(self) -> Result<LoadedConfig, Errors> {
        self.config_with_files(&|_| Ok(None))
    }

    /// Builds the configuration, assuming that no directory contains data yet.
    ///
    /// # Errors
    /// As [`ConfigSources::config_on_disk`].
    pub fn config_with_files(self, read: ReadFileFn<'_>) -> Result<LoadedConfig, Errors> {
        self.config_on_disk(read, &|path: &Path| DirectoryInfo {
            holds: DirectoryContents::Missing,
            path: path.to_owned(),
        })
    }

    /// Builds the configuration. `read` reads the other files of an ensemble: `myid` and the files
    /// that list the servers. `inspect_directory` inspects a directory. It is needed when a
    /// non-ASCII name could refer to several directories.
    ///
    /// # Errors
    /// All errors, ordered by source and line, followed by the errors in other files.
    pub fn config_on_disk(
        self,
        read: ReadFileFn<'_>,
        inspect_directory: InspectDirectoryFn<'_>,
    ) -> Result<LoadedConfig, Errors> {
        let layers: Vec<SourceLayer> =
            [self.flags, self.files, self.command_line].into_iter().flatten().collect();
        let mut settings = ResolvedSettings::from_layers(&layers);
        settings.flags.extend(self.properties);
        settings.defaults_to_loopback = self.static_file.is_none() && !self.has_positional;
        let outside = ExternalInputs {
            read,
            inspect_directory,
            my_id: self.my_id,
            static_file: self.static_file,
            must_be_complete: self.file_name,
        };
        let config = assemble::build_config(&mut settings, &outside);
        let place = |location: &SourceLocation| {
            let is_here =
                |layer: &SourceLayer| layer.entries.iter().any(|e| e.at.source == location.source);
            let layer = layers.iter().position(is_here).unwrap_or(usize::MAX);
            (layer, location.line.unwrap_or(u32::MAX))
        };
        let mut errors = self.errors;
        errors.append(&mut settings.errors);
        errors.sort_by_key(|error| place(error.at()));
        if !errors.is_empty() {
            return Err(Errors(errors));
        }
        let mut pending = self.warnings;
        pending.extend(self.skipped_commands.into_iter().map(PendingWarning::Certain));
        pending.append(&mut settings.warnings);
        let mut warnings: Vec<Warning> =
            pending.into_iter().filter_map(|it| it.unless_used(&settings.used_flags)).collect();
        warnings.sort_by_key(|warning| place(&warning.at));
        let effective = list_effective_settings(&settings, &config);
        Ok(LoadedConfig { config, warnings, properties: settings.system_properties(), effective })
    }
}

/// The keys of the positional arguments, each with the value to use if the argument is omitted.
const POSITIONAL_KEYS: [(&str, Option<&str>); 4] =
    [("clientPort", None), ("dataDir", None), ("tickTime", None), ("maxClientCnxns", Some("0"))];

fn command_line_location() -> SourceLocation {
    SourceLocation { source: Arc::from("command line"), line: None }
}

fn command_line_entry(key: &str, value: &str) -> RawSetting {
    RawSetting::new(key, value, command_line_location())
}
