//! A sample worker. The workers elect a master, which gives a task to each idle worker.
//!
//! A task is a znode whose data names its worker. To finish a task, the worker reads a shared
//! count, works for a second, and writes the count back. It holds a lock meanwhile, because
//! otherwise two workers would overwrite each other's updates.
//!
//! Each worker also writes at a steady rate, so that the page's chart shows even a short outage.

use quorate_client::{Client, Error, LockGuard, Transaction, Watch, ZnodeMode};
use std::time::Duration;
use tokio::time::{MissedTickBehavior, interval, sleep};

pub(crate) const WORKERS_PATH: &str = "/demo/workers";
pub(crate) const MASTER_PATH: &str = "/demo/master";
pub(crate) const LOCK_PATH: &str = "/demo/lock";
pub(crate) const DONE_PATH: &str = "/demo/done";
const LAST_WRITER_PATH: &str = "/demo/last-writer";
const TASKS_PATH: &str = "/demo/tasks";
pub(crate) const SESSION_TIMEOUT: Duration = Duration::from_secs(6);
const TASK_TIME: Duration = Duration::from_secs(1);
const WRITE_INTERVAL: Duration = Duration::from_millis(100);
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Opens a new session whenever the previous one has expired.
pub(super) async fn run(name: &str, servers: &str) -> anyhow::Result<()> {
    let builder = Client::builder(servers).session_timeout(SESSION_TIMEOUT);
    let builder = builder.auth("digest", format!("{name}:demo"));
    loop {
        let worker = Worker { name, client: builder.clone().start()? };
        tokio::select! {
            () = worker.repeat(Worker::stay_registered) => {}
            () = worker.repeat(Worker::act_as_master) => {}
            () = worker.repeat(Worker::run_tasks) => {}
            () = worker.repeat(Worker::write_steadily) => {}
        }
    }
}

struct Worker<'a> {
    name: &'a str,
    client: Client,
}

struct Task {
    path: String,
    worker: String,
    version: i32,
}

impl Worker<'_> {
    /// Starts a job again after each error, until the session has ended.
    async fn repeat(&self, job: impl AsyncFn(&Self) -> Result<(), Error>) {
        while !self.client.status().state.is_final() {
            // The user may have deleted these znodes in the console.
            for path in [WORKERS_PATH, TASKS_PATH, DONE_PATH, LAST_WRITER_PATH] {
                let _ = self.client.create_all(path).await; // the job reports the error
            }
            if let Err(error) = job(self).await {
                eprintln!("{error}");
            }
            sleep(RETRY_DELAY).await;
        }
    }

    async fn stay_registered(&self) -> Result<(), Error> {
        let pid = format!("pid {}", std::process::id());
        Err(self.client.group(WORKERS_PATH).join(self.name, pid).await?.lost().await)
    }

    async fn act_as_master(&self) -> Result<(), Error> {
        let election = self.client.leadership(MASTER_PATH).owner(self.name.to_owned());
        let guard = election.take().await?;
        loop {
            tokio::select! {
                loss = guard.lost() => return Err(loss),
                // A lost connection is no reason to give up the role.
                result = self.assign_or_wait(&guard) => if result.is_err() {
                    sleep(RETRY_DELAY).await;
                },
            }
        }
    }

    async fn assign_or_wait(&self, master: &LockGuard) -> Result<(), Error> {
        let (workers, mut worker_changes) = self.client.children_watched(WORKERS_PATH).await?;
        let (tasks, mut task_changes) = self.read_tasks().await?;
        let assignments = assign(&workers, &tasks);
        if !assignments.is_empty() {
            // The servers reject this write if another worker has become the master.
            return master.write(assignments).await.map(drop);
        }
        tokio::select! {
            _ = worker_changes.next() => Ok(()),
            _ = task_changes.next() => Ok(()),
        }
    }

    async fn run_tasks(&self) -> Result<(), Error> {
        loop {
            let (tasks, mut changes) = self.read_tasks().await?;
            let Some(task) = tasks.iter().find(|task| task.worker == self.name) else {
                changes.next().await;
                continue;
            };
            let guard = self.client.lock(LOCK_PATH).owner(self.name.to_owned()).take().await?;
            let (done, _) = self.client.get(DONE_PATH).await?;
            let done: u64 = String::from_utf8_lossy(&done).parse().unwrap_or(0);
            sleep(TASK_TIME).await;
            let result =
                Transaction::new().set(DONE_PATH, done.saturating_add(1).to_string(), None);
            guard.write(result.delete(&task.path, Some(task.version))).await?;
            guard.release().await?;
        }
    }

    async fn write_steadily(&self) -> Result<(), Error> {
        let mut ticks = interval(WRITE_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        loop {
            ticks.tick().await;
            self.client.set(LAST_WRITER_PATH, self.name.to_owned(), None).await?;
        }
    }

    /// The watch reports every later change of a task.
    async fn read_tasks(&self) -> Result<(Vec<Task>, Watch), Error> {
        let (mut tasks, changes) = (Vec::new(), self.client.watch_recursive(TASKS_PATH).await?);
        for name in self.client.children(TASKS_PATH).await? {
            let path = format!("{TASKS_PATH}/{name}");
            if let Some((worker, stat)) = quorate_client::if_there(self.client.get(&path).await)? {
                let worker = String::from_utf8_lossy(&worker).into_owned();
                tasks.push(Task { path, worker, version: stat.version });
            }
        }
        Ok((tasks, changes))
    }
}

/// Gives each idle worker the task of a dead worker, or else a new task.
fn assign(workers: &[String], tasks: &[Task]) -> Transaction {
    let mut orphans = tasks.iter().filter(|task| !workers.contains(&task.worker));
    let idle = workers.iter().filter(|name| tasks.iter().all(|task| task.worker != **name));
    idle.cloned().fold(Transaction::new(), |all, worker| match orphans.next() {
        Some(task) => all.set(&task.path, worker, Some(task.version)),
        None => all.create(&format!("{TASKS_PATH}/task-"), worker, ZnodeMode::PersistentSequential),
    })
}
