//! `quorate restore FILE ZOO_CFG`: makes a backup the data of one stopped member. The crate
//! `commands` has the other forms of the command. [`RestoreEpochRule`] keeps the zxids rising, and
//! decision 37 gives the reasons.

mod token;

use crate::config_sources;
use crate::serve::{BAD_CONFIG, EXIT_FAILURE, fail};
use base::WallTime;
use clap::Args;
use commands::backup::{RestoreArguments, wait_for_epoch};
use config::Config;
use jiff::Timestamp;
use server::{
    MigrationError, RestoreEpochError, RestoreEpochRule, RestoreOrigin, RestoreTarget, StdDisk,
};
use std::io::ErrorKind;
use std::net::TcpListener;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::thread::sleep;
use std::time::Duration;
use token::{RestoreToken, short_hash};

/// Restore a backup as the data of a new ensemble, or restore a subtree into a running ensemble.
///
/// To restore an ensemble, stop all members, and run `quorate restore FILE ZOO_CFG` on one of them.
/// It prints the command for the others. The old data is moved aside. The restored ensemble has a
/// new identity, higher zxids than the lost one, and none of its sessions.
///
/// With --server, the command only prints the znodes that it would create, change and delete,
/// unless you pass --yes. An interrupted restore can be run again.
#[derive(Debug, Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    common: RestoreArguments,
    /// The zoo.cfg of the stopped server to restore, or an agent's configuration
    #[arg(value_name = "ZOO_CFG", group = "target")]
    config: Option<PathBuf>,
    /// The token that the first member's restore has printed
    #[arg(long, conflicts_with_all = ["data_dir", "server"])]
    token: Option<RestoreToken>,
    /// The server's id, if its myid file is lost; the command writes that file
    #[arg(long, value_name = "N", conflicts_with_all = ["data_dir", "server"])]
    id: Option<u64>,
    /// Do not wait for the old sessions to time out: their clients are stopped, or the ensemble has
    /// been down for longer than maxSessionTimeout
    #[arg(long, conflicts_with_all = ["data_dir", "server"])]
    no_wait: bool,
}

/// An exit code and its reason.
struct Failure(u8, String);

impl From<MigrationError> for Failure {
    fn from(error: MigrationError) -> Failure {
        Failure(error.exit_code(), error.to_string())
    }
}

impl From<RestoreEpochError> for Failure {
    fn from(error: RestoreEpochError) -> Failure {
        refusal(&error.to_string())
    }
}

impl From<storage::Error> for Failure {
    fn from(error: storage::Error) -> Failure {
        Failure(EXIT_FAILURE, error.to_string())
    }
}

/// Runs the command; results go to stdout, errors to stderr.
pub(crate) fn run(arguments: &Arguments) -> ExitCode {
    match arguments.config.as_deref().map(|file| restore_member(arguments, file)) {
        None => commands::backup::restore(&arguments.common),
        Some(Ok(())) => ExitCode::SUCCESS,
        Some(Err(Failure(code, text))) => fail(code, &text),
    }
}

fn restore_member(arguments: &Arguments, file: &Path) -> Result<(), Failure> {
    let config = load_config(file, arguments.id).map_err(|text| Failure(BAD_CONFIG, text))?;
    let target = RestoreTarget::lock(config.clone())?;
    check_ports_are_free(&config)?;
    let backup = arguments.common.read_for_new_ensemble();
    let mut backup = backup.map_err(|error| refusal(&format!("{error:#}")))?;
    let backup_hash = short_hash(&backup.fingerprint());
    let ensemble_hash = short_hash(&shared_settings(&config));
    let rule = backup.epoch_rule(target.dirs().latest_epoch(&StdDisk));
    let token = if let Some(token) = arguments.token {
        check_token(&token, backup_hash, ensemble_hash)?;
        if arguments.common.epoch.is_some_and(|epoch| epoch != token.origin.epoch) {
            return Err(refusal("the first member was restored with another --epoch"));
        }
        if target.dirs().has_restored(&StdDisk, &token.origin)? {
            println!("This member was already restored with this token, and keeps its data.");
            return Ok(());
        }
        if target.dirs().interrupted_restore(&StdDisk)?.is_some() {
            rule.check_repeated(token.origin.epoch)?;
        } else {
            rule.check(token.origin.epoch)?;
        }
        token
    } else {
        let origin = choose_origin(arguments, &config, &target, rule)?;
        RestoreToken { origin, backup: backup_hash, ensemble: ensemble_hash }
    };
    let id_file = config.storage.data_dir.join("myid");
    if let Some(id) = arguments.id
        && !id_file.exists()
    {
        storage::write_text(&StdDisk, &id_file, Some(&format!("{id}\n")))?;
    }
    let summary = backup.prepare(&token.origin);
    for place in target.restore(backup.into_tree(), &token.origin)? {
        println!("The old data is in {}", place.display());
    }
    println!("{summary}");
    warn_of_root_dirs(&config);
    let has_others = config.ensemble.is_some_and(|ensemble| ensemble.committed.servers().len() > 1);
    if has_others && arguments.token.is_none() {
        println!("Run the same command on each other member, with this flag. Then start them all.");
        println!("  --token {token}");
    }
    Ok(())
}

/// ZooKeeper does not lock its directories, so only its client ports show that it is running.
fn check_ports_are_free(config: &Config) -> Result<(), Failure> {
    for listen in [&config.listen].into_iter().chain(&config.tls.listen) {
        let (host, port) = (listen.address.as_deref().unwrap_or("0.0.0.0"), listen.port);
        if TcpListener::bind((host, port)).is_err_and(|it| it.kind() == ErrorKind::AddrInUse) {
            let Failure(_, text) =
                refusal(&format!("a server is using port {port}: stop it first"));
            return Err(Failure(EXIT_RUNNING, text));
        }
    }
    Ok(())
}

fn load_config(file: &Path, id: Option<u64>) -> Result<Config, String> {
    let file = config_sources::member_config_file(file)?;
    let mut sources = config_sources::load_with_script_flags(&file, None)?;
    if let Some(id) = id {
        sources = sources.my_id(id);
    }
    config_sources::resolve_member_config(sources).map_err(|error| {
        if id.is_none() && error.is_about_my_id() {
            format!("{error}\n--id N writes a lost myid file")
        } else {
            error.to_string()
        }
    })
}

/// The settings that the restored data depends on.
fn shared_settings(config: &Config) -> String {
    let Some(ensemble) = &config.ensemble else { return String::new() };
    let members =
        ensemble.committed.servers().map(|it| format!("{}:{} ", it.id(), it.role().name()));
    let (engine, reconfig) = (&ensemble.engine, config.features.reconfig);
    format!("{} {} {reconfig} {}", engine.kind, engine.cluster, String::from_iter(members))
}

fn check_token(token: &RestoreToken, backup: u32, ensemble: u32) -> Result<(), Failure> {
    let reason = if token.backup != backup {
        "the token is for another backup: use the same file, --path and --keep-transactions as on \
         the first member"
    } else if token.ensemble != ensemble {
        "the first member's zoo.cfg has other members, or another engine, quorate.cluster or \
         reconfigEnabled"
    } else if token.origin.has_expired(now()) {
        "the token is more than a day old. If the restored ensemble runs, move this member's \
         version-2 directories aside, and start it. Otherwise begin again without --token"
    } else {
        return Ok(());
    };
    Err(refusal(reason))
}

/// On the first member: makes sure that the old ensemble has ended, and draws the new one.
fn choose_origin(
    arguments: &Arguments,
    config: &Config,
    target: &RestoreTarget,
    rule: RestoreEpochRule,
) -> Result<RestoreOrigin, Failure> {
    check_others_are_stopped(target)?;
    // A bad --epoch or clock is refused before the wait.
    rule.choose(arguments.common.epoch, now())?;
    if !arguments.no_wait {
        wait_for_old_sessions(config.sessions.timeout_max);
        check_others_are_stopped(target)?;
    }
    let epoch = wait_for_epoch(rule, arguments.common.epoch)?;
    Ok(RestoreOrigin { epoch, identity: server::random_number()?, time: now() })
}

fn check_others_are_stopped(target: &RestoreTarget) -> Result<(), Failure> {
    if let Some(others) = target.probe_other_members()?
        && let Some(reason) = others.reason_not_to_restore()
    {
        return Err(refusal(&reason));
    }
    Ok(())
}

/// A client that cannot reach a server may rely on its locks until its session would time out.
pub(crate) fn wait_for_old_sessions(timeout_max: Duration) {
    let seconds = timeout_max.as_secs_f64().ceil();
    println!(
        "Waiting {seconds} s, until no client can rely on its old session. --no-wait skips this."
    );
    sleep(timeout_max);
}

fn now() -> WallTime {
    WallTime(Timestamp::now().as_millisecond())
}

/// New files get the owner of their directory. A new volume has none but root.
fn warn_of_root_dirs(config: &Config) {
    let mut dirs = vec![&config.storage.data_dir, &config.storage.data_log_dir];
    dirs.dedup();
    for dir in dirs.into_iter().filter(|dir| dir.metadata().is_ok_and(|it| it.uid() == 0)) {
        let dir = dir.display();
        eprintln!(
            "quorate: {dir} belongs to root: if the server runs as another user, run `chown -R USER: {dir}`"
        );
    }
}

fn refusal(reason: &str) -> Failure {
    Failure(EXIT_FAILURE, format!("nothing was restored: {reason}"))
}

const EXIT_RUNNING: u8 = 3;
