//! Members that join and leave a running ensemble.

use super::client::{Client, word};
use super::options;
use crate::{Health, Server};
use config::ConfigSources;
use jute::{Decode, Reader};
use member_status::ServerMode;
use std::cell::Cell;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use test_env::free_port;
use wire::{ErrorCode, OpCode, Stat};

/// An ensemble on loopback. Each server has its own configuration file.
struct Ensemble {
    dir: tempfile::TempDir,
    lines: Vec<String>,
    servers: Vec<Option<Server>>,
    written: Cell<u32>,
}

impl Ensemble {
    /// Starts servers 1 to 3.
    fn start(keys: &str) -> Ensemble {
        let dir = tempfile::tempdir().unwrap();
        let ports = [(); 4 * 3].map(|()| free_port());
        let line = |(n, ports): (usize, &[u16])| {
            let (quorum, election, client) = (ports[0], ports[1], ports[2]);
            format!("server.{}=127.0.0.1:{quorum}:{election}:participant;127.0.0.1:{client}", n + 1)
        };
        let lines: Vec<String> = ports.chunks(3).enumerate().map(line).collect();
        let servers = (0..4).map(|_| None).collect();
        let mut ensemble = Ensemble { dir, lines, servers, written: Cell::new(0) };
        for id in 1..=3 {
            ensemble.write(id, &ensemble.lines[..3].join("\n"), keys);
            ensemble.run(id);
        }
        ensemble
    }

    fn file(&self, id: usize) -> PathBuf {
        self.dir.path().join(format!("{id}.cfg"))
    }

    fn write(&self, id: usize, servers: &str, keys: &str) {
        let data = self.dir.path().join(id.to_string());
        fs::create_dir(&data).unwrap();
        fs::write(data.join("myid"), id.to_string()).unwrap();
        // Engines other than ZAB consider a peer failed after at most one tick of silence, so they
        // need a longer tick.
        let tick = if keys.contains("engine=") { 1000 } else { 200 };
        let text = format!(
            "# a comment\ndataDir={}\ntickTime={tick}\ninitLimit=50\nsyncLimit=25\n\
             preAllocSize=64\nskipACL=yes\n4lw.commands.whitelist=*\n{keys}\n{servers}\n",
            data.display()
        );
        fs::write(self.file(id), text).unwrap();
    }

    /// Starts a server from its current files.
    fn run(&mut self, id: usize) {
        let (file, read) = (self.file(id), |path: &Path| Ok(fs::read(path).ok()));
        let sources = ConfigSources::new().file(file.to_str().unwrap(), &fs::read(&file).unwrap());
        let loaded = sources.config_with_files(&read).unwrap();
        self.servers[id - 1] = Some(Server::start(loaded.config, options()).unwrap());
    }

    fn stop(&mut self, id: usize) {
        if let Some(server) = self.servers[id - 1].take() {
            server.stop();
        }
    }

    fn address(&self, id: usize) -> SocketAddr {
        self.servers[id - 1].as_ref().unwrap().address()
    }

    /// Opens a session as soon as the server is serving.
    fn client(&self, id: usize) -> Client {
        wait_for(&format!("a session at server {id}"), || {
            let mut key = Client::dial(self.address(id));
            key.handshake(0, &[0; 16]).map(|_| key)
        })
    }

    /// Waits until the servers in `ids` have the configuration `text`, then writes through each of
    /// them.
    fn have(&self, ids: &[usize], text: &str) {
        for &id in ids {
            wait_for(&format!("the configuration at server {id}"), || {
                self.client(id)
                    .try_get("/zookeeper/config", false)?
                    .ok()
                    .filter(|it| it == text.as_bytes())
            });
            let mut key = self.client(id);
            self.written.set(self.written.get() + 1);
            assert_eq!(key.create(&format!("/n{}", self.written.get()), b""), 0);
        }
    }

    /// Asks the member `at` to add or change a server, and waits until all four servers have the
    /// new configuration. Returns that configuration.
    fn join(&self, at: usize, line: &str) -> String {
        let text = change(&mut self.client(at), Some(line), None).unwrap();
        self.have(&[1, 2, 3, 4], &text);
        text
    }

    /// Asks a member to remove itself, and returns the new configuration.
    fn remove_at_itself(&self, id: usize) -> String {
        let answer = try_change_by(&mut self.client(id), [None, Some(&id.to_string()), None]);
        answer.unwrap_or_else(|| panic!("member {id} did not answer")).unwrap()
    }

    /// The id of the leader, as soon as there is one.
    fn leader(&self, ids: &[usize]) -> usize {
        let leads = |id: &&usize| word(self.address(**id), b"srvr").contains("Mode: leader\n");
        *wait_for("a leader", || ids.iter().find(leads))
    }
}

impl Drop for Ensemble {
    fn drop(&mut self) {
        (1..=4).for_each(|id| self.stop(id));
    }
}

/// Repeats `attempt` until it has a result.
fn wait_for<T>(what: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
    let until = Instant::now() + TIMEOUT;
    loop {
        if let Some(result) = attempt() {
            return result;
        }
        assert!(Instant::now() < until, "timed out waiting for {what}");
        std::thread::sleep(PAUSE);
    }
}

fn change(key: &mut Client, joining: Option<&str>, leaving: Option<&str>) -> Result<String, i32> {
    try_change_by(key, [joining, leaving, None]).expect("an answer")
}

/// Sends a reconfiguration. `texts` are the joining servers, the leaving servers, and the full new
/// membership. `None` if the server closes the connection instead of replying.
fn try_change_by(key: &mut Client, texts: [Option<&str>; 3]) -> Option<Result<String, i32>> {
    let answer = key.try_call(OpCode::Reconfig, |out| {
        for text in texts {
            jute::put_buffer(out, text.map(str::as_bytes));
        }
        jute::put_long(out, -1);
    })?;
    if answer.header.err != 0 {
        return Some(Err(answer.header.err));
    }
    let mut body = Reader::new(&answer.body);
    let text = String::from_utf8(body.buffer().unwrap().unwrap().to_vec()).unwrap();
    let stat = Stat::decode(&mut body).unwrap();
    assert!(text.ends_with(&format!("\nversion={:x}", stat.mzxid)), "{text}");
    Some(Ok(text))
}

#[test]
fn members_join_leave_and_change_and_a_restart_finds_the_last_configuration() {
    let keys = "reconfigEnabled=true";
    let mut ensemble = Ensemble::start(keys);
    let first = format!("{}\nversion=100000000", ensemble.lines[..3].join("\n"));
    ensemble.have(&[1, 2, 3], &first);
    let file = ensemble.file(1);
    let dynamic = |version: &str| PathBuf::from(format!("{}.dynamic.{version}", file.display()));
    assert_eq!(fs::read_to_string(dynamic("100000000")).unwrap(), ensemble.lines[..3].join("\n"));
    let backup = fs::read_to_string(format!("{}.bak", file.display())).unwrap();
    assert!(backup.contains("server.1=") && backup.contains("# a comment"), "{backup}");

    // A fourth server joins. Its initial configuration lists the others and itself.
    ensemble.write(4, &ensemble.lines.join("\n"), keys);
    ensemble.run(4);
    drop(ensemble.client(4));
    let joined = ensemble.join(1, &ensemble.lines[3]);
    assert!(joined.contains(&ensemble.lines[3]), "{joined}");

    // The leader leaves the configuration and transfers leadership. The former leader continues to
    // serve clients, but has no vote.
    let leader = ensemble.leader(&[1, 2, 3, 4]);
    let left = change(&mut ensemble.client(leader), None, Some(&leader.to_string())).unwrap();
    assert!(!left.contains(&format!("server.{leader}=")), "{left}");
    ensemble.have(&[1, 2, 3, 4], &left);
    let next = ensemble.leader(&[1, 2, 3, 4]);
    assert_ne!(next, leader);

    // The former leader rejoins as an observer, and then as a voter.
    let observer = ensemble.lines[leader - 1].replace(":participant;", ":observer;");
    ensemble.join(next, &observer);
    ensemble.join(next, &ensemble.lines[leader - 1]);

    leave_move_and_restart(&mut ensemble, leader, next);
}

#[test]
fn over_raft_members_join_leave_and_change_as_well() {
    changes_through_joint_configurations("raft");
}

#[test]
fn over_totem_members_join_leave_and_change_as_well() {
    changes_through_joint_configurations("totem");
}

/// The health check reads only the published status. It is also refreshed periodically, and with each
/// event, so most changes would show in time by chance.
#[test]
fn a_new_role_is_published_with_the_reconfiguration() {
    let ensemble = Ensemble::start("reconfigEnabled=true\nengine=totem");
    ensemble.have(&[1, 2, 3], &format!("{}\nversion=0", ensemble.lines[..3].join("\n")));
    let server = ensemble.servers[2].as_ref().unwrap().handle();
    let roles = [(":observer;", ServerMode::Observer), (":participant;", ServerMode::Follower)];
    for (role, mode) in roles.repeat(40) {
        let line = ensemble.lines[2].replace(":participant;", role);
        let text = change(&mut ensemble.client(1), Some(&line), None).unwrap();
        ensemble.have(&[3], &text);
        assert_eq!(server.health(), Health::Serving(mode));
    }
}

/// With engines that use joint configurations, a removed member stops serving.
fn changes_through_joint_configurations(engine: &str) {
    let keys = format!("reconfigEnabled=true\nengine={engine}");
    let mut ensemble = Ensemble::start(&keys);
    let first = format!("{}\nversion=0", ensemble.lines[..3].join("\n"));
    ensemble.have(&[1, 2, 3], &first);
    ensemble.write(4, &ensemble.lines.join("\n"), &format!("{keys}\nquorate.join=true"));
    ensemble.run(4);
    let joined = ensemble.join(1, &ensemble.lines[3]);
    assert!(joined.contains(&ensemble.lines[3]), "{joined}");
    let version = joined.rsplit('=').next().unwrap();
    let dynamic = format!("{}.dynamic.{version}", ensemble.file(1).display());
    assert_eq!(fs::read_to_string(dynamic).unwrap(), ensemble.lines.join("\n"));

    // The leader leaves and transfers leadership.
    let leader = ensemble.leader(&[1, 2, 3, 4]);
    let left = ensemble.remove_at_itself(leader);
    assert!(!left.contains(&format!("server.{leader}=")), "{left}");
    let rest: Vec<usize> = (1..=4).filter(|id| *id != leader).collect();
    ensemble.have(&rest, &left);
    let next = ensemble.leader(&rest);

    // The former leader rejoins as an observer, and then as a voter.
    let observer = ensemble.lines[leader - 1].replace(":participant;", ":observer;");
    ensemble.join(next, &observer);
    let report = word(ensemble.address(leader), b"srvr");
    assert!(report.contains("Mode: observer\n"), "{report}");
    ensemble.join(next, &ensemble.lines[leader - 1]);
    // Over Totem the voter with the smallest id leads again as soon as a new ring forms.
    let report = word(ensemble.address(leader), b"srvr");
    let leads_again = engine == "totem" && leader == 1 && report.contains("Mode: leader\n");
    assert!(report.contains("Mode: follower\n") || leads_again, "{report}");

    let groups = format!("{}\ngroup.1=1:2:3", ensemble.lines[..3].join("\n"));
    let refused = try_change_by(&mut ensemble.client(next), [None, None, Some(&groups)]);
    assert_eq!(refused, Some(Err(ErrorCode::BadArguments.number())), "it knows majorities alone");
    leave_move_and_restart(&mut ensemble, leader, next);
}

/// Continues the test with four members. `leader` is the former leader, now a follower, and `next`
/// is the current leader.
fn leave_move_and_restart(ensemble: &mut Ensemble, leader: usize, next: usize) {
    // A follower leaves.
    let follower = (1..=4).find(|id| *id != next && *id != leader).unwrap();
    let text = ensemble.remove_at_itself(follower);
    let rest: Vec<usize> = (1..=4).filter(|id| *id != follower).collect();
    ensemble.have(&rest, &text);
    let refused = change(&mut ensemble.client(next), Some("server.9=127.0.0.1:1:2"), None);
    assert_eq!(refused, Err(ErrorCode::BadArguments.number()));

    // One member changes its client port. Existing connections stay open.
    let moves = rest.iter().copied().find(|id| *id != next).unwrap();
    let port = free_port();
    let (line, _) = ensemble.lines[moves - 1].rsplit_once(':').unwrap();
    let line = format!("{line}:{port}");
    let mut stays = ensemble.client(moves);
    let text = change(&mut ensemble.client(next), Some(&line), None).unwrap();
    wait_for("the new port", || (ensemble.address(moves).port() == port).then_some(()));
    ensemble.have(&rest, &text);
    assert_eq!(stays.get("/zookeeper/config", false), Ok(text.clone().into_bytes()));

    // The remaining members restart from the files that were written.
    (1..=4).for_each(|id| ensemble.stop(id));
    rest.iter().for_each(|id| ensemble.run(*id));
    ensemble.have(&rest, &text);
    let version = text.rsplit('=').next().unwrap();
    for id in rest {
        let written = fs::read_to_string(ensemble.file(id)).unwrap();
        assert!(written.contains(&format!(".dynamic.{version}\n")), "{written}");
        assert!(written.starts_with("# a comment\n") && !written.contains("server."), "{written}");
        assert!(!PathBuf::from(format!("{}.dynamic.next", ensemble.file(id).display())).exists());
    }
}

#[test]
fn diskless_observer_fetches_its_state_and_stops_when_promoted() {
    let keys = "reconfigEnabled=true";
    let mut ensemble = Ensemble::start(keys);
    assert_eq!(ensemble.client(1).create("/before", b"1"), 0);
    let voter = ensemble.lines[3].clone();
    let observer = voter.replace(":participant;", ":observer;");
    let servers = format!("{}\n{observer}", ensemble.lines[..3].join("\n"));
    ensemble.write(4, &servers, &format!("{keys}\nsyncEnabled=false"));
    ensemble.run(4);
    drop(ensemble.client(4));
    let observed = ensemble.join(1, &observer);
    let state = ensemble.dir.path().join("4/version-2");
    assert!(!state.exists());

    // After a restart, the observer also has the writes made while it was down.
    ensemble.stop(4);
    assert_eq!(ensemble.client(2).create("/meanwhile", b"2"), 0);
    ensemble.run(4);
    let mut key = ensemble.client(4);
    assert_eq!(key.get("/before", false), Ok(b"1".to_vec()));
    assert_eq!(key.get("/meanwhile", false), Ok(b"2".to_vec()));
    ensemble.have(&[4], &observed);
    assert!(!state.exists());

    // Once the observer becomes a voter, it must persist what it acknowledges.
    let voting = change(&mut ensemble.client(1), Some(&voter), None).unwrap();
    let signal = ensemble.servers[3].as_ref().unwrap().fatal_error_signal();
    let reason = wait_for("the voter without a disk to stop", || signal.reason());
    assert!(reason.contains("syncEnabled=false"));
    ensemble.stop(4);
    ensemble.run(4);
    ensemble.have(&[1, 2, 3, 4], &voting);
    assert!(state.exists());
}

#[test]
fn without_reconfiguration_the_static_file_applies_unchanged() {
    let ensemble = Ensemble::start("reconfigEnabled=false");
    let text = format!("{}\nversion=0", ensemble.lines[..3].join("\n"));
    ensemble.have(&[1, 2, 3], &text);
    let refused = change(&mut ensemble.client(2), None, Some("3"));
    assert_eq!(refused, Err(ErrorCode::ReconfigDisabled.number()));
    assert!(fs::read_to_string(ensemble.file(2)).unwrap().contains("server.3="));
    let names = fs::read_dir(ensemble.dir.path()).unwrap();
    assert!(names.flatten().all(|entry| !entry.file_name().to_string_lossy().contains("dynamic")));
}

/// A timeout that no test should reach.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The polling interval.
const PAUSE: Duration = Duration::from_millis(20);
