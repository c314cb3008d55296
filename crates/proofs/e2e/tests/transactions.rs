//! Transactions over real databases: money that must not get lost, and clients in Python.

use anyhow::{Context, Result, ensure};
use databases::{Kind as Software, Server as Database};
use e2e::bank;
use e2e::servers::{Config, Kind, Server, cache, free_port, number_from, ours, repository};
use e2e::signals::signal;
use rustix::process::Signal;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

#[test]
#[ignore = "needs databases"]
fn no_money_is_lost_while_everything_fails() -> Result<()> {
    let time = Duration::from_secs(number_from("E2E_BANK_SECONDS", 15));
    let report =
        bank::run(Path::new(env!("CARGO_BIN_EXE_bank")), time, number_from("E2E_SEED", 1))?;
    eprintln!("{report}");
    ensure!(report.committed > 100 && report.faults > 5, "{report}");
    Ok(())
}

/// The API and the commands, as people in other languages use them.
#[test]
#[ignore = "needs databases"]
fn python_s_drivers_take_part() -> Result<()> {
    let postgres = Database::start(Software::Postgres, &[])?;
    let mariadb = Database::start(Software::MariaDb, &[])?;
    let table = "CREATE TABLE accounts (id INT PRIMARY KEY, balance INT NOT NULL)";
    let row = "INSERT INTO accounts VALUES (1, 100)";
    postgres.run(table)?;
    postgres.run(row)?;
    mariadb.run(&format!("CREATE DATABASE shop; USE shop; {table}; {row}"))?;
    let ensemble = Server::start(Kind::QUORATE, Config::default())?;
    let folder = tempfile::tempdir()?;
    let (file, port) = (folder.path().join("databases"), free_port()?);
    let (socket, shop) = (postgres.socket(), mariadb.parameters("shop"));
    let socket = socket.to_str().context("a name")?.replace('/', "%2F");
    std::fs::write(&file, format!("bank postgres://postgres@{socket}/postgres\nshop {shop}\n"))?;
    let place = ["--server", &ensemble.address().to_string(), "--databases"].map(str::to_owned);
    let api = format!("127.0.0.1:{port}");
    let mut server = ours("tx")?;
    server.arg("serve").args(&place).arg(&file).args(["--http", &api]);
    let mut server = server.stderr(Stdio::null()).spawn()?;
    let python = cache()?.join("drivers/bin/python");
    let status = Command::new(&python)
        .arg(repository().join("interop/transactions"))
        .args([&api, &postgres.parameters("postgres"), &mariadb.socket().display().to_string()])
        .status()
        .with_context(|| format!("{}: run .ci/install", python.display()))?;
    signal(&server, Signal::TERM)?;
    server.wait()?;
    ensure!(status.success(), "{status}");
    let tx = |words: &[&str]| -> Result<(bool, String)> {
        let output = ours("tx")?.args(words).args(&place).arg(&file).output()?;
        let text = [output.stdout, output.stderr].concat();
        Ok((output.status.success(), String::from_utf8(text)?))
    };
    let (is_clean, text) = tx(&["list"])?;
    ensure!(is_clean && text.starts_with("nothing is in doubt\n"), "{text}");
    ensure!(text.contains("bank: fsync = off"), "{text}");

    // One that the ensemble has never seen: nobody but a person may decide it.
    let domain = ours("shell")?.args(["-server", &place[1], "get", "/quorate/tx"]).output()?;
    let domain = String::from_utf8(domain.stdout)?;
    let name = format!("quorate/{}/99-1/0", domain.lines().next().context("no domain")?);
    let change = "BEGIN; UPDATE accounts SET balance = 0";
    postgres.run(&format!("{change}; PREPARE TRANSACTION '{name}'"))?;
    let (is_clean, text) = tx(&["recover"])?;
    ensure!(!is_clean && text.contains("99-1 in bank"), "{text}");
    let (is_clean, text) = tx(&["show", "99-1"])?;
    ensure!(!is_clean && text.contains("the ensemble has never seen it"), "{text}");
    ensure!(tx(&["resolve", "99-1", "abort"])? == (true, "99-1: aborted\n".to_owned()));
    ensure!(tx(&["recover"])?.0);
    ensure!(postgres.run("SELECT balance FROM accounts")? == "80");
    Ok(())
}
