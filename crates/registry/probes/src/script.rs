//! Runs a command: exit code 0 passes, 1 warns, and all others are critical.
//!
//! It gets a process group of its own. All of that is killed when the command has ended, when its
//! time is over, and when nobody waits for it any more. So a run leaves no processes behind, unless
//! they have left the group themselves.
//!
//! A thread waits for its end. With tokio's own support for processes, each runtime would look at one
//! shared place whenever it waits, also in a server that has no checks.

use crate::critical;
use health::Finding;
use registry::model::{OUTPUT_MAX, Status};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};
use std::collections::VecDeque;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::net::unix::pipe;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::{Instant, sleep_until, timeout};

pub(crate) async fn run(args: &[String], limit: Duration) -> Finding {
    let Some((program, args)) = args.split_first() else {
        return critical("script", "no program was given");
    };
    let mut script = match Script::start(program, args) {
        Ok(script) => script,
        Err(error) => return critical(format!("cannot start {program:?}"), error),
    };
    let mut tail = Tail::default();
    let status = timeout(limit, script.listen(&mut tail)).await;
    drop(script);
    let output = tail.text();
    match status {
        Ok(Ok(status)) => judge(status, output),
        Ok(Err(error)) => critical(format!("cannot wait for {program:?}"), error),
        Err(_) => critical(format!("the script was killed after {limit:?}"), output),
    }
}

/// A command that runs.
struct Script {
    group: Group,
    /// Ready when the process has ended, and nobody has asked yet how.
    end: JoinHandle<()>,
    out: pipe::Receiver,
    err: pipe::Receiver,
}

impl Script {
    fn start(program: &str, args: &[String]) -> io::Result<Script> {
        let child = Command::new(program)
            .args(args)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .process_group(0)
            .spawn()?;
        // From here on it is killed if anything fails.
        let mut group = Group(Some(child));
        let child = group.0.as_mut().expect("it has just been started");
        let out = OwnedFd::from(child.stdout.take().expect("it is piped"));
        let err = OwnedFd::from(child.stderr.take().expect("it is piped"));
        let leader = group.leader().ok_or(io::ErrorKind::NotFound)?;
        let end = spawn_blocking(move || {
            let only_look = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
            // An error says that it has been asked for already, as after a run that was given up.
            let look = || waitid(WaitId::Pid(leader), only_look).err();
            while look() == Some(rustix::io::Errno::INTR) {}
        });
        let (out, err) = (pipe::Receiver::from_owned_fd(out)?, pipe::Receiver::from_owned_fd(err)?);
        Ok(Script { group, end, out, err })
    }

    /// Takes all that the script prints until it ends. It never waits for a full pipe.
    async fn listen(&mut self, tail: &mut Tail) -> io::Result<ExitStatus> {
        let Script { group, end, out, err } = self;
        let (mut first, mut second) = (vec![0; CHUNK], vec![0; CHUNK]);
        let (mut out_ended, mut err_ended) = (false, false);
        let (mut exit, mut rest) = (None, Instant::now());
        while !(out_ended && err_ended && exit.is_some()) {
            tokio::select! {
                count = read(out, &mut first), if !out_ended => {
                    out_ended = count == 0;
                    tail.push(&first[..count]);
                }
                count = read(err, &mut second), if !err_ended => {
                    err_ended = count == 0;
                    tail.push(&second[..count]);
                }
                ended = &mut *end, if exit.is_none() => {
                    ended.map_err(io::Error::other)?;
                    // Others of the group may keep the pipes open.
                    exit = Some(group.end()?);
                    rest = Instant::now() + REST;
                }
                () = sleep_until(rest), if exit.is_some() => break,
            }
        }
        Ok(exit.expect("the loop ends with it"))
    }
}

fn judge(exit: ExitStatus, output: String) -> Finding {
    let status = match exit.code() {
        Some(0) => Status::Passing,
        Some(1) => Status::Warning,
        Some(_) | None => Status::Critical,
    };
    let is_silent = output.is_empty() && status != Status::Passing;
    let output = if is_silent { format!("the script ended with {exit}") } else { output };
    Finding { status, output }
}

/// How many bytes have come; 0 at the end, which an error is too.
async fn read(pipe: &mut (impl AsyncRead + Unpin), buffer: &mut [u8]) -> usize {
    pipe.read(buffer).await.unwrap_or(0)
}

/// The processes of a script.
struct Group(Option<Child>);

impl Group {
    fn leader(&self) -> Option<Pid> {
        let id = self.0.as_ref().and_then(|child| i32::try_from(child.id()).ok());
        id.and_then(Pid::from_raw)
    }

    /// Kills what is left of the group. Its leader's number is its own until somebody asks how it has
    /// ended, so that comes last: then the number can soon be that of others.
    fn kill(&self) {
        if let Some(leader) = self.leader() {
            // An error says that nobody is left.
            let _ = kill_process_group(leader, Signal::KILL);
        }
    }

    /// How the leader has ended, which is certain by now. The others end with it.
    fn end(&mut self) -> io::Result<ExitStatus> {
        self.kill();
        self.0.take().ok_or(io::ErrorKind::NotFound)?.wait()
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        self.kill();
        if let Some(mut child) = self.0.take()
            && !matches!(child.try_wait(), Ok(Some(_)))
        {
            // It stays in the table of processes until somebody asks how it has ended.
            std::thread::spawn(move || drop(child.wait()));
        }
    }
}

/// The end of an output: that is where scripts say what went wrong.
#[derive(Debug, Default)]
struct Tail {
    bytes: VecDeque<u8>,
    total: u64,
}

impl Tail {
    fn push(&mut self, bytes: &[u8]) {
        self.total += bytes.len() as u64;
        let kept = &bytes[bytes.len().saturating_sub(TAIL_MAX)..];
        let excess = (self.bytes.len() + kept.len()).saturating_sub(TAIL_MAX);
        self.bytes.drain(..excess);
        self.bytes.extend(kept);
    }

    fn text(mut self) -> String {
        let bytes = self.bytes.make_contiguous();
        if self.total == bytes.len() as u64 {
            return String::from_utf8_lossy(bytes).into_owned();
        }
        // Half a character at the beginning is left out.
        let start = bytes.iter().take(3).take_while(|byte| **byte & 0xc0 == 0x80).count();
        let text = String::from_utf8_lossy(&bytes[start..]);
        format!("the last {} of {} bytes:\n{text}", bytes.len(), self.total)
    }
}

/// What is kept, with room for what is said of it.
const TAIL_MAX: usize = OUTPUT_MAX - 96;

/// So much is read at once.
const CHUNK: usize = 4096;

/// How long the pipes may stay open behind a script that has ended, by processes that have left its
/// group.
const REST: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests {
    use super::{TAIL_MAX, Tail};

    #[test]
    fn the_end_of_a_long_output_is_kept() {
        let mut tail = Tail::default();
        tail.push(b"short");
        assert_eq!(tail.bytes, *b"short");
        for _ in 0..1000 {
            tail.push("0123456789€".as_bytes());
            assert!(tail.bytes.len() <= TAIL_MAX);
        }
        tail.push(b"the end");
        let text = tail.text();
        assert!(text.starts_with("the last 4000 of 13012 bytes:\n"), "{text}");
        assert!(text.ends_with("0123456789€the end") && !text.contains('\u{fffd}'));
        let mut tail = Tail::default();
        tail.push(&[b'x'; 10_000]);
        assert_eq!(tail.bytes.len(), TAIL_MAX);
    }
}
