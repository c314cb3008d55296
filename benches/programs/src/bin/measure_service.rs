//! Measures the throughput and memory of one `quorate tx serve`, with stateless participants.
//!
//! ```text
//! cargo build --release
//! cargo run --release -p measurements --bin measure_service -- \
//!     target/release/quorate [COUNT [keys]]
//! ```
//! Each transaction has two steps, each with a try and a confirm. It therefore takes four API
//! requests and four calls to participants. With the argument `keys`, each transaction also has an
//! idempotency key. The ensemble is one durable server. Linux only.

#[path = "../plain_http.rs"]
mod plain_http;

use plain_http::{Result, participate, post};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use test_env::free_port;
use tokio::io::BufReader;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

/// A child process that is killed when it is dropped.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Process {
    /// Starts a command, and waits until it listens at this address.
    async fn start(command: &mut Command, address: &str) -> Result<Process> {
        let mut process = Process(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?);
        while TcpStream::connect(address).await.is_err() {
            if let Some(status) = process.0.try_wait()? {
                return Err(format!("{command:?}: {status}").into());
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Ok(process)
    }

    fn memory(&self) -> Result<String> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.0.id()))?;
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
        Ok(line.unwrap_or_default().trim().to_owned())
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let quorate = arguments.first().ok_or("expected the path of quorate")?;
    let count: u64 = arguments.get(1).map_or(Ok(1_000_000), |count| count.parse())?;
    let has_keys = arguments.get(2).is_some_and(|word| word == "keys");

    let (directory, port, api) =
        (tempfile::tempdir()?, free_port(), format!("127.0.0.1:{}", free_port()));
    let (config, servers) = (directory.path().join("zoo.cfg"), format!("127.0.0.1:{port}"));
    let data = directory.path().display();
    std::fs::write(
        &config,
        format!("dataDir={data}\nclientPort={port}\nclientPortAddress=127.0.0.1\n"),
    )?;
    let ensemble = Process::start(Command::new(quorate).arg("serve").arg(config), &servers).await?;
    let participants = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}/", participants.local_addr()?);
    let confirms = Arc::new(AtomicU64::new(0));
    tokio::spawn(participate(participants, ": confirm\r", Arc::clone(&confirms)));
    let mut serve = Command::new(quorate);
    serve.args(["tx", "serve", "--no-databases", "--server", &servers]);
    let server = Process::start(serve.args(["--http", &api, "--allow", &url]), &api).await?;

    let (began, next) = (Instant::now(), Arc::new(AtomicU64::new(0)));
    for end in (1..=10).map(|tenth| count * tenth / 10) {
        let (round, first, mut clients) =
            (Instant::now(), next.load(Ordering::Relaxed), JoinSet::new());
        for _ in 0..CLIENTS {
            let (api, url, next) = (api.clone(), url.clone(), Arc::clone(&next));
            clients.spawn(async move {
                let mut stream = BufReader::new(TcpStream::connect(api).await?);
                let take = |number| (number < end).then_some(number + 1);
                while let Ok(number) = next.try_update(Ordering::Relaxed, Ordering::Relaxed, take) {
                    transact(&mut stream, &url, has_keys.then_some(number)).await?;
                }
                Result::Ok(())
            });
        }
        clients.join_all().await.into_iter().collect::<Result<()>>()?;
        let rate = (end - first) as f64 / round.elapsed().as_secs_f64();
        println!(
            "{end}: {rate:.0}/s, server {}, ensemble {}",
            server.memory()?,
            ensemble.memory()?
        );
    }
    let (rate, confirms) =
        (count as f64 / began.elapsed().as_secs_f64(), confirms.load(Ordering::Relaxed));
    println!("{count} transactions, {confirms} confirms, {rate:.0}/s");
    Ok(())
}

async fn transact(stream: &mut BufReader<TcpStream>, url: &str, key: Option<u64>) -> Result<()> {
    let begin = key.map_or_default(|key| format!(r#"{{"key":"order {key}"}}"#));
    let begun = post(stream, "/v1/transactions", &begin).await?;
    let id = begun.split('"').nth(3).ok_or("no ID")?;
    for name in ["stock", "bill"] {
        let call = format!(r#"{{"url":"{url}","body":{{"item":7}}}}"#);
        let step = format!(r#"{{"name":"{name}","try":{call},"confirm":{call},"cancel":{call}}}"#);
        post(stream, &format!("/v1/transactions/{id}/steps"), &step).await?;
    }
    let ended = post(stream, &format!("/v1/transactions/{id}/commit"), "").await?;
    if ended.contains("\"committ") { Ok(()) } else { Err(ended.into()) }
}

const CLIENTS: usize = 128;
