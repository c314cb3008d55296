//! Lets a task with a lot of work yield to the sockets of its worker.
//!
//! A task that merely wakes itself is polled up to 61 more times before Tokio checks any socket, or
//! lets the worker drive the member. A link that sends its backlog to a new member would then delay
//! every client for tens of milliseconds.

use std::future::Future;
use std::pin::pin;
use std::task::{Context, Poll};
use tokio::task::yield_now;

/// Returns `Pending`, and has the task polled again after the runtime has checked its sockets.
pub(crate) fn yield_to_sockets<T>(cx: &mut Context<'_>) -> Poll<T> {
    // The first poll hands the waker to the runtime, which keeps it after this future is dropped.
    if pin!(yield_now()).poll(cx).is_ready() {
        cx.waker().wake_by_ref();
    }
    Poll::Pending
}

#[cfg(test)]
mod tests {
    use super::yield_to_sockets;
    use std::future::poll_fn;
    use std::io::Write;
    use std::os::unix::net::UnixStream;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::task::Poll;
    use std::time::Duration;
    use tokio::time::timeout;

    #[test]
    fn busy_task_lets_a_ready_socket_go_first_and_then_continues() {
        const POLLS: usize = 200;
        crate::process::build_worker_runtime().unwrap().block_on(async {
            let (mut sender, receiver) = UnixStream::pair().unwrap();
            receiver.set_nonblocking(true).unwrap();
            let receiver = tokio::net::UnixStream::from_std(receiver).unwrap();
            let polls = Arc::new(AtomicUsize::new(0));
            let count = Arc::clone(&polls);
            let busy = tokio::spawn(poll_fn(move |cx| {
                match count.fetch_add(1, Ordering::SeqCst) {
                    0 => sender.write_all(b"x").unwrap(),
                    POLLS => return Poll::Ready(()),
                    _ => {}
                }
                yield_to_sockets(cx)
            }));
            receiver.readable().await.unwrap();
            assert_eq!(polls.load(Ordering::SeqCst), 1);
            timeout(Duration::from_mins(1), busy).await.expect("the task is woken").unwrap();
        });
    }
}
