//! Linearizable reads on real servers: at lagging members, under ZooKeeper and Quorate leaders, and
//! at a leader that has lost its quorum.

use anyhow::{Context, Result, bail, ensure};
use e2e::ensemble::Ensemble;
use e2e::faults;
use e2e::play::{Client, ReceivedItem};
use e2e::program::{ConnectParams, Request, RequestField};
use e2e::servers::ServerKind;
use jute::Reader;
use wire::quorum::PeerType;
use wire::quorum::PeerType::{Observer, Participant};
use wire::{ErrorCode, OpCode};

const JAVA: ServerKind = ServerKind::Reference38;
const OURS: ServerKind = ServerKind::QUORATE;
const RAFT: ServerKind = ServerKind::RAFT;
const ROUNDS: i32 = 25;

/// Opens a session whose reads are `local` or `linearizable`.
fn session(ensemble: &Ensemble, n: usize, reads: &str) -> Result<Client> {
    let mut client = Client::default();
    let params = ConnectParams::new_session();
    let items = client.connect(ensemble.address(n), &params, &[read_mode_request(reads)])?;
    match &items[..] {
        [ReceivedItem::Hello(_), ReceivedItem::Reply { header, .. }, ReceivedItem::Barrier(_)]
            if header.err == 0 =>
        {
            Ok(client)
        }
        other => bail!("member {} answers reads={reads} with {other:?}", n + 1),
    }
}

/// The request with which a client chooses how its reads are served: an addAuth with the scheme
/// `reads`.
fn read_mode_request(reads: &str) -> Request {
    Request::auth("reads", reads)
}

fn get() -> Request {
    Request::read(OpCode::GetData, "/x", false)
}

fn set(number: i32) -> Request {
    Request::set_data("/x", RequestField::Bytes(number.to_be_bytes().to_vec()), -1)
}

fn create() -> Request {
    Request::create(OpCode::Create, "/x", RequestField::Bytes(vec![0; 4]), 0)
}

/// The number in the reply to a read.
fn number(items: &[ReceivedItem]) -> Result<i32> {
    let [ReceivedItem::Reply { header, body, .. }, ReceivedItem::Barrier(_)] = items else {
        bail!("the read is answered with {items:?}");
    };
    ensure!(header.err == 0, "{header:?}");
    let data = Reader::new(body).buffer()?.context("a null")?;
    Ok(i32::from_be_bytes(data.try_into()?))
}

/// Pauses a member while the other members acknowledge a write. Both the reads sent to the paused
/// member and the leader's messages about the write then wait in the member's sockets. A
/// linearizable read must still see the write; a local read may or may not.
fn reads_at_a_member_that_lags(members: &[(ServerKind, PeerType)]) -> Result<()> {
    let config = faults::single_kind_config(&members[0].0);
    let mut ensemble = Ensemble::with_roles(members, config)?;
    ensemble.start_led_by_last_voter()?;
    let leader = ensemble.wait_for_leader()?;
    let mut writer = Client::default();
    writer.connect(ensemble.address(leader), &ConnectParams::new_session(), &[create()])?;
    let lagging: Vec<usize> =
        (0..ensemble.size()).filter(|n| *n != leader && ensemble.kind(*n).is_ours()).collect();
    ensure!(!lagging.is_empty());
    let mut last = 0;
    for n in lagging {
        let mut reader = session(&ensemble, n, "linearizable")?;
        let mut local = session(&ensemble, n, "local")?;
        let mut stale = 0;
        for _ in 0..ROUNDS {
            last += 1;
            ensemble.pause(n)?;
            writer.call_ok(set(last))?;
            reader.send_with_ping(&[get()]);
            local.send_with_ping(&[get()]);
            ensemble.resume(n)?;
            let seen = number(&reader.finish_exchange()?)?;
            ensure!(seen == last, "member {} shows {seen}, {last} was acknowledged", n + 1);
            stale += i32::from(number(&local.finish_exchange()?)? != last);
        }
        println!("member {}: {stale} of {ROUNDS} local reads were stale", n + 1);
    }
    Ok(())
}

#[test]
fn linearizable_reads_see_acknowledged_writes_on_every_member() {
    let members = [(OURS, Participant), (OURS, Participant), (OURS, Participant), (OURS, Observer)];
    reads_at_a_member_that_lags(&members).unwrap();
}

#[test]
fn over_raft_a_linearizable_read_shows_what_was_acknowledged() {
    let members = [(RAFT, Participant), (RAFT, Participant), (RAFT, Participant), (RAFT, Observer)];
    reads_at_a_member_that_lags(&members).unwrap();
}

#[test]
#[ignore = "needs ZooKeeper"]
fn reads_are_linearizable_under_a_zookeeper_leader() {
    let members = [(OURS, Participant), (JAVA, Participant), (JAVA, Participant), (OURS, Observer)];
    reads_at_a_member_that_lags(&members).unwrap();
}

#[test]
fn a_leader_without_a_quorum_answers_local_reads_only() {
    has_no_quorum(OURS).unwrap();
}

#[test]
fn over_raft_a_leader_without_a_quorum_answers_local_reads_only() {
    has_no_quorum(RAFT).unwrap();
}

fn has_no_quorum(kind: ServerKind) -> Result<()> {
    let config = faults::single_kind_config(&kind);
    let members = vec![(kind, Participant); 3];
    let mut ensemble = Ensemble::with_roles(&members, config)?;
    ensemble.start_led_by_last_voter()?;
    let leader = ensemble.wait_for_leader()?;
    let mut reader = session(&ensemble, leader, "linearizable")?;
    let mut local = session(&ensemble, leader, "local")?;
    local.call_ok(create())?;
    assert_eq!(number(&reader.exchange(&[get()])?)?, 0);
    for n in (0..3).filter(|n| *n != leader) {
        ensemble.pause(n)?;
    }
    reader.send_with_ping(&[get()]);
    assert_eq!(number(&local.exchange(&[get()])?)?, 0, "the leader believes");
    assert_eq!(reader.finish_exchange()?, [ReceivedItem::Closed], "until it gives up");
    Ok(())
}

#[test]
#[ignore = "needs ZooKeeper"]
fn zookeeper_rejects_linearizable_mode_and_quorate_rejects_unknown_modes() {
    let mut ensemble = Ensemble::new(&[OURS, JAVA], faults::config()).unwrap();
    ensemble.start_all().unwrap();
    for (n, reads) in [(0, "sometimes"), (1, "linearizable")] {
        let mut client = Client::open(ensemble.address(n)).unwrap();
        let items = client.exchange_until_closed(&[read_mode_request(reads)]).unwrap();
        let [ReceivedItem::Reply { header, .. }, ReceivedItem::Closed] = &items[..] else {
            panic!("{items:?}")
        };
        assert_eq!(header.err, ErrorCode::AuthFailed.number(), "member {}", n + 1);
    }
}
