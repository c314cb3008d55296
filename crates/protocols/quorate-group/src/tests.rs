//! Tests with groups on loopback.

use crate::{
    BroadcastMode, DeliveryGuarantee, Event, EventReceiver, Group, JoinError, Keyring, MESSAGE_MAX,
    NodeId, Options, SendError, Status, StreamEndReason,
};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;
use std::thread;
use std::time::{Duration, Instant};
use test_env::free_port;

/// A test fails if it has to wait this long.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Keeps a test from spawning a process while another test closes a port and binds it again. A new
/// child process holds copies of all our sockets until its `exec`, so the bind would fail.
static SPAWN_OR_REBIND: Mutex<()> = Mutex::new(());

type Members = BTreeMap<NodeId, SocketAddr>;

/// A member list with addresses that are currently unused.
fn members(count: u64) -> Members {
    (1..=count).map(|id| (NodeId(id), (Ipv4Addr::LOCALHOST, free_port()).into())).collect()
}

/// An application in a group, and the events it has received so far.
struct TestApplication {
    group: Group,
    events: EventReceiver,
    heard: Vec<String>,
}

fn options(members: &Members, id: u64) -> Options {
    Options::new(NodeId(id), members.clone())
}

fn join(options: Options) -> TestApplication {
    let (group, events) = Group::join(options).unwrap();
    TestApplication { group, events, heard: Vec::new() }
}

impl TestApplication {
    /// Reads events until the last one equals `wanted`.
    fn until(&mut self, wanted: &str) {
        while self.heard.last().is_none_or(|last| last != wanted) {
            self.receive_event(wanted);
        }
    }

    fn receive_event(&mut self, wanted: &str) {
        let event = self.events.next_until(Instant::now() + TIMEOUT);
        let lost = || panic!("no {wanted}: {:?}\n{}", self.heard.last(), self.group.status());
        self.heard.push(text(&event.unwrap_or_else(lost)));
    }

    /// The received messages, without configuration changes.
    fn messages(&self) -> Vec<&String> {
        self.heard.iter().filter(|line| line.contains(": ")).collect()
    }

    fn say(&self, text: impl Into<String>) {
        self.group.send(text.into(), DeliveryGuarantee::Safe).unwrap();
    }
}

fn text(event: &Event) -> String {
    let ids = |members: &[NodeId]| -> String {
        members.iter().map(|member| format!(" {}", member.0)).collect()
    };
    match event {
        Event::Message { from, message } if message.len() < 100 => {
            format!("{}: {}", from.0, String::from_utf8_lossy(message))
        }
        Event::Message { from, message } => format!("{}: {} bytes", from.0, message.len()),
        Event::Transitional { members } => format!("transitional{}", ids(members)),
        Event::Regular { members, .. } => format!("regular{}", ids(members)),
    }
}

fn together(members: &Members) -> Vec<TestApplication> {
    let mut applications: Vec<TestApplication> =
        members.keys().map(|id| join(options(members, id.0))).collect();
    let ids: String = members.keys().map(|id| format!(" {}", id.0)).collect();
    applications.iter_mut().for_each(|application| application.until(&format!("regular{ids}")));
    applications
}

#[test]
fn all_members_receive_the_same_messages_in_the_same_order() {
    let mut applications = together(&members(3));
    let senders = applications.iter().map(|application| {
        let group = application.group.clone();
        thread::spawn(move || {
            for number in 0..300 {
                let guarantee =
                    [DeliveryGuarantee::Agreed, DeliveryGuarantee::Safe][number % 7 / 6];
                group.send(format!("message {number}"), guarantee).unwrap();
            }
        })
    });
    senders.collect::<Vec<_>>().into_iter().for_each(|sender| sender.join().unwrap());
    for application in &mut applications {
        while application.messages().len() < 900 {
            application.receive_event("900 messages");
        }
    }
    let heard = applications[0].messages();
    assert!(
        applications.iter().all(|application| application.messages() == heard),
        "another order"
    );
    for id in 1..=3 {
        let sent = (0..300).map(|number| format!("{id}: message {number}"));
        let own = heard.iter().filter(|line| line.starts_with(&format!("{id}: ")));
        assert!(sent.eq(own.map(ToString::to_string)), "the order of a sender");
    }
}

#[test]
fn messages_of_several_megabytes_come_whole() {
    let mut applications = together(&members(3));
    for (id, size) in [(1, 5 << 20), (2, 100_000), (3, MESSAGE_MAX)] {
        let message = vec![id as u8; size];
        applications[id - 1].group.send(message, DeliveryGuarantee::Safe).unwrap();
    }
    for application in &mut applications {
        let mut came = BTreeMap::new();
        while came.len() < 3 {
            match application.events.next_until(Instant::now() + TIMEOUT) {
                Some(Event::Message { from, message }) => {
                    assert!(message.iter().all(|byte| u64::from(*byte) == from.0));
                    came.insert(from.0, message.len());
                }
                other => panic!("{other:?}\n{}", application.group.status()),
            }
        }
        assert_eq!(came, BTreeMap::from([(1, 5 << 20), (2, 100_000), (3, MESSAGE_MAX)]));
    }
}

#[test]
fn graceful_leave_delivers_all_pending_messages() {
    let mut applications = together(&members(3));
    let leaver = applications.remove(1);
    (0..1000).for_each(|number| leaver.say(format!("{number}")));
    assert_eq!(leaver.group.leave(), StreamEndReason::Left);
    assert_eq!(leaver.group.send("too late", DeliveryGuarantee::Agreed), Err(SendError::Left));
    assert_eq!(leaver.events.filter(|event| matches!(event, Event::Message { .. })).count(), 1000);
    for application in &mut applications {
        application.until("regular 1 3");
        assert_eq!(application.heard[application.heard.len() - 2], "transitional 1 3");
        assert_eq!(application.messages().len(), 1000);
    }
    drop(applications.remove(1).group);
    applications[0].until("regular 1");
}

/// Member 3 of the test below: echoes the messages of member 1.
fn echo(addresses: &str) {
    let members = addresses.split(' ').map(|address| address.parse().unwrap());
    let members: Members = (1..).map(NodeId).zip(members).collect();
    let application = join(options(&members, 3));
    for event in application.events {
        if let Event::Message { from: NodeId(1), message } = event {
            application.group.send(message, DeliveryGuarantee::Agreed).unwrap();
        }
    }
}

#[test]
fn a_killed_member_is_missed_at_once_and_comes_back() {
    // The test runs its own binary again, to get a process that it can kill.
    if let Ok(addresses) = std::env::var("QUORATE_GROUP_MEMBERS") {
        return echo(&addresses);
    }
    let _exclusive = SPAWN_OR_REBIND.lock();
    let members = members(3);
    let addresses: Vec<String> = members.values().map(SocketAddr::to_string).collect();
    let start = || -> Child {
        Command::new(std::env::current_exe().unwrap())
            .args(["--exact", "tests::a_killed_member_is_missed_at_once_and_comes_back"])
            .env("QUORATE_GROUP_MEMBERS", addresses.join(" "))
            .stdout(Stdio::null())
            .spawn()
            .unwrap()
    };
    let mut applications = [1, 2].map(|id| join(options(&members, id)));
    for round in 0..2 {
        let mut process = start();
        applications.iter_mut().for_each(|application| application.until("regular 1 2 3"));
        applications[0].say(format!("round {round}"));
        applications
            .iter_mut()
            .for_each(|application| application.until(&format!("3: round {round}")));
        process.kill().unwrap();
        process.wait().unwrap();
        let begin = Instant::now();
        applications.iter_mut().for_each(|application| application.until("regular 1 2"));
        assert!(begin.elapsed() < Duration::from_secs(5));
        applications[1].say("we go on");
        applications.iter_mut().for_each(|application| application.until("2: we go on"));
    }
    assert_eq!(applications[0].messages(), applications[1].messages());
}

#[test]
fn exceeding_a_limit_fails_or_blocks() {
    let members = members(2);
    // Nothing is sent until the first ring forms. That takes a while, because this member first
    // waits for the second member.
    let alone = join(Options { unsent: 1000, ..options(&members, 1) });
    let send = |size: usize| alone.group.try_send(vec![0; size], DeliveryGuarantee::Agreed);
    assert_eq!(send(MESSAGE_MAX + 1), Err(SendError::TooLong));
    assert_eq!((send(2000), send(0)), (Ok(()), Err(SendError::Full)));
    alone.say("this one has waited");
    let taken = Group::join(options(&members, 1)).unwrap_err();
    assert!(taken.to_string().contains("in use"), "{taken}");
    let stranger = Group::join(options(&members, 7)).unwrap_err();
    assert!(matches!(stranger, JoinError::NoMember(7)));
    let large = Group::join(Options { datagram: 1 << 20, ..options(&members, 2) }).unwrap_err();
    assert!(matches!(large, JoinError::Setting(_)), "{large}");
}

#[test]
fn member_that_does_not_read_is_removed() {
    let members = members(3);
    let timeout = Duration::from_millis(300);
    let lazy = join(Options { unread: 10_000, patience: timeout, ..options(&members, 2) });
    let mut applications = [1, 3].map(|id| join(options(&members, id)));
    applications.iter_mut().for_each(|application| application.until("regular 1 2 3"));
    let group = applications[0].group.clone();
    let sender = thread::spawn(move || {
        while group.status().members[1].is_there {
            group.send(vec![0; 1000], DeliveryGuarantee::Agreed).unwrap();
            thread::sleep(Duration::from_micros(100));
        }
    });
    applications.iter_mut().for_each(|application| application.until("regular 1 3"));
    sender.join().unwrap();
    let TestApplication { mut events, .. } = lazy;
    assert!(events.by_ref().count() > 10, "what had come is still there");
    assert_eq!(events.end(), Some(StreamEndReason::TooSlow));
}

#[test]
fn async_api_needs_no_particular_runtime() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    let members = members(1);
    let mut application = join(Options { unsent: 1000, ..options(&members, 1) });
    runtime.block_on(async {
        let send = async {
            for _ in 0..100 {
                application.group.send_async(vec![0; 500], DeliveryGuarantee::Safe).await.unwrap();
            }
        };
        let receive_event = async {
            let mut count = 0;
            while count < 100 {
                let event = tokio::time::timeout(TIMEOUT, application.events.recv()).await;
                let event = event.expect("the only member does not wait for others");
                count += usize::from(matches!(event, Some(Event::Message { .. })));
            }
        };
        tokio::join!(send, receive_event);
    });
    drop(application.group);
    assert_eq!(runtime.block_on(application.events.recv()), None);
    assert_eq!(application.events.end(), Some(StreamEndReason::Left));
}

#[test]
fn status_is_served_in_the_data_directory() {
    let _exclusive = SPAWN_OR_REBIND.lock();
    let (members, directory) = (members(2), tempfile::tempdir().unwrap());
    let path = directory.path().join("one");
    let with_folder = || Options { folder: Some(path.clone()), ..options(&members, 1) };
    for _ in 0..2 {
        let mut applications = [join(with_folder()), join(options(&members, 2))];
        applications.iter_mut().for_each(|application| application.until("regular 1 2"));
        let begin = Instant::now();
        let status = loop {
            let status = Status::query(&path).unwrap();
            if status.has_majority() || begin.elapsed() > TIMEOUT {
                break status;
            }
        };
        let text = status.to_string();
        assert!(text.contains("members          2 of 2"), "{text}");
        assert!(status.rotations > 0 && status.rings > 0, "{text}");
        // The members' ports are free once the members have left.
        applications
            .iter()
            .for_each(|application| assert_eq!(application.group.leave(), StreamEndReason::Left));
        assert!(Status::query(&path).is_err());
    }
}

#[test]
fn members_can_be_added_and_removed() {
    let all = members(3);
    let two: Members = all.iter().take(2).map(|(id, address)| (*id, *address)).collect();
    let mut applications = together(&two);
    let mut third = join(options(&all, 3));
    third.until("regular 3");
    applications.iter().for_each(|application| application.group.set_members(all.clone()));
    for application in applications.iter_mut().chain([&mut third]) {
        application.until("regular 1 2 3");
    }
    applications.iter().for_each(|application| application.group.set_members(two.clone()));
    applications.iter_mut().for_each(|application| application.until("regular 1 2"));
}

#[test]
fn members_with_the_same_key_communicate_by_broadcast() {
    check_shared(&BroadcastMode::Broadcast(SocketAddrV4::new(
        [127, 255, 255, 255].into(),
        free_port(),
    )));
}

#[test]
#[ignore = "needs multicast on loopback"]
fn members_with_the_same_key_communicate_by_multicast() {
    let group = SocketAddr::from(([239, 255, 77, 2], free_port()));
    let mode = BroadcastMode::Multicast { group, interface: Some("lo".to_owned()), hops: 1 };
    check_shared(&mode);
}

/// Runs a group on one multicast or broadcast address. A member with the wrong encryption key also
/// listens on that address.
fn check_shared(mode: &BroadcastMode) {
    let members = members(3);
    let member = |id, key: u8| {
        let keys = Keyring::new(&[[key; 32]]);
        join(Options { keys, reach: mode.clone(), ..options(&members, id) })
    };
    let mut applications = [member(1, 7), member(2, 7)];
    let mut stranger = member(3, 8);
    applications.iter_mut().for_each(|application| application.until("regular 1 2"));
    applications[0].group.send(vec![0; 200_000], DeliveryGuarantee::Safe).unwrap();
    applications.iter_mut().for_each(|application| application.until("1: 200000 bytes"));
    stranger.until("regular 3");
    assert!(
        applications[0].messages() == applications[1].messages() && stranger.messages().is_empty()
    );
}
