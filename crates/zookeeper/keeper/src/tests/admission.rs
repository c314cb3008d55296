//! Tests of the limits on writes, with a primary and without one.

use super::ensemble::{Client, Cluster, Ensemble};
use super::harness::{Fixture, create, create_with, multi, request};
use super::linearizable::auth;
use super::requests::Ring;
use super::{delete, set, set_acl};
use crate::{Config, WriteLimits};
use base::Time;
use jute::{Decode, Encode, Reader};
use trace::{Event, OperatorNotice};
use wire::{Acl, AuthId, ErrorCode, MULTI_END, MultiHeader, OpCode, perms};

const OK: i32 = 0;
const QUOTA: i32 = ErrorCode::QuotaExceeded.number();
const EPHEMERAL: i32 = 1;
const CONTAINER: i32 = 4;

/// Runs a test on a follower's client, and on a client of an ensemble without a primary.
fn on_both(change: impl Fn(&mut WriteLimits), test: impl Fn(&mut dyn Cluster, Client)) {
    let mut limits = WriteLimits::of(&Config::standalone());
    change(&mut limits);
    let clusters: [Box<dyn Cluster>; 2] = [Box::new(Ensemble::new()), Box::new(Ring::new())];
    for mut cluster in clusters {
        (0..3).for_each(|of| cluster[of].keeper.set_write_limits(limits));
        let client = cluster.session(1);
        test(&mut *cluster, client);
    }
}

fn call(
    cluster: &mut dyn Cluster,
    client: Client,
    op: OpCode,
    body: impl FnOnce(&mut Vec<u8>),
) -> i32 {
    cluster.call(client, request(1, op, body))[0].1
}

/// Sends a multi, and returns the error of each operation.
fn call_multi(cluster: &mut dyn Cluster, client: Client, ops: &[(OpCode, Vec<u8>)]) -> Vec<i32> {
    cluster.send(
        client,
        request(1, OpCode::Multi, |out| {
            for (op, body) in ops {
                MultiHeader { op: op.number(), done: false, err: -1 }.encode(out);
                out.extend_from_slice(body);
            }
            MULTI_END.encode(out);
        }),
    );
    cluster.run();
    let frame = cluster[client.of].got(client.slot).remove(0);
    assert_eq!(frame.err(), OK, "a multi fails in its results");
    let mut reader = Reader::new(frame.body());
    let failed = std::iter::from_fn(|| {
        let header = MultiHeader::decode(&mut reader).ok().filter(|h| h.op == -1 && !h.done)?;
        assert_eq!(reader.int(), Ok(header.err));
        Some(header.err)
    });
    failed.collect()
}

fn op(op: OpCode, body: impl FnOnce(&mut Vec<u8>)) -> (OpCode, Vec<u8>) {
    let mut bytes = Vec::new();
    body(&mut bytes);
    (op, bytes)
}

fn log_in(cluster: &mut dyn Cluster, client: Client, identities: usize) {
    for user in 0..identities {
        cluster.call(client, auth("digest", format!("user{user}:secret").as_bytes()));
    }
}

fn auth_entries(count: i32) -> Vec<Acl> {
    (0..count).map(|n| Acl { perms: perms::ALL, id: AuthId::new("auth", n.to_string()) }).collect()
}

/// The limits that any member has reported since the last call.
fn reported(cluster: &mut dyn Cluster) -> Vec<&'static str> {
    let events = (0..3).flat_map(|of| cluster[of].events());
    let limits = events.filter_map(|event| {
        let Event::Ensemble(trace::EnsembleEvent::Notice(notice)) = event else { return None };
        let OperatorNotice::WriteRefused { limit, address, .. } = notice else { return None };
        assert_eq!(address, Some([127, 0, 0, 1].into()));
        Some(limit)
    });
    limits.collect()
}

#[test]
fn multi_whose_acls_expand_beyond_a_record_is_refused() {
    on_both(
        |_| {},
        |cluster, client| {
            log_in(cluster, client, 10);
            let acl = auth_entries(1);
            let creates =
                (0..6000).map(|n| op(OpCode::Create, create_with(&format!("/{n}"), b"", 0, &acl)));
            let creates: Vec<_> = creates.collect();
            let results = call_multi(cluster, client, &creates);
            let cause = results.iter().position(|err| *err != OK).unwrap();
            assert_eq!((results.len(), results[cause]), (6000, ErrorCode::BadArguments.number()));
            assert_eq!(results[cause + 1], ErrorCode::RuntimeInconsistency.number());
            assert_eq!(reported(cluster), ["jute.maxbuffer"]);
            assert_eq!(cluster[2].tree.find("/0"), None);
            assert_eq!(call_multi(cluster, client, &creates[..3000]), [], "half of it fits");
        },
    );
}

#[test]
fn acl_is_measured_after_expansion() {
    on_both(
        |limits| limits.acl_bytes = 10_000,
        |cluster, client| {
            log_in(cluster, client, 20);
            let invalid = ErrorCode::InvalidAcl.number();
            let (small, large) = (auth_entries(9), auth_entries(10));
            assert_eq!(
                call(cluster, client, OpCode::Create, create_with("/a", b"", 0, &large)),
                invalid
            );
            assert_eq!(
                call(cluster, client, OpCode::Create, create_with("/a", b"", 0, &small)),
                OK
            );
            assert_eq!(call(cluster, client, OpCode::SetAcl, set_acl("/a", &large)), invalid);
            assert_eq!(reported(cluster), ["quorate.maxAclBytes"; 2]);
        },
    );
}

#[test]
fn request_that_an_earlier_release_has_logged_is_not_expanded_without_bound() {
    on_both(
        |limits| limits.transaction_bytes = usize::MAX,
        |cluster, client| {
            log_in(cluster, client, 100);
            let acl = auth_entries(20_000);
            let err = call(cluster, client, OpCode::Create, create_with("/a", b"", 0, &acl));
            assert_eq!((err, reported(cluster)), (ErrorCode::InvalidAcl.number(), Vec::new()));
        },
    );
}

#[test]
fn full_tree_refuses_growth_and_nothing_else() {
    on_both(
        |limits| limits.tree_bytes = 1 << 20,
        |cluster, client| {
            let (data, other) = (vec![0; 20_000], cluster.session(2));
            assert_eq!(call(cluster, other, OpCode::Create, create("/other", b"1", 0)), OK);
            for n in 0..100 {
                cluster
                    .send(client, request(n, OpCode::Create, create(&format!("/{n}"), &data, 0)));
            }
            cluster.run();
            let accepted = cluster.got(client).iter().take_while(|(_, err)| *err == OK).count();
            assert_eq!(accepted, 52, "writes in flight count");
            assert!(cluster[0].tree.memory() < (1 << 20) + 21_000);
            for client in [client, other] {
                assert_eq!(call(cluster, client, OpCode::Create, create("/x", b"", 0)), QUOTA);
                assert_eq!(call(cluster, client, OpCode::SetData, set("/other", b"12")), QUOTA);
                assert_eq!(call(cluster, client, OpCode::SetData, set("/1", &data)), OK);
                let exists = ErrorCode::NodeExists.number();
                assert_eq!(call(cluster, client, OpCode::Create, create("/1", b"", 0)), exists);
            }
            assert_eq!(call(cluster, other, OpCode::SetAcl, set_acl("/1", &Acl::read_only())), OK);
            let grows =
                [op(OpCode::SetData, set("/2", b"")), op(OpCode::Create, create("/x", b"", 0))];
            assert_eq!(call_multi(cluster, client, &grows), [OK, QUOTA]);
            let moves =
                [op(OpCode::Create, create("/x", &data, 0)), op(OpCode::Delete, delete("/2", -1))];
            assert_eq!(call_multi(cluster, client, &moves), []);
            let late = cluster.session(0);
            assert_eq!(call(cluster, late, OpCode::Delete, delete("/3", -1)), OK);
            assert_eq!(call(cluster, late, OpCode::Delete, delete("/4", -1)), OK);
            assert_eq!(call(cluster, client, OpCode::Create, create("/y", b"", 0)), OK);
        },
    );
}

#[test]
fn full_tree_serves_locks_beside_runaway_ephemerals_and_containers() {
    const LIMIT: usize = 4 << 20;
    // The second tree is far above its limit, as after a start with less memory.
    for znodes in [LIMIT / 100_000 + 1, 2 * LIMIT / 100_000] {
        on_both(
            |_| {},
            |cluster, client| {
                for n in 0..znodes {
                    let path = format!("/{n}");
                    assert_eq!(
                        call(cluster, client, OpCode::Create, create(&path, &[0; 100_000], 0)),
                        OK
                    );
                }
                let mut limits = WriteLimits::of(&Config::standalone());
                limits.tree_bytes = LIMIT;
                (0..3).for_each(|of| cluster[of].keeper.set_write_limits(limits));
                let (full, other) = (cluster[0].tree.memory(), cluster.session(2));
                let mut create_as = |client, op, path: &str, size, flags| {
                    call(cluster, client, op, create(path, &vec![0; size], flags))
                };
                assert_eq!(create_as(other, OpCode::CreateContainer, "/lock", 0, CONTAINER), OK);
                assert_eq!(create_as(other, OpCode::Create, "/lock/large", 5000, EPHEMERAL), QUOTA);
                assert_eq!(create_as(other, OpCode::Create, "/lock/lasting", 0, 0), QUOTA);
                for (op, flags) in
                    [(OpCode::CreateContainer, CONTAINER), (OpCode::Create, EPHEMERAL)]
                {
                    let mut results = (0..1000)
                        .map(|n| create_as(client, op, &format!("/r{flags}-{n}"), 3000, flags));
                    assert_eq!(results.find(|err| *err != OK), Some(QUOTA));
                }
                assert_eq!(create_as(other, OpCode::Create, "/lock/holder", 30, EPHEMERAL), OK);
                assert!(cluster[0].tree.memory() < full + LIMIT / 16 * 3 / 2);
            },
        );
    }
}

#[test]
fn full_tree_serves_the_registration_and_the_election_of_a_kafka_broker() {
    on_both(
        |limits| limits.tree_bytes = 4 << 20,
        |cluster, client| {
            assert_eq!(call(cluster, client, OpCode::Create, create("/epoch", b"9", 0)), OK);
            let mut results = (0..300).map(|n| {
                call(cluster, client, OpCode::Create, create(&format!("/{n}"), &[0; 20_000], 0))
            });
            assert_eq!(results.find(|err| *err != OK), Some(QUOTA));
            let mut create_and_set = |ephemeral: &'static str, path: &'static str, size| {
                let data = vec![b'1'; size];
                let ops = [
                    op(OpCode::Create, create(ephemeral, b"", EPHEMERAL)),
                    op(OpCode::SetData, set(path, &data)),
                ];
                call_multi(cluster, client, &ops)
            };
            assert_eq!(create_and_set("/broker", "/broker", 5000), [OK, QUOTA]);
            assert_eq!(create_and_set("/broker", "/broker", 250), []);
            assert_eq!(create_and_set("/controller", "/epoch", 250), [OK, QUOTA]);
            assert_eq!(create_and_set("/controller", "/epoch", 2), []);
            for (size, result) in [(300, OK), (4000, OK), (5000, QUOTA)] {
                let data = vec![0; size];
                assert_eq!(call(cluster, client, OpCode::SetData, set("/broker", &data)), result);
            }
        },
    );
}

#[test]
fn small_writes_on_credit_do_not_overrun_the_limit() {
    on_both(
        |limits| limits.tree_bytes = 200_000,
        |cluster, client| {
            let mut results = (0..2000)
                .map(|n| call(cluster, client, OpCode::Create, create(&format!("/{n}"), b"", 0)));
            assert_eq!(results.find(|err| *err != OK), Some(QUOTA));
            assert!((200_000..200_200).contains(&cluster[0].tree.memory()));
        },
    );
}

#[test]
fn ephemeral_znodes_are_limited_per_session_and_the_largest_users_lose_first() {
    // Each znode counts 138 bytes.
    let name = |session: usize, n: i32| format!("/{session}-{n:07}");
    on_both(
        |limits| (limits.session_ephemeral_bytes, limits.ephemeral_bytes) = (1380, 2000),
        |cluster, first| {
            let mut accepted = Vec::new();
            for (session, client) in [first, cluster.session(2)].into_iter().enumerate() {
                for n in 0..12 {
                    cluster.send(
                        client,
                        request(n, OpCode::Create, create(&name(session, n), b"", EPHEMERAL)),
                    );
                    if session == 1 {
                        cluster.run();
                    }
                }
                cluster.run();
                accepted.push(cluster.got(client).iter().filter(|(_, err)| *err == OK).count());
            }
            assert_eq!(accepted, [10, 10], "the second session catches up with the first");
            assert_eq!(call(cluster, first, OpCode::Delete, delete(&name(0, 0), -1)), OK);
            let small = cluster.session(0);
            assert_eq!(call(cluster, small, OpCode::Create, create("/lock", b"", EPHEMERAL)), OK);
            reported(cluster);
            assert_eq!(
                call(cluster, first, OpCode::Create, create(&name(0, 0), b"", EPHEMERAL)),
                QUOTA
            );
            assert_eq!(reported(cluster), ["quorate.maxEphemeralBytes"]);
            assert_eq!(call(cluster, first, OpCode::Create, create("/persistent", b"", 0)), OK);
        },
    );
}

#[test]
fn extra_work_in_flight_is_limited() {
    on_both(
        |limits| limits.extra_work_bytes = 30_000,
        |cluster, client| {
            let throttled = ErrorCode::ThrottledOp.number();
            let errors = |cluster: &mut dyn Cluster| {
                cluster.run();
                Vec::from_iter(cluster.got(client).into_iter().map(|(_, err)| err))
            };
            log_in(cluster, client, 20);
            for n in 0..3 {
                let acl = auth_entries(12);
                cluster.send(
                    client,
                    request(n, OpCode::Create, create_with(&format!("/{n}"), b"", 0, &acl)),
                );
            }
            assert_eq!(errors(cluster), [OK, OK, throttled]);

            let names: Vec<String> = (0..2000).map(|n| format!("/0/{n}")).collect();
            let creates: Vec<_> = names.iter().map(|name| (&**name, 0)).collect();
            call(cluster, client, OpCode::Multi, multi(&creates));
            call(cluster, client, OpCode::Create, create("/zookeeper/quota/0", b"", 0));
            let stats = "/zookeeper/quota/0/zookeeper_stats";
            for n in 0..3 {
                cluster.send(client, request(n, OpCode::Create, create(stats, b"", 0)));
            }
            assert_eq!(errors(cluster), [OK, ErrorCode::NodeExists.number(), throttled]);
            let recounts = vec![op(OpCode::SetData, set(stats, b"")); 3];
            assert_eq!(call_multi(cluster, client, &recounts), [OK, OK, throttled]);
        },
    );
}

#[test]
fn end_of_a_session_fits_a_record_however_many_znodes_it_has() {
    for parents in [1, 200] {
        let mut fixture = Fixture::with(|config| config.field_size_max = 2000);
        let client = fixture.session();
        for n in 0..200 {
            let parent = format!("/parent{}", n % parents);
            fixture.send(client, request(n, OpCode::Create, create(&parent, b"", 0)));
            let path = format!("{parent}/{n:040}");
            fixture.send(client, request(n, OpCode::Create, create(&path, b"", EPHEMERAL)));
            if n < 150 {
                fixture.deliver_all();
            }
        }
        fixture.send(client, request(0, OpCode::CloseSession, |_| {}));
        let size = fixture.order.back().unwrap().item.len();
        assert!(if parents == 1 { size < 200 } else { (1900..=2000).contains(&size) }, "{size}");
        fixture.deliver_all();
        assert_eq!(fixture.replies(client).pop(), Some((0, OK)));
        assert_eq!((fixture.tree.ephemerals_count(), fixture.tree.digest_mismatches()), (0, 0));
    }
}

#[test]
fn sessions_that_expire_together_end_in_slices() {
    let mut fixture = Fixture::new();
    for session in 0..300 {
        let names: Vec<String> = (0..20).map(|n| format!("/{session}-{n}")).collect();
        let creates: Vec<_> = names.iter().map(|name| (&**name, EPHEMERAL)).collect();
        let client = fixture.session();
        fixture.send(client, request(1, OpCode::Multi, multi(&creates)));
    }
    fixture.deliver_all();
    fixture.now = Time::from_millis(20_000);
    let mut slices = Vec::new();
    while fixture.keeper.deadline().is_some_and(|deadline| deadline <= fixture.now) {
        fixture.expire();
        fixture.expire(); // proposes nothing more
        assert!(fixture.keeper.deadline() > Some(fixture.now), "no busy loop meanwhile");
        slices.push(fixture.pending());
        fixture.deliver_all();
    }
    assert_eq!((slices.len(), slices.iter().sum()), (3, 300), "{slices:?}");
    assert_eq!((fixture.tree.ephemerals_count(), fixture.tree.digest_mismatches()), (0, 0));
}

#[test]
fn long_acl_that_a_multi_checks_again_grants_no_other_permission() {
    let mut cluster = Ensemble::new();
    let client = cluster.session(0);
    let entry = |n| Acl { perms: perms::WRITE, id: AuthId::new("ip", format!("127.0.0.{n}")) };
    let acl: Vec<Acl> = (1..20).map(entry).collect();
    call(&mut cluster, client, OpCode::Create, create_with("/a", b"", 0, &acl));
    let write = op(OpCode::SetData, set("/a", b""));
    let ops = [write.clone(), write, op(OpCode::Create, create("/a/b", b"", 0))];
    assert_eq!(call_multi(&mut cluster, client, &ops), [OK, OK, ErrorCode::NoAuth.number()]);
}

#[test]
fn a_version_check_needs_the_read_permission() {
    let mut cluster = Ensemble::new();
    let client = cluster.session(0);
    let acl = [Acl { perms: perms::ALL & !perms::READ, id: AuthId::new("world", "anyone") }];
    call(&mut cluster, client, OpCode::Create, create_with("/a", b"", 0, &acl));
    let check = op(OpCode::Check, |out| {
        jute::put_string(out, "/a");
        jute::put_int(out, -1);
    });
    assert_eq!(call_multi(&mut cluster, client, &[check]), [ErrorCode::NoAuth.number()]);
}
