//! Checks and runs a script.

use crate::api::{Chapter, Playback, Script};
use crate::command::{ParsedCommand, quote_truncated};
use crate::limits::{COMMANDS_MAX, UNTIL_MAX};
use crate::recording::Recording;
use crate::system_run::{SystemRun, command_receivers};
use crate::systems::replay;

/// The version of the link format.
pub(crate) const LINK_FORMAT_VERSION: u32 = 1;

/// The URL fragment that makes the page replay a seed of `quorate sim`.
#[must_use]
pub fn replay_link(replay: &sim::ReplaySpec) -> String {
    let system = replay::replay_system_spec(replay).replace(' ', "+").replace('=', "%3D");
    format!("#v={LINK_FORMAT_VERSION}&system={system}&seed={}&until=0", replay.seed)
}

pub(crate) fn run(script: Script) -> Result<Playback, String> {
    let seed = validate_script(&script)?;
    if let [system] = &script.systems[..]
        && let Some(words) = system.strip_prefix("sim ")
    {
        if !script.commands.is_empty() {
            return Err("The replay of a seed takes no commands.".to_owned());
        }
        let (recording, ready, warnings) = replay::run(words, seed)?;
        let script = Script { until: recording.end, ..script };
        return Ok(build_playback(script, ready, vec![recording], warnings));
    }
    let benches = script.systems.iter().map(|system| SystemRun::new(system, seed));
    let mut benches = benches.collect::<Result<Vec<_>, _>>()?;
    let definitions: Vec<_> = benches.iter().flat_map(SystemRun::supported_commands).collect();
    let (mut commands, mut last) = (Vec::new(), 0);
    for text in &script.commands {
        let wrong = |why: &str| format!("The command {} is wrong: {why}.", quote_truncated(text));
        let (at, rest) = text.split_once(' ').unwrap_or((text, ""));
        let at: u64 = at.parse().map_err(|_| wrong("it must begin with a time in microseconds"))?;
        if at < std::mem::replace(&mut last, at) || at > script.until {
            return Err(wrong("its time is before the previous command or after the end"));
        }
        ParsedCommand::parse(rest, &definitions).map_err(|why| wrong(&why))?;
        commands.push((at, rest));
    }
    for (at, text) in commands {
        for system_run in command_receivers(&mut benches, text) {
            system_run.run_until(at, &|_| false);
            system_run.execute_command(text);
        }
    }
    for system_run in &mut benches {
        system_run.run_until(script.until, &|_| false);
    }
    Ok(finish_runs(script, benches, Vec::new()))
}

/// Returns the seed.
fn validate_script(script: &Script) -> Result<u64, String> {
    if script.version != LINK_FORMAT_VERSION {
        let version = script.version;
        return Err(format!(
            "This link has format {version}, but this version of Quorate reads format {LINK_FORMAT_VERSION}."
        ));
    }
    if !(1..=2).contains(&script.systems.len()) {
        return Err("A link must name one or two systems.".to_owned());
    }
    if script.commands.len() > COMMANDS_MAX {
        return Err(format!("A run can have at most {COMMANDS_MAX} commands."));
    }
    if script.until > UNTIL_MAX {
        return Err(format!("A run can last at most {} simulated seconds.", UNTIL_MAX / 1_000_000));
    }
    script.seed.parse().map_err(|_| {
        format!("The seed {} is not a number from 0 to 2⁶⁴−1.", quote_truncated(&script.seed))
    })
}

/// Ends the runs of a script.
pub(crate) fn finish_runs(
    script: Script,
    benches: Vec<SystemRun>,
    chapters: Vec<Chapter>,
) -> Playback {
    let ready = benches.iter().map(SystemRun::ready_time).max().unwrap_or(0).min(script.until);
    let warnings = benches.iter().filter_map(SystemRun::limit_warning).collect();
    let recordings = benches.into_iter().map(SystemRun::finish).collect();
    Playback { chapters, ..build_playback(script, ready, recordings, warnings) }
}

fn build_playback(
    mut script: Script,
    ready: u64,
    recordings: Vec<Recording>,
    mut warnings: Vec<String>,
) -> Playback {
    let check = format!("{:08x}", recordings.iter().fold(0, Recording::add_to_hash) as u32);
    if script.check.replace(check.clone()).is_some_and(|earlier| earlier != check) {
        let warning = "This link was made with another version of Quorate, or was edited. \
            The run may differ from the one that its author saw.";
        warnings.push(warning.to_owned());
    }
    Playback { script, ready, recordings, chapters: Vec::new(), warnings }
}
