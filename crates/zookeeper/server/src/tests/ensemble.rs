//! Runs whole ensembles in one process. The tests check what each member reports, which clients it
//! serves, and how it treats non-members on the peer ports.

mod disk_use;
mod ring;
mod sizes;

use super::client::{Client, word};
use super::{member_config, options};
use crate::Server;
use config::Config;
use std::io::Write;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::Path;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::{Duration, Instant};
use wire::quorum::{
    InitialMessage, InitialMessageForm, LearnerInfo, PacketKind, put_packet_with_data,
};

/// Three members, each with its own IP address.
struct Ensemble {
    members: Vec<TestMember>,
    options: Vec<(&'static str, &'static str)>,
}

struct TestMember {
    server: Option<Server>,
    dir: tempfile::TempDir,
    ip: Ipv4Addr,
    /// The member's client address. It is remembered while the member is stopped.
    address: SocketAddr,
}

impl Ensemble {
    fn start(options: &[(&'static str, &'static str)]) -> Ensemble {
        static GIVEN: AtomicU8 = AtomicU8::new(1);
        let [.., high, low] = std::process::id().to_be_bytes();
        let member = || TestMember {
            server: None,
            dir: tempfile::tempdir().unwrap(),
            ip: Ipv4Addr::new(127, high, low, GIVEN.fetch_add(1, Ordering::Relaxed)),
            address: SocketAddr::from(([127, 0, 0, 1], 0)),
        };
        let members = (0..3).map(|_| member()).collect();
        let mut ensemble = Ensemble { members, options: options.to_vec() };
        (0..3).for_each(|index| ensemble.start_one(index));
        ensemble
    }

    fn start_one(&mut self, index: usize) {
        let config = self.config(index, self.members[index].dir.path());
        let server = Server::start(config, options()).unwrap();
        let member = &mut self.members[index];
        member.address = server.address();
        member.server = Some(server);
    }

    fn config(&self, index: usize, dir: &Path) -> Config {
        let line = |member: &TestMember| format!("{}:{QUORUM}:{ELECTION}", member.ip);
        let servers: Vec<String> = self.members.iter().map(line).collect();
        member_config(dir, index as u64 + 1, &servers, &self.options)
    }

    fn stop(&mut self, index: usize) {
        self.members[index].server.take().unwrap().stop();
    }

    fn ask(&self, index: usize, four: &[u8]) -> String {
        word(self.members[index].address, four)
    }

    /// Waits until a member's response to a four-letter word contains `part`.
    fn await_answer(&self, index: usize, four: &[u8], part: &str) -> String {
        let until = Instant::now() + TIMEOUT;
        loop {
            let answer = self.ask(index, four);
            if answer.contains(part) {
                return answer;
            }
            assert!(Instant::now() < until, "{part} is not in {answer}");
        }
    }

    /// Waits until all three members serve under one leader. Returns the leader and the other two.
    ///
    /// It is not enough that each member has been seen serving. With Totem, a ring of two stops
    /// serving for a moment when it merges with the third member.
    fn await_all(&self) -> (usize, [usize; 2]) {
        let until = Instant::now() + TIMEOUT;
        loop {
            let leader = self.await_one_leader();
            let report = self.ask(leader, b"mntr");
            // A follower starts to serve a little after the leader counts it.
            if report.contains("zk_synced_followers\t2\n") && self.await_one_leader() == leader {
                return (leader, [(leader + 1) % 3, (leader + 2) % 3]);
            }
            assert!(Instant::now() < until, "the leader lacks a follower: {report}");
        }
    }

    /// Waits until each member has been seen serving, and exactly one of them as the leader.
    fn await_one_leader(&self) -> usize {
        let until = Instant::now() + TIMEOUT;
        loop {
            let modes: Vec<String> =
                (0..3).map(|index| self.await_answer(index, b"srvr", "Mode: ")).collect();
            let leads = |index: &usize| modes[*index].contains("Mode: leader\n");
            // The leader may have changed between the queries.
            if let [leader] = (0..3).filter(leads).collect::<Vec<usize>>()[..] {
                return leader;
            }
            assert!(Instant::now() < until, "not one leader: {modes:?}");
        }
    }

    /// The number of elections that each member has started. A follower may have started one before
    /// it learned of the new leader.
    fn elections(&self) -> [u64; 3] {
        [0, 1, 2].map(|index| metric(&self.ask(index, b"mntr"), "zk_looking_count"))
    }

    /// Sends `bytes` to a member's port, and waits until the member closes the connection.
    fn knock(&self, index: usize, port: u16, bytes: &[u8]) {
        let mut key = self.call(index, port);
        key.stream.write_all(bytes).unwrap();
        key.rest();
    }

    fn call(&self, index: usize, port: u16) -> Client {
        let stream = TcpStream::connect((self.members[index].ip, port)).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        Client::on(stream)
    }
}

impl Drop for Ensemble {
    fn drop(&mut self) {
        self.members.iter_mut().filter_map(|member| member.server.take()).for_each(Server::stop);
    }
}

/// The value of an integer metric in the output of `mntr`.
fn metric(report: &str, name: &str) -> u64 {
    let value = report.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('\t'));
    value.unwrap_or_else(|| panic!("no {name} in {report}")).parse().unwrap()
}

/// The configuration keys that select each engine.
const ZAB: &[(&str, &str)] = &[];
const RAFT: &[(&str, &str)] = &[("engine", "raft")];
const PAXOS: &[(&str, &str)] = &[("engine", "paxos")];

#[test]
fn every_member_reports_its_role() {
    reports_its_role(ZAB);
}

#[test]
fn over_raft_every_member_reports_its_role() {
    reports_its_role(RAFT);
}

#[test]
fn over_paxos_every_member_reports_its_role() {
    reports_its_role(PAXOS);
}

fn reports_its_role(engine: &'static [(&'static str, &'static str)]) {
    let ensemble = Ensemble::start(engine);
    let (leader, [one, other]) = ensemble.await_all();
    let mut key = Client::open(ensemble.members[one].address);
    assert_eq!(key.create("/a", b"one"), 0);
    // One transaction opened the session, the other created the node. A member counts a proposal
    // once its own disk has it, which can be after the commit.
    ensemble.await_answer(leader, b"mntr", "zk_proposal_count\t2\n");
    ensemble.await_answer(one, b"mntr", "zk_learner_proposal_received_count\t2\n");
    let report = ensemble.await_answer(leader, b"mntr", "zk_commit_count\t2\n");
    for line in [
        "zk_server_state\tleader\n",
        "zk_peer_state\tleading - broadcast\n",
        "zk_quorum_size\t3\n",
        "zk_learners\t2\n",
        "zk_proposal_count\t2\n",
    ] {
        assert!(report.contains(line), "{line} in {report}");
    }
    // When Paxos members start together, each may lead briefly.
    let leaders_max = if engine == PAXOS { 3 } else { 1 };
    for name in ["zk_cnt_election_time", "zk_cnt_leader_unavailable_time"] {
        assert!((1..=leaders_max).contains(&metric(&report, name)), "{name} in {report}");
    }
    let tries = metric(&report, "zk_looking_count");
    // Over Raft the first election may end without a leader, because votes were split.
    assert!(tries == 1 || tries > 1 && !engine.is_empty(), "{report}");
    assert!(ensemble.ask(leader, b"srvr").contains("Proposal sizes last/min/max: "));
    let report = ensemble.await_answer(one, b"mntr", "zk_learner_commit_received_count\t2\n");
    for line in [
        "zk_server_state\tfollower\n",
        "zk_peer_state\tfollowing - broadcast\n",
        "zk_quorum_size\t3\n",
        "zk_learner_proposal_received_count\t2\n",
    ] {
        assert!(report.contains(line), "{line} in {report}");
    }
    for name in ["zk_cnt_follower_sync_time", "zk_cnt_unavailable_time"] {
        assert!((1..=leaders_max).contains(&metric(&report, name)), "{name} in {report}");
    }
    assert!(!report.contains("zk_learners\t") && !ensemble.ask(one, b"srvr").contains("Proposal"));
    assert!(ensemble.await_answer(other, b"dump", "Global Sessions(1):").contains("\t10000ms\n"));
    assert!(ensemble.ask(leader, b"dump").contains("Session Sets (1)/(1):"));
    let conf = ensemble.ask(one, b"conf");
    let ip = ensemble.members[one].ip;
    for part in [
        format!("serverId={}\ninitLimit=20\nsyncLimit=10\nelectionAlg=3\n", one + 1),
        format!("electionPort={ELECTION}\nquorumPort={QUORUM}\npeerType=0\nmembership: \n"),
        format!("server.{}={ip}:{QUORUM}:{ELECTION}:participant\n", one + 1),
    ] {
        assert!(conf.contains(&part), "{part} in {conf}");
    }
    assert!(conf.ends_with("\nversion=0"), "{conf}");
}

#[test]
fn a_leader_measures_its_learners() {
    measures_its_learners(&[("leader.ackLoggingFrequency", "1")]);
}

#[test]
fn over_raft_a_leader_measures_its_learners() {
    measures_its_learners(&[("leader.ackLoggingFrequency", "1"), ("engine", "raft")]);
}

#[test]
fn over_paxos_a_leader_measures_its_learners() {
    measures_its_learners(&[("leader.ackLoggingFrequency", "1"), ("engine", "paxos")]);
}

fn measures_its_learners(keys: &'static [(&'static str, &'static str)]) {
    let ensemble = Ensemble::start(keys);
    let (leader, others) = ensemble.await_all();
    // When Paxos members start together, each may lead briefly. A follower may therefore still
    // report queue metrics from its time as leader.
    let earlier = ensemble.ask(others[1], b"mntr");
    let earlier = if keys.contains(&PAXOS[0]) { queue_metrics(&earlier) } else { Vec::new() };
    let mut key = Client::dial(ensemble.members[others[0]].address);
    let session = key.handshake(0, &[0; 16]).unwrap();
    for path in ["/a", "/b", "/c"] {
        assert_eq!(key.create(path, b""), 0);
    }
    let mut moved = Client::dial(ensemble.members[others[1]].address);
    let again = moved.handshake(session.session_id, &session.password).unwrap();
    assert_eq!(again.session_id, session.session_id);
    let report = ensemble.await_answer(leader, b"mntr", "zk_revalidate_count\t1\n");
    // For each of the four proposals, only the acknowledgements that form the quorum are counted.
    let acks = |index: usize| format!("zk_cnt_{}_ack_latency", index + 1);
    let count = |name: &str| if report.contains(name) { metric(&report, name) } else { 0 };
    assert_eq!((0..3).map(|index| count(&acks(index))).sum::<u64>(), 8, "{report}");
    for index in others {
        let id = index + 1;
        // Queue sizes are reported first, and wait times only after a queued frame has been sent.
        let report =
            ensemble.await_answer(leader, b"mntr", &format!("_{id}_learner_handler_qp_time_ms"));
        assert!(metric(&report, &format!("zk_cnt_{id}_learner_handler_qp_size")) > 0);
        assert!(
            metric(&report, &format!("zk_cnt_{id}_learner_handler_qp_time_ms")) > 0,
            "{report}"
        );
    }
    let report = ensemble.ask(others[1], b"mntr");
    assert_eq!(metric(&report, "zk_connection_revalidate_count"), 1);
    assert!(!report.contains(&acks(leader)), "{report}");
    assert_eq!(queue_metrics(&report), earlier);
}

/// The lines of `mntr` about the learners' send queues.
fn queue_metrics(mntr: &str) -> Vec<&str> {
    mntr.lines().filter(|line| line.contains("learner_handler")).collect()
}

#[test]
fn stopping_servers_during_an_unrelated_panic_does_not_abort() {
    let result = std::panic::catch_unwind(|| {
        let ensemble = Ensemble::start(PAXOS);
        ensemble.await_all();
        panic!("unrelated");
    });
    assert_eq!(result.unwrap_err().downcast_ref(), Some(&"unrelated"));
}

#[test]
fn without_a_quorum_clients_are_rejected_and_the_port_stays_open() {
    is_without_quorum(ZAB);
}

#[test]
fn over_raft_without_a_quorum_clients_are_rejected() {
    is_without_quorum(RAFT);
}

#[test]
fn over_paxos_without_a_quorum_clients_are_rejected() {
    is_without_quorum(PAXOS);
}

fn is_without_quorum(engine: &'static [(&'static str, &'static str)]) {
    let mut ensemble = Ensemble::start(engine);
    let (leader, others) = ensemble.await_all();
    let mut key = Client::open(ensemble.members[leader].address);
    assert_eq!(key.create("/kept", b""), 0);
    others.into_iter().for_each(|other| ensemble.stop(other));
    assert_eq!(key.rest(), b"");
    let refused = "This ZooKeeper instance is not currently serving requests";
    assert_eq!(ensemble.await_answer(leader, b"srvr", refused), format!("{refused}\n"));
    assert_eq!(ensemble.ask(leader, b"hash"), refused);
    assert_eq!(ensemble.ask(leader, b"isro"), "null");
    assert_eq!(ensemble.ask(leader, b"ruok"), "imok");
    let mut early = Client::dial(ensemble.members[leader].address);
    assert!(early.handshake(0, &[0; 16]).is_none());
    ensemble.start_one(others[0]);
    // Over Raft and Paxos, either of the two may win the election.
    let served = if engine.is_empty() { "zk_looking_count\t2\n" } else { "zk_server_state\t" };
    let report = ensemble.await_answer(leader, b"mntr", served);
    assert!(report.contains("zk_cnxn_closed_without_zk_server_running\t1\n"), "{report}");
    assert_eq!(Client::open(ensemble.members[leader].address).get("/kept", false), Ok(vec![]));
}

#[test]
fn a_leader_that_is_not_to_serve_has_no_clients() {
    does_not_serve(&[("leaderServes", "no")]);
}

#[test]
fn over_raft_a_leader_that_is_not_to_serve_has_no_clients() {
    does_not_serve(&[("leaderServes", "no"), ("engine", "raft")]);
}

#[test]
fn over_paxos_a_leader_that_is_not_to_serve_has_no_clients() {
    does_not_serve(&[("leaderServes", "no"), ("engine", "paxos")]);
}

fn does_not_serve(keys: &'static [(&'static str, &'static str)]) {
    let ensemble = Ensemble::start(keys);
    let until = Instant::now() + TIMEOUT;
    let serves = |index: usize| ensemble.ask(index, b"srvr").contains("Mode: follower\n");
    let leader = loop {
        let idle: Vec<usize> = (0..3).filter(|index| !serves(*index)).collect();
        if let [leader] = idle[..] {
            break leader;
        }
        assert!(Instant::now() < until, "{idle:?} do not follow");
    };
    assert!(ensemble.ask(leader, b"mntr").contains("not currently serving"));
    let mut key = Client::dial(ensemble.members[leader].address);
    assert!(key.handshake(0, &[0; 16]).is_none());
    let mut served = Client::open(ensemble.members[(leader + 1) % 3].address);
    assert_eq!(served.create("/by-the-leader", b""), 0);
}

/// First bytes that no member would send.
fn nonsense() -> Vec<Vec<u8>> {
    vec![
        b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n".to_vec(),
        [&[0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3][..], &[7; 64]].concat(),
        vec![0xff; 64],
        [&[0x7f, 0xff, 0xff, 0xff][..], &[0; 60]].concat(),
        (0..=255).collect(),
    ]
}

#[test]
fn non_members_are_rejected_without_disruption() {
    let ensemble = Ensemble::start(&[]);
    let (leader, others) = ensemble.await_all();
    let elections = ensemble.elections();
    let mut key = Client::open(ensemble.members[others[0]].address);
    for bytes in nonsense() {
        ensemble.knock(leader, QUORUM, &bytes);
        (0..3).for_each(|index| ensemble.knock(index, ELECTION, &bytes));
        assert_eq!(key.set("/zookeeper/quota", b""), 0);
    }
    let (alive, own) = (others[1] as i64 + 1, leader as i64 + 1);
    // Three fake followers connect. The first uses an old protocol version. The second has the id
    // of a follower that is already connected. The third has the leader's own id.
    for (id, version) in [(alive, 1), (alive, 0x10000), (own, 0x10000)] {
        let info = LearnerInfo { protocol_version: version, ..LearnerInfo::new(id, 0) };
        let mut frame = Vec::new();
        let kind = PacketKind::FollowerInfo;
        put_packet_with_data(&mut frame, kind, 0, |data| jute::Encode::encode(&info, data));
        ensemble.knock(leader, QUORUM, &frame);
    }
    // A fake server connects to the election port with the member's own id, another member's id, or
    // an unknown id. Each connection is closed by one side or the other.
    for server_id in [own, alive, 77] {
        let message =
            InitialMessage { form: InitialMessageForm::Bare, server_id, addresses: Vec::new() };
        let mut bytes = Vec::new();
        jute::Encode::encode(&message, &mut bytes);
        ensemble.call(leader, ELECTION).stream.write_all(&bytes).unwrap();
    }
    ensemble.knock(leader, ELECTION, &[&(-1i64).to_be_bytes()[..], &[0; 64]].concat());
    assert_eq!(key.create("/still-here", b""), 0);
    assert_eq!(ensemble.elections(), elections);
    assert!(ensemble.ask(leader, b"mntr").contains("zk_synced_followers\t2\n"));
}

#[test]
fn over_raft_non_members_are_rejected_without_disruption() {
    rejects_non_members(RAFT);
}

#[test]
fn over_paxos_non_members_are_rejected_without_disruption() {
    rejects_non_members(PAXOS);
}

fn rejects_non_members(engine: &'static [(&'static str, &'static str)]) {
    let ensemble = Ensemble::start(engine);
    let (leader, others) = ensemble.await_all();
    let elections = ensemble.elections();
    let mut key = Client::open(ensemble.members[others[0]].address);
    for bytes in nonsense() {
        (0..3).for_each(|index| ensemble.knock(index, QUORUM, &bytes));
        assert_eq!(key.set("/zookeeper/quota", b""), 0);
    }
    // Start a member of another cluster, with the same id as a member of this cluster.
    let dir = tempfile::tempdir().unwrap();
    let mut config = ensemble.config(others[0], dir.path());
    let members = config.ensemble.as_mut().unwrap();
    "another".clone_into(&mut members.engine.cluster);
    members.listen_on_all_addresses = false;
    let stranger = Server::start(config, options()).unwrap();
    for _ in 0..20 {
        assert_eq!(key.set("/zookeeper/quota", b""), 0);
    }
    assert!(word(stranger.address(), b"srvr").contains("not currently serving"));
    stranger.stop();
    assert_eq!(key.create("/still-here", b""), 0);
    assert_eq!(ensemble.elections(), elections);
    assert!(ensemble.ask(leader, b"mntr").contains("zk_synced_followers\t2\n"));
}

/// A member whose disk was wiped has forgotten what it acknowledged. Suppose that it could vote at
/// once, and that a second member lacks a decided write. Together the two could then elect a leader
/// that lacks that write.
#[test]
fn over_raft_a_wiped_member_votes_only_after_it_has_caught_up() {
    votes_after_catching_up(RAFT);
}

#[test]
fn over_paxos_a_wiped_member_votes_only_after_it_has_caught_up() {
    votes_after_catching_up(PAXOS);
}

fn votes_after_catching_up(engine: &'static [(&'static str, &'static str)]) {
    let mut ensemble = Ensemble::start(engine);
    let (leader, [lost, other]) = ensemble.await_all();
    let mut key = Client::open(ensemble.members[other].address);
    assert_eq!(key.create("/kept", b"1"), 0);
    (0..3).for_each(|index| ensemble.stop(index));
    let dir = ensemble.members[lost].dir.path().join(engine[0].1).join("version-2");
    std::fs::remove_dir_all(dir).unwrap();
    [lost, other].into_iter().for_each(|index| ensemble.start_one(index));
    let until = Instant::now() + Duration::from_secs(2); // four election timeouts
    while Instant::now() < until {
        for index in [lost, other] {
            let report = ensemble.ask(index, b"srvr");
            assert!(!report.contains("Mode: leader"), "{index} leads by a vote that is lost");
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    ensemble.start_one(leader);
    ensemble.await_all();
    ensemble.stop(leader);
    ensemble.stop(other);
    ensemble.start_one(other);
    ensemble.await_answer(lost, b"srvr", "Mode: ");
    let mut key = Client::open(ensemble.members[lost].address);
    assert_eq!(key.get("/kept", false), Ok(b"1".to_vec()));
    assert_eq!(key.create("/with-its-vote", b""), 0);
}

#[test]
fn data_of_the_other_engine_is_refused() {
    let mut ensemble = Ensemble::start(RAFT);
    ensemble.await_all();
    (0..3).for_each(|index| ensemble.stop(index));
    let dir = ensemble.members[0].dir.path().to_owned();
    for other in ["zab", "paxos"] {
        ensemble.options = vec![("engine", other)];
        let refused = Server::start(ensemble.config(0, &dir), options()).err().unwrap();
        let text = refused.to_string();
        assert!(text.contains("engine=raft") && text.contains("quorate migrate"), "{text}");
    }
    // Data that belongs to another member or another cluster is rejected too.
    ensemble.options = vec![("engine", "raft"), ("quorate.cluster", "another")];
    let refused = Server::start(ensemble.config(0, &dir), options()).err().unwrap();
    assert!(refused.to_string().contains("journal.0000000000000001"), "{refused}");
}

#[test]
fn silent_connection_to_the_election_port_is_closed() {
    let ensemble = Ensemble::start(&[("quorumCnxnTimeoutMs", "300")]);
    ensemble.await_all();
    assert_eq!(ensemble.call(0, ELECTION).rest(), b"");
}

const QUORUM: u16 = 12888;
const ELECTION: u16 = 13888;
/// A timeout that no test should reach.
const TIMEOUT: Duration = Duration::from_secs(60);
