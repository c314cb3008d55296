//! Tests of local sessions: what they can do, what they cost, and how they are upgraded to global
//! sessions.

use super::ensemble::{Client, Cluster, Ensemble};
use super::harness::{self, create, request};
use super::links::forwarded;
use super::{get, set};
use crate::LocalSessionMode;
use base::{SessionId, Time};
use jute::Reader;
use wire::{ErrorCode, OpCode};

const EPHEMERAL_ON_LOCAL: i32 = ErrorCode::EphemeralOnLocalSession.number();
const EXPIRED: i32 = ErrorCode::SessionExpired.number();

fn ensemble(locals: LocalSessionMode) -> Ensemble {
    Ensemble::with(|config| config.local_sessions = locals)
}

/// The total number of transactions ordered so far.
fn ordered(ensemble: &Ensemble) -> usize {
    assert_eq!(ensemble[0].pending(), 0);
    ensemble[0].delivered
}

fn close(xid: i32) -> Vec<u8> {
    request(xid, OpCode::CloseSession, |_| {})
}

fn is_known(ensemble: &Ensemble, at: usize, session: SessionId) -> bool {
    let known = ensemble[at].tree.session_timeout(session).is_some();
    assert_eq!(known, ensemble[at].keeper.global_sessions().get(session).is_some());
    known
}

#[test]
fn local_session_needs_no_transactions() {
    let mut ensemble = ensemble(LocalSessionMode::Upgradable);
    for of in 0..3 {
        let before = ordered(&ensemble);
        let client = ensemble.session(of);
        assert_eq!(client.id.0 >> 56, of as i64 + 1);
        assert_eq!(client.password, crate::password(client.id));
        for at in 0..3 {
            assert!(!is_known(&ensemble, at, client.id));
            assert_eq!(ensemble[at].keeper.local_sessions().is_open(client.id), at == of);
        }
        ensemble.pass_to(Time::from_millis(of as u64 + 1));
        ensemble.send(client, request(-2, OpCode::Ping, |_| {}));
        assert!(ensemble[of].heartbeat().is_empty(), "only its own member keeps its time");
        ensemble.got(client);
        assert_eq!(ensemble.call(client, close(1)), [(1, 0)]);
        assert!(ensemble.is_closed(client));
        assert!(ensemble[of].keeper.local_sessions().is_empty());
        assert_eq!(ordered(&ensemble), before);
    }
}

#[test]
fn a_local_session_reads_watches_writes_and_syncs() {
    for locals in [LocalSessionMode::Fixed, LocalSessionMode::Upgradable] {
        let mut ensemble = ensemble(locals);
        for of in 0..3 {
            let client = ensemble.session(of);
            let node = format!("/x{of}");
            ensemble.send(client, request(1, OpCode::Exists, get(&node, true)));
            assert_eq!(ensemble.got(client), [(1, ErrorCode::NoNode.number())]);
            ensemble.send(client, request(2, OpCode::Create, create(&node, b"", 0)));
            ensemble.send(client, request(3, OpCode::SetData, set(&node, b"new")));
            ensemble.send(client, request(4, OpCode::Create2, create(&node, b"", 2)));
            ensemble.send(client, request(5, OpCode::Multi, harness::multi(&[("/m", 0)])));
            ensemble.send(client, request(6, OpCode::Sync, |out| jute::put_string(out, "/")));
            ensemble.send(client, close(7));
            ensemble.run();
            let events_and_replies = ensemble.got(client);
            let expected = [(-1, 0), (2, 0), (3, 0), (4, 0), (5, 0), (6, 0), (7, 0)];
            assert_eq!(events_and_replies, expected, "member {of}");
            assert!(!is_known(&ensemble, of, client.id));
            ensemble.check_agreement();
        }
    }
}

#[test]
fn ephemeral_znode_upgrades_its_session() {
    let multi =
        |path: &'static str| request(2, OpCode::Multi, harness::multi(&[("/p", 0), (path, 1)]));
    let single = |op, flags| move |path: &'static str| request(2, op, create(path, b"", flags));
    for of in 0..3 {
        let asked: [&dyn Fn(&'static str) -> Vec<u8>; 4] = [
            &single(OpCode::Create, 1),
            &single(OpCode::Create2, 1),
            &single(OpCode::Create, 3),
            &multi,
        ];
        for ask in asked {
            let mut ensemble = ensemble(LocalSessionMode::Upgradable);
            let client = ensemble.session(of);
            let before = ordered(&ensemble);
            ensemble.send(client, ask("/e"));
            ensemble.send(client, request(3, OpCode::Create, create("/f", b"", 1)));
            ensemble.run();
            assert_eq!(ensemble.got(client), [(2, 0), (3, 0)]);
            assert_eq!(ordered(&ensemble), before + 3, "one upgrade and two writes");
            for at in 0..3 {
                assert_eq!(ensemble[at].tree.session_timeout(client.id), Some(6000));
                assert_eq!(ensemble[at].tree.ephemerals(client.id).count(), 2);
                assert!(ensemble[at].keeper.local_sessions().is_empty());
            }
            if of > 0 {
                assert_eq!(ensemble[of].heartbeat().len(), 12, "the primary keeps its time now");
            }
            let moved = ensemble.resume(client, (of + 1) % 3);
            let established = ensemble[moved.of].established(moved.slot);
            assert_eq!(established, (client.id, client.password));
            assert_eq!(ensemble.call(moved, close(4)), [(4, 0)]);
            assert!(ensemble[0].tree.find("/f").is_none());
            assert!(!is_known(&ensemble, of, client.id));
            ensemble.check_agreement();
        }
    }
}

#[test]
fn writes_around_an_upgrade_keep_their_order() {
    for of in 0..3 {
        let mut ensemble = ensemble(LocalSessionMode::Upgradable);
        let client = ensemble.session(of);
        ensemble.send(client, request(1, OpCode::Create, create("/p", b"", 0)));
        ensemble.send(client, request(0, OpCode::Create, create("/e", b"", 1)));
        ensemble.send(client, request(3, OpCode::SetData, set("/e", b"new")));
        ensemble.send(client, close(4));
        ensemble.run();
        assert_eq!(ensemble.got(client), [(1, 0), (0, 0), (3, 0), (4, 0)], "member {of}");
        assert!(ensemble.is_closed(client) && ensemble[0].tree.find("/e").is_none());
        assert!(!is_known(&ensemble, of, client.id));
        ensemble.check_agreement();
    }
}

/// Returns the error of the single create in a multi. The reply to the multi must be the client's
/// only reply.
fn part_error(ensemble: &mut Ensemble, client: Client) -> i32 {
    let frame = ensemble[client.of].got(client.slot);
    assert_eq!((frame.len(), frame[0].err()), (1, 0));
    let mut body = Reader::new(frame[0].body());
    let (op, _, err) = (body.int().unwrap(), body.bool().unwrap(), body.int().unwrap());
    assert_eq!(op, OpCode::Error.number());
    err
}

#[test]
fn without_upgrades_a_local_session_has_no_ephemeral_nodes() {
    for of in 0..3 {
        let mut ensemble = ensemble(LocalSessionMode::Fixed);
        let client = ensemble.session(of);
        ensemble.send(client, request(1, OpCode::Create, create("/p", b"", 0)));
        ensemble.send(client, request(2, OpCode::Create, create("/e", b"", 1)));
        ensemble.send(client, request(3, OpCode::Create, create("/e", b"", 0)));
        ensemble.run();
        assert_eq!(ensemble.got(client), [(1, 0), (2, EPHEMERAL_ON_LOCAL), (3, 0)]);
        ensemble.send(client, request(4, OpCode::Multi, harness::multi(&[("/m", 1)])));
        ensemble.run();
        // As in ZooKeeper, the leader knows the real reason for the failure only if the client is
        // connected to the leader itself.
        let expected = if of == 0 { EPHEMERAL_ON_LOCAL } else { EXPIRED };
        assert_eq!(part_error(&mut ensemble, client), expected);
        assert!(!is_known(&ensemble, of, client.id) && !ensemble.is_closed(client));
        ensemble.check_agreement();
    }
}

#[test]
fn local_session_resumes_only_on_its_own_member() {
    for (of, to) in [(0, 0), (1, 1), (0, 1), (1, 0), (1, 2)] {
        let mut ensemble = ensemble(LocalSessionMode::Upgradable);
        let client = ensemble.session(of);
        let thief = ensemble.reconnect(Client { password: [7; 16], ..client }, of);
        assert!(ensemble[of].is_refused(thief.slot) && !ensemble.is_closed(client));
        let again = ensemble.resume(client, to);
        if of == to {
            assert_eq!(ensemble[to].established(again.slot), (client.id, client.password));
            assert!(ensemble.is_closed(client));
            ensemble.send(again, request(1, OpCode::Create, create("/e", b"", 1)));
            ensemble.run();
            assert_eq!(ensemble.got(again), [(1, 0)]);
            assert!(is_known(&ensemble, to, client.id));
        } else {
            assert!(ensemble[to].is_refused(again.slot), "{of} to {to}");
            assert!(!ensemble.is_closed(client));
        }
    }
}

#[test]
fn a_silent_local_session_is_ended_by_its_own_member() {
    for of in 0..3 {
        let mut ensemble = ensemble(LocalSessionMode::Upgradable);
        let (silent, heard, left) =
            (ensemble.session(of), ensemble.session(of), ensemble.session(of));
        ensemble.pass_to(Time::from_millis(5000));
        ensemble.send(heard, request(-2, OpCode::Ping, |_| {}));
        ensemble.send(left, request(-2, OpCode::Ping, |_| {}));
        ensemble[of].detach(left.slot);
        assert_eq!(ensemble[of].keeper.deadline(), Some(Time::from_millis(9000)));
        ensemble.pass_to(Time::from_millis(9000));
        let before = ordered(&ensemble);
        for at in 0..3 {
            ensemble[at].expire();
            ensemble[at].answer_ready();
        }
        assert!(ensemble.is_closed(silent) && !ensemble.is_closed(heard));
        let again = ensemble.resume(silent, of);
        assert!(ensemble[of].is_refused(again.slot));
        let again = ensemble.resume(left, of);
        assert_eq!(ensemble[of].established(again.slot).0, left.id, "heard of before it left");
        assert_eq!(ordered(&ensemble), before);
    }
}

#[test]
fn a_member_that_leaves_its_role_forgets_its_local_sessions() {
    let mut ensemble = ensemble(LocalSessionMode::Upgradable);
    let (local, upgraded) = (ensemble.session(1), ensemble.session(1));
    ensemble.send(upgraded, request(1, OpCode::Create, create("/e", b"", 1)));
    ensemble.run();
    ensemble.elect(1);
    assert!(ensemble.is_closed(local) && ensemble.is_closed(upgraded));
    let again = ensemble.reconnect(local, 1);
    assert!(ensemble[1].is_refused(again.slot));
    let again = ensemble.reconnect(upgraded, 1);
    assert_eq!(ensemble[1].established(again.slot).0, upgraded.id);
}

#[test]
fn an_upgrade_that_is_lost_with_its_primary_leaves_no_session() {
    let mut ensemble = ensemble(LocalSessionMode::Upgradable);
    let client = ensemble.session(1);
    ensemble.send(client, request(1, OpCode::Create, create("/e", b"", 1)));
    ensemble.elect(1);
    assert!(ensemble.is_closed(client) && ensemble[1].tree.find("/e").is_none());
    let again = ensemble.reconnect(client, 1);
    assert!(ensemble[1].is_refused(again.slot));
}

#[test]
fn a_primary_that_knows_of_no_local_sessions_refuses_their_writes() {
    let mut ensemble = Ensemble::with(|config| {
        if config.server_id > 1 {
            config.local_sessions = LocalSessionMode::Upgradable;
        }
    });
    let client = ensemble.session(1);
    ensemble.send(client, request(1, OpCode::Create, create("/p", b"", 0)));
    ensemble.send(client, request(2, OpCode::Create, create("/e", b"", 1)));
    ensemble.send(client, request(3, OpCode::Create, create("/p", b"", 0)));
    ensemble.run();
    assert_eq!(ensemble.got(client), [(1, EXPIRED), (2, 0), (3, 0)], "the session is now global");
}

#[test]
fn replica_may_forward_for_local_sessions_except_those_of_the_primary() {
    let mut ensemble = ensemble(LocalSessionMode::Upgradable);
    for (session, taken) in [(0x0200_0000_0000_0007, true), (0x0100_0000_0000_0007, false)] {
        assert_eq!(is_taken(&mut ensemble, session), taken);
    }
}

#[test]
fn ended_global_session_is_not_mistaken_for_a_local_one() {
    let mut ensemble = ensemble(LocalSessionMode::Upgradable);
    let client = ensemble.session(1);
    ensemble.send(client, request(1, OpCode::Create, create("/e", b"", 1)));
    ensemble.run();
    assert!(is_known(&ensemble, 0, client.id));
    ensemble.send(client, close(2));
    ensemble.run();
    assert!(!is_known(&ensemble, 0, client.id));
    assert!(!is_taken(&mut ensemble, client.id.0), "it was on its way for long");
}

/// Forwards a create for this session from member 1 to the primary. Returns whether the primary
/// creates the znode.
fn is_taken(ensemble: &mut Ensemble, session: i64) -> bool {
    let mut body = Vec::new();
    let path = format!("/of-{session:x}");
    create(&path, b"", 0)(&mut body);
    ensemble.inject(0, forwarded(session, OpCode::Create.number(), &body));
    ensemble.run();
    ensemble[0].tree.find(&path).is_some()
}
