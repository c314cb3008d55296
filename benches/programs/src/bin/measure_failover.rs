//! Measures how long clients' writes stall when an ensemble member fails.

use anyhow::{Context, Result};
use clap::Parser;
use e2e::failover::{FailoverEnsemble, FailureMode};
use e2e::servers::{Config, ServerKind};
use std::time::Duration;

/// Repeatedly makes a member of a three-member ensemble fail under load. Prints how long clients
/// had to wait before they could write again, for the first and for the last client to recover.
/// Requires root.
#[derive(Parser)]
struct Arguments {
    /// Servers to measure, one ensemble after the other: quorate, raft (Quorate over Raft), java38
    /// or java39 (ZooKeeper).
    #[arg(long, value_delimiter = ',', default_value = "quorate,java38")]
    kinds: Vec<String>,
    /// Failures to inject. Four apply to the leader: kill, pause, cut (from the network) and stop
    /// (SIGTERM). The value follower kills and restarts a follower.
    #[arg(long, value_delimiter = ',', default_value = "kill,pause,cut,stop,follower")]
    losses: Vec<String>,
    /// Number of times to repeat each failure.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Number of clients per member.
    #[arg(long, default_value_t = 2)]
    clients: usize,
    /// `tickTime` in ms. `syncLimit` is 5, so followers time out on a silent leader after five
    /// ticks.
    #[arg(long, default_value_t = 2000)]
    tick: u32,
    /// Extra lines for `zoo.cfg`, for example `quorate.totem.transport=udp`.
    #[arg(long, value_delimiter = ',')]
    lines: Vec<String>,
}

fn main() -> Result<()> {
    let arguments = Arguments::parse();
    let losses =
        arguments.losses.iter().map(|l| FailureMode::parse(l)).collect::<Result<Vec<_>>>()?;
    let mut rows = Vec::new();
    for kind in arguments.kinds.iter().map(|k| ServerKind::parse(k)) {
        let kind = kind?;
        let mut ensemble = FailoverEnsemble::start(&kind, config(&arguments), arguments.clients)?;
        for mode in &losses {
            let (mut firsts, mut lasts) = (Vec::new(), Vec::new());
            for round in 0..arguments.rounds {
                let times = ensemble.measure_failover(*mode)?;
                eprintln!("{kind}, {mode}, {round}: {times:?}");
                firsts.extend(times.first().copied());
                lasts.extend(times.last().copied());
            }
            rows.push(format_table_row(&kind, &format!("{mode}, first"), firsts)?);
            rows.push(format_table_row(&kind, &format!("{mode}, last"), lasts)?);
        }
    }
    println!("{:<8} {:<28} {:>10} {:>10}", "servers", "lost, client", "median", "worst");
    rows.iter().for_each(|row| println!("{row}"));
    Ok(())
}

fn config(Arguments { tick, lines: more, .. }: &Arguments) -> Config {
    let lines = [
        &format!("tickTime={tick}"),
        "initLimit=10",
        "syncLimit=5",
        "maxSessionTimeout=120000",
        "maxClientCnxns=0",
    ];
    Config { lines: [&lines.map(str::to_owned), &more[..]].concat(), properties: Vec::new() }
}

fn format_table_row(kind: &ServerKind, what: &str, mut times: Vec<Duration>) -> Result<String> {
    times.sort();
    let worst = *times.last().context("no times")?;
    let median = times[times.len() / 2];
    let ms = |time: Duration| format!("{:.1} ms", 1000.0 * time.as_secs_f64());
    let kind = kind.to_string();
    Ok(format!("{kind:<8} {what:<28} {:>10} {:>10}", ms(median), ms(worst)))
}
