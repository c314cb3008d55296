//! Acquires the lock, and runs the command for as long as the lock is held.

use crate::connect::block_on_new_runtime;
use crate::lock::child::SupervisedChild;
use crate::lock::{
    EXIT_LOCK_BUSY, EXIT_LOCK_FAILED, ElectArguments, GuardedCommand, LockArguments,
    LockTargetArguments,
};
use anyhow::{Context, Result, ensure};
use quorate_client::{Client, ClientSessionStatus, Contender, Error, Lock, LockGuard};
use rustix::process::Signal;
use std::convert::Infallible;
use std::io::{IsTerminal, stderr};
use std::time::Duration;
use tokio::signal::unix::{self, SignalKind, signal};
use tokio::time::{Instant, timeout};

pub(crate) fn lock(arguments: &LockArguments) -> Result<u8> {
    block_on_new_runtime(async {
        let mut signals = ShutdownSignals::install()?;
        let LockArguments { line, wait, tries, shared, work: command } = arguments;
        let wait = if *tries { Some(Duration::ZERO) } else { *wait };
        let begun = Instant::now();
        let client = line.connect(wait.filter(|wait| !wait.is_zero()), &mut signals).await?;
        let Some(client) = client else { return Ok(EXIT_INTERRUPTED) };
        let lock = if *shared { client.read_lock(&line.path) } else { client.lock(&line.path) };
        let lock = line.configure(lock);
        let outcome = async {
            let taken = tokio::select! {
                taken = acquire(&lock, wait, begun) => taken,
                never = announce_wait(&lock, &line.path) => match never {},
                () = wait_until_disconnected(&client) => Err(Error::Unreachable),
                _ = signals.next() => return Ok(EXIT_INTERRUPTED),
            };
            if let Some(guard) = taken.with_context(|| line.path.clone())? {
                if stderr().is_terminal() && begun.elapsed() > QUIET_WAIT {
                    announce(format!("holding {} until the command exits", line.path)).await;
                }
                return run_while_held(&client, guard, command, &mut signals).await;
            }
            ensure!(client.status().is_connected(), "{}: {}", line.path, Error::Unreachable);
            let contenders = timeout(ANSWER_TIME, lock.contenders()).await;
            let holder = contenders.ok().and_then(|all| all.ok()?.into_iter().next());
            eprintln!("quorate: {} is held{}", line.path, describe_holder(holder));
            Ok(EXIT_LOCK_BUSY)
        };
        let outcome = outcome.await;
        close_session(client).await;
        outcome
    })
}

async fn acquire(
    lock: &Lock,
    wait: Option<Duration>,
    begun: Instant,
) -> Result<Option<LockGuard>, Error> {
    match wait {
        None => lock.take().await.map(Some),
        Some(Duration::ZERO) => lock.try_take().await,
        Some(wait) => lock.take_within(wait.saturating_sub(begun.elapsed())).await,
    }
}

/// Prints from another thread. A full pipe must not stall the session, or keep a command running
/// without its lock.
async fn announce(line: String) {
    let _ = tokio::task::spawn_blocking(move || crate::connect::print_advice(&line)).await;
}

/// Tells a user at a terminal why the command has not started. For a cron job, waiting is no news.
async fn announce_wait(lock: &Lock, path: &str) -> Infallible {
    tokio::time::sleep(QUIET_WAIT).await;
    if stderr().is_terminal()
        && let Ok(contenders) = lock.contenders().await
        && contenders.len() > 1
    {
        let holder = describe_holder(contenders.into_iter().next());
        announce(format!("waiting for {path}, which is held{holder}")).await;
    }
    std::future::pending().await
}

/// Completes when the client has been disconnected for a whole session timeout.
async fn wait_until_disconnected(client: &Client) {
    let mut status = client.subscribe();
    while status.wait_for(|status| !status.is_connected()).await.is_ok() {
        let limit = client.status().session_timeout;
        if timeout(limit, status.wait_for(ClientSessionStatus::is_connected)).await.is_err() {
            return;
        }
    }
    // The session has ended. Never complete, because the pending calls will report the reason.
    std::future::pending().await
}

/// Closes the session. If the server does not respond, the session expires after its timeout.
async fn close_session(client: Client) {
    let _ = timeout(ANSWER_TIME, client.close()).await;
}

/// Describes the holder of the lock, if known.
fn describe_holder(holder: Option<Contender>) -> String {
    let Some(holder) = holder else { return String::new() };
    let owner = String::from_utf8_lossy(&holder.owner).into_owned();
    let owner = if owner.is_empty() { holder.path } else { owner.escape_debug().to_string() };
    format!(" by {owner}")
}

/// Contends for leadership repeatedly, until a signal arrives.
pub(crate) fn elect(arguments: &ElectArguments) -> Result<u8> {
    block_on_new_runtime(async {
        let mut signals = ShutdownSignals::install()?;
        let ElectArguments { target, command } = arguments;
        let mut pause = RETRY_DELAY.0;
        loop {
            let begun = Instant::now();
            match run_as_leader(target, command, &mut signals).await {
                Ok(Some(code)) => return Ok(code),
                Ok(None) => {}
                Err(error) => eprintln!("quorate: {error:#}"),
            }
            // Back off, so that a command that exits immediately does not keep the machines busy.
            pause = if begun.elapsed() > RETRY_DELAY.1 {
                RETRY_DELAY.0
            } else {
                (2 * pause).min(RETRY_DELAY.1)
            };
            tokio::select! {
                () = tokio::time::sleep(pause) => {}
                _ = signals.next() => return Ok(EXIT_INTERRUPTED),
            }
        }
    })
}

/// Serves one term as leader. Returns the exit code if a signal ended the term.
async fn run_as_leader(
    line: &LockTargetArguments,
    command: &GuardedCommand,
    signals: &mut ShutdownSignals,
) -> Result<Option<u8>> {
    let Some(client) = line.connect(None, signals).await? else {
        return Ok(Some(EXIT_INTERRUPTED));
    };
    let leadership = line.configure(client.leadership(&line.path));
    let taken = tokio::select! {
        taken = leadership.take() => Some(taken.with_context(|| line.path.clone())?),
        never = announce_wait(&leadership, &line.path) => match never {},
        _ = signals.next() => None,
    };
    let Some(guard) = taken else {
        close_session(client).await;
        return Ok(Some(EXIT_INTERRUPTED));
    };
    eprintln!("quorate: leading {} with token {}", line.path, guard.token());
    let code = run_while_held(&client, guard, command, signals).await?;
    close_session(client).await;
    if signals.received {
        return Ok(Some(code));
    }
    eprintln!("quorate: the command exited with {code}: releasing leadership");
    Ok(None)
}

/// Runs the command until it exits, the lock is lost, or a signal arrives. The lock is released
/// only after the command has exited.
async fn run_while_held(
    client: &Client,
    guard: LockGuard,
    command: &GuardedCommand,
    signals: &mut ShutdownSignals,
) -> Result<u8> {
    let session_timeout = client.status().session_timeout;
    // The margin is the time reserved for killing the command.
    let (grace, margin) = (command.grace_period(session_timeout), session_timeout / 20);
    let mut child = SupervisedChild::start(&command.command, guard.token(), grace)?;
    let ending = loop {
        tokio::select! {
            code = child.wait_for_exit() => break Ok(code?),
            loss = guard.lost() => break Err(loss.to_string()),
            () = wait_until_near_expiry(&guard, grace + margin) => {
                break Err("no server responded in time".to_owned());
            }
            signal = signals.next() => child.signal(signal),
        }
    };
    let code = match ending {
        Ok(code) => code,
        Err(reason) => {
            let stop = child.stop(guard.certain_for().saturating_sub(margin));
            tokio::join!(announce(format!("stopping the command: {reason}")), stop).1?;
            return Ok(EXIT_LOCK_FAILED);
        }
    };
    // Limit the wait for the release. If the release does not complete, session expiry frees the
    // lock anyway.
    let limit = if signals.received { ANSWER_TIME } else { guard.certain_for() };
    tokio::select! {
        released = timeout(limit, guard.release()) => released.unwrap_or(Ok(()))?,
        _ = signals.next() => {}
    }
    Ok(code)
}

/// Completes when the session is guaranteed to last for only `reserve` more.
async fn wait_until_near_expiry(guard: &LockGuard, reserve: Duration) {
    while let Some(time) = guard.certain_for().checked_sub(reserve) {
        // Sleep in short steps: timers pause while the machine is suspended, but the session
        // timeout does not.
        tokio::time::sleep(time.min(Duration::from_secs(1))).await;
    }
}

impl LockTargetArguments {
    fn configure(&self, lock: Lock) -> Lock {
        let lock = lock.owner(self.owner_text());
        match self.layout {
            Some(layout) => lock.layout(layout.naming_scheme()),
            None => lock,
        }
    }

    /// Opens a session. Returns `None` if a signal arrives first.
    async fn connect(
        &self,
        limit: Option<Duration>,
        signals: &mut ShutdownSignals,
    ) -> Result<Option<Client>> {
        let limit = limit.unwrap_or(Duration::MAX).min(self.access.timeout());
        let connect = self.access.client_builder(&self.server)?.connect_timeout(limit).connect();
        tokio::select! {
            client = connect => Ok(Some(client.with_context(|| self.server.clone())?)),
            _ = signals.next() => Ok(None),
        }
    }

    fn owner_text(&self) -> String {
        let host = platform::host_name();
        self.owner.clone().unwrap_or_else(|| format!("{host} {}", std::process::id()))
    }
}

/// The signals that ask this process to exit. They are forwarded to the command, and the lock is
/// released after the command exits.
pub(crate) struct ShutdownSignals {
    terminate: unix::Signal,
    interrupt: unix::Signal,
    hangup: unix::Signal,
    /// Whether a signal has been received.
    received: bool,
}

impl ShutdownSignals {
    pub(crate) fn install() -> Result<ShutdownSignals> {
        Ok(ShutdownSignals {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            hangup: signal(SignalKind::hangup())?,
            received: false,
        })
    }

    pub(crate) async fn next(&mut self) -> Signal {
        let signal = tokio::select! {
            _ = self.terminate.recv() => Signal::TERM,
            _ = self.interrupt.recv() => Signal::INT,
            _ = self.hangup.recv() => Signal::HUP,
        };
        self.received = true;
        signal
    }
}

/// The exit code that shells report for a process terminated by SIGINT.
const EXIT_INTERRUPTED: u8 = 130;
/// A wait for the lock that is shorter than this is not announced.
const QUIET_WAIT: Duration = Duration::from_millis(500);
/// How long to wait on exit for a response that is not essential.
const ANSWER_TIME: Duration = Duration::from_secs(2);
/// The minimum and maximum backoff before this process contends for leadership again.
const RETRY_DELAY: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(30));
