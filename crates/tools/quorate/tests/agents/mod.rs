//! Tests `quorate agent` as a process, configured by Consul's files.

mod access;
mod cluster_access;
mod configuration;
mod dev;
mod failures;
mod full_server;
mod logins;
#[cfg(target_os = "linux")]
mod memory;
mod moves;
mod operator;
mod renames;
mod replacements;
mod safe_defaults;
mod servers;
mod snapshots;
mod stale_reads;
mod startup;
mod stored_acls;
mod stores;

use crate::command;
use rustix::process::Signal;
use simple_dns::{CLASS, Name, Packet, Question, TYPE};
use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::{TcpStream, UdpSocket};
use std::path::PathBuf;
use std::process::Child;
use std::time::{Duration, Instant};
use test_env::free_port;

/// An agent with its own directory, which has `conf`, `data` and `log`.
struct Agent {
    dir: tempfile::TempDir,
    child: Option<Child>,
    http: u16,
    dns: u16,
    gossip: u16,
}

impl Agent {
    /// Writes the configuration of an agent, without starting it.
    fn new(name: &str, more: &str) -> Agent {
        let (dir, [http, dns, gossip]) =
            (tempfile::tempdir().unwrap(), [(); 3].map(|()| free_port()));
        fs::create_dir(dir.path().join("conf")).unwrap();
        let agent = Agent { dir, child: None, http, dns, gossip };
        let ports = format!("ports {{ http = {http}, dns = {dns}, serf_lan = {gossip} }}");
        agent.write(
            "conf/agent.hcl",
            &format!(
                "node_name = \"{name}\"\nbind_addr = \"127.0.0.1\"\ndata_dir = \"data\"\n{ports}"
            ),
        );
        agent.write("conf/more.hcl", more);
        agent
    }

    fn started(name: &str, more: &str) -> Agent {
        let mut agent = Agent::new(name, more);
        agent.start();
        agent
    }

    /// The setting with which another agent joins this one.
    fn join(&self) -> String {
        format!("retry_join = [\"127.0.0.1:{}\"]\n", self.gossip)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).unwrap();
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_default()
    }

    fn start(&mut self) {
        self.start_with(&[]);
    }

    fn start_with(&mut self, flags: &[&str]) {
        self.spawn(command(&["agent", "-config-dir", "conf"]).args(flags));
    }

    fn spawn(&mut self, command: &mut std::process::Command) {
        self.launch(command);
        self.logs(" ready ");
    }

    /// Starts the process, and does not wait until it is ready.
    fn launch(&mut self, command: &mut std::process::Command) {
        command.env("TMPDIR", self.dir.path());
        command.current_dir(self.dir.path()).stderr(File::create(self.path("log")).unwrap());
        self.child = Some(command.spawn().unwrap());
    }

    #[track_caller]
    fn logs(&self, text: &str) {
        eventually(text, || Some(self.read("log")).filter(|log| !log.contains(text)));
    }

    fn signal(&self, signal: Signal) {
        crate::signal(self.child.as_ref().unwrap(), signal);
    }

    /// Waits for the process to exit, and returns its exit code.
    fn end(&mut self) -> Option<i32> {
        self.child.take().unwrap().wait().unwrap().code()
    }

    fn stop(&mut self, signal: Signal) {
        self.signal(signal);
        self.end();
    }

    /// Sends a request with these header lines, and returns the whole response.
    fn send(&self, line: &str, headers: &str, body: &str) -> String {
        read_response(self.begin_request(line, headers, body))
    }

    fn begin_request(&self, line: &str, headers: &str, body: &str) -> TcpStream {
        let mut stream = TcpStream::connect(("127.0.0.1", self.http)).unwrap();
        let head = format!(
            "{line} HTTP/1.1\r\n{headers}Connection: close\r\nContent-Length: {}",
            body.len()
        );
        stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).unwrap();
        stream
    }

    fn get(&self, path: &str) -> String {
        self.send(&format!("GET /v1/{path}"), "", "")
    }

    /// A write that must succeed. Returns the body of the response.
    fn put(&self, path: &str, body: &str) -> String {
        let response = self.send(&format!("PUT /v1/{path}"), "", body);
        assert!(response.starts_with("HTTP/1.1 200"), "{path}: {response}");
        response.split_once("\r\n\r\n").unwrap().1.to_owned()
    }

    /// Runs a command in the agent's directory. Returns whether it succeeded, and all its output.
    fn run(&self, words: &[&str]) -> (bool, String) {
        let output = command(words).current_dir(self.dir.path()).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        (output.status.success(), text)
    }

    /// Creates a session, and returns its id.
    fn create_session(&self, token: &str, body: &str) -> String {
        let created = self.put(&format!("session/create?token={token}"), body);
        let created: serde_json::Value = serde_json::from_str(&created).unwrap();
        created["ID"].as_str().unwrap().to_owned()
    }

    /// Waits until the response to a read contains `text`. If `is_wanted` is false, waits until it
    /// does not.
    #[track_caller]
    fn shows(&self, path: &str, text: &str, is_wanted: bool) {
        eventually(text, || Some(self.get(path)).filter(|it| it.contains(text) != is_wanted));
    }

    /// Queries the addresses of a name. Returns the response code, then each answer and additional
    /// record as its type and TTL.
    fn resolve(&self, name: &str) -> String {
        let mut query = Packet::new_query(7);
        query.questions.push(Question::new(
            Name::new(name).unwrap(),
            TYPE::A.into(),
            CLASS::IN.into(),
            false,
        ));
        let (socket, mut buffer) = (UdpSocket::bind("127.0.0.1:0").unwrap(), [0; 512]);
        socket.set_read_timeout(Some(TIMEOUT)).unwrap();
        socket.send_to(&query.build_bytes_vec().unwrap(), ("127.0.0.1", self.dns)).unwrap();
        let length = socket.recv(&mut buffer).unwrap();
        let response = Packet::parse(&buffer[..length]).unwrap();
        assert_eq!(response.id(), 7);
        let records = response.answers.iter().chain(&response.additional_records);
        records.fold(format!("{:?}", response.rcode()), |all, it| {
            format!("{all} {:?}:{}", it.rdata.type_code(), it.ttl)
        })
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        if self.child.is_some() {
            self.stop(Signal::KILL);
        }
    }
}

fn read_response(mut stream: TcpStream) -> String {
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response
}

/// The value of a header that the response must have.
#[track_caller]
fn header<'r>(response: &'r str, name: &str) -> &'r str {
    let mut headers = response.lines().filter_map(|line| line.split_once(": "));
    let found = headers.find(|(other, _)| other.eq_ignore_ascii_case(name));
    found.unwrap_or_else(|| panic!("no {name} in {response}")).1
}

/// Waits until `problem` returns `None`.
#[track_caller]
pub(crate) fn eventually(what: &str, problem: impl Fn() -> Option<String>) {
    let until = Instant::now() + TIMEOUT;
    while let Some(problem) = problem() {
        assert!(Instant::now() < until, "{what}: {problem}");
        std::thread::sleep(Duration::from_millis(25));
    }
}

/// A timeout that no test should reach.
const TIMEOUT: Duration = Duration::from_secs(60);
