//! A semaphore: a lock that so many may hold together.
//!
//! Each lease is a node in one folder. To take some, a program first takes a lock, which the
//! semaphore has for that alone. Then it waits until there are few enough leases, and creates its own.
//! So those who wait stand in the line of that lock, and only the first of them is woken when a lease
//! is given back.
//!
//! Guarantees:
//! - There are never more leases than allowed, as long as all programs allow as many.
//! - Several leases are taken together or not at all, so that two programs do not wait for each
//!   other with half of what they need. Curator takes them one after the other.
//! - The leases are created only if the lock is still held: the servers decide that.

use super::flow::{Flow, Link, WATCHES};
use super::keep::FOLDERS_MAX;
use super::{Layout, Line, Loss, News, Place, Recipe, Role};
use crate::{ANY_VERSION, Error, Mode, Op, OpResult, Reply, Request};
use bytes::Bytes;
use wire::{Acl, ErrorCode};

/// How many leases can be taken together. Their creation takes a tenth of what servers accept as one
/// request.
pub const LEASES_MAX: u32 = 1000;

/// What it takes to get leases of a semaphore.
#[derive(Clone, Debug)]
pub struct Semaphore {
    /// The path of the semaphore.
    pub path: String,
    /// Whose names the nodes have.
    pub layout: Layout,
    /// How many leases there are.
    pub size: u32,
    /// How many are wanted, up to [`LEASES_MAX`].
    pub count: u32,
    /// Says who this is.
    pub data: Bytes,
    /// The access list of the nodes.
    pub acl: Vec<Acl>,
    /// A number that nobody else has.
    pub random: u128,
}

/// The watch of the folder with the leases. Those above it are of this one's leases.
const FOLDER: u32 = 0;
const _: () = assert!(LEASES_MAX < WATCHES);

impl Semaphore {
    /// The folder with the leases.
    #[must_use]
    pub fn leases(&self) -> String {
        match self.layout {
            Layout::Curator => format!("{}/leases", self.path),
            Layout::Kazoo => self.path.clone(),
        }
    }

    /// This one's place in the line of those who want leases.
    #[must_use]
    pub fn line(&self) -> Line {
        let folder = match self.layout {
            Layout::Curator => format!("{}/locks", self.path),
            Layout::Kazoo => format!("{}-__lock__", self.path),
        };
        Line::new(&folder, self.layout, Role::Lock, self.random)
    }

    /// The machine that takes the leases and keeps them.
    #[must_use]
    pub fn recipe(self) -> impl Recipe + 'static {
        Flow::new(|link| self.run(link))
    }

    async fn run(self, link: Link) -> News {
        let turn = link.enter(Place::new(self.line(), self.data.clone(), self.acl.clone()));
        let taken = match link.front(turn).await {
            Ok(lock) => self.take(&link, &lock).await,
            Err(news) => Err(news),
        };
        link.leave(turn);
        let last = match taken {
            Ok(leases) => link.hold(leases, FOLDER + 1..WATCHES).await,
            Err(news) => news,
        };
        link.gone(turn, last).await
    }

    /// Waits until there are enough leases, and creates their nodes.
    async fn take(&self, link: &Link, lock: &str) -> Result<Vec<String>, News> {
        let mut folders = 0;
        loop {
            let path = self.leases();
            let list = link.watch(FOLDER, |watch| Request::Children { path: path.clone(), watch });
            let names = match list.await {
                Ok(Reply::Children(names)) => names.to_vec(),
                Ok(_) => return fail(Error::BadReply),
                Err(Error::Refused(ErrorCode::NoNode)) if folders < FOLDERS_MAX => {
                    folders += 1;
                    let data = match self.layout {
                        Layout::Curator => Bytes::new(),
                        Layout::Kazoo => self.size.to_string().into(),
                    };
                    link.make_folder(&path, &data, &self.acl).await.or_else(fail)?;
                    continue;
                }
                Err(error) => return fail(error),
            };
            self.check_size(link).await?;
            let wanted = names.len() + self.count as usize;
            if wanted <= self.size as usize {
                match self.create(link, lock).await? {
                    Some(leases) => return Ok(leases),
                    None => continue,
                }
            }
            // The numbers are at the end of the names, if there are any.
            let oldest = names.iter().min_by_key(|name| name.get(name.len().saturating_sub(10)..));
            let holder = format!("{path}/{}", oldest.map_or("", String::as_str));
            link.tell(News::Waiting { ahead: wanted - self.size as usize, holder });
            link.changed(FOLDER..FOLDER + 1).await?;
        }
    }

    /// kazoo writes down how many leases there are. With another number there could be too many.
    async fn check_size(&self, link: &Link) -> Result<(), News> {
        if self.layout == Layout::Curator {
            return Ok(());
        }
        let path = self.path.clone();
        match link.read(Request::GetData { path: path.clone(), watch: None }).await {
            Ok(Reply::Data(data, _)) => {
                let text = data.as_deref().and_then(|data| std::str::from_utf8(data).ok());
                match text.and_then(|text| text.trim().parse::<u64>().ok()) {
                    Some(size) if size != u64::from(self.size) => {
                        let why = format!("the semaphore has {size} leases, not {}", self.size);
                        Err(News::Failed(Loss::Unfit { path, why }))
                    }
                    // Somebody may use the data for something else.
                    Some(_) | None => Ok(()),
                }
            }
            Ok(_) => fail(Error::BadReply),
            Err(Error::Refused(ErrorCode::NoNode)) => Ok(()),
            Err(error) => fail(error),
        }
    }

    /// Creates the nodes, all or none; `None` if it must be tried again.
    async fn create(&self, link: &Link, lock: &str) -> Result<Option<Vec<String>>, News> {
        let line = self.line();
        let create = |n: u32| {
            let (name, mode) = match (self.layout, n) {
                (Layout::Curator, _) => {
                    (format!("{}lease-", line.tag()), Mode::EphemeralSequential)
                }
                (Layout::Kazoo, 0) => (line.tag().to_owned(), Mode::Ephemeral),
                (Layout::Kazoo, n) => (format!("{}-{n}", line.tag()), Mode::Ephemeral),
            };
            let path = format!("{}/{name}", self.leases());
            Op::Create { path, data: Some(self.data.clone()), acl: self.acl.clone(), mode }
        };
        let mut ops = vec![Op::Check { path: lock.to_owned(), version: ANY_VERSION }];
        ops.extend((0..self.count).map(create));
        let path = |result| match result {
            OpResult::Created(path, _) => Some(path),
            OpResult::Deleted | OpResult::Set(_) | OpResult::Checked => None,
        };
        match link.ask(Request::Multi(ops)).await {
            Ok(Reply::Multi(results)) => Ok(Some(results.into_iter().filter_map(path).collect())),
            Ok(_) => fail(Error::BadReply),
            Err(Error::Unknown) => {
                let mut names = link.search(&self.leases()).await.or_else(fail)?;
                names.retain(|name| name.starts_with(line.tag()));
                let paths = names.iter().map(|name| format!("{}/{name}", self.leases()));
                Ok(Some(paths.collect::<Vec<_>>()).filter(|paths| !paths.is_empty()))
            }
            Err(Error::MultiRefused { index: 0, .. }) => Err(News::Failed(Loss::Deleted)),
            // The folder is gone: the next look creates it again.
            Err(Error::MultiRefused { code, .. }) if code == ErrorCode::NoNode.number() => Ok(None),
            Err(Error::MultiRefused { code, .. }) => fail(Error::of_code(code)),
            Err(error) => fail(error),
        }
    }
}

fn fail<T>(error: Error) -> Result<T, News> {
    Err(News::Failed(error.into()))
}

#[cfg(test)]
mod tests {
    use super::Semaphore;
    use crate::recipe::world::{Judge, World, open, run};
    use crate::recipe::{Layout, News, Recipe};
    use bytes::Bytes;

    const SIZE: u32 = 3;

    struct Shared(Layout);

    impl Judge for Shared {
        const CLIENTS: usize = 5;
        const PATIENCE: u64 = 10;

        fn begin(world: &mut World<Shared>, _: usize) -> Box<dyn Recipe> {
            Box::new(semaphore(world).recipe())
        }

        fn told(_: &mut World<Shared>, _: usize, _: &News) {}

        fn check(world: &World<Shared>) {
            let leases = |at| match world.holds(at) {
                Some(News::HeldAll { paths, .. }) => paths.len(),
                _ => 0,
            };
            let held: usize = (0..Self::CLIENTS).map(leases).sum();
            assert!(held <= SIZE as usize, "{held} leases");
        }

        /// Somebody deletes the folder while it is empty, or the node of the one that comes next.
        fn meddle(world: &mut World<Shared>) {
            let is_kazoo = world.judge.0 == Layout::Kazoo;
            let line = if is_kazoo { "/s-__lock__" } else { "/s/locks" };
            let names = world.names(line);
            let next = names.iter().min_by_key(|name| name[name.len() - 10..].to_owned());
            match next {
                Some(name) => world.delete(&format!("{line}/{name}")),
                None => world.delete(if is_kazoo { "/s" } else { "/s/leases" }),
            }
        }
    }

    fn semaphore(world: &mut World<Shared>) -> Semaphore {
        Semaphore {
            path: "/s".to_owned(),
            layout: world.judge.0,
            size: SIZE,
            count: u32::try_from(world.rng.between(1, 3)).unwrap(),
            data: Bytes::new(),
            acl: open(),
            random: world.random(),
        }
    }

    #[test]
    fn there_are_never_too_many_leases_and_nobody_waits_for_ever() {
        for layout in [Layout::Curator, Layout::Kazoo] {
            let marks = run(600, 2000, || Shared(layout));
            let reached = [marks.held, marks.doubtful, marks.stopped, marks.unknown];
            assert!(reached.iter().all(|mark| *mark > 50), "{marks:?}");
        }
    }
}
