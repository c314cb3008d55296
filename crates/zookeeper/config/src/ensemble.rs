//! Reads the server lines, to determine whether they form an ensemble and which of them describes
//! this server.
//!
//! The lines are in the static file, or in the file named by dynamicConfigFile. The rules are
//! ZooKeeper's: several participants form an ensemble, and a single participant runs standalone
//! unless standaloneEnabled is false.
//!
//! Docker images and older clients write a single line `server.1=localhost:2888:3888;2181` and no
//! clientPort. The part after the semicolon is then the address of the client port, as in an
//! ensemble.

mod engine;
mod lines;
mod my_id;
mod secure_port;
mod timeouts;
mod udp;

use std::num::NonZeroU32;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use broadcast::{EngineKind, LogFormat};
use wire::quorum::{Membership, MembershipRules, PeerType, ServerSpec};

use crate::directories::{self, InspectDirectoryFn};
use crate::dynamic;
use crate::error::Error;
use crate::model::{ConfigFilePaths, EngineSettings, EnsembleConfig};
use crate::properties;
use crate::settings::{RawSetting, ResolvedSettings};

/// Reads a file. Returns its bytes, `None` if there is no such file, or the reason why it cannot be
/// read.
pub type ReadFileFn<'a> = &'a dyn Fn(&Path) -> Result<Option<Vec<u8>>, String>;

/// Inputs other than the keys and server lines.
pub(crate) struct ExternalInputs<'a> {
    pub(crate) read: ReadFileFn<'a>,
    pub(crate) inspect_directory: InspectDirectoryFn<'a>,
    /// This server's id, if the command line sets it.
    pub(crate) my_id: Option<u64>,
    /// The path of the static configuration file.
    pub(crate) static_file: Option<PathBuf>,
    /// The name of the file that must set all required keys; `None` if no keys are required.
    pub(crate) must_be_complete: Option<Arc<str>>,
}

/// The client address in a server line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ClientAddress {
    /// `None` for all addresses.
    pub(crate) address: Option<String>,
    pub(crate) port: u16,
}

/// The client address according to the server lines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OwnClientAddress {
    /// This server has no line, or its line has no client address.
    Unspecified,
    /// The client address in this server's line.
    At(ClientAddress),
    /// The line has an error, which was already reported.
    Invalid,
}

/// Reads the server lines. Returns the client address, and the ensemble if there is one. Errors are
/// collected in `settings`.
pub(crate) fn read_ensemble(
    settings: &mut ResolvedSettings,
    outside: &ExternalInputs<'_>,
    data_dir: &Path,
) -> (OwnClientAddress, Option<EnsembleConfig>) {
    let rules = MembershipRules {
        multi_address: settings.bool("multiAddress.enabled"),
        standalone: settings.bool("standaloneEnabled"),
    };
    let Some(lines) = read_server_lines(settings, outside) else {
        return (OwnClientAddress::Invalid, None);
    };
    if lines.lines.is_empty() {
        handle_no_server_lines(settings, &rules);
        return (OwnClientAddress::Unspecified, None);
    }
    let committed = lines::build_membership(settings, &lines.lines, &rules);
    let voters = committed.as_ref().map(|membership| membership.voters().count());
    if rules.standalone && voters == Some(1) {
        return (handle_single_participant(settings, &lines.lines, committed), None);
    }
    // A single invalid line is not treated as an ensemble.
    if rules.standalone && voters.is_none() && lines.lines.len() == 1 {
        settings.mark_standalone();
        return (OwnClientAddress::Invalid, None);
    }
    let me = my_id::my_id(settings, outside, data_dir);
    let timeouts = timeouts::read_timeouts(settings, outside.must_be_complete.as_ref());
    let last_seen = read_next_configuration(settings, outside, &lines, &rules);
    let Some((committed, me)) = committed.zip(me) else {
        return (OwnClientAddress::Invalid, None);
    };
    let committed = committed.with_version(lines.version);
    warn_of_counts_and_ids(settings, &lines.lines, &committed);
    let Some(own) = committed.server(me.0.cast_signed()).cloned() else {
        my_id::report_unknown_id(settings, outside, data_dir, me, &committed);
        return (OwnClientAddress::Invalid, None);
    };
    check_id_and_role(settings, &own);
    let clients = match lines::line_of_server(&lines.lines, own.id()) {
        Some(line) => own_client_address(settings, line, &own),
        None => OwnClientAddress::Unspecified,
    };
    let engine = engine::build_engine(settings, &committed);
    let last_seen = last_seen.filter(|seen| seen.version() > committed.version());
    let files = outside.static_file.clone().map(|static_file| ConfigFilePaths {
        static_file,
        dynamic_file: lines.dynamic_file.clone(),
    });
    let ensemble = EnsembleConfig {
        me,
        committed,
        last_seen,
        rules,
        files,
        listen_on_all_addresses: settings.bool("quorumListenOnAllIPs"),
        observers_keep: observers_persist(settings, &own, engine.kind),
        observer_port: u16::try_from(settings.int("observerMasterPort"))
            .ok()
            .filter(|port| *port > 0),
        tcp_keepalive: settings.bool("tcpKeepAlive"),
        local_sessions: settings.bool("localSessionsEnabled"),
        local_sessions_upgrade: settings.bool("localSessionsUpgradingEnabled"),
        leader_serves: settings.bool("leaderServes"),
        hosts_file: read_hosts_file_path(settings, &engine),
        oracle: settings.text("oraclePath").map(PathBuf::from),
        force_snapshot: settings.bool("forceSnapshotSync"),
        log_per_snapshot: snapshot_size_factor(settings),
        snapshot_syncs_max: settings.count("leader.maxConcurrentSnapSyncs"),
        difference_syncs_max: settings.count("leader.maxConcurrentDiffSyncs"),
        measured_acks: settings
            .count_unless_off("leader.ackLoggingFrequency")
            .and_then(NonZeroU32::new),
        times: timeouts,
        engine,
    };
    (clients, Some(ensemble))
}

/// The file has one port for each member, but ZAB needs two.
fn read_hosts_file_path(settings: &ResolvedSettings, engine: &EngineSettings) -> Option<PathBuf> {
    if engine.kind == EngineKind::Zab {
        return None;
    }
    settings.text("quorate.hostsFile").map(PathBuf::from)
}

/// Reads `snapshotSizeFactor`. As in ZooKeeper, a value above 1 is replaced by the default.
fn snapshot_size_factor(settings: &mut ResolvedSettings) -> Option<f64> {
    let factor = settings.ratio("snapshotSizeFactor");
    if factor <= 1.0 {
        return Some(factor).filter(|factor| *factor >= 0.0);
    }
    let text = format!("snapshotSizeFactor={factor}: greater than 1, using {LOG_PER_SNAPSHOT}");
    settings.warn_key("snapshotSizeFactor", text);
    Some(LOG_PER_SNAPSHOT)
}

/// Whether this is a wildcard address.
pub(crate) fn is_wildcard_address(address: &str) -> bool {
    matches!(address, "0.0.0.0" | "::" | "[::]" | "0:0:0:0:0:0:0:0")
}

/// The server lines, and the path of the dynamic file if they were read from one.
struct ServerLines {
    lines: Vec<RawSetting>,
    version: i64,
    dynamic_file: Option<PathBuf>,
}

/// Reads the server lines from the static or the dynamic file. Returns `None` if the dynamic file
/// cannot be read.
fn read_server_lines(
    settings: &mut ResolvedSettings,
    outside: &ExternalInputs<'_>,
) -> Option<ServerLines> {
    let lines = settings.membership_lines();
    let Some(raw_setting) = settings.setting(DYNAMIC_FILE).map(|setting| setting.entry.clone())
    else {
        // If the key is mentioned but has no setting, its value is invalid and was already
        // reported.
        let named = settings.is_mentioned(DYNAMIC_FILE);
        return (!named).then_some(ServerLines { lines, version: 0, dynamic_file: None });
    };
    for line in &lines {
        let allowed = format!("{} in the file that dynamicConfigFile names", line.key);
        let wrong = "dynamicConfigFile is set".to_owned();
        settings.reject_entry(lines::key_row(line), line, wrong, allowed);
    }
    let (path, lines) = read_dynamic_file(settings, outside, &raw_setting)?;
    let refuse = |line: &RawSetting| {
        let wrong = match line.key.as_str() {
            "version" => "the version belongs in the file name",
            _ if Membership::is_key(&line.key) => return None,
            _ => "not allowed in a dynamic configuration file",
        };
        Some(bad_line_error(line, wrong.to_owned(), "server.N, group.G and weight.N".to_owned()))
    };
    let errors: Vec<Error> = lines.iter().filter_map(refuse).collect();
    let is_bad = !errors.is_empty();
    settings.errors.extend(errors);
    if lines.is_empty() {
        settings.reject_key(DYNAMIC_FILE, "the file names no servers", "a file with server.N");
    }
    let version = dynamic::version_of(&raw_setting.value).unwrap_or(0);
    (!is_bad && !lines.is_empty()).then_some(ServerLines {
        lines,
        version,
        dynamic_file: Some(path),
    })
}

/// Returns the path and lines of the dynamic file, or `None` on error. A non-ASCII name can map to
/// several paths; the first that exists is used.
fn read_dynamic_file(
    settings: &mut ResolvedSettings,
    outside: &ExternalInputs<'_>,
    setting: &RawSetting,
) -> Option<(PathBuf, Vec<RawSetting>)> {
    let read = |path: PathBuf| match (outside.read)(&path) {
        Ok(bytes) => bytes.map(|bytes| Ok((path, bytes))),
        Err(wrong) => Some(Err(wrong)),
    };
    match directories::candidate_paths(setting).into_iter().find_map(read) {
        Some(Ok((path, bytes))) => {
            return parse_dynamic_entries(settings, &path, &bytes).map(|it| (path, it));
        }
        Some(Err(wrong)) => settings.reject_key(DYNAMIC_FILE, &wrong, "a readable file"),
        None => settings.reject_key(DYNAMIC_FILE, "no such file", "a file with server.N"),
    }
    None
}

fn parse_dynamic_entries(
    settings: &mut ResolvedSettings,
    path: &Path,
    bytes: &[u8],
) -> Option<Vec<RawSetting>> {
    let name: Arc<str> = Arc::from(path.to_string_lossy());
    let read = properties::read(&name, bytes);
    let is_whole = read.errors.is_empty();
    settings.errors.extend(read.errors);
    let setting = |setting| RawSetting::of_file(setting, &name);
    is_whole.then(|| read.entries.into_iter().map(setting).collect())
}

/// Reads the configuration in `zoo.cfg.dynamic.next`. That file is left over if the server stopped
/// before the configuration was committed.
fn read_next_configuration(
    settings: &mut ResolvedSettings,
    outside: &ExternalInputs<'_>,
    server_lines: &ServerLines,
    rules: &MembershipRules,
) -> Option<Membership> {
    server_lines.dynamic_file.as_ref().filter(|_| settings.bool("reconfigEnabled"))?;
    let path = dynamic::next_path(outside.static_file.as_ref()?);
    match (outside.read)(&path) {
        Ok(Some(bytes)) => {
            let lines = parse_dynamic_entries(settings, &path, &bytes)?;
            lines::build_membership(settings, &lines, rules)
        }
        Ok(None) => None,
        Err(wrong) => {
            let wrong = format!("{}: {wrong}", path.display());
            settings.reject_key(DYNAMIC_FILE, &wrong, "a readable file");
            None
        }
    }
}

fn handle_no_server_lines(settings: &mut ResolvedSettings, rules: &MembershipRules) {
    engine::reject_engine_if_standalone(settings);
    if rules.standalone {
        settings.mark_standalone();
        warn_of_standalone(settings);
    } else {
        let wrong = "there is no server.N, and a quorum needs one";
        settings.reject_key("standaloneEnabled", wrong, "true, or server.N");
    }
}

/// Handles a single participant, which runs standalone.
fn handle_single_participant(
    settings: &mut ResolvedSettings,
    lines: &[RawSetting],
    committed: Option<Membership>,
) -> OwnClientAddress {
    engine::reject_engine_if_standalone(settings);
    settings.mark_standalone();
    let server = committed.and_then(|membership| membership.servers().next().cloned());
    let Some((server, line)) = server
        .and_then(|server| lines::line_of_server(lines, server.id()).map(|line| (server, line)))
    else {
        return OwnClientAddress::Invalid;
    };
    let text = "this is the only server listed, so it runs standalone; its peer ports stay closed";
    settings.warn(&line.at, format!("{}: {text}", line.key));
    warn_of_standalone(settings);
    own_client_address(settings, line, &server)
}

fn warn_of_standalone(settings: &mut ResolvedSettings) {
    if settings.text("peerType").as_deref() == Some(PeerType::Observer.name()) {
        let text = "peerType=observer: has no effect on a standalone server";
        settings.warn_key("peerType", text.to_owned());
    }
}

/// Returns the client address in this server's line, which must agree with clientPort.
fn own_client_address(
    settings: &mut ResolvedSettings,
    line: &RawSetting,
    server: &ServerSpec,
) -> OwnClientAddress {
    secure_port::apply_secure_port(settings, line, server);
    let Some(client) = server.client() else { return OwnClientAddress::Unspecified };
    let client = ClientAddress { address: client.listen_host(), port: client.port };
    let agrees = agrees_with_port(settings, "clientPort", line, &client);
    if agrees { OwnClientAddress::At(client) } else { OwnClientAddress::Invalid }
}

/// Checks that `key` and the server line agree if both set the port.
fn agrees_with_port(
    settings: &mut ResolvedSettings,
    key: &str,
    line: &RawSetting,
    client: &ClientAddress,
) -> bool {
    let Some(port) = settings.setting(key).and_then(|_| settings.int_if_set(key)) else {
        return true;
    };
    let own =
        settings.text(&format!("{key}Address")).filter(|address| !is_wildcard_address(address));
    let same_address = own.is_none() || own == client.address;
    if port == i64::from(client.port) && same_address {
        return true;
    }
    let wrong = format!("{key} says {}:{port}", own.as_deref().unwrap_or("0.0.0.0"));
    let allowed = "the same client address in both, or in one of them only".to_owned();
    settings.reject_entry(lines::key_row(line), line, wrong, allowed);
    false
}

/// Whether observers persist their state. With Raft they always do, because the leader relies on an
/// observer's log as soon as the observer is promoted to voter.
fn observers_persist(
    settings: &mut ResolvedSettings,
    own: &ServerSpec,
    engine: EngineKind,
) -> bool {
    let names = ["observer.syncEnabled", "syncEnabled"];
    let set = names.iter().find_map(|name| Some((name, settings.bool_if_set(name)?)));
    let Some((name, false)) = set else { return true };
    if engine.capabilities().store == LogFormat::TxnLog {
        return false;
    }
    if own.role() == PeerType::Observer {
        let text = format!(
            "{name}=false: has no effect with engine={}, whose leader may need an observer's data",
            engine.name()
        );
        settings.warn_key(name, text);
    }
    true
}

/// Warns if `peerType` differs from this server's line, and rejects settings that are incompatible
/// with this server's id.
fn check_id_and_role(settings: &mut ResolvedSettings, own: &ServerSpec) {
    if let Some(setting) = settings.setting("peerType").cloned()
        && !setting.entry.value.eq_ignore_ascii_case(own.role().name())
    {
        let text =
            format!("server.{} says {}, which takes precedence", own.id(), own.role().name());
        settings.warn(&setting.entry.at, format!("peerType={}: {text}", setting.entry.value));
    }
    if own.id() > EXTENDED_ID_MAX && settings.bool("extendedTypesEnabled") {
        let wrong = format!("this server's id is {}", own.id());
        let allowed = format!("false, or server ids up to {EXTENDED_ID_MAX}");
        settings.reject_key("extendedTypesEnabled", &wrong, &allowed);
    }
}

/// Warns about voter counts and server ids that work but are a poor choice.
fn warn_of_counts_and_ids(
    settings: &mut ResolvedSettings,
    lines: &[RawSetting],
    committed: &Membership,
) {
    let Some(first) = lines.iter().find(|line| line.key.starts_with("server.")) else { return };
    let voters = committed.voters().count();
    let has_oracle = settings.setting("oraclePath").is_some();
    if voters == 2 && has_oracle {
        // No warning: the quorum oracle lets one of the two voters continue alone.
    } else if voters <= 2 {
        let text =
            format!("{voters} participants cannot tolerate a failure: at least 3 are needed");
        settings.warn(&first.at, text);
    } else if voters.is_multiple_of(2) && !committed.has_groups() {
        let text = format!("{voters} participants tolerate no more failures than {}", voters - 1);
        settings.warn(&first.at, text);
    }
    let mut ids: Vec<i64> = committed.servers().map(ServerSpec::id).collect();
    let byte = |id: i64| id & SESSION_ID_MASK;
    ids.sort_by_key(|id| byte(*id));
    for pair in ids.windows(2).filter(|pair| byte(pair[0]) == byte(pair[1])) {
        let (one, two) = (pair[0], pair[1]);
        let text = "have the same low 8 bits, so their session ids may collide";
        settings.warn(&first.at, format!("the server ids {one} and {two} {text}"));
    }
}

fn bad_line_error(line: &RawSetting, wrong: String, allowed: String) -> Error {
    let RawSetting { key, value, at: location, .. } = line.clone();
    let value = crate::value::display_value(crate::keys::ValueType::Text, &value);
    Error::BadValue { at: location, key, value, wrong, allowed }
}

const DYNAMIC_FILE: &str = "dynamicConfigFile";
/// The default `snapshotSizeFactor`. A leader brings a lagging member up to date from its on-disk
/// log only if the missing part of the log is at most this fraction of the snapshot size.
const LOG_PER_SNAPSHOT: f64 = 0.33;
/// The largest server id that is safe with TTL nodes. With a larger id, the server's session ids
/// could be mistaken for the owner field of a TTL node.
const EXTENDED_ID_MAX: i64 = 0xfe;
/// The bits of a server's id that are included in its session ids.
const SESSION_ID_MASK: i64 = 0xff;
