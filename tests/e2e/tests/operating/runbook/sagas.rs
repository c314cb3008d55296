//! Sagas in a backup, and the commands that change many sagas.

use super::restores::{back_up, kill_all, restore_all};
use super::site::{expect, run, running_hosts, running_site};
use anyhow::{Context, Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::http::{self, ReceivedRequest};
use e2e::operator::wait_until;
use e2e::servers::{ServerKind, quorate_command};
use e2e::tx_server::TxServer;
use serde_json::{Value, json};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;

/// An ensemble, a transaction server, and a service that refuses a try after its cancel.
pub(super) struct Bank {
    pub(super) ensemble: Ensemble,
    pub(super) server: TxServer,
    pub(super) url: String,
    service: Arc<Mutex<ServiceState>>,
}

#[derive(Default)]
struct ServiceState {
    /// The paths that respond with 503.
    broken: Vec<&'static str>,
    /// Whether all paths respond with 401.
    rejects_token: bool,
    /// The path and the body of each call that has worked.
    calls: Vec<String>,
}

impl Bank {
    fn start(broken: &[&'static str]) -> Result<Bank> {
        Bank::start_with(&ServerKind::QUORATE, "", broken)
    }

    /// `databases` is the text of the databases file.
    pub(super) fn start_with(
        kind: &ServerKind,
        databases: &str,
        broken: &[&'static str],
    ) -> Result<Bank> {
        let ensemble = running_site(kind, &[1, 2, 3], &[])?;
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let url = format!("http://{}", listener.local_addr()?);
        let state = ServiceState { broken: broken.to_vec(), ..ServiceState::default() };
        let service = Arc::new(Mutex::new(state));
        let shared = Arc::clone(&service);
        thread::spawn(move || {
            listener.incoming().flatten().for_each(|it| drop(serve(&it, &shared)))
        });
        let hosts = running_hosts(&ensemble);
        let server =
            TxServer::start(quorate_command("tx")?, &hosts, databases, &["--allow", &url])?;
        Ok(Bank { ensemble, server, url, service })
    }

    pub(super) fn repair(&self) {
        self.service.lock().expect("no thread panics").broken.clear();
    }

    /// The paths that were called for one transfer since the last use.
    pub(super) fn take_calls(&self, key: &str) -> String {
        let calls = &mut self.service.lock().expect("no thread panics").calls;
        let suffix = format!(" {key:?}");
        let own = calls.extract_if(.., |call| call.ends_with(&suffix));
        Vec::from_iter(own.map(|call| call.replace(&suffix, ""))).join(" ")
    }

    pub(super) fn post(&self, path: &str, body: &Value) -> Result<Value> {
        let request = format!("POST {path}");
        let (_, response) = http::send(&*self.server.address, &request, &[], &body.to_string())?;
        Ok(serde_json::from_str(&response)?)
    }

    /// Submits a saga with three steps, and returns its id.
    pub(super) fn transfer(&self, key: &str) -> Result<String> {
        let call = |path: &str| json!({ "url": format!("{}/{path}", self.url), "body": key });
        let step =
            |name| json!({ "name": name, "try": call(name), "cancel": call(&format!("un{name}")) });
        let steps = ["debit", "credit", "notify"].map(step);
        let saga = self.post("/v1/sagas", &json!({ "key": key, "steps": steps }))?;
        Ok(saga["id"].as_str().context(saga.to_string())?.to_owned())
    }

    fn tx(&self, words: &[&str]) -> Result<(i32, String)> {
        let hosts = running_hosts(&self.ensemble);
        run(&[&["tx"], words, &["--no-databases", "--server", &hosts]].concat())
    }

    fn expect(&self, words: &[&str], code: i32, part: &str) -> Result<String> {
        let found = self.tx(words)?;
        ensure!(found.0 == code && found.1.contains(part), "{words:?}: {found:?}");
        Ok(found.1)
    }

    pub(super) fn wait_for_list(&self, part: &str, count: usize) -> Result<()> {
        wait_until(&format!("the list has {part:?} {count} times"), || {
            let (_, text) = self.tx(&["list"])?;
            ensure!(text.matches(part).count() == count, "{text}");
            Ok(true)
        })
    }
}

fn serve(stream: &TcpStream, service: &Mutex<ServiceState>) -> Result<()> {
    let request = ReceivedRequest::read(stream)?;
    let path = request.target.split('?').next().context("no path")?.trim_start_matches('/');
    let mut service = service.lock().expect("no thread panics");
    let call = format!("{path} {}", request.body);
    let status = if service.rejects_token {
        401
    } else if service.broken.contains(&path) {
        503
    } else if service.calls.contains(&format!("un{call}")) {
        409
    } else {
        service.calls.push(call);
        200
    };
    http::respond(stream, status)
}

#[test]
fn a_restore_suspends_unfinished_sagas_until_an_operator_decides() -> Result<()> {
    let mut bank = Bank::start(&["credit"])?;
    let ids = ["resume", "compensate", "discard"].map(|key| bank.transfer(key).unwrap());
    bank.wait_for_list("is stuck", 3)?;
    let mut file = back_up(&bank.ensemble, "backup")?;
    bank.server.process.kill()?;
    // The second backup has sagas that are suspended already.
    for next in ["second", "third"] {
        kill_all(&mut bank.ensemble)?;
        restore_all(&mut bank.ensemble, &file, &["--no-wait"])?;
        bank.wait_for_list("suspended after a restore", 3)?;
        file = back_up(&bank.ensemble, next)?;
    }
    bank.repair();
    bank.server.restart()?;
    assert_eq!(bank.transfer("resume")?, ids[0], "its key starts no second saga");
    bank.expect(&["abort", &ids[0]], 1, "is suspended after a restore")?;
    bank.expect(&["show", &ids[0]], 1, &format!("{}: suspended\n", ids[0]))?;
    let request = format!("the cancel of step notify:\n  POST {}/unnotify\n", bank.url);
    bank.expect(&["show", &ids[0]], 1, &request)?;
    bank.expect(&["compensate"], 1, "3 suspended sagas to compensate")?;

    for (id, (key, warning, calls)) in ids.iter().zip([
        ("resume", "still have its rows", "debit debit credit notify"),
        ("compensate", "undoes it twice", "debit unnotify uncredit undebit"),
        ("discard", "is done twice", "debit"),
    ]) {
        bank.expect(&[key, id], 1, warning)?;
        bank.expect(&[key, id, "--yes"], 0, "1 changed")?;
        bank.wait_for_list(id, 0)?;
        assert_eq!(bank.take_calls(key), calls);
    }
    bank.expect(&["list"], 0, "nothing is in doubt in the ensemble; no database was checked\n")?;
    Ok(())
}

#[test]
fn a_running_ensemble_gets_back_only_the_sagas_that_it_has_lost() -> Result<()> {
    let mut bank = Bank::start(&["credit"])?;
    bank.transfer("order")?;
    bank.wait_for_list("is stuck", 1)?;
    let (file, hosts) = (back_up(&bank.ensemble, "backup")?, running_hosts(&bank.ensemble));
    let restore = ["restore", &file, "--server", &hosts, "--path", "/", "--yes"];
    ensure!(!expect(&restore, 0, "is skipped")?.contains("suspended"));

    bank.server.process.kill()?;
    expect(&["shell", "--server", &hosts, "deleteall", "/quorate"], 0, "")?;
    expect(&restore, 0, "1 unfinished sagas are suspended")?;
    bank.repair();
    bank.server.restart()?;
    bank.expect(&["resume", "--yes"], 0, "1 changed")?;
    bank.wait_for_list("saga-", 0)?;
    assert_eq!(bank.take_calls("order"), "debit debit credit notify");
    Ok(())
}

#[test]
fn a_retry_after_a_restore_does_not_pay_twice() -> Result<()> {
    let mut bank = Bank::start(&[])?;
    let id = bank.transfer("order")?;
    bank.wait_for_list(&id, 0)?;
    let begin = json!({ "key": "block" });
    let block = bank.post("/v1/transactions", &begin)?;
    let block = block["id"].as_str().context("no id")?;
    let outcome = bank.post(&format!("/v1/transactions/{block}/commit"), &json!({}))?;
    assert_eq!(outcome["state"], "committed");
    let (file, hosts) = (back_up(&bank.ensemble, "backup")?, running_hosts(&bank.ensemble));

    for is_running in [true, false] {
        bank.server.process.kill()?;
        if is_running {
            expect(&["shell", "--server", &hosts, "deleteall", "/quorate"], 0, "")?;
            expect(&["restore", &file, "--server", &hosts, "--path", "/", "--yes"], 0, "")?;
        } else {
            kill_all(&mut bank.ensemble)?;
            restore_all(&mut bank.ensemble, &file, &["--no-wait"])?;
        }
        bank.server.restart()?;
        assert_eq!(bank.transfer("order")?, id);
        let refusal = bank.post("/v1/transactions", &begin)?.to_string();
        ensure!(refusal.contains(&format!("{block}, which may have committed")), "{refusal}");
    }
    assert_eq!(bank.take_calls("order"), "debit credit notify");
    Ok(())
}

#[test]
fn a_rejected_token_does_not_compensate_a_resumed_saga_that_has_committed() -> Result<()> {
    let mut bank = Bank::start(&["notify"])?;
    let id = bank.transfer("order")?;
    bank.wait_for_list("is stuck", 1)?;
    let file = back_up(&bank.ensemble, "backup")?;
    bank.repair();
    bank.wait_for_list(&id, 0)?;

    bank.server.process.kill()?;
    kill_all(&mut bank.ensemble)?;
    restore_all(&mut bank.ensemble, &file, &["--no-wait"])?;
    bank.service.lock().unwrap().rejects_token = true;
    bank.server.restart()?;
    bank.expect(&["resume", &id, "--yes"], 0, "1 changed")?;
    bank.wait_for_list("is stuck", 1)?;
    bank.service.lock().unwrap().rejects_token = false;
    bank.wait_for_list(&id, 0)?;
    assert_eq!(bank.take_calls("order"), "debit credit notify debit credit notify");
    Ok(())
}

#[test]
fn a_resumed_saga_does_not_ship_what_was_refunded_after_the_backup() -> Result<()> {
    let mut bank = Bank::start(&["ship"])?;
    let call = |path: &str| json!({ "url": format!("{}/{path}", bank.url), "body": "order" });
    let pay = json!({ "name": "pay", "try": call("pay"), "cancel": call("unpay") });
    let steps = [pay, json!({ "name": "ship", "try": call("ship") })];
    let saga = bank.post("/v1/sagas", &json!({ "steps": steps }))?;
    let id = saga["id"].as_str().context("no id")?;
    let steps = [json!({ "action": format!("{}/ship", bank.url) })];
    let dtm = json!({ "gid": "g", "trans_type": "saga", "steps": steps, "payloads": ["1"] });
    bank.post("/api/dtmsvr/submit", &dtm)?;
    bank.wait_for_list("is stuck", 2)?;
    let file = back_up(&bank.ensemble, "backup")?;
    bank.expect(&["abort", id], 0, "")?;
    bank.wait_for_list(id, 0)?;

    bank.server.process.kill()?;
    kill_all(&mut bank.ensemble)?;
    restore_all(&mut bank.ensemble, &file, &["--no-wait"])?;
    bank.repair();
    bank.server.restart()?;
    bank.expect(&["resume", id, "--yes"], 0, "1 changed")?;
    bank.wait_for_list(id, 0)?;
    assert_eq!(bank.take_calls("order"), "pay unpay unpay");
    bank.expect(&["show", id], 0, "reason: pay: 409")?;
    bank.expect(&["resume", "g", "--yes"], 1, "1 left alone: DTM's barrier").map(drop)
}

#[test]
fn sagas_with_a_wrong_url_take_two_commands() -> Result<()> {
    let bank = Bank::start(&["credit", "uncredit"])?;
    let ids = Vec::from_iter((0..30).map(|key| bank.transfer(&key.to_string()).unwrap()));
    bank.wait_for_list("the try of step credit is stuck", 30)?;
    let (credit, uncredit) = (format!("{}/credit", bank.url), format!("{}/uncredit", bank.url));
    let shown = bank.expect(&["show", &ids[7]], 1, &format!("  POST {credit}\n"))?;
    ensure!(shown.contains("  quorate-step: credit\n") && shown.contains("  \"7\"\n"), "{shown}");

    bank.expect(&["abort", "--service", &uncredit, "--yes"], 0, "0 sagas to abort")?;
    bank.expect(&["give-up", "--state", "stuck", "--yes"], 1, "30 left alone")?;
    bank.expect(&["abort", "--service", &credit], 1, "nothing was changed")?;
    bank.expect(&["list", "--state", "running"], 1, "30 selected")?;
    bank.expect(&["abort", "--service", &credit, "--yes"], 0, "30 changed")?;
    bank.wait_for_list("the cancel of step credit is stuck", 30)?;
    let changed = bank.expect(&["give-up", "--service", &uncredit, "--yes"], 0, "30 changed")?;
    ensure!(changed.contains(&format!("{}: step credit\n", ids[7])), "{changed}");
    bank.wait_for_list("saga-", 0)?;
    assert_eq!(bank.take_calls("7"), "debit undebit");

    let open = json!({ "gid": "open", "trans_type": "xa", "timeout_to_fail": 600 });
    bank.post("/api/dtmsvr/prepare", &open)?;
    bank.expect(&["list"], 0, "gid \"open\": in progress").map(drop)
}

/// Behind a service that hangs, most calls wait in the queue. Here no server is left to send them.
#[test]
fn an_operator_can_handle_calls_that_have_not_been_sent() -> Result<()> {
    let mut bank = Bank::start(&["credit", "uncredit"])?;
    let ids = Vec::from_iter((0..5).map(|key| bank.transfer(&key.to_string()).unwrap()));
    bank.wait_for_list("the try of step credit is stuck", 5)?;
    bank.server.process.kill()?;
    let (credit, uncredit) = (format!("{}/credit", bank.url), format!("{}/uncredit", bank.url));
    bank.expect(&["abort", "--service", &credit, "--yes"], 0, "5 changed")?;

    bank.expect(
        &["show", &ids[0]],
        0,
        &format!("the cancel of step credit:\n  POST {uncredit}\n"),
    )?;
    bank.expect(&["give-up", &ids[0], "debit"], 1, "has failed or is next")?;
    bank.expect(&["give-up", &ids[0], "credit"], 0, "abandoned")?;
    bank.expect(&["give-up", "--state", "compensating", "--yes"], 1, "5 left alone")?;
    bank.expect(&["give-up", "--service", &uncredit, "--state", "stuck"], 0, "0 steps")?;
    bank.expect(&["give-up", "--service", &uncredit, "--yes"], 0, "4 of them have not failed")?;
    bank.server.restart()?;
    bank.wait_for_list("saga-", 0)?;
    assert_eq!(["0", "4"].map(|key| bank.take_calls(key)), ["debit undebit"; 2]);
    Ok(())
}
