//! The operations that a flow performs on its own znodes: holding them, deleting them, and creating
//! their parents.

use super::async_recipe::RecipeContext;
use super::{LossReason, RecipeUpdate};
use crate::{ANY_VERSION, Error, MultiWriteOp, Reply, Request, ZnodeMode};
use bytes::Bytes;
use std::ops::Range;
use wire::{Acl, ErrorCode, Stat};

impl RecipeContext {
    /// Reports these znodes as held, and waits until one of them is deleted or the caller releases
    /// them. Then deletes the remaining znodes. `watches` must have one id per znode.
    pub(super) async fn hold_until_released(
        &self,
        paths: Vec<String>,
        watches: Range<u32>,
    ) -> RecipeUpdate {
        let lost = self.report_held_and_watch(&paths, watches).await;
        let last = match lost {
            Ok(()) | Err(RecipeUpdate::Left) => RecipeUpdate::Left,
            Err(update) => {
                // Report the loss now, without waiting until the remaining znodes are deleted.
                if let RecipeUpdate::Lost(_) = update {
                    self.report_update(update.clone());
                }
                update
            }
        };
        self.delete(&paths).await.map_or_else(RecipeUpdate::Stuck, |()| last)
    }

    /// Reports these ephemeral znodes of this session as held, and watches them. Returns `Ok` when
    /// the caller releases them, or an error that says why they were lost or never held.
    pub(super) async fn report_held_and_watch(
        &self,
        paths: &[String],
        watches: Range<u32>,
    ) -> Result<(), RecipeUpdate> {
        let update = |token| RecipeUpdate::HeldAll { paths: paths.to_vec(), token };
        self.report_held_and_watch_with(paths, watches, None, update).await
    }

    /// Like `report_held_and_watch`, but the closure `update` builds the update from the fencing
    /// token. Pass the token in `known` only if the znodes are already watched.
    pub(super) async fn report_held_and_watch_with(
        &self,
        paths: &[String],
        watches: Range<u32>,
        known: Option<i64>,
        update: impl Fn(i64) -> RecipeUpdate,
    ) -> Result<(), RecipeUpdate> {
        let mut is_told = false;
        if let Some(token) = known.filter(|_| !self.is_session_in_doubt() && !self.is_stopped()) {
            is_told = true;
            self.report_update(update(token));
            self.wait_for_change(watches.clone()).await?;
        }
        while !self.is_stopped() {
            let lose = |loss| {
                Err(if is_told { RecipeUpdate::Lost(loss) } else { RecipeUpdate::Failed(loss) })
            };
            let mut token = 0;
            let nodes = paths.iter().zip(watches.clone());
            let reads: Vec<_> = nodes.map(|(path, n)| self.exists(n, path.clone())).collect();
            for read in reads {
                match read.await {
                    Ok(Some(stat)) if self.owns_znode(&stat) => token = stat.czxid.max(token),
                    // Another session may already have created a znode with the same name.
                    Ok(_) => return lose(LossReason::Deleted),
                    Err(error) => return lose(error.into()),
                }
            }
            if self.is_session_in_doubt() && !is_told {
                // The responses may predate a pause of this process, so read the znodes again.
                continue;
            }
            if !std::mem::replace(&mut is_told, true) {
                self.report_update(update(token));
            }
            self.wait_for_change(watches.clone()).await?;
        }
        Ok(())
    }

    /// Whether this is the stat of an ephemeral znode of this session.
    pub(super) fn owns_znode(&self, stat: &Stat) -> bool {
        stat.ephemeral_owner == self.session_id()
    }

    /// Checks whether a znode exists and watches it, replacing the previous watch with this id.
    pub(super) fn exists(
        &self,
        n: u32,
        path: String,
    ) -> impl Future<Output = Result<Option<Stat>, Error>> + Send {
        let read =
            self.send_watched_read(n, move |watch| Request::Exists { path: path.clone(), watch });
        async move {
            let Reply::Exists(stat) = read.await? else { return Err(Error::BadReply) };
            Ok(stat)
        }
    }

    /// Lists a znode's children; `None` if it does not exist.
    pub(super) async fn list_children(
        &self,
        directory: &str,
    ) -> Result<Option<Vec<String>>, Error> {
        match self
            .read_with_retry(Request::Children { path: directory.to_owned(), watch: None })
            .await
        {
            Ok(Reply::Children(names)) => Ok(Some(names.to_vec())),
            Err(Error::Refused(ErrorCode::NoNode)) => Ok(None),
            Ok(_) => Err(Error::BadReply),
            Err(error) => Err(error),
        }
    }

    /// Reads a znode's data and stat; `None` if it does not exist.
    pub(super) async fn read_data(&self, path: &str) -> Result<Option<(Bytes, Stat)>, Error> {
        match self.read_with_retry(Request::GetData { path: path.to_owned(), watch: None }).await {
            Ok(Reply::Data(data, stat)) => Ok(Some((data.unwrap_or_default(), stat))),
            Err(Error::Refused(ErrorCode::NoNode)) => Ok(None),
            Ok(_) => Err(Error::BadReply),
            Err(error) => Err(error),
        }
    }

    /// Creates a znode and any missing parents, unless it exists.
    pub(super) async fn create_if_missing(
        &self,
        path: &str,
        data: &Bytes,
        acl: &[Acl],
        mode: ZnodeMode,
    ) -> Result<(), Error> {
        let directory = path.rsplit_once('/').map_or("", |(directory, _)| directory);
        let mut directories = 0;
        loop {
            match self.send_write(MultiWriteOp::create(path.to_owned(), data, acl, mode)).await {
                Ok(Reply::Created(..)) | Err(Error::Refused(ErrorCode::NodeExists)) => {
                    return Ok(());
                }
                Ok(_) => return Err(Error::BadReply),
                Err(Error::Unknown) => {}
                Err(Error::Refused(ErrorCode::NoNode)) if directories < PATH_RETRIES_MAX => {
                    directories += 1;
                    self.ensure_path(directory, &Bytes::new(), acl).await?;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Deletes these znodes. Retrying a delete is safe, because no other client would create a
    /// znode at these paths.
    pub(super) async fn delete(&self, paths: &[String]) -> Result<(), Error> {
        let delete = |path: &String| {
            self.send_write(MultiWriteOp::Delete { path: path.clone(), version: ANY_VERSION })
        };
        let answers: Vec<_> = paths.iter().map(delete).collect();
        let mut outcome = Ok(());
        for (path, answer) in paths.iter().zip(answers) {
            let mut answer = answer.await;
            while answer == Err(Error::Unknown) {
                answer = delete(path).await;
            }
            match answer {
                Ok(_) | Err(Error::Refused(ErrorCode::NoNode)) => {}
                Err(error) => outcome = Err(error),
            }
        }
        outcome
    }

    /// Creates a znode and its ancestors. Existing znodes are left unchanged.
    pub(super) async fn ensure_path(
        &self,
        directory: &str,
        data: &Bytes,
        acl: &[Acl],
    ) -> Result<(), Error> {
        // Servers before ZooKeeper 3.5 have no containers.
        let modes = [ZnodeMode::Container, ZnodeMode::Persistent].into_iter().cycle();
        for mode in modes.take(ATTEMPTS_MAX) {
            let mut result = self.create_path(directory, data, acl, mode).await;
            // The server can delete an ancestor that is an empty container between two creates.
            let mut retries = 0;
            while result == Err(Error::Refused(ErrorCode::NoNode)) && retries < PATH_RETRIES_MAX {
                retries += 1;
                result = self.create_path(directory, data, acl, mode).await;
            }
            match result {
                Err(Error::Unknown | Error::Refused(ErrorCode::Unimplemented)) => {}
                result => return result,
            }
        }
        Err(Error::Unknown)
    }

    /// Sends one create for each ancestor and for the znode itself, and waits for all replies.
    async fn create_path(
        &self,
        directory: &str,
        data: &Bytes,
        acl: &[Acl],
        mode: ZnodeMode,
    ) -> Result<(), Error> {
        let ends = directory.match_indices('/').skip(1).map(|(at, _)| at).chain([directory.len()]);
        let create = |end| {
            let data = if end == directory.len() { data.clone() } else { Bytes::new() };
            self.send_write(MultiWriteOp::create(directory[..end].to_owned(), &data, acl, mode))
        };
        let answers: Vec<_> = ends.map(create).collect();
        // Errors on ancestors matter only if the znode itself cannot be created.
        let mut first = None;
        let mut last = Ok(());
        for answer in answers {
            last = match answer.await {
                Ok(_) | Err(Error::Refused(ErrorCode::NodeExists)) => Ok(()),
                Err(error) => Err(first.get_or_insert(error).clone()),
            };
        }
        last
    }
}

/// How many times to try to create a path when each attempt ends in a connection loss. The limit is
/// high because the client may reconnect many times during one failover. Without a limit, a server
/// that always closes the connection on this request would block the recipe forever.
const ATTEMPTS_MAX: usize = 50;

/// How many times a parent znode is recreated if it keeps being deleted.
pub(super) const PATH_RETRIES_MAX: usize = 10;
