//! Transactions over real databases: the bank workload, Python clients, and operator commands.

use anyhow::{Context, Result, ensure};
use e2e::bank::{self, TellerProgram};
use e2e::http::{self, ReceivedRequest};
use e2e::operator::wait_within;
use e2e::servers::{Config, Server, ServerKind, number_from_env, quorate_command, tool_cache_dir};
use e2e::tx_server::{TxServer, python_command};
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use test_env::databases::{DatabaseKind as Software, DatabaseServer as Database, PgBouncer};
use test_env::free_port;

fn run_bank(tellers: TellerProgram<'_>, seconds: u64) -> Result<()> {
    let time = Duration::from_secs(number_from_env("E2E_BANK_SECONDS", seconds));
    let report = bank::run(tellers, time, number_from_env("E2E_SEED", 1))?;
    eprintln!("{report}");
    ensure!(report.committed > bank::COMMITS_MIN && report.faults > 5, "{report}");
    Ok(())
}

#[test]
#[ignore = "needs databases"]
fn no_money_is_lost_while_everything_fails() -> Result<()> {
    run_bank(TellerProgram::Rust(Path::new(env!("CARGO_BIN_EXE_bank"))), 15)
}

#[test]
#[ignore = "needs databases; slow"]
fn no_money_is_lost_through_the_python_client() -> Result<()> {
    run_bank(TellerProgram::Python, 20)
}

#[test]
#[ignore = "needs databases; slow"]
fn no_money_is_lost_through_the_python_client_in_ten_minutes() -> Result<()> {
    run_bank(TellerProgram::Python, 600)
}

/// The test environment: a bank database, a shop database and an ensemble.
struct Fixture {
    postgres: Database,
    shop: Database,
    ensemble: Server,
    /// The port on which the Python programs run a service.
    service: u16,
    /// The Python environment in the tool cache.
    drivers: &'static str,
}

impl Fixture {
    fn start(kind: Software) -> Result<Fixture> {
        Fixture::start_with(kind, &[], &[])
    }

    /// `postgres` and `shop` are the settings of the databases.
    fn start_with(kind: Software, postgres: &[&str], shop: &[&str]) -> Result<Fixture> {
        let mut postgres = Database::new(Software::Postgres, postgres)?;
        postgres.listen_at(free_port());
        postgres.start_again()?;
        let shop = Database::start(kind, shop)?;
        let table = "CREATE TABLE accounts (id INT PRIMARY KEY, balance INT NOT NULL)";
        let rows = "INSERT INTO accounts VALUES (1, 100), (2, 100), (3, 100)";
        postgres.run_sql(&format!("{table}; {rows}"))?;
        shop.run_sql(&format!("CREATE DATABASE shop; USE shop; {table}; {rows}"))?;
        let ensemble = Server::start(ServerKind::QUORATE, Config::default())?;
        Ok(Fixture { postgres, shop, ensemble, service: free_port(), drivers: "drivers" })
    }

    fn serve(&self, tx: Command) -> Result<TxServer> {
        self.serve_with(tx, &[])
    }

    fn serve_with(&self, tx: Command, flags: &[&str]) -> Result<TxServer> {
        let socket = self.postgres.socket().to_str().context("a name")?.replace('/', "%2F");
        let shop = self.shop.connection_string("shop");
        let port = self.postgres.port();
        let databases = format!("bank postgres://postgres@{socket}:{port}/postgres\nshop {shop}\n");
        let allow = ["--allow", &format!("http://127.0.0.1:{}", self.service)];
        TxServer::start(
            tx,
            &self.ensemble.address().to_string(),
            &databases,
            &[&allow, flags].concat(),
        )
    }

    fn program(&self, name: &str, server: &TxServer) -> Result<Command> {
        let usual = python_command(name)?;
        let mut program = Command::new(tool_cache_dir()?.join(self.drivers).join("bin/python"));
        program
            .envs(usual.get_envs().filter_map(|(name, value)| Some((name, value?))))
            .env("QUORATE_BIN", test_env::quorate_binary()?)
            .args(usual.get_args())
            .args([&server.address, &self.postgres.connection_string("postgres")])
            .arg(self.shop.socket());
        Ok(program)
    }

    fn run(&self, name: &str, server: &TxServer, more: &[&str]) -> Result<()> {
        let status = self.program(name, server)?.args(more).status()?;
        ensure!(status.success(), "{name}: {status}");
        Ok(())
    }

    /// Runs the scenarios whose results depend on the drivers and ORMs.
    fn run_scenarios(&self, server: &TxServer) -> Result<()> {
        self.run("mistakes.py", server, &[])?;
        for program in ["messages.py", "mysqlclient.py"] {
            self.run(program, server, &[&self.service.to_string()])?;
        }
        let port = free_port();
        let _pooler = PgBouncer::start(&self.postgres, port)?;
        self.run("stacks.py", server, &[&port.to_string()])
    }

    /// Runs `seeds` seeds with the ORMs on psycopg and PyMySQL, and a third as many more on psycopg2
    /// and mysqlclient.
    fn run_generated(&self, server: &TxServer, seeds: u64) -> Result<()> {
        let first: u64 = number_from_env("E2E_SEED", 0);
        for (first, count, driver) in
            [(first, seeds, "psycopg"), (first + seeds, seeds / 3, "psycopg2")]
        {
            self.run("programs.py", server, &[&first.to_string(), &count.to_string(), driver])?;
        }
        lists(server, true, "").map(drop)
    }
}

/// Waits until `quorate tx list` succeeds or fails as expected, with `part` in its output.
fn lists(server: &TxServer, is_clean: bool, part: &str) -> Result<String> {
    let began = Instant::now();
    loop {
        let (succeeds, text) = server.run_tx_command(&["list"])?;
        if succeeds == is_clean
            && text.contains(part)
            && is_clean == text.contains("nothing is in doubt")
        {
            return Ok(text);
        }
        ensure!(began.elapsed() < Duration::from_secs(40), "expected {part:?}:\n{text}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

fn clients_work(kind: Software) -> Result<()> {
    let fixture = Fixture::start(kind)?;
    let server = fixture.serve(quorate_command("tx")?)?;
    fixture.run("statements.py", &server, &[])?;
    fixture.run("client.py", &server, &[&fixture.service.to_string()])?;
    fixture.run("timeouts.py", &server, &[&fixture.service.to_string()])?;
    fixture.run_scenarios(&server)?;
    fixture.run("projects.py", &server, &[])?;
    let text = lists(&server, true, "bank: fsync = off")?;
    ensure!(text.starts_with("nothing is in doubt\n"), "{text}");
    Ok(())
}

#[test]
#[ignore = "needs databases"]
fn python_programs_and_the_manuals_examples_work() -> Result<()> {
    clients_work(Software::MariaDb)
}

#[test]
#[ignore = "needs databases, MySQL; slow"]
fn python_programs_work_with_mysql() -> Result<()> {
    clients_work(Software::MySql)
}

fn lasting_writes_are_reported(kind: Software) -> Result<()> {
    let (fixture, port) = (Fixture::start(kind)?, free_port());
    let _pooler = PgBouncer::start(&fixture.postgres, port)?;
    let (service, pooler) = (fixture.service.to_string(), port.to_string());
    fixture.shop.run_sql("CREATE DATABASE archive")?;
    // A server looks for non-transactional tables only in its own database.
    for table in ["archive.log", "shop.log"] {
        fixture.shop.run_sql(&format!("CREATE TABLE {table} (id INT) ENGINE = MyISAM"))?;
        let server = fixture.serve(quorate_command("tx")?)?;
        for driver in ["psycopg", "psycopg2"] {
            fixture.run("lasting_writes.py", &server, &[&service, &pooler, driver, table])?;
        }
    }
    Ok(())
}

#[test]
#[ignore = "needs databases"]
fn python_reports_work_that_a_rollback_leaves() -> Result<()> {
    lasting_writes_are_reported(Software::MariaDb)
}

#[test]
#[ignore = "needs databases, MySQL; slow"]
fn python_reports_work_that_a_rollback_leaves_in_mysql() -> Result<()> {
    lasting_writes_are_reported(Software::MySql)
}

#[test]
#[ignore = "needs databases"]
fn a_time_limit_never_hides_that_python_has_committed() -> Result<()> {
    let fixture = Fixture::start(Software::MariaDb)?;
    let server = fixture.serve(quorate_command("tx")?)?;
    fixture.run("time_limits.py", &server, &[&fixture.service.to_string()])
}

fn connections_survive_time_limits(driver: &str) -> Result<()> {
    let fixture = Fixture::start(Software::MariaDb)?;
    let server = fixture.serve(quorate_command("tx")?)?;
    fixture.run("time_limits.py", &server, &[&fixture.service.to_string(), driver])
}

#[test]
#[ignore = "needs databases; slow"]
fn a_time_limit_breaks_no_connection_of_psycopg_or_pymysql() -> Result<()> {
    connections_survive_time_limits("psycopg")
}

#[test]
#[ignore = "needs databases; slow"]
fn a_time_limit_breaks_no_connection_of_psycopg2_or_mysqlclient() -> Result<()> {
    connections_survive_time_limits("psycopg2")
}

#[test]
#[ignore = "needs databases"]
fn dtms_python_sdk_works_with_a_token() -> Result<()> {
    let (fixture, tokens) = (Fixture::start(Software::MariaDb)?, tempfile::NamedTempFile::new()?);
    std::fs::write(&tokens, "s3cret")?;
    let auth = tempfile::NamedTempFile::new()?;
    std::fs::write(&auth, "digest tx:secret")?;
    let [tokens, auth] = [&tokens, &auth].map(|file| file.path().to_str().context("a name"));
    let flags = ["--token-file", tokens?, "--auth-file", auth?];
    let server = fixture.serve_with(quorate_command("tx")?, &flags)?;
    fixture.run("dtm_sdk.py", &server, &[&fixture.service.to_string(), "s3cret"])
}

fn generated_programs_work(kind: Software, seeds: u64) -> Result<()> {
    let fixture = Fixture::start(kind)?;
    let server = fixture.serve(quorate_command("tx")?)?;
    fixture.run_generated(&server, seeds)
}

#[test]
#[ignore = "needs databases"]
fn generated_python_programs_keep_their_balances() -> Result<()> {
    generated_programs_work(Software::MariaDb, 100)
}

#[test]
#[ignore = "needs databases; slow"]
fn many_generated_python_programs_keep_their_balances() -> Result<()> {
    generated_programs_work(Software::MariaDb, 1_500)
}

#[test]
#[ignore = "needs databases, MySQL; slow"]
fn generated_python_programs_keep_their_balances_with_mysql() -> Result<()> {
    generated_programs_work(Software::MySql, 500)
}

fn libraries_work(drivers: &'static str) -> Result<()> {
    let fixture = Fixture { drivers, ..Fixture::start(Software::MariaDb)? };
    let server = fixture.serve(quorate_command("tx")?)?;
    fixture.run_scenarios(&server)?;
    fixture.run("projects.py", &server, &[])?;
    fixture.run_generated(&server, 300)
}

/// Django refuses these versions of psycopg and PyMySQL, so its example project cannot run.
#[test]
#[ignore = "needs databases; slow"]
fn the_oldest_python_libraries_work() -> Result<()> {
    let fixture = Fixture { drivers: "drivers-oldest", ..Fixture::start(Software::MariaDb)? };
    let server = fixture.serve(quorate_command("tx")?)?;
    fixture.run_scenarios(&server)?;
    fixture.run_generated(&server, 300)
}

#[test]
#[ignore = "needs databases; slow"]
fn the_oldest_python_libraries_that_the_orms_fully_support_work() -> Result<()> {
    libraries_work("drivers-oldest-for-orms")
}

#[test]
#[ignore = "needs databases; slow"]
fn the_newest_python_libraries_work() -> Result<()> {
    libraries_work("drivers-newest")
}

#[test]
#[ignore = "needs databases; slow"]
fn python_knows_the_outcome_of_a_slow_commit() -> Result<()> {
    let fixture = Fixture::start(Software::MariaDb)?;
    let server = fixture.serve(quorate_command("tx")?)?;
    fixture.run("slow.py", &server, &[])
}

#[test]
#[ignore = "needs databases; slow"]
fn the_python_benchmark_keeps_its_balances() -> Result<()> {
    let (postgres, shop) = (["-c", "fsync=on"], ["--innodb-flush-method=O_DIRECT"]);
    let fixture = Fixture::start_with(Software::MariaDb, &postgres, &shop)?;
    let server = fixture.serve(quorate_command("tx")?)?;
    fixture.run("measure.py", &server, &["9"])
}

#[test]
#[ignore = "needs databases"]
fn tx_commands_report_only_what_they_have_verified() -> Result<()> {
    let mut fixture = Fixture::start(Software::MariaDb)?;
    let server = fixture.serve(quorate_command("tx")?)?;
    let ensemble = fixture.ensemble.address().to_string();
    let domain =
        quorate_command("shell")?.args(["-server", &ensemble, "get", "/quorate/tx"]).output()?;
    let domain = String::from_utf8(domain.stdout)?;
    for (domain, id, text) in [
        (domain.lines().next().context("no domain")?, "99-1", "may have lost its outcome"),
        ("aaaaaaaa", "aaaaaaaa/99-1", "from before a reset"),
    ] {
        let change = "BEGIN; UPDATE accounts SET balance = 0";
        fixture
            .postgres
            .run_sql(&format!("{change}; PREPARE TRANSACTION 'quorate/{domain}/99-1/0'"))?;
        for command in [&["recover"][..], &["show", id]] {
            let (is_clean, shown) = server.run_tx_command(command)?;
            ensure!(!is_clean && shown.contains(text), "{shown}");
        }
        let is_own = !id.contains('/');
        ensure!(!is_own || server.run_tx_command(&["recover"])?.1.contains("99-1 in bank"));
        let resolved = if is_own { "99-1: aborted\n" } else { "1 branches rolled back\n" };
        ensure!(server.run_tx_command(&["resolve", id, "abort"])? == (true, resolved.to_owned()));
        ensure!(server.run_tx_command(&["recover"])?.0);
    }
    ensure!(fixture.postgres.run_sql("SELECT min(balance) FROM accounts")? == "100");

    for (how, error) in [("commit", "neither the ensemble nor"), ("seen", "has no report")] {
        let (succeeds, text) = server.run_tx_command(&["resolve", "99-2", how])?;
        ensure!(!succeeds && text.contains(error), "{text}");
    }

    fixture.shop.kill()?;
    lists(&server, false, "not checked: shop")?;
    fixture.shop.start_again()?;

    // The step's service is down when the transaction commits.
    fixture.run("abandon.py", &server, &[&fixture.service.to_string(), "step"])?;
    let text = lists(&server, false, "the confirm of step stock is stuck")?;
    let id = text.lines().find_map(|line| line.split_once(": the confirm")).context("a line")?.0;
    ensure!(
        server.run_tx_command(&["retry", id, "stock"])?.0
            && !server.run_tx_command(&["give-up", id, "other"])?.0
    );
    ensure!(server.run_tx_command(&["give-up", id, "stock"])?.0);
    lists(&server, true, "")?;
    ensure!(server.run_tx_command(&["show", id])?.1.ends_with(&format!("{id}: committed\n")));
    ensure!(!server.run_tx_command(&["resolve", id, "abort"])?.0);
    Ok(())
}

/// Sends a POST, and returns the body of the response.
fn post(server: &TxServer, path: &str, body: &str) -> Result<String> {
    Ok(http::send(&*server.address, &format!("POST {path}"), &[], body)?.1)
}

/// Starts a saga, a message and a DTM saga whose service is down. Returns the ids of the first two.
fn start_stuck_sagas(server: &TxServer, service: u16) -> Result<Vec<String>> {
    let url = format!("http://127.0.0.1:{service}/");
    let steps = format!(r#""steps": [{{"name": "a", "try": {{"url": "{url}"}}}}]"#);
    let check = format!(r#""check": {{"url": "{url}"}}, "check_after": 0"#);
    let dtm =
        format!(r#""trans_type": "saga", "steps": [{{"action": "{url}"}}], "payloads": ["1"]"#);
    ensure!(
        post(server, "/api/dtmsvr/submit", &format!(r#"{{"gid": "order 7", {dtm}}}"#))?
            .contains("SUCCESS")
    );
    let id = |(path, body): (&str, String)| {
        Ok(post(server, path, &body)?.split('"').nth(3).context("no id")?.to_owned())
    };
    let requests =
        [("/v1/sagas", format!("{{{steps}}}")), ("/v1/messages", format!("{{{steps}, {check}}}"))];
    requests.into_iter().map(id).collect()
}

#[test]
fn commands_handle_messages_and_dtms_gids() -> Result<()> {
    let (ensemble, service) = (Server::start(ServerKind::QUORATE, Config::default())?, free_port());
    let allow = ["--allow", &format!("http://127.0.0.1:{service}")];
    let server =
        TxServer::start(quorate_command("tx")?, &ensemble.address().to_string(), "", &allow)?;
    let ids = start_stuck_sagas(&server, service)?;
    lists(&server, false, "gid \"order 7\": the try of step 01 is stuck")?;
    lists(&server, false, "the check of step message is stuck")?;
    let expect = |words: &[&str], succeeds: bool, part: &str| {
        let (has_succeeded, text) = server.run_tx_command(words)?;
        ensure!(has_succeeded == succeeds && text.contains(part), "{words:?}: {text}");
        Ok(())
    };
    expect(&["show", "order 7"], false, "gid: order 7\nstep 01: trying\n")?;
    expect(&["show", "order 8"], false, "nor the gid of one")?;
    expect(&["abort", "order 7"], true, "aborted on request")?;
    expect(&["resolve", &ids[0], "commit"], false, "can only be aborted")?;
    expect(&["abort", &ids[0]], true, "aborted on request")?;
    expect(&["abort", &ids[1]], false, "its sender may have committed")?;
    expect(&["resolve", &ids[1], "commit"], true, "Its sender has committed")?;
    lists(&server, false, "the try of step a is stuck")?;
    expect(&["give-up", &ids[1], "a"], true, "abandoned")?;
    lists(&server, true, "").map(drop)
}

fn previous_tx_command() -> Result<Command> {
    let mut command = Command::new(test_env::previous_release_binary()?);
    command.arg("tx");
    Ok(command)
}

#[test]
#[ignore = "needs databases, the previous release"]
fn python_works_with_a_server_of_the_previous_release() -> Result<()> {
    let fixture = Fixture::start(Software::MariaDb)?;
    fixture.run_generated(&fixture.serve(previous_tx_command()?)?, 30)
}

/// During a rolling upgrade, an old server may take over the work of a new one.
#[test]
#[ignore = "needs the previous release"]
fn the_previous_release_continues_sagas_and_messages() -> Result<()> {
    let (ensemble, port) = (Server::start(ServerKind::QUORATE, Config::default())?, free_port());
    let allow = ["--allow", &format!("http://127.0.0.1:{port}")];
    let serve = |tx| TxServer::start(tx, &ensemble.address().to_string(), "", &allow);
    let ids = start_stuck_sagas(&serve(quorate_command("tx")?)?, port)?;
    let (old, service) = (serve(previous_tx_command()?)?, TcpListener::bind(("127.0.0.1", port))?);
    std::thread::spawn(move || {
        for stream in service.incoming().flatten() {
            let _ = ReceivedRequest::read(&stream).and_then(|_| http::respond(&stream, 200));
        }
    });
    for id in [&ids[0], &ids[1], "order 7"] {
        wait_within(Duration::from_secs(60), &format!("{id} has committed"), || {
            Ok(old.run_tx_command(&["show", id])?.1.ends_with(": committed\n"))
        })?;
    }
    Ok(())
}

#[test]
#[ignore = "needs databases, the previous release"]
fn what_the_previous_release_left_in_doubt_is_recovered() -> Result<()> {
    let fixture = Fixture::start(Software::MariaDb)?;
    let old = fixture.serve(previous_tx_command()?)?;
    // The program kills the server when one transaction is decided and another is only prepared.
    let (port, pid) = (fixture.service.to_string(), old.process.id().to_string());
    fixture.run("abandon.py", &old, &[&port, &pid])?;
    ensure!(fixture.shop.run_sql("XA RECOVER")?.lines().count() == 1);
    let new = fixture.serve(quorate_command("tx")?)?;
    fixture.run("abandon.py", &new, &[&port, "await"])?;
    lists(&new, true, "")?;
    let sql = "SELECT balance FROM accounts ORDER BY id";
    ensure!(fixture.postgres.run_sql(sql)? == "90\n100\n100");
    ensure!(fixture.shop.run_sql(&format!("USE shop; {sql}"))? == "110\n100\n100");
    Ok(())
}
