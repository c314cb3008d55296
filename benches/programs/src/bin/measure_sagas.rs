//! Measures sagas of DTM's protocol, on a running `quorate tx serve` or DTM.
//!
//! ```text
//! cargo run --release -p measurements --bin measure_sagas -- SERVER SERVICE [SECONDS]
//! ```
//! Both arguments are `IP:PORT`. This program serves a stateless service at the second one, which
//! the server must allow. Each saga has two steps, and its client waits for the result.

#[path = "../plain_http.rs"]
mod plain_http;

use plain_http::{Result, participate, post};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime};
use tokio::io::BufReader;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [server, service, rest @ ..] = &arguments[..] else {
        return Err("expected the addresses of the server and of the service".into());
    };
    let time = Duration::from_secs(rest.first().map_or(Ok(5), |seconds| seconds.parse())?);
    let actions = Arc::new(AtomicU64::new(0));
    tokio::spawn(participate(TcpListener::bind(service).await?, "op=action", Arc::clone(&actions)));
    for count in [1, 32] {
        let (began, mut clients) = (Instant::now(), JoinSet::new());
        for client in 0..count {
            clients.spawn(submit_sagas(server.clone(), service.clone(), client, began + time));
        }
        let mut times = clients.join_all().await.into_iter().collect::<Result<Vec<_>>>()?.concat();
        let rate = times.len() as f64 / began.elapsed().as_secs_f64();
        let calls = actions.swap(0, Ordering::Relaxed);
        if calls < 2 * times.len() as u64 {
            return Err(format!("{} sagas have made only {calls} calls", times.len()).into());
        }
        times.sort();
        let [median, slow] = [50, 99].map(|percent| times[times.len() * percent / 100]);
        println!(
            "{count} clients: {rate:.0} sagas/s, median {median:.1?}, 99th percentile {slow:.1?}"
        );
    }
    Ok(())
}

/// Returns the latency of each saga.
async fn submit_sagas(
    server: String,
    service: String,
    client: u32,
    end: Instant,
) -> Result<Vec<Duration>> {
    let mut stream = BufReader::new(TcpStream::connect(server).await?);
    let run = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH)?.as_millis();
    let (url, mut times) = (format!("http://{service}/"), Vec::new());
    while times.is_empty() || Instant::now() < end {
        let saga = serde_json::json!({
            "gid": format!("{run}-{client}-{}", times.len()),
            "trans_type": "saga",
            "steps": vec![serde_json::json!({ "action": url, "compensate": url }); 2],
            "payloads": vec![r#"{"amount":30}"#; 2],
            "wait_result": true,
        });
        let began = Instant::now();
        post(&mut stream, "/api/dtmsvr/submit", &saga.to_string()).await?;
        times.push(began.elapsed());
    }
    Ok(times)
}
