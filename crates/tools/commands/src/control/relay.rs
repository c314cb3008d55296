//! `quorate relay`: connects stdin and stdout to the control socket. `quorate backup --pod` runs it
//! in the server's container.
//!
//! Invariant: it exits when either side closes, so an abandoned backup keeps no snapshot open.

use crate::backup::stdout_file;
use crate::control::ControlConnection;
use anyhow::Result;
use std::io::{self, ErrorKind, Read, Write};
use std::path::Path;
use std::process::ExitCode;
use std::sync::mpsc;
use std::thread;

/// Runs `relay` for the server that has this data directory.
pub fn relay(data_dir: &Path) -> ExitCode {
    run(data_dir).map_or_else(crate::report_failure, |()| ExitCode::SUCCESS)
}

fn run(data_dir: &Path) -> Result<()> {
    let responses = ControlConnection::open(data_dir, "see the pod's log")?.0.into_inner();
    let requests = responses.try_clone()?;
    let output = stdout_file()?;
    let (input_ended, first_end) = mpsc::channel();
    let output_ended = input_ended.clone();
    thread::spawn(move || input_ended.send(copy(io::stdin(), requests)));
    thread::spawn(move || output_ended.send(copy(responses, output)));
    Ok(first_end.recv()??)
}

/// [`io::copy`] would use `splice`, which can keep a pipe locked while it waits for the socket.
fn copy(mut input: impl Read, mut output: impl Write) -> io::Result<()> {
    let mut buffer = vec![0; BUFFER_BYTES];
    loop {
        match input.read(&mut buffer) {
            Ok(0) => return Ok(()),
            Ok(count) => output.write_all(&buffer[..count])?,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
}

/// The capacity of a pipe.
const BUFFER_BYTES: usize = 64 << 10;
