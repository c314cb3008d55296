//! The runbook's procedures with the `zoo.cfg` files that sites inherit from ZooKeeper.

use super::operator::{Change, Reloads, member_status, reload, restart_all};
use super::site::{expect, on_all_engines, run, running_hosts, site, zoo_cfg};
use super::writer::CheckedWriter;
use anyhow::{Context, Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::operator::wait_until;
use e2e::raw::four_letter_word;
use e2e::servers::ServerKind;
use std::fs;

on_all_engines!(
    #[ignore = "slow"]
    the_runbook_works_with_each_spelling
);
on_all_engines!(
    #[ignore = "slow"]
    a_dead_host_is_replaced_by_hand_without_qsts
);
on_all_engines!(
    #[ignore = "slow"]
    a_dead_host_is_replaced_by_reconfigurations_with_each_spelling
);

/// One way to write the files of an ensemble.
#[derive(Clone, Copy, Debug)]
struct Spelling {
    host: &'static str,
    /// The host in a member's own line.
    own_host: &'static str,
    role: &'static str,
    /// What precedes the client port in a line; `None` if the files have `clientPort` instead.
    client: Option<&'static str>,
    /// `None` for the default.
    whitelist: Option<&'static str>,
}

/// As in `docs/operating/hosts.md`.
const MANUAL: Spelling = Spelling {
    host: "127.0.0.1",
    own_host: "127.0.0.1",
    role: "",
    client: Some(";"),
    whitelist: None,
};
/// As in `docs/getting-started/replace-zookeeper.md`.
const TUTORIAL: Spelling =
    Spelling { client: Some(";127.0.0.1:"), whitelist: Some("mntr,cons,wchs,wchc"), ..MANUAL };
const CLIENT_PORT: Spelling = Spelling { client: None, ..MANUAL };
const NAMES: Spelling =
    Spelling { host: "localhost", own_host: "localhost", role: ":participant", ..MANUAL };
const WILDCARD: Spelling = Spelling { own_host: "0.0.0.0", ..MANUAL };
/// Differs from the manual in every respect.
const INHERITED: Spelling =
    Spelling { own_host: "0.0.0.0", client: None, whitelist: Some("ruok"), ..NAMES };

impl Spelling {
    /// The line of host `n` in the file of host `reader`.
    fn line(&self, ensemble: &Ensemble, n: usize, reader: Option<usize>) -> String {
        let host = if reader == Some(n) { self.own_host } else { self.host };
        let peer = ensemble.server_line(n).replace("127.0.0.1", host);
        let client = self.client.map(|it| format!("{it}{}", ensemble.address(n).port()));
        format!("{peer}{}{}", self.role, client.unwrap_or_default())
    }

    fn lines(&self, ensemble: &Ensemble, hosts: &[usize], reader: Option<usize>) -> Vec<String> {
        hosts.iter().map(|n| self.line(ensemble, *n, reader)).collect()
    }

    /// Hosts with these ids, of which the first three serve. The others have copies of their files.
    fn running_site(&self, kind: &ServerKind, ids: &[u64], settings: &[&str]) -> Result<Ensemble> {
        let mut ensemble = site(kind, ids, settings)?;
        for n in 0..ids.len() {
            ensemble.edit_config(n, &self.lines(&ensemble, &[0, 1, 2], Some(n)))?;
            set_key(&ensemble, n, "clientPortAddress", None)?;
            if self.client.is_some() {
                set_key(&ensemble, n, "clientPort", None)?;
            }
            set_key(&ensemble, n, WHITELIST, self.whitelist)?;
        }
        (0..3).try_for_each(|n| ensemble.start(n))?;
        ensemble.wait_until_all_serve()?;
        Ok(ensemble)
    }

    /// Does what `change` advises if the whitelist lacks `qsts`.
    fn allow_qsts(&self, ensemble: &Ensemble) -> Result<()> {
        let Some(words) = self.whitelist else { return Ok(()) };
        let wanted = MANUAL.lines(ensemble, &[0, 1, 2], None).join(",");
        let change = ["ensemble", "change", &wanted, "--server", &running_hosts(ensemble)];
        expect(&change, 1, "Add qsts to the whitelist")?;
        for n in 0..ensemble.size() {
            set_key(ensemble, n, WHITELIST, Some(&format!("{words},qsts")))?;
        }
        for n in ensemble.running_members() {
            wait_for_mode(ensemble, n)?;
            reload(&zoo_cfg(ensemble, n)?)?;
        }
        Ok(())
    }
}

fn wait_for_mode(ensemble: &Ensemble, n: usize) -> Result<()> {
    wait_until(
        "it serves",
        || Ok(four_letter_word(ensemble.address(n), "srvr")?.contains("Mode: ")),
    )
}

/// Replaces or removes a setting in the file of host `n`.
fn set_key(ensemble: &Ensemble, n: usize, key: &str, value: Option<&str>) -> Result<()> {
    let file = zoo_cfg(ensemble, n)?;
    let text = fs::read_to_string(&file)?;
    let prefix = format!("{key}=");
    let kept = text.lines().filter(|line| !line.starts_with(&prefix)).map(str::to_owned);
    let lines = Vec::from_iter(kept.chain(value.map(|value| format!("{prefix}{value}"))));
    Ok(fs::write(file, lines.join("\n") + "\n")?)
}

/// Follows `change` toward these hosts, whose lines are spelled as in the manual.
fn change(ensemble: &mut Ensemble, writer: &CheckedWriter, hosts: &[usize]) -> Result<Vec<String>> {
    let wanted = MANUAL.lines(ensemble, hosts, None);
    Change { hosts, wanted, asked: None, reloads: Reloads::AllAtOnce }.follow(ensemble, writer)
}

/// The line of member `id` in the file that host `n` has last read.
fn reported_line(ensemble: &Ensemble, n: usize, id: u64) -> Result<String> {
    let status = member_status(ensemble, n)?;
    let mut lines = status["server_lines"].as_str().context("no lines")?.lines();
    Ok(lines.find(|it| it.starts_with(&format!("server.{id}="))).context("no line")?.to_owned())
}

/// Kills a host, and waits until the others have a leader again.
fn kill(ensemble: &mut Ensemble, writer: &CheckedWriter, n: usize) -> Result<()> {
    ensemble.kill(n)?;
    writer.wait_for_write("without the dead host")?;
    ensemble.wait_until_all_serve()
}

/// Replaces host 2 by host 3, which keeps the id 3.
fn replace_dead_host(ensemble: &mut Ensemble, writer: &CheckedWriter, own: Spelling) -> Result<()> {
    kill(ensemble, writer, 2)?;
    own.allow_qsts(ensemble)?;
    let before = [reported_line(ensemble, 0, 1)?, reported_line(ensemble, 0, 2)?];
    assert_eq!(change(ensemble, writer, &[0, 1, 3])?, ["reload [1, 2]", "start 3"]);
    assert_eq!([reported_line(ensemble, 0, 1)?, reported_line(ensemble, 0, 2)?], before);
    Ok(())
}

#[test]
fn a_dead_host_is_replaced_with_files_that_differ_from_the_manual_in_every_respect() -> Result<()> {
    let mut ensemble = INHERITED.running_site(&ServerKind::QUORATE, &[1, 2, 3, 3], &[])?;
    let writer = CheckedWriter::start(&ensemble);
    replace_dead_host(&mut ensemble, &writer, INHERITED)?;
    let wanted = MANUAL.lines(&ensemble, &[0, 1, 3], None).join(",");
    let change = ["ensemble", "change", &wanted, "--server", &running_hosts(&ensemble)];
    expect(&change, 0, "The members 1, 2 have kept their own spelling").map(drop)
}

#[test]
fn a_reload_takes_any_spelling_and_exactly_the_whitelist_of_the_file() -> Result<()> {
    let mut ensemble = INHERITED.running_site(&ServerKind::QUORATE, &[1, 2, 3], &[])?;
    let follower = (ensemble.wait_for_leader()? + 1) % 3;
    let file = zoo_cfg(&ensemble, follower)?;
    for (words, is_open) in [("ruok", false), ("ruok,qsts", true), ("ruok", false)] {
        set_key(&ensemble, follower, WHITELIST, Some(words))?;
        reload(&file)?;
        let response = |word| four_letter_word(ensemble.address(follower), word);
        assert_eq!(!response("qsts")?.contains("not in the whitelist"), is_open);
        assert!(response("conf")?.contains("not in the whitelist"));
    }
    for spelling in [MANUAL, TUTORIAL, CLIENT_PORT, NAMES, WILDCARD] {
        ensemble.edit_config(follower, &spelling.lines(&ensemble, &[0, 1, 2], Some(follower)))?;
        // A follower joins again when its leader's line has changed.
        ensemble.wait_until_all_serve()?;
        reload(&file).with_context(|| format!("{spelling:?}"))?;
    }
    Ok(())
}

#[test]
fn status_finds_a_member_that_lists_itself_with_a_wildcard_at_its_client_address() -> Result<()> {
    let mut ensemble = WILDCARD.running_site(&ServerKind::QUORATE, &[1, 2, 3], &[])?;
    ensemble.stop(0)?;
    set_key(&ensemble, 0, "clientPortAddress", Some("127.0.0.2"))?;
    set_key(&ensemble, 0, "clientPort", Some(&ensemble.address(0).port().to_string()))?;
    let mut lines = WILDCARD.lines(&ensemble, &[0, 1, 2], Some(0));
    lines[0] = INHERITED.line(&ensemble, 0, Some(0));
    ensemble.edit_config(0, &lines)?;
    ensemble.start(0)?;
    let status = ["ensemble", "status", "--config", &zoo_cfg(&ensemble, 0)?];
    wait_until("all are healthy", || expect(&status, 0, "Healthy: 3 of 3").map(|_| true))
}

fn the_runbook_works_with_each_spelling(kind: &ServerKind) -> Result<()> {
    for spelling in [TUTORIAL, CLIENT_PORT, NAMES, WILDCARD, INHERITED] {
        follow_runbook(kind, spelling).with_context(|| format!("{spelling:?}"))?;
    }
    Ok(())
}

fn follow_runbook(kind: &ServerKind, spelling: Spelling) -> Result<()> {
    let mut ensemble = spelling.running_site(kind, &[1, 2, 3, 3, 4, 2], &[])?;
    let writer = CheckedWriter::on_all_hosts(&ensemble);
    replace_dead_host(&mut ensemble, &writer, spelling).context("a new host with the same id")?;

    kill(&mut ensemble, &writer, 3)?;
    let mut steps = change(&mut ensemble, &writer, &[0, 1, 4]).context("a new id")?;
    steps.sort();
    assert_eq!(steps, ["reload 1", "reload 2", "start 4"]);

    // A rolling restart, in which one member gets a new disk.
    for n in [0, 1, 4] {
        wait_until_can_stop(&ensemble, n)?;
        ensemble.stop(n)?;
        writer.wait_for_write("in a rolling restart")?;
        if n == 1 {
            ensemble.replace_disk(n)?;
        }
        ensemble.start(n)?;
        ensemble.wait_until_all_serve()?;
    }

    let steps = change(&mut ensemble, &writer, &[0, 5, 4]).context("a running member moves")?;
    assert_eq!(steps, ["stop 2", "reload [1, 4]", "start 2"]);
    restart_all(&mut ensemble, &writer)?;
    recover_from_lost_quorum(&mut ensemble, &writer, kind, spelling).context("a lost quorum")
}

fn wait_until_can_stop(ensemble: &Ensemble, n: usize) -> Result<()> {
    let (id, hosts) = (ensemble.id(n).to_string(), running_hosts(ensemble));
    let words = ["ensemble", "can-stop", &id, "--wait", "--timeout", "60", "--server", &hosts];
    expect(&words, 0, "can stop").map(drop)
}

/// Host 0 survives, and the hosts 5 and 4 lose their data.
fn recover_from_lost_quorum(
    ensemble: &mut Ensemble,
    writer: &CheckedWriter,
    kind: &ServerKind,
    spelling: Spelling,
) -> Result<()> {
    // The survivor stops last, so it has every write.
    wait_until_can_stop(ensemble, 5)?;
    ensemble.stop(5)?;
    writer.wait_for_write("with the survivor's vote")?;
    for n in [4, 0] {
        ensemble.stop(n)?;
    }
    let is_zab = *kind == ServerKind::QUORATE;
    if is_zab {
        ensemble.edit_config(0, &spelling.lines(ensemble, &[0], Some(0)))?;
        set_key(ensemble, 0, "standaloneEnabled", Some("false"))?;
    }
    expect(&["recover", "--yes", "--no-wait", &zoo_cfg(ensemble, 0)?], 0, "only voter")?;
    ensemble.start(0)?;
    ensemble.wait_until_all_serve()?;
    for n in [5, 4] {
        ensemble.replace_disk(n)?;
        if !is_zab {
            ensemble.start(n)?;
            ensemble.wait_until_all_serve()?;
        }
    }
    change(ensemble, writer, &[0, 5, 4])?;
    wait_until_can_stop(ensemble, 0)
}

/// "Without qsts" in `docs/operating/hosts.md`. The operator pastes the wanted lines into each file.
fn a_dead_host_is_replaced_by_hand_without_qsts(kind: &ServerKind) -> Result<()> {
    let mut ensemble = INHERITED.running_site(kind, &[1, 2, 3, 4], &[])?;
    let writer = CheckedWriter::on_all_hosts(&ensemble);
    kill(&mut ensemble, &writer, 2)?;
    let wanted = MANUAL.lines(&ensemble, &[0, 1, 3], None);
    ensemble.edit_config(3, &wanted)?;
    set_key(&ensemble, 3, "quorate.bootstrap", Some("never"))?;
    ensemble.start(3)?;
    let leader = ensemble.wait_for_leader()?;
    for n in [1 - leader, leader] {
        ensemble.edit_config(n, &wanted)?;
        reload(&zoo_cfg(&ensemble, n)?)?;
        writer.wait_for_write("after a reload")?;
        wait_for_mode(&ensemble, n)?;
    }
    wait_until("the new member votes", || {
        let response = four_letter_word(ensemble.address(3), "srvr")?;
        Ok(response.contains("Mode: follower") || response.contains("Mode: leader"))
    })?;
    for n in ensemble.running_members() {
        ensure!(four_letter_word(ensemble.address(n), "qsts")?.contains("not in the whitelist"));
    }
    writer.check(&ensemble)
}

fn a_dead_host_is_replaced_by_reconfigurations_with_each_spelling(kind: &ServerKind) -> Result<()> {
    let settings = ["reconfigEnabled=true", "skipACL=yes", "standaloneEnabled=false"];
    for spelling in [TUTORIAL, Spelling { whitelist: Some("ruok"), ..CLIENT_PORT }, NAMES, WILDCARD]
    {
        let mut ensemble = spelling.running_site(kind, &[1, 2, 3, 4], &settings)?;
        let writer = CheckedWriter::on_all_hosts(&ensemble);
        kill(&mut ensemble, &writer, 2)?;
        spelling.allow_qsts(&ensemble)?;
        replace_wildcards(&ensemble, &writer)?;
        let steps = change(&mut ensemble, &writer, &[0, 1, 3]);
        assert_eq!(steps.with_context(|| format!("{spelling:?}"))?, ["start 4"]);
        restart_all(&mut ensemble, &writer)?;
    }
    Ok(())
}

/// Runs the reconfigurations that `change` asks for while a member in force has a wildcard.
fn replace_wildcards(ensemble: &Ensemble, writer: &CheckedWriter) -> Result<()> {
    let wanted = MANUAL.lines(ensemble, &[0, 1, 3], None).join(",");
    let hosts = running_hosts(ensemble);
    wait_until("no wildcard is left", || {
        let (code, text) = run(&["ensemble", "change", &wanted, "--dry-run", "--server", &hosts])?;
        if let Some((_, advice)) = text.split_once("with `reconfig -add ") {
            let line = advice.split('`').next().context("no line")?.replace("HOST", "127.0.0.1");
            expect(&["shell", "-server", &hosts, "reconfig", "-add", &line], 0, "")?;
            writer.wait_for_write("after a reconfiguration")?;
        }
        ensure!(code == 4, "{text}");
        Ok(true)
    })
}

const WHITELIST: &str = "4lw.commands.whitelist";
