//! Consul's keys, sessions and locks, kept in an ensemble. What they are there is `keys`' to say.
//!
//! The agent has one session with the ensemble, and all sessions of its clients end with it.

mod janitor;
mod operations;
mod sessions;
mod trouble;

use crate::host::Host;
use crate::start::StartError;
use consul::kv::{Layout, Operation};
use consul::{Answer, Stored, Task};
use quorate_client::{Client, ConnectString, Error};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::Semaphore;
use trouble::Trouble;

/// An agent's way to the ensemble.
#[derive(Clone, Debug)]
pub(crate) struct Ensemble(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    /// As `HOST:PORT,…`.
    servers: String,
    layout: Layout,
    /// It knows the checks that sessions depend on.
    host: Host,
    link: Mutex<Link>,
    /// For answers that may take much memory.
    large: Semaphore,
}

#[derive(Debug)]
enum Link {
    /// There was no reason to connect yet.
    None,
    Open(Client),
    /// The agent has left.
    Closed,
}

impl Ensemble {
    /// Connects to the ensemble of this name, `HOST:PORT,…/FOLDER`, for as long as the agent runs.
    /// Call it inside the runtime that is to do that.
    pub(crate) fn start(name: &str, host: Host) -> Result<Ensemble, StartError> {
        let failed = |error| StartError::Ensemble(name.to_owned(), error);
        name.parse::<ConnectString>().map_err(failed)?;
        let (servers, folder) = name.split_at(name.find('/').unwrap_or(name.len()));
        let folder = if folder.trim_end().len() > 1 { folder.trim_end() } else { FOLDER };
        let ensemble = Ensemble(Arc::new(Shared {
            servers: servers.to_owned(),
            layout: Layout::new(folder),
            host,
            link: Mutex::new(Link::None),
            large: Semaphore::new(LARGE_ANSWERS_MAX),
        }));
        tokio::spawn(ensemble.clone().clean());
        Ok(ensemble)
    }

    /// Ends the sessions of this agent's clients at once, since others may wait for their locks.
    pub(crate) async fn close(&self) {
        let link = std::mem::replace(&mut *self.link(), Link::Closed);
        if let Link::Open(client) = link {
            // Without a server nobody can be told: then they end by themselves.
            let _ = tokio::time::timeout(CONNECT_MAX, client.close()).await;
        }
    }

    /// Does what a client wants.
    pub(crate) async fn answer(&self, stored: &Stored) -> Answer {
        let done = self.serve(stored).await;
        done.unwrap_or_else(|trouble| trouble.answer(&self.0.servers))
    }

    async fn serve(&self, stored: &Stored) -> Result<Answer, Trouble> {
        let client = self.connected().await?;
        Ok(match &stored.task {
            Task::Operations(operations) => {
                if let (Some(wait), [operation]) = (stored.wait, &operations[..]) {
                    self.wait(operation, wait).await?;
                }
                let is_large = |operation| matches!(operation, &Operation::List(_));
                let _seat = match operations.iter().any(is_large) {
                    true => self.0.large.acquire().await.ok(),
                    false => None,
                };
                stored.outcome(&self.run(operations, stored.is_stale).await?)
            }
            Task::CreateSession(session) => {
                stored.created(&self.create_session(&client, session).await?)
            }
            Task::EndSession(id) => {
                self.end_session(&client, id).await?;
                stored.ended()
            }
            Task::RenewSession(id) => {
                let renewed = self.renew_session(&client, id).await?;
                stored.sessions(0, renewed.as_slice())
            }
            Task::Sessions(which) => {
                let (index, sessions) = self.sessions(which, stored.wait, stored.is_stale).await?;
                stored.sessions(index, &sessions)
            }
        })
    }

    fn link(&self) -> std::sync::MutexGuard<'_, Link> {
        self.0.link.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The present client, or a new one if its session is over.
    fn client(&self) -> Result<Client, Trouble> {
        let mut link = self.link();
        match &*link {
            Link::Open(client) if !client.status().state.is_final() => return Ok(client.clone()),
            Link::Closed => return Err(Error::Closed.into()),
            Link::Open(_) | Link::None => {}
        }
        let builder = Client::builder(&self.0.servers).session_timeout(SESSION_TIMEOUT);
        let builder = builder.request_timeout(REQUEST_MAX).frame_size_max(ANSWER_MAX_BYTES);
        let client = builder.start()?;
        *link = Link::Open(client.clone());
        Ok(client)
    }

    /// A client with a connection. Callers do not wait long for one.
    async fn connected(&self) -> Result<Client, Trouble> {
        let client = self.client()?;
        if !client.status().is_connected() {
            let connected = async {
                tokio::select! {
                    connected = client.connected() => connected,
                    error = client.trouble() => Err(error),
                }
            };
            let connected = tokio::time::timeout(CONNECT_MAX, connected).await;
            connected.unwrap_or(Err(Error::Unreachable))?;
        }
        Ok(client)
    }
}

/// Where all nodes are if the operator names no folder.
const FOLDER: &str = "/consul";
/// For how long the clients' sessions live on without a connection. An election among the servers
/// takes less.
const SESSION_TIMEOUT: Duration = Duration::from_secs(20);
/// Before the next attempt when something has failed that nobody waits for.
const PAUSE: Duration = Duration::from_secs(1);
/// For how long a caller waits for a connection.
const CONNECT_MAX: Duration = Duration::from_secs(2);
/// For how long a caller waits for one answer of a server.
const REQUEST_MAX: Duration = Duration::from_secs(5);
/// The names in one folder take up to this much.
const ANSWER_MAX_BYTES: usize = 64 << 20;
/// Callers who get many keys with their values at the same time. Further ones wait.
const LARGE_ANSWERS_MAX: usize = 4;
