//! Runs the corpora and mutations of them, and measures the memory that each input uses.
//!
//! Add an input that found a bug to `corpus/<target>/`, where it becomes a permanent regression
//! test.

#![allow(clippy::unwrap_used)] // in a test, a panic is a failure

mod mutate;

use allocator::meter;
use base::Rng;
use quorate_fuzz::{TARGETS, Target};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

#[global_allocator]
static METER: meter::Meter = meter::Meter;

macro_rules! corpora {
    ($($name:ident)*) => {
        const TESTED: &[&str] = &[$(stringify!($name)),*];
        $(
            #[test]
            fn $name() {
                run_corpus(stringify!($name), SAMPLE_PERCENT);
            }
        )*
    };
}

corpora! {
    frames connect requests replies txn_record txn_replay multi multi_read connection session
    log_file log_records snapshot_plain snapshot_gzip snapshot_snappy snapshot_nodes snapshot_stream
    journal_segment journal_records
    client_properties properties_file number_files zoo_cfg jvm_flags start_script four_letter_word access_list quota_text
    key_store pem_file certificate_chain ocsp_answer revocation_list quorum_packets quorum_opening quorum_notifications ordered_request ensemble_state membership_text login_tokens jaas_file
    principal_rules line_file
    queue_items dtm_requests transaction_names transaction_records paxos_synod paxos_member ring_member
    ring_replica member_introduction
    bridged_node consul_filter consul_request dns_query gossip_member registry_agent registry_state
    consul_acl_write consul_config sealed_datagrams lab_link console_input http_requests
}

/// The percentage of a target's mutations that its default test runs.
const SAMPLE_PERCENT: u32 = 10;

#[test]
#[ignore = "long"]
fn every_target_survives_all_its_mutations() {
    for name in TESTED {
        run_corpus(name, 100);
    }
}

#[test]
fn every_target_has_a_test_a_binary_and_seeds() {
    let named = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
    let targets: BTreeSet<String> = TARGETS.iter().map(|target| target.name.to_owned()).collect();
    let tested: BTreeSet<String> = named(TESTED);
    assert_eq!(targets, tested);
    let stems = |dir: &str| -> BTreeSet<String> {
        let stem = |path: PathBuf| path.file_stem().unwrap().to_str().unwrap().to_owned();
        let paths = paths(dir).into_iter().filter(|path| !path.ends_with("README.md"));
        paths.map(stem).collect()
    };
    assert_eq!(targets, stems("fuzz_targets"));
    assert_eq!(targets, stems("corpus"));
    for target in TARGETS {
        assert!(!paths(&format!("corpus/{}", target.name)).is_empty(), "{}", target.name);
    }
}

#[test]
fn the_meter_sees_what_is_allocated() {
    assert!(meter::peak_of(|| drop(vec![0_u8; 1 << 20])) >= 1 << 20);
    assert!(meter::peak_of(|| {}) < 1 << 10);
}

fn run_corpus(name: &str, percent: u32) {
    let target = TARGETS.iter().find(|target| target.name == name).unwrap();
    let read = |path: PathBuf| (fs::read(&path).unwrap(), path);
    let seeds: Vec<(Vec<u8>, PathBuf)> =
        paths(&format!("corpus/{name}")).into_iter().map(read).collect();
    for (seed, path) in &seeds {
        run(target, seed, &path.display().to_string());
    }
    let mut rng =
        Rng::new(name.bytes().fold(1_u64, |seed, byte| seed.rotate_left(8) ^ u64::from(byte)));
    for number in 0..target.mutations * percent / 100 {
        let (seed, path) = rng.pick(&seeds).clone();
        let other = &rng.pick(&seeds).0;
        let input = mutate::mutate(&mut rng, &seed, other);
        run(target, &input, &format!("mutation {number}, of {}", path.display()));
    }
}

fn run(target: &Target, input: &[u8], origin: &str) {
    let report = Report { target, input, origin };
    let peak = meter::peak_of(|| (target.run)(input));
    let allowed = target.memory_base + target.memory_per_byte * input.len();
    assert!(peak <= allowed, "{peak} bytes were allocated, {allowed} are allowed");
    std::mem::forget(report);
}

/// A guard that prints the input when it is dropped, which happens only on failure. A successful
/// run calls `mem::forget` on the guard.
struct Report<'a> {
    target: &'a Target,
    input: &'a [u8],
    origin: &'a str,
}

impl Drop for Report<'_> {
    fn drop(&mut self) {
        let hex: String = self.input.iter().map(|byte| format!("{byte:02x}")).collect();
        eprintln!("{}: {}: input as xxd -r -p takes it:\n{hex}", self.target.name, self.origin);
    }
}

fn paths(dir: &str) -> Vec<PathBuf> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join(dir);
    let mut paths: Vec<PathBuf> =
        fs::read_dir(&dir).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths
}
