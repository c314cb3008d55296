//! Removes old snapshots and logs at intervals (`autopurge.purgeInterval`), on a thread of its own.

use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;
use storage::{Dirs, Disk};

/// The thread that purges. Dropping this ends it, after a purge that is under way.
pub(crate) struct Purge {
    stop: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Purge {
    /// Starts the thread. It purges at once, and then after every `interval`.
    pub(crate) fn start<D>(
        disk: D,
        dirs: Dirs,
        retain: usize,
        interval: Duration,
    ) -> std::io::Result<Purge>
    where
        D: Disk + Send + 'static,
    {
        let (stop, stopped) = channel();
        let thread = std::thread::Builder::new()
            .name("purge".to_owned())
            .spawn(move || run(&disk, &dirs, retain, interval, &stopped))?;
        Ok(Purge { stop: Some(stop), thread: Some(thread) })
    }
}

impl Drop for Purge {
    fn drop(&mut self) {
        self.stop = None;
        if let Some(thread) = self.thread.take() {
            let _ = thread.join(); // a purge that panicked has nothing to tell
        }
    }
}

fn run<D: Disk>(disk: &D, dirs: &Dirs, retain: usize, interval: Duration, stopped: &Receiver<()>) {
    loop {
        match storage::purge(disk, dirs, retain) {
            Ok(removed) => {
                for path in &removed {
                    tracing::info!(path = %path.display(), "Removing file: {}", path.display());
                }
                tracing::info!(removed = removed.len(), retain, "Purge task completed.");
            }
            Err(error) => tracing::error!(%error, "purging failed; it will be retried later"),
        }
        match stopped.recv_timeout(interval) {
            Err(RecvTimeoutError::Timeout) => {}
            Ok(()) | Err(RecvTimeoutError::Disconnected) => return,
        }
    }
}
