//! Mutants: known bugs that are put into a copy of the tree, one at a time. Each must make a test
//! fail.
//!
//! A `mutants.txt` beside a crate's sources lists them in blocks. `name:` and `file:` come first.
//! `old:` is a text that the file must have exactly once, and `new:` replaces it; `\n` stands for a
//! new line in both. `caught by:` says which tests nextest has to run. If there are several such
//! lines, each must fail.
//!
//! The copy is built in a target folder of its own. Cargo does not tell the two trees apart by
//! their paths, and could otherwise take a mutant for the real code. The folder begins with the
//! build of all foreign crates, so that only our own ones are built, and later only what a mutant
//! changes.

use crate::{seeded, tree};
use anyhow::{Context, Result, bail};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;

#[derive(Debug, Default, PartialEq, Eq)]
struct Mutant {
    name: String,
    file: String,
    old: String,
    new: String,
    caught_by: Vec<String>,
}

/// Runs all mutants, or those that are named, or with `--share` those of one change.
///
/// The share of a change has every thirty-second mutant that a package's own tests catch, or that
/// breaks the protocol between members, and every sixty-fourth of the others that a simulator catches;
/// the commit decides which. Each is tried with its first command only, except for one,
/// which the commit chooses as well. Tests that are too long to run
/// by default are left out.
pub(crate) fn run(words: &[&str]) -> Result<()> {
    let copy = copy_tree()?;
    seeded::begin(&tree::target(), &copy.with_file_name("build"))?;
    let mut mutants = all()?;
    if words == ["--share"] {
        mutants = share(mutants, commit()?);
    } else {
        mutants.retain(|mutant| words.is_empty() || words.contains(&mutant.name.as_str()));
    }
    let mut survivors = Vec::new();
    for mutant in &mutants {
        let start = Instant::now();
        let caught = is_caught(&copy, mutant).with_context(|| mutant.name.clone())?;
        let verdict = if caught { "caught" } else { "SURVIVED" };
        println!("mutant {}: {verdict} in {} s", mutant.name, start.elapsed().as_secs());
        if !caught {
            survivors.push(mutant.name.as_str());
        }
    }
    println!("{} passed, {} failed", mutants.len() - survivors.len(), survivors.len());
    if mutants.is_empty() {
        bail!("no such mutant");
    }
    if !survivors.is_empty() {
        bail!("not caught: {}", survivors.join(", "));
    }
    Ok(())
}

/// All mutants of the project.
fn all() -> Result<Vec<Mutant>> {
    let mut mutants = Vec::new();
    for list in tree::files(Path::new("crates"), "mutants.txt")? {
        mutants.extend(parse(&tree::text(&list)?).with_context(|| list.display().to_string())?);
    }
    Ok(mutants)
}

/// Complains about each mutant that has no place in the code any more. A change of the code can
/// take it away, and the mutants themselves run at the end of the gate.
pub(crate) fn check(complaints: &mut Vec<String>) -> Result<()> {
    for mutant in all()? {
        if let Err(error) = place(&tree::text(Path::new(&mutant.file))?, &mutant) {
            complaints.push(format!("mutant {}: {error}", mutant.name));
        }
    }
    Ok(())
}

/// The text with the mutant in it.
fn place(text: &str, mutant: &Mutant) -> Result<String> {
    if text.matches(&mutant.old).count() != 1 {
        bail!("the old text must stand exactly once in {}", mutant.file);
    }
    Ok(text.replacen(&mutant.old, &mutant.new, 1))
}

/// The mutants for one change.
fn share(mutants: Vec<Mutant>, commit: u64) -> Vec<Mutant> {
    let is_protocol = |mutant: &Mutant| {
        let by_ensembles = mutant.caught_by.iter().any(|command| command.contains("ensembles"));
        mutant.file.starts_with("crates/engines/zab/") || by_ensembles
    };
    let (simulated, quick): (Vec<_>, Vec<_>) = mutants.into_iter().partition(is_simulated);
    let (protocol, others): (Vec<_>, Vec<_>) = simulated.into_iter().partition(is_protocol);
    let turn = |mutants: Vec<Mutant>, shares: u64| {
        let first = usize::try_from(commit % shares).expect("few");
        mutants.into_iter().skip(first).step_by(shares as usize)
    };
    let simulated = turn(protocol, PROTOCOL_SHARES).chain(turn(others, SHARES));
    let mut share: Vec<Mutant> = turn(quick, QUICK_SHARES).chain(simulated).collect();
    share.iter_mut().for_each(|mutant| mutant.caught_by.retain(|command| !is_long(command)));
    share.retain(|mutant| !mutant.caught_by.is_empty());
    let mut several: Vec<&mut Mutant> =
        share.iter_mut().filter(|mutant| mutant.caught_by.len() > 1).collect();
    if let Some(chosen) = commit.checked_rem(several.len() as u64) {
        several.remove(usize::try_from(chosen).expect("few"));
        several.iter_mut().for_each(|mutant| mutant.caught_by.truncate(1));
    }
    share
}

/// Whether the first command runs a simulator.
fn is_simulated(mutant: &Mutant) -> bool {
    let Some(command) = mutant.caught_by.first() else { return false };
    SIMULATORS.iter().any(|package| command.contains(&format!("-p {package}")))
}

/// The packages whose tests run many seeds.
const SIMULATORS: [&str; 3] = ["engine-sim", "sim", "swarm"];

/// Whether the command runs tests that are ignored by default because they take long.
fn is_long(command: &str) -> bool {
    command.contains("--run-ignored")
}

/// After so many changes every mutant has run that the tests of one crate catch.
const QUICK_SHARES: u64 = 32;
/// After so many changes every mutant of the protocol between members has run.
const PROTOCOL_SHARES: u64 = 32;
/// After so many changes every other mutant has run.
const SHARES: u64 = 64;

/// The first digits of the commit's hash, as a number.
pub(crate) fn commit() -> Result<u64> {
    let output = Command::new("git").args(["rev-parse", "--short=8", "HEAD"]).output()?;
    let digits = String::from_utf8(output.stdout)?;
    u64::from_str_radix(digits.trim(), 16).with_context(|| format!("no commit: {digits:?}"))
}

/// Whether each command fails because of the mutant. It must build, and the tests must pass without
/// it.
fn is_caught(copy: &Path, mutant: &Mutant) -> Result<bool> {
    let path = copy.join(&mutant.file);
    let text = tree::text(&path)?;
    std::fs::write(&path, place(&text, mutant)?)?;
    let survived = mutant.caught_by.iter().map(|command| survives(copy, command));
    let survived: Result<Vec<bool>> = survived.collect();
    std::fs::write(&path, text)?;
    Ok(!survived?.contains(&true))
}

/// The command that runs these tests. Only the simulators run long enough to be worth optimizing:
/// other packages build ten times as fast without.
fn command(words: &str) -> String {
    let package = words.strip_prefix("-p ").and_then(|words| words.split(' ').next());
    let config = package
        .filter(|package| !SIMULATORS.contains(package))
        .map(|package| format!("--config profile.test.package.{package}.opt-level=0 "));
    format!("cargo nextest run --max-fail 1:immediate {}{words}", config.unwrap_or_default())
}

/// Whether the tests pass. It is an error if the mutant does not build, or if no test runs.
fn survives(copy: &Path, command: &str) -> Result<bool> {
    // The time of the build must not count, or a slow one would pass for a mutant that loops.
    let build = command.replacen("--max-fail 1:immediate", "--no-run", 1);
    let status = tree::command("sh")
        .args(["-c", &format!("{build} && timeout {SECONDS_MAX} {command}")])
        .current_dir(copy)
        .env("CARGO_TARGET_DIR", copy.with_file_name("build"))
        .env("CARGO_INCREMENTAL", "1")
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status()?;
    match status.code() {
        Some(0) => Ok(true),
        Some(TESTS_FAILED | TIMED_OUT) => Ok(false),
        Some(BUILD_FAILED) => bail!("the mutant does not build"),
        _ => bail!("{command}: {status}"),
    }
}

/// The exit codes of nextest.
const TESTS_FAILED: i32 = 100;
const BUILD_FAILED: i32 = 101;
/// The exit code of `timeout`.
const TIMED_OUT: i32 = 124;
/// How long a mutant may run, in seconds. It may loop for ever, and then counts as caught.
const SECONDS_MAX: u32 = 300;

/// Copies all tracked and new files to a folder below `target`. Their times are kept, so that only
/// changed files are built again.
fn copy_tree() -> Result<PathBuf> {
    let copy = std::path::absolute(tree::target().join("mutants/tree"))?;
    std::fs::create_dir_all(&copy)?;
    let script = format!(
        "git ls-files -z --cached --others --exclude-standard | \
         xargs -0 sh -c 'for f; do [ -e \"$f\" ] && printf \"%s\\0\" \"$f\"; done' _ | \
         tar --null -T - -cf - | tar -xpf - -C '{}'",
        copy.display()
    );
    let status = Command::new("sh").args(["-c", &script]).status()?;
    if !status.success() {
        bail!("copying the tree failed");
    }
    Ok(copy)
}

/// Reads the blocks, which are separated by empty lines. The text of a field is behind its name, or
/// on the lines after it, up to the next field.
fn parse(text: &str) -> Result<Vec<Mutant>> {
    let mut mutants = Vec::new();
    for block in text.split("\n\n").filter(|b| b.lines().any(|l| l.starts_with("name:"))) {
        let mut fields: Vec<(&str, String)> = Vec::new();
        for line in block.lines().filter(|line| !line.starts_with('#')) {
            match FIELDS.iter().find_map(|f| line.strip_prefix(f).map(|rest| (*f, rest))) {
                Some((field, rest)) => {
                    fields.push((field, rest.strip_prefix(' ').unwrap_or(rest).to_owned()));
                }
                None => {
                    let (_, text) = fields.last_mut().context("text before the first field")?;
                    if !text.is_empty() {
                        text.push('\n');
                    }
                    text.push_str(line);
                }
            }
        }
        let all = |name: &'static str| {
            fields.iter().filter(move |(field, _)| *field == name).map(|(_, text)| text)
        };
        let take = |name| all(name).next().cloned().with_context(|| format!("{name} is missing"));
        take("caught by:")?;
        mutants.push(Mutant {
            name: take("name:")?,
            file: take("file:")?,
            old: take("old:")?.replace("\\n", "\n"),
            new: take("new:")?.replace("\\n", "\n"),
            caught_by: all("caught by:").map(|words| command(words)).collect(),
        });
    }
    Ok(mutants)
}

const FIELDS: [&str; 5] = ["name:", "file:", "old:", "new:", "caught by:"];

#[cfg(test)]
mod tests {
    use super::{Mutant, PROTOCOL_SHARES, QUICK_SHARES, SHARES, command, parse, place, share};

    #[test]
    fn blocks_are_read() {
        let text = "# about\n\nname: skipped-sync\nfile: a.rs\nold:     self.sync();\nnew:\n    x();\n    \
            y();\ncaught by: -p sim\ncaught by: -p storage\n";
        let mutant = Mutant {
            name: "skipped-sync".into(),
            file: "a.rs".into(),
            old: "    self.sync();".into(),
            new: "    x();\n    y();".into(),
            caught_by: ["-p sim", "--config profile.test.package.storage.opt-level=0 -p storage"]
                .map(|words| format!("cargo nextest run --max-fail 1:immediate {words}"))
                .into(),
        };
        assert_eq!(parse(text).unwrap(), [mutant]);
        assert!(parse("name: x\nfile: y\n").is_err());
    }

    #[test]
    fn a_mutant_has_exactly_one_place() {
        let mutant = Mutant { old: "a < b".into(), new: "a > b".into(), ..Mutant::default() };
        assert_eq!(place("if a < b {", &mutant).unwrap(), "if a > b {");
        assert!(place("if a <= b {", &mutant).is_err());
        assert!(place("if a < b || a < b {", &mutant).is_err());
    }

    #[test]
    fn every_mutant_has_its_turn() {
        let mutant = |name: &str, file: &str, words: &str| Mutant {
            name: name.into(),
            file: file.into(),
            caught_by: vec![command(words)],
            ..Mutant::default()
        };
        let all = || {
            let others = ["a", "b", "c", "d", "e", "f"];
            let others = others.map(|name| mutant(name, "crates/service/tree/x.rs", "-p sim x"));
            let protocol =
                ["0", "1"].map(|name| mutant(name, "crates/engines/zab/x.rs", "-p engine-sim x"));
            let quick = ["q", "r"].map(|name| mutant(name, "crates/engines/zab/x.rs", "-p zab"));
            protocol.into_iter().chain(others).chain(quick).collect()
        };
        let names = |commit| -> String {
            share(all(), commit).into_iter().map(|mutant| mutant.name).collect()
        };
        let all_turns: String = (0..PROTOCOL_SHARES * SHARES).map(names).collect();
        assert!("01abcdefqr".chars().all(|name| all_turns.contains(name)), "{all_turns}");
        assert!((0..SHARES).all(|commit| names(commit).len() < 10), "nobody runs all");
        let several = |commit| -> Vec<usize> {
            let quick = (0..=QUICK_SHARES).map(|number| Mutant {
                caught_by: vec![command("-p zab"), command("-p sim x")],
                ..mutant(&number.to_string(), "crates/engines/zab/x.rs", "-p zab")
            });
            let share = share(quick.collect(), commit);
            share.into_iter().map(|mutant| mutant.caught_by.len()).collect()
        };
        assert_eq!([several(1), several(QUICK_SHARES)], [vec![2], vec![2, 1]]);
        let words = ["-p zab", "-p sim x", "-p sim y --run-ignored only"];
        let long = Mutant { caught_by: words.map(command).into(), ..mutant("l", "x.rs", "-p zab") };
        assert_eq!(
            share(vec![long], 0)[0].caught_by,
            words[..2].iter().map(|w| command(w)).collect::<Vec<_>>()
        );
    }
}
