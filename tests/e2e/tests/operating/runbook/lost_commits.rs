//! Transactions and sagas after the ensemble has lost writes, by `quorate recover` or by a copy of
//! an older disk.

use super::restores::{beside, kill_all};
use super::sagas::Bank;
use super::site::{expect, zoo_cfg};
use super::write;
use anyhow::{Context, Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::operator::{copy_directory, wait_until};
use e2e::servers::ServerKind;
use serde_json::{Value, json};
use std::path::Path;
use std::thread;
use test_env::databases::{DatabaseKind, DatabaseServer};

/// Two databases with one account each, and a saga that waits for its service.
struct Shop {
    bank: Bank,
    from: DatabaseServer,
    to: DatabaseServer,
}

impl Shop {
    fn start(kind: &ServerKind) -> Result<Shop> {
        let from = DatabaseServer::start(DatabaseKind::MariaDb, &[])?;
        let to = DatabaseServer::start(DatabaseKind::MariaDb, &[])?;
        let mut file = String::new();
        for (name, database) in [("from", &from), ("to", &to)] {
            database
                .run_sql("CREATE DATABASE d; CREATE TABLE d.account AS SELECT 100 AS balance")?;
            file.extend([name, " ", &database.connection_string("d"), "\n"]);
        }
        let bank = Bank::start_with(kind, &file, &["credit", "confirm"])?;
        bank.transfer("saga")?;
        bank.wait_for_list("is stuck", 1)?;
        Ok(Shop { bank, from, to })
    }

    fn begin(&self, key: &str) -> Result<Value> {
        self.bank.post("/v1/transactions", &json!({ "key": key, "retry": true, "timeout": 600 }))
    }

    fn begin_id(&self, key: &str) -> Result<String> {
        let begun = self.begin(key)?;
        Ok(begun["id"].as_str().context(begun.to_string())?.to_owned())
    }

    fn post(&self, id: &str, verb: &str, body: &Value) -> Result<Value> {
        self.bank.post(&format!("/v1/transactions/{id}/{verb}"), body)
    }

    /// Moves 10, and kills the second database and the transaction server after the first database
    /// has committed.
    fn commit_half(&mut self, id: &str) -> Result<()> {
        for (name, database, amount) in [("from", &self.from, -10), ("to", &self.to, 10)] {
            let branch = self.post(id, "branches", &json!({ "database": name }))?;
            let statements = |field: &str| {
                let all = branch[field].as_array().into_iter().flatten();
                Vec::from_iter(all.filter_map(Value::as_str)).join("; ")
            };
            let work = format!("UPDATE d.account SET balance = balance + {amount}");
            database.run_sql(&[statements("begin"), work, statements("prepare")].join("; "))?;
        }
        // The lock lets the branch vote, but not commit.
        let sleeper = "SELECT id FROM information_schema.processlist WHERE info = 'DO SLEEP(600)'";
        thread::scope(|scope| {
            scope.spawn(|| self.to.run_sql("FLUSH TABLES WITH READ LOCK; DO SLEEP(600)"));
            wait_until("the lock is held", || Ok(!self.to.run_sql(sleeper)?.is_empty()))?;
            scope.spawn(|| self.post(id, "commit", &json!({})));
            let result = wait_until("one branch commits", || Ok(balance(&self.from)? == "90"));
            for pid in [self.bank.server.process.id(), self.to_pid()?] {
                std::process::Command::new("kill").args(["-9", &pid.to_string()]).status()?;
            }
            result
        })?;
        self.to.kill()?;
        self.to.start_again()
    }

    fn to_pid(&self) -> Result<u32> {
        let file = self.to.run_sql("SELECT @@pid_file")?;
        Ok(std::fs::read_to_string(file)?.trim().parse()?)
    }

    /// Checks that the second branch and the saga wait for the operator, and resolves both.
    fn resolve(&self, id: &str) -> Result<()> {
        let server = &self.bank.server;
        self.bank.wait_for_list("suspended after a restore", 1)?;
        let (is_clean, text) = server.run_tx_command(&["recover"])?;
        let is_listed = |line: &str| line.starts_with(id) && line.contains("lost its outcome");
        ensure!(!is_clean && text.lines().any(is_listed), "{text}");
        self.bank.repair();
        ensure!(server.run_tx_command(&["resume", "--yes"])?.0);
        self.bank.wait_for_list("saga-", 0)?;
        assert_eq!(self.bank.take_calls("saga"), "debit debit credit notify");

        let resolved = server.run_tx_command(&["resolve", id, "commit"])?;
        ensure!(resolved.0, "{resolved:?}");
        assert_eq!([balance(&self.from)?, balance(&self.to)?], ["90", "110"]);
        wait_until("nothing is in doubt", || Ok(server.run_tx_command(&["list"])?.0))
    }
}

fn balance(database: &DatabaseServer) -> Result<String> {
    database.run_sql("SELECT balance FROM d.account")
}

fn copy_disks(ensemble: &mut Ensemble) -> Result<()> {
    kill_all(ensemble)?;
    for n in 0..3 {
        copy_directory(
            &ensemble.data_directory(n),
            Path::new(&beside(ensemble, &format!("d{n}"))),
        )?;
    }
    ensemble.start_all()
}

fn return_to_copies(ensemble: &mut Ensemble) -> Result<()> {
    kill_all(ensemble)?;
    for n in 0..3 {
        ensemble.replace_disk(n)?;
        copy_directory(
            Path::new(&beside(ensemble, &format!("d{n}"))),
            &ensemble.data_directory(n),
        )?;
    }
    ensemble.start_all()
}

/// Waits for two heartbeats of the server, so that it has seen the response to the first.
fn wait_for_heartbeats(bank: &Bank) -> Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    let address = bank.ensemble.address(0).to_string();
    let client = runtime.block_on(quorate_client::Client::connect(&address))?;
    let count = || {
        runtime.block_on(async {
            let mut count = 0;
            for name in client.children("/quorate/tx/leases").await? {
                count += client.get(&format!("/quorate/tx/leases/{name}")).await?.1.version;
            }
            anyhow::Ok(count)
        })
    };
    let before = count()?;
    wait_until("the server writes heartbeats", || Ok(count()? >= before + 2))
}

#[test]
#[ignore = "needs databases"]
fn recover_leaves_a_lost_commit_to_the_operator_and_keeps_the_rest() -> Result<()> {
    let mut shop = Shop::start(&ServerKind::RAFT)?;
    let kept = shop.begin_id("kept")?;
    let call = |path: &str| json!({ "url": format!("{}/{path}", shop.bank.url), "body": "kept" });
    let step = json!({ "name": "stock", "try": call("try"), "confirm": call("confirm") });
    shop.post(&kept, "steps", &step)?;
    assert_eq!(shop.post(&kept, "commit", &json!({}))?["state"], "committing");
    let lost = shop.begin_id("lost")?;
    write(&shop.bank.ensemble, 0, "/is-up-to-date")?;
    shop.bank.ensemble.kill(0)?;
    write(&shop.bank.ensemble, 1, "/has-a-leader")?;
    shop.commit_half(&lost)?;

    let ensemble = &mut shop.bank.ensemble;
    (1..3).try_for_each(|n| ensemble.kill(n))?;
    expect(&["recover", "--yes", "--no-wait", &zoo_cfg(ensemble, 0)?], 0, "only voter")?;
    ensemble.start(0)?;
    ensemble.wait_until_serving(0)?;
    shop.bank.server.restart()?;
    let refused = shop.begin("lost")?;
    ensure!(refused["error"].to_string().contains("may have committed"), "{refused}");
    shop.resolve(&lost)?;
    assert_eq!(shop.bank.take_calls("kept"), "try confirm");
    for (key, id) in [("kept", kept), ("lost", lost)] {
        assert_eq!(shop.begin_id(key)?, id);
    }
    Ok(())
}

#[test]
#[ignore = "needs databases"]
fn a_branch_of_a_later_server_reveals_an_older_disk() -> Result<()> {
    let mut shop = Shop::start(&ServerKind::QUORATE)?;
    copy_disks(&mut shop.bank.ensemble)?;
    shop.bank.server.restart()?;
    let id = shop.begin_id("lost")?;
    shop.commit_half(&id)?;
    return_to_copies(&mut shop.bank.ensemble)?;
    // This server gets the epoch of the lost one.
    shop.bank.server.restart()?;
    shop.resolve(&id)
}

#[test]
#[ignore = "needs databases; slow"]
fn a_branch_with_a_later_heartbeat_reveals_an_older_disk() -> Result<()> {
    let mut shop = Shop::start(&ServerKind::QUORATE)?;
    copy_disks(&mut shop.bank.ensemble)?;
    wait_for_heartbeats(&shop.bank)?;
    let id = shop.begin_id("lost")?;
    shop.commit_half(&id)?;
    return_to_copies(&mut shop.bank.ensemble)?;
    shop.bank.server.restart()?;
    shop.resolve(&id)
}

#[test]
#[ignore = "slow"]
fn a_server_that_outlives_an_older_disk_suspends_the_sagas() -> Result<()> {
    let mut bank = Bank::start_with(&ServerKind::QUORATE, "", &["credit"])?;
    bank.transfer("saga")?;
    bank.wait_for_list("is stuck", 1)?;
    copy_disks(&mut bank.ensemble)?;
    wait_for_heartbeats(&bank)?;
    bank.wait_for_list("is stuck", 1)?;
    return_to_copies(&mut bank.ensemble)?;
    bank.wait_for_list("suspended after a restore", 1)
}
