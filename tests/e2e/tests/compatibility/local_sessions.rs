//! Tests local sessions step by step, with clients at each member. ZooKeeper and Quorate members
//! must behave the same, whichever of them leads.

use anyhow::{Context, Result, ensure};
use e2e::ensemble::Ensemble;
use e2e::faults;
use e2e::operator::wait_within;
use e2e::play::{Client, ReceivedItem};
use e2e::program::{ConnectParams, Request, RequestField};
use e2e::raw;
use e2e::servers::ServerKind;
use jute::Reader;
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use wire::{ConnectResponse, OpCode};

const JAVA: ServerKind = ServerKind::Reference38;
const OURS: ServerKind = ServerKind::QUORATE;
/// The flags of a create request for an ephemeral node.
const EPHEMERAL: i32 = 1;
const EPHEMERAL_ON_LOCAL: i32 = -120;
const SESSION_EXPIRED: i32 = -112;
/// The timeout of a session that has to expire, in ms.
const SHORT_TIMEOUT_MS: i32 = 1_000;
/// The maximum time until such a session expires. Its server checks for expiry once per tick.
const EXPIRY_TIME_MAX: Duration = Duration::from_secs(10);

/// Records what the clients of a member see, and how many transactions each step takes.
struct Recorder<'a> {
    ensemble: &'a Ensemble,
    of: usize,
    upgrading: bool,
    zxid: i64,
    lines: Vec<String>,
}

impl Recorder<'_> {
    fn new(ensemble: &Ensemble, of: usize, upgrading: bool) -> Result<Recorder<'_>> {
        let mut recorder = Recorder { ensemble, of, upgrading, zxid: 0, lines: Vec::new() };
        recorder.ordered()?;
        recorder.catch_up()?;
        Ok(recorder)
    }

    fn address(&self) -> SocketAddr {
        self.ensemble.address(self.of)
    }

    /// The number of transactions that this member has applied since the last call.
    fn ordered(&mut self) -> Result<i64> {
        let zxid =
            i64::from_str_radix(&raw::four_letter_field(self.address(), "srvr", "Zxid: 0x")?, 16)?;
        let before = std::mem::replace(&mut self.zxid, zxid);
        Ok(zxid - before)
    }

    fn record(&mut self, what: &str) -> Result<()> {
        let ordered = self.ordered()?;
        self.lines.push(format!("{what}, {ordered} ordered"));
        Ok(())
    }

    /// Records an attempt to create an ephemeral node. If session upgrading is disabled, the
    /// attempt is refused. The number of transactions is then not compared, because ZooKeeper
    /// followers contact the leader before they refuse.
    fn record_ephemeral(&mut self, what: &str) -> Result<()> {
        if self.upgrading {
            return self.record(what);
        }
        self.ordered()?;
        self.lines.push(what.to_owned());
        Ok(())
    }

    /// Waits until this member has applied everything that the others have.
    fn catch_up(&mut self) -> Result<()> {
        let mut client = Client::open(self.address())?;
        // Write once first. Otherwise the member may still report a zxid of the previous epoch, and
        // later transactions could not be counted from that zxid.
        let path = format!("/{}-caught-up-{:x}", self.of, self.zxid);
        let outcome = self.ask(&mut client, create(OpCode::Create, &path, 0))?;
        ensure!(outcome == "0", "no write: {outcome}");
        client.close()?;
        self.ordered().map(drop)
    }

    fn open(&mut self, timeout_ms: i32) -> Result<Client> {
        let client = Client::open_with_timeout(self.address(), timeout_ms)?;
        let session = client.session.as_ref().context("no session")?;
        ensure!(session.id >> 56 == self.of as i64 + 1, "an id of another server");
        self.record("opened")?;
        Ok(client)
    }

    fn ask(&mut self, client: &mut Client, request: Request) -> Result<String> {
        let op = OpCode::from_number(request.op).context("no such operation")?;
        let (header, body) = client.call(request)?;
        if op != OpCode::Multi {
            return Ok(header.err.to_string());
        }
        let mut body = Reader::new(&body);
        let mut outcome = format!("{} of", header.err);
        // In the reply to a failed multi every operation has an error as its result.
        while let (number, false, err) = (body.int()?, body.bool()?, body.int()?) {
            outcome.push_str(&format!(" {err}"));
            match OpCode::from_number(number) {
                Some(OpCode::Error) => drop(body.int()?),
                Some(OpCode::Create) => drop(body.string()?),
                other => anyhow::bail!("a part is {other:?}"),
            }
        }
        Ok(outcome)
    }

    /// Resumes a client's session at a member, and returns the outcome as text.
    fn renew(&mut self, client: &mut Client, at: usize) -> Result<String> {
        client.drop_connection()?;
        let items =
            client.connect(self.ensemble.address(at), &ConnectParams::resume_session(), &[])?;
        Ok(match items.first() {
            Some(ReceivedItem::Hello(frame)) => {
                let answer = ConnectResponse::decode(&mut Reader::new(frame))?;
                let own = client.session.as_ref().map(|session| session.id);
                match answer.session_id {
                    0 => "refused".to_owned(),
                    id if Some(id) == own => "renewed".to_owned(),
                    _ => "another session".to_owned(),
                }
            }
            other => format!("{other:?}"),
        })
    }

    fn local_sessions(&self) -> Result<u32> {
        Ok(self.ensemble.metric(self.of, "local_sessions")?.parse()?)
    }

    /// Records how many sessions the member's four-letter words show.
    fn counts(&mut self) -> Result<()> {
        let reply = raw::four_letter_word(self.address(), "mntr")?;
        let counts = reply.lines().filter(|line| line.contains("_sessions\t"));
        let mut counts: Vec<String> = counts.map(|line| line.replace('\t', "=")).collect();
        counts.sort();
        self.lines.push(counts.join(" "));
        let reply = raw::four_letter_word(self.address(), "dump")?;
        // The number of expiry buckets is not compared: ZooKeeper also counts empty ones.
        let counts = ["Local ", "Global "].map(|kind| {
            let head = reply.lines().find(|line| line.starts_with(kind));
            let count = head.and_then(|line| line.rsplit_once('(')).map(|(_, count)| count);
            format!("{kind}{}", count.unwrap_or("none").trim_end_matches("):"))
        });
        self.lines.push(counts.join(" "));
        Ok(())
    }

    fn close(&mut self, client: &mut Client) -> Result<i32> {
        let items = client.close()?;
        let [ReceivedItem::Reply { header, .. }, ReceivedItem::Closed] = &items[..] else {
            anyhow::bail!("the session's end is answered with {items:?} after {:#?}", self.lines);
        };
        Ok(header.err)
    }
}

fn create(op: OpCode, path: &str, flags: i32) -> Request {
    Request::create(op, path, RequestField::Bytes(Vec::new()), flags)
}

/// Records what clients see at a member. The first client creates no ephemeral node. Each of the
/// other clients tries to create one with a different request.
fn observe(ensemble: &Ensemble, of: usize, upgrading: bool) -> Result<Vec<String>> {
    let mut recorder = Recorder::new(ensemble, of, upgrading)?;
    let mut plain = recorder.open(40_000)?;
    let outcome = recorder.ask(&mut plain, create(OpCode::Create, &format!("/p{of}"), 0))?;
    recorder.record(&format!("create {outcome}"))?;
    recorder.counts()?;
    let outcome = recorder.renew(&mut plain, of)?;
    recorder.record(&format!("here {outcome}"))?;
    let session = plain.session.clone().context("no session")?;
    let outcome = recorder.renew(&mut plain, (of + 1) % 3)?;
    recorder.record(&format!("elsewhere {outcome}"))?;
    let mut plain = Client::from_session(session);
    let outcome = recorder.renew(&mut plain, of)?;
    recorder.record(&format!("here {outcome}"))?;
    let outcome = recorder.close(&mut plain)?;
    recorder.record(&format!("closed {outcome}"))?;
    let asked = [
        create(OpCode::Create, &format!("/a{of}"), EPHEMERAL),
        create(OpCode::Create2, &format!("/b{of}"), EPHEMERAL),
        Request::multi(vec![
            create(OpCode::Create, &format!("/c{of}"), 0),
            create(OpCode::Create, &format!("/d{of}"), EPHEMERAL),
        ]),
    ];
    for request in asked {
        let mut client = recorder.open(40_000)?;
        let outcome = recorder.ask(&mut client, request.clone())?;
        recorder.record_ephemeral(&format!("ephemeral {outcome}"))?;
        let again =
            recorder.ask(&mut client, create(OpCode::Create, &format!("/e{of}"), EPHEMERAL))?;
        recorder.record_ephemeral(&format!("another {again}"))?;
        recorder.counts()?;
        let outcome = recorder.renew(&mut client, (of + 1) % 3)?;
        recorder.record(&format!("elsewhere {outcome}"))?;
        if outcome == "renewed" {
            let outcome = recorder.close(&mut client)?;
            recorder.lines.push(format!("closed there {outcome}"));
        }
        recorder.catch_up()?;
        recorder.counts()?;
    }
    Ok(recorder.lines)
}

/// Checks that the local session of a silent client expires, that it does not expire too early, and
/// that the expiry causes no transaction.
fn expire(ensemble: &Ensemble, of: usize) -> Result<()> {
    let mut recorder = Recorder::new(ensemble, of, true)?;
    let others = recorder.local_sessions()?;
    let mut silent = recorder.open(SHORT_TIMEOUT_MS)?;
    ensure!(recorder.local_sessions()? == others + 1, "the session is not counted");
    let start = Instant::now();
    silent.drop_connection()?;
    let what = format!("the session expires at member {}", of + 1);
    wait_within(EXPIRY_TIME_MAX, &what, || Ok(recorder.local_sessions()? <= others))?;
    ensure!(start.elapsed() >= Duration::from_millis(900), "member {}: too early", of + 1);
    let outcome = recorder.renew(&mut silent, of)?;
    ensure!(outcome == "refused" && recorder.ordered()? == 0, "member {}: {outcome}", of + 1);
    Ok(())
}

/// Starts three members, of which the last one leads.
fn ensemble(kinds: [ServerKind; 3], upgrading: bool) -> Result<Ensemble> {
    let mut config = faults::long_timeout_config(&kinds[0]);
    config.lines.push("localSessionsEnabled=true".to_owned());
    config.lines.push(format!("localSessionsUpgradingEnabled={upgrading}"));
    let mut ensemble = Ensemble::new(&kinds, config)?;
    ensemble.start_led_by_last_voter()?;
    ensure!(ensemble.leader() == Some(2), "another member leads");
    Ok(ensemble)
}

/// What clients must see at each member if local sessions can be upgraded to global ones.
fn upgraded() -> Vec<String> {
    let ephemeral = |outcome| {
        [
            "opened, 0 ordered",
            outcome,
            "another 0, 1 ordered",
            "zk_global_sessions=1 zk_local_sessions=0",
            "Local 0 Global 1",
            "elsewhere renewed, 0 ordered",
            "closed there 0",
            "zk_global_sessions=0 zk_local_sessions=0",
            "Local 0 Global 0",
        ]
    };
    // Two transactions: the session, and the node.
    let single = ephemeral("ephemeral 0, 2 ordered");
    let multi = ephemeral("ephemeral 0 of 0 0, 2 ordered");
    let all = PLAIN.into_iter().chain(single).chain(single).chain(multi);
    all.map(str::to_owned).collect()
}

/// What clients must see at a member if local sessions cannot be upgraded. `err` is the error with
/// which the member refuses an operation of a multi.
fn not_upgraded(err: i32) -> Vec<String> {
    let mut lines: Vec<String> = PLAIN.map(str::to_owned).into();
    let outcomes = ["-120".to_owned(), "-120".to_owned(), format!("0 of 0 {err}")];
    for (count, outcome) in (1..).zip(outcomes) {
        let counts = [
            format!("zk_global_sessions=0 zk_local_sessions={count}"),
            format!("Local {count} Global 0"),
        ];
        lines.extend(["opened, 0 ordered".to_owned(), format!("ephemeral {outcome}")]);
        lines.push("another -120".to_owned());
        lines.extend(counts.clone());
        lines.push("elsewhere refused, 0 ordered".to_owned());
        lines.extend(counts);
    }
    lines
}

/// What the client without an ephemeral node sees at every member.
const PLAIN: [&str; 8] = [
    "opened, 0 ordered",
    "create 0, 1 ordered",
    "zk_global_sessions=0 zk_local_sessions=1",
    "Local 1 Global 0",
    "here renewed, 0 ordered",
    "elsewhere refused, 0 ordered",
    "here renewed, 0 ordered",
    "closed 0, 0 ordered",
];

fn check(kinds: [ServerKind; 3], upgrading: bool) -> Result<()> {
    let ensemble = ensemble(kinds, upgrading)?;
    for of in 0..3 {
        let found = observe(&ensemble, of, upgrading)?;
        let expected = match (upgrading, of) {
            (true, _) => upgraded(),
            // Only the leader's own clients get the specific error.
            (false, 2) => not_upgraded(EPHEMERAL_ON_LOCAL),
            (false, _) => not_upgraded(SESSION_EXPIRED),
        };
        let name = format!("member {} ({})", of + 1, ensemble.kind(of));
        ensure!(found == expected, "{name} shows {found:#?}, expected {expected:#?}");
    }
    (0..3).try_for_each(|of| expire(&ensemble, of))
}

#[test]
#[ignore = "needs ZooKeeper"]
fn local_sessions_are_upgraded_under_a_quorate_leader() {
    check([JAVA, OURS, OURS], true).unwrap();
}

#[test]
#[ignore = "needs ZooKeeper"]
fn local_sessions_are_upgraded_under_a_zookeeper_leader() {
    check([OURS, JAVA, JAVA], true).unwrap();
}

#[test]
fn local_sessions_are_upgraded_over_raft() {
    check([ServerKind::RAFT, ServerKind::RAFT, ServerKind::RAFT], true).unwrap();
}

#[test]
#[ignore = "needs ZooKeeper"]
fn local_sessions_stay_local_under_a_quorate_leader() {
    check([JAVA, OURS, OURS], false).unwrap();
}

#[test]
#[ignore = "needs ZooKeeper"]
fn local_sessions_stay_local_under_a_zookeeper_leader() {
    check([OURS, JAVA, JAVA], false).unwrap();
}
