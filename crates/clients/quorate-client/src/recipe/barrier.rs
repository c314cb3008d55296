//! Barriers: processes wait until one lets them go on, or until all have come.

use crate::recipe::finish;
use crate::recipe::guard::Turn;
use crate::{Acl, Bytes, Client, Error, Guard, Layout};
use client_core::MEMBERS_MAX;
use std::time::Duration;

/// A barrier that keeps everybody back while it is up. It is a node of the tree.
///
/// ```no_run
/// # async fn run(client: quorate_client::Client) -> Result<(), quorate_client::Error> {
/// let maintenance = client.barrier("/maintenance");
/// maintenance.set().await?;
/// // Meanwhile, elsewhere: maintenance.wait().await?;
/// maintenance.remove().await?;
/// # Ok(())
/// # }
/// ```
///
/// It stays up until somebody removes it, also when the process that has set it is gone.
#[derive(Clone, Debug)]
pub struct Barrier {
    client: Client,
    settings: client_core::Barrier,
}

/// A barrier at which a number of processes begin together, and end together.
///
/// ```no_run
/// # async fn run(client: quorate_client::Client) -> Result<(), quorate_client::Error> {
/// let inside = client.double_barrier("/benchmark", 5).enter().await?;
/// // All five are here, and begin now.
/// measure().await;
/// // Nobody goes on before all five are done.
/// inside.leave().await?;
/// # Ok(())
/// # }
/// # async fn measure() {}
/// ```
///
/// # What it promises
/// - Nobody begins before there are enough, all at the same time. A member that gives up or dies while
///   it waits does not count any more.
/// - Nobody ends before all others have, or their sessions are over.
#[derive(Clone, Debug)]
pub struct DoubleBarrier {
    client: Client,
    settings: client_core::DoubleBarrier,
}

/// A member that has passed a double barrier. It leaves with this value, and then does not wait for
/// the others.
#[derive(Debug)]
pub struct Inside {
    guard: Guard,
}

/// Barriers.
impl Client {
    /// The barrier of a node. The nodes above it are created when they are needed.
    #[must_use]
    pub fn barrier(&self, path: &str) -> Barrier {
        let settings = client_core::Barrier { path: path.to_owned(), acl: Acl::open() };
        Barrier { client: self.clone(), settings }
    }

    /// The barrier at which so many processes begin together.
    #[must_use]
    pub fn double_barrier(&self, path: &str, size: u32) -> DoubleBarrier {
        let settings = client_core::DoubleBarrier {
            path: path.to_owned(),
            layout: Layout::default(),
            size,
            data: Bytes::new(),
            acl: Acl::open(),
            random: 0,
        };
        DoubleBarrier { client: self.clone(), settings }
    }
}

impl Barrier {
    /// The access list of the nodes that are created.
    #[must_use]
    pub fn acl(mut self, acl: Vec<Acl>) -> Barrier {
        self.settings.acl = acl;
        self
    }

    /// Puts the barrier up. If it is up already, that is fine.
    ///
    /// # Errors
    /// The session is over, or the access lists forbid it.
    pub async fn set(&self) -> Result<(), Error> {
        finish(&self.client, self.settings.clone().set()).await.map(drop)
    }

    /// Takes the barrier away, so that everybody goes on. If there is none, that is fine.
    ///
    /// # Errors
    /// Those of [`Barrier::set`], and [`Error::NotEmpty`] if somebody uses the node for something else.
    pub async fn remove(&self) -> Result<(), Error> {
        finish(&self.client, self.settings.clone().remove()).await.map(drop)
    }

    /// Waits until the barrier is not up. One that was set before this call is always seen, also
    /// through a server that is behind.
    ///
    /// # Errors
    /// The session is over.
    pub async fn wait(&self) -> Result<(), Error> {
        finish(&self.client, self.settings.clone().wait()).await.map(drop)
    }

    /// Waits for some time at most, and says whether the barrier was passed.
    ///
    /// # Errors
    /// Those of [`Barrier::wait`].
    pub async fn wait_within(&self, time: Duration) -> Result<bool, Error> {
        match tokio::time::timeout(time, self.wait()).await {
            Ok(passed) => passed.map(|()| true),
            Err(_) => Ok(false),
        }
    }
}

impl DoubleBarrier {
    /// Uses the names that this library gives its nodes. Both libraries count the other's nodes.
    #[must_use]
    pub fn layout(mut self, layout: Layout) -> DoubleBarrier {
        self.settings.layout = layout;
        self
    }

    /// Says who this is, for those who look which members are there.
    #[must_use]
    pub fn owner(mut self, owner: impl Into<Bytes>) -> DoubleBarrier {
        self.settings.data = owner.into();
        self
    }

    /// The access list of the nodes that are created.
    #[must_use]
    pub fn acl(mut self, acl: Vec<Acl>) -> DoubleBarrier {
        self.settings.acl = acl;
        self
    }

    /// Waits until enough members are there. Dropping the future gives up.
    ///
    /// # Errors
    /// The session is over, the access lists forbid it, or somebody deletes the nodes.
    pub async fn enter(&self) -> Result<Inside, Error> {
        if self.settings.size == 0 || self.settings.size > MEMBERS_MAX {
            return Err(Error::InvalidArgument("a double barrier must have 1 to 1000 members"));
        }
        let random = u128::from_le_bytes(crate::builder::random()?);
        let settings = client_core::DoubleBarrier { random, ..self.settings.clone() };
        let turn = Turn::enter(&self.client, settings.recipe())?;
        Ok(Inside { guard: turn.guard(true).await?.ok_or(Error::Closed)? })
    }

    /// Waits for enough members for some time at most; `None` if that was not enough.
    ///
    /// # Errors
    /// Those of [`DoubleBarrier::enter`].
    pub async fn enter_within(&self, time: Duration) -> Result<Option<Inside>, Error> {
        match tokio::time::timeout(time, self.enter()).await {
            Ok(inside) => inside.map(Some),
            Err(_) => Ok(None),
        }
    }
}

impl Inside {
    /// The guard of this member's node. It tells when the others may think that this one has left.
    #[must_use]
    pub fn guard(&self) -> &Guard {
        &self.guard
    }

    /// Waits until all others want to leave too.
    ///
    /// # Errors
    /// This one was not inside any more: its session was cut off for too long, or somebody has deleted
    /// its node. The others may have ended without it.
    pub async fn leave(self) -> Result<(), Error> {
        if let Some(loss) = self.guard.loss() {
            return Err(loss);
        }
        self.guard.release().await
    }
}
