//! `quorate lock` and `quorate elect`.

use anyhow::{Context, Result, ensure};
use e2e::interop_client::InteropClient;
use e2e::operator::wait_within;
use e2e::servers::{Config, Server, ServerKind, quorate_command, reference_kind};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

/// A `quorate lock` or `quorate elect` command that runs a shell script.
pub(super) fn held(name: &str, server: &Server, options: &[&str], script: &str) -> Result<Command> {
    let mut command = quorate_command(name)?;
    command.args(["--server", &server.address().to_string(), "--timeout", "4"]).args(options);
    command.args(["/locks/a", "--", "sh", "-c", script]).stdin(Stdio::null());
    Ok(command)
}

/// The output of a `quorate shell` command.
pub(super) fn shell(server: &Server, words: &[&str]) -> Result<String> {
    let mut command = quorate_command("shell")?;
    let output = command.args(["-server", &server.address().to_string()]).args(words).output()?;
    ensure!(output.status.success(), "{output:?}");
    Ok(String::from_utf8(output.stdout)?)
}

fn code(command: &mut Command) -> Result<i32> {
    command.status()?.code().context("a signal has ended it")
}

/// Checks that must pass against any server.
fn check(server: &Server) -> Result<()> {
    ensure!(code(&mut held("lock", server, &[], "test $QUORATE_TOKEN -gt 0 && exit 7")?)? == 7);
    let mut wait = held("lock", server, &[], "echo $QUORATE_TOKEN; read line; exit 3")?;
    wait.stdin(Stdio::piped());
    let mut first = InteropClient::start(wait)?;
    let token: i64 = first.read_line()?.parse()?;
    let busy = held("lock", server, &["--try"], "true")?.output()?;
    ensure!(busy.status.code() == Some(124), "{busy:?}");
    ensure!(String::from_utf8_lossy(&busy.stderr).contains("/locks/a is held by "), "{busy:?}");
    ensure!(code(&mut held("lock", server, &["--wait", "1"], "true")?)? == 124);
    let shown = shell(server, &["locks", "/locks/a"])?;
    ensure!(
        shown.starts_with("holds since ") && shown.contains(&format!("token {token}")),
        "{shown}"
    );
    ensure!(first.close_and_wait()? == 3);
    let mut next =
        InteropClient::start(held("lock", server, &["--wait", "30"], "echo $QUORATE_TOKEN")?)?;
    ensure!(next.read_line()?.parse::<i64>()? > token);
    Ok(())
}

#[test]
fn a_command_runs_while_its_lock_is_held() -> Result<()> {
    check(&Server::start(ServerKind::QUORATE, Config::default())?)
}

#[test]
#[ignore = "needs ZooKeeper"]
fn a_command_runs_while_its_lock_is_held_at_zookeeper() -> Result<()> {
    check(&Server::start(reference_kind(), Config::default())?)
}

#[test]
fn a_command_is_killed_when_its_lock_is_lost_or_its_parent_dies() -> Result<()> {
    let server = Server::start(ServerKind::QUORATE, Config::default())?;
    // The script ignores SIGTERM, and so does its child.
    let script = "trap '' TERM; sleep 1000 & echo $$; wait; sleep 1000";
    let mut holder = InteropClient::start(held("lock", &server, &["--grace", "1"], script)?)?;
    let pid = holder.read_line()?;
    shell(&server, &["deleteall", "/locks/a"])?;
    ensure!(holder.process.wait()?.code() == Some(125));
    ensure!(!is_running(&pid));

    let mut keeper = InteropClient::start(held("lock", &server, &[], STUBBORN)?)?;
    let pid = keeper.read_line()?;
    ensure!(is_running(&pid));
    keeper.process.kill()?;
    let next = code(&mut held("lock", &server, &[], &format!("test ! -e /proc/{pid}"))?)?;
    ensure!(next == 0, "a process of the last holder runs beside the next one");
    Ok(())
}

/// A script that starts a process and prints its id. That process ignores SIGTERM, has lost its
/// parent, and runs in its own Unix session. Where orphans cannot be adopted, it loses its parent
/// only when the command is stopped.
const STUBBORN: &str = if platform::SUPERVISES_ALL_DESCENDANTS {
    "trap '' TERM; (setsid sleep 300 & echo $!); sleep 300"
} else {
    "setsid sh -c 'trap \"\" TERM; echo $$; exec sleep 300' & sleep 300"
};

#[test]
fn limited_supervision_causes_a_warning() -> Result<()> {
    let server = Server::start(ServerKind::QUORATE, Config::default())?;
    let output = held("lock", &server, &[], "true")?.output()?;
    let warns = String::from_utf8(output.stderr)?.contains("the command can outlive the lock");
    ensure!(output.status.success() && warns != platform::SUPERVISES_ALL_DESCENDANTS);
    Ok(())
}

#[test]
fn a_command_is_killed_before_its_session_can_expire() -> Result<()> {
    let server = Server::start(ServerKind::QUORATE, Config::default())?;
    // Only the holder loses its connection. The server keeps running, so it grants the lock to the
    // next contender at the earliest possible time.
    let (proxy, connections) = proxy(server.address())?;
    let mut command = quorate_command("lock")?;
    command.args(["--server", &proxy.to_string(), "--timeout", "6s", "--grace", "1m", "/locks/a"]);
    command.args(["--", "sh", "-c", STUBBORN]).stdin(Stdio::null());
    let mut holder = InteropClient::start(command)?;
    let pid = holder.read_line()?;
    connections.recv()?.shutdown(Shutdown::Both)?;
    let next = code(&mut held("lock", &server, &[], &format!("test ! -e /proc/{pid}"))?)?;
    ensure!(next == 0, "a process of the last holder runs beside the next one");
    ensure!(exit_code(&mut holder)? == Some(125));
    Ok(())
}

/// Forwards a single connection, and sends the client's socket to the channel.
fn proxy(server: SocketAddr) -> Result<(SocketAddr, Receiver<TcpStream>)> {
    let (listener, (sender, connections)) = (TcpListener::bind("127.0.0.1:0")?, channel());
    let address = listener.local_addr()?;
    std::thread::spawn(move || -> Result<u64> {
        let (mut client, mut server) = (listener.accept()?.0, TcpStream::connect(server)?);
        sender.send(client.try_clone()?)?;
        let (mut from, mut to) = (server.try_clone()?, client.try_clone()?);
        std::thread::spawn(move || std::io::copy(&mut from, &mut to));
        Ok(std::io::copy(&mut client, &mut server)?)
    });
    Ok((address, connections))
}

fn exit_code(client: &mut InteropClient) -> Result<Option<i32>> {
    let has_exited = || Ok(client.process.try_wait()?.is_some());
    wait_within(Duration::from_secs(25), "it exits", has_exited)?;
    Ok(client.process.wait()?.code())
}

#[test]
fn nothing_hangs_without_servers() -> Result<()> {
    let mut server = Server::start(ServerKind::QUORATE, Config::default())?;
    let script = "echo held; read line; exit 3";
    let mut holders = Vec::new();
    for name in ["lost", "done"] {
        let mut holder = InteropClient::start(held("lock", &server, &["--shared"], script)?)?;
        ensure!(holder.read_line()? == "held", "{name}");
        holders.push(holder);
    }
    let mut waiter = InteropClient::start(held("lock", &server, &[], "true")?)?;
    while shell(&server, &["ls", "/locks/a"])?.matches("00000").count() < 3 {}
    server.kill()?;
    holders[1].send_line("go")?;
    ensure!(exit_code(&mut holders[1])? == Some(3));
    ensure!(exit_code(&mut holders[0])? == Some(125));
    ensure!(exit_code(&mut waiter)? == Some(125));
    let mut late = quorate_command("lock")?;
    late.args(["--server", &server.address().to_string(), "--timeout", "1h", "--wait", "0.2"]);
    late.args(["/locks/a", "--", "true"]);
    ensure!(exit_code(&mut InteropClient::start(late)?)? == Some(125));
    Ok(())
}

#[test]
fn paths_and_times_work_or_are_usage_errors() -> Result<()> {
    let server = Server::start(ServerKind::QUORATE, Config::default())?;
    for (words, expected) in [
        ("/locks/a/", 7),
        ("/", 7),
        ("/a --wait 1m30s --grace 500ms --timeout 20s", 7),
        ("/a --wait 18446744073709551615 --grace 1e30 --timeout 18446744073709551615", 7),
        ("locks/a", 2),
        ("/locks//a", 2),
        ("/locks/../a", 2),
        ("/a --wait=-1", 2),
        ("/a --wait NaN", 2),
        ("/a --grace soon", 2),
    ] {
        let mut command = quorate_command("lock")?;
        command.args(["--server", &server.address().to_string()]).args(words.split(' '));
        command.args(["--", "sh", "-c", "exit 7"]);
        ensure!(exit_code(&mut InteropClient::start(command)?)? == Some(expected), "{words}");
    }
    Ok(())
}

fn is_running(pid: &str) -> bool {
    let status = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    // A process that has exited may remain as a zombie until it is reaped.
    !status.is_empty() && !status.contains(") Z ")
}

#[test]
fn the_next_candidate_leads_when_the_leader_dies() -> Result<()> {
    let server = Server::start(ServerKind::QUORATE, Config::default())?;
    let mut first =
        InteropClient::start(held("elect", &server, &[], "echo $QUORATE_TOKEN; exec sleep 1000")?)?;
    let token: i64 = first.read_line()?.parse()?;
    let mut second = InteropClient::start(held("elect", &server, &[], "echo $QUORATE_TOKEN")?)?;
    first.process.kill()?;
    ensure!(second.read_line()?.parse::<i64>()? > token);
    // The second candidate's command exits immediately. The candidate then runs for election again,
    // and wins again.
    ensure!(second.read_line()?.parse::<i64>()? > token);
    Ok(())
}
