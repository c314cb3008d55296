//! Compares our server with ZooKeeper on a fixed set of random programs, and on every program that
//! was kept as a regression test.

use e2e::campaign::{DifferentialCampaign, PROFILES, ServerProfile};
use e2e::compare::ServerPair;
use e2e::generate::{self, CommonRequestSet};
use e2e::program::Program;
use e2e::servers::{Server, ServerKind, reference_kind, repository_root};
use std::{env, fs};

/// The seed of the first program.
const SEED: u64 = 1;
/// The number of requests. Running them all takes about a minute.
const REQUESTS: usize = 20_000;

fn campaign() -> DifferentialCampaign {
    let subject = match env::var("DIFFERENTIAL_SUBJECT") {
        Ok(name) => ServerKind::parse(&name).expect("DIFFERENTIAL_SUBJECT"),
        Err(_) => ServerKind::QUORATE,
    };
    DifferentialCampaign {
        kinds: (reference_kind(), subject),
        seed: SEED,
        requests: REQUESTS,
        shrink: true,
    }
}

#[test]
#[ignore = "needs ZooKeeper"]
fn random_programs_match_the_reference() {
    let campaign = campaign();
    let report = campaign.run(|_| ()).expect("both servers start");
    if let Some(program) = &report.failure {
        panic!("{program}");
    }
    let missing = report.coverage.uncovered_cases(campaign.dialect());
    assert!(missing.is_empty(), "the programs did not reach {missing:?}");
}

/// Programs whose first line is `# since 3.9` run only with `E2E_REFERENCE=3.9`, as in the full
/// tier.
#[test]
#[ignore = "needs ZooKeeper"]
fn kept_programs_agree() {
    let campaign = campaign();
    let directory = repository_root().join("tests/e2e/programs");
    let mut paths: Vec<_> =
        fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    assert!(!paths.is_empty());
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "txt"));
    for profile in PROFILES {
        let mut pair = ServerPair::start(&campaign.kinds, &profile.config()).unwrap();
        for path in &paths {
            let text = fs::read_to_string(path).unwrap();
            if text.starts_with("# since 3.9") && campaign.kinds.0 == ServerKind::Reference38 {
                continue;
            }
            let divergence = pair.run(&Program::parse(&text).unwrap()).0;
            let Some(divergence) = divergence else { continue };
            panic!("{} under {}: {divergence}", path.display(), profile.name);
        }
    }
}

/// The comparison must detect a difference between two servers of the same kind, one of which has
/// quota enforcement and TTL nodes disabled.
#[test]
#[ignore = "needs ZooKeeper"]
fn a_differently_configured_server_is_detected() {
    let kind = reference_kind();
    let start = |profile: &ServerProfile| Server::start(kind.clone(), profile.config()).unwrap();
    let mut pair = ServerPair { reference: start(&PROFILES[0]), subject: start(&PROFILES[1]) };
    let found =
        (0..5).find_map(|seed| pair.run(&generate::program(seed, CommonRequestSet::Since38)).0);
    let found = found.expect("creates with a time to live fail on one server alone").to_string();
    assert!(found.contains("err=-6"), "{found}");
}
