//! The worker threads. Each runs a share of the client connections, and drives the member when
//! those connections have submitted work.
//!
//! Connections are futures in the worker's own runtime. The worker leaves that runtime to drive the
//! member, so its connections are paused meanwhile. If the disk blocks the worker for long,
//! the standby thread of [`crate::handover`] runs the connections.

use crate::clients::connection::{self, ClientStream, ConnectionTask};
use crate::clients::listener::{ClientAcceptor, ConnectionHandoff};
use crate::service::SharedServerState;
use crate::worker::{ConnectionCountGuard, WorkerSharedState};
use config::TlsMode;
use std::future::{Future, poll_fn};
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::thread::JoinHandle;
use tokio::net::TcpStream;
use tokio::runtime::Runtime;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::{Instant, timeout_at};

/// Starts the workers on their runtimes. Some of the workers also accept connections.
pub(crate) fn start_workers(
    state: &Arc<SharedServerState>,
    runtimes: &[Arc<Runtime>],
) -> io::Result<Vec<JoinHandle<()>>> {
    let (to, from): (Vec<_>, Vec<_>) = state.workers.iter().map(|_| unbounded_channel()).unzip();
    let start = |(number, (runtime, handoffs))| start_worker(state, number, &to, runtime, handoffs);
    runtimes.iter().zip(from).enumerate().map(start).collect()
}

/// Starts worker `number`. The first worker also runs the timer task for the member's deadline.
fn start_worker(
    state: &Arc<SharedServerState>,
    number: usize,
    to: &[UnboundedSender<ConnectionHandoff>],
    runtime: &Arc<Runtime>,
    handoffs: UnboundedReceiver<ConnectionHandoff>,
) -> io::Result<JoinHandle<()>> {
    let (state, runtime) = (Arc::clone(state), Arc::clone(runtime));
    let worker = Arc::clone(&state.workers[number]);
    if ClientAcceptor::runs_on_worker(number) {
        let _guard = runtime.enter();
        for port in &state.ports {
            runtime.spawn(ClientAcceptor::new(&state, port, number, to)?.run());
        }
    }
    runtime.spawn(receive_handoffs(Arc::clone(&state), handoffs));
    if number == 0 {
        runtime.spawn(run_member_timer(Arc::clone(&state), Arc::clone(&worker)));
    }
    std::thread::Builder::new().name(format!("worker-{number}")).spawn(move || {
        let mut has_more = false;
        while runtime.block_on(serve_connections(&worker, has_more)) == WorkerWakeReason::Drive {
            has_more = state.scheduler.drive_on_worker(&state, number);
        }
    })
}

/// Why a worker leaves its runtime.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WorkerWakeReason {
    /// The inbox has pending work for the member.
    Drive,
    /// The server is stopping, and the thread exits.
    End,
}

/// Serves connections until the member has pending work. Before returning, this function polls
/// every ready connection once more, so that all their requests form one batch.
///
/// `has_more` means that the last round left work to do. Even then the connections are polled once
/// first, so that they send the replies that the round produced.
async fn serve_connections(worker: &WorkerSharedState, has_more: bool) -> WorkerWakeReason {
    let (mut wakes, mut end) =
        (pin!(worker.waker_queue.run()), pin!(worker.stop_requested.notified()));
    let mut request = pin!(worker.drive_requested.notified());
    let (mut is_due, mut is_first) = (has_more, true);
    poll_fn(|cx| {
        // Wake the connections that got replies while this thread drove the member. They run on
        // this same thread, so waking them here needs no system call.
        let _endless: Poll<()> = wakes.as_mut().poll(cx);
        if end.as_mut().poll(cx).is_ready() {
            return Poll::Ready(WorkerWakeReason::End);
        }
        is_due = is_due || request.as_mut().poll(cx).is_ready();
        let were_served = !std::mem::take(&mut is_first);
        if is_due && were_served {
            return Poll::Ready(WorkerWakeReason::Drive);
        }
        if is_due {
            cx.waker().wake_by_ref();
        }
        Poll::Pending
    })
    .await
}

async fn receive_handoffs(
    state: Arc<SharedServerState>,
    mut handoffs: UnboundedReceiver<ConnectionHandoff>,
) {
    while let Some(ConnectionHandoff { stream, remote, permit, tls_mode }) = handoffs.recv().await {
        match TcpStream::from_std(stream) {
            Ok(stream) => spawn_connection(&state, permit, stream, remote, tls_mode),
            Err(error) => {
                tracing::warn!(%remote, %error, "cannot set up an accepted connection");
                state.limits.remove_connection(remote.ip());
            }
        }
    }
}

/// Spawns a connection's task, on the thread of the worker that it was assigned to. With TLS, the
/// handshake runs first.
pub(crate) fn spawn_connection(
    state: &Arc<SharedServerState>,
    permit: ConnectionCountGuard,
    stream: TcpStream,
    remote: SocketAddr,
    mode: TlsMode,
) {
    let shared = Arc::clone(state);
    match mode {
        TlsMode::Plain => {
            tokio::spawn(ConnectionTask::new(shared, permit, ClientStream::Plain(stream), remote));
        }
        TlsMode::Tls => connection::begin_handshake(state, permit, stream, remote, mode),
        TlsMode::Both => {
            tokio::spawn(connection::detect_tls(shared, permit, stream, remote));
        }
    }
}

/// Puts a timer expiry into the inbox whenever the member's deadline passes.
async fn run_member_timer(state: Arc<SharedServerState>, worker: Arc<WorkerSharedState>) {
    loop {
        let Some(deadline) = state.deadline.get() else {
            state.deadline_changed.notified().await;
            continue;
        };
        let at = Instant::from_std(state.clock.instant_of(deadline));
        if timeout_at(at, state.deadline_changed.notified()).await.is_err() {
            state.inbox.timer_expired();
            worker.drive_requested.notify_one();
            state.deadline_changed.notified().await; // until the next round has set a new deadline
        }
    }
}

#[cfg(test)]
mod tests {
    use super::run_member_timer;
    use crate::process::build_worker_runtime;
    use crate::server;
    use std::sync::Arc;
    use std::time::Duration;
    use tokio::task::yield_now;
    use tokio::time::timeout;

    #[test]
    fn timer_fires_for_a_deadline_that_moved_earlier() {
        let runtime = build_worker_runtime().unwrap();
        let state = server::build_test_service(std::slice::from_ref(&runtime));
        let worker = Arc::clone(&state.workers[0]);
        runtime.block_on(async {
            state.deadline.set(Some(state.clock.now() + Duration::from_hours(1)));
            tokio::spawn(run_member_timer(Arc::clone(&state), Arc::clone(&worker)));
            yield_now().await;
            let near = state.clock.now() + Duration::from_millis(5);
            assert!(state.deadline.set(Some(near)));
            state.deadline_changed.notify_one();
            let requested =
                timeout(Duration::from_mins(1), worker.drive_requested.notified()).await;
            assert!(
                requested.is_ok() && state.clock.now() >= near && state.inbox.has_pending_work()
            );
        });
    }
}
