//! A server for the real scheduler to drive: its member only counts writes, and its disk can hang.

use super::commit_thread::CommitThread;
use super::mailbox::Mailbox;
use super::scheduler::{DrivingThread, Host, Scheduler};
use shuttle::future::block_on;
use shuttle::rand::{Rng, thread_rng};
use shuttle::scheduler::{PctScheduler, RandomScheduler, Schedule, Task, TaskId};
use shuttle::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use shuttle::sync::{Condvar, Mutex};
use shuttle::thread::{self, JoinHandle};
use shuttle::{Config, FailurePersistence, MaxSteps, Runner};
use std::sync::Arc;
use tokio::sync::Notify;

/// Runs a scenario on many servers, with one or two workers, and stops each server afterwards.
pub(super) fn check(kinds: &'static [Commits], scenario: fn(&Server)) {
    let run = move || run_server(kinds[draw(kinds.len())], 1 + draw(2), scenario);
    let mut config = Config::new();
    config.failure_persistence = FailurePersistence::None; // the seeds are fixed
    config.max_steps = MaxSteps::FailAfter(100_000);
    config.silence_warnings = true;
    Runner::new(NoSpuriousWakeups(RandomScheduler::new_from_seed(0, RUNS)), config.clone())
        .run(run);
    // This scheduler holds a thread back for many steps, which a uniform choice hardly ever does.
    Runner::new(NoSpuriousWakeups(PctScheduler::new_from_seed(0, 10, RUNS)), config).run(run);
}

/// Where the member's commits run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Commits {
    /// Under the driver's lock, apart from some that `slow-disk` passes to `log-sync`.
    Locked,
    /// On `log-sync`, as with a member that runs ahead.
    Background,
}

impl Commits {
    pub(super) const ALL: &[Commits] = &[Commits::Locked, Commits::Background];
}

pub(super) struct Server {
    pub(super) scheduler: Scheduler<Server>,
    commits: Commits,
    /// The number of new writes.
    inbox: Mailbox<usize>,
    drive_requested: Vec<Notify>,
    /// The last record on the disk.
    synced: AtomicUsize,
    is_stopping: AtomicBool,
    progress: Mutex<Progress>,
    progress_changed: Condvar,
}

/// Records are numbered from 1. A commit is in progress while `durable < submitted`.
#[derive(Default)]
pub(super) struct Member {
    pub(super) appended: usize,
    submitted: usize,
    durable: usize,
    log_sync: Option<CommitThread<usize>>,
}

/// What a scenario can wait for.
#[derive(Default)]
pub(super) struct Progress {
    pub(super) prepared: usize,
    /// The last record that the member knows to be durable.
    pub(super) durable: usize,
    pub(super) is_hanging: bool,
    /// For each worker, how many threads are in its runtime.
    pub(super) serving_threads: Vec<usize>,
    hang_at: Option<usize>,
}

impl Server {
    pub(super) fn write(&self, client: usize) {
        self.inbox.update(|writes| *writes += 1);
        self.drive_requested[client % self.drive_requested.len()].notify_one();
    }

    pub(super) fn hang_at_record(&self, record: usize) {
        self.update(|progress| progress.hang_at = Some(record));
    }

    pub(super) fn resume_disk(&self) {
        self.update(|progress| progress.hang_at = None);
    }

    pub(super) fn wait_until(&self, holds: impl Fn(&Progress) -> bool) {
        let progress = self.progress.lock().unwrap();
        drop(self.progress_changed.wait_while(progress, |progress| !holds(progress)).unwrap());
    }

    fn update(&self, change: impl FnOnce(&mut Progress)) {
        change(&mut self.progress.lock().unwrap());
        self.progress_changed.notify_all();
    }

    fn sync(&self, upto: usize) {
        // A real commit may wait on a channel, which uses up the thread's wake-up.
        thread::current().unpark();
        thread::park();
        if self.progress.lock().unwrap().hang_at.is_some_and(|record| record <= upto) {
            self.update(|progress| progress.is_hanging = true);
            self.wait_until(|progress| progress.hang_at.is_none());
        }
        assert!(self.synced.swap(upto, SeqCst) < upto, "commits run once, and in order");
        pause();
    }

    fn collect_commit(&self, member: &mut Member) {
        member.durable = self.synced.load(SeqCst);
        self.update(|progress| {
            progress.prepared = member.appended;
            progress.durable = member.durable;
        });
    }

    fn serve_until(&self, worker: usize, end: impl Future<Output = ()>) {
        self.update(|progress| progress.serving_threads[worker] += 1);
        block_on(end);
        self.update(|progress| progress.serving_threads[worker] -= 1);
    }

    fn run_worker(self: &Arc<Self>, worker: usize) {
        while !self.is_stopping.load(SeqCst) {
            self.serve_until(worker, self.drive_requested[worker].notified());
            while self.scheduler.drive_on_worker(self, worker) {}
        }
    }

    fn spawn(self: &Arc<Self>, run: impl FnOnce(&Arc<Self>) + Send + 'static) -> JoinHandle<()> {
        let server = Arc::clone(self);
        thread::spawn(move || run(&server))
    }
}

impl Host for Server {
    type Driver = Member;

    fn run_round(self: &Arc<Self>, member: &mut Member, thread: DrivingThread) {
        member.appended += self.inbox.take(0);
        self.collect_commit(member);
        if !Self::needs_commit(member) {
            return;
        }
        member.submitted = member.appended;
        if self.commits == Commits::Background
            || (thread == DrivingThread::SlowDisk && draw(2) == 0)
        {
            member.log_sync.as_ref().unwrap().submit(member.submitted, thread);
        } else {
            self.sync(member.submitted);
            self.collect_commit(member);
        }
    }

    fn needs_commit(member: &Member) -> bool {
        member.durable == member.submitted && member.submitted < member.appended
    }

    fn has_pending_work(&self) -> bool {
        self.inbox.is_pending()
    }

    fn is_disk_slow(&self) -> bool {
        draw(2) == 0
    }

    fn wake_worker(&self) {
        self.drive_requested[0].notify_one();
    }
}

/// Starts and stops the threads in the same order as a real server.
fn run_server(commits: Commits, workers: usize, scenario: fn(&Server)) {
    let server = Arc::new(Server {
        scheduler: Scheduler::new(Member::default(), workers),
        commits,
        inbox: Mailbox::default(),
        drive_requested: (0..workers).map(|_| Notify::new()).collect(),
        synced: AtomicUsize::new(0),
        is_stopping: AtomicBool::new(false),
        progress: Mutex::new(Progress { serving_threads: vec![0; workers], ..Progress::default() }),
        progress_changed: Condvar::new(),
    });
    let scheduler = &server.scheduler;
    let [for_sync, for_inbox, for_worker] = [(); 3].map(|()| Arc::clone(&server));
    let log_sync = CommitThread::start(
        move |upto| for_sync.sync(upto),
        move || for_inbox.inbox.mark_pending(),
        move || for_worker.wake_worker(),
    );
    scheduler.with_driver(&server, |member| member.log_sync = log_sync.ok());
    let slow_disk = server.spawn(|server| server.scheduler.run_slow_disk(server));
    scheduler.slow_disk.register(slow_disk.thread());
    let standby = server.spawn(|server| {
        server.scheduler.standby.run(|worker, end| server.serve_until(worker, end));
    });
    scheduler.standby.thread.register(standby.thread());
    let workers: Vec<_> =
        (0..workers).map(|worker| server.spawn(move |server| server.run_worker(worker))).collect();

    pause();
    scenario(&server);

    assert_eq!(server.inbox.inspect(|writes| *writes), 0);
    server.is_stopping.store(true, SeqCst);
    server.drive_requested.iter().for_each(Notify::notify_one);
    workers.into_iter().for_each(|worker| worker.join().unwrap());
    scheduler.standby.thread.stop();
    standby.join().unwrap();
    scheduler.slow_disk.stop();
    slow_disk.join().unwrap();
    scheduler.with_driver(&server, |member| member.log_sync.take()).unwrap().stop();
}

/// Keeps a parked thread parked. Otherwise `shuttle` resumes it at random, which hides a lost
/// wake-up.
struct NoSpuriousWakeups<S>(S);

impl<S: shuttle::scheduler::Scheduler> shuttle::scheduler::Scheduler for NoSpuriousWakeups<S> {
    fn new_execution(&mut self) -> Option<Schedule> {
        self.0.new_execution()
    }

    fn next_task(
        &mut self,
        tasks: &[&Task],
        current: Option<TaskId>,
        is_yielding: bool,
    ) -> Option<TaskId> {
        let runnable: Vec<_> = tasks.iter().copied().filter(|task| task.runnable()).collect();
        self.0.next_task(&runnable, current, is_yielding)
    }

    fn next_u64(&mut self) -> u64 {
        self.0.next_u64()
    }
}

/// Sometimes takes long enough for the standby thread to step in, or to fall asleep.
fn pause() {
    if draw(3) == 0 {
        (0..draw(60)).for_each(|_| thread::yield_now());
    }
}

fn draw(choices: usize) -> usize {
    thread_rng().gen_range(0..choices)
}

/// The runs of each scenario with each of the two schedulers.
const RUNS: usize = 1_000;
