//! The steps of the gate. Those that fail fastest come first.
//!
//! The compiler takes most of the time, so the workspace is built once, with the profile of the tests.
//! Servers, clients and simulators run from that build, with its assertions and checks of overflow.
//! Commands name the whole workspace: for a single package cargo chooses other features, and builds all
//! below it once more.

use std::ops::Range;

/// A step of the gate.
pub(super) struct Step {
    pub(super) name: &'static str,
    /// What the shell runs. `QUORATE_BIN` names the binary.
    pub(super) line: String,
    pub(super) company: Company,
}

impl Step {
    /// Whether it builds the programs that later steps run.
    pub(super) fn builds(&self) -> bool {
        matches!(self.name, "build" | "release")
    }
}

/// Which steps may run at the same time. Neighbouring steps with the same company run together.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Company {
    /// The step runs alone, since it uses all cores or measures time.
    None,
    /// Steps that count instructions, on one core each.
    Counters,
    /// Steps that build without running much, and known defects, each of which builds little and
    /// then runs one test.
    Builders,
    /// Foreign clients and tools. They wait much: for processes to start, for sessions to expire, and
    /// for servers to return.
    Clients,
    /// Runs of kazoo's tests, which mostly wait. Some allow 200 ms for several writes, and miss that
    /// beside JVMs that start.
    Kazoo,
}

/// How much the gate does.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Extent {
    /// Of most seeds a part, which this number of the commit chooses.
    Sample(u64),
    /// All seeds, and the binary that ships in place of that of the tests.
    Full,
}

impl Extent {
    fn of(self, seeds: Range<u64>) -> Range<u64> {
        let Extent::Sample(commit) = self else { return seeds };
        let border = |part| seeds.start + (seeds.end - seeds.start) * part / PARTS;
        border(commit % PARTS)..border(commit % PARTS + 1)
    }
}

pub(super) fn install() -> Step {
    alone("install", ".ci/install")
}

pub(super) fn all(extent: Extent) -> Vec<Step> {
    let mut steps = vec![
        alone("fmt", "cargo fmt --all --check"),
        alone("tidy", "cargo xtask tidy"),
        alone("scripts", ".ci/scripts"),
        alone("clippy", "cargo clippy --workspace --all-targets --quiet -- -D warnings"),
        // Clippy has compiled the examples, and nothing runs them here.
        alone("build", "cargo test --quiet --workspace --lib --bins --tests --no-run"),
    ];
    if extent == Extent::Full {
        steps.push(alone("release", "cargo build --release --package quorate"));
    }
    steps.extend([
        // Many tests wait for other processes, so that one more than there are cores run at a time.
        alone("tests", "cargo nextest run --workspace --lib --bins --tests --test-threads 3"),
        alone("doctests", "cargo test --quiet --workspace --doc"),
    ]);
    steps.extend(simulations(extent));
    steps.extend([
        step(Company::Counters, "readers", "cargo xtask readers"),
        step(Company::Counters, "counts", "cargo xtask counts"),
        // Agents that are late accuse nobody, so they need the machine for themselves.
        alone("sites", "interop/sites \"$QUORATE_BIN\""),
    ]);
    steps.extend(clients());
    steps.extend(kazoo());
    // Latencies at a fixed rate hold the generator's own time, so only those of the release must agree.
    let at_rate = if extent == Extent::Full { ",get-rate" } else { "" };
    let loads = format!("get-50x1,set-50x1,get-16x32,wrong{at_rate}");
    let docs = "cargo doc --quiet --workspace --no-deps --document-private-items";
    // Asking for one of the binary's tests builds the binary, and only what the feature changes.
    let kerberos = "cargo test --quiet --workspace --features quorate/kerberos --test serve --no-run \
                    && interop/kerberos 'target/debug/quorate serve {cfg}'";
    steps.extend([
        alone("bench", format!("interop/bench/check --only {loads} {}", serve(""))),
        step(Company::Builders, "installed", "interop/install --client \"$QUORATE_BIN\""),
        step(Company::Builders, "mutants", "cargo xtask mutants --share"),
        step(Company::Builders, "kerberos", kerberos),
        step(Company::Builders, "docs", docs),
    ]);
    steps
}

/// The seeds are from the same ranges each time, so a change that fails here has to do with it. Seeds
/// that are known to fail are not among them.
fn simulations(extent: Extent) -> Vec<Step> {
    let seeds =
        |seeds: Range<u64>| format!("--from {} --seeds {}", seeds.start, seeds.end - seeds.start);
    let sim = |name, words: &str| alone(name, format!("\"$QUORATE_BIN\" sim {words}"));
    let whole = |name, words, range| sim(name, &format!("{words} {}", seeds(range)));
    let sampled = |name, words, range| whole(name, words, extent.of(range));
    vec![
        sampled("standalone", "standalone --quiet", 0..400),
        // The service has code of its own for each kind of order, so one engine of each runs in full.
        whole("members", "members", 0..1000),
        whole("members-totem", "members --engine totem", 0..1000),
        sampled("members-raft", "members --engine raft", 0..200),
        sampled("members-paxos", "members --engine paxos", 0..300),
        sampled("recipes", "recipes", 200..600),
        sampled("recipes-raft", "recipes --engine raft", 50..200),
        sampled("recipes-totem", "recipes --engine totem", 0..150),
        sampled("engines", "engines", 0..1000),
        sampled("engines-raft", "engines --engine raft", 0..600),
        sampled("engines-paxos", "engines --engine paxos", 0..400),
        sampled("engines-totem", "engines --engine totem", 0..400),
        sim("explore", "explore"),
        sim("explore-raft", "explore --engine raft"),
        sim("explore-paxos", "explore --engine paxos"),
        alone("gossip", format!("target/debug/swarm {}", seeds(extent.of(1000..1300)))),
    ]
}

fn clients() -> Vec<Step> {
    let client = |name, line: &str| step(Company::Clients, name, line);
    let python =
        |folder| format!("\"${{QUORATE_CACHE:-$HOME/.cache/quorate}}/{folder}/bin/python\"");
    let pytest = format!("{} -m pytest -q -p no:cacheprovider", python("kazoo-suite/venv-2.11.0"));
    vec![
        client("tours", &format!("interop/tours/serve {}", serve(""))),
        client("toolkits", "interop/toolkits \"$QUORATE_BIN\""),
        client("prometheus", "interop/prometheus \"$QUORATE_BIN\""),
        client("registry", &format!("{} interop/registry \"$QUORATE_BIN\"", python("consul"))),
        client("bridge", "interop/bridges/find-each-other \"$QUORATE_BIN\""),
        client("balancers", "interop/balancers \"$QUORATE_BIN\""),
        client("package", "packaging/test \"$QUORATE_BIN\""),
        client("pytest", &format!("PYTHONPATH=python {pytest} python")),
    ]
}

fn kazoo() -> Vec<Step> {
    let ensemble = |name, flags, ports| {
        let line =
            format!("ZOOKEEPER_PORT_OFFSET={ports} interop/kazoo --ensemble {}", serve(flags));
        step(Company::Kazoo, name, line)
    };
    vec![
        step(Company::Kazoo, "kazoo", format!("interop/kazoo {}", serve(""))),
        ensemble("kazoo-ensemble", "", 21000),
        ensemble("kazoo-raft", "--engine raft ", 22000),
        ensemble("kazoo-paxos", "--engine paxos ", 24000),
        ensemble("kazoo-totem", "--engine totem ", 26000),
    ]
}

/// The argument by which a script learns how to start a server.
fn serve(flags: &str) -> String {
    format!("\"$QUORATE_BIN serve {flags}{{cfg}}\"")
}

fn alone(name: &'static str, line: impl Into<String>) -> Step {
    step(Company::None, name, line)
}

fn step(company: Company, name: &'static str, line: impl Into<String>) -> Step {
    Step { name, line: line.into(), company }
}

/// Into how many samples a range of seeds is divided.
const PARTS: u64 = 4;

#[cfg(test)]
mod tests {
    use super::{Extent, PARTS};

    #[test]
    fn the_samples_together_are_all_seeds() {
        let samples = (0..PARTS).flat_map(|commit| Extent::Sample(8 * PARTS + commit).of(50..201));
        assert!(samples.eq(Extent::Full.of(50..201)));
    }
}
