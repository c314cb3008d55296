//! Golden transcripts. `docs/protocols/engines.md` explains their format.

use super::harness::{Cluster, ClusterHarness, ensemble_text, members_text};
use super::ms;
use crate::QUORUM;
use sim_kit::cluster::scripts::{check_scripts_with, parse_number};
use std::path::Path;

const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/scripts");

#[test]
fn scripts_match_their_golden_transcripts() {
    let new = || Cluster::empty(&ensemble_text(3, 0));
    check_scripts_with(Path::new(SCRIPTS), 11, new, |cluster, words| {
        run(cluster, words);
        cluster.transcript.take().into_iter().filter(|line| !line.starts_with('*')).collect()
    });
}

fn run(cluster: &mut Cluster, words: &[&str]) {
    let (command, args) = words.split_first().expect("a command");
    let ids: Vec<u64> = args.iter().filter_map(|word| word.parse().ok()).collect();
    match (*command, args) {
        ("ensemble", [voters, rest @ ..]) => {
            let observers = rest.first().map_or(0, |word| parse_number(word));
            *cluster = Cluster::empty(&ensemble_text(parse_number(voters), observers));
        }
        ("observer-masters", []) => cluster.setup.observer_port = Some(2191),
        ("reconfigurable", []) => cluster.setup.reconfig = true,
        ("votes", []) => cluster.transcript.votes = true,
        ("pings", []) => cluster.transcript.pings = true,
        ("recent-entries", [count]) => {
            cluster.setup.limits.recent_entries = parse_number(count) as usize
        }
        ("counter-max", [max]) => cluster.setup.limits.counter_max = parse_number(max) as u32,
        ("disk", [id, epoch, entries @ ..]) => {
            give(cluster, parse_number(id), parse_number(epoch), entries)
        }
        ("purge", [id, upto]) => cluster.purge(parse_number(id), place(upto)),
        ("start", _) => ids.iter().for_each(|id| cluster.restart(*id)),
        ("join", [id, ensemble @ ..]) => {
            let ensemble: Vec<u64> = ensemble.iter().map(|word| parse_number(word)).collect();
            cluster.join(parse_number(id), &ensemble);
        }
        ("crash", [id]) => cluster.crash(parse_number(id)),
        ("run", [time]) => return cluster.advance_time(ms(parse_number(time))),
        ("elect", []) => {
            cluster.elect();
        }
        ("propose", [id, texts @ ..]) => {
            cluster.propose(parse_number(id), texts);
        }
        ("reconfig", [id, members @ ..]) => {
            let members: Vec<u64> = members.iter().map(|word| parse_number(word)).collect();
            cluster.reconfigure(parse_number(id), &members_text(&members));
        }
        ("read", [id]) => {
            cluster.read(parse_number(id), broadcast::ReadLevel::Linearizable);
        }
        ("hold", [from, to]) => cluster.hold(parse_number(from), parse_number(to), QUORUM),
        ("release", [from, to]) => cluster.release(parse_number(from), parse_number(to), QUORUM),
        ("part", [a, b]) => cluster.part(parse_number(a), parse_number(b)),
        ("isolate", [id]) => cluster.isolate(parse_number(id)),
        ("heal", []) => cluster.heal(),
        ("slow-disk", [id]) => cluster.hold_disk(parse_number(id)),
        ("sync-disk", [id, count]) => {
            cluster.sync_disk(parse_number(id), parse_number(count) as usize)
        }
        ("quick-disk", [id]) => cluster.release_disk(parse_number(id)),
        ("fail-disk", [id]) => cluster.fail_disk(parse_number(id)),
        ("pause", [id]) => cluster.pause(parse_number(id)),
        ("resume", [id]) => cluster.resume(parse_number(id)),
        _ => panic!("not a command: {words:?}"),
    }
    cluster.run_until_idle();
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
    super::z(parse_number(epoch) as i64, parse_number(counter) as i64)
}
