//! Reading. All connections of a worker read into one thread-local buffer, so each connection only
//! has to store an incomplete frame.

use super::{ConnectionTask, TaskLoopAction};
use std::cell::RefCell;
use std::task::{Context, Poll};
use tokio::io::ReadBuf;

thread_local! {
    static SCRATCH: RefCell<Vec<u8>> = RefCell::new(vec![0; SCRATCH_SIZE]);
}

impl ConnectionTask {
    /// Reads once, and feeds the bytes to the connection.
    pub(super) fn read(&mut self, cx: &mut Context<'_>) -> Poll<TaskLoopAction> {
        if self.input.len() >= SCRATCH_SIZE && !self.reserve_request_buffer() {
            return Poll::Ready(TaskLoopAction::Again);
        }
        SCRATCH.with_borrow_mut(|scratch| {
            let mut buffer = ReadBuf::new(scratch);
            match self.stream.poll_read(cx, &mut buffer) {
                Poll::Ready(Ok(())) => Poll::Ready(self.handle_received_bytes(buffer.filled())),
                Poll::Ready(Err(_)) => Poll::Ready(TaskLoopAction::End),
                Poll::Pending => {
                    self.mark_awaiting_client();
                    Poll::Pending
                }
            }
        })
    }

    fn handle_received_bytes(&mut self, bytes: &[u8]) -> TaskLoopAction {
        if bytes.is_empty() {
            self.at_end = true;
            return TaskLoopAction::Again;
        }
        if self.input.is_empty() {
            return self.feed_buffered_input(bytes);
        }
        // The buffer grows by the bytes received, never by a length that the client claims.
        let size = self.input.len() + bytes.len();
        if size > self.input.capacity() {
            let capacity = (2 * self.input.len()).min(self.input_bytes_needed).max(size);
            self.input.reserve_exact(capacity - self.input.len());
        }
        self.input.extend_from_slice(bytes);
        self.record_receive_progress();
        if self.input.len() < self.input_bytes_needed {
            return TaskLoopAction::Again;
        }
        self.feed_buffered_input(&[])
    }
}

/// Bytes per read: the usual size of a socket buffer.
pub(super) const SCRATCH_SIZE: usize = 64 << 10;
