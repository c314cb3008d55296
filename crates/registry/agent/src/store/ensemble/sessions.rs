//! Executes requests that concern Consul's sessions. Each session is a persistent znode.

use super::operations::{PIPELINE_MAX, to_unsigned};
use super::{CONNECT_MAX, EnsembleClient, EnsembleError, REQUEST_MAX};
use crate::host::start::new_id;
use agent_core::failed_check_message;
use consul::kv::{Operation, SessionRecord, ZnodeLayout};
use consul::{BlockingQueryParams, EnsembleRequest, SessionSelector};
use quorate_client::{Bytes, Client, Error, Stat, Transaction, ZnodeMode, if_there};
use std::time::Duration;
use tokio::time::Instant;

/// A session with its id and its creation index.
type ListedSession = (String, SessionRecord, u64);

impl EnsembleClient {
    /// Creates a session and returns its id.
    pub(super) async fn create_session(
        &self,
        client: &Client,
        session: &SessionRecord,
    ) -> Result<String, EnsembleError> {
        if session.agent != self.0.me {
            // The agent that has forwarded the request has looked at its own checks.
            let id = new_id();
            self.record_heartbeat(&session.agent, None).await?;
            self.write_session(client, &id, session).await?;
            return Ok(id);
        }
        let complaint =
            self.0.host.with_registry(|registry, _, _| failed_check_message(registry, session));
        if let Some(complaint) = complaint {
            return Err(EnsembleError::Check(complaint));
        }
        // Use a separate task, which continues even if the client disconnects. Otherwise the new
        // session could be left without a keeper.
        let (ensemble, client, session) = (self.clone(), client.clone(), session.clone());
        let task = tokio::spawn(async move {
            let id = new_id();
            let created = ensemble.write_session(&client, &id, &session).await;
            // Give the session to the keeper even after an error, because the session may have been
            // created anyway.
            ensemble.lock_keeper().track(ensemble.0.host.now(), &id, &session);
            ensemble.0.has_sessions.notify_one();
            created.map(|()| id)
        });
        task.await.unwrap_or(Err(Error::Closed.into()))
    }

    async fn write_session(
        &self,
        client: &Client,
        id: &str,
        session: &SessionRecord,
    ) -> Result<(), EnsembleError> {
        let presence = self.0.layout.presence_path(&session.agent, client.identity().session_id);
        // Require that the agent's presence znode exists: without it, the reaper would end the new
        // session at once.
        let create = || {
            let check = Transaction::new().check(&presence, None);
            client.multi(self.add_session_znodes(check, id, session))
        };
        if let Err(error) = create().await {
            if !matches!(&error, Error::Transaction { error, .. } if **error == Error::NoNode) {
                return Err(error.into());
            }
            self.create_presence_znode(client).await?;
            create().await?;
        }
        Ok(())
    }

    /// The `held` znode keeps a copy of the session's data, which is needed to clean up after the
    /// session has ended.
    pub(super) fn add_session_znodes(
        &self,
        multi: Transaction,
        id: &str,
        session: &SessionRecord,
    ) -> Transaction {
        let data = Bytes::from(serde_json::to_vec(session).expect("all keys are texts"));
        multi.create(&self.0.layout.session_path(id), data.clone(), ZnodeMode::Persistent).create(
            &self.0.layout.session_lock_records(id),
            data,
            ZnodeMode::Persistent,
        )
    }

    /// Reads a session. `None` if it has ended.
    pub(super) async fn read_session(
        &self,
        client: &Client,
        id: &str,
    ) -> Result<Option<(SessionRecord, (Bytes, Stat))>, EnsembleError> {
        // The session may have been created through another server a moment ago.
        let (synced, found) = (client.sync("/"), client.get(&self.0.layout.session_path(id)));
        synced.await?;
        let parse =
            |node: (Bytes, Stat)| (serde_json::from_slice(&node.0).unwrap_or_default(), node);
        Ok(if_there(found.await)?.map(parse))
    }

    /// Ends a session if its znode has this version. The session's locks are released before the
    /// call returns.
    pub(super) async fn end_session(
        &self,
        client: &Client,
        id: &str,
        version: Option<i32>,
    ) -> Result<(), EnsembleError> {
        if_there(client.delete(&self.0.layout.session_path(id), version).await)?;
        self.lock_keeper().observe_version(self.0.host.now(), id, None);
        self.release_session_locks(client, id).await
    }

    /// Ends all sessions of an agent. If that fails, the sessions end later, in the same way as
    /// after a crash of the agent.
    pub(crate) async fn end_agent_sessions(&self, agent: &str) {
        let ended = async {
            let (client, (_, all)) = (
                self.connected_client().await?,
                self.list_sessions(&SessionSelector::All, None, false).await?,
            );
            for (id, ..) in all.iter().filter(|(_, session, _)| session.agent == agent) {
                self.end_session(&client, id, None).await?;
            }
            Ok(())
        };
        let ended = tokio::time::timeout(CONNECT_MAX + REQUEST_MAX, ended).await;
        if let Err(error) = ended.unwrap_or(Err(EnsembleError::Client(Error::Unreachable))) {
            tracing::warn!(agent, %error, "cannot end the sessions of an agent that has left");
        }
    }

    /// Releases the locks of a session that has ended. Several agents may do this concurrently.
    pub(super) async fn release_session_locks(
        &self,
        client: &Client,
        id: &str,
    ) -> Result<(), EnsembleError> {
        let directory = self.0.layout.session_lock_records(id);
        let (held, session) = (client.children(&directory), client.get(&directory));
        let Some(held) = if_there(held.await)? else { return Ok(()) };
        let Some((data, _)) = if_there(session.await)? else { return Ok(()) };
        let session: SessionRecord = serde_json::from_slice(&data).unwrap_or_default();
        for key in held.iter().filter_map(|name| ZnodeLayout::decode_name(name)) {
            let delay = Duration::from_millis(session.delay_ms);
            let (session, deletes) = (id.to_owned(), session.deletes);
            let free = Operation::Free { key, session, delay, deletes };
            self.try_execute_operations(client, &[free], false).await?;
        }
        match client.delete(&directory, None).await {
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
        request: &EnsembleRequest,
    ) -> Result<Option<ListedSession>, EnsembleError> {
        let Some((session, (data, _))) = self.read_session(client, id).await? else {
            return Ok(None);
        };
        request.authorize_session_change(&session).map_err(EnsembleError::Denied)?;
        let renewed = if_there(client.set(&self.0.layout.session_path(id), data, None).await)?;
        self.lock_keeper().observe_version(self.0.host.now(), id, renewed.map(|stat| stat.version));
        Ok(renewed.map(|stat| (id.to_owned(), session, to_unsigned(stat.czxid))))
    }

    /// Lists sessions. Also returns the index at which any session was last created or ended.
    pub(super) async fn list_sessions(
        &self,
        selector: &SessionSelector,
        params: Option<BlockingQueryParams>,
        is_stale: bool,
    ) -> Result<(u64, Vec<ListedSession>), EnsembleError> {
        let until = Instant::now() + params.map_or(Duration::ZERO, |params| params.time);
        loop {
            let client = self.connected_client().await?;
            let synced = (!is_stale).then(|| client.sync("/"));
            let found = client.children_with_stat_watched(&self.0.layout.sessions_root()).await;
            if let Some(synced) = synced {
                synced.await?;
            }
            let Some((names, stat, mut change)) = if_there(found)? else {
                self.create_parents(&client, &[]).await?;
                continue;
            };
            let index = to_unsigned(stat.pzxid);
            let has_it = params.is_some_and(|params| index <= params.index);
            if has_it && tokio::time::timeout_at(until, change.next()).await.is_ok() {
                continue;
            }
            return Ok((index, self.read_listed_sessions(&client, names, selector).await?));
        }
    }

    pub(super) async fn read_listed_sessions(
        &self,
        client: &Client,
        names: Vec<String>,
        selector: &SessionSelector,
    ) -> Result<Vec<ListedSession>, EnsembleError> {
        let mut ids: Vec<String> =
            names.iter().filter_map(|name| ZnodeLayout::decode_name(name)).collect();
        if let SessionSelector::Id(wanted) = selector {
            ids.retain(|id| id == wanted);
        }
        ids.sort();
        let mut listed = Vec::new();
        for ids in ids.chunks(PIPELINE_MAX) {
            let calls: Vec<_> =
                ids.iter().map(|id| client.get(&self.0.layout.session_path(id))).collect();
            for (id, call) in ids.iter().zip(calls) {
                let Some((data, stat)) = if_there(call.await)? else { continue };
                let session: SessionRecord = serde_json::from_slice(&data).unwrap_or_default();
                if !matches!(selector, SessionSelector::Node(node) if !node.eq_ignore_ascii_case(&session.node))
                {
                    listed.push((id.clone(), session, to_unsigned(stat.czxid)));
                }
            }
        }
        Ok(listed)
    }
}
