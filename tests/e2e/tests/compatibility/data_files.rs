//! Quorate and ZooKeeper take turns on one data directory: each must be able to start from the
//! other's files.
//!
//! A server is stopped under load, while it writes snapshots. Two servers then start: the other
//! implementation on the stopped server's files, and the same implementation on a copy of those
//! files. Both servers must have the same tree, sessions and digests, and all acknowledged writes.
//! Then the load continues. `E2E_ROUNDS` sets the number of rounds, and `E2E_SEED` changes the
//! seed.
//!
//! On a busy machine, two defects of ZooKeeper appear. First, ZooKeeper rejects its own files if it
//! was killed before it wrote the header of a new log. The test removes such a log before ZooKeeper
//! starts; Quorate tolerates the log. Second, a ZooKeeper snapshot may contain part of a multi but
//! carry the digest from before that multi. Both servers then report a mismatch for that snapshot's
//! digest.

use anyhow::{Context, Result, ensure};
use base::Rng;
use e2e::generate::CommonRequestSet;
use e2e::load::{self, StopSignal, WriteLoad, read_tree};
use e2e::raw;
use e2e::servers::{Config, Server, ServerKind, number_from_env, reference_kind};
use e2e::tree;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;

/// How often a run switches between ZooKeeper and Quorate. After each switch, one server of each
/// kind starts.
const HOPS: u64 = 6;
const WORKERS: usize = 4;
const WRITES: usize = 600;

fn config(compression: &str, snap_count: u64) -> Config {
    let snap_count = format!("snapCount={snap_count}");
    let mut config = load::config(&["tickTime=2000", "minSessionTimeout=30000", &snap_count]);
    if !compression.is_empty() {
        config.lines.push(format!("snapshot.compression.method={compression}"));
    }
    config
}

/// The sessions and the owners of ephemeral nodes, which a server must restore from its files.
#[derive(Debug, PartialEq, Eq)]
struct State {
    sessions: BTreeSet<String>,
    ephemerals: BTreeMap<String, BTreeSet<String>>,
}

/// Parses the reply to the four-letter word `dump`, in which session ids are the words that start
/// with `0x`.
fn state(server: &Server) -> Result<State> {
    let reply = raw::four_letter_word(server.address(), "dump")?;
    let (sessions, rest) = reply.split_once("ephemeral nodes dump:").context("no dump")?;
    let (ephemerals, _) = rest.split_once("Connections dump:").context("no connections")?;
    let sessions = sessions.split_whitespace().filter(|word| word.starts_with("0x"));
    let mut state =
        State { sessions: sessions.map(str::to_owned).collect(), ephemerals: BTreeMap::new() };
    let mut owner = String::new();
    for line in ephemerals.lines() {
        if line.starts_with("0x") {
            line.trim_end_matches(':').clone_into(&mut owner);
        } else if let Some(path) = line.strip_prefix('\t') {
            state.ephemerals.entry(owner.clone()).or_default().insert(path.to_owned());
        }
    }
    Ok(state)
}

/// The digests that a server remembers by zxid, one for every 128 transactions.
fn digests(server: &Server) -> Result<BTreeMap<String, String>> {
    let reply = raw::four_letter_word(server.address(), "hash")?;
    let pairs = reply.lines().filter_map(|line| line.split_once(": "));
    Ok(pairs.map(|(zxid, digest)| (zxid.to_owned(), digest.to_owned())).collect())
}

/// How many digest mismatches a server may count when a ZooKeeper snapshot has one wrong digest.
/// ZooKeeper counts two, because it also compares the snapshot's digest with the transaction's
/// digest.
fn mismatches_max(kind: &ServerKind) -> u64 {
    if kind.is_ours() { 1 } else { 2 }
}

/// Counts of what was compared. A run that has compared nothing proves nothing.
#[derive(Debug, Default)]
struct ComparedCounts {
    ephemerals: usize,
    digests: usize,
    compressed: usize,
    /// The names of snapshots, and the servers that wrote them.
    snapshots: BTreeMap<String, ServerKind>,
}

impl ComparedCounts {
    fn files(&mut self, server: &Server) -> Result<()> {
        for entry in fs::read_dir(server.data_directory().join("version-2"))? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            if name.starts_with("snapshot.") {
                let compressed = name.ends_with(".gz") || name.ends_with(".snappy");
                self.compressed += usize::from(compressed);
                self.snapshots.entry(name).or_insert_with(|| server.kind().clone());
            }
        }
        Ok(())
    }

    /// Whether the servers start from a snapshot that ZooKeeper wrote. Such a snapshot may have a
    /// wrong digest.
    fn starts_on_theirs(&self) -> bool {
        let zxid =
            |name: &str| name.split('.').nth(1).and_then(|zxid| u64::from_str_radix(zxid, 16).ok());
        let newest = self.snapshots.iter().max_by_key(|(name, _)| zxid(name));
        newest.is_some_and(|(_, kind)| !kind.is_ours())
    }
}

/// Checks that two servers that started from the same files have the same state.
fn compare(
    left: &Server,
    right: &Server,
    compared_counts: &mut ComparedCounts,
) -> Result<tree::Tree> {
    let (left_state, right_state) = (state(left)?, state(right)?);
    ensure!(left_state == right_state, "{left_state:?} is not {right_state:?}");
    compared_counts.ephemerals += left_state.ephemerals.len();
    let (left_tree, right_tree) = (read_tree(left.address())?, read_tree(right.address())?);
    let kinds = (left.kind(), right.kind());
    tree::check_equal(&left_tree, &right_tree).with_context(|| format!("{kinds:?}"))?;
    let counts =
        (raw::digest_mismatches(left.address())?, raw::digest_mismatches(right.address())?);
    let is_sealed_early = compared_counts.starts_on_theirs()
        && (1..=mismatches_max(kinds.0)).contains(&counts.0)
        && (1..=mismatches_max(kinds.1)).contains(&counts.1);
    ensure!(counts == (0, 0) || is_sealed_early, "{counts:?} digests do not match on {kinds:?}");
    let (left, right) = (digests(left)?, digests(right)?);
    for (zxid, digest) in &left {
        let other = right.get(zxid);
        compared_counts.digests += usize::from(other.is_some());
        ensure!(other.is_none_or(|other| other == digest), "{zxid}: {digest} is not {other:?}");
    }
    Ok(left_tree)
}

/// Repeatedly runs the load, stops the server, and starts the other kind.
fn chain(compression: &str, seed: u64) -> Result<()> {
    let seed = seed + number_from_env("E2E_SEED", 0);
    let mut rng = Rng::new(seed);
    let reference = reference_kind();
    let request_set = CommonRequestSet::between(&reference, &ServerKind::QUORATE);
    let kinds = [reference, ServerKind::QUORATE];
    let mut at = usize::from(rng.one_in(2));
    let config = config(compression, rng.between(60, 250));
    let mut server = Server::start(kinds[at].clone(), config)?;
    let mut counts = ComparedCounts::default();
    let mut load = WriteLoad::start(server.address(), rng.next_u64(), WORKERS, request_set)?;
    for hop in 0..number_from_env("E2E_ROUNDS", HOPS) {
        let signal = if rng.percent(75) { StopSignal::Kill } else { StopSignal::Term };
        let done = format!("hop {hop}, {} ended by {signal:?}, seed {seed}", server.kind());
        let step = || done.clone();
        load.run_and_stop_server(&mut server, WRITES, signal).with_context(step)?;
        counts.files(&server).with_context(step)?;
        let same = Server::start_on_copy(server.kind().clone(), &server).with_context(step)?;
        at = 1 - at;
        server.start_again_as(kinds[at].clone()).with_context(step)?;
        let tree = compare(&same, &server, &mut counts).with_context(step)?;
        load.check_after_restart(&tree).with_context(step)?;
        load.check_next_sequence_number(server.address()).with_context(step)?;
        load.connect(server.address()).with_context(step)?;
    }
    println!(
        "{compression:?}: {} writes acknowledged, {} done without a reply, {counts:?}",
        load.acknowledged, load.unacknowledged
    );
    ensure!(load.acknowledged > 0 && counts.ephemerals > 0 && counts.digests > 0, "{counts:?}");
    ensure!(
        counts.snapshots.len() > 1 && (compression.is_empty() || counts.compressed > 1),
        "{counts:?}"
    );
    Ok(())
}

#[test]
#[ignore = "needs ZooKeeper"]
fn data_files_are_interchangeable() {
    chain("", 1).unwrap();
}

#[test]
#[ignore = "needs ZooKeeper; slow"]
fn data_files_with_gzip_snapshots_are_interchangeable() {
    chain("gz", 2).unwrap();
}

#[test]
#[ignore = "needs ZooKeeper; slow"]
fn data_files_with_snappy_snapshots_are_interchangeable() {
    chain("snappy", 3).unwrap();
}
