//! `quorate lock` and `quorate elect`, also in one line with programs of Curator and kazoo.

use anyhow::{Context, Result, ensure};
use e2e::partner::Partner;
use e2e::servers::{Config, Kind, Server, ours, reference};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// Takes a lock, says so, and gives it back when it is told to.
const KAZOO: &str = r#"
import sys
from kazoo.client import KazooClient
client = KazooClient(sys.argv[1])
client.start()
with client.Lock("/locks/a", "kazoo"):
    print("held", flush=True)
    sys.stdin.readline()
client.stop()
"#;

/// The same with Curator.
const CURATOR: &str = r#"
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.RetryOneTime;

class Lock {
    public static void main(String[] words) throws Exception {
        var client = CuratorFrameworkFactory.newClient(words[0], new RetryOneTime(100));
        client.start();
        var lock = new InterProcessMutex(client, "/locks/a");
        lock.acquire();
        System.out.println("held");
        System.in.read();
        lock.release();
        client.close();
    }
}
"#;

/// `quorate lock` or `elect` for a command of a shell.
fn held(name: &str, server: &Server, options: &[&str], script: &str) -> Result<Command> {
    let mut command = ours(name)?;
    command.args(["--server", &server.address().to_string(), "--timeout", "4"]).args(options);
    command.args(["/locks/a", "--", "sh", "-c", script]).stdin(Stdio::null());
    Ok(command)
}

/// What a command of the shell prints.
fn shell(server: &Server, words: &[&str]) -> Result<String> {
    let mut command = ours("shell")?;
    let output = command.args(["-server", &server.address().to_string()]).args(words).output()?;
    ensure!(output.status.success(), "{output:?}");
    Ok(String::from_utf8(output.stdout)?)
}

/// Whether it says nothing, although its node is there.
fn is_waiting(partner: &mut Partner, server: &Server) -> Result<bool> {
    while shell(server, &["ls", "/locks/a"])?.matches("00000").count() < 2 {}
    partner.is_silent()
}

fn code(command: &mut Command) -> Result<i32> {
    command.status()?.code().context("a signal has ended it")
}

/// Works at every server.
fn check(server: &Server) -> Result<()> {
    ensure!(code(&mut held("lock", server, &[], "test $QUORATE_TOKEN -gt 0 && exit 7")?)? == 7);
    let mut wait = held("lock", server, &[], "echo $QUORATE_TOKEN; read line; exit 3")?;
    wait.stdin(Stdio::piped());
    let mut first = Partner::start(wait)?;
    let token: i64 = first.wait()?.parse()?;
    let busy = held("lock", server, &["--try"], "true")?.output()?;
    ensure!(busy.status.code() == Some(124), "{busy:?}");
    ensure!(String::from_utf8_lossy(&busy.stderr).contains("/locks/a is held by "), "{busy:?}");
    ensure!(code(&mut held("lock", server, &["--wait", "1"], "true")?)? == 124);
    let shown = shell(server, &["locks", "/locks/a"])?;
    ensure!(
        shown.starts_with("holds since ") && shown.contains(&format!("token {token}")),
        "{shown}"
    );
    ensure!(first.end()? == 3);
    let mut next = Partner::start(held("lock", server, &["--wait", "30"], "echo $QUORATE_TOKEN")?)?;
    ensure!(next.wait()?.parse::<i64>()? > token);
    Ok(())
}

#[test]
fn a_command_runs_while_its_lock_is_held() -> Result<()> {
    check(&Server::start(Kind::QUORATE, Config::default())?)
}

#[test]
#[ignore = "needs ZooKeeper"]
fn a_command_runs_while_its_lock_is_held_at_zookeeper() -> Result<()> {
    check(&Server::start(reference(), Config::default())?)
}

#[test]
fn a_command_ends_with_its_lock_and_with_its_keeper() -> Result<()> {
    let server = Server::start(Kind::QUORATE, Config::default())?;
    // It ignores the request to end, and so does what it has started.
    let script = "trap '' TERM; sleep 1000 & echo $$; wait; sleep 1000";
    let mut holder = Partner::start(held("lock", &server, &["--grace", "1"], script)?)?;
    let pid = holder.wait()?;
    shell(&server, &["deleteall", "/locks/a"])?;
    ensure!(holder.process.wait()?.code() == Some(125));
    ensure!(!is_running(&pid));

    let mut keeper = Partner::start(held("lock", &server, &[], "echo $$; exec sleep 1000")?)?;
    let pid = keeper.wait()?;
    ensure!(is_running(&pid));
    keeper.process.kill()?;
    let end = Instant::now() + Duration::from_secs(20);
    while is_running(&pid) {
        ensure!(Instant::now() < end, "the command goes on without its lock");
    }
    Ok(())
}

fn is_running(pid: &str) -> bool {
    let status = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    // A process that has ended may wait for somebody to take note.
    !status.is_empty() && !status.contains(") Z ")
}

#[test]
fn the_next_one_leads_when_a_leader_ends() -> Result<()> {
    let server = Server::start(Kind::QUORATE, Config::default())?;
    let mut first =
        Partner::start(held("elect", &server, &[], "echo $QUORATE_TOKEN; exec sleep 1000")?)?;
    let token: i64 = first.wait()?.parse()?;
    let mut second = Partner::start(held("elect", &server, &[], "echo $QUORATE_TOKEN")?)?;
    first.process.kill()?;
    ensure!(second.wait()?.parse::<i64>()? > token);
    // Its command ends at once, and so it leads again.
    ensure!(second.wait()?.parse::<i64>()? > token);
    Ok(())
}

#[test]
#[ignore = "needs ZooKeeper, Curator, kazoo"]
fn programs_in_java_and_python_exclude_ours_and_are_excluded() -> Result<()> {
    for kind in [Kind::QUORATE, reference()] {
        let server = Server::start(kind, Config::default())?;
        for layout in ["kazoo", "curator"] {
            let theirs = || match layout {
                "kazoo" => Partner::kazoo(&server, KAZOO),
                _ => Partner::curator(&server, CURATOR),
            };
            let options = ["--layout", layout];
            let command = held("lock", &server, &options, "echo held; read line; true")?;
            let mut first = theirs()?;
            ensure!(first.wait()? == "held");
            let mut ours = Partner::start(command)?;
            ensure!(is_waiting(&mut ours, &server)?, "{layout}: it is held twice");
            ensure!(first.end()? == 0);
            ensure!(ours.wait()? == "held");
            let mut last = theirs()?;
            ensure!(is_waiting(&mut last, &server)?, "{layout}: theirs pass ours");
            ensure!(ours.end()? == 0);
            ensure!(last.wait()? == "held");
            ensure!(last.end()? == 0);
        }
    }
    Ok(())
}
