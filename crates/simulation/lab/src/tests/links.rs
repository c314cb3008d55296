//! Tests that a malformed link gets a clear message, and that the link to a seed shows that seed's
//! run.

use super::{record, run, script};
use crate::api::Script;
use crate::limits::{COMMANDS_MAX, MESSAGES_MAX, UNTIL_MAX};
use crate::recording::NoteKind;
use crate::{REQUEST_BYTES_MAX, replay_link, respond};
use proptest::prelude::*;
use serde_json::{Value, json};

fn error(request: &Value) -> String {
    let response: Value = serde_json::from_str(&respond(request.to_string().as_bytes())).unwrap();
    response["error"].as_str().unwrap_or("no error").to_owned()
}

#[test]
fn a_bad_link_gets_a_message_that_names_the_cause() {
    let good = script("raft", 100, &[]);
    let system = |text: &str| Script { systems: vec![text.to_owned()], ..good.clone() };
    let commands = |all: &[&str]| Script {
        commands: all.iter().map(|it| (*it).to_owned()).collect(),
        ..good.clone()
    };
    let cases = [
        (Script { version: 2, ..good.clone() }, "has format 2"),
        (Script { systems: Vec::new(), ..good.clone() }, "one or two systems"),
        (Script { seed: "-1".to_owned(), ..good.clone() }, "The seed “-1” is not a number"),
        (Script { until: UNTIL_MAX + 1, ..good.clone() }, "at most 600 simulated seconds"),
        (system("<b>"), "no system “<b>”"),
        (system("raft size=8"), "size must be from 3 to 7"),
        (system("raft colour=1"), "no setting “colour”"),
        (system("quorums r=4"), "cannot exceed"),
        (system("sim nothing"), "no such simulator"),
        (system("sim explore"), "has no seeds"),
        (commands(&["crash 1"]), "must begin with a time"),
        (commands(&["5 heal", "4 heal"]), "before the previous command"),
        (commands(&["100001 heal"]), "after the end"),
        (commands(&["5 explode 1"]), "no command “explode”"),
        (commands(&["5 pause 1"]), "member, milliseconds"),
        (commands(&["5 pause 1 0"]), "from 1 to 60000 ms"),
        (commands(&["5 create A /a//b"]), "not a path"),
        (commands(&["5 heal"; COMMANDS_MAX + 1]), "at most 500 commands"),
        (commands(&[&"x".repeat(REQUEST_BYTES_MAX)]), "too long"),
    ];
    for (script, expected) in cases {
        let error = error(&json!({ "run": script }));
        assert!(error.contains(expected), "{error}");
    }
    assert!(error(&json!({"run": {"version": "1"}})).contains("malformed"));
    assert!(error(&json!({"lesson": "../x"})).contains("no lesson “../x”"));
}

#[test]
fn a_link_whose_run_has_changed_gets_a_warning() {
    let first = run("2pc", 200, &[(1, "commit")]);
    assert!(first.warnings.is_empty());
    assert!(crate::script::run(first.script.clone()).unwrap().warnings.is_empty());
    let other = crate::script::run(Script { seed: "2".to_owned(), ..first.script }).unwrap();
    assert!(other.warnings[0].contains("another version"));
}

#[test]
fn an_impossible_command_leaves_a_note_and_the_run_continues() {
    let recording = record("2pc", 200, &[(1, "crash 9"), (2, "commit"), (3, "commit")]);
    assert_eq!(recording.notes.iter().filter(|note| note.kind == NoteKind::Refused).count(), 2);
    assert_eq!(recording.operations[0].result, "committed");
}

#[test]
fn a_long_run_ends_at_the_limit_and_says_so() {
    let playback = run("totem size=7", UNTIL_MAX / 1_000, &[]);
    let recording = &playback.recordings[0];
    assert!(playback.warnings[0].contains("limit") && recording.end < UNTIL_MAX);
    assert!(recording.messages.len() < MESSAGES_MAX + 100);
}

#[test]
fn seeds_of_every_simulator_can_be_shown() {
    for words in [
        "members",
        "members engine=totem strikes=0,1",
        "members damage=yes strikes=none",
        "recipes engine=raft recipe=locks",
        "standalone",
        "engines engine=paxos",
        "commit protocol=3pc",
        "commit protocol=3pc-textbook",
        "gossip",
        "agents",
        "synod",
    ] {
        let replay = sim::ReplaySpec::parse(words, 1).unwrap();
        let system = format!("sim {words}");
        let link = replay_link(&replay).replace('+', " ").replace("%3D", "=");
        assert_eq!(link, format!("#v=1&system={system}&seed=1&until=0"));
        let recording = record(&system, 0, &[]);
        super::sandboxes::check_shape(&recording);
        let is_decoded =
            |content: usize| recording.kinds[recording.contents[content].kind].name != "Data";
        assert!(
            recording.messages.iter().any(|it| it.ended.is_some() && is_decoded(it.content)),
            "{words}"
        );
        assert!(recording.members.iter().any(|member| member.states.len() > 1), "{words}");
    }
    assert!(!run("sim commit protocol=databases", 0, &[]).recordings[0].notes.is_empty());
}

proptest! {
    #[test]
    fn any_words_get_a_response(
        system in "(2pc|quorums|basic-paxos|sim)?( (size|r|é)=[0-9é]{0,2}){0,2}",
        command in "[0-9]{0,2} (crash|cut|hold|write|[a-zé]{0,4})( [0-9A-Cé,/]{0,3}){0,3}",
    ) {
        let script = Script { commands: vec![command], ..script(&system, 100, &[]) };
        let response: Value = serde_json::from_str(&respond(json!({ "run": script }).to_string().as_bytes())).unwrap();
        prop_assert!(response["error"].is_string() || response["playback"].is_object());
    }
}
