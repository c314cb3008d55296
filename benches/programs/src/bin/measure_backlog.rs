//! Measures a running `quorate tx serve` while many sagas wait for a service that is down.
//!
//! ```text
//! cargo run --release -p measurements --bin measure_backlog -- SERVER PID ENSEMBLE COUNT [SECONDS]
//! ```
//! `SERVER` and `ENSEMBLE` are `IP:PORT`, and `PID` is the server's process on this Linux machine.
//! This program serves two services, at the ports 8081 and 8082 of 127.0.0.1, which the server must
//! allow. The second one refuses connections until the sagas have waited for `SECONDS`.

#[path = "../plain_http.rs"]
mod plain_http;

use plain_http::{Result, participate, post};
use quorate_client::Client;
use serde_json::json;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::{Duration, Instant};
use tokio::io::BufReader;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::sleep;

/// What the server and the ensemble have done so far.
struct Usage {
    at: Instant,
    cpu_seconds: f64,
    resident_mib: u64,
    /// The ensemble's last zxid.
    writes: i64,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [server, pid, ensemble, count, rest @ ..] = &arguments[..] else {
        return Err("expected SERVER PID ENSEMBLE COUNT".into());
    };
    let count: u32 = count.parse()?;
    let time = Duration::from_secs(rest.first().map_or(Ok(60), |seconds| seconds.parse())?);
    let client = Client::connect(ensemble).await?;
    serve(HEALTHY).await?;
    println!("no backlog: a saga takes {:.1?}", median_latency(server, "before").await?);

    let (began, mut submitters) = (Instant::now(), JoinSet::new());
    for first in 0..SUBMITTERS {
        submitters.spawn(submit_orders(server.clone(), first, count));
    }
    submitters.join_all().await.into_iter().collect::<Result<()>>()?;
    println!("{count} sagas submitted in {:.1?}", began.elapsed());
    // Each saga is called once before it only waits.
    while writes_within(&client, pid, Duration::from_secs(2)).await? > 200 {}

    let before = Usage::read(&client, pid).await?;
    sleep(time).await;
    let after = Usage::read(&client, pid).await?;
    let seconds = (after.at - before.at).as_secs_f64();
    println!(
        "waiting: {:.1} writes/s, {:.1} % of a processor, {} MiB; another saga takes {:.1?}",
        (after.writes - before.writes) as f64 / seconds,
        100.0 * (after.cpu_seconds - before.cpu_seconds) / seconds,
        after.resident_mib,
        median_latency(server, "during").await?
    );

    serve(DOWN).await?;
    let began = Instant::now();
    while client.exists(OPEN).await?.is_some_and(|stat| stat.num_children > 0) {
        sleep(Duration::from_millis(100)).await;
    }
    println!("drained in {:.1?}", began.elapsed());
    Ok(())
}

impl Usage {
    async fn read(client: &Client, pid: &str) -> Result<Usage> {
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
        // The numbers are those of proc(5), for clock ticks of 10 ms and pages of 4 KiB.
        let field = |number: usize| stat.split(' ').nth(number - 1).unwrap_or("").parse::<u64>();
        Ok(Usage {
            at: Instant::now(),
            cpu_seconds: (field(14)? + field(15)?) as f64 / 100.0,
            resident_mib: field(24)? / 256,
            writes: client.set("/", "", None).await?.mzxid,
        })
    }
}

async fn writes_within(client: &Client, pid: &str, time: Duration) -> Result<i64> {
    let before = Usage::read(client, pid).await?;
    sleep(time).await;
    Ok(Usage::read(client, pid).await?.writes - before.writes)
}

async fn serve(address: &str) -> Result<()> {
    let calls = Arc::new(AtomicU64::new(0));
    tokio::spawn(participate(TcpListener::bind(address).await?, "op=action", calls));
    Ok(())
}

async fn submit_orders(server: String, first: u32, count: u32) -> Result<()> {
    let mut stream = BufReader::new(TcpStream::connect(server).await?);
    for number in (first..count).step_by(SUBMITTERS as usize) {
        post(&mut stream, SUBMIT, &saga(&format!("order-{number}"), DOWN).to_string()).await?;
    }
    Ok(())
}

/// The latency of sagas that call only the healthy service.
async fn median_latency(server: &str, name: &str) -> Result<Duration> {
    let mut stream = BufReader::new(TcpStream::connect(server).await?);
    let mut times = Vec::new();
    for number in 0..500 {
        let mut saga = saga(&format!("{name}-{number}"), HEALTHY);
        saga["wait_result"] = true.into();
        let began = Instant::now();
        post(&mut stream, SUBMIT, &saga.to_string()).await?;
        times.push(began.elapsed());
    }
    times.sort();
    Ok(times[times.len() / 2])
}

/// A saga that calls the healthy service, and then `second`.
fn saga(gid: &str, second: &str) -> serde_json::Value {
    let step = |at| json!({ "action": format!("http://{at}/do"), "compensate": format!("http://{at}/undo") });
    let (steps, payloads) = ([HEALTHY, second].map(step), [r#"{"amount":30}"#; 2]);
    json!({ "gid": gid, "trans_type": "saga", "steps": steps, "payloads": payloads })
}

const HEALTHY: &str = "127.0.0.1:8081";
const DOWN: &str = "127.0.0.1:8082";
const SUBMIT: &str = "/api/dtmsvr/submit";
const OPEN: &str = "/quorate/tx/dtm/open";
const SUBMITTERS: u32 = 32;
