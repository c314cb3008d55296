//! Collects a server's configuration from all the sources that ZooKeeper's start script uses: JVM
//! flags, the scripts that set them, `zoo.cfg`, the command line, and the other files of an
//! ensemble.

use crate::serve::Arguments;
use config::{
    Config, ConfigSources, DirectoryContents, DirectoryInfo, LoadedConfig, START_SCRIPTS,
    ScriptFile, SourceLocation, StartScriptKind, Warning,
};
use std::fmt;
use std::io::ErrorKind;
use std::path::{Component, Path, PathBuf};

/// Reads all sources. The file overrides JVM flags, and the command line overrides both.
pub(crate) fn load(arguments: &Arguments) -> Result<LoadedConfig, String> {
    load_with_flags(arguments, "")
}

/// Like [`load`], with further JVM flags, which override those of the environment.
pub(crate) fn load_with_flags(arguments: &Arguments, flags: &str) -> Result<LoadedConfig, String> {
    let config_dir = arguments.config_dir.as_deref();
    let mut sources = match arguments.positional.as_slice() {
        [] => collect_jvm_flags(None, config_dir),
        [file] => load_with_script_flags(Path::new(file), config_dir)?,
        several => {
            let several: Vec<&str> = several.iter().map(String::as_str).collect();
            collect_jvm_flags(None, config_dir).positional(&several)
        }
    };
    if let Some(port) = arguments.port {
        sources = sources.option("clientPort", &port.to_string());
    }
    if let Some(engine) = &arguments.engine {
        sources = sources.option("engine", engine);
    }
    if let Some(dir) = &arguments.data_dir {
        let dir = dir.to_str().ok_or_else(|| format!("--data-dir {dir:?}: not UTF-8"))?;
        sources = sources.option("dataDir", dir);
    }
    if let Some(file) = &arguments.audit_file {
        let file = file.to_str().ok_or_else(|| format!("--audit-file {file:?}: not UTF-8"))?;
        sources = sources.option("audit.enable", "true").option("quorate.audit.file", file);
    }
    for (id, value) in &arguments.servers {
        sources = sources.option(&format!("server.{id}"), value);
    }
    for (key, value) in &arguments.set {
        sources = sources.option(key, value);
    }
    if let Some(id) = arguments.id {
        sources = sources.my_id(id);
    }
    sources = sources.flags(flags);
    let skipped_commands = sources.skipped_commands().to_vec();
    let mut loaded =
        resolve_config(sources).map_err(|text| with_warnings(text, &skipped_commands))?;
    loaded.warnings.extend(admin_server_warning(arguments, &loaded));
    Ok(loaded)
}

fn with_warnings(mut error: String, warnings: &[Warning]) -> String {
    for warning in warnings {
        error.push_str(&format!("\nwarning: {warning}"));
    }
    error
}

/// With the same file, ZooKeeper 3.9 opens a port on which the site's monitors may depend.
fn admin_server_warning(arguments: &Arguments, loaded: &LoadedConfig) -> Option<Warning> {
    let [file] = arguments.positional.as_slice() else { return None };
    let is_decided = loaded.properties.iter().any(|(name, _)| name == ADMIN_SERVER_PROPERTY);
    if is_decided || loaded.config.web.admin.is_some() {
        return None;
    }
    let text = "admin.enableServer is not set, so port 8080 stays closed, unlike in ZooKeeper 3.9; \
                set it to true if monitors use /commands there, and otherwise to false";
    let at = SourceLocation { source: file.as_str().into(), line: None };
    Some(Warning { at, text: text.to_owned() })
}

const ADMIN_SERVER_PROPERTY: &str = "zookeeper.admin.enableServer";

/// The configuration of the server with this `zoo.cfg`, for a tool that connects to other members.
pub(crate) fn load_member_config(file: &Path) -> Result<Config, String> {
    let sources = load_with_script_flags(&member_config_file(file)?, None)?;
    resolve_member_config(sources).map_err(|error| error.to_string())
}

/// The `zoo.cfg` that a command means by this path, which may be an agent's configuration.
pub(crate) fn member_config_file(path: &Path) -> Result<PathBuf, String> {
    #[cfg(feature = "registry")]
    if let Some(config) = crate::agent::find_member_config(path)? {
        return Ok(config);
    }
    Ok(path.to_owned())
}

pub(crate) fn resolve_member_config(sources: ConfigSources) -> Result<Config, MemberConfigError> {
    match sources.clone().config_on_disk(&read_file, &classify_directory) {
        Ok(loaded) => Ok(loaded.config),
        Err(errors) => {
            let lacks_only_secrets = resolve_without_secrets(sources).is_ok();
            Err(MemberConfigError { errors, lacks_only_secrets })
        }
    }
}

/// Why a tool cannot use a member's configuration.
pub(crate) struct MemberConfigError {
    errors: config::Errors,
    lacks_only_secrets: bool,
}

impl MemberConfigError {
    pub(crate) fn is_about_my_id(&self) -> bool {
        self.errors.0.iter().any(|error| matches!(error, config::Error::MyId { .. }))
    }
}

impl fmt::Display for MemberConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.errors)?;
        if self.lacks_only_secrets {
            f.write_str(
                "\nThis command logs in to the other members: give it the server's JVMFLAGS.",
            )?;
        }
        Ok(())
    }
}

/// The directories and ports of the server with this `zoo.cfg`.
pub(crate) fn load_config(file: &Path) -> Result<Config, String> {
    Ok(resolve_without_secrets(load_with_script_flags(&member_config_file(file)?, None)?)?.config)
}

/// Like [`resolve_config`], but turns the members' authentication off if its files are missing. Often
/// only the server's environment names them, or only its user can read them.
pub(crate) fn resolve_without_secrets(sources: ConfigSources) -> Result<LoadedConfig, String> {
    resolve_config(sources.clone()).or_else(|_| {
        let sources = sources.option("java.security.auth.login.config", "/dev/null");
        resolve_config(MEMBER_AUTH_KEYS.iter().fold(sources, |all, key| all.option(key, "false")))
    })
}

const MEMBER_AUTH_KEYS: [&str; 5] = [
    "quorum.auth.enableSasl",
    "quorum.auth.learnerRequireSasl",
    "quorum.auth.serverRequireSasl",
    "sslQuorum",
    "portUnification",
];

/// The data directory of a server that is given by its `zoo.cfg`, or by that directory itself.
pub(crate) fn data_dir_of(path: &Path) -> Result<PathBuf, String> {
    let path = member_config_file(path)?;
    if path.is_dir() { Ok(path) } else { Ok(load_config(&path)?.storage.data_dir) }
}

/// Replaces a `zoo.cfg` in the arguments of `quorate backup` with the directories that it names.
pub(crate) fn resolve_backup_dirs(
    arguments: &mut commands::backup::BackupArguments,
) -> Result<(), String> {
    // In another pod, `quorate relay` resolves the path.
    if arguments.pod.is_none() {
        arguments.local = arguments.local.as_deref().map(data_dir_of).transpose()?;
    }
    let Some(data) = &mut arguments.from_data else { return Ok(()) };
    let hint = "\n--from-data takes a zoo.cfg or a data directory; unpack an archive first";
    resolve_data_dirs(data, &mut arguments.log_dir).map_err(|text| text + hint)
}

/// If `data` is a `zoo.cfg`, replaces it with its `dataDir`, and fills in its `dataLogDir`.
pub(crate) fn resolve_data_dirs(
    data: &mut PathBuf,
    log: &mut Option<PathBuf>,
) -> Result<(), String> {
    *data = member_config_file(data)?;
    if data.is_file() {
        let storage = load_config(data)?.storage;
        *data = storage.data_dir;
        log.get_or_insert(storage.data_log_dir);
    }
    Ok(())
}

/// A `zoo.cfg` together with the flags that ZooKeeper's start script would add. `config_dir`
/// overrides `ZOOCFGDIR`.
pub(crate) fn load_with_script_flags(
    file: &Path,
    config_dir: Option<&Path>,
) -> Result<ConfigSources, String> {
    let name = file.to_string_lossy();
    let bytes = std::fs::read(file).map_err(|error| format!("{name}: {error}"))?;
    let sources = collect_jvm_flags(Some(file), config_dir).file(&name, &bytes);
    Ok(crate::container::with_directories_below_root(sources, &bytes))
}

/// Resolves the sources into a configuration, using the files on this machine.
pub(crate) fn resolve_config(sources: ConfigSources) -> Result<LoadedConfig, String> {
    sources.config_on_disk(&read_file, &classify_directory).map_err(|errors| errors.to_string())
}

/// Collects the JVM flags from the environment, from the scripts next to `file`, and from the
/// scripts in the configuration directory. ZooKeeper reads only the scripts in the configuration
/// directory, so those take precedence over the scripts next to `file`.
fn collect_jvm_flags(file: Option<&Path>, config_dir: Option<&Path>) -> ConfigSources {
    let config_dir =
        config_dir.map(Path::to_owned).or_else(|| env_variable("ZOOCFGDIR").map(PathBuf::from));
    let mut dirs =
        Vec::from_iter(file.and_then(Path::parent).into_iter().chain(config_dir.as_deref()));
    dirs.dedup_by_key(|dir| resolve_symlinks(&dir.join(".")));
    let scripts: Vec<ScriptFile> = dirs.into_iter().flat_map(read_start_scripts).collect();
    // Kafka calls the file `zookeeper.properties`.
    let is_kafkas =
        file.and_then(Path::extension).is_some_and(|extension| extension == "properties");
    let script_kind = if is_kafkas { StartScriptKind::Kafka } else { StartScriptKind::ZooKeeper };
    ConfigSources::new().start_script(&env_variable, &scripts, script_kind)
}

/// Reads the [`START_SCRIPTS`] that exist in a directory.
pub(crate) fn read_start_scripts(dir: &Path) -> Vec<ScriptFile> {
    let read = |path: PathBuf| {
        let bytes = std::fs::read(&path).map_err(|error| error.to_string());
        (path.to_string_lossy().into_owned(), bytes)
    };
    START_SCRIPTS
        .iter()
        .map(|name| dir.join(name))
        .filter(|path| path.is_file())
        .map(read)
        .collect()
}

/// An environment variable, if it is set and not empty.
pub(crate) fn env_variable(name: &str) -> Option<String> {
    let value = std::env::var_os(name)?.to_string_lossy().into_owned();
    Some(value).filter(|value| !value.is_empty())
}

/// The bytes of a file, or `None` if there is no such file.
fn read_file(path: &Path) -> Result<Option<Vec<u8>>, String> {
    match std::fs::read(path) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error.to_string()),
    }
}

/// Classifies the contents of a directory. An unreadable directory is assumed to hold a database.
fn classify_directory(dir: &Path) -> DirectoryInfo {
    let is_empty = |place: &&str| match std::fs::read_dir(dir.join(place)) {
        Ok(mut entries) => entries.next().is_none(),
        Err(error) => matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory),
    };
    let contents = if !DATABASE_DIRS.iter().all(is_empty) {
        DirectoryContents::Database
    } else if dir.join("myid").exists() {
        DirectoryContents::MyId
    } else if dir.exists() {
        DirectoryContents::Nothing
    } else {
        DirectoryContents::Missing
    };
    DirectoryInfo { holds: contents, path: resolve_symlinks(dir) }
}

/// Resolves the symbolic links in a directory's path, even if the directory does not exist yet.
fn resolve_symlinks(dir: &Path) -> PathBuf {
    let absolute = std::path::absolute(dir).unwrap_or_else(|_| dir.to_owned());
    let mut path = PathBuf::new();
    for component in absolute.components() {
        match component {
            Component::ParentDir => _ = path.pop(),
            Component::Prefix(_)
            | Component::RootDir
            | Component::CurDir
            | Component::Normal(_) => path.push(component),
        }
        if let Ok(real) = path.canonicalize() {
            path = real;
        }
    }
    path
}

/// The subdirectories of `dataDir` and `dataLogDir` that are checked for a database.
pub(crate) const DATABASE_DIRS: [&str; 4] =
    ["version-2", "raft/version-2", "paxos/version-2", "totem/version-2"];

#[cfg(test)]
mod tests {
    use super::{DirectoryContents, classify_directory};

    #[test]
    fn the_database_of_every_engine_is_recognized() {
        for engine in ["", "raft", "paxos", "totem"] {
            let dir = tempfile::tempdir().unwrap();
            let database = dir.path().join(engine).join("version-2");
            std::fs::create_dir_all(&database).unwrap();
            assert_eq!(
                classify_directory(dir.path()).holds,
                DirectoryContents::Nothing,
                "{engine}"
            );
            std::fs::write(database.join("snapshot.0"), "").unwrap();
            assert_eq!(
                classify_directory(dir.path()).holds,
                DirectoryContents::Database,
                "{engine}"
            );
        }
    }
}
