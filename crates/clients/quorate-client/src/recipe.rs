//! Locks and other recipes built from znodes and watches: the async wrappers around the state
//! machines in `client-core`.

pub(crate) mod barrier;
pub(crate) mod cache;
pub(crate) mod contender;
pub(crate) mod counter;
pub(crate) mod decision;
pub(crate) mod discovery;
pub(crate) mod group;
pub(crate) mod guard;
pub(crate) mod instance;
pub(crate) mod lock;
pub(crate) mod locks;
pub(crate) mod queue;
pub(crate) mod semaphore;
pub(crate) mod tasks;
pub(crate) mod value;

use crate::handle::{Command, Handle};
use crate::{Client, Error};
use client_core::{News, RecipeId};
use tokio::sync::watch;

/// A recipe that runs on the session. Dropping this value stops the recipe.
#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) handle: Handle,
    id: RecipeId,
}

impl Run {
    /// Starts a recipe. The listener is called with each of its updates, in the session's task.
    pub(crate) fn begin(
        handle: &Handle,
        recipe: impl client_core::Recipe + 'static,
        listener: impl FnMut(News) + Send + 'static,
    ) -> Result<Run, Error> {
        let id = handle.begin(Box::new(recipe), Listener(Box::new(listener)))?;
        Ok(Run { handle: handle.clone(), id })
    }

    /// Starts a recipe whose caller needs only the latest update.
    pub(crate) fn watched(
        handle: &Handle,
        recipe: impl client_core::Recipe + 'static,
    ) -> Result<(Run, watch::Receiver<Option<News>>), Error> {
        let (sender, news) = watch::channel(None);
        let tell = move |news| _ = sender.send_replace(Some(news));
        Ok((Run::begin(handle, recipe, tell)?, news))
    }
}

/// Runs a recipe to completion, and returns its final update. Dropping the future stops the recipe.
///
/// # Errors
/// The recipe has failed, or the session has ended.
#[allow(clippy::wildcard_enum_match_arm)] // each recipe has its own updates
pub(crate) async fn finish(
    client: &Client,
    recipe: impl client_core::Recipe + 'static,
) -> Result<News, Error> {
    let (run, mut news) = Run::watched(client.handle(), recipe)?;
    let is_last = |news: &Option<News>| !matches!(news, None | Some(News::Waiting { .. }));
    let last = news.wait_for(is_last).await.ok().and_then(|news| news.clone());
    match last {
        Some(News::Failed(loss) | News::Lost(loss)) => Err(loss.into()),
        Some(News::Stuck(error)) => Err(error.into()),
        Some(News::Left) | None => Err(run.handle.shared.final_error()),
        Some(news) => Ok(news),
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        // If the task has ended, so has the session, and there is nothing to clean up.
        let _ = self.handle.commands.send(Command::Stop(self.id));
    }
}

/// A callback for a recipe's updates.
pub(crate) struct Listener(pub(crate) Box<dyn FnMut(News) + Send>);

impl std::fmt::Debug for Listener {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Listener")
    }
}
