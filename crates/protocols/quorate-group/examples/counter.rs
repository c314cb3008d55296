//! A counter replicated across the processes of a group: `counter ME ADDRESS,ADDRESS,...`, for
//! example
//!
//! ```text
//! cargo run -p quorate-group --example counter 1 127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403
//! ```
//! and the same with 2 and 3 in other terminals. Each line of stdin is a number to add. Stop one
//! process, add a number, and restart the process: it catches up with the others' sum.

use anyhow::{Context, Result, bail};
use quorate_group::{DeliveryGuarantee, Event, Group, NodeId, Options};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::{io, thread};

/// The replicated state: how many numbers were added, and their sum.
type Sum = (u64, i64);

/// The counter of one process.
///
/// All members receive the same messages in the same order, so they compute the same sum without
/// further coordination. Only a process that was absent needs state transfer. To provide it, every
/// member starts each new ring by sending its sum, and all members adopt the sum that includes the
/// most additions. New additions are buffered until this exchange is complete.
#[derive(Default)]
struct Counter {
    sum: Sum,
    /// Members that have not yet sent their sum in this ring.
    silent: BTreeSet<NodeId>,
    waiting: Vec<i64>,
}

impl Counter {
    fn add(&mut self, number: i64) {
        if self.silent.is_empty() {
            self.sum = (self.sum.0 + 1, self.sum.1 + number);
            println!("{}", self.sum.1);
        } else {
            self.waiting.push(number);
        }
    }

    fn receive_sum(&mut self, member: NodeId, sum: Sum) {
        if self.silent.remove(&member) {
            self.sum = self.sum.max(sum);
            if self.silent.is_empty() {
                self.finish_exchange();
            }
        }
    }

    /// Ends the exchange of sums. Members that stay together have received the same messages, so
    /// they all reach the same state here.
    fn finish_exchange(&mut self) {
        self.silent.clear();
        println!("{} after {} numbers", self.sum.1, self.sum.0);
        std::mem::take(&mut self.waiting).into_iter().for_each(|number| self.add(number));
    }
}

fn main() -> Result<()> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let [me, members] = &words[..] else { bail!("usage: counter ME ADDRESS,ADDRESS,...") };
    let members = members.split(',').map(str::parse).collect::<Result<Vec<SocketAddr>, _>>()?;
    let options = Options::new(NodeId(me.parse()?), (1..).map(NodeId).zip(members));
    let (group, events) = Group::join(options)?;
    let sender = group.clone();
    thread::spawn(move || {
        for line in io::stdin().lines().map_while(Result::ok) {
            match line.trim().parse::<i64>() {
                Ok(number) => sender.send(format!("add {number}"), DeliveryGuarantee::Safe)?,
                Err(error) => eprintln!("{error}"),
            }
        }
        anyhow::Ok(())
    });
    let mut counter = Counter::default();
    let mut ring = String::new();
    for event in events {
        match event {
            Event::Regular { ring: new, members } => {
                println!("members: {members:?}");
                counter.silent = members.into_iter().collect();
                ring = new.to_string();
                let (count, sum) = counter.sum;
                group.send(format!("sum {ring} {count} {sum}"), DeliveryGuarantee::Safe)?;
            }
            // The missing sums will no longer arrive.
            Event::Transitional { .. } if !counter.silent.is_empty() => counter.finish_exchange(),
            Event::Transitional { .. } => {}
            Event::Message { from, message } => {
                let text = std::str::from_utf8(&message)?;
                match text.split(' ').collect::<Vec<_>>()[..] {
                    ["add", number] => counter.add(number.parse()?),
                    // A sum from an earlier ring is stale and is ignored.
                    ["sum", of, count, sum] if of == ring => {
                        counter.receive_sum(from, (count.parse()?, sum.parse()?));
                    }
                    ["sum", ..] => {}
                    _ => return Err(anyhow::anyhow!("{text}")).context("not a message of ours"),
                }
            }
        }
    }
    Ok(())
}
