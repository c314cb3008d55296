//! A thread that repeats a job at an interval.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// The thread. Dropping this value stops the thread, after the job's current run (if any) has
/// finished.
pub(crate) struct PeriodicThread {
    is_stopped: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl PeriodicThread {
    /// Starts the thread. It runs `job` immediately, and again `interval` after each run.
    pub(crate) fn start(
        name: &str,
        interval: Duration,
        mut job: Box<dyn FnMut() + Send>,
    ) -> io::Result<PeriodicThread> {
        let is_stopped = Arc::new(AtomicBool::new(false));
        let for_thread = Arc::clone(&is_stopped);
        let thread = thread::Builder::new().name(name.to_owned()).spawn(move || {
            job();
            while sleep_unless_stopped(interval, &for_thread) {
                job();
            }
        })?;
        Ok(PeriodicThread { is_stopped, thread: Some(thread) })
    }
}

impl Drop for PeriodicThread {
    fn drop(&mut self) {
        self.is_stopped.store(true, Ordering::Release);
        if let Some(thread) = self.thread.take() {
            thread.thread().unpark();
            let _ = thread.join(); // a panic was logged where it happened
        }
    }
}

/// Waits for `interval`. Returns false as soon as the thread must stop.
fn sleep_unless_stopped(interval: Duration, is_stopped: &AtomicBool) -> bool {
    let start = Instant::now();
    while !is_stopped.load(Ordering::Acquire) {
        match interval.checked_sub(start.elapsed()) {
            Some(rest) => thread::park_timeout(rest),
            None => return true,
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::PeriodicThread;
    use std::sync::mpsc::channel;
    use std::time::Duration;

    #[test]
    fn the_job_repeats() {
        let (ran, runs) = channel();
        let job = Box::new(move || ran.send(()).unwrap());
        let _periodic = PeriodicThread::start("test", Duration::from_millis(1), job).unwrap();
        assert_eq!(runs.iter().take(3).count(), 3);
    }

    #[test]
    fn dropping_ends_the_pause() {
        let (ran, runs) = channel();
        let job = Box::new(move || ran.send(()).unwrap());
        drop(PeriodicThread::start("test", Duration::MAX, job).unwrap());
        assert_eq!(runs.iter().count(), 1);
    }
}
