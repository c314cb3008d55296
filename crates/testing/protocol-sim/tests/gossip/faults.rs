//! Failure detection: which members are declared dead and how soon, and which are not.

use super::{agree, deaths, living, ms, settled, state};
use base::Rng;
use protocol_sim::gossip::host::Power;
use protocol_sim::gossip::{NotificationKind, Swarm};
use swim::{Config, Event, Input, State};

/// Advances time while these members repeatedly stall for random durations.
fn stall_for(swarm: &mut Swarm, hosts: std::ops::Range<usize>, stall_ms: u64, total_ms: u64) {
    let mut rng = Rng::new(7);
    for _ in 0..total_ms / 100 {
        for host in hosts.clone() {
            if rng.one_in(50) {
                swarm.stall(host, ms(rng.between(1, stall_ms)));
            }
        }
        swarm.run(ms(100));
    }
}

#[test]
fn crashed_host_is_detected_by_all_within_two_seconds() {
    let mut swarm = settled(200);
    for host in 0..20 {
        swarm.run(ms(137 * host as u64));
        swarm.stop(host, Power::Off);
        agree(&mut swarm, ms(2_000));
    }
}

#[test]
fn crashed_process_is_detected_by_all_within_one_second() {
    let mut swarm = settled(200);
    for host in 0..20 {
        swarm.run(ms(137 * host as u64));
        swarm.stop(host, Power::NoProcess);
        agree(&mut swarm, ms(1_100));
    }
}

#[test]
fn half_of_a_cluster_crashes_at_once() {
    let mut swarm = settled(100);
    (0..50).for_each(|host| swarm.stop(host, Power::Off));
    agree(&mut swarm, ms(10_000));
}

#[test]
fn undelivered_leave_is_detected_as_a_failure() {
    let mut swarm = settled(10);
    swarm.net.parts = vec![1];
    swarm.give(0, Input::Leave);
    swarm.run(ms(3_000));
    assert!(swarm.said.iter().any(|said| said.by == 0 && said.what == NotificationKind::Gone));
    assert_eq!(state(&swarm, 5, "m0"), Some(State::Dead));
}

#[test]
fn a_member_that_leaves_is_never_called_dead() {
    let mut swarm = settled(50);
    for host in 0..10 {
        swarm.give(host, Input::Leave);
        swarm.run(ms(300));
        assert_eq!(state(&swarm, 20, &format!("m{host}")), Some(State::Left));
    }
    swarm.run(ms(10_000));
    assert_eq!(deaths(&swarm), 0);
}

#[test]
fn packet_loss_causes_no_false_failures() {
    for loss in [50, 100, 200] {
        let mut swarm = settled(60);
        swarm.net.loss = loss;
        swarm.run(ms(60_000));
        assert_eq!(deaths(&swarm), 0, "at {loss} of 1,000");
    }
}

#[test]
fn wan_and_local_settings_detect_only_real_failures() {
    let settings = [(Config::wan("test"), 80, 15_000), (Config::local("test"), 0, 1_500)];
    for (config, delay, within) in settings {
        let mut swarm = Swarm::settled(config, 20, 1);
        (swarm.net.delay, swarm.net.loss) = (ms(delay), 20);
        swarm.run(ms(60_000));
        assert_eq!(deaths(&swarm), 0);
        swarm.stop(3, Power::Off);
        agree(&mut swarm, ms(within));
    }
}

#[test]
fn one_blocked_link_raises_no_suspicion() {
    let mut swarm = settled(10);
    swarm.net.blocked.insert((0, 1));
    swarm.run(ms(30_000));
    assert!(swarm.said.is_empty(), "{:?}", swarm.said[0]);
}

#[test]
fn member_reachable_only_over_tcp_stays_alive() {
    let mut swarm = settled(10);
    for other in 1..10 {
        swarm.net.datagrams_blocked.extend([(0, other), (other, 0)]);
    }
    swarm.run(ms(30_000));
    assert_eq!((deaths(&swarm), living(&swarm)), (0, (10, 10)));
}

#[test]
fn slow_member_causes_no_suspicion_of_others() {
    let mut swarm = settled(30);
    stall_for(&mut swarm, 0..1, 2_000, 60_000);
    assert_eq!(deaths(&swarm), 0);
    for said in &swarm.said {
        if let NotificationKind::Event(Event::Suspected { name, .. }) = &said.what {
            assert_eq!(&**name, "m0", "only it may be suspected");
        }
    }
}

#[test]
fn slow_quarter_of_the_cluster_causes_no_false_failures() {
    let mut swarm = settled(40);
    swarm.net.loss = 50;
    stall_for(&mut swarm, 0..10, 2_000, 60_000);
    assert_eq!(deaths(&swarm), 0);
}

#[test]
fn resumed_member_suspects_no_peer() {
    let mut swarm = settled(20);
    swarm.stall(3, ms(30_000));
    swarm.run(ms(29_900));
    swarm.said.clear();
    swarm.run(ms(20_000));
    let accused = |name: &str, what: &NotificationKind| {
        matches!(what, NotificationKind::Event(Event::Suspected { name: other, .. } | Event::Failed(other))
            if **other != *name)
    };
    assert!(!swarm.said.iter().any(|said| accused("m3", &said.what)));
    assert_eq!(living(&swarm), (20, 20));
}

#[test]
fn flapping_member_causes_few_events() {
    let mut swarm = settled(20);
    for _ in 0..60 {
        swarm.stop(3, Power::NoProcess);
        swarm.run(ms(1_000));
        swarm.start(3, &[0]);
        swarm.run(ms(1_000));
    }
    let events = swarm.said.iter().filter(|said| said.by == 9).count();
    assert!(events <= 60 * 3, "{events} events of 60 restarts");
    agree(&mut swarm, ms(1_000));
}

#[test]
fn members_agree_after_churn() {
    let mut swarm = settled(100);
    let mut rng = Rng::new(3);
    for _ in 0..60 {
        let host = rng.below(90) as usize + 10;
        if swarm.hosts[host].is_running() {
            let power = if rng.one_in(2) { Power::Off } else { Power::NoProcess };
            swarm.stop(host, power);
        } else {
            swarm.start(host, &[0, 1]);
        }
        swarm.run(ms(500));
    }
    agree(&mut swarm, ms(3_000));
}
