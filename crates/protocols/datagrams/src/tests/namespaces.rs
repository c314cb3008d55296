//! Tests with a failing network or a small MTU, each in its own network namespace.

use super::{group, is, options, receive_until, say};
use crate::PortEvent;
use base::NodeId;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use std::fs::File;
use std::os::fd::AsFd;
use std::process::Command;
use std::thread;

/// A network namespace with only a loopback interface. It is deleted on drop.
struct Namespace(String);

impl Drop for Namespace {
    fn drop(&mut self) {
        let _ = ip(&["netns", "del", &self.0]);
    }
}

fn ip(words: &[&str]) -> Result<(), String> {
    let output = Command::new("ip").args(words).output().map_err(|error| error.to_string())?;
    let said = String::from_utf8_lossy(&output.stderr);
    if output.status.success() { Ok(()) } else { Err(format!("ip {}: {said}", words.join(" "))) }
}

/// Runs a test in a new network namespace.
fn run(name: &str, test: impl FnOnce() + Send + 'static) {
    let space = Namespace(format!("quorate-{name}-{}", std::process::id()));
    ip(&["netns", "add", &space.0]).unwrap();
    let path = format!("/run/netns/{}", space.0);
    let inside = thread::spawn(move || {
        let file = File::open(path).unwrap();
        move_into_link_name_space(file.as_fd(), Some(LinkNameSpaceType::Network)).unwrap();
        ip(&["link", "set", "lo", "up"]).unwrap();
        test();
    });
    inside.join().unwrap();
}

#[test]
#[ignore = "needs root"]
fn datagrams_that_exceed_a_packet_arrive_as_well() {
    run("short", || {
        ip(&["link", "set", "lo", "mtu", "1500"]).unwrap();
        let [mut one, mut two] = group([1, 2].map(options));
        for length in [8_000, 1_300, 8_000, 1_300] {
            let text = "x".repeat(length);
            (0..5).for_each(|_| one.send_all(&[text.as_bytes()]).unwrap());
            say(&mut one, "end");
            let events = receive_until(&mut two, is("end"));
            assert_eq!(events.len(), 6, "{length}");
            assert!(events[..5].iter().all(is(&text)), "{length}");
        }
        assert_eq!((one.counters().sent, one.counters().unsent), (24, 0));
    });
}

#[test]
#[ignore = "needs root"]
fn a_port_outlives_its_network() {
    run("fails", || {
        let [mut one, mut two] = group([1, 2].map(options));
        say(&mut one, "before");
        receive_until(&mut two, is("before"));
        ip(&["address", "del", "127.0.0.1/8", "dev", "lo"]).unwrap();
        one.send_all(&[b"lost"]).unwrap();
        let is_away =
            |event: &PortEvent| matches!(event, PortEvent::Unreachable(Some(NodeId(2)), _));
        assert_eq!(receive_until(&mut one, is_away).len(), 1, "it is said once");
        assert!(one.counters().unsent > 0);
        one.reset_link_errors();
        one.send_all(&[b"lost, too"]).unwrap();
        assert_eq!(receive_until(&mut one, is_away).len(), 1, "and once more on demand");
        ip(&["address", "add", "127.0.0.1/8", "dev", "lo"]).unwrap();
        say(&mut one, "after");
        receive_until(&mut two, is("after"));
    });
}
