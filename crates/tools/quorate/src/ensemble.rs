//! `quorate ensemble`: shows the members and their links, says whether one may stop, and changes them.
//!
//! The crate `ensemble-status` polls the members and decides, also for the web console.

mod change;
mod steps;
mod table;
mod targets;

use crate::serve::{BAD_CONFIG, fail, to_exit_code};
use clap::{Args, Subcommand};
use commands::control::ControlConnection;
use ensemble_status::{EnsembleStatus, Health, MemberState, Role};
use member_status::escape_unprintable;
use serde_json::json;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::thread::sleep;
use std::time::{Duration, Instant};
use targets::{EnsembleStatusClient, MemberAddressFlags};

/// Show an ensemble's members, check whether one may stop, or change them.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    action: EnsembleCommand,
}

#[derive(Debug, Subcommand)]
enum EnsembleCommand {
    /// Show the voters, each member's state and version, and every link between members
    #[command(after_help = STATUS_CODES)]
    Status {
        /// Print JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        targets: MemberAddressFlags,
    },
    /// Check whether the other voters can elect a leader and commit without this member
    #[command(after_help = CAN_STOP_CODES)]
    CanStop {
        /// The member's id [default: the myid of the server in --config]
        id: Option<i64>,
        /// Wait until the member can stop
        #[arg(long)]
        wait: bool,
        /// Give up waiting after this time [default: never]
        #[arg(long, value_name = "SECONDS", requires = "wait")]
        timeout: Option<u64>,
        #[command(flatten)]
        targets: MemberAddressFlags,
    },
    /// Replace, move, add or remove members, one safe step at a time
    Change(change::Arguments),
    /// Let the server on this machine reread its server lines and 4lw.commands.whitelist
    #[command(
        after_help = "Run it as the server's user, or as root. Exit codes: 0 done, 1 failure, 2 bad arguments"
    )]
    Reload {
        /// The server's zoo.cfg, or its dataDir
        #[arg(value_name = "ZOO_CFG | DIR")]
        server: PathBuf,
    },
}

pub(crate) fn run(arguments: &Arguments) -> ExitCode {
    let with_client = |flags: &MemberAddressFlags,
                       act: &dyn Fn(EnsembleStatusClient) -> ExitCode| {
        flags.status_client(&[]).map_or_else(|error| fail(BAD_CONFIG, &error.to_string()), act)
    };
    match &arguments.action {
        EnsembleCommand::Change(arguments) => change::run(arguments),
        EnsembleCommand::Reload { server } => reload(server),
        EnsembleCommand::Status { json, targets } => with_client(targets, &|client| {
            let status = client.status();
            let text = if *json {
                format!("{:#}\n", json!(status))
            } else {
                table::format_status(&status)
            };
            print!("{text}");
            ExitCode::from(status_exit_code(&status))
        }),
        EnsembleCommand::CanStop { id, wait, timeout, targets } => {
            with_client(targets, &|client| {
                let Some(id) = id.or(client.own_id) else {
                    return fail(BAD_CONFIG, "give the member's id, or its zoo.cfg in --config");
                };
                let timeouts = timeout.map_or(Duration::MAX, Duration::from_secs);
                ExitCode::from(poll_can_stop(
                    &client,
                    id,
                    if *wait { timeouts } else { Duration::ZERO },
                ))
            })
        }
    }
}

fn status_exit_code(status: &EnsembleStatus) -> u8 {
    let leaders = status.members.iter().filter(|member| member.state == Role::Leader);
    if leaders.count() > 1 {
        return EXIT_NO;
    }
    match status.health {
        Health::Healthy | Health::Degraded => EXIT_YES,
        Health::Down => EXIT_NO,
        Health::Unknown => EXIT_UNKNOWN,
    }
}

fn reload(server: &Path) -> ExitCode {
    let dir = match crate::config_sources::data_dir_of(server) {
        Ok(dir) => dir,
        Err(text) => return fail(BAD_CONFIG, &text),
    };
    let request = |text| {
        ControlConnection::open(&dir, "it reads its lines when it starts")?
            .request(text, RELOAD_TIME_MAX)
    };
    let words = match request("reload-whitelist") {
        Ok(words) => words,
        Err(error) => return to_exit_code(Err(error)),
    };
    println!("The server has reread 4lw.commands.whitelist, and answers {words}.");
    let reloaded = request("reload");
    let given = crate::config_sources::load_config(server).ok().and_then(|it| it.ensemble);
    if let (Ok(lines), Some(given)) = (&reloaded, given)
        && !lines.split_whitespace().eq(given.committed.file_text().split_whitespace())
    {
        let cause =
            "the server has reread the file with which it was started, which has other lines";
        return fail(EXIT_NO, &format!("{}: {cause}: {lines}", server.display()));
    }
    to_exit_code(reloaded.map(|_| {
        println!("The server has reread its server lines. Other settings need a restart.")
    }))
}

/// Asks until the answer is yes or `timeout` has passed, and prints each new answer.
fn poll_can_stop(client: &EnsembleStatusClient, id: i64, timeout: Duration) -> u8 {
    let (started, mut last) = (Instant::now(), String::new());
    loop {
        let (code, text) = can_stop_result(&client.status(), id);
        if text != last {
            println!("{text}");
        }
        if code == EXIT_YES || code == BAD_CONFIG || started.elapsed() >= timeout {
            return code;
        }
        last = text;
        sleep(RETRY_INTERVAL);
    }
}

/// The exit code, and the explanation.
fn can_stop_result(status: &EnsembleStatus, id: i64) -> (u8, String) {
    let unknown = format!("It is unknown whether member {id} can stop.");
    let member = find_member(status, id);
    if status.health == Health::Unknown || (member.is_none() && status.voters.is_empty()) {
        let reason = format!("{}.", status.summary);
        return (EXIT_UNKNOWN, explain(status, &unknown, &reason));
    }
    let Some(member) = member else {
        let is_configured = status.links.iter().any(|link| link.between.contains(&id));
        if !is_configured {
            return (BAD_CONFIG, format!("The ensemble has no member {id}."));
        }
        let reason = "Several addresses have not reported their ids.";
        return (EXIT_UNKNOWN, explain(status, &unknown, reason));
    };
    let reason = &member.reason;
    match member.can_stop {
        Some(true) => (EXIT_YES, format!("Member {id} can stop. {reason}")),
        Some(false) => (EXIT_NO, explain(status, &format!("Member {id} must not stop."), reason)),
        None => (EXIT_UNKNOWN, explain(status, &unknown, reason)),
    }
}

/// A standalone server has no id, so it stands for any.
fn find_member(status: &EnsembleStatus, id: i64) -> Option<&MemberState> {
    status.members.iter().find(|member| member.id == Some(id) || member.state == Role::Standalone)
}

/// The verdict and its reason, and then each problem and hint that the reason does not quote.
fn explain(status: &EnsembleStatus, verdict: &str, reason: &str) -> String {
    let mut text = format!("{verdict} {}", escape_unprintable(reason));
    for note in status.problems.iter().chain(&status.hints) {
        if !reason.contains(note) {
            text += &format!("\n{}", escape_unprintable(note));
        }
    }
    text
}

const EXIT_YES: u8 = 0;
const EXIT_NO: u8 = 1;
const EXIT_UNKNOWN: u8 = 3;
const RELOAD_TIME_MAX: Duration = Duration::from_secs(30);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

const EXAMPLES: &str = "\
Examples:
  quorate ensemble status --server zk1:2181,zk2:2181,zk3:2181
  quorate ensemble can-stop 2 --wait --config /etc/quorate/zoo.cfg
  quorate ensemble change wanted-lines.txt --server zk1:2181";
const STATUS_CODES: &str = "\
Exit codes: 0 the ensemble has a quorum, 1 it has none or several leaders, 2 bad arguments,
3 unknown";
const CAN_STOP_CODES: &str = "\
The answer holds for one member at a time; the command reserves nothing.

Exit codes: 0 the member can stop, 1 it must not, 2 bad arguments or no such member, 3 unknown";
