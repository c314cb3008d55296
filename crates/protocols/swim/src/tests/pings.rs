//! Tests of which peers a member probes and suspects.

use super::*;

/// Advances time until `b` is pinged. Returns the ping's sequence number.
fn ping_of_b(lab: &mut TestMember) -> u16 {
    for _ in 0..20 {
        let due = lab.swim.deadline().unwrap();
        lab.now = due;
        lab.give(Input::TimerExpired);
        for (to, header, _) in lab.sent(DatagramKind::Ping) {
            if to == address(b'b') {
                return header.number;
            }
            answer(lab, to, header.number);
        }
    }
    panic!("b has no turn");
}

/// Delivers an ack from the member at this address.
fn answer(lab: &mut TestMember, from: SocketAddr, number: u16) {
    let SocketAddr::V4(v4) = from else { panic!("all have short addresses") };
    let name = char::from(v4.ip().octets()[3]).to_string();
    let digest = lab.swim.digest();
    let bytes =
        wire::encode(&DatagramHeader { digest, ..header(&name, DatagramKind::Ack, number) });
    lab.give(Input::Datagram { from, bytes: bytes.into() });
}

/// Advances time while all peers except `b` acknowledge pings.
fn pass_without_b(lab: &mut TestMember, ms: u64) -> Vec<Output> {
    let until = lab.now + Duration::from_millis(ms);
    let mut all = Vec::new();
    while let Some(due) = lab.swim.deadline().filter(|due| *due <= until) {
        lab.now = due.max(lab.now);
        lab.give(Input::TimerExpired);
        let out = std::mem::take(&mut lab.out);
        for output in &out {
            if let Output::Datagram { to, bytes } = output
                && let Some((DatagramHeader { kind: 0, number, .. }, _)) =
                    wire::decode_datagram(bytes)
                && *to != address(b'b')
            {
                answer(lab, *to, number);
            }
        }
        all.extend(out);
    }
    lab.now = until;
    all
}

#[test]
fn ping_without_updates_is_short() {
    let mut lab = TestMember::new(&["a", "b", "c"]);
    lab.pass(3_000);
    lab.out.clear();
    lab.give(Input::Knows(u64::MAX));
    lab.pass(200);
    let Some(Output::Datagram { bytes, .. }) = lab.out.first() else { panic!("it pings") };
    assert!(bytes.len() < 40, "{} bytes", bytes.len());
}

#[test]
fn unresponsive_member_is_probed_on_all_paths_and_then_suspected() {
    let mut lab = TestMember::new(&["a", "b", "c", "d"]);
    ping_of_b(&mut lab);
    let out = pass_without_b(&mut lab, 60);
    assert_eq!(questions(&out).len(), 0, "one datagram may be lost");
    let out = pass_without_b(&mut lab, 50);
    assert_eq!(questions(&out).len(), 1);
    lab.out = out;
    assert_eq!(lab.sent(DatagramKind::Relay).len(), 3);
    assert_eq!(lab.state("b"), Some(MemberLiveness::Alive), "that is too early");
    pass_without_b(&mut lab, 200);
    assert_eq!(lab.state("b"), Some(MemberLiveness::Suspect));
    let out = pass_without_b(&mut lab, 3_000);
    assert!(out.contains(&Output::Event(MemberEvent::Failed("b".into()))));
}

/// How often this address was pinged.
fn pings(out: &[Output], address: SocketAddr) -> usize {
    let is_ping = |output: &&Output| {
        let Output::Datagram { to, bytes } = output else { return false };
        *to == address && wire::decode_datagram(bytes).is_some_and(|(header, _)| header.kind == 0)
    };
    out.iter().filter(is_ping).count()
}

#[test]
fn predecessor_is_probed_when_its_pings_stop() {
    let mut lab = TestMember::new(&["a", "c", "d", "e", "f"]);
    let before = lab.swim.members.alive_predecessors(1).next().unwrap();
    let neighbour = lab.swim.members.get(before).unwrap().record.clone();
    let asked = pings(&pass_without_b(&mut lab, 9_000), neighbour.address);
    assert!(asked >= 9, "{asked} pings");
    let mut asked = 0;
    for number in 0..18 {
        lab.datagram(header(&neighbour.name, DatagramKind::Ping, number), &[]);
        asked += pings(&pass_without_b(&mut lab, 500), neighbour.address);
    }
    assert!(asked <= 3, "{asked} pings, beside those of its turns");
}

#[test]
fn small_cluster_pings_dead_members_at_the_minimum_rate() {
    let mut lab = TestMember::new(&["a", "b"]);
    lab.receive_claim(claim("b", 0, MemberLiveness::Dead));
    let tries = pings(&pass_without_b(&mut lab, 10_000), address(b'b'));
    assert!((4..=6).contains(&tries), "{tries} tries, and as many of the other one");
}

#[test]
fn indirect_ack_prevents_suspicion() {
    let mut lab = TestMember::new(&["a", "b", "c"]);
    let number = ping_of_b(&mut lab);
    pass_without_b(&mut lab, 110);
    let target = Some(PingReqTarget { subject: MemberId::of("b").short(), within_ms: 0 });
    lab.datagram(DatagramHeader { relay: target, ..header("a", DatagramKind::Ack, number) }, &[]);
    pass_without_b(&mut lab, 180);
    assert_eq!(lab.state("b"), Some(MemberLiveness::Alive));
}

#[test]
fn response_over_a_connection_prevents_suspicion() {
    let mut lab = TestMember::new(&["a", "b", "c"]);
    ping_of_b(&mut lab);
    let out = pass_without_b(&mut lab, 110);
    let mut b = Swim::new(Config::lan("test"), record("b", 1, 0), Rng::new(2), lab.now);
    let OutgoingRequest { id, bytes, .. } = questions(&out).remove(0);
    b.handle(lab.now, Input::Asked { call: id, from: address(b'e'), bytes }, &mut lab.out);
    let Some(Output::Answer(call, bytes)) = lab.out.pop() else { panic!("it answers") };
    lab.give(Input::Answered { call, answer: Ok(bytes) });
    pass_without_b(&mut lab, 180);
    assert_eq!(lab.state("b"), Some(MemberLiveness::Alive));
}

#[test]
fn connection_failure_selects_the_suspicion_timeout() {
    let lasts = |failure: RequestFailure| {
        let mut lab = TestMember::new(&["a", "b"]);
        ping_of_b(&mut lab);
        let out = pass_without_b(&mut lab, 110);
        let id = questions(&out)[0].id;
        lab.give(Input::Answered { call: id, answer: Err(failure) });
        for waited in 0.. {
            if lab.state("b") == Some(MemberLiveness::Dead) {
                return waited * 100;
            }
            for request in questions(&pass_without_b(&mut lab, 100)) {
                lab.give(Input::Answered { call: request.id, answer: Err(failure) });
            }
        }
        unreachable!("the dead are noticed")
    };
    let times =
        [RequestFailure::Refused, RequestFailure::Unreachable, RequestFailure::Stalled].map(lasts);
    assert!(times[0] <= 300 && (500..1_000).contains(&times[1]) && times[2] >= 5_000, "{times:?}");
}

#[test]
fn stalled_member_suspects_no_peer() {
    let mut lab = TestMember::new(&["a", "b", "c"]);
    ping_of_b(&mut lab);
    lab.now += Duration::from_secs(30);
    lab.give(Input::TimerExpired);
    assert_eq!(lab.swim.counters().stalls, 1);
    assert!(lab.events().is_empty());
    assert!((1..=8).contains(&lab.swim.local_health()));
}

#[test]
fn local_stall_restarts_suspicion_timers() {
    let mut lab = TestMember::new(&["a", "b", "c"]);
    lab.receive_claim(claim("b", 0, MemberLiveness::Suspect));
    lab.now += Duration::from_secs(30);
    lab.give(Input::TimerExpired);
    assert_eq!(lab.state("b"), Some(MemberLiveness::Suspect));
}

#[test]
fn member_that_is_always_late_still_detects_failures() {
    for late in [60, 200, 1_000] {
        let mut lab = TestMember::new(&["a", "b", "c"]);
        let until = lab.now + Duration::from_secs(180);
        while lab.state("b") != Some(MemberLiveness::Dead) {
            assert!(lab.now < until, "always {late} ms late");
            lab.now = lab.swim.deadline().unwrap().max(lab.now) + Duration::from_millis(late);
            for (to, ping, _) in lab.sent(DatagramKind::Ping) {
                let alive = ["a", "c"].into_iter().find(|name| to == address(name.as_bytes()[0]));
                alive.inspect(|name| {
                    lab.datagram(header(name, DatagramKind::Ack, ping.number), &[])
                });
            }
            lab.give(Input::TimerExpired);
        }
        assert_eq!([lab.state("a"), lab.state("c")], [Some(MemberLiveness::Alive); 2]);
    }
}

#[test]
fn clock_jump_causes_no_suspicion() {
    let mut lab = TestMember::new(&["a", "b", "c"]);
    for _ in 0..50 {
        ping_of_b(&mut lab);
        lab.now += Duration::from_secs(3_600);
        lab.give(Input::TimerExpired);
    }
    assert!(["a", "b", "c"].iter().all(|name| lab.state(name) == Some(MemberLiveness::Alive)));
}

#[test]
fn isolated_member_does_not_gossip_its_suspicions() {
    let mut lab = TestMember::new(&["a", "b", "c", "d", "e", "f"]);
    lab.pass(20_000);
    assert_eq!(lab.swim.live_member_count(), 1, "it takes all others for dead");
    let told = lab.sent(DatagramKind::Gossip);
    assert!(told.iter().all(|(_, _, update)| update.iter().all(|update| match update {
        GossipUpdate::Claim(claim) => claim.state == MemberLiveness::Alive,
        GossipUpdate::Rumour(_) => true,
    })));
    lab.receive_claim(claim("b", 0, MemberLiveness::Alive));
    assert_eq!(lab.state("a"), Some(MemberLiveness::Alive), "it was heard");
    assert_eq!(lab.state("b"), Some(MemberLiveness::Alive), "another member has reached it");
    assert_eq!(lab.state("c"), Some(MemberLiveness::Dead));
}

#[test]
fn claim_against_the_recipient_is_sent_first() {
    let mut lab = TestMember::new(&["a", "b"]);
    lab.receive_claim(claim("a", 0, MemberLiveness::Suspect));
    lab.out.clear();
    // The claim is included even after it has reached the retransmit limit.
    lab.swim.queue = crate::queue::GossipQueue::default();
    lab.datagram(header("a", DatagramKind::Ping, 5), &[]);
    let (_, _, update) = lab.sent(DatagramKind::Ack).remove(0);
    assert_eq!(update[0], GossipUpdate::Claim(claim("a", 0, MemberLiveness::Suspect)));
}

#[test]
fn ping_for_a_previous_user_of_the_address_is_ignored() {
    let mut lab = TestMember::new(&["a", "b"]);
    lab.datagram(
        DatagramHeader { to: MemberId::of("former").short(), ..header("a", DatagramKind::Ping, 5) },
        &[],
    );
    assert_eq!(lab.out, []);
    lab.datagram(header("a", DatagramKind::Ping, 5), &[]);
    assert_eq!(lab.sent(DatagramKind::Ack).len(), 1);
}

#[test]
fn leave_completes_on_acks_or_timeout() {
    let mut lab = TestMember::new(&["a", "b"]);
    lab.give(Input::Leave);
    let pings = lab.sent(DatagramKind::Ping);
    assert_eq!(pings.len(), 2);
    answer(&mut lab, pings[0].0, pings[0].1.number);
    assert!(!lab.out.contains(&Output::Gone));
    answer(&mut lab, pings[1].0, pings[1].1.number);
    assert!(lab.out.contains(&Output::Gone));
    assert_eq!(lab.swim.deadline(), None);
    let mut alone = TestMember::new(&["a", "b"]);
    alone.give(Input::Leave);
    alone.pass(1_100);
    assert!(alone.out.contains(&Output::Gone));
}
