//! The thread `log-sync`, which runs a commit while the member prepares the next.

use super::primitives::sync::mpsc::{Sender, channel};
use super::primitives::thread::{self, JoinHandle, Thread};
use super::scheduler::DrivingThread;
use std::io;

/// Runs commits of type `C`, one at a time.
pub(crate) struct CommitThread<C> {
    /// Each commit, and the thread to unpark after it; `None` wakes a worker.
    commits: Sender<(C, Option<Thread>)>,
    thread: JoinHandle<()>,
}

impl<C: Send + 'static> CommitThread<C> {
    /// Starts the thread. It calls `mark_pending` after each commit, because the thread that it
    /// wakes may find the driver locked, and the lock's holder only checks the inbox.
    pub(crate) fn start(
        run: impl Fn(C) + Send + 'static,
        mark_pending: impl Fn() + Send + 'static,
        wake_worker: impl Fn() + Send + 'static,
    ) -> io::Result<Self> {
        let (commits, submitted) = channel::<(C, Option<Thread>)>();
        let thread = thread::Builder::new().name("log-sync".to_owned()).spawn(move || {
            for (commit, submitter) in submitted {
                run(commit);
                mark_pending();
                match submitter {
                    Some(thread) => thread.unpark(),
                    None => wake_worker(),
                }
            }
        })?;
        Ok(CommitThread { commits, thread })
    }

    /// Has the thread run a commit, and then wake the kind of thread that is driving now.
    pub(crate) fn submit(&self, commit: C, driving: DrivingThread) {
        let submitter = (driving == DrivingThread::SlowDisk).then(thread::current);
        self.commits.send((commit, submitter)).expect("the thread runs until `stop`");
    }

    /// Waits for the submitted commits, and ends the thread.
    pub(crate) fn stop(self) {
        drop(self.commits);
        let _ = self.thread.join(); // a panic was logged where it happened
    }
}
