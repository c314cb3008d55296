//! What a fencing token is good for: a store that compares it is safe from a holder that slept.

use anyhow::{Result, ensure};
use e2e::partner::Partner;
use e2e::servers::{Config, Kind, Server, ours};
use e2e::signals::signal;
use rustix::process::Signal;
use std::process::Stdio;
use test_env::databases::{Kind as Software, Server as Database};

/// The statement of docs/libraries/recipes.md.
fn update(text: &str) -> String {
    format!(
        "UPDATE report SET text = '{text}', token = $QUORATE_TOKEN \
         WHERE id = 7 AND token <= $QUORATE_TOKEN"
    )
}

/// `quorate lock` for a script that writes when it is told to.
fn writer(server: &Server, store: &Database, text: &str) -> Result<Partner> {
    let client = store.client()?;
    let script = format!("echo held; read go; {client} \"{}\"", update(text));
    let mut command = ours("lock")?;
    command.args(["--server", &server.address().to_string(), "--timeout", "4", "/locks/report"]);
    command.args(["--", "sh", "-c", &script]).stderr(Stdio::null());
    Partner::start(command)
}

#[test]
#[ignore = "needs databases"]
fn a_database_refuses_the_write_of_a_holder_that_slept() -> Result<()> {
    let store = Database::start(Software::Postgres, &[])?;
    store.run("CREATE TABLE report (id int, text text, token bigint)")?;
    store.run("INSERT INTO report VALUES (7, '', 0)")?;
    let server = Server::start(Kind::QUORATE, Config::default())?;

    let mut sleeper = writer(&server, &store, "old")?;
    ensure!(sleeper.wait()? == "held");
    // Nobody renews the session now, and nobody ends the command.
    signal(&sleeper.process, Signal::STOP)?;
    let mut next = writer(&server, &store, "new")?;
    ensure!(next.wait()? == "held");
    ensure!(next.ask("go")? == "UPDATE 1");
    ensure!(next.end()? == 0);

    ensure!(sleeper.ask("go")? == "UPDATE 0", "the store took an old write");
    ensure!(store.run("SELECT text FROM report")? == "new");
    signal(&sleeper.process, Signal::CONT)
}
