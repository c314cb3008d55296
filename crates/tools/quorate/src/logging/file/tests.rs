//! Tests of log files in temporary directories: size limits, reopening, and errors.

use super::{LogFile, LogQueue, RETRY_DELAY, RotationSettings, parse_size, reopen_all};
use std::fs;
use std::io::{self, Write};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// Captures standard error.
#[derive(Clone, Default)]
struct CapturedStderr(Arc<Mutex<Vec<u8>>>);

impl Write for CapturedStderr {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn file(path: &Path, size_max: u64, keep: u32) -> (LogFile, LogQueue, CapturedStderr) {
    let heard = CapturedStderr::default();
    let stderr = LogQueue::start(heard.clone(), |_, _| {}).unwrap();
    let rotation = RotationSettings { size_max, keep };
    (LogFile::new(path.to_owned(), rotation, stderr.clone()), stderr, heard)
}

fn text(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| error.kind().to_string())
}

#[test]
fn rotation_keeps_lines_whole_and_limits_old_files() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("not/there/yet/a.log");
    let (mut log, ..) = file(&path, 10, 2);
    log.write_all(b"one\ntwo\nthree\n").unwrap();
    assert_eq!(
        (text(&path), text(&path.with_extension("log.1"))),
        ("three\n".into(), "one\ntwo\n".into())
    );
    log.write_all(b"a line that is too long for any file\n").unwrap();
    log.write_all(b"four\n").unwrap();
    assert_eq!(text(&path), "four\n");
    assert_eq!(text(&path.with_extension("log.1")), "a line that is too long for any file\n");
    assert_eq!(text(&path.with_extension("log.2")), "three\n");
    assert_eq!(fs::read_dir(path.parent().unwrap()).unwrap().count(), 3);
}

#[test]
fn no_limit_and_no_old_files_are_possible() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.log");
    file(&path, 0, 2).0.write_all(&b"line\n".repeat(100)).unwrap();
    assert_eq!(text(&path).len(), 500);
    file(&path, 10, 0).0.write_all(b"last\n").unwrap();
    assert_eq!(text(&path), "last\n");
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
}

#[test]
fn renamed_file_is_reopened_and_torn_line_is_terminated() {
    let dir = tempfile::tempdir().unwrap();
    let (path, old) = (dir.path().join("a.log"), dir.path().join("a.log-2026"));
    fs::write(&path, "cut o").unwrap();
    let (mut log, ..) = file(&path, 0, 2);
    log.write_all(b"one\n").unwrap();
    fs::rename(&path, &old).unwrap();
    log.write_all(b"two\n").unwrap();
    reopen_all();
    log.write_all(b"three\n").unwrap();
    assert_eq!((text(&old), text(&path)), ("cut o\none\ntwo\n".into(), "three\n".into()));
}

#[test]
fn lines_go_to_stderr_while_the_file_cannot_be_written() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("blocked/a.log");
    fs::write(dir.path().join("blocked"), "a file in place of a directory").unwrap();
    let (mut log, stderr, heard) = file(&path, 0, 2);
    log.write_all(b"one\n").unwrap();
    log.write_all(b"two\n").unwrap();
    stderr.flush(Duration::from_mins(1));
    let lines = String::from_utf8(heard.0.lock().unwrap().clone()).unwrap();
    assert!(lines.ends_with("logging to stderr instead\none\ntwo\n"), "{lines}");
    fs::remove_file(dir.path().join("blocked")).unwrap();
    log.retry_at = Some(Instant::now() - RETRY_DELAY);
    log.write_all(b"three\n").unwrap();
    assert_eq!(text(&path), "three\n");
}

#[test]
fn sizes_have_units() {
    assert_eq!(
        [parse_size("0"), parse_size("10K"), parse_size("64M"), parse_size("1g")],
        [Ok(0), Ok(10 << 10), Ok(64 << 20), Ok(1 << 30)]
    );
    for wrong in ["", "M", "-1", "10X", "99999999999G"] {
        assert!(parse_size(wrong).is_err(), "{wrong}");
    }
}
