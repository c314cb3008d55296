//! Benchmarks a group of processes: `measure_group ME ADDRESS,ADDRESS,... SIZE SECONDS
//! [SETTING=VALUE ...]`.
//!
//! Each process is one member; the first address belongs to member 1. All members send messages of
//! SIZE bytes as fast as they can, and each counts the messages it receives. With size 0 they
//! instead take turns sending single messages, and each measures the delivery latency.
//! `benches/scripts/corosync/compare` runs this program and its equivalent for corosync.

use anyhow::{Context, Result, bail};
use quorate_group::{DeliveryGuarantee, Event, EventReceiver, Group, NodeId, Options};
use rustix::time::{ClockId, clock_gettime};
use std::net::SocketAddr;
use std::thread;
use std::time::{Duration, Instant};

/// Time limit for forming the full ring, and the warm-up time before messages are counted.
const START_MAX: Duration = Duration::from_secs(20);
const WARM_UP: Duration = Duration::from_millis(500);
/// The pause before each message in the latency test.
const PAUSE: Duration = Duration::from_millis(15);

fn main() -> Result<()> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let [me, members, size, seconds, settings @ ..] = &words[..] else {
        bail!("usage: measure ME ADDRESS,ADDRESS,... SIZE SECONDS [SETTING=VALUE ...]");
    };
    let members = members.split(',').map(str::parse).collect::<Result<Vec<SocketAddr>, _>>()?;
    let (me, size): (u64, usize) = (me.parse()?, size.parse()?);
    let time = Duration::from_secs_f64(seconds.parse()?);
    let mut options = Options::new(NodeId(me), (1..).map(NodeId).zip(members.iter().copied()));
    let mut guarantee = DeliveryGuarantee::Agreed;
    for setting in settings {
        match setting.split_once('=').context("a setting is NAME=VALUE")? {
            ("datagram", value) => options.datagram = value.parse()?,
            ("window", value) => options.window = value.parse()?,
            ("unsent", value) => options.unsent = value.parse()?,
            ("guarantee", "safe") => guarantee = DeliveryGuarantee::Safe,
            (name, _) => bail!("no setting {name}"),
        }
    }
    let (group, mut events) = Group::join(options)?;
    let deadline = Instant::now() + START_MAX;
    loop {
        let event = events.next_until(deadline).context("there is no ring of all")?;
        if matches!(event, Event::Regular { members: there, .. } if there.len() == members.len()) {
            break;
        }
    }
    if size == 0 {
        lone(&group, &mut events, me, members.len(), time, guarantee)?
    } else {
        flood(&group, &mut events, size, time, guarantee)
    }
    // The other members may still need this one to finish their measurement.
    thread::sleep(WARM_UP);
    eprint!("{}", group.status());
    Ok(())
}

/// Prints the throughput in messages per second.
fn flood(
    group: &Group,
    events: &mut EventReceiver,
    size: usize,
    time: Duration,
    guarantee: DeliveryGuarantee,
) {
    let sender = group.clone();
    let message = vec![7; size];
    // The thread runs until the process exits.
    thread::spawn(move || while sender.send(message.clone(), guarantee).is_ok() {});
    let begin = Instant::now() + WARM_UP;
    while events.next_until(begin).is_some() && Instant::now() < begin {}
    let (begin, mut count) = (Instant::now(), 0_u64);
    while begin.elapsed() < time {
        // Read the clock only once per 100 messages.
        count += events.by_ref().take(100).count() as u64;
    }
    println!("{:.0}", count as f64 / begin.elapsed().as_secs_f64());
}

/// Prints the median latency of single messages, in microseconds.
fn lone(
    group: &Group,
    events: &mut EventReceiver,
    me: u64,
    members: usize,
    time: Duration,
    guarantee: DeliveryGuarantee,
) -> Result<()> {
    let begin = Instant::now();
    let mut ages = Vec::new();
    if me == 1 {
        group.send(now().to_le_bytes().to_vec(), guarantee)?;
    }
    while begin.elapsed() < time {
        let event = events.next_until(begin + time);
        let Some(Event::Message { from, message }) = event else { continue };
        let sent = i64::from_le_bytes(message[..].try_into()?);
        ages.push(now() - sent);
        if from.0 % members as u64 + 1 == me {
            thread::sleep(PAUSE);
            group.send(now().to_le_bytes().to_vec(), guarantee)?;
        }
    }
    ages.sort_unstable();
    println!("{:.1}", ages[ages.len() / 2] as f64 / 1e3);
    Ok(())
}

/// A clock shared by all processes on the machine, in nanoseconds.
fn now() -> i64 {
    let time = clock_gettime(ClockId::Monotonic);
    time.tv_sec * 1_000_000_000 + time.tv_nsec
}
