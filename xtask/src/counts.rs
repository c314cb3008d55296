//! Compares the instruction counts of the hot paths with the baseline in the repository.
//!
//! `benches/counts` is built like the product, and runs under callgrind, with one process
//! for each batch of operations. The task counts the instructions inside the function `measured`,
//! and divides the count by the number of operations in the batch. A batch fails if it differs from
//! the baseline by more than [`TOLERANCE_PERCENT`]. A batch that has become faster fails too,
//! because a baseline that is too high would hide the next regression.

use crate::project_files;
use anyhow::{Context, Result, bail, ensure};
use std::path::PathBuf;
use std::process::Command;

/// The allowed deviation from the baseline, in percent.
const TOLERANCE_PERCENT: f64 = 2.0;
const BASELINE_PATH: &str = "benches/counts/baseline.txt";

pub(crate) fn run(args: &[&str]) -> Result<()> {
    let only: Vec<&str> = args.iter().copied().filter(|arg| *arg != "--update").collect();
    let is_update = only.len() < args.len();
    let program = BenchmarkBinary::build()?;
    let batches = program.list_benchmarks()?;
    let names: Vec<&str> = batches.iter().map(|benchmark| &*benchmark.name).collect();
    if let Some(unknown) = only.iter().find(|name| !names.contains(name)) {
        bail!("no such batch: {unknown}; available: {}", names.join(", "));
    }
    let text = std::fs::read_to_string(BASELINE_PATH).unwrap_or_default(); // it may not exist yet
    let old = Baseline::parse(&text)?;
    let mut new = Baseline { made_with: tool_versions()?, counts: Vec::new() };
    let mut complaints = Vec::new();
    for benchmark in &batches {
        let before = old.find(&benchmark.name);
        if !only.is_empty() && !only.contains(&&*benchmark.name) {
            new.counts.extend(before.map(|count| (benchmark.name.clone(), count)));
            continue;
        }
        let count = program.count_instructions(benchmark)?;
        let difference = before.map(|before| (count / before - 1.0) * 100.0);
        println!("{}", format_count_line(&benchmark.name, count, difference));
        complaints.extend(tolerance_error(&benchmark.name, difference));
        new.counts.push((benchmark.name.clone(), count));
    }
    if is_update {
        std::fs::write(BASELINE_PATH, new.to_text())?;
        println!("counts: wrote {BASELINE_PATH}");
        return Ok(());
    }
    let gone = old.counts.iter().filter(|(name, _)| !names.contains(&&**name));
    complaints
        .extend(gone.map(|(name, _)| format!("{name} is in the baseline, but is not a batch")));
    report_result(&complaints, &old.made_with, &new.made_with)
}

fn report_result(complaints: &[String], made_with: &str, tools: &str) -> Result<()> {
    if made_with != tools {
        println!("counts: the baseline was made with {made_with}\ncounts: this run uses {tools}");
    }
    if complaints.is_empty() {
        println!("counts: all within {TOLERANCE_PERCENT} % of {BASELINE_PATH}");
        return Ok(());
    }
    complaints.iter().for_each(|complaint| eprintln!("counts: {complaint}"));
    if made_with != tools {
        eprintln!(
            "counts: different tool versions give different counts; see \
             benches/counts/README.md for how to compare them"
        );
    }
    bail!(
        "{} batches differ from the baseline. `callgrind_annotate target/counts/NAME.out` \
         shows where the instructions are spent; run `cargo xtask counts --update` to update \
         the baseline, and explain the change in the commit message",
        complaints.len()
    )
}

fn format_count_line(name: &str, count: f64, difference: Option<f64>) -> String {
    let difference = difference.map_or("new".to_owned(), |percent| format!("{percent:+.2} %"));
    format!("{name:<16}{count:>14.1}{difference:>12}")
}

fn tolerance_error(name: &str, difference: Option<f64>) -> Option<String> {
    match difference {
        None => Some(format!("{name} is not in the baseline")),
        Some(percent) if percent > TOLERANCE_PERCENT => {
            Some(format!("{name} takes {percent:.2} % more instructions"))
        }
        Some(percent) if percent < -TOLERANCE_PERCENT => {
            Some(format!("{name} takes {:.2} % fewer instructions: lower the baseline", -percent))
        }
        Some(_) => None,
    }
}

/// Describes everything besides the source that affects instruction counts, such as the compiler
/// version. The processor model does not matter: valgrind presents a virtual processor with the
/// newest features that it supports.
fn tool_versions() -> Result<String> {
    let rustc = command_output(Command::new("rustc").arg("--version"))?;
    let valgrind = command_output(Command::new("valgrind").arg("--version"))?;
    let libc = command_output(Command::new("getconf").arg("GNU_LIBC_VERSION"))?;
    let cpuinfo = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let has_avx2 = cpuinfo.split_whitespace().any(|word| word == "avx2");
    let kind = if has_avx2 { " with avx2" } else { "" };
    let parts = [rustc.trim(), valgrind.trim(), libc.trim(), std::env::consts::ARCH];
    Ok(parts.join(", ") + kind)
}

/// The program that runs the batches.
struct BenchmarkBinary {
    program: PathBuf,
    /// The directory in which callgrind's output files are kept for inspection.
    directory: PathBuf,
}

struct ListedBenchmark {
    name: String,
    operations: f64,
}

impl BenchmarkBinary {
    fn build() -> Result<BenchmarkBinary> {
        let status = project_files::command("cargo")
            .args(["build", "--quiet", "--release", "--package", "counts"])
            .status()?;
        ensure!(status.success(), "benches/counts does not build");
        let target = std::path::absolute(project_files::target_dir())?;
        let directory = target.join("counts");
        std::fs::create_dir_all(&directory)?;
        Ok(BenchmarkBinary { program: target.join("release/counts"), directory })
    }

    fn list_benchmarks(&self) -> Result<Vec<ListedBenchmark>> {
        let list = command_output(Command::new(&self.program).arg("list"))?;
        let benchmark = |line: &str| {
            let (name, operations) = line.split_once(' ').context("a name and a number")?;
            Ok(ListedBenchmark { name: name.to_owned(), operations: operations.parse()? })
        };
        list.lines().map(benchmark).collect()
    }

    /// The number of instructions per operation. The environment is cleared, because it is stored
    /// on the stack and its size would shift all stack addresses.
    fn count_instructions(&self, benchmark: &ListedBenchmark) -> Result<f64> {
        let file = self.directory.join(&benchmark.name).with_extension("out");
        command_output(
            Command::new("valgrind")
                .env_clear()
                .env("PATH", std::env::var_os("PATH").unwrap_or_default())
                .args(["--quiet", "--tool=callgrind", "--collect-atstart=no"])
                .arg("--toggle-collect=counts::measured*")
                .arg(format!("--callgrind-out-file={}", file.display()))
                .arg(&self.program)
                .args(["run", &benchmark.name]),
        )?;
        let total = callgrind_total(&project_files::read_text(&file)?)
            .with_context(|| file.display().to_string())?;
        Ok(total / benchmark.operations)
    }
}

/// The total at the end of a callgrind file.
fn callgrind_total(text: &str) -> Result<f64> {
    let line = text.lines().rev().find_map(|line| line.strip_prefix("totals:"));
    let total: f64 = line.context("no totals")?.trim().parse()?;
    if total == 0.0 {
        bail!("nothing was counted: was the function `measured` renamed?");
    }
    Ok(total)
}

fn command_output(command: &mut Command) -> Result<String> {
    let name = command.get_program().to_string_lossy().into_owned();
    let run = command.output().with_context(|| format!("{name}: install it with .ci/install"))?;
    ensure!(run.status.success(), "{name} failed: {}", String::from_utf8_lossy(&run.stderr).trim());
    Ok(String::from_utf8(run.stdout)?)
}

/// The counts in the repository, and the tool versions that produced them.
#[derive(Debug, Default, PartialEq)]
struct Baseline {
    made_with: String,
    counts: Vec<(String, f64)>,
}

impl Baseline {
    fn parse(text: &str) -> Result<Baseline> {
        let mut baseline = Baseline::default();
        for line in text.lines() {
            if let Some(made_with) = line.strip_prefix(MADE_WITH) {
                made_with.clone_into(&mut baseline.made_with);
            } else if !line.starts_with('#') {
                let (name, count) = line.split_once(' ').context("a name and a count")?;
                let count = count.trim().parse().with_context(|| line.to_owned())?;
                baseline.counts.push((name.to_owned(), count));
            }
        }
        Ok(baseline)
    }

    fn to_text(&self) -> String {
        let mut text = format!("{BASELINE_HEADER}\n{MADE_WITH}{}\n", self.made_with);
        for (name, count) in &self.counts {
            text += &format!("{name:<16}{count:>14.1}\n");
        }
        text
    }

    fn find(&self, name: &str) -> Option<f64> {
        self.counts.iter().find(|(known, _)| known == name).map(|(_, count)| *count)
    }
}

const BASELINE_HEADER: &str =
    "# Instructions for each operation, as `cargo xtask counts --update` wrote them.";
const MADE_WITH: &str = "# made with: ";

#[cfg(test)]
mod tests {
    use super::{Baseline, callgrind_total, report_result, tolerance_error};

    #[test]
    fn a_baseline_reads_back() {
        let counts = vec![("get".to_owned(), 2691.4), ("a-longer-name-than-most".to_owned(), 0.5)];
        let baseline = Baseline { made_with: "rustc 1, valgrind 2".to_owned(), counts };
        assert_eq!(Baseline::parse(&baseline.to_text()).unwrap(), baseline);
        assert_eq!((baseline.find("get"), baseline.find("set")), (Some(2691.4), None));
        assert!(Baseline::parse("get many\n").is_err());
        assert_eq!(Baseline::parse("").unwrap(), Baseline::default());
    }

    #[test]
    fn more_than_the_tolerance_is_refused_in_both_directions() {
        assert_eq!(tolerance_error("get", Some(1.99)), None);
        assert_eq!(tolerance_error("get", Some(-1.99)), None);
        assert!(tolerance_error("get", Some(2.01)).unwrap().contains("more"));
        assert!(tolerance_error("get", Some(-2.01)).unwrap().contains("lower the baseline"));
        assert!(tolerance_error("get", None).unwrap().contains("not in the baseline"));
        assert!(report_result(&[], "a", "b").is_ok());
        assert!(report_result(&["get".to_owned()], "a", "a").is_err());
    }

    #[test]
    fn callgrind_total_is_parsed_and_must_not_be_zero() {
        assert_eq!(callgrind_total("summary: 7\nfn=(1) x\n1 7\n\ntotals: 7\n").unwrap(), 7.0);
        assert!(callgrind_total("totals: 0\n").is_err());
        assert!(callgrind_total("fn=(1) x\n").is_err());
    }
}
