//! Tests that each control has its effect, and that random commands cause no false report of a
//! violation.

use super::record;
use crate::api::{Script, SystemSummary};
use crate::recording::{
    ArgumentType, ClientOutcome, CommandDefinition, NoteKind, ProcessKind, Recording,
};
use crate::systems;
use base::Rng;

const ENGINES: [&str; 4] = ["zab", "raft", "multi-paxos", "totem"];

/// Checks what the page relies on: lists in order of time, and valid indexes.
pub(super) fn check_shape(recording: &Recording) {
    let (members, end) = (recording.members.len(), recording.end);
    assert!(recording.messages.is_sorted_by_key(|it| it.sent));
    assert!(recording.notes.is_sorted_by_key(|it| it.at));
    for it in &recording.messages {
        assert!(it.from.max(it.to) < members && it.content < recording.contents.len());
        assert!(it.ended.is_none_or(|ended| (it.sent..=end).contains(&ended)), "{it:?}");
    }
    for member in &recording.members {
        assert!(member.states.is_sorted_by(|a, b| a.0 < b.0));
        assert!(member.timers.is_sorted_by(|a, b| a.0 < b.0));
    }
    for note in &recording.notes {
        assert!(note.at <= end && note.member.is_none_or(|it| it < members));
    }
}

fn results(recording: &Recording) -> Vec<&str> {
    recording.operations.iter().map(|it| it.result.as_str()).collect()
}

/// The role of each server at a time.
fn roles(recording: &Recording, ms: u64) -> Vec<&str> {
    let servers = recording.members.iter().filter(|member| member.kind == ProcessKind::Server);
    let states =
        servers.map(|member| member.states.iter().rfind(|(at, _)| *at <= ms * 1_000).unwrap().1);
    states.map(|state| recording.states[state].role).collect()
}

#[test]
fn every_sandbox_opens_with_commands_that_work() {
    for definition in &systems::ALL_SYSTEMS {
        let SystemSummary { id, commands, until, .. } = definition.summary;
        let commands = commands.iter().map(|it| (*it).to_owned()).collect();
        let script = Script { commands, ..super::script(id, until / 1_000, &[]) };
        let recording = crate::script::run(script).unwrap().recordings.remove(0);
        check_shape(&recording);
        assert!(recording.notes.iter().all(|note| note.kind != NoteKind::Refused), "{id}");
        assert!(
            recording.operations.iter().all(|it| it.outcome == ClientOutcome::Succeeded),
            "{id}"
        );
        assert!(recording.kinds.iter().all(|message_type| message_type.name != "Data"), "{id}");
        assert!(recording.kinds.iter().any(|message_type| !message_type.is_routine), "{id}");
    }
}

#[test]
fn every_engine_is_ready_in_time_and_has_one_outage_when_its_leader_crashes() {
    for (engine, size) in ENGINES.into_iter().flat_map(|engine| [3, 7].map(|size| (engine, size))) {
        let commands = [(3_000, "write A 1"), (4_000, "crash leader"), (6_500, "write B follower")];
        let recording = record(&format!("{engine} size={size}"), 8_000, &commands);
        assert_eq!(results(&recording), ["version 1", "version 2"], "{engine} {size}");
        let outages = recording.outages.unwrap();
        let [_, (start, end)] = outages[..] else { panic!("{engine} {size}: {outages:?}") };
        assert!(
            start == 4_000_000 && (4_020_000..6_500_000).contains(&end),
            "{engine}: {outages:?}"
        );
    }
}

#[test]
fn a_client_moves_to_another_server_and_keeps_its_session() {
    for engine in ENGINES {
        // The second case names the dead server, which the client gives up after a timeout.
        for retry in [None, Some((3_300, "read A 1"))] {
            let mut commands = vec![(3_000, "ephemeral A /alive"), (3_200, "crash 1")];
            commands.extend(retry.into_iter().chain([(11_000, "get B /alive")]));
            let recording = record(engine, 12_000, &commands);
            let last = recording.operations.last().unwrap();
            assert_eq!(last.outcome, ClientOutcome::Succeeded, "{engine} {retry:?}");
            assert!(retry.is_none() || results(&recording)[1] == "timed out", "{engine}");
        }
    }
}

#[test]
fn a_client_keeps_its_session_if_its_server_can_only_send_or_only_receive() {
    for (engine, server) in ENGINES.into_iter().flat_map(|it| [1, 2, 3].map(|id| (it, id))) {
        let connect = format!("connect A {server}");
        for cut in [format!("cut {server} 1,2,3"), format!("cut 1,2,3 {server}")] {
            let commands = [(3_000, &*connect), (3_500, &*cut)];
            let notes = record(engine, 10_000, &commands).notes;
            let expiry = notes.iter().find(|note| note.text.contains("expired"));
            assert!(expiry.is_none(), "{engine}, {cut}: {expiry:?}");
        }
    }
}

#[test]
fn only_the_messages_of_an_idle_ensemble_are_routine() {
    let counts = |engine, commands: &[(u64, &str)]| {
        let recording = record(engine, 9_000, commands);
        let sent = recording.messages.iter().filter(|it| it.sent >= 3_000_000);
        let kinds = sent.map(|it| &recording.kinds[recording.contents[it.content].kind]);
        let routine = kinds.clone().filter(|it| it.is_routine && it.name != "Token").count();
        (kinds.filter(|it| !it.is_routine).count(), routine)
    };
    let writes: Vec<_> = (0..10).map(|at| (3_000 + 500 * at, "write A 1")).collect();
    for engine in ENGINES {
        let (idle, busy) = (counts(engine, &[]), counts(engine, &writes));
        assert!(idle.0 == 0 && busy.0 >= 80, "{engine}: {idle:?} {busy:?}");
        // A write may make Totem ask for an idle token, which it also does for its sessions.
        assert!(busy.1 <= idle.1 + 2 * writes.len(), "{engine}: {idle:?} {busy:?}");
    }
}

#[test]
fn a_server_that_is_cut_off_has_an_outage_although_the_ensemble_has_none() {
    for engine in ["zab", "raft", "multi-paxos"] {
        let recording = record(engine, 6_000, &[(4_000, "partition 1")]);
        let last = |outages: &[(u64, u64)]| *outages.last().unwrap();
        assert_eq!(last(&recording.members[0].outages), (4_000_000, 6_000_000), "{engine}");
        assert!(last(&recording.members[1].outages).1 < 3_000_000, "{engine}");
        assert!(last(&recording.outages.unwrap()).1 < 3_000_000, "{engine}");
    }
}

#[test]
fn raft_and_paxos_are_shown_in_their_own_terms() {
    for (engine, first, second) in
        [("raft", "term 1", "term 2"), ("multi-paxos", "ballot 1", "ballot 2")]
    {
        let commands = [(3_000, "crash leader"), (4_500, "write A follower")];
        let recording = record(engine, 5_000, &commands);
        let states = recording.servers().map(|it| recording.members[it].states.last().unwrap().1);
        let log = states.map(|it| &recording.states[it].log).max_by_key(|it| it.len()).unwrap();
        assert!(log.iter().zip(1..).all(|(entry, index)| entry.position == index.to_string()));
        let no_ops: Vec<_> = log.iter().filter(|entry| entry.text == "no-op").collect();
        assert!(no_ops[0].term_label.starts_with(first), "{no_ops:?}");
        assert!(no_ops[1].term_label.starts_with(second), "{no_ops:?}");
    }
    for engine in ["raft", "multi-paxos", "totem"] {
        let commands =
            [(3_000, "crash leader"), (4_000, "restart down"), (6_000, "partition leader")];
        let recording = record(engine, 9_000, &commands);
        let fields = recording.states.iter().flat_map(|state| &state.fields).map(|it| it.0);
        for text in recording.notes.iter().map(|note| &*note.text).chain(fields) {
            let is_of_zab = ["zxid", "epoch", "DIFF", "looking"].iter().any(|it| text.contains(it));
            assert!(!is_of_zab, "{engine}: {text}");
        }
    }
}

#[test]
fn a_wiped_server_gets_the_data_back() {
    for engine in ENGINES {
        let commands =
            [(3_000, "write A 1"), (3_500, "wipe 2"), (4_000, "restart 2"), (12_000, "read B 2")];
        let recording = record(engine, 14_000, &commands);
        assert_eq!(results(&recording), ["version 1", "x=1"], "{engine}");
    }
}

#[test]
fn the_membership_grows_and_shrinks() {
    for engine in ENGINES {
        let commands = [
            (3_000, "restart 4"),
            (5_000, "add A 4"),
            (8_000, "remove A 2"),
            // Only servers 1 and 4 stay up. They are a majority of the new membership, but not of
            // the old one.
            (11_000, "crash 2"),
            (11_000, "crash 3"),
            (14_000, "write A 4"),
        ];
        let recording = record(&format!("{engine} spares=1"), 16_000, &commands);
        assert_eq!(results(&recording), ["ok", "ok", "version 1"], "{engine}");
    }
}

#[test]
fn held_broken_and_paused_links_delay_or_lose_messages() {
    for (system, request, [from, to]) in
        [("2pc", "commit", ["C", "1"]), ("basic-paxos", "propose 1", ["1", "2"])]
    {
        let first = |fault: String| {
            let recording = record(system, 900, &[(1, request), (2, &fault)]);
            let message = recording
                .messages
                .iter()
                .find(|it| recording.members[it.to].id == to)
                .copied()
                .unwrap();
            (message.ended.unwrap() / 1_000, message.is_lost)
        };
        assert_eq!(first(format!("hold {from} {to} 30")), (32, false), "{system}");
        assert_eq!(first(format!("pause {to} 40")), (42, false), "{system}");
        assert_eq!(first(format!("break {from} {to}")), (2, true), "{system}");
    }
}

#[test]
fn a_fired_timer_acts_at_once() {
    let recording = record("2pc", 20, &[(1, "timer 1")]);
    assert_eq!(roles(&recording, 1), ["idle", "aborted", "working"]);
}

fn draw_command(rng: &mut Rng, recording: &Recording, definitions: &[CommandDefinition]) -> String {
    let definition = *rng.pick(definitions);
    let mut word = |argument: ArgumentType| {
        let mut member = |kinds: &[ProcessKind]| {
            let members = recording.members.iter().filter(|it| kinds.contains(&it.kind));
            rng.pick(&members.map(|it| it.id.clone()).collect::<Vec<_>>()).clone()
        };
        match argument {
            ArgumentType::Server | ArgumentType::Servers => member(&[ProcessKind::Server]),
            ArgumentType::Client => member(&[ProcessKind::Client]),
            ArgumentType::Member => member(&[ProcessKind::Server, ProcessKind::Client]),
            ArgumentType::Milliseconds => rng.pick(&[1, 30, 700, 6_000]).to_string(),
            ArgumentType::Number => rng.below(4).to_string(),
            ArgumentType::Path => (*rng.pick(&["/a", "/a/b", "/x", "/lock"])).to_owned(),
        }
    };
    definition
        .arguments
        .iter()
        .fold(definition.verb.to_owned(), |text, (_, it)| format!("{text} {}", word(*it)))
}

/// Only three-phase commit may violate an invariant, and only the teaching models may violate
/// ZooKeeper's guarantees. A run wipes at most one disk. It never combines a wipe with a
/// reconfiguration, because a reconfiguration may leave a single voter.
#[test]
fn random_commands_violate_no_invariant() {
    for definition in &systems::ALL_SYSTEMS {
        let (id, ready) = (definition.summary.id, definition.ready / 1_000);
        let system =
            if ENGINES.contains(&id) { format!("{id} spares=1 storage=1") } else { id.to_owned() };
        let empty = record(&system, 0, &[]);
        for seed in sim_kit::seeds::from_env("LAB", 20) {
            let (mut rng, mut at, mut commands) = (Rng::new(seed), ready, Vec::new());
            let mut definitions = empty.controls.clone();
            for _ in 0..30 {
                at += rng.pick(&[0, 1, 10, 40, 400]) * definition.summary.until / 8_000_000;
                let command = draw_command(&mut rng, &empty, &definitions);
                if ["wipe", "add", "observer", "remove"]
                    .iter()
                    .any(|verb| command.starts_with(verb))
                {
                    let is_wipe = command.starts_with("wipe");
                    definitions
                        .retain(|it| it.verb != "wipe" && !(is_wipe && it.group == "Membership"));
                }
                commands.push((at, command));
            }
            let commands: Vec<_> = commands.iter().map(|(at, text)| (*at, text.as_str())).collect();
            let recording = record(&system, at + 6_000, &commands);
            check_shape(&recording);
            let ordered = recording
                .consistency
                .iter()
                .chain(&recording.session_guarantees)
                .filter(|it| it.name != "linearizable" && !recording.is_model);
            let violation =
                recording.invariants.iter().chain(ordered).find_map(|it| it.violation.as_ref());
            assert!(
                violation.is_none() || ["3pc", "3pc-textbook"].contains(&id),
                "{id}, seed {seed}: {violation:?} after {commands:?}"
            );
        }
    }
}
