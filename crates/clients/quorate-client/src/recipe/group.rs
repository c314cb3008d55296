//! Groups: processes join under a name, and see each other join and leave.

use crate::recipe::cache::{Cache, CacheChangeStream};
use crate::recipe::guard::AcquireAttempt;
use crate::{Acl, Bytes, Client, Error, LockGuard};
use client_core::{CacheChange, CachedNode, EphemeralZnode};

/// A group of processes. It is a znode with one child per member.
///
/// ```no_run
/// use quorate_client::{Client, Error, MembershipEvent};
///
/// # async fn run(client: Client) -> Result<(), Error> {
/// let group = client.group("/workers");
/// let member = group.join("worker-7", "10.0.0.7:80").await?;
/// let others = group.members().await?;
/// println!("{:?}", others.now());
/// let mut events = others.events();
/// tokio::select! {
///     Some(MembershipEvent::Left(gone)) = events.next() => println!("{} is gone", gone.name),
///     loss = member.lost() => return Err(loss),
/// }
/// # Ok(())
/// # }
/// ```
///
/// # Guarantees
/// - **Names are unique.** While another session holds the name, [`Group::join`] waits. A restarted
///   process gets its name back once its previous session has ended.
/// - **A member learns that its membership may be lost** before the other members can see it leave.
///   A member's fencing token is greater than that of every previous member with the same name.
/// - A process reads the member list from a [`Cache`], so all guarantees of a cache apply to the
///   list.
#[derive(Clone, Debug)]
pub struct Group {
    client: Client,
    path: String,
    layout: GroupLayout,
    acl: Vec<Acl>,
}

/// Which library's znode format the group uses. Each library sees only members in its own format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum GroupLayout {
    /// The format of Curator's `GroupMember`.
    #[default]
    Curator,
    /// The format of kazoo's `Party`. Members have a name and no data, and names need not be
    /// unique.
    Party,
    /// The format of kazoo's `ShallowParty`: like `Party`, but the name is part of the znode's
    /// name.
    ShallowParty,
}

/// A member of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct GroupMember {
    /// The name that it has joined with.
    pub name: String,
    /// The data that it has published.
    pub data: Bytes,
    /// The path of its znode.
    pub path: String,
    /// Its fencing token.
    pub token: i64,
    /// The session that owns its znode; 0 if the znode is not ephemeral.
    pub session_id: i64,
    /// When it joined, in milliseconds since the Unix epoch, by a server's clock.
    pub since_ms: i64,
}

/// A continuously updated cache of a group's members.
#[derive(Clone, Debug)]
pub struct MemberCache {
    cache: Cache,
    path: String,
    layout: GroupLayout,
}

/// A membership event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MembershipEvent {
    /// A member has joined.
    Joined(GroupMember),
    /// A member's data has changed.
    Changed(GroupMember),
    /// A member has left.
    Left(GroupMember),
}

/// A stream of a group's membership events.
#[derive(Debug)]
pub struct MembershipEvents {
    changes: CacheChangeStream,
    path: String,
    layout: GroupLayout,
    /// The second of two events that result from one change.
    next: Option<MembershipEvent>,
}

/// Groups.
impl Client {
    /// The group at this path. Its znode is created when the first member joins.
    #[must_use]
    pub fn group(&self, path: &str) -> Group {
        let (path, layout, acl) = (path.to_owned(), GroupLayout::default(), Acl::open());
        Group { client: self.clone(), path, layout, acl }
    }
}

impl Group {
    /// Uses the given library's znode format.
    #[must_use]
    pub fn layout(self, layout: GroupLayout) -> Group {
        Group { layout, ..self }
    }

    /// Sets the ACL of the znodes that are created.
    #[must_use]
    pub fn acl(self, acl: Vec<Acl>) -> Group {
        Group { acl, ..self }
    }

    /// Joins under this name. The membership lasts until the guard is dropped or released, or the
    /// session ends. To change the member's data, write to the znode at [`LockGuard::path`].
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] if the name is not a valid znode name, or if data is given with a
    /// kazoo layout, in which members have no data. Otherwise the errors of
    /// [`Lock::take`](crate::Lock::take).
    pub async fn join(&self, name: &str, data: impl Into<Bytes>) -> Result<LockGuard, Error> {
        let data = data.into();
        if name.is_empty() || name.contains('/') {
            return Err(Error::InvalidArgument("a member's name must be a valid node name"));
        }
        if self.layout != GroupLayout::Curator && !data.is_empty() {
            return Err(Error::InvalidArgument("members of a kazoo party cannot have data"));
        }
        let unique = u128::from_le_bytes(crate::builder::random_bytes()?);
        let (node, data) = match self.layout {
            GroupLayout::Curator => (name.to_owned(), data),
            GroupLayout::Party => {
                (format!("{unique:032x}{KAZOO_PARTY_MARKER}"), name.to_owned().into())
            }
            GroupLayout::ShallowParty => (format!("{unique:032x}-{name}"), name.to_owned().into()),
        };
        let path = format!("{}/{node}", self.path.trim_end_matches('/'));
        let znode = EphemeralZnode { path, data, acl: self.acl.clone() };
        AcquireAttempt::start(&self.client, znode.recipe())?
            .wait_for_guard(true)
            .await?
            .ok_or(Error::Closed)
    }

    /// Opens a continuously updated cache of the members.
    ///
    /// # Errors
    /// The errors of [`Client::cache`].
    pub async fn members(&self) -> Result<MemberCache, Error> {
        let cache = self.client.cache(&self.path).children().await?;
        Ok(MemberCache { cache, path: self.path.clone(), layout: self.layout })
    }
}

impl MemberCache {
    /// The current members, sorted by znode name.
    #[must_use]
    pub fn now(&self) -> Vec<GroupMember> {
        let nodes = self.cache.nodes();
        let members = nodes.children(&self.path);
        members
            .filter_map(|(name, node)| parse_member(&self.path, name, node, self.layout))
            .collect()
    }

    /// The underlying cache. It reports whether it is current, and why it has ended.
    #[must_use]
    pub fn cache(&self) -> &Cache {
        &self.cache
    }

    /// A stream of the membership events from now on.
    #[must_use]
    pub fn events(&self) -> MembershipEvents {
        let changes = self.cache.changes();
        MembershipEvents { changes, path: self.path.clone(), layout: self.layout, next: None }
    }
}

impl MembershipEvents {
    /// The next event; `None` when the cache has ended.
    pub async fn next(&mut self) -> Option<MembershipEvent> {
        loop {
            if let Some(next) = self.next.take() {
                return Some(next);
            }
            let CacheChange { path, old, new } = self.changes.next().await?;
            let Some((directory, name)) = path.rsplit_once('/') else { continue };
            if directory != self.path.trim_end_matches('/') {
                continue;
            }
            let of = |node: Option<&_>| parse_member(&self.path, name, node?, self.layout);
            match (of(old.as_deref()), of(new.as_deref())) {
                (Some(old), Some(new)) if old.token == new.token => {
                    return Some(MembershipEvent::Changed(new));
                }
                (old, new) => {
                    self.next = new.map(MembershipEvent::Joined);
                    if let Some(old) = old {
                        return Some(MembershipEvent::Left(old));
                    }
                }
            }
        }
    }
}

/// The marker that kazoo's `Party` puts into its znode names.
const KAZOO_PARTY_MARKER: &str = "__party__";

/// The member that a znode represents; `None` if the znode does not match this layout.
fn parse_member(
    directory: &str,
    node: &str,
    seen: &CachedNode,
    layout: GroupLayout,
) -> Option<GroupMember> {
    let CachedNode { data, stat } = seen;
    let text = || String::from_utf8_lossy(data).into_owned();
    let (name, data) = match layout {
        GroupLayout::Curator => (node.to_owned(), data.clone()),
        GroupLayout::Party => (node.contains(KAZOO_PARTY_MARKER).then(text)?, Bytes::new()),
        GroupLayout::ShallowParty => (node.split_once('-')?.1.to_owned(), Bytes::new()),
    };
    Some(GroupMember {
        name,
        data,
        path: format!("{}/{node}", directory.trim_end_matches('/')),
        token: stat.czxid,
        session_id: stat.ephemeral_owner,
        since_ms: stat.ctime,
    })
}
