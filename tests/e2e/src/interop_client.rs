//! Helper programs that use third-party clients to access the same znodes as our clients. These
//! programs read commands from stdin and report results on stdout.

use crate::servers::{Server, tool_cache_dir};
use crate::signals::KilledOnDrop;
use anyhow::{Context, Result, ensure};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::io::{BufRead, BufReader, Write};
use std::process::{ChildStdin, ChildStdout, Command, Stdio};
use tempfile::NamedTempFile;

/// A program that runs until its stdin is closed. It is killed on drop.
pub struct InteropClient {
    /// The process.
    pub process: KilledOnDrop,
    input: Option<ChildStdin>,
    /// The program's stdout, or `None` once a listener thread has taken it.
    output: Option<BufReader<ChildStdout>>,
    /// The program's source file, kept until the program has exited.
    source: Option<NamedTempFile>,
}

impl InteropClient {
    /// Starts any command.
    pub fn start(mut command: Command) -> Result<InteropClient> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = KilledOnDrop(command.spawn().with_context(|| format!("{command:?}"))?);
        let output = process.stdout.take().map(BufReader::new);
        Ok(InteropClient { input: process.stdin.take(), process, output, source: None })
    }

    /// Starts a Python program that uses kazoo. Its argument is the server's address.
    pub fn kazoo(server: &Server, source: &str) -> Result<InteropClient> {
        InteropClient::kazoo_at(&server.address().to_string(), source)
    }

    /// Starts a Python program that uses kazoo. Its argument is the list of server addresses.
    pub fn kazoo_at(servers: &str, source: &str) -> Result<InteropClient> {
        let mut command =
            Command::new(tool_cache_dir()?.join("kazoo-suite/venv-2.11.0/bin/python"));
        command.args(["-c", source, servers]);
        InteropClient::start(command)
    }

    /// Starts a Java class that uses Curator. Its argument is the server's address.
    pub fn curator(server: &Server, source: &str) -> Result<InteropClient> {
        InteropClient::curator_at(&server.address().to_string(), source)
    }

    /// Starts a Java class that uses Curator. Its argument is the list of server addresses.
    pub fn curator_at(servers: &str, source: &str) -> Result<InteropClient> {
        let mut file = tempfile::Builder::new().suffix(".java").tempfile()?;
        file.write_all(source.as_bytes())?;
        let mut command = Command::new("java");
        command.args(["-XX:TieredStopAtLevel=1", "-cp", "/usr/share/java/*"]);
        command.arg(file.path()).arg(servers);
        let mut client = InteropClient::start(command)?;
        client.source = Some(file);
        Ok(client)
    }

    /// Waits for the program's next line of output.
    pub fn read_line(&mut self) -> Result<String> {
        let mut line = String::new();
        self.output.as_mut().context("a thread listens")?.read_line(&mut line)?;
        ensure!(!line.is_empty(), "it has ended: {:?}", self.process.wait());
        Ok(line.trim().to_owned())
    }

    /// Spawns a thread that passes each line of output to the callback. When the output ends, the
    /// thread passes `None`.
    pub fn on_each_line(&mut self, mut on_line: impl FnMut(Option<String>) + Send + 'static) {
        let output = self.output.take();
        std::thread::spawn(move || {
            output
                .into_iter()
                .flat_map(BufRead::lines)
                .flatten()
                .for_each(|line| on_line(Some(line)));
            on_line(None);
        });
    }

    /// Sends the program a command.
    pub fn send_line(&mut self, command: &str) -> Result<()> {
        let input = self.input.as_mut().context("its input has ended")?;
        writeln!(input, "{command}")?;
        Ok(input.flush()?)
    }

    /// Sends the program a command and waits for its next line of output.
    pub fn send_and_read_line(&mut self, command: &str) -> Result<String> {
        self.send_line(command)?;
        self.read_line()
    }

    /// Whether the program prints nothing for 200 ms.
    pub fn is_silent(&mut self) -> Result<bool> {
        let output = self.output.as_ref().context("a thread listens")?;
        let mut fds = [PollFd::new(output.get_ref(), PollFlags::IN)];
        let moment = Timespec { tv_sec: 0, tv_nsec: 200_000_000 };
        Ok(poll(&mut fds, Some(&moment))? == 0)
    }

    /// Closes the program's stdin and waits for its exit code.
    pub fn close_and_wait(mut self) -> Result<i32> {
        drop(self.input.take());
        self.process.wait()?.code().context("a signal has ended it")
    }
}
