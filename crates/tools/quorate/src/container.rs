//! `quorate container`: a container entrypoint that supports the environment variables of the
//! official ZooKeeper image.
//!
//! It writes `zoo.cfg` and `myid` unless they exist, and execs the server or the given command.
//! Quorate's own programs run as the user `zookeeper` instead of root.
//! Source: the image's `docker-entrypoint.sh`. The generated files are byte-for-byte identical to
//! that script's.

mod bitnami;
mod bitnami_security;
mod ignored;

pub(crate) use ignored::warn_about_ignored_settings;

use crate::config_sources::env_variable;
use crate::own_binary;
use crate::serve::to_exit_code;
use clap::Args;
use config::{ConfigSources, properties};
use std::ffi::OsString;
use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown, lchown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

/// Configure a container from the environment variables of the official ZooKeeper image, then run a
/// server or COMMAND.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Arguments {
    /// Derive ZOO_MY_ID from the host name's suffix, as in a StatefulSet: quorate-0 gets ID 1
    #[arg(long)]
    id_from_hostname: bool,
    /// With --id-from-hostname: the ID of the host whose name ends in -0
    #[arg(long, value_name = "N", default_value_t = 1, requires = "id_from_hostname")]
    first_id: u32,
    /// When started as root, switch to this user if it exists, and make it the owner of the
    /// directories [default: zookeeper, but without any option, a COMMAND that is not part of
    /// Quorate stays root]
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Command to run instead of a server, such as `zkCli.sh -server HOST`
    #[arg(value_name = "COMMAND", trailing_var_arg = true, allow_hyphen_values = true)]
    command: Vec<OsString>,
}

impl Arguments {
    /// The user that replaces root. The official image runs a shell command as root, and such
    /// commands rely on that to prepare files. A command line with an option is not meant for it.
    fn unprivileged_user(&self) -> Option<&str> {
        let program = self.command.first().and_then(|it| Path::new(it).file_name()?.to_str());
        let is_ours = program.is_none_or(|name| OWN_PROGRAMS.contains(&name));
        self.user.as_deref().or((is_ours || self.id_from_hostname).then_some(DEFAULT_USER))
    }

    /// The user as which a command that stays root probably starts the server.
    fn server_user(&self) -> Option<UnixUser> {
        user_named(self.user.as_deref().unwrap_or(DEFAULT_USER))
    }

    /// Whether the command is known to run a server with the container's `zoo.cfg`.
    fn starts_server(&self) -> bool {
        match self.command.as_slice() {
            [] => true,
            // The image's default command.
            [program, verb] if program == "quorate" => verb == "container",
            [program, verb] => {
                Path::new(program).ends_with("zkServer.sh") && verb == "start-foreground"
            }
            _ => false,
        }
    }
}

const OWN_PROGRAMS: [&str; 6] = [
    "quorate",
    "zkServer.sh",
    "zkCli.sh",
    "zkCleanup.sh",
    "zkTxnLogToolkit.sh",
    "zkSnapShotToolkit.sh",
];

const AFTER_HELP: &str = "\
Environment, with the defaults:
  ZOO_MY_ID=1  ZOO_SERVERS='server.1=localhost:2888:3888;2181'
  ZOO_DATA_DIR=/data  ZOO_DATA_LOG_DIR=/datalog  ZOO_CONF_DIR=/conf  ZOO_LOG_DIR=/logs
  ZOO_TICK_TIME=2000  ZOO_INIT_LIMIT=5  ZOO_SYNC_LIMIT=2  ZOO_MAX_CLIENT_CNXNS=60
  ZOO_AUTOPURGE_PURGEINTERVAL=0  ZOO_AUTOPURGE_SNAPRETAINCOUNT=3
  ZOO_STANDALONE_ENABLED=true  ZOO_ADMINSERVER_ENABLED=true
  ZOO_4LW_COMMANDS_WHITELIST, ZOO_CFG_EXTRA (lines of zoo.cfg, separated by spaces), JVMFLAGS

They apply only while $ZOO_CONF_DIR/zoo.cfg and $ZOO_DATA_DIR/myid do not exist.
ZOOCFGDIR and ZOOCFG select another configuration file, as for zkServer.sh.";

/// Runs the command. It execs another program, and so returns only on failure.
pub(crate) fn run(arguments: &Arguments) -> ExitCode {
    to_exit_code(prepare_container(arguments).and_then(|mut next| {
        let error = next.exec();
        Err(format!("{}: {error}", next.get_program().display()))
    }))
}

/// Prepares the container, and returns the command to exec.
fn prepare_container(arguments: &Arguments) -> Result<Command, String> {
    let places = Directories::new(&env_variable);
    change_to_root_if_needed(arguments, &places).map_err(|error| format!("/: {error}"))?;
    if arguments.starts_server() {
        // This comes before any change, so that the old image can still use its volume.
        refuse_bitnami_setup(&places)?;
    }
    if rustix::process::geteuid().is_root()
        && let Some(user) = arguments.unprivileged_user().and_then(user_named)
        && user.id != 0
    {
        return as_user(user, &places);
    }
    let config = places.config.join("zoo.cfg");
    let zoo_cfg = generate_zoo_cfg(&env_variable);
    let has_secrets = properties::without_secrets(zoo_cfg.as_bytes()) != zoo_cfg;
    let readers =
        if has_secrets { Readers::GroupAnd(arguments.server_user()) } else { Readers::All };
    write_if_missing(&config, &zoo_cfg, readers)?;
    let id = if arguments.id_from_hostname {
        server_id_from_host_name(&platform::host_name(), arguments.first_id)?
    } else {
        variable_or_default(&env_variable, "ZOO_MY_ID", "1")
    };
    write_if_missing(&places.data.join("myid"), &format!("{id}\n"), Readers::All)?;
    let Some((program, words)) = arguments.command.split_first() else {
        let config = selected_config(config);
        warn_about_ignored_settings(&config, config.parent().unwrap_or(&places.config));
        let mut server = own_binary::command();
        server.arg("serve").arg(config);
        return Ok(server);
    };
    let mut command = Command::new(program);
    command.args(words);
    if std::env::var_os("ZOOCFGDIR").is_none() {
        command.env("ZOOCFGDIR", places.config);
    }
    Ok(command)
}

/// Fails if the server would miss the data, the ensemble or the protection that it had with
/// Bitnami's image.
fn refuse_bitnami_setup(places: &Directories) -> Result<(), String> {
    let generated = places.config.join("zoo.cfg");
    let existing = named_config().into_iter().chain([generated]).find_map(|it| fs::read(it).ok());
    let mut refusals = Vec::new();
    if existing.is_none() {
        let servers = variable_or_default(&env_variable, "ZOO_SERVERS", "");
        refusals.extend(bitnami::check_servers(&servers).err());
    }
    let zoo_cfg = existing.unwrap_or_else(|| generate_zoo_cfg(&env_variable).into_bytes());
    if let Some(data) = bitnami::UnusedData::find(&zoo_cfg) {
        refusals.extend(data.refuse_empty_start().err());
    }
    // On other data, these settings only cause warnings, because deployments of Quorate have them.
    if bitnami::is_data_dir_taken_over(&zoo_cfg) {
        let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
        let variables = names.filter_map(|name| Some((name.clone(), env_variable(&name)?)));
        refusals.extend(bitnami_security::check(&zoo_cfg, &variables.collect()).err());
    }
    if refusals.is_empty() { Ok(()) } else { Err(refusals.join("\n")) }
}

/// The manual lets relative paths start at `/`, where release 1.0 has stored its data: with
/// `dataDir=data`, a server would otherwise start without its data, and write outside its volume.
fn change_to_root_if_needed(arguments: &Arguments, places: &Directories) -> io::Result<()> {
    if !std::env::current_dir().is_ok_and(|dir| is_zookeeper_home(&dir)) {
        return Ok(());
    }
    let root = Path::new("/");
    let zoo_cfg = fs::read(root.join(&places.config).join("zoo.cfg")).unwrap_or_default();
    let mut paths = Vec::from_iter(arguments.command.iter().map(PathBuf::from));
    paths.extend([&places.data, &places.data_log].map(PathBuf::clone));
    let settings = config::properties::read("zoo.cfg", &zoo_cfg).entries;
    paths.extend(settings.into_iter().map(|setting| PathBuf::from(setting.value)));
    let moved =
        paths.iter().flat_map(|path| path.ancestors()).find(|path| exists_only_below_root(path));
    if let Some(path) = moved {
        eprintln!("Using the working directory /, because {} is there", path.display());
    }
    let is_tool =
        matches!(&*arguments.command, [name, tool, ..] if name == "quorate" && tool != "container");
    if moved.is_some() || is_tool {
        std::env::set_current_dir(root)?;
    }
    Ok(())
}

/// Does the same for the data directories of a command that bypasses the entrypoint: `data/a` means
/// `/data/a` if only the root has `data`.
pub(crate) fn with_directories_below_root(
    mut sources: ConfigSources,
    zoo_cfg: &[u8],
) -> ConfigSources {
    if !std::env::current_dir().is_ok_and(|dir| is_zookeeper_home(&dir)) {
        return sources;
    }
    let root = Path::new("/");
    for key in ["dataDir", "dataLogDir"] {
        let Some(dir) = bitnami::directory_setting(zoo_cfg, key) else { continue };
        if dir.ancestors().any(exists_only_below_root) {
            sources = sources.option(key, &root.join(dir).to_string_lossy());
        }
    }
    sources
}

fn exists_only_below_root(path: &Path) -> bool {
    !path.is_empty() && !path.exists() && Path::new("/").join(path).exists()
}

/// Whether this is the working directory of some version of the official image.
fn is_zookeeper_home(dir: &Path) -> bool {
    dir.to_str().is_some_and(|dir| dir.starts_with("/apache-zookeeper-") && dir.ends_with("-bin"))
}

/// The file that `ZOOCFGDIR` and `ZOOCFG` name. The image always sets `ZOOCFGDIR`, so its default
/// must not override `ZOO_CONF_DIR`.
fn named_config() -> Option<PathBuf> {
    let dir = variable_or_default(&env_variable, "ZOOCFGDIR", CONFIG_DIR);
    let named = Path::new(&dir).join(variable_or_default(&env_variable, "ZOOCFG", "zoo.cfg"));
    if named == Path::new(CONFIG_DIR).join("zoo.cfg") { None } else { Some(named) }
}

/// The [named file](named_config) if it exists, or else the generated one.
fn selected_config(generated: PathBuf) -> PathBuf {
    let Some(named) = named_config() else { return generated };
    if !named.exists() {
        eprintln!("warning: {} does not exist; using {}", named.display(), generated.display());
        return generated;
    }
    named
}

/// Looks up an environment variable; `None` if it is not set.
type EnvLookup<'a> = &'a dyn Fn(&str) -> Option<String>;

fn variable_or_default(variable: EnvLookup<'_>, name: &str, default: &str) -> String {
    variable(name).filter(|value| !value.is_empty()).unwrap_or_else(|| default.to_owned())
}

/// The directories of a container.
struct Directories {
    data: PathBuf,
    data_log: PathBuf,
    config: PathBuf,
    log: PathBuf,
}

impl Directories {
    fn new(variable: EnvLookup<'_>) -> Directories {
        let place = |name, default| PathBuf::from(variable_or_default(variable, name, default));
        Directories {
            data: place("ZOO_DATA_DIR", DATA_DIR),
            data_log: place("ZOO_DATA_LOG_DIR", DATA_LOG_DIR),
            config: place("ZOO_CONF_DIR", CONFIG_DIR),
            log: place("ZOO_LOG_DIR", "/logs"),
        }
    }
}

/// Generates the text of `zoo.cfg` from the variables.
fn generate_zoo_cfg(variable: EnvLookup<'_>) -> String {
    let value = |name, default| variable_or_default(variable, name, default);
    let mut lines = DEFAULT_SETTINGS
        .map(|(key, name, default)| format!("{key}={}", value(name, default)))
        .to_vec();
    let servers = value("ZOO_SERVERS", "server.1=localhost:2888:3888;2181");
    let extra = value("ZOO_CFG_EXTRA", "");
    let has_port = extra.contains("clientPort=") || extra.contains("secureClientPort=");
    if bitnami::is_single_server(&servers) && !has_port {
        // Bitnami's image runs such a server standalone. The official image cannot start it.
        lines.push("clientPort=2181".to_owned());
    } else {
        lines.extend(servers.split_whitespace().map(str::to_owned));
    }
    let allowed = value("ZOO_4LW_COMMANDS_WHITELIST", "");
    if !allowed.is_empty() {
        lines.push(format!("4lw.commands.whitelist={allowed}"));
    }
    lines.extend(extra.split_whitespace().map(str::to_owned));
    lines.join("\n") + "\n"
}

/// The keys that are always in the file, each with its variable and default.
const DEFAULT_SETTINGS: [(&str, &str, &str); 10] = [
    ("dataDir", "ZOO_DATA_DIR", DATA_DIR),
    ("dataLogDir", "ZOO_DATA_LOG_DIR", DATA_LOG_DIR),
    ("tickTime", "ZOO_TICK_TIME", "2000"),
    ("initLimit", "ZOO_INIT_LIMIT", "5"),
    ("syncLimit", "ZOO_SYNC_LIMIT", "2"),
    ("autopurge.snapRetainCount", "ZOO_AUTOPURGE_SNAPRETAINCOUNT", "3"),
    ("autopurge.purgeInterval", "ZOO_AUTOPURGE_PURGEINTERVAL", "0"),
    ("maxClientCnxns", "ZOO_MAX_CLIENT_CNXNS", "60"),
    ("standaloneEnabled", "ZOO_STANDALONE_ENABLED", "true"),
    ("admin.enableServer", "ZOO_ADMINSERVER_ENABLED", "true"),
];

/// Derives the server ID from the name of a StatefulSet pod: its ordinal plus `first_id`.
fn server_id_from_host_name(name: &str, first_id: u32) -> Result<String, String> {
    // With `setHostnameAsFQDN`, the pod's name is only the first label.
    let label = name.split_once('.').map_or(name, |(label, _)| label);
    let ordinal = ordinal_of(label).or_else(|| ordinal_of(name));
    let ordinal = ordinal.ok_or_else(|| format!("{name}: this host's name does not end in -N"))?;
    Ok((u64::from(ordinal) + u64::from(first_id)).to_string())
}

fn ordinal_of(name: &str) -> Option<u32> {
    name.rsplit_once('-')?.1.parse().ok()
}

/// Who may read a new file. A command or a later container can start the server as any user.
#[derive(Clone, Copy)]
enum Readers {
    All,
    GroupAnd(Option<UnixUser>),
}

fn write_if_missing(path: &Path, text: &str, readers: Readers) -> Result<(), String> {
    let write = || {
        if path.exists() {
            return Ok(());
        }
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        let Readers::GroupAnd(user) = readers else { return fs::write(path, text) };
        // The umask belongs to the user's command, so it does not exclude other users.
        let mut file =
            fs::File::options().write(true).create(true).truncate(true).mode(0o660).open(path)?;
        // Only root can do this. Any other user is usually the server's own.
        let _ = fchown(&file, user.map(|user| user.id), None);
        file.write_all(text.as_bytes())
    };
    write().map_err(|error: io::Error| format!("{}: {error}", path.display()))
}

/// A user's uid and gid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct UnixUser {
    id: u32,
    group: u32,
}

fn user_named(name: &str) -> Option<UnixUser> {
    let user = nix::unistd::User::from_name(name).ok()??;
    Some(UnixUser { id: user.uid.as_raw(), group: user.gid.as_raw() })
}

/// Makes `user` the owner of the directories. Returns a command that runs this process's command
/// line again as that user.
fn as_user(user: UnixUser, places: &Directories) -> Result<Command, String> {
    let is_configured = places.config.join("zoo.cfg").exists(); // perhaps on a read-only volume
    let config = (!is_configured).then_some(&places.config);
    for place in [&places.data, &places.data_log, &places.log].into_iter().chain(config) {
        fs::create_dir_all(place)
            .and_then(|()| chown_recursively(place, user))
            .map_err(|error| format!("cannot change the owner of {}: {error}", place.display()))?;
    }
    let mut command = own_binary::command();
    command.args(std::env::args_os().skip(1)).uid(user.id).gid(user.group);
    Ok(command)
}

/// Recursively changes the owner of a directory to `user`. Skips read-only mounts, such as a JAAS
/// file in `/conf`.
fn chown_recursively(path: &Path, user: UnixUser) -> io::Result<()> {
    let about = path.symlink_metadata()?;
    if (about.uid(), about.gid()) != (user.id, user.group) {
        match lchown(path, Some(user.id), Some(user.group)) {
            Err(error) if error.kind() == io::ErrorKind::ReadOnlyFilesystem => return Ok(()),
            result => result?,
        }
    }
    if about.is_dir() {
        fs::read_dir(path)?.try_for_each(|entry| chown_recursively(&entry?.path(), user))?;
    }
    Ok(())
}

const DEFAULT_USER: &str = "zookeeper";
const CONFIG_DIR: &str = "/conf";
const DATA_DIR: &str = "/data";
const DATA_LOG_DIR: &str = "/datalog";

#[cfg(test)]
mod tests {
    use super::{UnixUser, generate_zoo_cfg, server_id_from_host_name, user_named};

    #[test]
    fn the_variables_make_the_file_that_the_official_image_makes() {
        let without = generate_zoo_cfg(&|_| None);
        assert_eq!(
            without,
            "dataDir=/data\ndataLogDir=/datalog\ntickTime=2000\ninitLimit=5\nsyncLimit=2\n\
             autopurge.snapRetainCount=3\nautopurge.purgeInterval=0\nmaxClientCnxns=60\n\
             standaloneEnabled=true\nadmin.enableServer=true\n\
             server.1=localhost:2888:3888;2181\n"
        );
        let with = generate_zoo_cfg(&|name| {
            let value = match name {
                "ZOO_TICK_TIME" => "500",
                "ZOO_SERVERS" => "server.1=a:1:2;3  server.2=b:1:2;3\nserver.3=c:1:2;3",
                "ZOO_4LW_COMMANDS_WHITELIST" => "ruok, mntr",
                "ZOO_CFG_EXTRA" => "engine=raft snapCount=5",
                "ZOO_SYNC_LIMIT" => "",
                _ => return None,
            };
            Some(value.to_owned())
        });
        assert!(with.contains("tickTime=500\ninitLimit=5\nsyncLimit=2\n"), "{with}");
        let end = "server.1=a:1:2;3\nserver.2=b:1:2;3\nserver.3=c:1:2;3\n\
                   4lw.commands.whitelist=ruok, mntr\nengine=raft\nsnapCount=5\n";
        assert!(with.ends_with(end), "{with}");
    }

    #[test]
    fn a_single_server_in_bitnamis_syntax_gets_a_port_unless_it_has_one() {
        for (extra, is_added) in
            [("", true), ("clientPort=7", false), ("secureClientPort=7", false)]
        {
            let zoo_cfg = generate_zoo_cfg(&|name| match name {
                "ZOO_SERVERS" => Some("zookeeper:2888:3888".to_owned()),
                "ZOO_CFG_EXTRA" => Some(extra.to_owned()),
                _ => None,
            });
            assert_eq!(zoo_cfg.contains("clientPort=2181"), is_added, "{zoo_cfg}");
        }
    }

    #[test]
    fn pods_count_from_the_first_id() {
        for (name, first_id, id) in [
            ("quorate-0", 1, "1"),
            ("zk-east-11", 1, "12"),
            ("zk-2", 10, "12"),
            ("zk-2.zk-peers.team-7.svc.cluster.local", 1, "3"),
            ("zk-2.zk-peers.apps.svc.site-7", 1, "3"),
            ("east.zk-2", 1, "3"),
        ] {
            assert_eq!(server_id_from_host_name(name, first_id), Ok(id.to_owned()), "{name}");
        }
        for other in ["quorate", "quorate-x", "-", "zk.team-7.svc"] {
            assert!(server_id_from_host_name(other, 1).is_err(), "{other}");
        }
    }

    #[test]
    fn users_are_found_by_their_whole_name() {
        assert_eq!(user_named("root"), Some(UnixUser { id: 0, group: 0 }));
        assert_eq!(user_named("roo"), None);
    }
}
