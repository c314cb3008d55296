//! Short-lived sessions of the Rust client. Each takes a lock, writes a large value under it, and
//! leaves an ephemeral znode and a watch behind. Some sessions are closed, and the others expire.

use crate::ensemble::{Ensemble, SERVE_TIME_MAX};
use crate::operator::wait_within;
use anyhow::{Result, anyhow, ensure};
use base::Rng;
use quorate_client::{Client, Error, Transaction, ZnodeMode};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// One client in the network namespace of each member.
pub(super) struct SessionLoad {
    clients: Vec<JoinHandle<Result<usize>>>,
    stop: Arc<AtomicBool>,
}

impl SessionLoad {
    pub(super) fn start(ensemble: &Ensemble, rng: &mut Rng) -> SessionLoad {
        let addresses: Vec<_> = ensemble.addresses().iter().map(ToString::to_string).collect();
        let stop = Arc::new(AtomicBool::new(false));
        let start_client = |n| {
            let (servers, stop, rng) = (addresses.join(","), Arc::clone(&stop), rng.fork());
            let namespace = ensemble.namespace(n).cloned();
            thread::spawn(move || {
                namespace.map_or(Ok(()), |namespace| namespace.enter())?;
                run_client(&servers, &stop, rng)
            })
        };
        SessionLoad { clients: (0..ensemble.size()).map(start_client).collect(), stop }
    }

    /// Stops the clients, and waits until their sessions' znodes are gone. Returns the number of
    /// writes under the lock.
    pub(super) fn finish(mut self, ensemble: &Ensemble) -> Result<usize> {
        self.stop.store(true, Ordering::Relaxed);
        let mut writes = 0;
        for client in self.clients.drain(..) {
            writes += client.join().map_err(|_| anyhow!("a client panicked"))??;
        }
        ensure!(writes > 0, "no client could write under the lock");
        wait_within(SERVE_TIME_MAX, "the abandoned sessions expire", || {
            // The listing fails if a znode disappears meanwhile.
            let paths = ensemble.run_in_namespace(0, || ensemble.znode_paths(0));
            let is_owned =
                |path: &String| path.starts_with("/lock/") || path.starts_with(EPHEMERAL);
            Ok(paths.is_ok_and(|paths| !paths.iter().any(is_owned)))
        })?;
        Ok(writes)
    }
}

impl Drop for SessionLoad {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
    }
}

fn run_client(servers: &str, stop: &AtomicBool, mut rng: Rng) -> Result<usize> {
    let mut writes = 0;
    while !stop.load(Ordering::Relaxed) {
        // Dropping the runtime abandons the session, as a crash of the client would.
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let session =
            async { tokio::time::timeout(TIME_MAX, run_session(servers, &mut rng)).await };
        // During faults, any request may fail or hang.
        if let Ok(Ok((previous, token))) = runtime.block_on(session) {
            ensure!(previous < token, "the holder {token} overwrote the later holder {previous}");
            writes += 1;
        }
        drop(runtime);
        thread::sleep(PAUSE);
    }
    Ok(writes)
}

/// Replaces the fencing token in a znode by this session's token. Returns both tokens.
async fn run_session(servers: &str, rng: &mut Rng) -> Result<(i64, i64), Error> {
    let client = Client::builder(servers).session_timeout(SESSION_TIMEOUT).connect().await?;
    client.create_all(STORE).await?;
    let _watch = client.watch_recursive(STORE).await?;
    client.create(EPHEMERAL, vec![0; VALUE_BYTES]).mode(ZnodeMode::EphemeralSequential).await?;
    let guard = client.lock("/lock").take().await?;
    let (token, (stored, stat)) = (guard.token(), client.get(STORE).await?);
    let previous = stored.first_chunk().map_or(0, |bytes| i64::from_be_bytes(*bytes));
    let value = [&token.to_be_bytes()[..], &[0; VALUE_BYTES]].concat();
    guard.write(Transaction::new().set(STORE, value, Some(stat.version))).await?;
    if !rng.one_in(10) {
        guard.release().await?;
    }
    if rng.one_in(2) {
        client.close().await;
    }
    Ok((previous, token))
}

const STORE: &str = "/store";
const EPHEMERAL: &str = "/session-";
const VALUE_BYTES: usize = 4096;
const SESSION_TIMEOUT: Duration = Duration::from_secs(2);
/// The time after which a client gives up its session.
const TIME_MAX: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(200);
