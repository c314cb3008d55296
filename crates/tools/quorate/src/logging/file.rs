//! A log file that is rotated when it reaches its size limit. A number of old files are kept:
//! `quorate.log`, `quorate.log.1`, and so on, where the oldest has the highest number.
//!
//! Invariant: a line is never split across files. The file may be unwritable, because its disk is
//! full or its directory cannot be created. Lines then go to standard error, and the file is
//! retried every second. No error here reaches the threads that log.

use super::queue::LogQueue;
use clap::Args;
use std::ffi::OsString;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Log rotation settings.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct RotationSettings {
    /// Size at which a log file is rotated, such as 64M; 0 disables rotation
    #[arg(long = "log-size", value_name = "SIZE", default_value = "64M", value_parser = parse_size)]
    pub(crate) size_max: u64,
    /// Number of rotated files to keep for each log
    #[arg(long = "log-keep", value_name = "N", default_value_t = 10)]
    pub(crate) keep: u32,
}

fn parse_size(text: &str) -> Result<u64, &'static str> {
    let size = config::parse_size(text).and_then(|size| u64::try_from(size).ok());
    size.ok_or("expected a number of bytes, or one with K, M or G")
}

/// Makes all log files reopen before their next line, after logrotate has renamed them.
pub(super) fn reopen_all() {
    REOPEN_GENERATION.fetch_add(1, Ordering::Relaxed);
}

/// The number of reopen requests so far.
static REOPEN_GENERATION: AtomicU64 = AtomicU64::new(0);

/// A log file, owned by the thread that writes it.
pub(super) struct LogFile {
    path: PathBuf,
    rotation: RotationSettings,
    open: Option<OpenLogFile>,
    /// When the file is retried after an error.
    retry_at: Option<Instant>,
    /// Receives the lines while the file cannot be written.
    stderr: LogQueue,
}

struct OpenLogFile {
    file: File,
    size: u64,
    /// The size at which the file is rotated.
    size_max: u64,
    generation: u64,
}

impl LogFile {
    pub(super) fn new(path: PathBuf, rotation: RotationSettings, stderr: LogQueue) -> LogFile {
        LogFile { path, rotation, open: None, retry_at: None, stderr }
    }

    /// Writes as many lines as fit into the current file, but at least one. Returns the number of
    /// bytes written.
    fn try_write(&mut self, lines: &[u8]) -> io::Result<usize> {
        let generation = REOPEN_GENERATION.load(Ordering::Relaxed);
        let mut open = match self.open.take().filter(|open| open.generation == generation) {
            Some(open) => open,
            None => open_file(&self.path, self.rotation, generation)?,
        };
        if open.size > 0 && open.bytes_that_fit(lines) == 0 {
            open = match self.rotate() {
                Ok(()) => open_file(&self.path, self.rotation, generation)?,
                // Rotation failed. Let the file grow by another `size_max` bytes, and then try
                // again.
                Err(_) => OpenLogFile { size_max: open.size + self.rotation.size_max, ..open },
            };
        }
        let count = match open.bytes_that_fit(lines) {
            0 => first_line_len(lines),
            count => count,
        };
        open.file.write_all(&lines[..count])?;
        open.size += count as u64;
        self.open = Some(open);
        Ok(count)
    }

    /// Renames every file to the next higher number, and drops the oldest file beyond the limit.
    fn rotate(&self) -> io::Result<()> {
        let Some(last) = self.rotation.keep.checked_sub(1) else {
            return fs::remove_file(&self.path);
        };
        for number in (1..=last).rev() {
            match fs::rename(rotated_path(&self.path, number), rotated_path(&self.path, number + 1))
            {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                Ok(()) | Err(_) => {}
            }
        }
        fs::rename(&self.path, rotated_path(&self.path, 1))
    }
}

impl Write for LogFile {
    /// Accepts only complete lines, and never fails.
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        if self.retry_at.is_none_or(|at| Instant::now() >= at) {
            match self.try_write(lines) {
                Ok(count) => {
                    if self.retry_at.take().is_some() {
                        let path = self.path.display();
                        tracing::warn!(%path, "log lines before this one went to stderr");
                    }
                    return Ok(count);
                }
                Err(error) => {
                    if self.retry_at.is_none() {
                        let path = self.path.display();
                        let text = format!("quorate: {path}: {error}; logging to stderr instead\n");
                        self.stderr.enqueue(text.as_bytes());
                    }
                    self.open = None;
                    self.retry_at = Some(Instant::now() + RETRY_DELAY);
                }
            }
        }
        self.stderr.enqueue(lines);
        Ok(lines.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl OpenLogFile {
    /// How many bytes of complete lines fit into this file.
    fn bytes_that_fit(&self, lines: &[u8]) -> usize {
        let room = self.size_max.saturating_sub(self.size);
        let room = usize::try_from(room).unwrap_or(usize::MAX).min(lines.len());
        if room == lines.len() {
            return room;
        }
        lines[..room].iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1)
    }
}

fn first_line_len(lines: &[u8]) -> usize {
    lines.iter().position(|byte| *byte == b'\n').map_or(lines.len(), |end| end + 1)
}

fn rotated_path(path: &Path, number: u32) -> PathBuf {
    let mut name = OsString::from(path);
    name.push(format!(".{number}"));
    PathBuf::from(name)
}

/// Opens or creates the file and its directory. If a full disk or a crash truncated the last line,
/// appends a line break so that the next line starts cleanly.
fn open_file(path: &Path, rotation: RotationSettings, generation: u64) -> io::Result<OpenLogFile> {
    if let Some(directory) = path.parent() {
        fs::create_dir_all(directory)?;
    }
    let mut file =
        OpenOptions::new().read(true).append(true).create(true).mode(FILE_MODE).open(path)?;
    let about = file.metadata()?;
    let rotates = rotation.size_max > 0 && about.is_file();
    let mut size = about.len();
    if about.is_file() && size > 0 {
        let mut last = [0];
        file.seek(SeekFrom::End(-1))?;
        file.read_exact(&mut last)?;
        if last != *b"\n" {
            file.write_all(b"\n")?;
            size += 1;
        }
    }
    let size_max = if rotates { rotation.size_max } else { u64::MAX };
    Ok(OpenLogFile { file, size, size_max, generation })
}

/// How long to wait before retrying a file that could not be written.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The log contains client addresses and paths, which only operators should see.
const FILE_MODE: u32 = 0o640;

#[cfg(test)]
mod tests;
