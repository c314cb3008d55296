//! The gate: all checks of a change. Those that fail fastest come first.

use anyhow::{Result, bail};
use std::io::Write;
use std::process::Command;
use std::time::Instant;

/// A step of the gate: its name, and the command that it runs. `{quorate}` stands for the binary.
struct Step {
    name: &'static str,
    command: &'static [&'static str],
    company: Company,
}

/// Which steps may run at the same time. Neighbouring steps with the same company run together.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Company {
    /// The step runs alone, since it uses all cores or measures time.
    None,
    /// Steps that count instructions, on one core each.
    Counters,
    /// Steps that build without running much, and known defects, each of which builds little and
    /// then runs one test.
    Builders,
    /// Foreign clients, tools and test suites. They mostly wait: for processes to start, for
    /// sessions to expire, and for servers to return.
    Clients,
}

/// Runs the simulator with these arguments. The seeds are the same each time, so a change that fails
/// here has to do with it. Seeds that are known to fail are not among them.
macro_rules! sim {
    ($($word:literal),*) => {
        &["sh", "-c", OF_TESTS, "sim", $($word),*]
    };
}

/// Runs a program as the tests have built it. `cargo run` would build it and all below it once more,
/// with the features of that package alone.
const OF_TESTS: &str =
    "cargo test -q --workspace --lib --bins --tests --no-run && exec \"target/debug/$0\" \"$@\"";

const STEPS: &[Step] = &[
    Step { name: "fmt", command: &["cargo", "fmt", "--all", "--check"], company: Company::None },
    Step { name: "tidy", command: &["cargo", "xtask", "tidy"], company: Company::None },
    Step { name: "scripts", command: &[".ci/scripts"], company: Company::None },
    Step {
        name: "clippy",
        command: &[
            "cargo",
            "clippy",
            "--workspace",
            "--all-targets",
            "--quiet",
            "--",
            "-D",
            "warnings",
        ],
        company: Company::None,
    },
    Step {
        name: "build",
        // Both packages are built together. Alone, `counts` would be built with other features of
        // the crates that they share, and so measure other code.
        command: &["cargo", "build", "--release", "--package", "quorate", "--package", "counts"],
        company: Company::None,
    },
    Step {
        name: "tests",
        // Many tests wait for other processes, so that one more than there are cores run at a time.
        // Clippy has compiled the examples, and nothing runs them here.
        command: &[
            "cargo",
            "nextest",
            "run",
            "--workspace",
            "--lib",
            "--bins",
            "--tests",
            "--test-threads",
            "3",
        ],
        company: Company::None,
    },
    Step {
        name: "doctests",
        command: &[
            "cargo",
            "test",
            "--doc",
            "--package",
            "quorate-client",
            "--package",
            "quorate-group",
        ],
        company: Company::None,
    },
    Step {
        name: "standalone",
        command: sim!["standalone", "--seeds", "400", "--quiet"],
        company: Company::None,
    },
    Step { name: "members", command: sim!["members", "--seeds", "1000"], company: Company::None },
    // What all engines share runs in full for the first one, and on fewer seeds for the others.
    Step {
        name: "members-raft",
        command: sim!["members", "--engine", "raft", "--seeds", "200"],
        company: Company::None,
    },
    Step {
        name: "members-paxos",
        command: sim!["members", "--engine", "paxos", "--seeds", "300"],
        company: Company::None,
    },
    // Its service has code of its own, which no other engine runs. The release is three times as quick;
    // the tests run some seeds with debug assertions.
    Step {
        name: "members-totem",
        command: &["{quorate}", "sim", "members", "--engine", "totem", "--seeds", "1000"],
        company: Company::None,
    },
    Step {
        name: "recipes",
        command: sim!["recipes", "--seeds", "400", "--from", "200"],
        company: Company::None,
    },
    Step {
        name: "recipes-raft",
        command: sim!["recipes", "--engine", "raft", "--seeds", "150", "--from", "50"],
        company: Company::None,
    },
    Step {
        name: "recipes-totem",
        command: &["{quorate}", "sim", "recipes", "--engine", "totem", "--seeds", "150"],
        company: Company::None,
    },
    Step { name: "engines", command: sim!["engines", "--seeds", "1000"], company: Company::None },
    Step {
        name: "engines-raft",
        command: sim!["engines", "--engine", "raft", "--seeds", "600"],
        company: Company::None,
    },
    Step {
        name: "engines-paxos",
        command: sim!["engines", "--engine", "paxos", "--seeds", "400"],
        company: Company::None,
    },
    Step { name: "explore", command: sim!["explore"], company: Company::None },
    Step {
        name: "explore-raft",
        command: sim!["explore", "--engine", "raft"],
        company: Company::None,
    },
    Step {
        name: "explore-paxos",
        command: sim!["explore", "--engine", "paxos"],
        company: Company::None,
    },
    Step {
        name: "gossip",
        command: &["sh", "-c", OF_TESTS, "swarm", "--seeds", "300", "--from", "1000"],
        company: Company::None,
    },
    Step { name: "readers", command: &["cargo", "xtask", "readers"], company: Company::Counters },
    Step { name: "counts", command: &["cargo", "xtask", "counts"], company: Company::Counters },
    // Agents that are late accuse nobody, so they need the machine for themselves.
    Step { name: "sites", command: &["interop/sites", "{quorate}"], company: Company::None },
    Step {
        name: "tours",
        command: &["interop/tours/serve", "{quorate} serve {cfg}"],
        company: Company::Clients,
    },
    Step {
        name: "toolkits",
        command: &["interop/toolkits", "{quorate}"],
        company: Company::Clients,
    },
    Step {
        name: "prometheus",
        command: &["interop/prometheus", "{quorate}"],
        company: Company::Clients,
    },
    Step {
        name: "registry",
        command: &[
            "sh",
            "-c",
            "\"${QUORATE_CACHE:-$HOME/.cache/quorate}/consul/bin/python\" interop/registry {quorate}",
        ],
        company: Company::Clients,
    },
    Step {
        name: "bridge",
        command: &["interop/bridges/find-each-other", "{quorate}"],
        company: Company::Clients,
    },
    Step {
        name: "balancers",
        command: &["interop/balancers", "{quorate}"],
        company: Company::Clients,
    },
    Step { name: "package", command: &["packaging/test", "{quorate}"], company: Company::Clients },
    Step {
        name: "pytest",
        command: &[
            "sh",
            "-c",
            "PYTHONPATH=python QUORATE_BIN={quorate} \
             \"${QUORATE_CACHE:-$HOME/.cache/quorate}/kazoo-suite/venv-2.11.0/bin/python\" \
             -m pytest -q -p no:cacheprovider python",
        ],
        company: Company::Clients,
    },
    Step {
        name: "kazoo",
        command: &["interop/kazoo", "{quorate} serve {cfg}"],
        company: Company::Clients,
    },
    Step {
        name: "kazoo-ensemble",
        command: &["interop/kazoo", "--ensemble", "{quorate} serve {cfg}"],
        company: Company::Clients,
    },
    Step {
        name: "kazoo-raft",
        command: &[
            "env",
            "ZOOKEEPER_PORT_OFFSET=22000",
            "interop/kazoo",
            "--ensemble",
            "{quorate} serve --engine raft {cfg}",
        ],
        company: Company::Clients,
    },
    Step {
        name: "kazoo-paxos",
        command: &[
            "env",
            "ZOOKEEPER_PORT_OFFSET=24000",
            "interop/kazoo",
            "--ensemble",
            "{quorate} serve --engine paxos {cfg}",
        ],
        company: Company::Clients,
    },
    Step {
        name: "kazoo-totem",
        command: &[
            "env",
            "ZOOKEEPER_PORT_OFFSET=26000",
            "interop/kazoo",
            "--ensemble",
            "{quorate} serve --engine totem {cfg}",
        ],
        company: Company::Clients,
    },
    Step {
        name: "bench",
        command: &[
            "interop/bench/check",
            "--only",
            "get-50x1,set-50x1,get-16x32,get-rate,wrong",
            "{quorate} serve {cfg}",
        ],
        company: Company::None,
    },
    Step {
        name: "installed",
        command: &["interop/install", "--client", "{quorate}"],
        company: Company::None,
    },
    Step {
        name: "mutants",
        command: &["cargo", "xtask", "mutants", "--share"],
        company: Company::Builders,
    },
    Step {
        name: "kerberos",
        // With the profile of the tests, which has built most of it.
        command: &[
            "sh",
            "-c",
            "cargo build --quiet --profile test --package quorate --features kerberos && \
             interop/kerberos 'target/debug/quorate serve {cfg}'",
        ],
        company: Company::Builders,
    },
    Step {
        name: "docs",
        command: &["cargo", "doc", "--workspace", "--no-deps", "--document-private-items"],
        company: Company::Builders,
    },
];

pub(crate) fn run(flags: &[&str]) -> Result<()> {
    let (mut install, mut only, mut from) = (true, None, None);
    let mut flags = flags.iter();
    while let Some(flag) = flags.next() {
        match *flag {
            "--no-install" => install = false,
            "--only" => only = flags.next().copied(),
            "--from" => from = flags.next().copied(),
            other => bail!("unknown flag {other}; allowed: --no-install, --only STEP, --from STEP"),
        }
    }
    if install && only.is_none() {
        perform("install", &[".ci/install"])?;
    }
    let chosen: Vec<&Step> = STEPS
        .iter()
        .skip_while(|step| from.is_some_and(|from| from != step.name))
        .filter(|step| only.is_none_or(|only| only == step.name))
        .collect();
    if chosen.is_empty() {
        let names: Vec<&str> = STEPS.iter().map(|step| step.name).collect();
        bail!("no such step; steps: {}", names.join(", "));
    }
    let start = Instant::now();
    for together in chosen.chunk_by(|a, b| a.company == b.company && a.company != Company::None) {
        perform_together(together)?;
    }
    println!("ci: everything passed in {} s", start.elapsed().as_secs());
    Ok(())
}

/// Runs steps at the same time, and prints the output of each in one piece. If one fails, the
/// others still end before that is reported.
fn perform_together(steps: &[&Step]) -> Result<()> {
    if let [step] = steps {
        return perform(step.name, step.command);
    }
    let run = |step: &Step| {
        let start = Instant::now();
        let output = command(step.command)?.output()?;
        let seconds = start.elapsed().as_secs();
        let mut out = std::io::stdout().lock();
        writeln!(out, "ci: {}: {}", step.name, step.command.join(" "))?;
        out.write_all(&output.stdout)?;
        out.write_all(&output.stderr)?;
        writeln!(out, "ci: {} took {seconds} s beside others", step.name)?;
        if !output.status.success() {
            bail!("{} failed: {}", step.name, step.command.join(" "));
        }
        Ok(())
    };
    std::thread::scope(|scope| {
        let threads: Vec<_> = steps.iter().map(|step| scope.spawn(|| run(step))).collect();
        let ends = threads.into_iter().map(|thread| thread.join().expect("it does not panic"));
        ends.collect::<Vec<_>>().into_iter().collect()
    })
}

fn perform(name: &str, words: &[&str]) -> Result<()> {
    println!("ci: {name}: {}", words.join(" "));
    let start = Instant::now();
    let status = command(words)?.status()?;
    println!("ci: {name} took {} s", start.elapsed().as_secs());
    if !status.success() {
        bail!("{name} failed: {}", words.join(" "));
    }
    Ok(())
}

fn command(words: &[&str]) -> Result<Command> {
    let quorate = std::path::absolute("target/release/quorate")?;
    let in_place = |arg: &&str| arg.replace("{quorate}", &quorate.to_string_lossy());
    let mut command = Command::new(in_place(&words[0]));
    command
        .args(words[1..].iter().map(in_place))
        .env("QUORATE_BIN", &quorate)
        .env("QUORATE_TEST_REQUIRED", "1")
        .env("RUSTDOCFLAGS", "-D warnings");
    Ok(command)
}
