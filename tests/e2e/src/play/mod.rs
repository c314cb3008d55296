//! Runs a program against one server and records what its clients see.
//!
//! After each step that can affect other clients, every client sends a ping and reads until it gets
//! the reply. That reply arrives after all events of the step, so a transcript depends only on the
//! program and the server's behaviour. At the end the whole tree is read and then deleted.

mod client;
mod describe;
mod finish;
mod four_letter_words;
mod names;

pub use client::{Client, ReceivedItem, SessionCredentials};
pub use describe::op_name;
pub use four_letter_words::COMPARED_WORDS;
pub use names::{SymbolicNames, derived_password};

use crate::coverage::Coverage;
use crate::program::{ClientIndex, ConnectParams, Program, Request, Step};
use crate::raw::{self, Connection};
use crate::servers::Server;
use anyhow::{Context, Result, ensure};

/// What the clients saw, as text that can be compared with that of another server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Transcript {
    /// The lines of each step. The last entry is the final tree.
    pub steps: Vec<Vec<String>>,
    /// Why the run was aborted, for example because the server accepts no connections.
    pub failure: Option<String>,
}

/// The name and the password of the superuser on servers under test.
pub const SUPER_USER: &str = "super:secret";
/// The line of `zoo.cfg` that makes [`SUPER_USER`] the superuser.
pub const SUPER_DIGEST: &str =
    "DigestAuthenticationProvider.superDigest=super:lK75jTNcA+U9vtVEw5vB51mj/w4=";

/// Runs a program. Afterwards the server is as before, except for zxids and counters.
#[must_use]
pub fn run_program(server: &mut Server, program: &Program) -> (Transcript, Coverage) {
    let mut runner = ProgramRunner {
        server,
        names: SymbolicNames::default(),
        coverage: Coverage::default(),
        transcript: Transcript::default(),
        clients: Vec::new(),
        supervisor: Client::default(),
        abandoned: Vec::new(),
        lines: Vec::new(),
    };
    if let Err(error) = runner.run(program) {
        runner.transcript.steps.push(std::mem::take(&mut runner.lines));
        runner.transcript.failure = Some(format!("{error:#}"));
    }
    (runner.transcript, runner.coverage)
}

struct ProgramRunner<'a> {
    server: &'a mut Server,
    names: SymbolicNames,
    coverage: Coverage,
    transcript: Transcript,
    clients: Vec<Client>,
    /// A superuser client that is not part of the program. It reads and deletes the tree.
    supervisor: Client,
    /// Sessions that no client uses any more. They are closed after the program.
    abandoned: Vec<SessionCredentials>,
    /// The lines of the current step so far.
    lines: Vec<String>,
}

/// The maximum number of clients in a program.
pub const SLOT_MAX: ClientIndex = 8;

impl ProgramRunner<'_> {
    fn run(&mut self, program: &Program) -> Result<()> {
        self.connect_supervisor(&ConnectParams::new_session()).context("at the start")?;
        self.names.set_base_zxid(self.supervisor.last_zxid);
        for step in &program.steps {
            self.run_step(step)?;
            self.transcript.steps.push(std::mem::take(&mut self.lines));
        }
        self.finish()?;
        self.transcript.steps.push(std::mem::take(&mut self.lines));
        Ok(())
    }

    fn connect_supervisor(&mut self, params: &ConnectParams) -> Result<()> {
        let address = self.server.address();
        let items = self.supervisor.connect(address, params, &[])?;
        for item in items.iter().take(1) {
            self.lines
                .push(format!("supervisor {}", describe::describe_item(item, &mut self.names)));
        }
        let items = self.supervisor.exchange(&[Request::auth("digest", SUPER_USER)])?;
        ensure!(self.supervisor.is_connected(), "the supervisor was refused: {items:?}");
        Ok(())
    }

    fn run_step(&mut self, step: &Step) -> Result<()> {
        self.coverage.count_step(step);
        match step {
            Step::Connect { slot, hello: params, requests } => {
                self.connect(*slot, params, requests)?
            }
            Step::Burst { slot, requests } => {
                let items = self.client(*slot)?.exchange(requests)?;
                self.record_received(*slot, &items);
            }
            Step::Last { slot, requests } => {
                let items = self.client(*slot)?.exchange_until_closed(requests)?;
                self.record_received(*slot, &items);
            }
            Step::Drop { slot } => {
                let items = self.client(*slot)?.drop_connection()?;
                self.record_received(*slot, &items);
            }
            Step::Garbage { slot, bytes } => {
                let items = self.client(*slot)?.send_and_drain(bytes)?;
                self.record_received(*slot, &items);
            }
            Step::Stray { bytes } => self.send_stray_bytes(bytes)?,
            Step::Word { word } => {
                let reply = raw::four_letter_word(self.server.address(), word)?;
                let stable = four_letter_words::comparable_reply(word, &reply, &self.names);
                self.lines.push(format!("{word} {stable}"));
            }
            Step::Restart { kill } => self.restart(*kill)?,
        }
        if affects_other_clients(step) {
            self.drain_other_clients(acting_client(step))
        } else {
            Ok(())
        }
    }

    fn client(&mut self, slot: ClientIndex) -> Result<&mut Client> {
        ensure!(
            slot < SLOT_MAX,
            "there is no client {slot}: they are numbered from 0 to {}",
            SLOT_MAX - 1
        );
        if self.clients.len() <= slot {
            self.clients.resize_with(slot + 1, Client::default);
        }
        Ok(&mut self.clients[slot])
    }

    fn record_received(&mut self, slot: ClientIndex, items: &[ReceivedItem]) {
        for item in items {
            self.coverage.count_item(item);
            let line = describe::describe_item(item, &mut self.names);
            self.lines.push(format!("{slot}: {line}"));
        }
    }

    fn connect(
        &mut self,
        slot: ClientIndex,
        params: &ConnectParams,
        requests: &[Request],
    ) -> Result<()> {
        let address = self.server.address();
        let client = self.client(slot)?;
        let before = client.session.clone();
        let mut old = client.detach_connection();
        if !params.resumes_session {
            old.drop_connection()?;
        }
        let items = client.connect(address, params, requests)?;
        let renewed = client.session == before;
        if params.resumes_session && client.is_connected() && renewed {
            // The server closes a session's old connection when the session resumes on a new one.
            let items = old.exchange_until_closed(&[])?;
            self.record_received(slot, &items);
        } else {
            old.drop_connection()?;
        }
        if !renewed && let Some(session) = before {
            self.abandoned.push(session);
        }
        self.record_received(slot, &items);
        Ok(())
    }

    fn send_stray_bytes(&mut self, bytes: &[u8]) -> Result<()> {
        let mut connection = Connection::open(self.server.address())?;
        connection.send(bytes);
        connection.shutdown_write();
        let (reply, ended) = connection.receive_to_end()?;
        self.lines.push(format!("stray ended={ended} replied={}", !reply.is_empty()));
        Ok(())
    }

    fn restart(&mut self, kill: bool) -> Result<()> {
        if kill {
            self.server.kill()?
        } else {
            self.server.stop()?
        }
        self.clients.iter_mut().for_each(Client::abandon_connection);
        self.supervisor.abandon_connection();
        self.server.start_again()?;
        self.connect_supervisor(&ConnectParams::resume_session())
    }

    /// Reads what the other clients have received in this step. The client that performed the step
    /// (`acting`) is skipped, because its replies have already been read.
    fn drain_other_clients(&mut self, acting: Option<ClientIndex>) -> Result<()> {
        for (slot, client) in self.clients.iter_mut().enumerate() {
            if Some(slot) != acting && client.is_connected() {
                client.send_with_ping(&[]);
            }
        }
        for slot in 0..self.clients.len() {
            if Some(slot) != acting && self.clients[slot].is_connected() {
                let items = self.clients[slot].finish_exchange()?;
                self.record_received(slot, &items);
            }
        }
        Ok(())
    }
}

fn acting_client(step: &Step) -> Option<ClientIndex> {
    match step {
        Step::Connect { slot, .. }
        | Step::Burst { slot, .. }
        | Step::Last { slot, .. }
        | Step::Garbage { slot, .. }
        | Step::Drop { slot } => Some(*slot),
        Step::Stray { .. } | Step::Word { .. } | Step::Restart { .. } => None,
    }
}

/// Whether other clients can see an effect of the step.
fn affects_other_clients(step: &Step) -> bool {
    match step {
        Step::Connect { .. } | Step::Last { .. } => true,
        Step::Burst { requests, .. } => requests.iter().any(Request::is_write),
        Step::Drop { .. }
        | Step::Garbage { .. }
        | Step::Stray { .. }
        | Step::Word { .. }
        | Step::Restart { .. } => false,
    }
}
