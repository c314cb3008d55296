//! Fencing tokens: a store that checks the token is safe from a lock holder that was paused.

use anyhow::{Result, ensure};
use e2e::interop_client::InteropClient;
use e2e::servers::{Config, Server, ServerKind, quorate_command};
use e2e::signals::signal;
use rustix::process::Signal;
use std::process::Stdio;
use test_env::databases::{DatabaseKind as Software, DatabaseServer as Database};

/// The SQL statement from docs/libraries/recipes.md.
fn update(text: &str) -> String {
    format!(
        "UPDATE report SET text = '{text}', token = $QUORATE_TOKEN \
         WHERE id = 7 AND token <= $QUORATE_TOKEN"
    )
}

/// Runs `quorate lock` with a script that writes after it reads a line from stdin.
fn writer(server: &Server, store: &Database, text: &str) -> Result<InteropClient> {
    let client = store.client_command()?;
    let script = format!("echo held; read go; {client} \"{}\"", update(text));
    let mut command = quorate_command("lock")?;
    command.args(["--server", &server.address().to_string(), "--timeout", "4", "/locks/report"]);
    command.args(["--", "sh", "-c", &script]).stderr(Stdio::null());
    InteropClient::start(command)
}

#[test]
#[ignore = "needs databases"]
fn a_database_refuses_the_write_of_a_paused_holder() -> Result<()> {
    let store = Database::start(Software::Postgres, &[])?;
    store.run_sql("CREATE TABLE report (id int, text text, token bigint)")?;
    store.run_sql("INSERT INTO report VALUES (7, '', 0)")?;
    let server = Server::start(ServerKind::QUORATE, Config::default())?;

    let mut sleeper = writer(&server, &store, "old")?;
    ensure!(sleeper.read_line()? == "held");
    // Pause `quorate lock`, so that it neither renews the session nor stops the command.
    signal(&sleeper.process, Signal::STOP)?;
    let mut next = writer(&server, &store, "new")?;
    ensure!(next.read_line()? == "held");
    ensure!(next.send_and_read_line("go")? == "UPDATE 1");
    ensure!(next.close_and_wait()? == 0);

    ensure!(sleeper.send_and_read_line("go")? == "UPDATE 0", "the store took an old write");
    ensure!(store.run_sql("SELECT text FROM report")? == "new");
    signal(&sleeper.process, Signal::CONT)
}
