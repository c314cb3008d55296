//! Writes that are applied exactly once, even if the reply is lost.
//!
//! A client that loses the reply to a write does not know whether the write was applied. Some
//! writes, such as an increment or a new queue item, leave no uniquely named znode, so reading the
//! tree cannot tell the client either. Each such write therefore also updates a *mark* in the same
//! multi. A mark is an ephemeral znode that no other client touches. After a lost reply, the mark's
//! version shows whether the write was applied.
//!
//! The cost is one more operation in the multi, and no extra round trip. Marks are reused, so a
//! client has one mark per concurrent write.

use super::News;
use super::flow::{Flow, Link};
use super::keep::PATH_RETRIES_MAX;
use crate::{Error, Mode, Op, OpResult, Reply, Request};
use bytes::Bytes;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use wire::{Acl, ErrorCode};

/// The pool of one session's marks under a parent znode. Clones share the pool.
#[derive(Clone, Debug)]
pub(super) struct Marks {
    folder: String,
    free: Arc<Mutex<Vec<Mark>>>,
}

#[derive(Clone, Debug)]
struct Mark {
    path: String,
    /// The version of its znode; `None` if the znode does not exist yet.
    version: Option<i32>,
}

impl Marks {
    /// A pool of marks under this parent znode. The parent is created on demand.
    pub(super) fn new(folder: &str) -> Marks {
        Marks { folder: folder.to_owned(), free: Arc::default() }
    }

    fn free(&self) -> MutexGuard<'_, Vec<Mark>> {
        self.free.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.free().is_empty()
    }

    /// The recipe that deletes the marks that no write is using. Otherwise they remain until the
    /// session ends.
    pub(super) fn clean(self) -> Flow {
        Flow::new(|link| async move {
            let paths: Vec<String> = self.free().drain(..).map(|mark| mark.path).collect();
            link.delete(&paths).await.map_or_else(News::Stuck, |()| News::Done)
        })
    }

    /// Takes a free mark, or makes a new one whose name contains `random`.
    fn take(&self, random: u128) -> Mark {
        let free = self.free().pop();
        let path = || format!("{}/mark-{random:032x}", self.folder);
        free.unwrap_or_else(|| Mark { path: path(), version: None })
    }

    fn put_back(&self, mark: Mark) {
        if mark.version.is_some() {
            self.free().push(mark);
        }
    }
}

impl Mark {
    fn op(&self, acl: &[Acl]) -> Op {
        let (path, data) = (self.path.clone(), Some(Bytes::new()));
        match self.version {
            Some(version) => Op::SetData { path, data, version },
            None => Op::Create { path, data, acl: acl.to_vec(), mode: Mode::Ephemeral },
        }
    }

    /// The version after the next write.
    fn next(&self) -> i32 {
        self.version.map_or(0, |version| version.wrapping_add(1))
    }
}

impl Link {
    /// Applies these writes atomically and exactly once. Returns `None` instead of their results if
    /// the reply was lost.
    ///
    /// # Errors
    /// The reason why nothing was applied. [`Error::Unknown`] occurs only if the reply was lost and
    /// the mark was deleted as well.
    pub(super) async fn once(
        &self,
        ops: Vec<Op>,
        marks: &Marks,
        acl: &[Acl],
        random: u128,
    ) -> Result<Option<Vec<OpResult>>, Error> {
        let mut mark = marks.take(random);
        let mut folders = 0;
        loop {
            let all = [mark.op(acl)].into_iter().chain(ops.iter().cloned()).collect();
            let done = match self.ask(Request::Multi(all)).await {
                Ok(Reply::Multi(results)) => Some(results.into_iter().skip(1).collect()),
                Ok(_) => None,
                Err(Error::Unknown) => match self.version(&mark.path).await? {
                    version if version == mark.version => continue,
                    Some(version) if version == mark.next() => None,
                    _ => return Err(Error::Unknown),
                },
                // The mark or its parent is missing, and nothing was applied.
                Err(Error::MultiRefused { index: 0, code })
                    if code == ErrorCode::NoNode.number() && folders < PATH_RETRIES_MAX =>
                {
                    folders += 1;
                    mark.version = None;
                    self.ensure_path(&marks.folder, &Bytes::new(), acl).await?;
                    continue;
                }
                Err(error) => {
                    marks.put_back(mark);
                    if let Error::MultiRefused { index: at @ 1.., code } = error {
                        return Err(Error::MultiRefused { index: at - 1, code });
                    }
                    return Err(error);
                }
            };
            mark.version = Some(mark.next());
            marks.put_back(mark);
            return Ok(done);
        }
    }

    /// The version of a znode. It is read after a `sync` request, so that it reflects all earlier
    /// requests of this session.
    pub(super) async fn version(&self, path: &str) -> Result<Option<i32>, Error> {
        self.read(Request::Sync { path: path.to_owned() }).await?;
        let exists = Request::Exists { path: path.to_owned(), watch: None };
        let Reply::Exists(stat) = self.read(exists).await? else { return Err(Error::BadReply) };
        Ok(stat.map(|stat| stat.version))
    }
}

/// Converts the error of a multi into the error that the failed operation would return on its own.
pub(super) fn alone(error: Error) -> Error {
    if let Error::MultiRefused { code, .. } = error { Error::of_code(code) } else { error }
}
