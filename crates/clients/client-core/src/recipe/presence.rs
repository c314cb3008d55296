//! A named ephemeral znode that represents a group member, a service instance or the owner of a
//! task for as long as the session lives.
//!
//! Each name can be held by one session at a time. While another session holds the name, this
//! recipe waits, so a restarted process gets its name back once its previous session has ended.
//!
//! Guarantees:
//! - Two sessions never hold the same name at the same time, provided that each stops using it when
//!   its znode is reported as lost.
//! - The recipe never deletes a znode of another session. Curator's service discovery, in contrast,
//!   does delete such znodes.

use super::flow::{Flow, Link};
use super::keep::PATH_RETRIES_MAX;
use super::{Loss, News, Recipe};
use crate::{ANY_VERSION, Error, Mode, Op, Reply, Request};
use bytes::Bytes;
use wire::{Acl, ErrorCode, Stat};

/// The parameters of a presence znode.
#[derive(Clone, Debug)]
pub struct Presence {
    /// The path of the znode. Its parents are created on demand.
    pub path: String,
    /// The data of the znode.
    pub data: Bytes,
    /// The ACL of the znodes that are created.
    pub acl: Vec<Acl>,
}

/// The id of the watch on the znode.
const NODE: u32 = 0;

impl Presence {
    /// The recipe that creates the znode and holds it.
    #[must_use]
    pub fn recipe(self) -> impl Recipe + 'static {
        Flow::new(|link| self.run(link))
    }

    async fn run(self, link: Link) -> News {
        if let Err(news) = self.enter(&link).await {
            return news;
        }
        let paths = [self.path.clone()];
        match link.watch_over(&paths, NODE..NODE + 1).await {
            // The znode was deleted, so skip the cleanup: the name may already belong to another
            // session.
            Err(news @ (News::Lost(Loss::Deleted) | News::Failed(Loss::Deleted))) => return news,
            Err(news @ News::Lost(_)) => link.tell(news),
            Ok(()) | Err(_) => {}
        }
        self.leave(&link).await.map_or_else(News::Stuck, |()| News::Left)
    }

    /// Creates the znode, as soon as no other session holds it.
    async fn enter(&self, link: &Link) -> Result<(), News> {
        let fail = |error: Error| News::Failed(error.into());
        let folder = self.path.rsplit_once('/').map_or("", |(folder, _)| folder);
        let mut folders = 0;
        // Whether a create whose response was lost may have created the znode.
        let mut is_unknown = false;
        loop {
            let op = Op::create(self.path.clone(), &self.data, &self.acl, Mode::Ephemeral);
            match link.write(op).await {
                Ok(_) => return Ok(()),
                Err(Error::Refused(ErrorCode::NodeExists)) => {}
                Err(Error::Refused(ErrorCode::NoNode)) if folders < PATH_RETRIES_MAX => {
                    folders += 1;
                    link.ensure_path(folder, &Bytes::new(), &self.acl).await.map_err(fail)?;
                    continue;
                }
                Err(Error::Unknown) => {
                    is_unknown = true;
                    // After the sync, every earlier request has been applied or never will be.
                    let sync = Request::Sync { path: self.path.clone() };
                    link.read(sync).await.map_err(fail)?;
                }
                Err(error) => return Err(fail(error)),
            }
            match link.exists(NODE, self.path.clone()).await.map_err(fail)? {
                Some(stat) if is_unknown && is_own(&stat, link) => return Ok(()),
                Some(stat) if stat.ephemeral_owner == 0 => {
                    let why = "the node is not ephemeral".to_owned();
                    return Err(News::Failed(Loss::Unfit { path: self.path.clone(), why }));
                }
                Some(_) => {
                    link.tell(News::Waiting { ahead: 1, holder: self.path.clone() });
                    link.changed(NODE..NODE + 1).await?;
                }
                None => {}
            }
            if link.is_stopped() {
                return Err(News::Left);
            }
        }
    }

    /// Deletes the znode if it still belongs to this session.
    async fn leave(&self, link: &Link) -> Result<(), Error> {
        loop {
            let exists = Request::Exists { path: self.path.clone(), watch: None };
            let Reply::Exists(stat) = link.read(exists).await? else { return Err(Error::BadReply) };
            if !stat.is_some_and(|stat| is_own(&stat, link)) {
                return Ok(());
            }
            let delete = Op::Delete { path: self.path.clone(), version: ANY_VERSION };
            match link.write(delete).await {
                Ok(_) | Err(Error::Refused(ErrorCode::NoNode)) => return Ok(()),
                Err(Error::Unknown) => {
                    link.read(Request::Sync { path: self.path.clone() }).await?;
                }
                Err(error) => return Err(error),
            }
        }
    }
}

fn is_own(stat: &Stat, link: &Link) -> bool {
    stat.ephemeral_owner == link.session_id()
}

#[cfg(test)]
mod tests {
    use super::Presence;
    use crate::recipe::harness::{Harness, Scenario, run};
    use crate::recipe::{News, Recipe};
    use bytes::Bytes;
    use wire::Acl;

    const NAMES: [&str; 2] = ["/g/a", "/g/b"];

    /// The last fencing token that was issued for each name.
    #[derive(Default)]
    struct Names([i64; 2]);

    fn name(news: &News) -> Option<(usize, i64)> {
        let News::HeldAll { paths, token } = news else { return None };
        Some((NAMES.iter().position(|name| *name == paths[0]).unwrap(), *token))
    }

    impl Scenario for Names {
        const CLIENTS: usize = 5;

        fn begin(harness: &mut Harness<Names>, _: usize) -> Box<dyn Recipe> {
            let path = NAMES[usize::from(harness.rng.one_in(2))].to_owned();
            Box::new(Presence { path, data: Bytes::new(), acl: Acl::open() }.recipe())
        }

        fn told(harness: &mut Harness<Names>, _: usize, news: &News) {
            if let Some((at, token)) = name(news) {
                assert!(token > harness.scenario.0[at], "the token {token} does not grow");
                harness.scenario.0[at] = token;
            }
        }

        fn check(harness: &Harness<Names>) {
            let held: Vec<_> =
                (0..Self::CLIENTS).filter_map(|at| name(harness.holds(at)?)).collect();
            for (at, _) in &held {
                let holders = held.iter().filter(|(other, _)| other == at).count();
                assert!(holders == 1, "{holders} are {}", NAMES[*at]);
            }
        }

        fn meddle(harness: &mut Harness<Names>) {
            harness.delete("/g");
        }
    }

    #[test]
    fn a_name_has_one_owner_and_no_waiter_starves() {
        let marks = run(1500, 1000, Names::default);
        let reached = [marks.held, marks.doubtful, marks.stopped, marks.unknown];
        assert!(reached.iter().all(|mark| *mark > 200), "{marks:?}");
    }
}
