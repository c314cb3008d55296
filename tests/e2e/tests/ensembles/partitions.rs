//! Runs members in network namespaces, where they are partitioned, killed and paused. Then checks
//! the clients' histories. `E2E_SEED` changes the seed. For longer runs use `--bin partitions`.

use e2e::network::Network;
use e2e::partitions::{PartitionTestOptions, run};
use e2e::registers::RegisterLoadOptions;
use e2e::servers::{ServerKind, number_from_env};
use sim_kit::checker::registers::{
    LinearizableReadScope, RegisterHistory, RegisterReply, check_registers,
};
use std::collections::BTreeSet;
use std::net::UdpSocket;
use std::time::{Duration, Instant};

/// After this time a datagram from another namespace counts as lost.
const ARRIVAL_TIME_MAX: Duration = Duration::from_millis(300);

#[test]
#[ignore = "needs root"]
fn one_direction_between_two_members_is_cut_and_restored() {
    let mut network = Network::new(2).unwrap();
    let sockets: Vec<UdpSocket> = network
        .namespaces
        .iter()
        .map(|namespace| namespace.run(|| Ok(UdpSocket::bind((namespace.address, 0))?)).unwrap())
        .collect();
    sockets.iter().for_each(|s| s.set_read_timeout(Some(ARRIVAL_TIME_MAX)).unwrap());
    let arrives = |from: usize, to: usize| {
        sockets[from].send_to(b"x", sockets[to].local_addr().unwrap()).unwrap();
        sockets[to].recv(&mut [0]).is_ok()
    };
    assert!(arrives(0, 1) && arrives(1, 0));
    network.set_blocked_pairs(&BTreeSet::from([(0, 1)])).unwrap();
    assert!(!arrives(0, 1) && arrives(1, 0));
    network.set_blocked_pairs(&BTreeSet::from([(1, 0)])).unwrap();
    assert!(arrives(0, 1) && !arrives(1, 0));
    network.heal().unwrap();
    assert!(arrives(0, 1) && arrives(1, 0));
}

/// The number of datagrams sent through a throttled link: three times the capacity of its queue.
const DATAGRAMS: usize = 60;
const DATAGRAM_BYTES: usize = 1000;

#[test]
#[ignore = "needs root"]
fn a_throttled_link_delays_and_drops_packets() {
    let mut network = Network::new(2).unwrap();
    let bind = |n: usize| {
        let namespace = &network.namespaces[n];
        namespace.run(|| Ok(UdpSocket::bind((namespace.address, 0))?)).unwrap()
    };
    let (sender, receiver) = (bind(0), bind(1));
    receiver.set_read_timeout(Some(ARRIVAL_TIME_MAX)).unwrap();
    let burst = || {
        let start = Instant::now();
        for _ in 0..DATAGRAMS {
            // This may fail if the queue at the sender's end of the link is full.
            let _ = sender.send_to(&[0; DATAGRAM_BYTES], receiver.local_addr().unwrap());
        }
        let mut last = Duration::ZERO;
        let arrived = (0..DATAGRAMS).take_while(|_| {
            let came = receiver.recv(&mut [0; DATAGRAM_BYTES]).is_ok();
            last = if came { start.elapsed() } else { last };
            came
        });
        (arrived.count(), last)
    };
    assert_eq!(burst().0, DATAGRAMS);
    network.throttle(0).unwrap();
    let (arrived, took) = burst();
    assert!((5..DATAGRAMS / 2).contains(&arrived), "{arrived} of {DATAGRAMS} came");
    assert!(took > Duration::from_millis(100), "all came in {took:?}");
    network.heal().unwrap();
    assert_eq!(burst().0, DATAGRAMS);
}

#[test]
#[ignore = "needs root"]
fn histories_of_a_divided_ensemble_are_linearizable() {
    histories(ServerKind::QUORATE, Duration::from_secs(20), LinearizableReadScope::Marked, &[]);
}

/// Clients request linearizable reads, which a leader serves immediately while it holds a lease.
#[test]
#[ignore = "needs root"]
fn histories_of_a_divided_ensemble_are_linearizable_over_raft() {
    let lease = ["quorate.leaseDriftPercent=10".to_owned()];
    histories(ServerKind::RAFT, Duration::from_secs(10), LinearizableReadScope::All, &lease);
}

#[test]
#[ignore = "needs root"]
fn histories_of_a_divided_ensemble_are_linearizable_over_paxos() {
    histories(ServerKind::PAXOS, Duration::from_secs(10), LinearizableReadScope::All, &[]);
}

#[test]
#[ignore = "needs root"]
fn histories_of_a_divided_ensemble_are_linearizable_over_totem() {
    histories(ServerKind::TOTEM, Duration::from_secs(10), LinearizableReadScope::All, &[]);
}

#[test]
#[ignore = "needs root"]
fn histories_of_a_divided_ensemble_are_linearizable_over_totem_by_udp() {
    let udp = ["quorate.totem.transport=udp".to_owned()];
    histories(ServerKind::TOTEM, Duration::from_secs(10), LinearizableReadScope::All, &udp);
}

fn histories(kind: ServerKind, time: Duration, reads: LinearizableReadScope, lines: &[String]) {
    let linearizable_reads = matches!(reads, LinearizableReadScope::All);
    let options = PartitionTestOptions {
        kinds: vec![kind; 3],
        lines: lines.to_vec(),
        shape: RegisterLoadOptions {
            clients: 3,
            groups: 6,
            size: 3,
            linearizable_reads,
            pause: Duration::ZERO,
        },
        seed: number_from_env("E2E_SEED", 1),
        time,
        operations: 5000,
        loss_percent: 0,
        reads,
    };
    let report = run(&options).expect("no promise is broken");
    let held = report.coverage;
    println!("{held:?}");
    let all = [held.written, held.refused, held.multis, held.reads, held.events, held.unknown];
    assert!(all.iter().all(|many| *many > 0), "the run shows nothing: {held:?}");
    let mut registers = report.registers;
    corrupt_version(&mut registers, held.written / 2);
    let verdict = check_registers(&registers, reads);
    assert!(verdict.is_err(), "one wrong version among {} is not found", held.written);
}

/// Corrupts the version in the reply to one write, skipping the first `after` writes.
fn corrupt_version(registers: &mut RegisterHistory, after: usize) {
    let operations = registers.sessions.iter_mut().flat_map(|session| &mut session.operations);
    let mut written = operations.filter_map(|operation| match &mut operation.answer {
        RegisterReply::Written(versions) => Some(versions),
        RegisterReply::Unknown
        | RegisterReply::BadVersion(_)
        | RegisterReply::Read(..)
        | RegisterReply::Empty => None,
    });
    written.nth(after).expect("so many were written")[0] += 1;
}
