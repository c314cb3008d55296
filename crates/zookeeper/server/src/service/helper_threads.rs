//! Starts the two threads that take over from the workers when the disk is slow. See
//! [`crate::handover`].

use crate::service::SharedServerState;
use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::thread::{Builder, JoinHandle};
use tokio::runtime::Runtime;

/// Starts the thread that drives the member while commits are slow.
pub(crate) fn start_slow_disk(state: &Arc<SharedServerState>) -> io::Result<JoinHandle<()>> {
    let host = Arc::clone(state);
    let run = move || host.scheduler.run_slow_disk(&host);
    let thread = Builder::new().name("slow-disk".to_owned()).spawn(run)?;
    state.scheduler.slow_disk.register(thread.thread());
    Ok(thread)
}

/// Starts the standby thread, for workers that run on these runtimes.
pub(crate) fn start_standby(
    state: &Arc<SharedServerState>,
    runtimes: &[Arc<Runtime>],
) -> io::Result<JoinHandle<()>> {
    assert_eq!(runtimes.len(), state.workers.len(), "each worker has a runtime");
    let (host, runtimes) = (Arc::clone(state), runtimes.to_vec());
    let thread = Builder::new().name("standby-worker".to_owned()).spawn(move || {
        host.scheduler.standby.run(|worker, mut returned| {
            let mut wakes = pin!(host.workers[worker].waker_queue.run());
            runtimes[worker].block_on(poll_fn(|cx| {
                let _endless: Poll<()> = wakes.as_mut().poll(cx);
                returned.as_mut().poll(cx)
            }));
        });
    })?;
    state.scheduler.standby.thread.register(thread.thread());
    Ok(thread)
}
