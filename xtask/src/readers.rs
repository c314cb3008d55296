//! Checks that readers on different cores do not contend for cache lines.
//!
//! The server has a test in `reader_tests.rs`, which runs two readers through the whole read path,
//! from socket to socket. Each reader has its own thread, and its run is delimited by two marks
//! (accesses to a known address). The valgrind tool `lackey` prints every memory access, and this
//! module groups the accesses by reader and cache line. A cache line that one reader writes and the
//! other reads would bounce between their cores with every request, so no such line may exist.
//! Cache lines are treated in pairs, because processors prefetch adjacent lines. With `--scale`,
//! the same test compares the running time of two readers with that of a single reader.

use crate::project_files;
use anyhow::{Context, Result, bail, ensure};
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

const TEST_NAME: &str = "readers_beside_each_other_are_all_answered";
const LINE_SHIFT: u32 = 7;
const MARK_SIZE: u64 = 128;
const READERS: usize = 2;
/// The minimum number of cache lines that a reader touches. If it touches fewer, the marks or the
/// test are wrong.
const LINES_MIN: usize = 50;

pub(crate) fn run(args: &[&str]) -> Result<()> {
    match args {
        [] => check_cache_lines(),
        ["--scale"] => check_scaling(),
        _ => bail!("usage: cargo xtask readers [--scale]"),
    }
}

fn check_scaling() -> Result<()> {
    let status = project_files::command("cargo")
        .args(["test", "--quiet", "--release", "--package", "server", "--lib", TEST_NAME])
        .args(["--", "--nocapture"])
        .env("QUORATE_READERS", "scale")
        .status()?;
    ensure!(status.success(), "two readers were not clearly faster than one");
    Ok(())
}

fn check_cache_lines() -> Result<()> {
    let mut child = Command::new("valgrind")
        .args(["--quiet", "--tool=lackey", "--trace-mem=yes"])
        .arg(server_test_binary()?)
        .args([TEST_NAME, "--nocapture"])
        .env("QUORATE_READERS", "lines")
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()?;
    let mut stderr = BufReader::new(child.stderr.take().context("stderr is piped")?);
    let mut trace = MemoryAccessTrace::default();
    let mut line = Vec::new();
    while stderr.read_until(b'\n', &mut line)? > 0 {
        trace.parse_line(&String::from_utf8_lossy(&line));
        line.clear();
    }
    if !child.wait()?.success() {
        bail!("the readers failed (.ci/install installs valgrind):\n{}", trace.others.join("\n"));
    }
    for reader in 0..READERS {
        let (written, seen) = trace.cache_line_counts(reader);
        println!("readers: reader {} writes {written} of {seen} cache line pairs", reader + 1);
        if written == 0 || seen < LINES_MIN {
            bail!("the trace shows too little reader activity");
        }
    }
    let shared = trace.shared_lines();
    for shared in &shared {
        eprintln!("readers: {}", trace.describe_shared_line(shared));
    }
    if !shared.is_empty() {
        bail!(
            "{} cache line pairs are written by one reader and accessed by another",
            shared.len()
        );
    }
    println!("readers: no reader accesses memory that another reader writes");
    Ok(())
}

/// The path of the server's test binary. It is built with the same options as all tests, so it
/// usually exists already.
fn server_test_binary() -> Result<String> {
    let output = project_files::command("cargo")
        .args(["test", "--quiet", "--workspace", "--lib", "--no-run", "--message-format=json"])
        .stderr(Stdio::inherit())
        .output()?;
    ensure!(output.status.success(), "the tests do not build");
    let messages = String::from_utf8_lossy(&output.stdout).into_owned();
    let programs = messages.split("\"executable\":\"").skip(1);
    let mut programs = programs.filter_map(|rest| rest.split('"').next());
    let found = programs.find(|path| path.contains("/out/server-"));
    Ok(found.context("the server has no tests")?.to_owned())
}

/// The first instruction that wrote to a cache line, and the first that read it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct CacheLineAccess {
    written: Option<u64>,
    seen: Option<u64>,
}

/// A cache line that one reader writes and the other reads, and the two instructions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct SharedCacheLine {
    line: u64,
    written: u64,
    seen: u64,
}

#[derive(Debug, Default)]
struct MemoryAccessTrace {
    /// The address of the marks. Accesses are ignored until it is known.
    marks: Option<u64>,
    /// The path of the program, and its address in memory.
    program: (String, u64),
    /// The reader that is running.
    reader: Option<usize>,
    instruction: u64,
    touched: BTreeMap<u64, [CacheLineAccess; READERS]>,
    /// Other lines of the output, which are printed after a failure.
    others: Vec<String>,
}

impl MemoryAccessTrace {
    fn parse_line(&mut self, line: &str) {
        let line = line.trim_end_matches('\n');
        let (kind, access) = line.split_at_checked(3).unwrap_or_default();
        match kind {
            "I  " | " L " | " S " | " M " if self.marks.is_none() => {}
            "I  " => self.instruction = parse_access(access).0,
            " L " => self.record_access(access, false),
            " S " | " M " => self.record_access(access, true),
            _ => match line.strip_prefix("readers: ") {
                Some(told) => self.parse_header(told),
                None => self.others.push(line.to_owned()),
            },
        }
    }

    /// Reads the line `marks at M program at P PATH`.
    fn parse_header(&mut self, told: &str) {
        let words: Vec<&str> = told.split(' ').collect();
        if let ["marks", "at", marks, "program", "at", at, path] = words[..] {
            self.marks = parse_hex(marks);
            self.program = (path.to_owned(), parse_hex(at).unwrap_or(0));
        }
    }

    fn record_access(&mut self, access: &str, is_write: bool) {
        let (address, size) = parse_access(access);
        let mark = address.wrapping_sub(self.marks.unwrap_or(0)) / MARK_SIZE;
        if is_write && mark <= READERS as u64 {
            self.reader = usize::try_from(mark).ok().and_then(|mark| mark.checked_sub(1));
            return;
        }
        let Some(reader) = self.reader else { return };
        for line in address >> LINE_SHIFT..=(address + size.max(1) - 1) >> LINE_SHIFT {
            let line_access = &mut self.touched.entry(line).or_default()[reader];
            line_access.seen.get_or_insert(self.instruction);
            if is_write {
                line_access.written.get_or_insert(self.instruction);
            }
        }
    }

    fn cache_line_counts(&self, reader: usize) -> (usize, usize) {
        let touches = || self.touched.values().map(|touches| touches[reader]);
        let written = touches().filter(|access| access.written.is_some()).count();
        (written, touches().filter(|access| access.seen.is_some()).count())
    }

    /// All shared cache lines. A line that both readers write is listed once.
    fn shared_lines(&self) -> Vec<SharedCacheLine> {
        let of_line = |(line, touches): (&u64, &[CacheLineAccess; READERS])| {
            [(0, 1), (1, 0)].into_iter().find_map(|(one, other)| {
                let (written, seen) = (touches[one].written?, touches[other].seen?);
                Some(SharedCacheLine { line: *line, written, seen })
            })
        };
        self.touched.iter().filter_map(of_line).collect()
    }

    fn describe_shared_line(&self, shared: &SharedCacheLine) -> String {
        let SharedCacheLine { line, written, seen } = *shared;
        let address = line << LINE_SHIFT;
        let (written, seen) = (self.source_location(written), self.source_location(seen));
        format!(
            "{address:#x}: one reader writes it\n  in {written},\n  another accesses it\n  in \
             {seen}"
        )
    }

    /// The source location of an instruction, with the innermost inlined function first. Without
    /// binutils, returns only the address.
    fn source_location(&self, instruction: u64) -> String {
        let (path, begin) = &self.program;
        let address = format!("{:#x}", instruction.wrapping_sub(*begin));
        let named = Command::new("addr2line").args(["-Cfipse", path, &address]).output();
        let named = named.map(|named| String::from_utf8_lossy(&named.stdout).trim().to_owned());
        let named = named.unwrap_or_default().replace('\n', "\n  ");
        if named.is_empty() { address } else { named }
    }
}

/// Reads `ADDRESS,SIZE`, in which the address is hexadecimal.
fn parse_access(access: &str) -> (u64, u64) {
    let (address, size) = access.split_once(',').unwrap_or((access, "0"));
    (u64::from_str_radix(address, 16).unwrap_or(0), size.trim().parse().unwrap_or(0))
}

fn parse_hex(text: &str) -> Option<u64> {
    u64::from_str_radix(text.strip_prefix("0x")?, 16).ok()
}

#[cfg(test)]
mod tests {
    use super::{MemoryAccessTrace, SharedCacheLine};

    /// The marks are at 0x1000. `first` holds the accesses of reader 1, and `second` those of
    /// reader 2.
    fn trace(first: &[&str], second: &[&str]) -> MemoryAccessTrace {
        let mut trace = MemoryAccessTrace::default();
        trace.parse_line("readers: marks at 0x1000 program at 0x400000 /no/such/file\n");
        for line in [" S 9000,8", " S 1080,8", "I  400010,4"].iter().chain(first) {
            trace.parse_line(line);
        }
        for line in [" S 1000,8", " S 9000,8", " S 1100,8", "I  400020,4"].iter().chain(second) {
            trace.parse_line(line);
        }
        for line in [" S 1000,8", " S 9000,8"] {
            trace.parse_line(line);
        }
        trace
    }

    #[test]
    fn private_and_read_only_lines_are_not_shared() {
        let trace = trace(&[" S 8000,8", " L 7000,8"], &[" M 8080,8", " L 7000,8"]);
        assert_eq!(trace.shared_lines(), []);
        assert_eq!((trace.cache_line_counts(0), trace.cache_line_counts(1)), ((1, 2), (1, 2)));
    }

    #[test]
    fn line_written_by_one_reader_and_read_by_another_is_shared() {
        let shared = SharedCacheLine { line: 0x8000 >> 7, written: 0x40_0010, seen: 0x40_0020 };
        assert_eq!(trace(&[" S 8000,8"], &[" L 8078,4"]).shared_lines(), [shared]);
        let back = SharedCacheLine { written: 0x40_0020, seen: 0x40_0010, ..shared };
        assert_eq!(trace(&[" L 8000,1"], &[" M 7ffc,8"]).shared_lines(), [back]);
        assert_eq!(trace(&[" M 8000,8"], &[" M 8000,8"]).shared_lines(), [shared]);
    }

    #[test]
    fn accesses_outside_the_marks_are_ignored() {
        let trace = trace(&[], &[]);
        assert_eq!((trace.cache_line_counts(0), trace.cache_line_counts(1)), ((0, 0), (0, 0)));
        assert!(trace.others.is_empty());
    }
}
