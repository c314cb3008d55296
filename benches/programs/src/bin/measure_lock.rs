//! Many clients contend for one lock. Each client requests the lock again immediately after
//! releasing it.
//!
//! `cargo run --release -p measurements --bin measure_lock -- HOSTS CLIENTS`
//!
//! The program prints `ready` once the number of acquisitions has reached the number of clients.
//! After that, it prints the total number of acquisitions so far for each line that it reads from
//! stdin. It exits at the end of the input.

use quorate_client::{Client, Error};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

#[tokio::main]
async fn main() -> Result<(), Error> {
    let mut words = std::env::args().skip(1);
    let hosts = words.next().unwrap_or_else(|| "localhost:2181".to_owned());
    let clients: u64 = words.next().and_then(|word| word.parse().ok()).unwrap_or(10);
    let taken = Arc::new(AtomicU64::new(0));
    for _ in 0..clients {
        let client = Client::connect(&hosts).await?;
        let (lock, taken) = (client.lock("/turns"), Arc::clone(&taken));
        tokio::spawn(async move {
            while let Ok(guard) = lock.take().await {
                taken.fetch_add(1, Ordering::Relaxed);
                drop(guard);
            }
        });
    }
    while taken.load(Ordering::Relaxed) < clients {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    println!("ready");
    for _ in std::io::stdin().lines() {
        println!("{}", taken.load(Ordering::Relaxed));
    }
    Ok(())
}
