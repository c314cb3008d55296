//! Golden transcripts of rings in a network that loses datagrams. `docs/protocols/totem.md` quotes them.

use super::cluster::{Cluster, Fate};
use super::ms;
use crate::message::Message;
use crate::replica::transcript::datagram_of_ring;
use std::cell::RefCell;
use std::fmt::Write as _;
use std::path::Path;
use std::rc::Rc;

/// Records every datagram sent from now on, one per line. `fate` decides whether each one arrives.
fn record(
    cluster: &mut Cluster,
    mut fate: impl FnMut(usize, usize, &Message) -> Fate + 'static,
) -> Rc<RefCell<String>> {
    let text = Rc::new(RefCell::new(String::new()));
    let lines = Rc::clone(&text);
    cluster.filter = Some(Box::new(move |from, to, message: &Message| {
        let fate = fate(from, to, message);
        if from != to
            && let Some(said) = datagram_of_ring(message)
        {
            let end = if fate == Fate::Lost { "  (lost)" } else { "" };
            let _ = writeln!(lines.borrow_mut(), "{} -> {}  {said}{end}", from + 1, to + 1);
        }
        fate
    }));
    text
}

fn play(command: &str) -> String {
    let mut cluster = Cluster::together(3, 1);
    let mut left = 1;
    let text = match command {
        "a rotation" => {
            let text = record(&mut cluster, |_, _, _| Fate::Arrives);
            cluster.send(1, 2, 0);
            cluster.run(ms(1));
            text
        }
        "a lost message" => {
            let text = record(&mut cluster, move |_, to, message| {
                let is_it = to == 2 && left > 0 && matches!(message, Message::Packet(_));
                left -= i32::from(is_it);
                if is_it { Fate::Lost } else { Fate::Arrives }
            });
            cluster.send(0, 1, 0);
            cluster.run(ms(1));
            text
        }
        "a lost token" => {
            let text = record(&mut cluster, move |from, _, message| {
                let is_it = from == 1 && left > 0 && matches!(message, Message::Token(_));
                left -= i32::from(is_it);
                if is_it { Fate::Lost } else { Fate::Arrives }
            });
            cluster.send(0, 1, 0);
            cluster.run(cluster.timing.retransmit + ms(2));
            text
        }
        _ => panic!("not a command: {command}"),
    };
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
