//! The commands that all systems have: faults of processes and of the network.

use super::{CommandError, SERVER, SimulatedSystem, define_command};
use crate::command::ResolvedCommand;
use crate::recorder::SharedRecorder;
use crate::recording::{ArgumentType, CommandDefinition, DisplayedRole};
use sim_kit::Command;
use std::collections::BTreeSet;

const PROCESSES_HEADING: &str = "Processes";
const NETWORK_HEADING: &str = "Network";
const MEMBER: (&str, ArgumentType) = ("Member", ArgumentType::Member);
const DURATION: (&str, ArgumentType) = ("Milliseconds", ArgumentType::Milliseconds);
const FROM: (&str, ArgumentType) = ("From", ArgumentType::Member);
const TO: (&str, ArgumentType) = ("To", ArgumentType::Member);

pub(super) const ADVANCE_CLOCK: CommandDefinition = define_command(
    (PROCESSES_HEADING, "clock", "Advance clock"),
    &[SERVER, DURATION],
    "The clock jumps forward.",
);

const FAULT_COMMANDS: [CommandDefinition; 12] = [
    define_command(
        (PROCESSES_HEADING, "crash", "Crash"),
        &[MEMBER],
        "The process dies. What it has not synced may be lost.",
    ),
    define_command(
        (PROCESSES_HEADING, "restart", "Restart"),
        &[MEMBER],
        "The process starts again from its disk.",
    ),
    define_command(
        (PROCESSES_HEADING, "pause", "Pause"),
        &[MEMBER, DURATION],
        "The process stalls, as in a long garbage collection.",
    ),
    define_command(
        (PROCESSES_HEADING, "wipe", "Wipe"),
        &[SERVER],
        "The process dies, and its disk is emptied.",
    ),
    define_command(
        (PROCESSES_HEADING, "timer", "Fire timer"),
        &[SERVER],
        "The clock jumps to the next timer.",
    ),
    ADVANCE_CLOCK,
    define_command(
        (NETWORK_HEADING, "partition", "Partition"),
        &[("One side", ArgumentType::Servers)],
        "These servers and all others cannot reach each other.",
    ),
    define_command(
        (NETWORK_HEADING, "cut", "Cut one way"),
        &[("From", ArgumentType::Servers), ("To", ArgumentType::Servers)],
        "Messages are blocked in this direction only.",
    ),
    define_command((NETWORK_HEADING, "heal", "Heal"), &[], "All blocked links work again."),
    define_command(
        (NETWORK_HEADING, "hold", "Hold"),
        &[FROM, TO, DURATION],
        "Messages in flight on this link wait. On a connection, later ones wait too.",
    ),
    define_command(
        (NETWORK_HEADING, "break", "Break link"),
        &[FROM, TO],
        "Messages in flight between the two are lost, and connections are reset.",
    ),
    define_command(
        (NETWORK_HEADING, "slow", "Slow link"),
        &[
            ("From", ArgumentType::Server),
            ("To", ArgumentType::Server),
            ("Factor", ArgumentType::Number),
        ],
        "Messages in this direction take this many times as long.",
    ),
];

/// A system's own controls, followed by the controls for all faults whose verbs are not in
/// `unsupported`.
pub(super) fn with_fault_commands(
    own: &[CommandDefinition],
    unsupported: &[&str],
) -> Vec<CommandDefinition> {
    own.iter()
        .chain(FAULT_COMMANDS.iter().filter(|it| !unsupported.contains(&it.verb)))
        .copied()
        .collect()
}

/// Performs a fault on servers.
pub(crate) fn inject_fault(
    system: &mut dyn SimulatedSystem,
    recorder: &SharedRecorder,
    resolved_command: &ResolvedCommand,
) -> Result<(), CommandError> {
    let member = resolved_command.members.first().copied().unwrap_or(0);
    let other = resolved_command.members.last().copied().unwrap_or(0);
    let is_down = recorder
        .borrow()
        .latest_state(member)
        .is_none_or(|state| state.tone == DisplayedRole::Down);
    let lasts = resolved_command.duration();
    let command = match resolved_command.verb {
        "crash" | "pause" | "timer" | "clock" if is_down => return Err("the member is down".into()),
        "crash" => Command::PowerLoss { member },
        "restart" => {
            if !is_down {
                system.apply(Command::PowerLoss { member })?;
            }
            Command::Start { member }
        }
        "pause" => Command::Pause { member, lasts },
        "wipe" => Command::Wipe { member },
        "timer" => Command::FireTimer { member },
        "clock" => Command::ClockJump { member, ahead: lasts },
        "hold" | "break" | "slow" if member == other => {
            return Err("a link needs two members".into());
        }
        "hold" => Command::Hold { from: member, to: other, lasts },
        "break" => Command::Break { between: [member, other] },
        "slow" => Command::SlowLink {
            from: member,
            to: other,
            factor: resolved_command.number.max(1),
            lasts: None,
        },
        "heal" => Command::Unblock { links: recorder.borrow().blocked_links().collect() },
        _ => Command::Block {
            links: links_to_block(recorder, &resolved_command.groups)?,
            lasts: None,
        },
    };
    match system.apply(command)? {
        true => Ok(()),
        false if resolved_command.verb == "timer" => Err("the member has no timer".into()),
        false => Err("this system cannot do that to this member".into()),
    }
}

/// The links to block for a partition (one group) or a cut (two groups). Links that are already
/// blocked are omitted, because simulators count the blocks on each link, and `heal` removes only
/// one block.
fn links_to_block(
    recorder: &SharedRecorder,
    groups: &[Vec<usize>],
) -> Result<Vec<(usize, usize)>, CommandError> {
    let recorder = recorder.borrow();
    let blocked: BTreeSet<_> = recorder.blocked_links().collect();
    let servers: Vec<usize> = recorder.recording.servers().collect();
    let is_in = |group: usize, member: usize| groups[group].binary_search(&member).is_ok();
    let is_cut = |&(from, to): &(usize, usize)| match groups.len() {
        1 => is_in(0, from) != is_in(0, to),
        _ => from != to && is_in(0, from) && is_in(1, to),
    };
    let all = servers.iter().flat_map(|from| servers.iter().map(|to| (*from, *to)));
    let links: Vec<_> = all.filter(is_cut).filter(|link| !blocked.contains(link)).collect();
    if links.is_empty() { Err("it blocks no further link".into()) } else { Ok(links) }
}
