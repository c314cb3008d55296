//! `quorate backup --local` and `quorate restore FILE ZOO_CFG`, with clients that keep running.

use super::site::{
    expect, on_all_engines, run, running_hosts, running_site, wait_for_advice, zoo_cfg,
};
use super::write;
use super::writer::CheckedWriter;
use anyhow::{Context, Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::operator::wait_until;
use e2e::servers::{Config, Server, ServerKind};
use quorate_client::{Client, Transaction, ZnodeMode};
use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;
use tokio::runtime::Runtime;

on_all_engines!(
    #[ignore = "slow"]
    history_never_goes_back_under_a_client
);
on_all_engines!(
    #[ignore = "slow"]
    a_member_that_was_left_out_cannot_undo_a_restore
);
on_all_engines!(zxids_rise_and_stay_exact_in_javascript);
on_all_engines!(a_backup_is_exact_under_writes_and_needs_a_quorum);
on_all_engines!(
    #[ignore = "slow"]
    an_earlier_state_is_rebuilt_across_many_snapshots
);

pub(super) fn beside(ensemble: &Ensemble, name: &str) -> String {
    ensemble.log_path(0).with_file_name(name).display().to_string()
}

pub(super) fn back_up(ensemble: &Ensemble, name: &str) -> Result<String> {
    let file = beside(ensemble, name);
    expect(&["backup", "--local", &zoo_cfg(ensemble, 0)?, &file], 0, "the state after")?;
    Ok(file)
}

/// Restores the first member, and returns the token.
pub(super) fn restore_first(ensemble: &Ensemble, file: &str, flags: &[&str]) -> Result<String> {
    let text =
        expect(&[&["restore", file, &zoo_cfg(ensemble, 0)?], flags].concat(), 0, "Restored")?;
    let token = text.lines().find_map(|line| line.strip_prefix("  --token "));
    Ok(token.context("no token")?.to_owned())
}

pub(super) fn restore_all(ensemble: &mut Ensemble, file: &str, flags: &[&str]) -> Result<()> {
    let token = restore_first(ensemble, file, flags)?;
    for n in [1, 2] {
        let config = zoo_cfg(ensemble, n)?;
        expect(&[&["restore", file, &config, "--token", &token], flags].concat(), 0, "Restored")?;
    }
    ensemble.start_all()
}

pub(super) fn kill_all(ensemble: &mut Ensemble) -> Result<()> {
    (0..3).try_for_each(|n| ensemble.kill(n))
}

fn history_never_goes_back_under_a_client(kind: &ServerKind) -> Result<()> {
    let mut ensemble = running_site(kind, &[1, 2, 3], &["maxSessionTimeout=6000"])?;
    let (runtime, hosts) = (Runtime::new()?, running_hosts(&ensemble));
    let lock = || {
        runtime.block_on(async {
            let client = Client::connect(&hosts).await?;
            client.create("/lock", "").mode(ZnodeMode::Ephemeral).await?;
            anyhow::Ok((client.get("/lock").await?.1.czxid, client))
        })
    };
    write(&ensemble, 0, "/a")?;
    let (_, first) = lock()?;
    let file = back_up(&ensemble, "backup.gz")?;
    runtime.block_on(first.delete("/lock", None))?;
    let (mut token, mut holder) = lock()?;
    for _ in 0..2 {
        write(&ensemble, 0, "/lost")?;
        kill_all(&mut ensemble)?;
        (0..3).try_for_each(|n| ensemble.replace_disk(n))?;
        restore_all(&mut ensemble, &file, &[])?;
        ensemble.check_all_have_znodes(&["/a"])?;
        wait_until("the old sessions have ended", || {
            Ok([&first, &holder].iter().all(|it| it.status().state.is_final()))
        })?;
        let next = lock()?;
        ensure!(next.0 > token, "the fencing token {:#x} follows {token:#x}", next.0);
        (token, holder) = next;
    }
    let writer = CheckedWriter::start(&ensemble);
    for n in 0..3 {
        ensemble.stop(n)?;
        writer.wait_for_write("while a restored member is down")?;
        ensemble.replace_disk(n)?;
        ensemble.start_all()?;
        expect(
            &[
                "ensemble",
                "can-stop",
                &((n + 1) % 3 + 1).to_string(),
                "--wait",
                "--timeout",
                "60",
                "--server",
                &hosts,
            ],
            0,
            "",
        )?;
    }
    writer.check(&ensemble)
}

fn a_member_that_was_left_out_cannot_undo_a_restore(kind: &ServerKind) -> Result<()> {
    let mut ensemble = running_site(kind, &[1, 2, 3], &["reconfigEnabled=true"])?;
    write(&ensemble, 0, "/a")?;
    let file = back_up(&ensemble, "backup")?;
    write(&ensemble, 2, "/later")?;
    let (other, first, last) =
        (back_up(&ensemble, "other")?, zoo_cfg(&ensemble, 0)?, zoo_cfg(&ensemble, 2)?);
    expect(&["restore", &file, &first], 3, "")?;
    ensemble.stop(0)?;
    expect(&["restore", &file, &first], 1, "stop all members")?;
    kill_all(&mut ensemble)?;
    let token = restore_first(&ensemble, &file, &["--no-wait"])?;
    [0, 2].into_iter().try_for_each(|n| ensemble.start(n))?;
    wait_for_advice(&ensemble, "--token")?;
    ensemble.stop(2)?;
    expect(&["restore", &other, &last, "--token", &token], 1, "another backup")?;
    expect(&["restore", &file, &last, "--token", &token], 0, "The old data is in")?;
    ensemble.start(2)?;
    write(&ensemble, 2, "/b")?;
    ensemble.stop(2)?;
    expect(&["restore", &file, &last, "--token", &token], 0, "keeps its data")?;
    ensemble.replace_disk(1)?;
    ensemble.start_all()?;
    ensemble.check_all_have_znodes(&["/a", "/b"])
}

/// Creates a znode through this server, and returns its zxid.
fn zxid_of_new_znode(address: SocketAddr) -> Result<i64> {
    Runtime::new()?.block_on(async {
        let client = Client::connect(&address.to_string()).await?;
        let created = client.create("/n", "").mode(ZnodeMode::PersistentSequential).await?;
        Ok(created.stat.czxid)
    })
}

/// Checks that a new zxid exceeds `previous`, and is exact as a floating-point number.
fn next_small_zxid(address: SocketAddr, previous: i64) -> Result<i64> {
    let zxid = zxid_of_new_znode(address)?;
    ensure!(previous < zxid && zxid < 1 << 53, "{zxid:#x} follows {previous:#x}");
    Ok(zxid)
}

fn zxids_rise_and_stay_exact_in_javascript(kind: &ServerKind) -> Result<()> {
    let mut ensemble = running_site(kind, &[1, 2, 3], &["standaloneEnabled=false"])?;
    let mut zxid = next_small_zxid(ensemble.address(0), 0)?;
    let file = back_up(&ensemble, "backup")?;
    for has_new_disks in [false, true] {
        kill_all(&mut ensemble)?;
        if has_new_disks {
            (0..3).try_for_each(|n| ensemble.replace_disk(n))?;
        }
        restore_all(&mut ensemble, &file, &["--no-wait"])?;
        zxid = next_small_zxid(ensemble.address(0), zxid)?;
    }
    kill_all(&mut ensemble)?;
    restore_all(&mut ensemble, &file, &["--no-wait", "--epoch", "900000"])?;
    next_small_zxid(ensemble.address(0), 900_000 << 32)?;

    // A recovery adds a fixed number of epochs, however high the engine's own terms are.
    ensemble.restart(0)?;
    zxid = next_small_zxid(ensemble.address(0), 0)?;
    kill_all(&mut ensemble)?;
    ensemble.edit_config(0, &[ensemble.server_line(0)])?;
    expect(&["recover", "--yes", "--no-wait", &zoo_cfg(&ensemble, 0)?], 0, "only voter")?;
    ensemble.start(0)?;
    ensemble.wait_until_serving(0)?;
    let epochs = (next_small_zxid(ensemble.address(0), zxid)? - zxid) >> 32;
    ensure!(epochs < 1010, "the recovery has added {epochs} epochs");
    Ok(())
}

#[test]
fn zxids_rise_over_two_restores_into_the_directory_of_a_standalone_server() -> Result<()> {
    let mut server = Server::start(ServerKind::QUORATE, Config::default())?;
    let (data, mut zxid) = (server.data_directory(), zxid_of_new_znode(server.address())?);
    let [file, dir] = [&data.with_file_name("backup"), &data].map(|it| it.display().to_string());
    expect(&["backup", "--local", &dir, &file], 0, "the state after")?;
    for _ in 0..2 {
        server.stop()?;
        fs::remove_dir_all(&data)?;
        expect(&["restore", &file, "--data-dir", &dir], 0, "Restored")?;
        server.start_again()?;
        zxid = next_small_zxid(server.address(), zxid)?;
        server.kill()?;
        server.start_again()?;
        zxid = next_small_zxid(server.address(), zxid)?;
    }
    Ok(())
}

#[test]
fn members_that_are_restored_into_directories_at_different_times_fit_together() -> Result<()> {
    let mut ensemble = running_site(&ServerKind::QUORATE, &[1, 2, 3], &[])?;
    write(&ensemble, 0, "/a")?;
    let (file, mut zxid) = (back_up(&ensemble, "backup")?, 0);
    for _ in 0..2 {
        kill_all(&mut ensemble)?;
        for n in 0..3 {
            ensemble.replace_disk(n)?;
            let dir = ensemble.data_directory(n).display().to_string();
            expect(&["restore", &file, "--data-dir", &dir], 0, "Restored")?;
            expect(&["migrate", "--to", "raft", &zoo_cfg(&ensemble, n)?], 1, "FILE ZOO_CFG")?;
            ensemble.start(n)?;
            // The last member gets a later epoch than the one in which the others have written.
            if n == 1 {
                ensemble.wait_until_serving(n)?;
                write(&ensemble, n, "/b")?;
                zxid = next_small_zxid(ensemble.address(n), zxid)?;
            }
        }
        ensemble.wait_until_all_serve()?;
        write(&ensemble, 2, "/c")?;
        ensure!(ensemble.wait_for_znode_paths(2)?.contains(&"/b".to_owned()));
        zxid = next_small_zxid(ensemble.address(2), zxid)?;
    }
    Ok(())
}

fn a_backup_is_exact_under_writes_and_needs_a_quorum(kind: &ServerKind) -> Result<()> {
    let mut ensemble = running_site(kind, &[1, 2, 3], &["localSessionsEnabled=true"])?;
    let runtime = Runtime::new()?;
    let client = runtime.block_on(Client::connect(&ensemble.address(1).to_string()))?;
    let path = |n| format!("/n{n}");
    runtime.block_on(client.multi((0..3000).fold(Transaction::new(), |all, n| {
        all.create(&path(n), vec![0; 200], ZnodeMode::Persistent)
    })))?;
    let writes = runtime.spawn(async move {
        let set = |n| Transaction::new().set(&path(0), "", None).set(&path(n), "", None);
        for n in (0..3000).cycle().step_by(7) {
            let _ = client.multi(set(n)).await;
        }
    });
    let (file, config) = (beside(&ensemble, "backup"), zoo_cfg(&ensemble, 0)?);
    let text = expect(&["backup", "--local", &config, &file], 0, "3004 nodes")?;
    ensure!(text.lines().count() == 1, "{text}");
    writes.abort();
    ensure!(ensemble.metric(0, "last_backup_timestamp_seconds")?.parse::<i64>()? > 0);
    let zxid = text.split_whitespace().last().context("no zxid")?;
    let (data, replayed) =
        (ensemble.data_directory(0).display().to_string(), beside(&ensemble, "replayed"));
    wait_until("the log has it", || {
        Ok(run(&["backup", "--from-data", &data, "--at", zxid, &replayed])?.0 == 0)
    })?;
    let dump = |file: &str| {
        let text = expect(&["inspect", "snapshot", file], 0, "")?;
        let nodes = text.split("----\n").filter(|node| node.starts_with("/n")).map(str::to_owned);
        anyhow::Ok(std::collections::BTreeSet::from_iter(nodes))
    };
    let nodes = dump(&file)?;
    ensure!(nodes.len() == 3000 && nodes == dump(&replayed)?, "the backup differs from the log");
    [1, 2].into_iter().try_for_each(|n| ensemble.pause(n))?;
    expect(&["backup", "--local", &config, &beside(&ensemble, "stale")], 1, "no quorum").map(drop)
}

fn an_earlier_state_is_rebuilt_across_many_snapshots(kind: &ServerKind) -> Result<()> {
    let ensemble = running_site(kind, &[1, 2, 3], &["snapCount=20", "commitLogCount=5"])?;
    let (runtime, n) = (Runtime::new()?, ensemble.wait_for_leader()?);
    let created = runtime.block_on(async {
        let client = Client::connect(&ensemble.address(n).to_string()).await?;
        client.create("/precious", "").await?;
        let created = client.get("/precious").await?.1.czxid;
        client.delete("/precious", None).await?;
        // Enough for more than two segments of a journal.
        for _ in 0..400 {
            client.set("/", vec![1; 500_000], None).await?;
        }
        anyhow::Ok(format!("{created:#x}"))
    })?;
    let data = ensemble.data_directory(n).display().to_string();
    let at = |point: &str, name, code, part| {
        expect(
            &["backup", "--from-data", &data, "--at", point, &beside(&ensemble, name)],
            code,
            part,
        )
    };
    let changes = ["inspect", "changes", &zoo_cfg(&ensemble, n)?, "/precious"];
    expect(&changes, 0, &format!("before={created} delete /precious"))?;
    at(&created, "first", 0, "5 nodes")?;
    at("2200-01-01T00:00:00Z", "last", 0, "4 nodes")?;
    let (log, range) = if kind.uses_zookeeper_protocol() {
        ("/log.", "and end with")
    } else {
        ("/archived.", "they cover 0x")
    };
    expect(&["purge", "--config", &zoo_cfg(&ensemble, n)?, "--keep", "3"], 0, log)?;
    expect(&changes, 1, "no change found; this member's files cover 0x")?;
    at(&created, "purged", 1, range).map(drop)
}

#[test]
fn backups_replace_only_those_of_their_own_ensemble() -> Result<()> {
    let mut ensemble = running_site(&ServerKind::RAFT, &[1, 2, 3], &[])?;
    let (dir, config) = (beside(&ensemble, "backups"), zoo_cfg(&ensemble, 0)?);
    fs::create_dir(&dir)?;
    write(&ensemble, 0, "/a")?;
    expect(&["backup", "--server", &running_hosts(&ensemble), "--keep", "2", &dir], 0, "")?;
    for (count, note) in [(2, ""), (4, "2 backups may be of another ensemble")] {
        (0..3).try_for_each(|_| {
            expect(&["backup", "--local", &config, "--keep", "2", &dir], 0, note).map(drop)
        })?;
        assert_eq!(fs::read_dir(&dir)?.count(), count);
        kill_all(&mut ensemble)?;
        (0..3).try_for_each(|n| ensemble.replace_disk(n))?;
        ensemble.start_all()?;
    }
    Ok(())
}

#[test]
fn outcomes_of_transactions_are_never_set_back() -> Result<()> {
    let mut ensemble = running_site(&ServerKind::QUORATE, &[1, 2, 3], &[])?;
    let hosts = running_hosts(&ensemble);
    // Any coordinator creates the znodes, and takes the domain from their root.
    let domain = || {
        expect(&["tx", "recover", "--no-databases", "--server", &hosts], 1, "has used")?;
        expect(&["shell", "--server", &hosts, "get", "/quorate/tx"], 0, "")
    };
    let (before, file) = (domain()?, back_up(&ensemble, "backup")?);
    write(&ensemble, 0, "/quorate/tx/log/77")?;
    expect(&["restore", &file, "--server", &hosts, "--path", "/", "--yes"], 0, "is skipped")?;
    ensure!(ensemble.wait_for_znode_paths(0)?.contains(&"/quorate/tx/log/77".to_owned()));
    assert_eq!(domain()?, before);
    kill_all(&mut ensemble)?;
    restore_all(&mut ensemble, &file, &["--no-wait"])?;
    ensemble.check_all_have_znodes(&["/quorate", "/quorate/tx"])?;
    assert_ne!(domain()?, before);
    Ok(())
}

#[test]
#[ignore = "needs root"]
fn commands_of_root_keep_the_owner() -> Result<()> {
    fn check(path: &Path) -> Result<()> {
        ensure!(path.metadata()?.uid() == 1234, "{} has another owner", path.display());
        fs::read_dir(path).into_iter().flatten().try_for_each(|entry| check(&entry?.path()))
    }
    let mut ensemble = running_site(&ServerKind::RAFT, &[1, 2, 3], &[])?;
    let (file, config, dir) =
        (back_up(&ensemble, "backup")?, zoo_cfg(&ensemble, 0)?, ensemble.data_directory(0));
    kill_all(&mut ensemble)?;
    ensemble.replace_disk(0)?;
    fs::remove_file(dir.join("myid"))?;
    ensure!(Command::new("chown").arg("1234").arg(&dir).status()?.success());
    restore_first(&ensemble, &file, &["--no-wait", "--id", "1"])?;
    expect(&["recover", "--yes", "--no-wait", &config], 0, "only voter")?;
    expect(&["migrate", "--to", "zab", &config], 0, "moved")?;
    check(&dir)
}

#[test]
fn a_zoo_cfg_names_the_log_directory_and_the_port_of_a_server_without_a_lock() -> Result<()> {
    let scratch = tempfile::tempdir()?;
    let [file, backup, logs] =
        ["zoo.cfg", "backup", "logs"].map(|it| scratch.path().join(it).display().to_string());
    let line = format!("dataLogDir={logs}");
    let mut server = Server::start(ServerKind::QUORATE, Config::from_lines(&[&line]))?;
    expect(&["shell", "--server", &server.address().to_string(), "create", "/a"], 0, "Created")?;
    server.stop()?;
    let (data, port) = (server.data_directory(), TcpListener::bind("127.0.0.1:0")?);
    fs::write(
        &file,
        format!("{line}\ndataDir={}\nclientPort={}\n", data.display(), port.local_addr()?.port()),
    )?;
    expect(&["backup", "--from-data", &file, "--at", "0x2", &backup], 0, "after 0x2")?;
    expect(&["restore", &backup, &file, "--no-wait"], 3, "stop it first")?;
    ensure!(Path::new(&logs).join("version-2/log.1").exists());
    Ok(())
}
