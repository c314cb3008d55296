//! One measurement: creates the nodes, runs the workers, collects counters and resource usage, and
//! removes the nodes.

use crate::histogram::Histogram;
use crate::load::plan::LoadSettings;
use crate::load::tally::{IntervalCounters, MeasurementWindow, WorkerMessage};
use crate::load::worker::Worker;
use crate::prepare::SetupSession;
use crate::process::{self, ProcessUsage};
use crate::progress::{message_line, progress_line};
use crate::report::outcome::{IntervalResult, MeasurementResult, ServerUsage};
use crate::target::BenchmarkTarget;
use anyhow::{Context, Result};
use indicatif::ProgressBar;
use std::collections::BTreeMap;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread;
use std::time::{Duration, Instant};

/// Runs `load` against `target`. `name` is the workload's name in reports.
///
/// # Errors
/// If the server does not respond or refuses sessions, or the nodes cannot be created.
pub fn measure(
    name: &str,
    load: &LoadSettings,
    target: &BenchmarkTarget,
) -> Result<MeasurementResult> {
    load.validate().map_err(anyhow::Error::msg)?;
    process::check_file_limit(load.connections)?;
    let root = format!("/quorate-bench-{}", std::process::id());
    let mut session = SetupSession::connect(target)?;
    session.create_load_nodes(load, &root)?;
    session.close()?;
    let gathered = run_workers(name, load, target, &root);
    // Use a new session for the cleanup. The session of the preparation could have expired while
    // the load ran.
    let mut session = SetupSession::connect(target)?;
    session.remove_load_nodes(&root).context("the benchmark's nodes could not be removed")?;
    session.close()?;
    gathered
}

fn run_workers(
    name: &str,
    load: &LoadSettings,
    target: &BenchmarkTarget,
    root: &str,
) -> Result<MeasurementResult> {
    let threads = load.threads_in_use();
    let origin = Instant::now();
    let (tell, update) = mpsc::channel();
    let mut gathering = ResultCollector::new(name, load, target, origin);
    gathering.idle_resident_bytes = gathering.sample_usage()?.resident_bytes();
    let mut starters = Vec::new();
    thread::scope(|scope| {
        for thread in 0..threads {
            let numbers = (thread as u64..load.connections as u64).step_by(threads);
            let (start, window) = mpsc::channel();
            let tell = tell.clone();
            scope.spawn(move || {
                let worker = Worker::new(load, target, root, numbers, origin);
                if let Err(error) = worker.and_then(|worker| worker.run(&tell, &window)) {
                    // The receiver has been dropped if the measurement was aborted.
                    let _ = tell.send(WorkerMessage::Failed(error));
                }
            });
            starters.push(start);
        }
        drop(tell);
        gathering.run_measurement(&update, starters)
    })
}

/// Collects the results of a running measurement.
struct ResultCollector<'a> {
    name: &'a str,
    load: &'a LoadSettings,
    target: &'a BenchmarkTarget,
    origin: Instant,
    timing: MeasurementWindow,
    /// The counters of each interval, summed over all workers.
    intervals: BTreeMap<usize, IntervalCounters>,
    /// How many workers are still running.
    running: usize,
    ended_at: u64,
    last_error: Option<String>,
    /// The resident memory of all servers before any session was opened, in bytes.
    idle_resident_bytes: u64,
    progress: ProgressBar,
}

/// The resource usage up to a point in time.
struct UsageSample {
    client_cpu: f64,
    servers: Vec<ProcessUsage>,
}

impl UsageSample {
    /// The resident memory of all servers, in bytes.
    fn resident_bytes(&self) -> u64 {
        self.servers.iter().map(|usage| usage.resident).sum()
    }
}

impl<'a> ResultCollector<'a> {
    fn new(
        name: &'a str,
        load: &'a LoadSettings,
        target: &'a BenchmarkTarget,
        origin: Instant,
    ) -> ResultCollector<'a> {
        ResultCollector {
            name,
            load,
            target,
            origin,
            timing: MeasurementWindow { from: 0, until: 0, interval: 1 },
            intervals: BTreeMap::new(),
            running: load.threads_in_use(),
            ended_at: 0,
            last_error: None,
            idle_resident_bytes: 0,
            progress: message_line(),
        }
    }

    fn run_measurement(
        mut self,
        update: &Receiver<WorkerMessage>,
        starters: Vec<Sender<MeasurementWindow>>,
    ) -> Result<MeasurementResult> {
        for _ in 0..self.running {
            if let WorkerMessage::Failed(error) = update.recv()? {
                return Err(error);
            }
        }
        self.timing = measurement_window(self.load, to_nanos(self.origin.elapsed()));
        for start in &starters {
            start.send(self.timing).context("a worker exited early")?;
        }
        self.receive_until(update, Some(self.timing.from))?;
        let before = self.sample_usage()?;
        self.receive_until(update, None)?;
        let after = self.sample_usage()?;
        self.progress.finish_and_clear();
        // All sessions must be closed before the nodes are removed. The channel disconnects when
        // all workers have closed their sessions.
        while let Ok(update) = update.recv() {
            if let WorkerMessage::Failed(error) = update {
                return Err(error);
            }
        }
        Ok(self.into_result(&before, &after))
    }

    /// Receives worker messages until the time `until`, or until all workers have ended.
    fn receive_until(
        &mut self,
        update: &Receiver<WorkerMessage>,
        until: Option<u64>,
    ) -> Result<()> {
        while self.running > 0 {
            let left = match until {
                Some(at) => {
                    Duration::from_nanos(at.saturating_sub(to_nanos(self.origin.elapsed())))
                }
                None => Duration::from_secs(u64::from(u32::MAX)),
            };
            match update.recv_timeout(left) {
                Ok(WorkerMessage::Ready) => {}
                Ok(WorkerMessage::Interval { number, tally: counters }) => {
                    self.record_interval(number, &counters)
                }
                Ok(WorkerMessage::Ended { at, last_error }) => {
                    self.running -= 1;
                    self.ended_at = self.ended_at.max(at);
                    self.last_error = self.last_error.take().or(last_error);
                }
                Ok(WorkerMessage::Failed(error)) => return Err(error),
                Err(RecvTimeoutError::Timeout) => return Ok(()),
                Err(RecvTimeoutError::Disconnected) => anyhow::bail!("a worker exited early"),
            }
        }
        Ok(())
    }

    fn record_interval(&mut self, number: Option<usize>, counters: &IntervalCounters) {
        let Some(number) = number else { return };
        let slots = self.load.kind.request_type_names().len();
        self.intervals
            .entry(number)
            .or_insert_with(|| IntervalCounters::new(slots))
            .merge(counters);
        // All workers have finished the previous interval.
        if let Some(counters) = number.checked_sub(1).and_then(|before| self.intervals.get(&before))
        {
            let seconds = self.timing.interval as f64 / 1e9;
            let counted = self.load.kind.counted_type_count();
            let result = interval_result(counters, counted, number, seconds);
            let title = format!("{} {}", self.name, self.target.label);
            self.progress.set_message(progress_line(&title, &result));
        }
    }

    fn sample_usage(&self) -> Result<UsageSample> {
        let servers = self.target.pids.iter().map(|pid| process::read_usage(*pid));
        Ok(UsageSample {
            client_cpu: process::own_cpu_seconds(),
            servers: servers
                .collect::<Result<_>>()
                .context("cannot read the server's resource usage")?,
        })
    }

    fn into_result(self, before: &UsageSample, after: &UsageSample) -> MeasurementResult {
        let kind = self.load.kind;
        let mut total = IntervalCounters::new(kind.request_type_names().len());
        self.intervals.values().for_each(|counters| total.merge(counters));
        let seconds = self.ended_at.saturating_sub(self.timing.from).max(1) as f64 / 1e9;
        let length = self.timing.interval as f64 / 1e9;
        let whole = |number: &usize| (number + 1) as f64 * length <= seconds * (1.0 + 1e-6);
        let series = self
            .intervals
            .iter()
            .filter(|(number, _)| whole(number))
            .map(|(number, counters)| {
                interval_result(counters, kind.counted_type_count(), number + 1, length)
            })
            .collect();
        let costs = self.target.pids.iter().zip(before.servers.iter().zip(&after.servers));
        let servers = costs.map(|(pid, (before, after))| ServerUsage {
            pid: *pid,
            cpu_s: after.cpu - before.cpu,
            resident_bytes: after.resident,
            resident_peak_bytes: after.resident_peak,
        });
        let grown = before
            .resident_bytes()
            .max(after.resident_bytes())
            .saturating_sub(self.idle_resident_bytes);
        let mut result = MeasurementResult::new(
            self.name,
            self.load,
            self.target,
            &total,
            seconds,
            (after.client_cpu - before.client_cpu, servers.collect()),
            (series, self.last_error),
        );
        if kind.holds_sessions() && !result.servers.is_empty() {
            result.resident_bytes_per_session = Some(grown as f64 / self.load.connections as f64);
        }
        result
    }
}

fn measurement_window(load: &LoadSettings, now: u64) -> MeasurementWindow {
    let warm_up = if load.kind.measures_session_opening() { 0.0 } else { load.warm_up };
    let from = now + (warm_up * 1e9) as u64;
    let interval = (load.seconds / PLOT_POINTS).clamp(INTERVAL_MIN, INTERVAL_MAX);
    MeasurementWindow {
        from,
        until: from + (load.seconds * 1e9) as u64,
        interval: (interval * 1e9) as u64,
    }
}

fn interval_result(
    counters: &IntervalCounters,
    counted: usize,
    number: usize,
    length: f64,
) -> IntervalResult {
    let mut all = Histogram::default();
    counters.slots[..counted].iter().for_each(|slot| all.merge(slot));
    IntervalResult {
        at_s: number as f64 * length,
        operations_per_s: all.count() as f64 / length,
        p50_us: all.percentile(50.0) as f64 / 1e3,
        p99_us: all.percentile(99.0) as f64 / 1e3,
        max_us: all.max() as f64 / 1e3,
        errors: counters.error_count(),
    }
}

fn to_nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

/// The number of points in a plot.
const PLOT_POINTS: f64 = 50.0;
/// The shortest interval in s.
const INTERVAL_MIN: f64 = 0.1;
const INTERVAL_MAX: f64 = 10.0;
