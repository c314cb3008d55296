//! The operations that a flow performs on its own znodes: holding them, deleting them, and creating
//! their parents.

use super::flow::Link;
use super::{Loss, News};
use crate::{ANY_VERSION, Error, Mode, Op, Reply, Request};
use bytes::Bytes;
use std::ops::Range;
use wire::{Acl, ErrorCode, Stat};

impl Link {
    /// Reports these znodes as held, and waits until one of them is deleted or the caller releases
    /// them. Then deletes the remaining znodes. `watches` must have one id per znode.
    pub(super) async fn hold(&self, paths: Vec<String>, watches: Range<u32>) -> News {
        let lost = self.watch_over(&paths, watches).await;
        let last = match lost {
            Ok(()) | Err(News::Left) => News::Left,
            Err(news) => {
                // Report the loss now, without waiting until the remaining znodes are deleted.
                if let News::Lost(_) = news {
                    self.tell(news.clone());
                }
                news
            }
        };
        self.delete(&paths).await.map_or_else(News::Stuck, |()| last)
    }

    /// Reports these znodes as held, and watches them. Returns `Ok` when the caller releases them,
    /// or an error that says why they were lost or never held.
    pub(super) async fn watch_over(
        &self,
        paths: &[String],
        watches: Range<u32>,
    ) -> Result<(), News> {
        let news = |token| News::HeldAll { paths: paths.to_vec(), token };
        self.watch_over_as(paths, watches, None, news).await
    }

    /// Like `watch_over`, but the closure `news` builds the update from the fencing token. Pass the
    /// token in `known` only if the znodes are already watched.
    pub(super) async fn watch_over_as(
        &self,
        paths: &[String],
        watches: Range<u32>,
        known: Option<i64>,
        news: impl Fn(i64) -> News,
    ) -> Result<(), News> {
        let mut is_told = false;
        if let Some(token) = known.filter(|_| !self.is_doubtful() && !self.is_stopped()) {
            is_told = true;
            self.tell(news(token));
            self.changed(watches.clone()).await?;
        }
        while !self.is_stopped() {
            let lose = |loss| Err(if is_told { News::Lost(loss) } else { News::Failed(loss) });
            let mut token = 0;
            let nodes = paths.iter().zip(watches.clone());
            let reads: Vec<_> = nodes.map(|(path, n)| self.exists(n, path.clone())).collect();
            for read in reads {
                match read.await {
                    Ok(Some(stat)) => token = stat.czxid.max(token),
                    Ok(None) => return lose(Loss::Deleted),
                    Err(error) => return lose(error.into()),
                }
            }
            if self.is_doubtful() && !is_told {
                // The responses may predate a pause of this process, so read the znodes again.
                continue;
            }
            if !std::mem::replace(&mut is_told, true) {
                self.tell(news(token));
            }
            self.changed(watches.clone()).await?;
        }
        Ok(())
    }

    /// Checks whether a znode exists and watches it, replacing the previous watch with this id.
    pub(super) fn exists(
        &self,
        n: u32,
        path: String,
    ) -> impl Future<Output = Result<Option<Stat>, Error>> + Send {
        let read = self.watch(n, move |watch| Request::Exists { path: path.clone(), watch });
        async move {
            let Reply::Exists(stat) = read.await? else { return Err(Error::BadReply) };
            Ok(stat)
        }
    }

    /// Lists a znode's children; `None` if it does not exist.
    pub(super) async fn names(&self, folder: &str) -> Result<Option<Vec<String>>, Error> {
        match self.read(Request::Children { path: folder.to_owned(), watch: None }).await {
            Ok(Reply::Children(names)) => Ok(Some(names.to_vec())),
            Err(Error::Refused(ErrorCode::NoNode)) => Ok(None),
            Ok(_) => Err(Error::BadReply),
            Err(error) => Err(error),
        }
    }

    /// Reads a znode's data and stat; `None` if it does not exist.
    pub(super) async fn data(&self, path: &str) -> Result<Option<(Bytes, Stat)>, Error> {
        match self.read(Request::GetData { path: path.to_owned(), watch: None }).await {
            Ok(Reply::Data(data, stat)) => Ok(Some((data.unwrap_or_default(), stat))),
            Err(Error::Refused(ErrorCode::NoNode)) => Ok(None),
            Ok(_) => Err(Error::BadReply),
            Err(error) => Err(error),
        }
    }

    /// Creates a znode and any missing parents, unless it exists.
    pub(super) async fn create(
        &self,
        path: &str,
        data: &Bytes,
        acl: &[Acl],
        mode: Mode,
    ) -> Result<(), Error> {
        let folder = path.rsplit_once('/').map_or("", |(folder, _)| folder);
        let mut folders = 0;
        loop {
            match self.write(Op::create(path.to_owned(), data, acl, mode)).await {
                Ok(Reply::Created(..)) | Err(Error::Refused(ErrorCode::NodeExists)) => {
                    return Ok(());
                }
                Ok(_) => return Err(Error::BadReply),
                Err(Error::Unknown) => {}
                Err(Error::Refused(ErrorCode::NoNode)) if folders < PATH_RETRIES_MAX => {
                    folders += 1;
                    self.ensure_path(folder, &Bytes::new(), acl).await?;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Deletes these znodes. Retrying a delete is safe, because no other client would create a
    /// znode at these paths.
    pub(super) async fn delete(&self, paths: &[String]) -> Result<(), Error> {
        let delete =
            |path: &String| self.write(Op::Delete { path: path.clone(), version: ANY_VERSION });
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
        folder: &str,
        data: &Bytes,
        acl: &[Acl],
    ) -> Result<(), Error> {
        // Servers before ZooKeeper 3.5 have no containers.
        let mut modes = [Mode::Container, Mode::Persistent].into_iter().cycle();
        for mode in modes.by_ref().take(ATTEMPTS_MAX) {
            let ends = folder.match_indices('/').skip(1).map(|(at, _)| at).chain([folder.len()]);
            let create = |end| {
                let data = if end == folder.len() { data.clone() } else { Bytes::new() };
                self.write(Op::create(folder[..end].to_owned(), &data, acl, mode))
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
            match last {
                Err(Error::Unknown | Error::Refused(ErrorCode::Unimplemented)) => {}
                last => return last,
            }
        }
        Err(Error::Unknown)
    }
}

/// How many times to try to create a path when each attempt ends in a connection loss. The limit is
/// high because the client may reconnect many times during one failover. Without a limit, a server
/// that always closes the connection on this request would block the recipe forever.
const ATTEMPTS_MAX: usize = 50;

/// How many times a parent znode is recreated if it keeps being deleted.
pub(super) const PATH_RETRIES_MAX: usize = 10;
