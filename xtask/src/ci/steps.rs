//! The steps of the gate and of the full tier. The steps that fail fastest run first.
//!
//! Compilation takes most of the time, so the gate generates code only once, for `cargo test`.
//! Servers, clients and simulators run from that build, with its assertions and overflow checks. A
//! step that needs another profile or other features belongs to the full tier. The cargo commands
//! always select the whole workspace. For a single package, cargo would select different features
//! and rebuild the dependencies.

use crate::{mutants, project_files, site};
use anyhow::Result;
use std::ops::Range;
use std::path::PathBuf;

/// One check.
pub(super) struct Step {
    pub(super) name: String,
    /// The shell command.
    pub(super) command_line: String,
    pub(super) tier: Tier,
    /// The build that `QUORATE_BIN` names, if the step runs the binary.
    pub(super) binary: Option<BinaryProfile>,
    /// Adjacent steps of the same group run at the same time.
    pub(super) group: Option<StepGroup>,
    /// Whether the step is CPU-bound, and runs in parallel with the other steps of the gate.
    pub(super) in_background: bool,
    /// The target whose standard library the step needs, if it compiles for another platform.
    pub(super) rust_target: Option<&'static str>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Tier {
    /// Runs for every change.
    #[default]
    Gate,
    /// Runs with `--full`, after the gate.
    Full,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum BinaryProfile {
    Test,
    Release,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum StepGroup {
    /// Clients and tools of other projects. They mostly wait: for processes to start, for sessions
    /// to expire, and for servers to restart.
    Clients,
    /// Runs of kazoo's tests, which also spend most of their time waiting. Some of these tests
    /// allow only 200 ms for several writes, and time out if JVMs are starting at the same time.
    Kazoo,
}

impl Step {
    /// Whether the step has this name. A trailing `*` in `name` matches any text.
    pub(super) fn matches(&self, name: &str) -> bool {
        name.strip_suffix('*').map_or(self.name == name, |start| self.name.starts_with(start))
    }

    fn with_binary(self, binary: BinaryProfile) -> Step {
        Step { binary: Some(binary), ..self }
    }

    fn in_background(self) -> Step {
        Step { in_background: true, ..self }
    }

    fn in_group(self, group: StepGroup) -> Step {
        Step { group: Some(group), ..self }
    }

    pub(super) fn for_target(self, target: &'static str) -> Step {
        Step { rust_target: Some(target), ..self }
    }
}

impl BinaryProfile {
    pub(super) fn build_step(self) -> Step {
        match self {
            BinaryProfile::Test => step("build", format!("{TEST_COMMAND} --no-run --quiet")),
            BinaryProfile::Release => {
                step("build-release", "cargo build --release --locked --quiet")
            }
        }
    }

    pub(super) fn path(self) -> PathBuf {
        project_files::target_dir().join(match self {
            BinaryProfile::Test => "debug/quorate",
            BinaryProfile::Release => "release/quorate",
        })
    }
}

pub(super) fn install_step(tier: Tier) -> Step {
    step("install", if tier == Tier::Full { ".ci/install --full" } else { ".ci/install" })
}

/// All steps. `commit` is a number that differs between commits and selects the seeds.
pub(super) fn all_steps(commit: u64) -> Result<Vec<Step>> {
    let full = full_tier_steps(commit)?.into_iter().map(|step| Step { tier: Tier::Full, ..step });
    Ok(gate_steps(commit).into_iter().chain(full).collect())
}

fn gate_steps(commit: u64) -> Vec<Step> {
    // Clippy gets its own target directory. Cargo locks that directory, so if it were shared, the
    // other steps would wait for Clippy.
    let clippy = format!(
        "cargo clippy --workspace --all-targets --quiet --target-dir {} -- -D warnings",
        project_files::target_dir().join("clippy").display()
    );
    let long =
        format!("{LONG_TESTS} --partition slice:{}/{SAMPLE_COUNT}", commit % SAMPLE_COUNT + 1);
    let mut steps = vec![
        step("fmt", "cargo fmt --all --check"),
        step("tidy", "cargo xtask tidy"),
        step("scripts", "xtask/scripts/lint-scripts"),
        step("pages", "xtask/scripts/lint-pages"),
        step("clippy", clippy).in_background(),
        step("tests", TEST_COMMAND).with_binary(BinaryProfile::Test),
        step("peers", "cargo xtask ignored gate").with_binary(BinaryProfile::Test),
        step("long", long).with_binary(BinaryProfile::Test).in_background(),
    ];
    let samples = SIMULATIONS.iter().map(|it| it.to_step("", it.gate_seeds(commit)));
    let explore = [
        step("explore", "\"$QUORATE_BIN\" sim explore"),
        step("explore-raft", "\"$QUORATE_BIN\" sim explore --engine raft"),
        step("explore-paxos", "\"$QUORATE_BIN\" sim explore --engine paxos"),
    ];
    steps.extend(
        samples.chain(explore).map(|step| step.with_binary(BinaryProfile::Test).in_background()),
    );
    steps.push(
        step("lab", "tests/interop/pages/lab/browser \"$QUORATE_BIN\"")
            .with_binary(BinaryProfile::Test),
    );
    let engine = ["zab", "raft", "paxos", "totem"][(commit % 4) as usize];
    let demo = format!(
        "DEMO_ENGINES={engine} tests/interop/pages/console/browser \"$QUORATE_BIN\" failover"
    );
    steps.push(step("demo", demo).with_binary(BinaryProfile::Test));
    steps.extend(
        client_steps()
            .map(|step| step.with_binary(BinaryProfile::Test).in_group(StepGroup::Clients)),
    );
    steps.extend(kazoo_steps(commit, Tier::Gate));
    steps
}

fn full_tier_steps(commit: u64) -> Result<Vec<Step>> {
    let docs = "cargo doc --quiet --workspace --no-deps --document-private-items";
    let mut steps = vec![
        step("docs", format!("RUSTDOCFLAGS='-D warnings' {docs}")),
        step("all-long", LONG_TESTS).with_binary(BinaryProfile::Test),
        step("slow", "cargo xtask ignored slow").with_binary(BinaryProfile::Test),
        step("readers", "cargo xtask readers").with_binary(BinaryProfile::Test),
        step("upgrade", "xtask/scripts/previous-release && cargo xtask ignored upgrade")
            .with_binary(BinaryProfile::Test),
        step("upgrade-agents", UPGRADE_AGENTS).with_binary(BinaryProfile::Test),
        step("zookeeper-3.9", "cargo xtask ignored zookeeper-3.9").with_binary(BinaryProfile::Test),
        step("tls-timing", "tests/interop/zookeeper/tls-timing \"$QUORATE_BIN\"")
            .with_binary(BinaryProfile::Test),
        step("lab-all", "tests/interop/pages/lab/browser \"$QUORATE_BIN\" --all")
            .with_binary(BinaryProfile::Test),
        step("manual-site", "cargo xtask site --manual"),
        step(
            "lab-site",
            format!(
                "cargo xtask site && tests/interop/pages/lab/site \"$QUORATE_BIN\" {}",
                project_files::target_dir().join("site").display()
            ),
        )
        .with_binary(BinaryProfile::Test)
        .for_target(site::TARGET),
        step("manual", "tests/interop/tutorials/run \"$QUORATE_BIN\" --tasks")
            .with_binary(BinaryProfile::Test),
        step("console", "tests/interop/pages/console/browser \"$QUORATE_BIN\"")
            .with_binary(BinaryProfile::Test),
    ];
    steps.extend(SIMULATIONS.iter().map(|it| it.to_step("all-", 0..it.seeds)));
    steps.extend(SIMULATIONS.iter().map(|it| it.to_step("new-", it.new_seeds(commit))));
    let properties = "cargo nextest run --workspace --no-fail-fast -E 'kind(lib)'";
    steps.push(
        step("new-properties", format!("PROPTEST_RNG_SEED={commit} {properties}"))
            .with_binary(BinaryProfile::Test),
    );
    steps.extend(
        release_steps()
            .chain(faulty_client_steps())
            .chain(container_steps())
            .map(|step| step.with_binary(BinaryProfile::Release)),
    );
    steps.extend(deployment_steps());
    steps.extend(kazoo_steps(commit, Tier::Full));
    steps.extend([
        step("counts", "cargo xtask counts"),
        step("installed", "tests/interop/deployment/install"),
        step("features", "xtask/scripts/features"),
        step("api", "xtask/scripts/api"),
        step("plain-clone", format!("xtask/scripts/plain-clone {TEST_COMMAND}")),
        step(
            "benches",
            "cd benches/engines && cargo clippy --quiet --locked --all-targets -- -D warnings",
        ),
        step("dependencies", "xtask/scripts/dependencies"),
        step("workflows", "xtask/scripts/lint-workflows"),
        step("packaged-crates", "tests/interop/deployment/packaged-crates \"$QUORATE_BIN\"")
            .with_binary(BinaryProfile::Test),
        step("portable", "xtask/scripts/portable"),
        step("libfuzzer", "xtask/scripts/fuzz 10"),
        step("soak", "\"$(dirname \"$QUORATE_BIN\")/soak\" --minutes 12")
            .with_binary(BinaryProfile::Test),
    ]);
    steps.extend(cross_steps());
    for name in mutants::mutant_files()?.into_keys() {
        let line = format!("cargo xtask mutants --of {name} --changed-since {LAST_RELEASE}");
        steps.push(step(format!("mutants-{name}"), line));
    }
    Ok(steps)
}

fn cross_steps() -> [Step; 4] {
    [
        ("target-macos", "aarch64-apple-darwin"),
        ("target-windows", "x86_64-pc-windows-gnu"),
        ("target-arm", "aarch64-unknown-linux-gnu"),
        ("target-musl", "x86_64-unknown-linux-musl"),
    ]
    .map(|(name, target)| step(name, format!("xtask/scripts/target {target}")).for_target(target))
}

fn deployment_steps() -> [Step; 8] {
    let packaged = |name, line: &str| step(name, format!("cargo xtask package && {line}"));
    let with_test_binary = |name| {
        step(name, format!("tests/interop/deployment/{name} \"$QUORATE_BIN\""))
            .with_binary(BinaryProfile::Test)
    };
    [
        with_test_binary("helm"),
        step("helm-releases", "tests/interop/deployment/helm-releases"),
        with_test_binary("systemd-unit"),
        step("package", "packaging/test"),
        packaged("image", "packaging/test-image"),
        packaged("wheel", "packaging/test-wheel"),
        packaged(
            "kerberos",
            &format!("tests/interop/kerberos/clients '{PACKAGED_BINARY} serve {{cfg}}'"),
        ),
        packaged("kerberos-sites", &format!("tests/interop/kerberos/sites {PACKAGED_BINARY}")),
    ]
}

fn release_steps() -> impl Iterator<Item = Step> {
    let size = format!(
        "copy=$QUORATE_BIN.stripped && strip -o \"$copy\" \"$QUORATE_BIN\" && wc -c \"$copy\" && \
         [ $(wc -c <\"$copy\") -le {STRIPPED_BYTES_MAX} ]"
    );
    let tests =
        "cargo nextest run --workspace --no-fail-fast -E 'package(e2e) | package(quorate-client)'";
    let loads = "get-50x1,set-50x1,get-16x32,wrong,get-rate";
    [
        step("release-size", size),
        step("release-tests", tests),
        step("release-tours", format!("tests/interop/tours/serve {}", server_command_argument(""))),
        step(
            "release-kazoo",
            format!("tests/interop/kazoo-suite/run --ensemble {}", server_command_argument("")),
        ),
        step("consul", "tests/interop/registry/beside-consul \"$QUORATE_BIN\""),
        step(
            "consul-operations",
            "tests/interop/registry/operations-beside-consul \"$QUORATE_BIN\"",
        ),
        step("consul-move", "tests/interop/registry/move-from-consul \"$QUORATE_BIN\""),
        step("consul-servers", "tests/interop/registry/replace-servers \"$QUORATE_BIN\""),
        step("nomad", "tests/interop/registry/nomad \"$QUORATE_BIN\""),
        step("patroni", "tests/interop/registry/patroni \"$QUORATE_BIN\""),
        step("sites", "tests/interop/registry/sites \"$QUORATE_BIN\""),
        step(
            "bench",
            format!("benches/scripts/check --only {loads} {}", server_command_argument("")),
        ),
    ]
    .into_iter()
}

fn faulty_client_steps() -> impl Iterator<Item = Step> {
    ["standalone", "zab", "raft", "paxos", "totem"].into_iter().map(|engine| {
        let line = format!("tests/interop/faulty-clients/check \"$QUORATE_BIN\" --engine {engine}");
        step(format!("faulty-clients-{engine}"), line)
    })
}

fn container_steps() -> impl Iterator<Item = Step> {
    let beside = "python3 tests/interop/containers/beside_server.py \"$QUORATE_BIN\"";
    let check = "tests/interop/containers/check \"$QUORATE_BIN\"";
    let catch_up = ["zab", "raft", "paxos", "totem"].map(|engine| {
        let line = format!("{check} catch-up --systems ZooKeeper,{engine}");
        step(format!("containers-catch-up-{engine}"), line)
    });
    let others = [
        step("containers-capacity", format!("{check} capacity")),
        step("containers-disk", format!("{check} disk")),
        step("containers-cgroup-v2", "tests/interop/containers/cgroup-v2 \"$QUORATE_BIN\""),
        step("containers-commands", beside),
    ];
    others.into_iter().chain(catch_up)
}

/// A simulator and the seeds that it must pass.
struct SimulatorSeeds {
    name: &'static str,
    command: &'static str,
    /// The number of seeds that the simulator must pass. The range always starts at 0, so that no
    /// seed can be left out.
    seeds: u64,
}

impl SimulatorSeeds {
    /// The part of the seeds that the gate runs for this commit.
    fn gate_seeds(&self, commit: u64) -> Range<u64> {
        let border = |part| self.seeds * part / SAMPLE_COUNT;
        border(commit % SAMPLE_COUNT)..border(commit % SAMPLE_COUNT + 1)
    }

    /// A range of seeds beyond the fixed ones. No other commit is likely to get the same range.
    fn new_seeds(&self, commit: u64) -> Range<u64> {
        let first = (commit + 1) * self.seeds;
        first..first + self.seeds / 4
    }

    fn to_step(&self, prefix: &str, seeds: Range<u64>) -> Step {
        let range = format!("--from {} --seeds {}", seeds.start, seeds.end - seeds.start);
        let line = format!("\"$QUORATE_BIN\" sim {} {range}", self.command);
        step(format!("{prefix}{}", self.name), line).with_binary(BinaryProfile::Test)
    }
}

const UPGRADE_AGENTS: &str = "previous=$(xtask/scripts/previous-release) && \
    tests/interop/registry/agents-upgrade \"$QUORATE_BIN\" \"$previous\"";

const SIMULATIONS: [SimulatorSeeds; 33] = [
    SimulatorSeeds { name: "standalone", command: "standalone --quiet", seeds: 400 },
    SimulatorSeeds { name: "members", command: "members", seeds: 1000 },
    SimulatorSeeds { name: "members-totem", command: "members --engine totem", seeds: 1000 },
    SimulatorSeeds { name: "members-raft", command: "members --engine raft", seeds: 200 },
    SimulatorSeeds { name: "members-paxos", command: "members --engine paxos", seeds: 300 },
    SimulatorSeeds { name: "greedy-standalone", command: "standalone --greedy", seeds: 160 },
    SimulatorSeeds { name: "greedy", command: "members --greedy", seeds: 160 },
    SimulatorSeeds { name: "greedy-totem", command: "members --greedy --engine totem", seeds: 120 },
    SimulatorSeeds { name: "greedy-raft", command: "members --greedy --engine raft", seeds: 80 },
    SimulatorSeeds { name: "greedy-paxos", command: "members --greedy --engine paxos", seeds: 80 },
    SimulatorSeeds { name: "damage", command: "members --damage", seeds: 200 },
    SimulatorSeeds { name: "damage-totem", command: "members --damage --engine totem", seeds: 200 },
    SimulatorSeeds { name: "damage-raft", command: "members --damage --engine raft", seeds: 200 },
    SimulatorSeeds { name: "damage-paxos", command: "members --damage --engine paxos", seeds: 200 },
    SimulatorSeeds { name: "operator", command: "members --operator", seeds: 400 },
    SimulatorSeeds {
        name: "operator-totem",
        command: "members --operator --engine totem",
        seeds: 200,
    },
    SimulatorSeeds {
        name: "operator-raft",
        command: "members --operator --engine raft",
        seeds: 200,
    },
    SimulatorSeeds {
        name: "operator-paxos",
        command: "members --operator --engine paxos",
        seeds: 200,
    },
    SimulatorSeeds { name: "recipes", command: "recipes", seeds: 600 },
    SimulatorSeeds { name: "recipes-raft", command: "recipes --engine raft", seeds: 200 },
    SimulatorSeeds { name: "recipes-paxos", command: "recipes --engine paxos", seeds: 150 },
    SimulatorSeeds { name: "recipes-totem", command: "recipes --engine totem", seeds: 150 },
    SimulatorSeeds { name: "restore", command: "recipes --operator", seeds: 80 },
    SimulatorSeeds { name: "restore-raft", command: "recipes --operator --engine raft", seeds: 80 },
    SimulatorSeeds {
        name: "restore-paxos",
        command: "recipes --operator --engine paxos",
        seeds: 80,
    },
    SimulatorSeeds {
        name: "restore-totem",
        command: "recipes --operator --engine totem",
        seeds: 80,
    },
    SimulatorSeeds { name: "engines", command: "engines", seeds: 1000 },
    SimulatorSeeds { name: "engines-raft", command: "engines --engine raft", seeds: 600 },
    SimulatorSeeds { name: "engines-paxos", command: "engines --engine paxos", seeds: 400 },
    SimulatorSeeds { name: "engines-totem", command: "engines --engine totem", seeds: 400 },
    SimulatorSeeds { name: "gossip", command: "gossip", seeds: 1300 },
    SimulatorSeeds { name: "agents", command: "agents", seeds: 200 },
    SimulatorSeeds { name: "synod", command: "synod", seeds: 6000 },
];

fn client_steps() -> impl Iterator<Item = Step> {
    let python = |venv| format!("\"${{QUORATE_CACHE:-$HOME/.cache/quorate}}/{venv}/bin/python\"");
    let pytest = format!("{} -m pytest -q -p no:cacheprovider", python("kazoo-suite/venv-2.11.0"));
    [
        step("tours", format!("tests/interop/tours/serve {}", server_command_argument(""))),
        step("toolkits", "tests/interop/zookeeper/toolkits \"$QUORATE_BIN\""),
        step("prometheus", "tests/interop/deployment/prometheus \"$QUORATE_BIN\""),
        step(
            "registry",
            format!("{} tests/interop/registry/clients \"$QUORATE_BIN\"", python("consul")),
        ),
        step("bridge", "tests/interop/registry/bridges/find-each-other \"$QUORATE_BIN\""),
        step("balancers", "tests/interop/registry/balancers \"$QUORATE_BIN\""),
        step("tutorials", "tests/interop/tutorials/run \"$QUORATE_BIN\""),
        step("pytest", format!("PYTHONPATH=python {pytest} python/tests")),
    ]
    .into_iter()
}

/// The gate has ZAB and one other engine, and the full tier has the rest.
fn kazoo_steps(commit: u64, tier: Tier) -> impl Iterator<Item = Step> {
    let ensemble = |name, flags, port| {
        // Use two workers. On a machine with two processors the default is one worker, which would
        // hide races between workers.
        let command = server_command_argument(&format!("--workers 2 {flags}"));
        let line = format!("tests/interop/kazoo-suite/run --ensemble {command}");
        step(name, format!("ZOOKEEPER_PORT_OFFSET={port} {line}"))
    };
    let mut steps = vec![
        step("kazoo", format!("tests/interop/kazoo-suite/run {}", server_command_argument(""))),
        ensemble("kazoo-ensemble", "", 21000),
        ensemble("kazoo-raft", "--engine raft ", 22000),
        ensemble("kazoo-paxos", "--engine paxos ", 24000),
        ensemble("kazoo-totem", "--engine totem ", 26000),
    ];
    steps[2..].rotate_left((commit % 3) as usize);
    let rest = steps.split_off(3);
    let steps = if tier == Tier::Gate { steps } else { rest };
    steps.into_iter().map(|step| step.with_binary(BinaryProfile::Test).in_group(StepGroup::Kazoo))
}

/// The argument that gives a script the command for starting a server.
fn server_command_argument(flags: &str) -> String {
    format!("\"$QUORATE_BIN serve {flags}{{cfg}}\"")
}

pub(super) fn step(name: impl Into<String>, line: impl Into<String>) -> Step {
    Step {
        name: name.into(),
        command_line: line.into(),
        tier: Tier::Gate,
        binary: None,
        group: None,
        in_background: false,
        rust_target: None,
    }
}

/// The test command of the README.
const TEST_COMMAND: &str = "cargo test --workspace";

/// All mutants take hours, so the full tier runs those of the crates that have changed since.
const LAST_RELEASE: &str = include_str!("../../last-release").trim_ascii();

const PACKAGED_BINARY: &str = "target/package/tree/usr/bin/quorate";

const LONG_TESTS: &str = "cargo xtask ignored long";

/// The number of samples into which a range of seeds, or the list of long tests, is divided.
const SAMPLE_COUNT: u64 = 8;

/// The size limit of the release binary without its function names, whose length depends on the
/// compiler.
const STRIPPED_BYTES_MAX: u64 = 50_000_000;

#[cfg(test)]
mod tests {
    use super::{SAMPLE_COUNT, SIMULATIONS, TEST_COMMAND};
    use crate::project_files;

    #[test]
    fn the_samples_together_are_all_seeds() {
        for seeds in SIMULATIONS {
            let samples =
                (0..SAMPLE_COUNT).flat_map(|commit| seeds.gate_seeds(8 * SAMPLE_COUNT + commit));
            assert!(samples.eq(0..seeds.seeds), "{}", seeds.name);
        }
    }

    #[test]
    fn new_seeds_overlap_no_others() {
        for seeds in SIMULATIONS {
            let [first, second] = [0, 1].map(|commit| seeds.new_seeds(commit));
            assert!(seeds.seeds <= first.start && first.end <= second.start);
            assert!(!first.is_empty());
        }
    }

    /// The runner prints a step's command line before it runs the step.
    #[test]
    fn the_line_of_a_step_names_its_new_seeds() {
        let steps = super::all_steps(7).unwrap();
        let step = steps.iter().find(|step| step.name == "new-recipes-paxos").unwrap();
        assert!(
            step.command_line.ends_with("--engine paxos --from 1200 --seeds 37"),
            "{}",
            step.command_line
        );
    }

    #[test]
    fn the_gate_runs_the_test_command_of_the_readme() {
        let readme =
            project_files::read_text(&project_files::workspace_root().join("README.md")).unwrap();
        assert!(readme.lines().any(|line| line == TEST_COMMAND));
    }
}
