//! What both implementations must do.

use crate::{DatagramPoller, Interest, ProcessHandle, StreamPoller, WakeupDescriptor};
use rustix::process::{Pid, Resource, getpid, getrlimit};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

const LONG: Duration = Duration::from_secs(30);

fn ready_tokens(poller: &mut DatagramPoller, timeout: Duration) -> Vec<u8> {
    let mut tokens = Vec::new();
    assert_eq!(poller.wait(timeout, |token| tokens.push(token)), !tokens.is_empty());
    tokens
}

#[test]
fn a_descriptor_is_reported_for_as_long_as_it_is_ready() {
    let (mut poller, wakeup) = (DatagramPoller::new().unwrap(), WakeupDescriptor::new().unwrap());
    poller.register(&wakeup, 7, Interest::Readable).unwrap();
    assert_eq!(ready_tokens(&mut poller, Duration::from_micros(100)), []);
    wakeup.set();
    wakeup.set();
    assert_eq!(ready_tokens(&mut poller, LONG), [7]);
    assert_eq!(ready_tokens(&mut poller, Duration::ZERO), [7]);
    wakeup.clear();
    assert_eq!(ready_tokens(&mut poller, Duration::ZERO), []);
}

#[test]
fn a_closed_port_is_reported_as_an_error() {
    let bind = || UdpSocket::bind("127.0.0.1:0").unwrap();
    let (socket, refusing, mut poller) = (bind(), bind(), DatagramPoller::new().unwrap());
    // A socket that is connected elsewhere refuses datagrams, and keeps other tests off its port.
    refusing.connect(refusing.local_addr().unwrap()).unwrap();
    socket.connect(refusing.local_addr().unwrap()).unwrap();
    poller.register(&socket, 255, Interest::Errors).unwrap();
    socket.send(&[]).unwrap();
    assert_eq!(ready_tokens(&mut poller, LONG), [255]);
    assert!(socket.take_error().unwrap().is_some());
    assert_eq!(ready_tokens(&mut poller, Duration::ZERO), []);
}

#[test]
fn a_stream_is_reported_when_its_state_changes() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let stream = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    let (mut peer, mut poller) = (listener.accept().unwrap().0, StreamPoller::new().unwrap());
    poller.register(&stream, 1 << 40).unwrap();
    let mut wait = |timeout: Duration| {
        let mut events = Vec::new();
        poller.wait(timeout.as_nanos() as u64, 0, &mut events).unwrap();
        assert!(events.iter().all(|event| event.token == 1 << 40));
        events
    };
    assert!(wait(LONG).iter().any(|event| event.writable && !event.readable));
    assert!(wait(Duration::from_millis(1)).is_empty());
    peer.write_all(b"a").unwrap();
    assert!(wait(LONG).iter().any(|event| event.readable && !event.is_closed));
    peer.shutdown(std::net::Shutdown::Write).unwrap();
    assert!(wait(LONG).iter().any(|event| event.is_closed));
}

/// Starts a shell that runs `setup`, and then waits for the end of its input.
fn start_shell(setup: &str) -> Child {
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("{setup}; echo; read line"), "a b"]);
    let mut child = shell.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    child.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    child
}

#[test]
fn a_process_is_listed_inspected_and_terminated() {
    let mut child = start_shell("true");
    let pid = Pid::from_child(&child);
    let entry = crate::list_processes().into_iter().find(|entry| entry.pid == pid).unwrap();
    assert_eq!(entry.parent, Some(getpid()));
    let handle = ProcessHandle::open(pid).unwrap();
    assert_eq!(handle.command_line().unwrap(), ["sh", "-c", "true; echo; read line", "a b"]);
    assert!(crate::process_memory(child.id()).unwrap().resident > 0);
    assert!(handle.terminate(LONG).unwrap());
    assert!(handle.command_line().unwrap().is_empty());
    child.wait().unwrap();
    assert!(ProcessHandle::open(pid).is_none() && crate::process_cpu_time(child.id()).is_err());
}

#[test]
fn terminating_a_process_that_ignores_the_signal_times_out() {
    let mut child = start_shell("trap '' TERM");
    let handle = ProcessHandle::open(Pid::from_child(&child)).unwrap();
    assert!(!handle.terminate(Duration::from_millis(50)).unwrap());
    child.wait().unwrap();
}

#[test]
fn memory_and_descriptors_are_counted() {
    let data = std::hint::black_box(vec![1_u8; 32 << 20]);
    let (own, machine) = (crate::own_memory().unwrap(), crate::machine_memory().unwrap());
    let sizes = [own.resident, own.resident_peak, own.anonymous, own.mapped_data];
    assert!(sizes.iter().all(|size| (data.len() as u64..machine.total).contains(size)), "{own:?}");
    assert!(machine.available <= machine.total);
    assert!(crate::open_descriptor_count().unwrap() >= 3);
}

#[test]
fn the_file_limit_is_raised() {
    crate::raise_file_limit().unwrap();
    let limit = getrlimit(Resource::Nofile);
    assert!(limit.current == limit.maximum || limit.current > Some(256));
}
