//! Tasks that the members of a group share: each belongs to one member at a time.
//!
//! Every member knows who is there, and applies the same rule to that (`client_core::share`). What two
//! members think at one moment may differ. So a task also has a node, which only one session can have:
//! whoever is to do the task waits until the node is free.

use crate::recipe::group::Members;
use crate::recipe::guard::Turn;
use crate::{Acl, Client, Error, Guard};
use client_core::{Presence, share};
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;

/// Tasks that the members of a group share.
///
/// ```no_run
/// use quorate_client::{Client, Error, Task};
///
/// # async fn run(client: Client) -> Result<(), Error> {
/// let tasks = client.tasks("/mail", ["inbox", "outbox", "spam"]);
/// let mut share = tasks.join("worker-7").await?;
/// loop {
///     let task = share.next().await?;
///     tokio::spawn(async move {
///         tokio::select! {
///             () = work(task.name(), task.guard().token()) => {}
///             () = task.ends() => {}
///         }
///         // Now that the work has stopped, the next member begins.
///         drop(task);
///     });
/// }
/// # }
/// # async fn work(_: &str, _: i64) {}
/// ```
///
/// # What it promises
/// - **A task belongs to one member at a time**, as a [`Lock`](crate::Lock) does: with a token, and a
///   guard that is lost before another member can have the task.
/// - **A task begins at its next owner only after the last one has dropped it**, or its session is over.
/// - All members have a fair share, and few tasks move when one comes or goes.
///
/// All members must be given the same tasks: one that only some know may be done by nobody.
#[derive(Clone, Debug)]
pub struct Tasks {
    client: Client,
    path: String,
    names: Arc<BTreeSet<String>>,
    acl: Vec<Acl>,
}

/// The tasks of one member. It leaves the group with this value. Then the work on all its tasks should
/// stop.
#[derive(Debug)]
pub struct Share {
    tasks: mpsc::Receiver<Result<Task, Error>>,
    /// Ends all of this when it is dropped.
    _workers: JoinSet<()>,
}

/// A task that this member has. It is given back when this value is dropped.
#[derive(Debug)]
pub struct Task {
    name: String,
    guard: Guard,
    wanted: watch::Receiver<BTreeSet<String>>,
    /// Tells the share, when it is dropped, that the task was given back.
    _done: oneshot::Sender<()>,
}

/// Tasks.
impl Client {
    /// Tasks that a group shares. The group and its tasks have their nodes below this path.
    #[must_use]
    pub fn tasks<T: Into<String>>(&self, path: &str, names: impl IntoIterator<Item = T>) -> Tasks {
        let names = Arc::new(names.into_iter().map(Into::into).collect());
        let path = path.trim_end_matches('/').to_owned();
        Tasks { client: self.clone(), path, names, acl: Acl::open() }
    }
}

impl Tasks {
    /// The access list of the nodes that are created.
    #[must_use]
    pub fn acl(self, acl: Vec<Acl>) -> Tasks {
        Tasks { acl, ..self }
    }

    /// Joins the group under a name, and takes a share of the tasks.
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] if no node can have the name of a task or of the member. Otherwise those
    /// of [`Group::join`](crate::Group::join).
    pub async fn join(&self, name: &str) -> Result<Share, Error> {
        if self.names.iter().any(|name| name.is_empty() || name.contains('/')) {
            return Err(Error::InvalidArgument("a task's name must be a valid node name"));
        }
        let group = self.client.group(&format!("{}/members", self.path)).acl(self.acl.clone());
        let members = group.members().await?;
        let member = group.join(name, "").await?;
        let (sender, tasks) = mpsc::channel(1);
        let (wanted, _) = watch::channel(BTreeSet::new());
        let mut workers = JoinSet::new();
        for task in self.names.iter() {
            let work = serve(self.clone(), task.clone(), wanted.subscribe(), sender.clone());
            workers.spawn(work);
        }
        let (tasks_of, name) = (self.clone(), name.to_owned());
        workers.spawn(async move {
            let mut joined = Ok(member);
            loop {
                let member = match joined {
                    Ok(member) => member,
                    Err(error) => {
                        let _ = sender.send(Err(error)).await;
                        return;
                    }
                };
                tasks_of.follow(&name, &member, &members, &wanted).await;
                // Somebody has deleted the member's node, or this machine has slept.
                wanted.send_replace(BTreeSet::new());
                drop(member);
                joined = group.join(&name, "").await;
            }
        });
        Ok(Share { tasks, _workers: workers })
    }

    /// Says which tasks this member should have, until it is one no more.
    async fn follow(
        &self,
        name: &str,
        member: &Guard,
        members: &Members,
        wanted: &watch::Sender<BTreeSet<String>>,
    ) {
        let mut moves = members.moves();
        loop {
            let all: Vec<String> = members.now().into_iter().map(|member| member.name).collect();
            let all: Vec<&str> = all.iter().map(String::as_str).collect();
            let tasks: Vec<&str> = self.names.iter().map(String::as_str).collect();
            let own = share(&all, &tasks).remove(name).unwrap_or_default();
            let own: BTreeSet<String> = own.into_iter().map(str::to_owned).collect();
            wanted.send_if_modified(|wanted| {
                let is_other = *wanted != own;
                *wanted = own;
                is_other
            });
            tokio::select! {
                next = moves.next() => if next.is_none() { return },
                _ = member.lost() => return,
            }
        }
    }
}

/// Takes one task whenever this member should have it.
async fn serve(
    tasks: Tasks,
    name: String,
    mut wanted: watch::Receiver<BTreeSet<String>>,
    sender: mpsc::Sender<Result<Task, Error>>,
) {
    let path = format!("{}/tasks/{name}", tasks.path);
    loop {
        if wanted.wait_for(|wanted| wanted.contains(&name)).await.is_err() {
            return;
        }
        let presence =
            Presence { path: path.clone(), data: bytes::Bytes::new(), acl: tasks.acl.clone() };
        let mut changed = wanted.clone();
        let taken = tokio::select! {
            taken = take(&tasks.client, presence) => taken,
            // It is given up where it stands.
            _ = changed.wait_for(|wanted| !wanted.contains(&name)) => continue,
        };
        let (done, is_done) = oneshot::channel();
        let task = taken.map(|guard| Task {
            name: name.clone(),
            guard,
            wanted: wanted.clone(),
            _done: done,
        });
        match task {
            // Somebody has deleted its node, or this machine has slept.
            Err(Error::LockDeleted | Error::LockDoubtful) => continue,
            task => {
                let is_last = task.is_err();
                if sender.send(task).await.is_err() || is_last {
                    return;
                }
            }
        }
        let _ = is_done.await;
    }
}

async fn take(client: &Client, presence: Presence) -> Result<Guard, Error> {
    Turn::enter(client, presence.recipe())?.guard(true).await?.ok_or(Error::Closed)
}

impl Share {
    /// The next task that this member has. It comes again when it was dropped, if this member should still
    /// have it.
    ///
    /// # Errors
    /// Why there will be no more: the session is over, or an access list forbids it.
    pub async fn next(&mut self) -> Result<Task, Error> {
        self.tasks.recv().await.unwrap_or(Err(Error::Closed))
    }
}

impl Task {
    /// Its name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The guard, with the token, and for writes that are done only while the task is this member's.
    #[must_use]
    pub fn guard(&self) -> &Guard {
        &self.guard
    }

    /// Waits until the work on the task should stop: another member is to have it, or may have it by now.
    /// [`Guard::is_held`] tells these apart.
    pub async fn ends(&self) {
        let mut wanted = self.wanted.clone();
        tokio::select! {
            _ = wanted.wait_for(|wanted| !wanted.contains(&self.name)) => {}
            _ = self.guard.lost() => {}
        }
    }

    /// Gives the task back, and waits until that is done. Dropping it does the same without waiting.
    ///
    /// # Errors
    /// Those of [`Guard::release`].
    pub async fn release(self) -> Result<(), Error> {
        self.guard.release().await
    }
}
