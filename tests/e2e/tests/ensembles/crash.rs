//! Repeatedly kills and restarts our server in the middle of a load.
//!
//! After each kill every acknowledged write must exist, in order and with its zxid. Sequence
//! numbers continue above all acknowledged numbers. Sessions can be resumed unless they have ended,
//! and every ephemeral node belongs to a live session. A client that restores its watches gets one
//! event for each change that it missed. `E2E_ROUNDS` sets the number of kills, and `E2E_SEED`
//! changes the seed.

use anyhow::{Context, Result, bail, ensure};
use base::Rng;
use e2e::generate::CommonRequestSet;
use e2e::load::{self, StopSignal, WriteLoad, create_open_znode, read_tree, superuser_session};
use e2e::play::{Client, ReceivedItem};
use e2e::program::{ConnectParams, Request, RequestField};
use e2e::raw;
use e2e::servers::{Config, Server, ServerKind, number_from_env};
use e2e::tree::Tree;
use jute::Reader;
use std::collections::BTreeSet;
use wire::{EventType, OpCode};

const ROUNDS: u64 = 50;
const WORKERS: usize = 4;
const WRITES: usize = 600;
/// The number of watches that a client keeps set.
const WATCHES: usize = 60;
/// The test lets a session expire, and waits for the expiry, at intervals of this many rounds.
const EXPIRY_EVERY: u64 = 5;
/// The timeout of that session in ms.
const SHORT_TIMEOUT_MS: i32 = 300;

fn config() -> Config {
    load::config(&["tickTime=100", "minSessionTimeout=200", "snapCount=150", "maxBatchSize=20"])
}

/// A kind of one-shot watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Watch {
    Data,
    Exist,
    Child,
}

/// An event's type code and path.
type Event = (i32, String);

/// A client that only watches, and must get exactly one event for every change.
#[derive(Debug, Default)]
struct Watcher {
    client: Client,
    armed: BTreeSet<(Watch, String)>,
    heard: usize,
    missed: usize,
}

impl Watcher {
    fn connect(server: &Server) -> Result<Watcher> {
        Ok(Watcher { client: Client::open(server.address())?, ..Watcher::default() })
    }

    /// Sets watches on random nodes, and on some that do not exist.
    fn arm(&mut self, tree: &Tree, rng: &mut Rng) -> Result<()> {
        let paths: Vec<&String> = tree.keys().filter(|path| path.starts_with("/w")).collect();
        let taken = |armed: &BTreeSet<(Watch, String)>, path: &str| {
            armed.iter().any(|(_, other)| other == path)
        };
        for _ in self.armed.len()..WATCHES {
            let path = (*rng.pick(&paths)).clone();
            let (watch, path) = match rng.below(3) {
                0 => (Watch::Data, path),
                1 => (Watch::Child, path),
                _ => (Watch::Exist, format!("{path}/n{}", rng.below(12))),
            };
            let is_right = tree.contains_key(&path) != (watch == Watch::Exist);
            // Set only one watch on each path, because a single event may serve two kinds of watch.
            if !is_right || taken(&self.armed, &path) {
                continue;
            }
            let op = match watch {
                Watch::Data => OpCode::GetData,
                Watch::Exist => OpCode::Exists,
                Watch::Child => OpCode::GetChildren,
            };
            let (header, _) = self.client.call(Request::read(op, &path, true))?;
            let expected = if watch == Watch::Exist { -101 } else { 0 };
            ensure!(header.err == expected, "{watch:?} on {path}: {}", header.err);
            self.armed.insert((watch, path));
        }
        Ok(())
    }

    /// Checks that each event belongs to a watch that is set, and removes the watch.
    fn consume_events(&mut self, items: Vec<ReceivedItem>) -> Result<()> {
        for event in events(items)? {
            let watch = match event.0 {
                1 => vec![Watch::Exist],
                2 => vec![Watch::Data, Watch::Child],
                3 => vec![Watch::Data],
                4 => vec![Watch::Child],
                other => bail!("an event of type {other}"),
            };
            let mut watches = watch.into_iter().map(|watch| (watch, event.1.clone()));
            ensure!(
                watches.any(|watch| self.armed.remove(&watch)),
                "no watch is set for {event:?}"
            );
            self.heard += 1;
        }
        Ok(())
    }

    /// The events that the remaining watches should have fired, derived from the current tree.
    fn expected(&self, tree: &Tree, since: i64) -> BTreeSet<Event> {
        let expected = self.armed.iter().filter_map(|(watch, path)| {
            let stat = tree.get(path).map(|node| node.stat);
            let event = match (watch, stat) {
                (Watch::Exist, Some(_)) => EventType::NodeCreated,
                (Watch::Data | Watch::Child, None) => EventType::NodeDeleted,
                (Watch::Data, Some(stat)) if stat.mzxid > since => EventType::NodeDataChanged,
                (Watch::Child, Some(stat)) if stat.pzxid > since => EventType::NodeChildrenChanged,
                (Watch::Exist, None) | (Watch::Data | Watch::Child, Some(_)) => return None,
            };
            Some((event as i32, path.clone()))
        });
        expected.collect()
    }

    /// Resumes the session and restores the watches. Every missed event must arrive exactly once,
    /// and no other event may arrive.
    fn come_back(&mut self, server: &Server, tree: &Tree) -> Result<()> {
        let since = self.client.last_zxid;
        self.client
            .resume_session(server.address(), &ConnectParams::resume_session())
            .context("the watcher")?;
        let mut fields = vec![RequestField::Long(since)];
        for kind in [Watch::Data, Watch::Exist, Watch::Child] {
            let paths = self.armed.iter().filter(|(watch, _)| *watch == kind);
            let paths: Vec<_> = paths.map(|(_, path)| RequestField::Text(path.clone())).collect();
            fields.push(RequestField::Int(i32::try_from(paths.len())?));
            fields.extend(paths);
        }
        let request = Request::new(OpCode::SetWatches, fields).with_xid(wire::xid::SET_WATCHES);
        let items = self.client.exchange(&[request])?;
        let expected = self.expected(tree, since);
        let found = events(items.clone())?;
        let unique: BTreeSet<Event> = found.iter().cloned().collect();
        ensure!(unique.len() == found.len(), "an event came twice: {found:?}");
        ensure!(unique == expected, "missed since {since}: {expected:?}, events: {unique:?}");
        self.missed += found.len();
        self.consume_events(items)
    }
}

fn events(items: Vec<ReceivedItem>) -> Result<Vec<Event>> {
    let mut events = Vec::new();
    for item in items {
        match item {
            ReceivedItem::Event { body, .. } => {
                let mut reader = Reader::new(&body);
                let kind = reader.int()?;
                reader.int()?;
                events.push((kind, reader.string()?.context("no path")?.into_owned()));
            }
            ReceivedItem::Reply { header, .. } => ensure!(header.err == 0, "err={}", header.err),
            ReceivedItem::Hello(_) | ReceivedItem::Barrier(_) | ReceivedItem::Closed => {}
            ReceivedItem::Missing { .. } | ReceivedItem::Unexpected(_) | ReceivedItem::Silence => {
                bail!("{item:?}")
            }
        }
    }
    Ok(events)
}

/// Opens a session with a short timeout, and creates an ephemeral node.
fn mortal(server: &Server, path: &str) -> Result<Client> {
    let mut client = Client::open_with_timeout(server.address(), SHORT_TIMEOUT_MS)?;
    client.call_ok(Request::create(OpCode::Create, path, RequestField::Bytes(Vec::new()), 1))?;
    Ok(client)
}

/// Waits until the restarted server has expired the session that `mortal` opened, and has deleted
/// its ephemeral znode.
fn wait_for_end(server: &Server, path: &str) -> Result<()> {
    let mut client = superuser_session(server.address())?;
    let (header, _) = client.call(Request::read(OpCode::Exists, path, true))?;
    if header.err == 0 {
        let found = events(client.receive_next()?)?;
        ensure!(found == [(2, path.to_owned())], "{path} outlives its session: {found:?}");
    }
    client.close()?;
    Ok(())
}

fn round(
    number: u64,
    server: &mut Server,
    load: &mut WriteLoad,
    watcher: &mut Watcher,
    rng: &mut Rng,
) -> Result<()> {
    watcher.arm(&read_tree(server.address())?, rng)?;
    let path = format!("/mortal-{number}");
    let expires = number.is_multiple_of(EXPIRY_EVERY);
    let short = expires.then(|| mortal(server, &path)).transpose()?;
    // In half of the rounds the watcher has no connection, and misses all events.
    let items = if rng.one_in(2) { watcher.client.drop_connection()? } else { Vec::new() };
    watcher.consume_events(items)?;
    load.run_and_stop_server(server, WRITES, StopSignal::Kill)?;
    let items = watcher.client.drain()?;
    watcher.consume_events(items)?;
    drop(short);
    server.start_again()?;
    let tree = read_tree(server.address())?;
    load.check_after_restart(&tree)?;
    watcher.come_back(server, &tree)?;
    load.check_next_sequence_number(server.address())?;
    load.connect(server.address())?;
    if expires {
        wait_for_end(server, &path)?;
    }
    ensure!(raw::digest_mismatches(server.address())? == 0, "digests do not match");
    Ok(())
}

#[test]
fn crashes_lose_no_acknowledged_write_and_revive_no_session() {
    let seed = number_from_env("E2E_SEED", 1);
    let mut rng = Rng::new(seed);
    let mut server = Server::start(ServerKind::QUORATE, config()).unwrap();
    let mut load =
        WriteLoad::start(server.address(), rng.next_u64(), WORKERS, CommonRequestSet::Since39)
            .unwrap();
    let mut watcher = Watcher::connect(&server).unwrap();
    for number in 0..number_from_env("E2E_ROUNDS", ROUNDS) {
        round(number, &mut server, &mut load, &mut watcher, &mut rng)
            .with_context(|| {
                format!("seed {seed}, round {number}; the log ends with {}", server.log_tail())
            })
            .unwrap();
    }
    println!(
        "{} acknowledged, {} done besides, {} heard, {} missed",
        load.acknowledged, load.unacknowledged, watcher.heard, watcher.missed
    );
    let heard_at_once = watcher.heard - watcher.missed;
    assert!(
        load.acknowledged > 0 && watcher.missed > 0 && heard_at_once > 0,
        "the load shows nothing"
    );
}

/// Without a crash, no watch event is missing. The test above relies on this property.
#[test]
fn every_change_triggers_its_watch_while_the_server_runs() {
    let mut server = Server::start(ServerKind::QUORATE, config()).unwrap();
    let mut client = superuser_session(server.address()).unwrap();
    create_open_znode(&mut client, "/w0", "").unwrap();
    let mut watcher = Watcher::connect(&server).unwrap();
    watcher.arm(&read_tree(server.address()).unwrap(), &mut Rng::new(2)).unwrap();
    let since = watcher.client.last_zxid;
    for number in 0..12 {
        create_open_znode(&mut client, &format!("/w0/n{number}"), "").unwrap();
    }
    let expected = watcher.expected(&read_tree(server.address()).unwrap(), since);
    let items = watcher.client.exchange(&[]).unwrap();
    let found: BTreeSet<Event> = events(items).unwrap().into_iter().collect();
    assert!(found.len() > 1);
    assert_eq!(found, expected);
    server.stop().unwrap();
}

/// The checks must fail if the server forgets an acknowledged write.
#[test]
fn a_lost_write_is_detected() {
    let mut server = Server::start(ServerKind::QUORATE, config()).unwrap();
    let mut load =
        WriteLoad::start(server.address(), 3, WORKERS, CommonRequestSet::Since39).unwrap();
    let before = read_tree(server.address()).unwrap();
    load.run_and_stop_server(&mut server, WRITES, StopSignal::Term).unwrap();
    assert!(load.acknowledged > 0);
    let error = load.check_after_restart(&before).unwrap_err();
    assert!(format!("{error:#}").contains("no prefix of the writes"), "{error:#}");
}
