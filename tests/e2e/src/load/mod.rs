//! Clients that send random writes until their server stops, and then check that no acknowledged
//! write is lost.
//!
//! Every worker has its own session and its own subtree, and pipelines long bursts of writes. It
//! checks each reply against its model of the subtree. If the server stops in the middle of a
//! burst, the tree has to reflect all acknowledged writes, possibly followed by a prefix of the
//! unacknowledged ones, and nothing else. All workers also create sequential znodes under one
//! shared parent, to check that no sequence number is assigned twice.

mod model;
mod op;
mod random_writes;
mod rounds;
mod worker;

pub(crate) use rounds::{OWN_NODE, with_retries};
pub use worker::Worker;

use crate::generate::CommonRequestSet;
use crate::play::{Client, SUPER_DIGEST, SUPER_USER};
use crate::program::{Request, RequestField};
use crate::servers::{Config, Server};
use crate::tree::{self, Tree};
use anyhow::{Context, Result, ensure};
use base::Rng;
use jute::Reader;
use op::SHARED_PARENT;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use wire::OpCode;

/// How a server is stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopSignal {
    /// By SIGKILL.
    Kill,
    /// By SIGTERM.
    Term,
}

/// Whether the last write of a burst may close the session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BurstEnding {
    KeepsSession,
    MayCloseSession,
}

/// The workers and their combined results.
#[derive(Debug)]
pub struct WriteLoad {
    /// The workers, each with a subtree of its own.
    pub workers: Vec<Worker>,
    /// The sequence numbers that were acknowledged below the shared node, each with its zxid.
    sequence_numbers: BTreeMap<i32, i64>,
    rng: Rng,
    /// The number of writes that were acknowledged.
    pub acknowledged: usize,
    /// The number of writes that were applied although their replies never arrived.
    pub unacknowledged: usize,
}

/// The configuration that a load needs, followed by `more`. Servers look for empty containers only
/// once a day.
#[must_use]
pub fn config(more: &[&str]) -> Config {
    let lines = [
        "maxSessionTimeout=120000",
        "maxClientCnxns=0",
        "4lw.commands.whitelist=*",
        "extendedTypesEnabled=true",
        "preAllocSize=64",
        SUPER_DIGEST,
    ];
    let properties = vec!["znode.container.checkIntervalMs=86400000".to_owned()];
    Config { properties, ..Config::from_lines(&[&lines, more].concat()) }
}

/// Opens a session that is authenticated as the superuser.
///
/// # Errors
/// If the server does not grant it.
pub fn superuser_session(address: SocketAddr) -> Result<Client> {
    let mut client = Client::open(address)?;
    client.call_ok(Request::auth("digest", SUPER_USER))?;
    Ok(client)
}

/// Reads the whole tree after a sync, so that it includes all previously acknowledged writes.
///
/// # Errors
/// If the server does not serve.
pub fn read_synced_tree(address: SocketAddr) -> Result<Tree> {
    let mut client = superuser_session(address)?;
    client.call_ok(Request::sync("/"))?;
    let tree = tree::read(&mut client)?;
    client.close()?;
    Ok(tree)
}

/// Reads the whole tree in the server's current state, without a sync.
///
/// # Errors
/// If the server does not serve.
pub fn read_tree(address: SocketAddr) -> Result<Tree> {
    let mut client = superuser_session(address)?;
    let tree = tree::read(&mut client)?;
    client.close()?;
    Ok(tree)
}

impl WriteLoad {
    /// Creates the znodes that the workers need, and connects the workers. The first worker's
    /// subtree gets a quota.
    ///
    /// # Errors
    /// If the server rejects any of these requests.
    pub fn start(
        address: SocketAddr,
        seed: u64,
        workers: usize,
        request_set: CommonRequestSet,
    ) -> Result<WriteLoad> {
        let mut client = superuser_session(address)?;
        let limits = "/zookeeper/quota/w0";
        let nodes = [
            (SHARED_PARENT.to_owned(), ""),
            (limits.to_owned(), ""),
            (format!("{limits}/zookeeper_limits"), "count=5,bytes=1000"),
            (format!("{limits}/zookeeper_stats"), "count=0,bytes=0"),
        ];
        for (path, data) in nodes {
            create_open_znode(&mut client, &path, data)?;
        }
        let mut rng = Rng::new(seed);
        let mut load = WriteLoad {
            workers: Vec::new(),
            sequence_numbers: BTreeMap::new(),
            rng: rng.fork(),
            acknowledged: 0,
            unacknowledged: 0,
        };
        for number in 0..workers {
            let base = format!("/w{number}");
            let zxid = create_open_znode(&mut client, &base, "")?;
            load.workers.push(Worker::new(&base, zxid, rng.fork(), request_set));
        }
        client.close()?;
        load.connect(address)?;
        Ok(load)
    }

    /// Connects every worker. Each resumes its session, or opens a new one if it closed the old
    /// one.
    ///
    /// # Errors
    /// If a session is lost, or a closed session still exists.
    pub fn connect(&mut self, address: SocketAddr) -> Result<()> {
        self.workers.iter_mut().try_for_each(|worker| worker.connect(address))
    }

    /// Makes every worker send a burst, and stops the server after a random number of replies.
    ///
    /// # Errors
    /// If a reply is wrong.
    pub fn run_and_stop_server(
        &mut self,
        server: &mut Server,
        writes: usize,
        signal: StopSignal,
    ) -> Result<()> {
        self.send_bursts(writes, BurstEnding::MayCloseSession);
        // The server executes writes long before their replies are read here. So small numbers of
        // replies are needed to stop the server early in a burst. To make them more likely, the
        // number of replies to read is drawn below a limit that is itself random.
        let most = self.rng.below((self.workers.len() * writes) as u64);
        self.read_some_replies(most)?;
        match signal {
            StopSignal::Kill => server.kill()?,
            StopSignal::Term => server.stop()?,
        }
        for worker in &mut self.workers {
            worker.drain().with_context(|| worker.base.clone())?;
        }
        self.collect_results()
    }

    fn send_bursts(&mut self, writes: usize, closing: BurstEnding) {
        for worker in &mut self.workers {
            worker.send_burst(writes, closing);
        }
    }

    /// Reads a random number of replies.
    fn read_some_replies(&mut self, most: u64) -> Result<()> {
        for _ in 0..self.rng.between(0, most) {
            let busy: Vec<usize> =
                (0..self.workers.len()).filter(|n| self.workers[*n].is_busy()).collect();
            if busy.is_empty() {
                break;
            }
            let worker = &mut self.workers[*self.rng.pick(&busy)];
            worker.receive_one().with_context(|| worker.base.clone())?;
        }
        Ok(())
    }

    /// Aggregates the workers' results. No reply may be in flight.
    fn collect_results(&mut self) -> Result<()> {
        for worker in &mut self.workers {
            self.acknowledged += std::mem::take(&mut worker.acknowledged);
        }
        self.collect_sequence_numbers()
    }

    /// Checks that no sequence number was assigned twice, and that the numbers increase with the
    /// zxids.
    fn collect_sequence_numbers(&mut self) -> Result<()> {
        for worker in &mut self.workers {
            for (number, zxid) in worker.sequence_numbers.drain(..) {
                let before = self.sequence_numbers.insert(number, zxid);
                ensure!(before.is_none(), "number {number} was drawn twice");
            }
        }
        let zxids: Vec<i64> = self.sequence_numbers.values().copied().collect();
        ensure!(zxids.is_sorted(), "a lower number was drawn later: {:?}", self.sequence_numbers);
        Ok(())
    }

    /// Compares the restarted server's tree with the workers' models, and determines which of the
    /// unanswered writes were applied.
    ///
    /// # Errors
    /// If an acknowledged write is missing, or the tree contains something that no worker wrote.
    pub fn check_after_restart(&mut self, tree: &Tree) -> Result<()> {
        for worker in &mut self.workers {
            self.unacknowledged +=
                worker.resolve_unanswered(tree).with_context(|| worker.base.clone())?;
        }
        Ok(())
    }

    /// Creates one more sequential znode. Its number must be higher than all acknowledged numbers.
    ///
    /// # Errors
    /// If the number is not higher, or the server does not serve.
    pub fn check_next_sequence_number(&mut self, address: SocketAddr) -> Result<()> {
        let mut client = superuser_session(address)?;
        let (header, body) = client.call_ok(op::WriteOp::CreateSequential.request())?;
        let path = Reader::new(&body).string()?.context("no path")?;
        let number = worker::sequence_number(&path)?;
        if let Some((last, _)) = self.sequence_numbers.last_key_value() {
            ensure!(number > *last, "number {number} after {last}");
        }
        self.sequence_numbers.insert(number, header.zxid);
        client.close()?;
        Ok(())
    }
}

/// Creates a node that every client may change, and returns the zxid.
///
/// # Errors
/// If the server refuses.
pub fn create_open_znode(client: &mut Client, path: &str, data: &str) -> Result<i64> {
    Ok(client.call_ok(create_request(path, data))?.0.zxid)
}

/// A request that creates a znode with an open ACL.
#[must_use]
pub fn create_request(path: &str, data: &str) -> Request {
    Request::create(OpCode::Create, path, RequestField::Bytes(data.into()), 0)
}
