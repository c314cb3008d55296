//! A log file that is renamed when it has grown to its limit, with a number of old ones beside it:
//! `quorate.log`, `quorate.log.1`, and so on, the oldest with the highest number.
//!
//! Guarantee: a line is whole in one file. While the file cannot be written, because its disk is
//! full or its folder cannot be made, the lines go to standard error, and the file is tried again
//! every second. No error here reaches the threads that log.

use super::output::Output;
use clap::Args;
use std::ffi::OsString;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// How log files grow and are kept.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct Rotation {
    /// Size at which a log file is renamed and a new one begun, as 64M; 0 is never
    #[arg(long = "log-size", value_name = "SIZE", default_value = "64M", value_parser = size)]
    pub(crate) size_max: u64,
    /// How many old files are kept beside each log file
    #[arg(long = "log-keep", value_name = "N", default_value_t = 10)]
    pub(crate) keep: u32,
}

/// Reads a number of bytes, with K, M or G for the powers of 1024.
fn size(text: &str) -> Result<u64, String> {
    let digits = text.trim_end_matches(|c: char| !c.is_ascii_digit());
    let unit = match &text[digits.len()..] {
        "" => 1,
        "K" | "k" => 1 << 10,
        "M" | "m" => 1 << 20,
        "G" | "g" => 1 << 30,
        _ => return Err("expected a number of bytes, or one with K, M or G".to_owned()),
    };
    let number: u64 = digits.parse().map_err(|error| format!("{error}"))?;
    number.checked_mul(unit).ok_or_else(|| "the size is too large".to_owned())
}

/// Has all log files opened anew before their next line: logrotate has renamed them.
pub(super) fn reopen_all() {
    GENERATION.fetch_add(1, Ordering::Relaxed);
}

/// How often the log files were to be opened anew.
static GENERATION: AtomicU64 = AtomicU64::new(0);

/// A log file, for the thread that writes it.
pub(super) struct LogFile {
    path: PathBuf,
    rotation: Rotation,
    open: Option<Open>,
    /// When the file is tried again after an error.
    retry_at: Option<Instant>,
    /// Takes the lines while the file does not.
    stderr: Output,
}

struct Open {
    file: File,
    size: u64,
    /// The size at which the next file is begun.
    size_max: u64,
    generation: u64,
}

impl LogFile {
    pub(super) fn new(path: PathBuf, rotation: Rotation, stderr: Output) -> LogFile {
        LogFile { path, rotation, open: None, retry_at: None, stderr }
    }

    /// Writes as many of the lines as the present file has room for, at least one. Returns how many
    /// bytes that were.
    fn try_write(&mut self, lines: &[u8]) -> io::Result<usize> {
        let generation = GENERATION.load(Ordering::Relaxed);
        let mut open = match self.open.take().filter(|open| open.generation == generation) {
            Some(open) => open,
            None => open_file(&self.path, self.rotation, generation)?,
        };
        if open.size > 0 && open.room_for(lines) == 0 {
            open = match self.rotate() {
                Ok(()) => open_file(&self.path, self.rotation, generation)?,
                // It goes on growing, and is renamed at the next multiple of its limit.
                Err(_) => Open { size_max: open.size + self.rotation.size_max, ..open },
            };
        }
        let count = match open.room_for(lines) {
            0 => first_line(lines),
            count => count,
        };
        open.file.write_all(&lines[..count])?;
        open.size += count as u64;
        self.open = Some(open);
        Ok(count)
    }

    /// Gives every file the next number, and removes the one that is too many.
    fn rotate(&self) -> io::Result<()> {
        let Some(last) = self.rotation.keep.checked_sub(1) else {
            return fs::remove_file(&self.path);
        };
        for number in (1..=last).rev() {
            match fs::rename(numbered(&self.path, number), numbered(&self.path, number + 1)) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                Ok(()) | Err(_) => {}
            }
        }
        fs::rename(&self.path, numbered(&self.path, 1))
    }
}

impl Write for LogFile {
    /// Takes whole lines, and never fails.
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
                        self.stderr.leave(text.as_bytes());
                    }
                    self.open = None;
                    self.retry_at = Some(Instant::now() + RETRY);
                }
            }
        }
        self.stderr.leave(lines);
        Ok(lines.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Open {
    /// How many bytes of whole lines this file can take.
    fn room_for(&self, lines: &[u8]) -> usize {
        let room = self.size_max.saturating_sub(self.size);
        let room = usize::try_from(room).unwrap_or(usize::MAX).min(lines.len());
        if room == lines.len() {
            return room;
        }
        lines[..room].iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1)
    }
}

fn first_line(lines: &[u8]) -> usize {
    lines.iter().position(|byte| *byte == b'\n').map_or(lines.len(), |end| end + 1)
}

fn numbered(path: &Path, number: u32) -> PathBuf {
    let mut name = OsString::from(path);
    name.push(format!(".{number}"));
    PathBuf::from(name)
}

/// Opens or makes the file, and its folder. A line that was cut off, by a full disk or a crash,
/// stays alone on its line.
fn open_file(path: &Path, rotation: Rotation, generation: u64) -> io::Result<Open> {
    if let Some(folder) = path.parent() {
        fs::create_dir_all(folder)?;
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
    Ok(Open { file, size, size_max, generation })
}

/// How long a file that could not be written is left alone.
const RETRY: Duration = Duration::from_secs(1);
/// The log names clients and paths, which are nobody's business but the operators'.
const FILE_MODE: u32 = 0o640;

#[cfg(test)]
mod tests;
