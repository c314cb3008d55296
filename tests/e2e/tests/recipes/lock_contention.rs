//! Groups ("fleets") of Curator or kazoo programs contend with `quorate lock` for one lock.
//! Meanwhile the test kills processes, pauses them beyond their session timeout, and cuts the
//! leader off from the other members and the clients.

use anyhow::{Context, Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::interop_client::InteropClient;
use e2e::network::{Namespace, Network};
use e2e::partitions::{Fault, config};
use e2e::servers::{ServerKind, quorate_command, reference_kind};
use e2e::signals::signal;
use quorate_client::Client;
use rustix::process::Signal;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

const KAZOO: &str = include_str!("lock_contention/holder.py");
const CURATOR: &str = include_str!("lock_contention/Holder.java");

/// What the test does to a lock holder.
#[derive(Clone, Copy, Debug)]
enum HolderFault {
    /// The holder releases the lock.
    Release,
    /// The holder is killed, and its session expires later.
    Kill,
    /// The holder is paused until another program holds the lock.
    Sleep,
}

/// What the test does to each successive lock holder. The lock often alternates between third-party
/// programs and ours. The order of the list ensures that each kind of program gets every action
/// even then.
const FATES: [HolderFault; 9] = [
    HolderFault::Release,
    HolderFault::Sleep,
    HolderFault::Release,
    HolderFault::Kill,
    HolderFault::Kill,
    HolderFault::Release,
    HolderFault::Sleep,
    HolderFault::Release,
    HolderFault::Release,
];
/// Which of the programs of a fleet are ours.
const PROGRAMS: [bool; 4] = [false, true, false, true];
/// The maximum time without a lock holder: a session has to expire, and a JVM has to start.
const GAP_MAX: Duration = Duration::from_secs(60);
/// How long a program that has lost the lock may keep running after another program has acquired
/// it. Every program is notified of the loss, but a JVM that was paused reacts slowly.
const END_MAX: Duration = Duration::from_secs(20);
/// How long a fleet must be silent before the test inspects the lock's queue.
const LOOK_TIME: Duration = Duration::from_millis(100);
/// How long a leader is partitioned: long enough for sessions of 4 s to expire.
const CUT_TIME: Duration = Duration::from_secs(5);

/// The third-party library that contends with our programs.
#[derive(Clone, Copy, Debug)]
enum Library {
    Curator,
    Kazoo,
}

struct Program {
    partner: InteropClient,
    is_ours: bool,
    /// The time at which the program lost the lock and should have exited.
    is_late_from: Option<Instant>,
}

/// Programs that contend for one lock.
struct Contenders<'a> {
    library: Library,
    space: &'a Namespace,
    /// The addresses of all members.
    servers: &'a str,
    programs: BTreeMap<usize, Program>,
    started: usize,
    /// The programs' output lines, and `None` when a program has exited.
    heard: Receiver<(usize, Option<String>)>,
    speaker: Sender<(usize, Option<String>)>,
    holder: Option<usize>,
    /// Whether the current holder's fate has been applied.
    is_doomed: bool,
    last_token: i64,
}

impl Contenders<'_> {
    fn new<'a>(library: Library, namespace: &'a Namespace, servers: &'a str) -> Contenders<'a> {
        let (speaker, heard) = channel();
        Contenders {
            library,
            space: namespace,
            servers,
            programs: BTreeMap::new(),
            started: 0,
            heard,
            speaker,
            holder: None,
            is_doomed: false,
            last_token: 0,
        }
    }

    /// The path of the lock's parent znode.
    fn parent_path(&self) -> String {
        format!("/fleet/{:?}", self.library).to_lowercase()
    }

    /// Whether all programs but one are queued for the lock. The test waits for this, because our
    /// programs start faster and would otherwise monopolize the lock.
    fn is_complete(&self) -> Result<bool> {
        let mut list = quorate_command("shell")?;
        list.args(["-server", self.servers, "ls", &self.parent_path()]);
        // The shell may connect to a partitioned leader, and then lists nothing.
        let listed = self.space.run(|| Ok(list.output()?))?;
        Ok(String::from_utf8_lossy(&listed.stdout).matches("lock").count() + 1 >= PROGRAMS.len())
    }

    fn start(&mut self, is_ours: bool) -> Result<()> {
        let (library, servers, directory) = (self.library, self.servers, self.parent_path());
        let mut client = self.space.run(|| match (is_ours, library) {
            (true, _) => {
                let layout = format!("{library:?}").to_lowercase();
                let mut command = quorate_command("lock")?;
                command.args(["--server", servers, "--timeout", "4", "--layout", &layout]);
                command.args([
                    &directory,
                    "--",
                    "sh",
                    "-c",
                    "echo held $QUORATE_TOKEN; read go; echo free",
                ]);
                InteropClient::start(command)
            }
            (false, Library::Curator) => InteropClient::curator_at(servers, CURATOR),
            (false, Library::Kazoo) => InteropClient::kazoo_at(servers, KAZOO),
        })?;
        self.started += 1;
        let (number, speaker) = (self.started, self.speaker.clone());
        // If the receiver has been dropped, the test is over.
        client.on_each_line(move |line| _ = speaker.send((number, line)));
        self.programs.insert(number, Program { partner: client, is_ours, is_late_from: None });
        Ok(())
    }

    /// Applies one entry of `FATES` to each holder in turn, and checks that no other program holds
    /// the lock at the same time.
    fn run(&mut self) -> Result<()> {
        PROGRAMS.into_iter().try_for_each(|is_ours| self.start(is_ours))?;
        let mut faults = FATES.into_iter().peekable();
        let mut last = Instant::now();
        while let Some(fault) = faults.peek() {
            if let Ok((number, line)) = self.heard.recv_timeout(LOOK_TIME) {
                self.handle_output(number, line.as_deref())?;
            } else if let Some(holder) = self.holder.filter(|_| !self.is_doomed)
                && self.is_complete()?
            {
                self.apply_fate(holder, *fault)?;
                faults.next();
                last = Instant::now();
            }
            ensure!(
                last.elapsed() < GAP_MAX,
                "no client acquired the lock; holder: {:?}",
                self.holder
            );
            for (number, program) in &self.programs {
                let is_late = program.is_late_from.is_some_and(|from| from.elapsed() > END_MAX);
                ensure!(!is_late, "{number} goes on without the lock (ours: {})", program.is_ours);
            }
        }
        Ok(())
    }

    fn handle_output(&mut self, number: usize, line: Option<&str>) -> Result<()> {
        if line.is_none() {
            let ended = self.programs.remove(&number).context("it has ended twice")?;
            self.holder = self.holder.filter(|holder| *holder != number);
            return self.start(ended.is_ours);
        }
        let Some(token) = line.and_then(|line| line.strip_prefix("held ")) else { return Ok(()) };
        let token = token.parse()?;
        ensure!(token > self.last_token, "the token {token} does not grow");
        (self.last_token, self.is_doomed) = (token, false);
        match self.holder.replace(number) {
            Some(before) => self.is_lost(before),
            None => Ok(()),
        }
    }

    /// Handles a program that has lost the lock to another one. Resumes the program if it is
    /// paused; it must then exit.
    fn is_lost(&mut self, number: usize) -> Result<()> {
        let Some(program) = self.programs.get_mut(&number) else { return Ok(()) };
        program.is_late_from = Some(Instant::now());
        signal(&program.partner.process, Signal::CONT)
    }

    fn apply_fate(&mut self, number: usize, fault: HolderFault) -> Result<()> {
        let Some(program) = self.programs.get_mut(&number) else { return Ok(()) };
        self.is_doomed = true;
        match fault {
            HolderFault::Release => {
                self.holder = None;
                // If the program has already exited, the next message reports that.
                let _ = program.partner.send_line("go");
            }
            HolderFault::Kill => program.partner.process.kill()?,
            HolderFault::Sleep => signal(&program.partner.process, Signal::STOP)?,
        }
        Ok(())
    }
}

/// A server that is cut off from its leader keeps responding to its clients for a few ticks.
/// Meanwhile the leader expires their sessions and grants their locks to other clients.
#[test]
#[ignore = "needs root"]
fn a_holder_detects_lock_loss_before_its_partitioned_server_does() -> Result<()> {
    let mut network = Network::new(4)?;
    let namespaces = network.namespaces.clone();
    let mut config = config();
    // Followers time out on a silent leader after 8 s; the session expires after 2 s.
    config.lines.push("syncLimit=40".to_owned());
    let kinds = [ServerKind::QUORATE, ServerKind::QUORATE, ServerKind::QUORATE];
    let mut ensemble = Ensemble::in_namespaces(&kinds, config, &namespaces[..3])?;
    ensemble.start_all()?;
    let leader = ensemble.wait_for_leader()?;
    let follower = (leader + 1) % 3;
    let [at_follower, at_leader] = [follower, leader].map(|n| ensemble.address(n).to_string());
    let cut =
        || network.set_blocked_pairs(&Fault::Split(BTreeSet::from([follower])).blocked_pairs(3));
    namespaces[3].run(|| {
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
        runtime.block_on(async {
            let connect = |address: &str| {
                Client::builder(address).session_timeout(Duration::from_secs(2)).connect()
            };
            let (holder, other) = (connect(&at_follower).await?, connect(&at_leader).await?);
            let first = holder.lock("/l").take().await?;
            tokio::task::block_in_place(cut)?;
            let second = other.lock("/l").take().await?;
            ensure!(!first.is_held(), "two hold the lock");
            ensure!(second.token() > first.token());
            Ok(())
        })
    })
}

/// Runs two fleets against one ensemble, whose leader is partitioned twice.
fn check(kind: &ServerKind) -> Result<()> {
    // The programs run in the last namespace.
    let mut network = Network::new(4)?;
    let namespaces = network.namespaces.clone();
    let kinds = [kind.clone(), kind.clone(), kind.clone()];
    let mut ensemble = Ensemble::in_namespaces(&kinds, config(), &namespaces[..3])?;
    ensemble.start_all()?;
    let servers: Vec<String> = ensemble.addresses().iter().map(ToString::to_string).collect();
    let servers = servers.join(",");
    thread::scope(|scope| {
        let fleets = [Library::Curator, Library::Kazoo].map(|library| {
            let (namespace, servers) = (&namespaces[3], &servers);
            scope.spawn(move || Contenders::new(library, namespace, servers).run())
        });
        for _ in 0..2 {
            thread::sleep(CUT_TIME);
            cut_leader_off(&ensemble, &mut network)?;
        }
        for fleet in fleets {
            fleet.join().map_err(|_| anyhow::anyhow!("a fleet panicked"))??;
        }
        Ok(())
    })
}

fn cut_leader_off(ensemble: &Ensemble, network: &mut Network) -> Result<()> {
    let leader = ensemble.wait_for_leader()?;
    network.set_blocked_pairs(
        &Fault::Split(BTreeSet::from([leader])).blocked_pairs(network.namespaces.len()),
    )?;
    thread::sleep(CUT_TIME);
    network.heal()
}

#[test]
#[ignore = "needs root, Curator, kazoo; slow"]
fn programs_of_all_libraries_take_turns_on_our_ensemble() -> Result<()> {
    check(&ServerKind::QUORATE)
}

#[test]
#[ignore = "needs root, ZooKeeper, Curator, kazoo; slow"]
fn programs_of_all_libraries_take_turns_on_the_references_ensemble() -> Result<()> {
    check(&reference_kind())
}
