//! Golden transcripts of rings in a network that loses datagrams. `docs/protocols/totem.md` quotes
//! them.

use super::cluster::{Cluster, FilterDecision};
use super::ms;
use crate::message::Message;
use crate::replica::transcript::format_datagram;
use std::cell::RefCell;
use std::fmt::Write as _;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

/// Selects a datagram by its sender, its receiver and its content.
type LossFilter = fn(usize, usize, &Message) -> bool;

/// Records every datagram sent from now on, one per line. The first one that matches is lost.
fn record(cluster: &mut Cluster, matches: LossFilter) -> Rc<RefCell<String>> {
    let text = Rc::new(RefCell::new(String::new()));
    let lines = Rc::clone(&text);
    let mut has_lost = false;
    cluster.filter = Some(Box::new(move |from, to, message: &Message| {
        let is_lost = matches(from, to, message) && !std::mem::replace(&mut has_lost, true);
        if from != to
            && let Some(said) = format_datagram(message)
        {
            let end = if is_lost { "  (lost)" } else { "" };
            let _ = writeln!(lines.borrow_mut(), "{} -> {}  {said}{end}", from + 1, to + 1);
        }
        if is_lost { FilterDecision::Lost } else { FilterDecision::Arrives }
    }));
    text
}

/// One member sends messages, and the network may lose a datagram.
struct Scenario {
    lost: LossFilter,
    /// The index of the member that sends.
    sender: usize,
    messages: usize,
    /// How long the ring runs afterwards.
    duration: Duration,
}

fn play(command: &str) -> String {
    let mut cluster = Cluster::together(3);
    let scenario = match command {
        "a rotation" => Scenario { lost: |_, _, _| false, sender: 1, messages: 2, duration: ms(1) },
        "a lost message" => Scenario {
            lost: |_, to, message| to == 2 && matches!(message, Message::Packet(_)),
            sender: 0,
            messages: 1,
            duration: ms(1),
        },
        "a lost token" => Scenario {
            lost: |from, _, message| from == 1 && matches!(message, Message::Token(_)),
            sender: 0,
            messages: 1,
            duration: cluster.timing.retransmit + ms(2),
        },
        _ => panic!("not a command: {command}"),
    };
    let text = record(&mut cluster, scenario.lost);
    cluster.send(scenario.sender, scenario.messages, 0);
    cluster.run(scenario.duration);
    cluster.filter = None;
    text.take()
}

#[test]
fn rings_match_their_golden_transcripts() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/rings");
    let before = std::fs::read_to_string(&file).expect("it is there");
    let mut after = String::new();
    for line in before.lines() {
        if let Some(command) = line.strip_prefix("> ") {
            let _ = writeln!(after, "{line}\n{}", play(command).trim_end());
        } else if line.is_empty() || line.starts_with('#') {
            let _ = writeln!(after, "{line}");
        }
    }
    if std::env::var("UPDATE_GOLDENFILES").is_ok_and(|value| value == "1") {
        std::fs::write(&file, after).expect("it is ours");
    } else {
        assert!(before == after, "the rings send something else:\n{after}");
    }
}
