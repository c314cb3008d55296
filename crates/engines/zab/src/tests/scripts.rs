//! Golden transcripts. `docs/protocols/zab.md` explains their format.

use super::harness::{Cluster, Harness, ensemble_text, members_text};
use super::ms;
use crate::QUORUM;
use sim_kit::cluster::scripts::{check_with, number};
use std::path::Path;

const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/scripts");

#[test]
fn scripts_match_their_golden_transcripts() {
    let new = || Cluster::empty(&ensemble_text(3, 0));
    check_with(Path::new(SCRIPTS), 11, new, |cluster, words| {
        run(cluster, words);
        cluster.transcript.take().into_iter().filter(|line| !line.starts_with('*')).collect()
    });
}

fn run(cluster: &mut Cluster, words: &[&str]) {
    let (command, args) = words.split_first().expect("a command");
    let ids: Vec<u64> = args.iter().filter_map(|word| word.parse().ok()).collect();
    match (*command, args) {
        ("ensemble", [voters, rest @ ..]) => {
            let observers = rest.first().map_or(0, |word| number(word));
            *cluster = Cluster::empty(&ensemble_text(number(voters), observers));
        }
        ("observer-masters", []) => cluster.setup.observer_port = Some(2191),
        ("reconfigurable", []) => cluster.setup.reconfig = true,
        ("votes", []) => cluster.transcript.votes = true,
        ("pings", []) => cluster.transcript.pings = true,
        ("recent-entries", [count]) => cluster.setup.limits.recent_entries = number(count) as usize,
        ("counter-max", [max]) => cluster.setup.limits.counter_max = number(max) as u32,
        ("disk", [id, epoch, entries @ ..]) => give(cluster, number(id), number(epoch), entries),
        ("purge", [id, upto]) => cluster.purge(number(id), place(upto)),
        ("start", _) => ids.iter().for_each(|id| cluster.restart(*id)),
        ("join", [id, ensemble @ ..]) => {
            let ensemble: Vec<u64> = ensemble.iter().map(|word| number(word)).collect();
            cluster.join(number(id), &ensemble);
        }
        ("crash", [id]) => cluster.crash(number(id)),
        ("run", [time]) => return cluster.run(ms(number(time))),
        ("elect", []) => {
            cluster.elect();
        }
        ("propose", [id, texts @ ..]) => {
            cluster.propose(number(id), texts);
        }
        ("reconfig", [id, members @ ..]) => {
            let members: Vec<u64> = members.iter().map(|word| number(word)).collect();
            cluster.reconfigure(number(id), &members_text(&members));
        }
        ("read", [id]) => {
            cluster.read(number(id), broadcast::ReadLevel::Linearizable);
        }
        ("hold", [from, to]) => cluster.hold(number(from), number(to), QUORUM),
        ("release", [from, to]) => cluster.release(number(from), number(to), QUORUM),
        ("part", [a, b]) => cluster.part(number(a), number(b)),
        ("isolate", [id]) => cluster.isolate(number(id)),
        ("heal", []) => cluster.heal(),
        ("slow-disk", [id]) => cluster.hold_disk(number(id)),
        ("sync-disk", [id, count]) => cluster.sync_disk(number(id), number(count) as usize),
        ("quick-disk", [id]) => cluster.release_disk(number(id)),
        ("fail-disk", [id]) => cluster.fail_disk(number(id)),
        ("pause", [id]) => cluster.pause(number(id)),
        ("resume", [id]) => cluster.resume(number(id)),
        _ => panic!("not a command: {words:?}"),
    }
    cluster.flow();
}

/// Prepares a disk with this epoch installed and with entries written like `1.2=text`.
fn give(cluster: &mut Cluster, id: u64, epoch: u64, entries: &[&str]) {
    let entries = entries.iter().map(|entry| entry.split_once('=').expect("place=text"));
    let entries: Vec<(i64, &str)> = entries.map(|(at, text)| (place(at), text)).collect();
    cluster.prepare_disk(id, (epoch as i64, epoch as i64), &entries);
}

/// Parses a zxid like `1.2`, the second entry of the first epoch.
fn place(text: &str) -> i64 {
    let (epoch, counter) = text.split_once('.').expect("epoch.counter");
    super::z(number(epoch) as i64, number(counter) as i64)
}
