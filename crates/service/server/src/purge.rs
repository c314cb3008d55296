//! Periodically removes old snapshots and logs (`autopurge.purgeInterval`), on a dedicated thread.

use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;
use storage::{Dirs, Disk};

/// The purge thread. Dropping this value stops it, after any purge in progress.
pub(crate) struct Purge {
    stop: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Purge {
    /// Starts the thread. It purges immediately, and then once per `interval`.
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
            let _ = thread.join(); // nothing to report if the purge panicked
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
