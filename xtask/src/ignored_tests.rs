//! `cargo xtask ignored GROUP`: runs the tests that `cargo test` skips.
//!
//! A test that needs more than Rust has an attribute such as `#[ignore = "needs ZooKeeper, root"]`,
//! and fails if it is run without these prerequisites. A test that takes too long for `cargo test`
//! has the ignore reason `long`. Such a test must be pure computation, because the gate runs it at
//! the lowest priority. A test that takes too long even for the gate has the reason `slow`, or
//! `needs ZooKeeper; slow`. The ignore reason alone determines the groups in which a test runs, and
//! every ignored test is in at least one group.

use crate::project_files;
use anyhow::{Context, Result, bail, ensure};
use std::path::Path;

pub(crate) const USAGE: &str =
    "ignored gate|long|slow|upgrade|zookeeper-3.9 [NEXTEST ARGUMENT ...]";

pub(crate) fn run(args: &[&str]) -> Result<()> {
    let mut command = project_files::command("cargo");
    let is_member: fn(&IgnoredTest) -> bool = match args.first() {
        Some(&"gate") => |test| {
            test.cost == TestDuration::Usual
                && !test.needs(NEWEST_ZOOKEEPER)
                && !test.needs(PREVIOUS_RELEASE)
        },
        Some(&"long") => |test| test.cost == TestDuration::Long,
        Some(&"upgrade") => |test| test.needs(PREVIOUS_RELEASE),
        Some(&"slow") => |test| test.cost == TestDuration::Slow && !test.needs(NEWEST_ZOOKEEPER),
        Some(&"zookeeper-3.9") => {
            command.env("E2E_REFERENCE", "3.9");
            |test| test.needs("ZooKeeper") || test.needs(NEWEST_ZOOKEEPER)
        }
        _ => bail!("usage: {USAGE}"),
    };
    let tests = all_ignored_tests()?;
    let names: Vec<&str> = tests.iter().filter(|test| is_member(test)).map(|t| &*t.name).collect();
    command.args(["nextest", "run", "--workspace", "--run-ignored", "only", "--no-fail-fast"]);
    // Except for the long ones, these tests mostly wait for other processes.
    command.args(["--test-threads", "3"]);
    command.args(["-E", &format!("test(/(^|::)({})$/)", names.join("|"))]).args(&args[1..]);
    ensure!(
        command.status()?.success(),
        "tests failed; `.ci/install --full` installs their prerequisites"
    );
    Ok(())
}

/// Reports an ignore reason that would leave its test in no group.
pub(crate) fn check_ignore_reasons(complaints: &mut Vec<String>) {
    complaints.extend(all_ignored_tests().err().map(|error| format!("{error:#}")));
}

#[derive(Debug, PartialEq, Eq)]
struct IgnoredTest {
    name: String,
    needs: Vec<String>,
    cost: TestDuration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TestDuration {
    Usual,
    Long,
    Slow,
}

impl IgnoredTest {
    fn needs(&self, what: &str) -> bool {
        self.needs.iter().any(|need| need == what)
    }
}

fn all_ignored_tests() -> Result<Vec<IgnoredTest>> {
    let mut tests = Vec::new();
    for path in project_files::files_with_suffix(Path::new("."), ".rs")? {
        tests.extend(
            parse_ignored_tests(&project_files::read_text(&path)?)
                .with_context(|| path.display().to_string())?,
        );
    }
    Ok(tests)
}

fn parse_ignored_tests(source: &str) -> Result<Vec<IgnoredTest>> {
    let mut tests = Vec::new();
    let mut lines = source.lines().map(str::trim);
    while let Some(line) = lines.next() {
        let is_conditional = line.starts_with("#[cfg_attr(") && line.contains("ignore");
        ensure!(!is_conditional, "{line}: a test must not be ignored conditionally");
        let Some(rest) = line.strip_prefix("#[ignore") else { continue };
        let reason = rest.split('"').nth(1).with_context(|| format!("{line} has no reason"))?;
        let name = lines.find(|line| !line.starts_with("#[")).and_then(name_pattern);
        let name = name.with_context(|| format!("no test follows {line}"))?;
        let mut test = IgnoredTest { name, needs: Vec::new(), cost: TestDuration::Usual };
        for part in reason.split("; ") {
            match part.strip_prefix("needs ") {
                Some(needs) => test.needs.extend(needs.split(", ").map(str::to_owned)),
                None if part == "slow" => test.cost = TestDuration::Slow,
                None if reason == "long" => test.cost = TestDuration::Long,
                None => {
                    bail!("{line}: a reason is `needs A, B`, `long`, `slow` or `needs A; slow`")
                }
            }
        }
        if let Some(unknown) =
            test.needs.iter().find(|need| !KNOWN_PREREQUISITES.contains(&need.as_str()))
        {
            bail!("{line}: {unknown} is not one of: {}", KNOWN_PREREQUISITES.join(", "));
        }
        tests.push(test);
    }
    Ok(tests)
}

/// The end of the names of the tests that a line declares. A bare name is the argument of a macro,
/// which makes a module with that name.
fn name_pattern(line: &str) -> Option<String> {
    if !line.is_empty() && line.chars().all(|c| c.is_ascii_alphanumeric() || c == '_') {
        return Some(format!(r"{line}::\w+"));
    }
    Some(line.split_once("fn ")?.1.split_once('(')?.0.to_owned())
}

/// Only `.ci/install --full` installs it.
const NEWEST_ZOOKEEPER: &str = "ZooKeeper 3.9";

/// `xtask/scripts/previous-release` builds it.
const PREVIOUS_RELEASE: &str = "the previous release";

/// The prerequisites that a machine has after `.ci/install --full`.
const KNOWN_PREREQUISITES: [&str; 12] = [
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
    use super::{IgnoredTest, TestDuration, parse_ignored_tests};

    #[test]
    fn the_reason_says_what_a_test_needs() {
        let source =
            "#[test]\nfn a() {}\n  #[ignore = \"needs root, kazoo; slow\"]\nasync fn b() {}";
        let needs = vec!["root".to_owned(), "kazoo".to_owned()];
        assert_eq!(
            parse_ignored_tests(source).unwrap(),
            [IgnoredTest { name: "b".into(), needs, cost: TestDuration::Slow }]
        );
    }

    #[test]
    fn a_reason_never_applies_to_a_later_function() {
        let parse =
            |line| parse_ignored_tests(&format!("#[ignore = \"slow\"]\n{line}\n);\nfn b() {{}}"));
        assert_eq!(parse("a").unwrap()[0].name, r"a::\w+");
        assert!(parse("a, c").is_err());
    }

    #[test]
    fn a_long_test_has_no_prerequisites() {
        assert_eq!(
            parse_ignored_tests("#[ignore = \"long\"]\nfn a() {}").unwrap()[0].cost,
            TestDuration::Long
        );
        assert!(parse_ignored_tests("#[ignore = \"needs root; long\"]\nfn a() {}").is_err());
    }

    #[test]
    fn a_test_cannot_be_switched_off() {
        for attribute in
            ["ignore", "ignore = \"flaky\"", "ignore = \"needs luck\"", "cfg_attr(unix, ignore)"]
        {
            assert!(
                parse_ignored_tests(&format!("#[{attribute}]\nfn a() {{}}")).is_err(),
                "{attribute}"
            );
        }
    }
}
