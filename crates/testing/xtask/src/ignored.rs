//! `cargo xtask ignored GROUP`: runs the tests that `cargo test` skips.
//!
//! A test that needs more than Rust has an attribute such as `#[ignore = "needs ZooKeeper, root"]`,
//! and fails if it is run without these prerequisites. A test that takes too long for the gate has
//! the reason `slow`, or `needs ZooKeeper; slow`. The reason alone determines the groups in which a
//! test runs, and every ignored test is in at least one group.

use crate::tree;
use anyhow::{Context, Result, bail, ensure};
use std::path::Path;

pub(crate) const USAGE: &str = "ignored gate|slow|upgrade|zookeeper-3.9 [NEXTEST ARGUMENT ...]";

pub(crate) fn run(args: &[&str]) -> Result<()> {
    let mut command = tree::command("cargo");
    let is_member: fn(&Ignored) -> bool = match args.first() {
        Some(&"gate") => {
            |test| !test.is_slow && !test.needs(NEWEST_ZOOKEEPER) && !test.needs(PREVIOUS_RELEASE)
        }
        Some(&"upgrade") => |test| test.needs(PREVIOUS_RELEASE),
        Some(&"slow") => |test| test.is_slow && !test.needs(NEWEST_ZOOKEEPER),
        Some(&"zookeeper-3.9") => {
            command.env("E2E_REFERENCE", "3.9");
            |test| test.needs("ZooKeeper") || test.needs(NEWEST_ZOOKEEPER)
        }
        _ => bail!("usage: {USAGE}"),
    };
    let tests = all()?;
    let names: Vec<&str> = tests.iter().filter(|test| is_member(test)).map(|t| &*t.name).collect();
    command.args(["nextest", "run", "--workspace", "--run-ignored", "only", "--no-fail-fast"]);
    // These tests mostly wait for other processes.
    command.args(["--test-threads", "3"]);
    command.args(["-E", &format!("test(/(^|::)({})$/)", names.join("|"))]).args(&args[1..]);
    ensure!(
        command.status()?.success(),
        "tests failed; `.ci/install --full` installs their prerequisites"
    );
    Ok(())
}

/// Reports an ignore reason that would leave its test in no group.
pub(crate) fn check(complaints: &mut Vec<String>) {
    complaints.extend(all().err().map(|error| format!("{error:#}")));
}

#[derive(Debug, PartialEq, Eq)]
struct Ignored {
    name: String,
    needs: Vec<String>,
    is_slow: bool,
}

impl Ignored {
    fn needs(&self, what: &str) -> bool {
        self.needs.iter().any(|need| need == what)
    }
}

fn all() -> Result<Vec<Ignored>> {
    let mut tests = Vec::new();
    for path in tree::files(Path::new("."), ".rs")? {
        tests.extend(parse(&tree::text(&path)?).with_context(|| path.display().to_string())?);
    }
    Ok(tests)
}

fn parse(source: &str) -> Result<Vec<Ignored>> {
    let mut tests = Vec::new();
    let mut lines = source.lines().map(str::trim);
    while let Some(line) = lines.next() {
        let is_conditional = line.starts_with("#[cfg_attr(") && line.contains("ignore");
        ensure!(!is_conditional, "{line}: a test must not be ignored conditionally");
        let Some(rest) = line.strip_prefix("#[ignore") else { continue };
        let reason = rest.split('"').nth(1).with_context(|| format!("{line} has no reason"))?;
        let name = lines.find_map(|line| line.split_once("fn ")?.1.split('(').next());
        let name = name.with_context(|| format!("no test follows {line}"))?.to_owned();
        let mut test = Ignored { name, needs: Vec::new(), is_slow: false };
        for part in reason.split("; ") {
            match part.strip_prefix("needs ") {
                Some(needs) => test.needs.extend(needs.split(", ").map(str::to_owned)),
                None if part == "slow" => test.is_slow = true,
                None => bail!("{line}: a reason is `needs A, B`, `slow` or `needs A; slow`"),
            }
        }
        if let Some(unknown) = test.needs.iter().find(|need| !NEEDS.contains(&need.as_str())) {
            bail!("{line}: {unknown} is not one of: {}", NEEDS.join(", "));
        }
        tests.push(test);
    }
    Ok(tests)
}

/// Only `.ci/install --full` installs it.
const NEWEST_ZOOKEEPER: &str = "ZooKeeper 3.9";

/// `.ci/previous-release` builds it.
const PREVIOUS_RELEASE: &str = "the previous release";

/// The prerequisites that a machine has after `.ci/install --full`.
const NEEDS: [&str; 12] = [
    PREVIOUS_RELEASE,
    "ZooKeeper",
    NEWEST_ZOOKEEPER,
    "Curator",
    "kazoo",
    "the C client",
    "databases",
    "MySQL",
    "openssl",
    "root",
    "IPv6 on loopback",
    "multicast on loopback",
];

#[cfg(test)]
mod tests {
    use super::{Ignored, parse};

    #[test]
    fn the_reason_says_what_a_test_needs() {
        let source =
            "#[test]\nfn a() {}\n  #[ignore = \"needs root, kazoo; slow\"]\nasync fn b() {}";
        let needs = vec!["root".to_owned(), "kazoo".to_owned()];
        assert_eq!(parse(source).unwrap(), [Ignored { name: "b".into(), needs, is_slow: true }]);
    }

    #[test]
    fn a_test_cannot_be_switched_off() {
        for attribute in
            ["ignore", "ignore = \"flaky\"", "ignore = \"needs luck\"", "cfg_attr(unix, ignore)"]
        {
            assert!(parse(&format!("#[{attribute}]\nfn a() {{}}")).is_err(), "{attribute}");
        }
    }
}
