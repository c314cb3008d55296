//! Tests every backup method by backing up one server and restoring the backup to another. Backups
//! move between Quorate and ZooKeeper.

mod retention;

use crate::on_each_engine;
use crate::operating::admin::{ask, with_admin_server};
use anyhow::{Context, Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::faults;
use e2e::operator::wait_until;
use e2e::play::Client;
use e2e::servers::{Config, Server, ServerKind, quorate_command, reference_kind};
use e2e::tree::{self, Tree};
use std::ffi::OsStr;
use std::io::{Read, Write};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Output, Stdio};

/// The first writes. Together they use every property that a node can have, except being ephemeral.
const FIRST: &str = "\
create /app one
create /app/config two
create /app/null
create -s /app/queue- a
create -s /app/queue- b
delete /app/queue-0000000002
set /app/config three
create /app/closed secret world:anyone:ra
create /other four
setquota -n 100 /app
";
/// The writes that happen after the point in time that is backed up.
const LATER: &str = "\
set /app/config lost
delete /app/null
deleteall /other
create /app/new later
create /app/new/below later
setAcl /app/closed world:anyone:cdrwa
";

fn config() -> Config {
    Config { lines: Vec::new(), properties: vec!["zookeeper.extendedTypesEnabled=true".to_owned()] }
}

/// Runs our binary, which must succeed.
fn run<S: AsRef<OsStr>>(command: &str, arguments: &[S], input: &str) -> Result<String> {
    let output = try_run(command, arguments, input)?;
    let errors = String::from_utf8_lossy(&output.stderr).into_owned();
    ensure!(output.status.success(), "quorate {command}: {errors}");
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Runs our binary, which must fail with this cause.
fn is_refused<S: AsRef<OsStr>>(command: &str, arguments: &[S], cause: &str) -> Result<()> {
    let output = try_run(command, arguments, "")?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(!output.status.success() && errors.contains(cause), "quorate {command}: {errors}");
    Ok(())
}

fn try_run<S: AsRef<OsStr>>(command: &str, arguments: &[S], input: &str) -> Result<Output> {
    let mut child = quorate_command(command)?
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    child.stdin.take().context("a pipe")?.write_all(input.as_bytes())?;
    Ok(child.wait_with_output()?)
}

fn play(address: SocketAddr, script: &str) -> Result<()> {
    run("shell", &["-server".to_owned(), address.to_string()], script).map(drop)
}

/// The tree as a client sees it, without the nodes that a server writes for itself.
fn see(address: SocketAddr) -> Result<Tree> {
    let mut tree = tree::read(&mut Client::open(address)?)?;
    tree.retain(|path, _| path != "/zookeeper/config" && !path.ends_with("zookeeper_stats"));
    Ok(tree)
}

/// Starts a server of this kind from a backup, and compares the server's tree with `expected`.
fn starts_from(file: &Path, kind: ServerKind, expected: &Tree) -> Result<()> {
    // Start Quorate first only to create the directories, which it does quickly.
    let mut server = Server::start(ServerKind::QUORATE, config())?;
    server.stop()?;
    let data = server.data_directory();
    std::fs::remove_dir_all(data.join("version-2"))?;
    run("restore", &[file, Path::new("--data-dir"), &data], "")?;
    server.start_again_as(kind.clone())?;
    tree::check_equal(expected, &see(server.address())?)
        .with_context(|| format!("{kind} on {}", file.display()))
}

/// Backs up a running server twice: over a client connection, and from its files. Then starts a
/// server from each backup; `to` is the kind of that server.
fn backup_and_restore(from: ServerKind, to: ServerKind) -> Result<()> {
    let server = Server::start(from, config())?;
    let (address, dir) = (server.address(), tempfile::tempdir()?);
    play(address, FIRST)?;
    let before = see(address)?;
    let last = before.values().map(|node| node.stat.mzxid.max(node.stat.pzxid)).max();
    let seen = dir.path().join("seen.gz");
    run("backup", &["--server", &address.to_string(), &seen.to_string_lossy()], "")?;
    play(address, LATER)?;
    let (data, at) = (server.data_directory(), format!("{:#x}", last.context("there are nodes")?));
    let earlier = dir.path().join("earlier");
    let arguments = ["--from-data".as_ref(), data.as_os_str(), "--at".as_ref(), at.as_ref()];
    run("backup", &[&arguments[..], &[earlier.as_os_str()]].concat(), "")?;
    starts_from(&seen, to.clone(), &before)?;
    starts_from(&earlier, to, &before)?;
    restore_subtree(address, &earlier, &before)
}

/// Restores a subtree into the running server, whose data has changed since the backup.
fn restore_subtree(address: SocketAddr, file: &Path, before: &Tree) -> Result<()> {
    let (file, hosts) = (file.to_string_lossy(), address.to_string());
    let restore = [&*file, "--server", &hosts, "--path", "/app"];
    let changed = see(address)?;
    let plan = run("restore", &restore, "")?;
    for line in ["create /app/null", "change /app/config", "delete /app/new/below", "nothing was"] {
        ensure!(plan.contains(line), "{line} is not in the plan:\n{plan}");
    }
    ensure!(see(address)? == changed, "the plan alone has changed something");
    run("restore", &[&restore[..], &["--yes"]].concat(), "")?;
    let after = see(address)?;
    ensure!(!after.contains_key("/other"), "a node outside of the subtree has come back");
    for (path, node) in before.iter().filter(|(path, _)| path.starts_with("/app")) {
        let now = after.get(path).with_context(|| path.clone())?;
        ensure!((&now.data, &now.acl) == (&node.data, &node.acl), "{path} is not what it was");
    }
    ensure!(after.keys().filter(|path| path.starts_with("/app/new")).count() == 0, "nodes stay");
    let again = run("restore", &restore, "")?;
    ensure!(again.starts_with("0 to create, 0 to change, 0 to delete"), "{again}");
    Ok(())
}

#[test]
fn a_restore_makes_room_in_a_full_tree() -> Result<()> {
    let lines = vec!["quorate.maxTreeBytes=4m".to_owned()];
    let server = Server::start(ServerKind::QUORATE, Config { lines, ..config() })?;
    let (address, dir) = (server.address().to_string(), tempfile::tempdir()?);
    let file = dir.path().join("backup.gz").display().to_string();
    let data = "x".repeat(300_000);
    let create_eleven = |name: &str| format!("create -s /{name} {data}\n").repeat(11);
    play(server.address(), &format!("create /a\n{}", create_eleven("a/")))?;
    run("backup", &["--server", &address, &file], "")?;
    play(server.address(), &format!("deleteall /a\ncreate /z\n{}", create_eleven("z/")))?;
    let restore = [&*file, "--server", &address, "--path", "/", "--yes"];
    is_refused("restore", &[&restore[..], &["--keep-others"]].concat(), "has no room")?;
    ensure!(run("restore", &restore, "")?.contains("matches the backup"));
    let tree = see(server.address())?;
    ensure!(tree.contains_key("/a/0000000010") && !tree.contains_key("/z"));
    Ok(())
}

#[test]
#[ignore = "needs ZooKeeper"]
fn zookeeper_starts_from_quorate_backups() -> Result<()> {
    backup_and_restore(ServerKind::QUORATE, reference_kind())
}

#[test]
#[ignore = "needs ZooKeeper"]
fn quorate_starts_from_zookeeper_backups() -> Result<()> {
    backup_and_restore(reference_kind(), ServerKind::QUORATE)
}

/// Makes three backups from the files of a running member: of its latest state, of an earlier zxid,
/// and of an earlier time. The earlier zxid and time precede the member's latest snapshots.
fn the_files_give_a_backup(kind: &ServerKind) -> Result<()> {
    let mut config = faults::single_kind_config(kind);
    config.lines.push("snapCount=10".to_owned());
    let mut ensemble = Ensemble::new(&[kind.clone(), kind.clone(), kind.clone()], config)?;
    ensemble.start_all()?;
    let (address, dir) = (ensemble.address(1), tempfile::tempdir()?);
    play(address, FIRST)?;
    let before = see(address)?;
    let last = before.values().map(|node| node.stat.mzxid.max(node.stat.pzxid)).max();
    let (zxid, time) = (format!("{:#x}", last.context("there are nodes")?), jiff::Timestamp::now());
    play(address, &(LATER.to_owned() + &"set /app again\n".repeat(30)))?;
    let data = ensemble.data_directory(1);
    let backup = |name: &str, at: &[&str]| {
        let (data, file) = (data.to_string_lossy(), dir.path().join(name));
        run("backup", &[&["--from-data", &data, &file.to_string_lossy()], at].concat(), "")?;
        anyhow::Ok(file)
    };
    starts_from(&backup("zxid", &["--at", &zxid])?, ServerKind::QUORATE, &before)?;
    starts_from(&backup("time", &["--at", &time.to_string()])?, ServerKind::QUORATE, &before)?;
    for at in ["0x7fffffff00000000", "2001-01-01T00:00:00Z"] {
        let refusal = backup("never", &["--at", at]).err().context(at)?.to_string();
        ensure!(refusal.contains("do not cover that point in time"), "{refusal}");
    }
    // A follower may respond before the entry is on its own disk.
    let (latest, mut attempts) = (see(address)?, 0..);
    wait_until("the backup has the last write", || {
        let file = backup(&format!("{:?}", attempts.next()), &[])?;
        Ok(starts_from(&file, ServerKind::QUORATE, &latest).is_ok())
    })
}

on_each_engine!(the_files_give_a_backup);

#[test]
fn a_backup_goes_through_a_pipe() -> Result<()> {
    let start = || Server::start(ServerKind::QUORATE, config());
    let (from, to, scratch) = (start()?, start()?, tempfile::tempdir()?);
    play(from.address(), FIRST)?;
    let command = |name, server: &Server| -> Result<_> {
        let mut command = quorate_command(name)?;
        command
            .args(["-", "--server", &server.address().to_string()])
            .env("TMPDIR", scratch.path());
        Ok(command)
    };
    let mut backup = command("backup", &from)?.stdout(Stdio::piped()).spawn()?;
    let mut restore = command("restore", &to)?;
    restore.args(["--path", "/app", "--yes"]).stdin(backup.stdout.take().context("a pipe")?);
    ensure!(restore.status()?.success() && backup.wait()?.success());
    ensure!(see(to.address())?.contains_key("/app/queue-0000000003"));
    let full = std::fs::File::options().write(true).open("/dev/full")?;
    ensure!(command("backup", &from)?.stdout(full).status()?.code() == Some(1));
    ensure!(std::fs::read_dir(scratch.path())?.count() == 0, "a copy of the data was left");
    Ok(())
}

#[test]
fn largest_znode_and_long_acls_can_be_restored() -> Result<()> {
    use e2e::program::{Request, RequestField};
    let start = || Server::start(ServerKind::QUORATE, config());
    let (from, to, scratch) = (start()?, start()?, tempfile::tempdir()?);
    let acl: Vec<String> = (0..150).map(|n| format!("digest:user{n:030}:hash:r")).collect();
    let create = |n| format!("create /app/{n} data world:anyone:cdrwa,{}\n", acl.join(","));
    play(from.address(), &format!("create /app\n{}", String::from_iter((0..200).map(create))))?;
    let file = scratch.path().join("backup").display().to_string();
    // The first round creates the large znode, and the second replaces its data.
    for byte in [1, 2] {
        let largest = RequestField::Bytes(vec![byte; 0xf_ffff - 24]);
        Client::open(from.address())?.call_ok(Request::set_data("/app", largest, -1))?;
        run("backup", &[&file, "--server", &from.address().to_string()], "")?;
        run(
            "restore",
            &[&file, "--server", &to.address().to_string(), "--path", "/app", "--yes"],
            "",
        )?;
        let [wanted, restored] = [see(from.address())?, see(to.address())?];
        ensure!(wanted.len() == restored.len() && wanted["/app"].data == restored["/app"].data);
        std::fs::remove_file(&file)?;
    }
    Ok(())
}

/// Takes a backup through the admin server of one kind of server, and starts the other kind from
/// it.
fn backup_over_http(from: ServerKind, to: ServerKind) -> Result<()> {
    let (server, admin) = with_admin_server(from, config())?;
    play(server.address(), FIRST)?;
    let (before, dir) = (see(server.address())?, tempfile::tempdir()?);
    let url = format!("http://{admin}");
    run("backup", &["--admin", &url, &dir.path().to_string_lossy()], "")?;
    let file = std::fs::read_dir(dir.path())?.next().context("a file")??.path();
    starts_from(&file, to, &before)
}

#[test]
#[ignore = "needs ZooKeeper 3.9"]
fn the_admin_server_of_zookeeper_gives_a_backup() -> Result<()> {
    // Older releases have no such command.
    backup_over_http(ServerKind::Reference39, ServerKind::QUORATE)
}

#[test]
#[ignore = "needs ZooKeeper"]
fn our_admin_server_gives_a_backup() -> Result<()> {
    backup_over_http(ServerKind::QUORATE, reference_kind())
}

/// Two nodes are written in turn, so their versions never differ by more than one. A backup that
/// read the two nodes at different times would show a larger difference.
fn check_backup_consistency(kind: ServerKind) -> Result<()> {
    let server = Server::start(kind, config())?;
    let (hosts, dir) = (server.address().to_string(), tempfile::tempdir()?);
    let many: String = (0..100).map(|n| format!("create /m{n} x\n")).collect();
    play(server.address(), &format!("create /a x\n{many}create /z x\nset /a 0\nset /z 0\n"))?;
    let address = server.address();
    let writes: String = (0..200).map(|n| format!("set /a {n}\nset /z {n}\n")).collect();
    let writer = std::thread::spawn(move || play(address, &writes));
    let mut count = 0;
    while !writer.is_finished() {
        count += 1;
        let file = dir.path().join(count.to_string()).display().to_string();
        run("backup", &["--server", &hosts, &file], "")?;
        let nodes = run("inspect", &["snapshot", &file], "")?;
        let version = |path: &str| -> Result<i32> {
            let node =
                nodes.split("----\n").find(|node| node.starts_with(path)).context("a node")?;
            let (_, version) = node.split_once("dataVersion = ").context("a version")?;
            Ok(version.lines().next().unwrap_or_default().parse()?)
        };
        let (a, z) = (version("/a\n")?, version("/z\n")?);
        ensure!(a == z || a == z + 1, "backup {count} has version {a} of /a, and {z} of /z");
    }
    ensure!(count > 1, "the writer was too fast");
    writer.join().expect("it does not panic")
}

#[test]
fn a_client_backup_is_consistent() -> Result<()> {
    check_backup_consistency(ServerKind::QUORATE)
}

#[test]
#[ignore = "needs ZooKeeper"]
fn a_client_backup_of_zookeeper_is_consistent() -> Result<()> {
    check_backup_consistency(reference_kind())
}

/// The number of large nodes.
const NODES: usize = 60;

#[test]
fn a_restore_resumes_after_an_interruption() -> Result<()> {
    let server = Server::start(ServerKind::QUORATE, config())?;
    let (hosts, dir) = (server.address().to_string(), tempfile::tempdir()?);
    let file = dir.path().join("file").display().to_string();
    // A few of these nodes fill one request.
    let data = "x".repeat(100_000);
    let nodes: String = (0..NODES).map(|n| format!("create /app/n{n} {data}\n")).collect();
    play(server.address(), &format!("create /app x\n{nodes}"))?;
    run("backup", &["--server", &hosts, "--path", "/app", &file], "")?;
    let restore = [&*file, "--server", &hosts, "--path", "/app", "--to", "/copy", "--yes"];
    for _ in 0..3 {
        let mut child = quorate_command("restore")?.args(restore).stdout(Stdio::piped()).spawn()?;
        // The command prints its plan and then starts to restore.
        let mut said = [0];
        child.stdout.take().context("a pipe")?.read_exact(&mut said)?;
        child.kill()?;
        child.wait()?;
    }
    run("restore", &restore, "")?;
    let tree = see(server.address())?;
    let below = |top: &str| tree.keys().filter(|path| path.starts_with(top)).count();
    ensure!(below("/app/") == NODES && below("/copy/") == NODES, "{} nodes", below("/copy/"));
    Ok(())
}

#[test]
fn truncated_backups_and_existing_targets_are_refused() -> Result<()> {
    let server = Server::start(ServerKind::QUORATE, config())?;
    play(server.address(), FIRST)?;
    let dir = tempfile::tempdir()?;
    let (whole, cut) = (dir.path().join("whole"), dir.path().join("cut"));
    let (hosts, data) = (server.address().to_string(), dir.path().join("data"));
    run("backup", &["--server", &hosts, &whole.to_string_lossy()], "")?;
    let mut bytes = std::fs::read(&whole)?;
    bytes.truncate(bytes.len() / 2);
    std::fs::write(&cut, &bytes)?;
    is_refused("restore", &[&cut, Path::new("--data-dir"), &data], "damaged or truncated")?;
    ensure!(!data.exists(), "something was made of a bad backup");
    is_refused("backup", &["--server", &hosts, &whole.to_string_lossy()], "already exists")
}

#[test]
fn a_partial_backup_cannot_replace_the_whole_tree() -> Result<()> {
    let (server, admin) = with_admin_server(ServerKind::QUORATE, config())?;
    play(server.address(), FIRST)?;
    let (before, dir) = (see(server.address())?, tempfile::tempdir()?);
    let (hosts, url) = (server.address().to_string(), format!("http://{admin}"));
    let (chrooted, data) = (format!("{hosts}/app"), server.data_directory().display().to_string());
    for (name, source, servers, top) in [
        ("client", ["--server", &hosts], &hosts, "/app"),
        ("admin", ["--admin", &url], &hosts, "/app"),
        ("files", ["--from-data", &data], &hosts, "/app"),
        ("chroot", ["--server", &chrooted], &chrooted, "/"),
    ] {
        let file = dir.path().join(name).display().to_string();
        run("backup", &[source[0], source[1], "--path", top, &file], "")?;
        let login = "Authorization: digest any:body\r\n";
        let answer = ask(admin, "POST", "/commands/restore", login, &std::fs::read(&file)?)?;
        let error = answer.json()?["error"].to_string();
        ensure!(answer.status == 500 && error.contains("backup of /app only"), "{name}: {error}");
        let new = format!("{file}.data");
        for target in [&["--server", &hosts, "--path", "/", "--yes"][..], &["--data-dir", &new]] {
            is_refused("restore", &[&[&*file], target].concat(), "of /app only").context(name)?;
        }
        ensure!(see(server.address())? == before && !Path::new(&new).exists(), "{name}");
        run("restore", &[&*file, "--server", servers, "--path", top, "--yes"], "")?;
        run("restore", &[&*file, "--data-dir", &new, "--path", top], "")?;
        // Although it was restored from a subtree backup, the new data directory counts as a
        // complete tree. Its own backup can therefore be restored without `--path`.
        let again = format!("{file}.again");
        run("backup", &["--from-data", &new, &again], "")?;
        run("restore", &[&*again, "--data-dir", &format!("{again}.data")], "")?;
    }
    Ok(())
}

#[test]
#[ignore = "needs ZooKeeper"]
fn zookeeper_starts_from_a_partial_backup() -> Result<()> {
    let mut server = Server::start(ServerKind::QUORATE, config())?;
    play(server.address(), FIRST)?;
    let (hosts, dir) = (server.address().to_string(), tempfile::tempdir()?);
    run("backup", &["--server", &hosts, "--path", "/app", &dir.path().to_string_lossy()], "")?;
    server.stop()?;
    let files = server.data_directory().join("version-2");
    std::fs::remove_dir_all(&files)?;
    std::fs::create_dir(&files)?;
    let backup = std::fs::read_dir(dir.path())?.next().context("a file")??;
    std::fs::copy(backup.path(), files.join(backup.file_name()))?;
    server.start_again_as(reference_kind())?;
    let tree = see(server.address())?;
    ensure!(tree.contains_key("/app/config") && !tree.contains_key("/other"), "{:?}", tree.keys());
    Ok(())
}

#[test]
fn a_restored_queue_keeps_its_order() -> Result<()> {
    let server = Server::start(ServerKind::QUORATE, config())?;
    let (hosts, dir) = (server.address().to_string(), tempfile::tempdir()?);
    let file = dir.path().join("file").display().to_string();
    let consumed: String = (0..3).map(|n| format!("delete /q/n-{n:010}\n")).collect();
    let produced = "create -s /q/n- x\n".repeat(6);
    play(server.address(), &format!("create /q\n{produced}{consumed}create /q/own-2000000000\n"))?;
    run("backup", &["--server", &hosts, "--path", "/q", &file], "")?;
    play(server.address(), "deleteall /q\n")?;
    for to in ["/q", "/elsewhere/q"] {
        let restore = [&*file, "--server", &hosts, "--path", "/q", "--to", to];
        let plan = run("restore", &restore, "")?;
        ensure!(plan.contains(&format!("change {to} (sequence counter, to 7)")), "{plan}");
        for _ in 0..2 {
            run("restore", &[&restore[..], &["--yes"]].concat(), "")?;
        }
        play(server.address(), &format!("create -s {to}/n- x\n"))?;
        let (tree, prefix) = (see(server.address())?, format!("{to}/"));
        let names: Vec<_> = tree.keys().filter_map(|path| path.strip_prefix(&prefix)).collect();
        let expected = "n-0000000003 n-0000000004 n-0000000005 n-0000000007 own-2000000000";
        ensure!(names.join(" ") == expected, "{names:?}");
    }
    Ok(())
}
