//! `quorate recover`: starts a new ensemble from a surviving member.

use crate::config_sources;
use crate::serve::{BAD_CONFIG, EXIT_FAILURE, fail};
use clap::Args;
use config::Config;
use member_status::escape_unprintable;
use server::{
    LockedServerData, MemberProbeResults, MigrationError, SurvivorData, SurvivorLogPosition,
};
use std::cmp::Ordering;
use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

/// Start a new ensemble from a stopped server's data, after the quorum has been permanently lost.
///
/// A write is lost if it was stored only on the members that are gone. The command shows the state
/// of this server's data, and asks for confirmation before it changes anything. Afterwards this
/// server is the only voter. The command refuses if a quorum is reachable, or if another survivor
/// is known to have newer data.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Arguments {
    /// The server's zoo.cfg
    #[arg(value_name = "ZOO_CFG")]
    file: PathBuf,
    /// Do not ask for confirmation
    #[arg(long, conflicts_with = "check")]
    yes: bool,
    /// Do not wait for the old sessions to time out: their clients are stopped, or the quorum has
    /// been lost for longer than maxSessionTimeout
    #[arg(long)]
    no_wait: bool,
    /// Dry run: print the state of this server's data, and leave the data unchanged
    #[arg(long)]
    check: bool,
    /// The rank that --check has printed on another survivor; may be repeated
    #[arg(long, value_name = "RANK", value_delimiter = ',')]
    survivor: Vec<SurvivorLogPosition>,
}

const AFTER_HELP: &str = "\
Stop all members first. If several have survived, run --check on each, and pass all their ranks in
--survivor: the command then names the one to recover. Move the data directories of all others
aside before they start again. This server's old data is kept in version-2.moved-N. See \"Recover
from a lost quorum\" in docs/operating/runbook.md.

Exit codes: 0 done, 1 failure, refusal or no confirmation, 2 bad arguments or configuration, 3 the
server is running, or its data directory cannot be used. --check reports running members, but does
not fail because of them";

const NO_DATA: &str = "this server has lost its data, and has received none since: recover \
                       another member, or restore a backup";
const FUZZY_DATA: &str = "this server's snapshot holds parts of transactions that its log lacks: \
                          recover another member without this one's rank, or restore a backup. \
                          `quorate backup --from-data` saves this data as it is";

/// Runs the command; results go to stdout, errors to stderr.
pub(crate) fn run(arguments: &Arguments) -> ExitCode {
    match config_sources::load_member_config(&arguments.file)
        .map(|config| recover_ensemble(arguments, config))
    {
        Ok(Ok(code)) => code,
        Ok(Err(error)) => fail(error.exit_code(), &error.to_string()),
        Err(text) => fail(BAD_CONFIG, &text),
    }
}

fn recover_ensemble(arguments: &Arguments, config: Config) -> Result<ExitCode, MigrationError> {
    let session_timeout = config.sessions.timeout_max;
    let stopped = LockedServerData::lock_directories(config)?;
    let survivor = stopped.read_survivor()?;
    print_survivor(&survivor);
    // An interrupted recovery has passed these checks, and has changed the data since.
    if !survivor.is_interrupted() {
        let (own, ranks) = (survivor.rank(), &arguments.survivor);
        if let Some(other) = ranks.iter().find(|other| own.compare(other).is_none()) {
            return Ok(fail(BAD_CONFIG, &format!("--survivor {other} is of another engine")));
        }
        let others = stopped.probe_other_members(&survivor)?;
        print_other_members(&others, &own, ranks);
        let mut objections = Vec::from_iter(others.reason_not_to_recover());
        objections.extend(unusable_data(&survivor).map(str::to_owned));
        let is_possible = objections.is_empty();
        if arguments.check {
            objections.drain(..).for_each(|it| println!("A recovery would be refused: {it}."));
        }
        objections.extend(better_survivor(&own, ranks));
        if !objections.is_empty() {
            let objections = objections.join("; ");
            return Ok(fail(EXIT_FAILURE, &format!("nothing was changed: {objections}")));
        }
        if arguments.check && is_possible && !ranks.is_empty() {
            println!("None of these survivors has newer data, so you can recover this one.");
        }
    }
    if arguments.check {
        return Ok(ExitCode::SUCCESS);
    }
    stopped.check_recoverable()?;
    if !arguments.yes && !ask_for_confirmation() {
        return Ok(fail(
            EXIT_FAILURE,
            "nothing was changed; answer yes, or pass --yes, to recover",
        ));
    }
    if !arguments.no_wait && !survivor.is_interrupted() {
        crate::restore::wait_for_old_sessions(session_timeout);
    }
    for place in stopped.force_new_ensemble(survivor)? {
        println!("the old data is in {}", place.display());
    }
    println!("this server is now the only voter of a new ensemble: start it, then add the others");
    println!(
        "first move all but myid out of their data directories; then see `quorate ensemble change`"
    );
    Ok(ExitCode::SUCCESS)
}

fn unusable_data(survivor: &SurvivorData) -> Option<&'static str> {
    if survivor.is_incomplete() && survivor.summary().zxid.0 == 0 {
        Some(NO_DATA)
    } else {
        survivor.is_fuzzy().then_some(FUZZY_DATA)
    }
}

fn print_survivor(survivor: &SurvivorData) {
    if survivor.is_interrupted() {
        return println!(
            "an earlier recovery of this server was interrupted, and must be finished"
        );
    }
    let status = survivor.summary();
    println!("{status}");
    println!("rank={}", survivor.rank());
    println!("Writes after zxid {} will be lost, even if they were acknowledged.", status.zxid);
    println!("The last writes before it will be kept, even if they were never acknowledged.");
    if survivor.is_incomplete() {
        println!(
            "This server was still catching up after losing its data: it may lack many writes."
        );
    }
    if survivor.may_be_fuzzy() {
        println!("No digest confirms this server's snapshot: it may hold parts of later writes.");
    }
    println!("All sessions end, and their ephemeral znodes are deleted.");
    for root in survivor.transaction_roots() {
        let root = escape_unprintable(&root);
        println!(
            "The lost writes may include commits in {root}. Its sagas are suspended, and prepared \
             branches without a record wait for you: run `quorate tx list` afterwards."
        );
    }
    println!("Other members that return with their old data are refused.");
    println!("If a quorum of them returns, it forms a second ensemble: keep them stopped.");
}

fn print_other_members(
    others: &MemberProbeResults,
    own: &SurvivorLogPosition,
    ranks: &[SurvivorLogPosition],
) {
    if others.describe_members().next().is_none() {
        println!(
            "No other member is known, so none was contacted: make sure that all are stopped."
        );
    }
    for (id, state) in others.describe_members() {
        let given = ranks.iter().filter(|rank| rank.member().0.cast_signed() == id);
        let data = match given.filter_map(|rank| rank.compare(own)).max() {
            Some(Ordering::Greater) => "Its data is newer",
            Some(Ordering::Equal) => "Its data is the same",
            Some(Ordering::Less) => "Its data is older",
            None => "If its data has survived, pass its rank in --survivor",
        };
        println!("Member {id} {}. {data}.", escape_unprintable(&state));
    }
}

/// Names the best survivor, if it is ahead of this one.
fn better_survivor(own: &SurvivorLogPosition, ranks: &[SurvivorLogPosition]) -> Option<String> {
    let best = ranks.iter().max_by(|a, b| a.compare(b).unwrap_or(Ordering::Equal))?;
    (best.compare(own) == Some(Ordering::Greater)).then(|| {
        let id = best.member().0;
        format!("member {id} has newer data ({best}) than this one ({own}): recover that member")
    })
}

fn ask_for_confirmation() -> bool {
    print!("Start a new ensemble from this server? Type yes: ");
    let mut answer = String::new();
    let read = std::io::stdout().flush().and_then(|()| std::io::stdin().read_line(&mut answer));
    read.is_ok() && answer.trim() == "yes"
}
