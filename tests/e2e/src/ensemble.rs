//! Ensembles of server processes: Quorate, ZooKeeper, or a mix of both.
//!
//! A member consists of a directory, three ports, and the kind of server that uses them. The kind
//! may change while the member is down. With ZAB, only the leader listens on its quorum port, so
//! the open ports identify the leader. With Raft, all members listen, so the leader is found by
//! querying each member with `srvr`.
//!
//! Invariant: dropping an [`Ensemble`] kills its processes and removes its directory. If the thread
//! panics, the members' logs are kept and their last lines are printed. The test runner shows that
//! output only if the test fails.

mod files;
mod logs;
mod member_config;

use crate::network::Namespace;
use crate::port_probes::{grants_session, listening_ports};
use crate::raw;
use crate::servers::{Config, ServerKind};
use crate::signals::{signal, terminate, wait_until_stopped};
use crate::{headerless_logs, missed_commit};
use anyhow::{Context, Result, bail, ensure};
use rustix::process::Signal;
use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::thread;
use std::time::{Duration, Instant};
use test_env::free_port;
use wire::quorum::PeerType;

/// The state of a member's process.
#[derive(Debug)]
enum MemberProcess {
    Down,
    Running(Child),
    /// The process was stopped by SIGSTOP. Its connections stay open but silent.
    Paused(Child),
}

#[derive(Debug)]
struct EnsembleMember {
    id: u64,
    kind: ServerKind,
    /// Whether ZooKeeper has ever run on the member's files.
    has_run_zookeeper: bool,
    role: PeerType,
    /// The network namespace in which the member runs, or `None` for that of the test process.
    namespace: Option<Namespace>,
    /// Lines that only this member has in its `zoo.cfg`.
    lines: Vec<String>,
    /// Environment variables that only this member has.
    variables: Vec<(String, String)>,
    client_port: u16,
    quorum_port: u16,
    election_port: u16,
    process: MemberProcess,
    /// The members listed in this member's server lines, or `None` for all.
    listed: Option<Vec<usize>>,
    /// If set, the member runs this other build of our server, such as an earlier release.
    binary: Option<PathBuf>,
    /// Whether a start leaves `zoo.cfg` as it is.
    keeps_config: bool,
}

/// An ensemble. Its methods identify members by index; the server id in `zoo.cfg` is the index plus
/// one, unless [`Ensemble::set_id`] has changed it.
#[derive(Debug)]
pub struct Ensemble {
    members: Vec<EnsembleMember>,
    config: Config,
    /// The limit on each server's data segment, in bytes.
    memory_cap: Option<u64>,
    directory: tempfile::TempDir,
}

/// How long an ensemble may take to start serving. JVMs are slow on a busy machine, and an election
/// is needed.
pub const SERVE_TIME_MAX: Duration = Duration::from_secs(60);
/// The maximum number of times that the current leader is stopped in the attempt to make a given
/// member the leader.
const HANDOVERS_MAX: usize = 10;
/// The interval between checks whether a member serves or leads.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl Ensemble {
    /// Prepares an ensemble of voters. No member runs yet.
    ///
    /// # Errors
    /// If a directory cannot be made, or no port is free.
    pub fn new(kinds: &[ServerKind], config: Config) -> Result<Ensemble> {
        Ensemble::with_roles(&voters(kinds), config)
    }

    /// Prepares an ensemble of voters and observers. No member runs yet.
    ///
    /// # Errors
    /// If a directory cannot be made, or no port is free.
    pub fn with_roles(members: &[(ServerKind, PeerType)], config: Config) -> Result<Ensemble> {
        Ensemble::prepare(members, config, &[])
    }

    /// Prepares an ensemble of voters, each in a network namespace of its own. No member runs yet.
    ///
    /// # Errors
    /// If a directory cannot be made, or no port is free.
    pub fn in_namespaces(
        kinds: &[ServerKind],
        config: Config,
        namespaces: &[Namespace],
    ) -> Result<Ensemble> {
        ensure!(kinds.len() == namespaces.len(), "{} spaces for {}", namespaces.len(), kinds.len());
        Ensemble::prepare(&voters(kinds), config, namespaces)
    }

    fn prepare(
        members: &[(ServerKind, PeerType)],
        config: Config,
        namespaces: &[Namespace],
    ) -> Result<Ensemble> {
        let directory = tempfile::Builder::new().prefix("quorate-e2e-").tempdir()?;
        let mut ensemble = Ensemble { members: Vec::new(), config, memory_cap: None, directory };
        for (n, (kind, role)) in members.iter().enumerate() {
            ensemble.members.push(EnsembleMember {
                id: n as u64 + 1,
                kind: kind.clone(),
                has_run_zookeeper: !kind.is_ours(),
                role: *role,
                namespace: namespaces.get(n).cloned(),
                lines: Vec::new(),
                variables: Vec::new(),
                client_port: free_port(),
                quorum_port: free_port(),
                election_port: free_port(),
                process: MemberProcess::Down,
                listed: None,
                binary: None,
                keeps_config: false,
            });
        }
        for n in ensemble.indices() {
            fs::create_dir_all(ensemble.data_directory(n))?;
            fs::write(ensemble.data_directory(n).join("myid"), format!("{}\n", n + 1))?;
        }
        Ok(ensemble)
    }

    /// Starts all members that are down, and waits until all serve.
    ///
    /// # Errors
    /// If a member does not serve in time.
    pub fn start_all(&mut self) -> Result<()> {
        for n in self.indices() {
            if !self.is_up(n) {
                self.start(n)?;
            }
        }
        self.wait_until_all_serve()
    }

    /// Like [`Ensemble::start_all`], but makes the last voter the leader. At first it starts only a
    /// quorum that includes this voter. All histories are equal, so this voter wins the election by
    /// having the highest id.
    ///
    /// # Errors
    /// If a member does not serve.
    pub fn start_led_by_last_voter(&mut self) -> Result<()> {
        let votes = |n: &usize| self.members[*n].role == PeerType::Participant;
        let voters: Vec<usize> = self.indices().filter(votes).collect();
        let last = voters.last().context("the ensemble has no voter")?;
        if !self.members[*last].kind.uses_zookeeper_protocol() {
            self.start_all()?;
            if self.members[*last].kind == ServerKind::TOTEM {
                return self.wait_until_all_serve(); // its first member always leads
            }
            return self.force_leadership_to(*last);
        }
        self.found_with_quorum();
        let others = voters.len() - 1 - voters.len() / 2;
        for n in voters.into_iter().skip(others) {
            self.start(n)?;
        }
        self.wait_until_all_serve()?;
        self.start_all()
    }

    /// Repeatedly stops the current Raft leader until member `n` leads. A leader that shuts down
    /// transfers leadership to a member that has all entries. If there are several such members, it
    /// picks the one with the highest id.
    fn force_leadership_to(&mut self, n: usize) -> Result<()> {
        for _ in 0..HANDOVERS_MAX {
            let leader = self.wait_for_leader()?;
            if leader == n {
                return self.wait_until_all_serve();
            }
            self.stop(leader)?;
            self.start(leader)?;
            self.wait_until_all_serve()?;
        }
        bail!("member {} does not lead after {HANDOVERS_MAX} handovers", n + 1)
    }

    /// Starts a member that is down, without waiting until it serves.
    ///
    /// # Errors
    /// If the member is up, or its program cannot be started.
    pub fn start(&mut self, n: usize) -> Result<()> {
        ensure!(!self.is_up(n), "member {} is up", n + 1);
        let path = self.write_config(n)?;
        let log = File::options().create(true).append(true).open(self.log_path(n))?;
        let kind = &self.members[n].kind;
        headerless_logs::remove_before_start(kind, &self.data_directory(n))?;
        missed_commit::record_server_start(self.address(n), kind);
        let mut command = self.server_command(n)?;
        command.arg(&path).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        command.env("SERVER_JVMFLAGS", self.config.jvm_flags()).env("REFERENCE_LOG", "info");
        command.envs(self.members[n].variables.iter().cloned());
        let spawn = move || Ok(command.spawn()?);
        let child =
            self.run_in_namespace(n, spawn).with_context(|| format!("cannot start {kind}"))?;
        self.members[n].process = MemberProcess::Running(child);
        Ok(())
    }

    /// Starts a member that is down as the given kind of server, on its existing files.
    ///
    /// # Errors
    /// As for [`Ensemble::start`].
    pub fn start_as(&mut self, n: usize, kind: ServerKind) -> Result<()> {
        self.members[n].has_run_zookeeper |= !kind.is_ours();
        self.members[n].kind = kind;
        self.start(n)
    }

    /// Kills a member with SIGKILL.
    ///
    /// # Errors
    /// If it cannot be signalled.
    pub fn kill(&mut self, n: usize) -> Result<()> {
        match std::mem::replace(&mut self.members[n].process, MemberProcess::Down) {
            MemberProcess::Down => {}
            MemberProcess::Running(mut child) | MemberProcess::Paused(mut child) => {
                child.kill()?;
                child.wait()?;
            }
        }
        Ok(())
    }

    /// Stops a member with SIGTERM.
    ///
    /// # Errors
    /// If it does not exit in time, or if it is a Quorate server and exits with an error.
    pub fn stop(&mut self, n: usize) -> Result<()> {
        match std::mem::replace(&mut self.members[n].process, MemberProcess::Down) {
            MemberProcess::Running(mut child) => {
                let status = terminate(&mut child).with_context(|| format!("member {}", n + 1))?;
                let is_well = status.success() || !self.kind(n).is_ours();
                ensure!(is_well, "member {} ends with {status}", n + 1);
                Ok(())
            }
            MemberProcess::Down | MemberProcess::Paused(_) => {
                bail!("member {} does not run", n + 1)
            }
        }
    }

    /// Pauses a running member with SIGSTOP. Its connections stay open but silent.
    ///
    /// # Errors
    /// If the member does not run.
    pub fn pause(&mut self, n: usize) -> Result<()> {
        match std::mem::replace(&mut self.members[n].process, MemberProcess::Down) {
            MemberProcess::Running(child) => {
                signal(&child, Signal::STOP)?;
                wait_until_stopped(&child)?;
                self.members[n].process = MemberProcess::Paused(child);
                Ok(())
            }
            MemberProcess::Down | MemberProcess::Paused(_) => {
                bail!("member {} does not run", n + 1)
            }
        }
    }

    /// Resumes a paused member.
    ///
    /// # Errors
    /// If it is not paused.
    pub fn resume(&mut self, n: usize) -> Result<()> {
        match std::mem::replace(&mut self.members[n].process, MemberProcess::Down) {
            MemberProcess::Paused(child) => {
                signal(&child, Signal::CONT)?;
                self.members[n].process = MemberProcess::Running(child);
                Ok(())
            }
            MemberProcess::Down | MemberProcess::Running(_) => {
                bail!("member {} is not paused", n + 1)
            }
        }
    }

    /// Waits until a member grants sessions.
    ///
    /// # Errors
    /// If it does not grant one in time, or its process has exited.
    pub fn wait_until_serving(&mut self, n: usize) -> Result<()> {
        let deadline = Instant::now() + SERVE_TIME_MAX;
        while !self.serves(n)? {
            let name = format!("member {} ({})", n + 1, self.kind(n));
            if let MemberProcess::Running(child) = &mut self.members[n].process
                && let Some(status) = child.try_wait()?
            {
                bail!("{name} has ended: {status}");
            }
            ensure!(Instant::now() < deadline, "{name} does not serve after {SERVE_TIME_MAX:?}");
            thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    /// Waits until every member that runs grants sessions.
    ///
    /// # Errors
    /// As for [`Ensemble::wait_until_serving`].
    pub fn wait_until_all_serve(&mut self) -> Result<()> {
        self.running_members().into_iter().try_for_each(|n| self.wait_until_serving(n))
    }

    /// The member that leads, or is about to lead. A paused member is ignored, although it may
    /// still consider itself the leader.
    #[must_use]
    pub fn leader(&self) -> Option<usize> {
        self.leaders().first().copied()
    }

    /// All members that consider themselves the leader. There may be several, because a partitioned
    /// leader does not step down immediately.
    #[must_use]
    pub fn leaders(&self) -> Vec<usize> {
        self.indices().filter(|n| self.leads(*n)).collect()
    }

    fn leads(&self, n: usize) -> bool {
        let member = &self.members[n];
        let MemberProcess::Running(child) = &member.process else { return false };
        if member.kind.uses_zookeeper_protocol() {
            return listening_ports(child.id()).contains(&member.quorum_port);
        }
        let reply = self.run_in_namespace(n, || raw::four_letter_word(self.address(n), "srvr"));
        reply.is_ok_and(|text| text.contains("Mode: leader"))
    }

    /// Waits until a member leads.
    ///
    /// # Errors
    /// If no member becomes leader in time.
    pub fn wait_for_leader(&self) -> Result<usize> {
        let deadline = Instant::now() + SERVE_TIME_MAX;
        loop {
            if let Some(leader) = self.leader() {
                return Ok(leader);
            }
            ensure!(Instant::now() < deadline, "no member leads after {SERVE_TIME_MAX:?}");
            thread::sleep(POLL_INTERVAL);
        }
    }

    /// The number of members, whether they run or not.
    #[must_use]
    pub fn size(&self) -> usize {
        self.members.len()
    }

    /// The members that run and are not paused.
    #[must_use]
    pub fn running_members(&self) -> Vec<usize> {
        let runs = |n: &usize| matches!(self.members[*n].process, MemberProcess::Running(_));
        self.indices().filter(runs).collect()
    }

    /// Whether a member has a process, which may be paused.
    #[must_use]
    pub fn is_up(&self, n: usize) -> bool {
        !matches!(self.members[n].process, MemberProcess::Down)
    }

    /// The id of a member's process, if it has one.
    #[must_use]
    pub fn pid(&self, n: usize) -> Option<u32> {
        match &self.members[n].process {
            MemberProcess::Down => None,
            MemberProcess::Running(child) | MemberProcess::Paused(child) => Some(child.id()),
        }
    }

    /// The server that runs as this member: ours, or a version of ZooKeeper.
    #[must_use]
    pub fn kind(&self, n: usize) -> &ServerKind {
        &self.members[n].kind
    }

    /// Whether ZooKeeper runs on a member's files, or ever did.
    #[must_use]
    pub fn has_run_zookeeper(&self, n: usize) -> bool {
        self.members[n].has_run_zookeeper
    }

    /// The address at which this member serves clients.
    #[must_use]
    pub fn address(&self, n: usize) -> SocketAddr {
        SocketAddr::from((self.members[n].host(), self.members[n].client_port))
    }

    /// The addresses at which the running members serve clients.
    #[must_use]
    pub fn addresses(&self) -> Vec<SocketAddr> {
        self.running_members().into_iter().map(|n| self.address(n)).collect()
    }

    /// Runs `work` in a member's network namespace, so that a partition of the member also affects
    /// the connections that `work` opens.
    ///
    /// # Errors
    /// Returns the errors of `work`.
    pub fn run_in_namespace<T: Send>(
        &self,
        n: usize,
        work: impl FnOnce() -> Result<T> + Send,
    ) -> Result<T> {
        match &self.members[n].namespace {
            Some(namespace) => namespace.run(work),
            None => work(),
        }
    }

    /// The namespace that a member runs in, if it has one.
    #[must_use]
    pub fn namespace(&self, n: usize) -> Option<&Namespace> {
        self.members[n].namespace.as_ref()
    }

    fn serves(&self, n: usize) -> Result<bool> {
        let address = self.address(n);
        self.run_in_namespace(n, || Ok(grants_session(address)))
    }

    fn indices(&self) -> std::ops::Range<usize> {
        0..self.members.len()
    }

    /// The member's `dataDir`, which holds `version-2` with its logs and snapshots.
    #[must_use]
    pub fn data_directory(&self, n: usize) -> PathBuf {
        self.directory.path().join((n + 1).to_string())
    }

    /// The file that captures a member's stdout and stderr.
    #[must_use]
    pub fn log_path(&self, n: usize) -> PathBuf {
        self.directory.path().join(format!("{}.log", n + 1))
    }
}

fn voters(kinds: &[ServerKind]) -> Vec<(ServerKind, PeerType)> {
    kinds.iter().map(|kind| (kind.clone(), PeerType::Participant)).collect()
}

impl EnsembleMember {
    fn host(&self) -> Ipv4Addr {
        self.namespace.as_ref().map_or(Ipv4Addr::LOCALHOST, |namespace| namespace.address)
    }
}

impl Drop for Ensemble {
    fn drop(&mut self) {
        for n in self.indices() {
            let _ = self.kill(n);
        }
        self.print_log_tails();
    }
}
