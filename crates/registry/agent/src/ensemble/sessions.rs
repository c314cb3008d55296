//! Consul sessions: ephemeral znodes that disappear with this agent, and that the agent deletes
//! when their TTL expires.

use super::operations::{PIPELINE_MAX, unsigned};
use super::{Ensemble, EnsembleError, PAUSE};
use crate::start::new_id;
use consul::kv::{Layout, Operation, Session};
use consul::{Wait, Which};
use quorate_client::{Bytes, Client, Error, Mode, Transaction, if_there};
use registry::model::{Key, Status, Value};
use registry::{Registry, Topic};
use std::time::Duration;
use tokio::time::Instant;

/// A session with its id and its creation index.
type Listed = (String, Session, u64);

impl Ensemble {
    /// Creates a session and returns its id.
    pub(super) async fn create_session(
        &self,
        client: &Client,
        session: &Session,
    ) -> Result<String, EnsembleError> {
        let complaint = self.0.host.with_registry(|registry, _, _| complaint(registry, session));
        if let Some(complaint) = complaint {
            return Err(EnsembleError::Check(complaint));
        }
        let id = new_id();
        let data = Bytes::from(serde_json::to_vec(session).expect("all keys are texts"));
        let layout = &self.0.layout;
        let create = || {
            // Also create a persistent copy, because the cleanup needs the session's data after the
            // ephemeral znode has been deleted.
            let both = Transaction::new()
                .create(&layout.session(&id), data.clone(), Mode::Ephemeral)
                .create(&layout.held(&id), data.clone(), Mode::Persistent);
            client.multi(both)
        };
        if let Err(error) = create().await {
            if !matches!(&error, Error::Transaction { error, .. } if **error == Error::NoNode) {
                return Err(error.into());
            }
            self.make_folders(client, &[]).await?;
            create().await?;
        }
        if session.patience().is_some() || depends(session).next().is_some() {
            tokio::spawn(self.clone().keep_session(client.clone(), id.clone(), session.clone()));
        }
        Ok(id)
    }

    /// Ends a session of this agent when it is not renewed in time or when one of its checks fails.
    /// A renewal, through any agent, writes the session's znode.
    async fn keep_session(self, client: Client, id: String, session: Session) {
        let path = self.0.layout.session(&id);
        while !client.status().state.is_final() {
            let Ok((stat, mut change)) = client.exists_watched(&path).await else {
                // Retry later, unless the session has ended along with the agent's ZooKeeper
                // session.
                tokio::time::sleep(PAUSE).await;
                continue;
            };
            let Some(stat) = stat else { return };
            let version = tokio::select! {
                _ = change.next() => continue,
                () = self.failing(&session) => None,
                () = rest(session.patience()) => Some(stat.version),
            };
            match client.delete(&path, version).await {
                // The session was renewed just now.
                Err(Error::BadVersion) => {}
                Ok(()) | Err(Error::NoNode) => {
                    tracing::debug!(id, "a session has expired");
                    // If this fails, the janitor releases the locks.
                    let _ = self.free(&client, &id).await;
                    return;
                }
                Err(error) => tracing::debug!(id, %error, "cannot destroy a session yet"),
            }
        }
    }

    /// Waits until a check that the session depends on fails.
    async fn failing(&self, session: &Session) {
        if depends(session).next().is_none() {
            return std::future::pending().await;
        }
        let name = self.0.host.with_registry(|registry, _, _| registry.name().to_owned());
        let topics = vec![Topic::Node(name)];
        let mut fails = false;
        while !fails {
            fails = self
                .0
                .host
                .ask(LONG, |registry, is_over| {
                    let fails = complaint(registry, session).is_some();
                    if fails || is_over { Ok(fails) } else { Err(topics.clone()) }
                })
                .await;
        }
    }

    /// Ends a session. Its locks have been released when this returns.
    pub(super) async fn end_session(&self, client: &Client, id: &str) -> Result<(), EnsembleError> {
        if_there(client.delete(&self.0.layout.session(id), None).await)?;
        self.free(client, id).await
    }

    /// Releases the locks of a session that has ended. Several agents may do this concurrently.
    pub(super) async fn free(&self, client: &Client, id: &str) -> Result<(), EnsembleError> {
        let folder = self.0.layout.held(id);
        let (held, session) = (client.children(&folder), client.get(&folder));
        let Some(held) = if_there(held.await)? else { return Ok(()) };
        let Some((data, _)) = if_there(session.await)? else { return Ok(()) };
        let session: Session = serde_json::from_slice(&data).unwrap_or_default();
        for key in held.iter().filter_map(|name| Layout::named(name)) {
            let delay = Duration::from_millis(session.delay_ms);
            let (session, deletes) = (id.to_owned(), session.deletes);
            let free = Operation::Free { key, session, delay, deletes };
            self.run_once(client, &[free], false).await?;
        }
        match client.delete(&folder, None).await {
            // Another agent has started the same cleanup and will finish it.
            Ok(()) | Err(Error::NoNode | Error::NotEmpty) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Renews a session. `None` if it has already ended.
    pub(super) async fn renew_session(
        &self,
        client: &Client,
        id: &str,
    ) -> Result<Option<Listed>, EnsembleError> {
        let path = self.0.layout.session(id);
        let Some((data, stat)) = if_there(client.get(&path).await)? else { return Ok(None) };
        let session = serde_json::from_slice(&data).unwrap_or_default();
        let renewed = if_there(client.set(&path, data, None).await)?;
        Ok(renewed.map(|_| (id.to_owned(), session, unsigned(stat.czxid))))
    }

    /// Lists sessions, along with the index of the most recent creation or end of any session.
    pub(super) async fn sessions(
        &self,
        which: &Which,
        wait: Option<Wait>,
        is_stale: bool,
    ) -> Result<(u64, Vec<Listed>), EnsembleError> {
        let until = Instant::now() + wait.map_or(Duration::ZERO, |wait| wait.time);
        loop {
            let client = self.connected().await?;
            let synced = (!is_stale).then(|| client.sync("/"));
            let found = client.children_with_stat_watched(&self.0.layout.sessions()).await;
            if let Some(synced) = synced {
                synced.await?;
            }
            let Some((names, stat, mut change)) = if_there(found)? else {
                self.make_folders(&client, &[]).await?;
                continue;
            };
            let index = unsigned(stat.pzxid);
            let has_it = wait.is_some_and(|wait| index <= wait.index);
            if has_it && tokio::time::timeout_at(until, change.next()).await.is_ok() {
                continue;
            }
            return Ok((index, self.listed(&client, names, which).await?));
        }
    }

    async fn listed(
        &self,
        client: &Client,
        names: Vec<String>,
        which: &Which,
    ) -> Result<Vec<Listed>, EnsembleError> {
        let mut ids: Vec<String> = names.iter().filter_map(|name| Layout::named(name)).collect();
        if let Which::Id(wanted) = which {
            ids.retain(|id| id == wanted);
        }
        ids.sort_unstable();
        let mut listed = Vec::new();
        for ids in ids.chunks(PIPELINE_MAX) {
            let calls: Vec<_> =
                ids.iter().map(|id| client.get(&self.0.layout.session(id))).collect();
            for (id, call) in ids.iter().zip(calls) {
                let Some((data, stat)) = if_there(call.await)? else { continue };
                let session: Session = serde_json::from_slice(&data).unwrap_or_default();
                if !matches!(which, Which::Node(node) if *node != session.node) {
                    listed.push((id.clone(), session, unsigned(stat.czxid)));
                }
            }
        }
        Ok(listed)
    }
}

/// The checks whose failure ends a session, excluding the agent's own liveness check.
fn depends(session: &Session) -> impl Iterator<Item = &String> {
    let all = session.node_checks.iter().chain(&session.service_checks);
    all.filter(|check| *check != AGENT)
}

/// Consul's error message if a check that the session depends on is missing or critical.
fn complaint(registry: &Registry, session: &Session) -> Option<String> {
    let complaint = |id: &String| {
        let key = Key::Check(registry.name().to_owned(), id.clone());
        match registry.own(&key) {
            Some(Value::Check(check)) if check.status != Status::Critical => None,
            Some(_) => Some(format!("Check '{id}' is in critical state")),
            None => Some(format!("Missing check '{id}' registration")),
        }
    };
    depends(session).find_map(complaint)
}

/// Sleeps for the given time, or indefinitely for `None`.
async fn rest(time: Option<Duration>) {
    match time {
        Some(time) => tokio::time::sleep(time).await,
        None => std::future::pending().await,
    }
}

/// The check that represents the liveness of a host's agent. Sessions end with their agent anyway.
const AGENT: &str = "serfHealth";
/// The wait for a failing check is restarted after this time without a change.
const LONG: Duration = Duration::from_secs(3600);
