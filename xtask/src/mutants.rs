//! Mutants: known bugs that are injected into a copy of the source tree, one at a time. Each must
//! make a test fail.
//!
//! A `mutants.txt` next to a crate's sources lists the mutants, one block for each. A block starts
//! with the fields `name:` and `file:`. The field `old:` holds a text that must occur exactly once
//! in the file, and `new:` holds its replacement; in both, `\n` means a newline. The field
//! `caught by:` selects the tests that nextest runs. If a block has several `caught by:` lines,
//! each of the selections must fail.
//!
//! The copy is built in its own target directory. Cargo does not distinguish the two trees by their
//! paths, and could otherwise use a mutant's build for the real code.

use crate::project_files::{self, git};
use anyhow::{Context, Result, bail, ensure};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Instant;

#[derive(Debug, Default, PartialEq, Eq)]
struct Mutant {
    name: String,
    file: String,
    old: String,
    new: String,
    caught_by: Vec<String>,
    /// The `mutants.txt` that has it, relative to the root of the workspace.
    list: PathBuf,
}

#[derive(Debug, PartialEq, Eq)]
enum TestResult {
    Passed,
    Failed,
    TimedOut,
}

pub(crate) const USAGE: &str = "mutants [NAME ... | --of CRATE] [--changed-since COMMIT]";

/// Runs all mutants, the named mutants, or with `--of CRATE` the mutants that a crate lists.
pub(crate) fn run(words: &[&str]) -> Result<()> {
    let mut mutants = select_mutants(words)?;
    mutants.sort_by(|a, b| build_order(a).cmp(&build_order(b)));
    let (copy, _lock) = copy_tree()?;
    let mut survivors = Vec::new();
    for mutant in &mutants {
        let start = Instant::now();
        // A mutant that no longer builds fails the run, but only after the others have run.
        let caught = is_caught(&copy, mutant).inspect_err(|error| eprintln!("{error:#}"));
        let verdict = match caught {
            Ok(true) => "caught",
            Ok(false) => "SURVIVED",
            Err(_) => "BROKEN",
        };
        println!("mutant {}: {verdict} in {} s", mutant.name, start.elapsed().as_secs());
        if !matches!(caught, Ok(true)) {
            survivors.push(mutant.name.as_str());
        }
    }
    println!("{} passed, {} failed", mutants.len() - survivors.len(), survivors.len());
    if !survivors.is_empty() {
        bail!("not caught: {}", survivors.join(", "));
    }
    Ok(())
}

/// Cargo rebuilds every crate that was mutated since it last built these tests. So the mutants of one
/// file follow each other.
fn build_order(mutant: &Mutant) -> (Option<&str>, &str) {
    (tested_package(&mutant.caught_by[0]), &mutant.file)
}

fn tested_package(tests: &str) -> Option<&str> {
    tests.strip_prefix("-p ")?.split(' ').next()
}

fn select_mutants(words: &[&str]) -> Result<Vec<Mutant>> {
    if let [selection @ .., "--changed-since", commit] = words {
        let changed = changed_files(commit)?;
        let mut mutants = select_mutants(selection)?;
        mutants.retain(|mutant| is_affected(mutant, &changed));
        return Ok(mutants);
    }
    if let ["--of", name] = words {
        let list =
            mutant_files()?.remove(*name).with_context(|| format!("{name} has no mutants.txt"))?;
        return read_mutants(&list);
    }
    let mut mutants = all_mutants()?;
    if let Some(unknown) = words.iter().find(|word| mutants.iter().all(|m| m.name != **word)) {
        bail!("no such mutant: {unknown}");
    }
    mutants.retain(|mutant| words.is_empty() || words.contains(&mutant.name.as_str()));
    Ok(mutants)
}

/// The files that differ from this commit, including uncommitted changes.
fn changed_files(commit: &str) -> Result<Vec<PathBuf>> {
    let names = git(&["diff", "--name-only", "--no-renames", "-z", commit, "--"])?;
    Ok(names.split_terminator('\0').map(PathBuf::from).collect())
}

/// Whether the mutated crate has changed, or the crate that lists the mutant and has its tests.
fn is_affected(mutant: &Mutant, changed: &[PathBuf]) -> bool {
    let mutated = crate_directory(Path::new(&mutant.file));
    let listing = crate_directory(&mutant.list);
    changed.iter().any(|file| file.starts_with(mutated) || file.starts_with(listing))
}

/// The directory of the crate that contains the file. Both are relative to the workspace's root.
fn crate_directory(file: &Path) -> &Path {
    let root = project_files::workspace_root();
    let has_manifest = |directory: &&Path| root.join(directory).join("Cargo.toml").exists();
    file.ancestors().find(has_manifest).expect("the root has a manifest")
}

/// Each `mutants.txt`, by the name of its crate.
pub(crate) fn mutant_files() -> Result<BTreeMap<String, PathBuf>> {
    let lists = project_files::files_with_suffix(&project_files::workspace_root(), "mutants.txt")?;
    let name = |list: &Path| Some(list.parent()?.file_name()?.to_str()?.to_owned());
    lists.into_iter().map(|list| Ok((name(&list).context("a crate's name")?, list))).collect()
}

fn read_mutants(list: &Path) -> Result<Vec<Mutant>> {
    let text = project_files::read_text(list)?;
    let list = list.strip_prefix(project_files::workspace_root())?;
    parse_mutants(&text, list).with_context(|| list.display().to_string())
}

/// All mutants of the project.
fn all_mutants() -> Result<Vec<Mutant>> {
    let mut mutants = Vec::new();
    for list in mutant_files()?.values() {
        mutants.extend(read_mutants(list)?);
    }
    Ok(mutants)
}

/// Reports each mutant that no longer applies to the code. This separate check is needed because
/// any code change can invalidate a mutant, and the mutants themselves run only in the full tier.
pub(crate) fn check_mutants_apply(complaints: &mut Vec<String>) -> Result<()> {
    for mutant in all_mutants()? {
        if let Err(error) =
            apply_mutant(&project_files::read_text(Path::new(&mutant.file))?, &mutant)
        {
            complaints.push(format!("mutant {}: {error}", mutant.name));
        }
    }
    Ok(())
}

/// The source text with the mutant applied.
fn apply_mutant(text: &str, mutant: &Mutant) -> Result<String> {
    if text.matches(&mutant.old).count() != 1 {
        bail!("the old text must occur exactly once in {}", mutant.file);
    }
    Ok(text.replacen(&mutant.old, &mutant.new, 1))
}

/// Whether the mutant makes each of its sets of tests fail.
fn is_caught(copy: &Path, mutant: &Mutant) -> Result<bool> {
    let path = copy.join(&mutant.file);
    let text = project_files::read_text(&path)?;
    fs::write(&path, apply_mutant(&text, mutant)?)?;
    let results: Result<Vec<TestResult>> =
        mutant.caught_by.iter().map(|tests| run_tests(copy, tests)).collect();
    fs::write(&path, text)?;
    let results = results?;
    for (tests, result) in mutant.caught_by.iter().zip(&results) {
        // On a slow machine, a long test times out whatever the code does.
        if *result == TestResult::TimedOut && run_tests(copy, tests)? != TestResult::Passed {
            bail!("{tests}: these tests time out, and do not pass without the mutant either");
        }
    }
    Ok(!results.contains(&TestResult::Passed))
}

/// It is an error if the code does not build, or if no test runs.
fn run_tests(copy: &Path, tests: &str) -> Result<TestResult> {
    let nextest =
        format!("cargo nextest run --profile mutants --tests {} {tests}", cargo_flags(tests));
    let output = project_files::command("sh")
        .args(["-c", &nextest])
        .current_dir(copy)
        .env("CARGO_TARGET_DIR", copy.with_file_name("build"))
        .env("CARGO_INCREMENTAL", "1")
        // Otherwise each tested package selects other features, and rebuilds the dependencies. Cargo
        // has this setting only as an unstable one.
        .env("CARGO_RESOLVER_FEATURE_UNIFICATION", "workspace")
        .env("CARGO_UNSTABLE_FEATURE_UNIFICATION", "true")
        .env("RUSTC_BOOTSTRAP", "1")
        // Only the exit code counts, so the tests need not explain their failures.
        .env("CARGO_PROFILE_DEV_DEBUG", "false")
        .env("RUST_BACKTRACE", "0")
        .env("PROPTEST_MAX_SHRINK_ITERS", "0")
        .stdout(Stdio::null())
        .output()?;
    let report = String::from_utf8_lossy(&output.stderr);
    match output.status.code() {
        Some(0) => Ok(TestResult::Passed),
        Some(TESTS_FAILED) if report.contains(TIMEOUT_STATUS) => Ok(TestResult::TimedOut),
        Some(TESTS_FAILED) => Ok(TestResult::Failed),
        _ => bail!("{nextest}: {}\n{report}", output.status),
    }
}

/// The build and test flags for these tests. Only the simulators run long enough to be worth
/// optimizing, and their longer tests are ignored by default.
fn cargo_flags(tests: &str) -> &'static str {
    if tested_package(tests).is_some_and(|name| SIMULATORS.contains(&name)) {
        "--cargo-profile incremental --run-ignored all"
    } else {
        "--cargo-profile dev"
    }
}

/// The packages whose tests run many seeds.
const SIMULATORS: [&str; 2] = ["protocol-sim", "sim"];

/// The exit code of nextest if tests failed or timed out.
const TESTS_FAILED: i32 = 100;
/// How nextest reports a test that has timed out.
const TIMEOUT_STATUS: &str = "TIMEOUT";

/// Updates the copy of the source tree (all tracked and new files), which is kept under `target`.
/// Locks the copy against a concurrent run.
fn copy_tree() -> Result<(PathBuf, File)> {
    let copy = std::path::absolute(project_files::target_dir().join("mutants/tree"))?;
    fs::create_dir_all(&copy)?;
    let lock = File::create(copy.with_file_name("lock"))?;
    lock.lock()?;
    let list = ["ls-files", "-z", "--cached", "--others", "--exclude-standard"];
    let names = git(&list)?;
    let names: BTreeSet<&Path> = names.split('\0').map(Path::new).filter(|f| f.is_file()).collect();
    mirror_files(Path::new("."), &names, &copy)?;
    Ok((copy, lock))
}

/// Makes the directory `to` contain exactly these files from the directory `from`. Unchanged files
/// keep their modification times, so that cargo does not rebuild them. Changed files get the
/// current time. If a changed file got the original's older modification time, cargo would reuse
/// its build of the last mutant.
fn mirror_files(from: &Path, names: &BTreeSet<&Path>, to: &Path) -> Result<()> {
    for path in project_files::files_with_suffix(to, "")? {
        if !names.contains(path.strip_prefix(to)?) {
            fs::remove_file(&path)?;
            // Remove empty directories too. Cargo would mistake the empty directory of a removed
            // crate for a workspace member.
            for directory in path.ancestors().skip(1).take_while(|directory| *directory != to) {
                if fs::remove_dir(directory).is_err() {
                    break;
                }
            }
        }
    }
    for name in names {
        let (original, copy) = (from.join(name), to.join(name));
        let bytes = fs::read(&original)?;
        if fs::read(&copy).ok().as_ref() != Some(&bytes) {
            fs::create_dir_all(copy.parent().context("a file is in a directory")?)?;
            fs::write(&copy, bytes)?;
            fs::set_permissions(&copy, original.metadata()?.permissions())?;
        }
    }
    Ok(())
}

/// Parses the blocks, which are separated by empty lines. The text of a field follows its name, on
/// the same line or on the next lines, up to the next field.
fn parse_mutants(text: &str, list: &Path) -> Result<Vec<Mutant>> {
    let mut mutants = Vec::new();
    for block in text.split("\n\n").filter(|b| b.lines().any(|l| l.starts_with("name:"))) {
        let mut fields: Vec<(&str, String)> = Vec::new();
        for line in block.lines().filter(|line| !line.starts_with('#')) {
            match FIELDS.iter().find_map(|f| line.strip_prefix(f).map(|rest| (*f, rest))) {
                Some((field, rest)) => {
                    fields.push((field, rest.trim_prefix(' ').to_owned()));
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
        ensure!(all("name:").count() == 1, "no empty line after the block {}", take("name:")?);
        mutants.push(Mutant {
            name: take("name:")?,
            file: take("file:")?,
            old: take("old:")?.replace("\\n", "\n"),
            new: take("new:")?.replace("\\n", "\n"),
            caught_by: all("caught by:").cloned().collect(),
            list: list.to_owned(),
        });
    }
    Ok(mutants)
}

const FIELDS: [&str; 5] = ["name:", "file:", "old:", "new:", "caught by:"];

#[cfg(test)]
mod tests {
    use super::{Mutant, apply_mutant, crate_directory, is_affected, mirror_files, parse_mutants};
    use std::fs::{self, File};
    use std::path::Path;
    use std::time::UNIX_EPOCH;

    #[test]
    fn blocks_are_read() {
        let text = "# about\n\nname: skipped-sync\nfile: a.rs\nold:     self.sync();\nnew:\n    x();\n    \
            y();\ncaught by: -p sim\ncaught by: -p storage\n";
        let mutant = Mutant {
            name: "skipped-sync".into(),
            file: "a.rs".into(),
            old: "    self.sync();".into(),
            new: "    x();\n    y();".into(),
            caught_by: vec!["-p sim".into(), "-p storage".into()],
            list: "mutants.txt".into(),
        };
        let list = Path::new("mutants.txt");
        assert_eq!(parse_mutants(text, list).unwrap(), [mutant]);
        assert!(parse_mutants("name: x\nfile: y\n", list).is_err());
    }

    #[test]
    fn a_change_of_the_mutated_or_the_listing_crate_selects_a_mutant() {
        let mutant = Mutant {
            file: "crates/protocols/zab/src/lib.rs".into(),
            list: "crates/simulation/sim/mutants.txt".into(),
            ..Mutant::default()
        };
        let selects = |file: &str| is_affected(&mutant, &[file.into()]);
        assert!(selects("crates/protocols/zab/Cargo.toml"));
        assert!(selects("crates/simulation/sim/src/lib.rs"));
        assert!(!selects("crates/simulation/sim-kit/src/lib.rs"));
        assert!(!selects("README.md"));
    }

    #[test]
    fn a_crate_is_found_at_any_depth() {
        for directory in ["xtask", "tests/e2e", "crates/protocols/zab"] {
            let file = Path::new(directory).join("src/deep/file.rs");
            assert_eq!(crate_directory(&file), Path::new(directory));
        }
    }

    #[test]
    fn mutant_must_match_exactly_once() {
        let mutant = Mutant { old: "a < b".into(), new: "a > b".into(), ..Mutant::default() };
        assert_eq!(apply_mutant("if a < b {", &mutant).unwrap(), "if a > b {");
        assert!(apply_mutant("if a <= b {", &mutant).is_err());
        assert!(apply_mutant("if a < b || a < b {", &mutant).is_err());
    }

    #[test]
    fn a_mutant_left_in_the_copy_is_replaced_by_a_newer_file() {
        let (from, to) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (from, to) = (from.path(), to.path());
        let write_old = |path: &Path, text| {
            fs::write(path, text).unwrap();
            File::open(path).unwrap().set_modified(UNIX_EPOCH).unwrap();
        };
        for (name, copied) in [("same.rs", "real"), ("mutated.rs", "mutant")] {
            write_old(&from.join(name), "real");
            write_old(&to.join(name), copied);
        }
        fs::create_dir_all(to.join("deleted/src")).unwrap();
        write_old(&to.join("deleted/src/lib.rs"), "real");
        mirror_files(from, &["same.rs", "mutated.rs"].map(Path::new).into(), to).unwrap();
        let modified = |name| to.join(name).metadata().unwrap().modified().unwrap();
        assert_eq!(modified("same.rs"), UNIX_EPOCH);
        assert!(modified("mutated.rs") > UNIX_EPOCH);
        assert_eq!(fs::read_to_string(to.join("mutated.rs")).unwrap(), "real");
        assert!(!to.join("deleted").exists());
    }
}
