//! The znodes of transactions, sagas and messages: outcomes, idempotency keys and unfinished calls.

use super::fixture::{Fixture, Query, includes, wait_for_responses};
use anyhow::{Context, Result, ensure};
use e2e::http::{self, ReceivedRequest};
use e2e::operator::{wait_until, wait_within};
use e2e::servers::quorate_command;
use e2e::tx_server::TxServer;
use serde::Deserialize;
use serde_json::{Value, json};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

/// The unfinished work ends with the same calls and outcomes as under the old release.
pub(super) fn check(fixture: &Fixture) -> Result<()> {
    let recorded: RecordedTransactions = fixture.expected()?;
    let service = Service::start(recorded.service_port)?;
    let mut ensemble = fixture.ensemble("zab", &[1])?;
    ensemble.start_all()?;
    let allow = ["--allow", &format!("http://127.0.0.1:{}/", recorded.service_port)];
    let hosts = ensemble.address(0).to_string();
    let mut server = TxServer::start(quorate_command("tx")?, &hosts, "", &allow)?;
    wait_for_responses(&server.address, &recorded.suspended)?;
    for command in &recorded.commands {
        let words = Vec::from_iter(command.iter().map(String::as_str));
        let (has_succeeded, text) = server.run_tx_command(&words)?;
        ensure!(has_succeeded, "{command:?}: {text}");
    }
    wait_until("the service has its calls", || service.check(&recorded.calls).map(|()| true))?;
    wait_for_responses(&server.address, &recorded.outcomes)?;
    let id = begin(&server)?["id"].take();
    let commit = format!("POST /v1/transactions/{}/commit", id.as_str().context("no id")?);
    call(&server, &commit, "{}")?;

    ensemble.kill(0)?;
    ensemble.start_all()?;
    server.restart()?;
    wait_for_responses(&server.address, &recorded.outcomes).context("after a restart")?;
    wait_until("the new key leads to its commit", || {
        let repeated = begin(&server)?;
        ensure!(includes(&repeated, &json!({ "id": id, "state": "committed" })), "{repeated}");
        Ok(true)
    })?;
    service.check(&recorded.calls)
}

#[derive(Deserialize)]
struct RecordedTransactions {
    /// The port in the stored URLs.
    service_port: u16,
    /// The states of the sagas that wait for an operator.
    suspended: Vec<Query>,
    /// The operator's decisions on them, as arguments of `quorate tx`.
    commands: Vec<Vec<String>>,
    /// The outcomes and idempotency keys, once all work has ended.
    outcomes: Vec<Query>,
    /// The calls with which it has ended, without repetitions.
    calls: Vec<Value>,
}

fn begin(server: &TxServer) -> Result<Value> {
    call(server, "POST /v1/transactions", r#"{"key": "today"}"#)
}

fn call(server: &TxServer, request: &str, body: &str) -> Result<Value> {
    let (status, text) = http::send(&*server.address, request, &[], body)?;
    ensure!(status < 300, "{request}: {status} {text}");
    Ok(serde_json::from_str(&text)?)
}

/// Only the calls of one transaction have an order.
fn by_transaction(mut calls: Vec<Value>) -> Value {
    calls.sort_by_key(|call| call["headers"]["quorate-transaction"].to_string());
    Value::Array(calls)
}

/// Accepts all calls, and notes them. It releases its port on drop.
struct Service {
    port: u16,
    calls: Arc<Mutex<Vec<ReceivedRequest>>>,
}

impl Service {
    /// The stored URLs dictate the port, so this waits while another test has it.
    fn start(port: u16) -> Result<Service> {
        let mut bound = None;
        wait_within(PORT_WAIT_MAX, &format!("port {port} is free"), || {
            bound = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).ok();
            Ok(bound.is_some())
        })?;
        let listener = bound.expect("the wait has ended");
        let calls = Arc::<Mutex<Vec<ReceivedRequest>>>::default();
        let shared = Arc::downgrade(&calls);
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                // A server repeats a call that fails here.
                let call = ReceivedRequest::read(&stream);
                let Some(calls) = shared.upgrade() else { return };
                if let Ok(call) = call {
                    calls.lock().expect("no thread panics").push(call);
                    let _ = http::respond(&stream, 200);
                }
            }
        });
        Ok(Service { port, calls })
    }

    /// Compares the calls so far, without repetitions.
    fn check(&self, expected: &[Value]) -> Result<()> {
        let mut distinct = Vec::new();
        for call in self.calls.lock().expect("no thread panics").iter() {
            let call = json!({ "target": call.target, "headers": call.headers, "body": call.body });
            if !distinct.contains(&call) {
                distinct.push(call);
            }
        }
        let (found, expected) = (by_transaction(distinct), by_transaction(expected.to_vec()));
        ensure!(includes(&found, &expected), "the calls are {found} instead of {expected}");
        Ok(())
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        // The next connection makes the thread see that the list is gone.
        self.calls = Arc::default();
        let _ = TcpStream::connect((Ipv4Addr::LOCALHOST, self.port));
    }
}

const PORT_WAIT_MAX: Duration = Duration::from_mins(5);
