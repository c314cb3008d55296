//! Groups: processes that join under a name, and see each other come and go.

use crate::recipe::cache::{Cache, Changes};
use crate::recipe::guard::Turn;
use crate::{Acl, Bytes, Client, Error, Guard};
use client_core::{CachedNode, Change, Presence};

/// A group of processes. It is a folder with a node for each member.
///
/// ```no_run
/// use quorate_client::{Client, Error, Move};
///
/// # async fn run(client: Client) -> Result<(), Error> {
/// let group = client.group("/workers");
/// let member = group.join("worker-7", "10.0.0.7:80").await?;
/// let others = group.members().await?;
/// println!("{:?}", others.now());
/// let mut moves = others.moves();
/// tokio::select! {
///     Some(Move::Left(gone)) = moves.next() => println!("{} is gone", gone.name),
///     loss = member.lost() => return Err(loss),
/// }
/// # Ok(())
/// # }
/// ```
///
/// # What it promises
/// - **There is one member of each name.** While another session has the name, [`Group::join`] waits: a
///   process that starts again has it back when its former session is over.
/// - **A member knows that it may be lost** before the others can see that it is gone. Its token is
///   greater than that of everyone who had its name before.
/// - The members that a process sees are a [`Cache`], with all that this promises.
#[derive(Clone, Debug)]
pub struct Group {
    client: Client,
    path: String,
    layout: GroupLayout,
    acl: Vec<Acl>,
}

/// Whose members the group has. Each library sees only its own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum GroupLayout {
    /// Those of Curator's `GroupMember`.
    #[default]
    Curator,
    /// Those of kazoo's `Party`. They have a name and no data, and there may be several of one name.
    Party,
    /// Those of kazoo's `ShallowParty`: the same, with the name in that of the node.
    ShallowParty,
}

/// A member of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Member {
    /// The name that it has joined with.
    pub name: String,
    /// What it says of itself.
    pub data: Bytes,
    /// The path of its node.
    pub path: String,
    /// Its fencing token.
    pub token: i64,
    /// The session that it belongs to; 0 if the node belongs to none.
    pub session_id: i64,
    /// Since when it is there, in milliseconds since 1970, by the clock of a server.
    pub since_ms: i64,
}

/// The members of a group, as a copy that follows it.
#[derive(Clone, Debug)]
pub struct Members {
    cache: Cache,
    path: String,
    layout: GroupLayout,
}

/// What the members of a group do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Move {
    /// This one has come.
    Joined(Member),
    /// This one has other data.
    Changed(Member),
    /// This one has gone.
    Left(Member),
}

/// What the members of a group do, as a stream.
#[derive(Debug)]
pub struct Moves {
    changes: Changes,
    path: String,
    layout: GroupLayout,
    /// The second of two moves that come from one change.
    next: Option<Move>,
}

/// Groups.
impl Client {
    /// The group of a folder. The folder is created when the first member joins.
    #[must_use]
    pub fn group(&self, path: &str) -> Group {
        let (path, layout, acl) = (path.to_owned(), GroupLayout::default(), Acl::open());
        Group { client: self.clone(), path, layout, acl }
    }
}

impl Group {
    /// Has members of this library.
    #[must_use]
    pub fn layout(self, layout: GroupLayout) -> Group {
        Group { layout, ..self }
    }

    /// The access list of the nodes that are created.
    #[must_use]
    pub fn acl(self, acl: Vec<Acl>) -> Group {
        Group { acl, ..self }
    }

    /// Joins under this name. The member stays until the guard is dropped or released, or the session
    /// ends. To change the data, set that of [`Guard::path`].
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] if no node can have the name, or data is given to kazoo's members,
    /// which have none. Otherwise those of [`Lock::take`](crate::Lock::take).
    pub async fn join(&self, name: &str, data: impl Into<Bytes>) -> Result<Guard, Error> {
        let data = data.into();
        if name.is_empty() || name.contains('/') {
            return Err(Error::InvalidArgument("a member's name must be a valid node name"));
        }
        if self.layout != GroupLayout::Curator && !data.is_empty() {
            return Err(Error::InvalidArgument("members of a kazoo party cannot have data"));
        }
        let unique = u128::from_le_bytes(crate::builder::random()?);
        let (node, data) = match self.layout {
            GroupLayout::Curator => (name.to_owned(), data),
            GroupLayout::Party => (format!("{unique:032x}{PARTY}"), name.to_owned().into()),
            GroupLayout::ShallowParty => (format!("{unique:032x}-{name}"), name.to_owned().into()),
        };
        let path = format!("{}/{node}", self.path.trim_end_matches('/'));
        let presence = Presence { path, data, acl: self.acl.clone() };
        Turn::enter(&self.client, presence.recipe())?.guard(true).await?.ok_or(Error::Closed)
    }

    /// The members, as a copy that follows the group.
    ///
    /// # Errors
    /// Those of [`Client::cache`].
    pub async fn members(&self) -> Result<Members, Error> {
        let cache = self.client.cache(&self.path).children().await?;
        Ok(Members { cache, path: self.path.clone(), layout: self.layout })
    }
}

impl Members {
    /// The members at this moment, sorted by the names of their nodes.
    #[must_use]
    pub fn now(&self) -> Vec<Member> {
        let nodes = self.cache.nodes();
        let members = nodes.children(&self.path);
        members.filter_map(|(name, node)| member(&self.path, name, node, self.layout)).collect()
    }

    /// The copy that they are read from. It says whether it is current, and why it ends.
    #[must_use]
    pub fn cache(&self) -> &Cache {
        &self.cache
    }

    /// Who comes and goes from now on.
    #[must_use]
    pub fn moves(&self) -> Moves {
        let changes = self.cache.changes();
        Moves { changes, path: self.path.clone(), layout: self.layout, next: None }
    }
}

impl Moves {
    /// The next move; `None` when the copy has ended.
    pub async fn next(&mut self) -> Option<Move> {
        loop {
            if let Some(next) = self.next.take() {
                return Some(next);
            }
            let Change { path, old, new } = self.changes.next().await?;
            let Some((folder, name)) = path.rsplit_once('/') else { continue };
            if folder != self.path.trim_end_matches('/') {
                continue;
            }
            let of = |node: Option<&_>| member(&self.path, name, node?, self.layout);
            match (of(old.as_deref()), of(new.as_deref())) {
                (Some(old), Some(new)) if old.token == new.token => {
                    return Some(Move::Changed(new));
                }
                (old, new) => {
                    let (left, joined) = (old.map(Move::Left), new.map(Move::Joined));
                    if left.is_some() {
                        self.next = joined;
                        return left;
                    }
                    self.next = joined;
                }
            }
        }
    }
}

/// What kazoo's `Party` puts into the names of its nodes.
const PARTY: &str = "__party__";

/// The member that a node stands for; `None` if it is not one of this layout.
fn member(folder: &str, node: &str, seen: &CachedNode, layout: GroupLayout) -> Option<Member> {
    let CachedNode { data, stat } = seen;
    let text = || String::from_utf8_lossy(data).into_owned();
    let (name, data) = match layout {
        GroupLayout::Curator => (node.to_owned(), data.clone()),
        GroupLayout::Party => (node.contains(PARTY).then(text)?, Bytes::new()),
        GroupLayout::ShallowParty => (node.split_once('-')?.1.to_owned(), Bytes::new()),
    };
    Some(Member {
        name,
        data,
        path: format!("{}/{node}", folder.trim_end_matches('/')),
        token: stat.czxid,
        session_id: stat.ephemeral_owner,
        since_ms: stat.ctime,
    })
}
