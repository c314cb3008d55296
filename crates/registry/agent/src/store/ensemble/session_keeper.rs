//! Drives the [`SessionExpiryTracker`]. This module creates the presence znode, which shows that
//! this agent is connected. It also tells the keeper which sessions to manage, and performs the
//! keeper's requests.

use super::operations::PIPELINE_MAX;
use super::{EnsembleClient, EnsembleError, RETRY_DELAY};
use agent_core::{
    ORPHANED_MESSAGE, REAPER_COUNT, SessionExpiryRequest, SessionExpiryTracker,
    failed_check_message, is_orphaned,
};
use consul::SessionSelector;
use consul::kv::{SessionRecord, ZnodeLayout};
use quorate_client::{Client, Error, Transaction, ZnodeMode, if_there};
use registry::{Registry, WatchTopic};
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::{MutexGuard, PoisonError};
use tokio::time::{Instant, sleep_until};

impl EnsembleClient {
    /// Lock order: take the host's lock before the keeper's.
    pub(super) fn lock_keeper(&self) -> MutexGuard<'_, SessionExpiryTracker> {
        self.0.keeper.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The path of this agent's presence znode, which exists for as long as the ZooKeeper session
    /// of `client` lasts.
    pub(super) fn presence_path(&self, client: &Client) -> String {
        self.0.layout.presence_path(&self.0.me, client.identity().session_id)
    }

    /// Creates this agent's presence znode and its parents.
    pub(super) async fn create_presence_znode(&self, client: &Client) -> Result<(), EnsembleError> {
        self.create_parents(client, &[]).await?;
        for (path, data, mode) in [
            (self.0.layout.presence_root(), String::new(), ZnodeMode::Persistent),
            (self.presence_path(client), self.own_gossip_address(), ZnodeMode::Ephemeral),
        ] {
            match client.create(&path, data).mode(mode).await {
                Ok(_) | Err(Error::NodeExists) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    fn own_gossip_address(&self) -> String {
        self.0.host.with_members(|swim| swim.me().address.to_string())
    }

    /// Whether an agent at another address is connected under this agent's name, such as the
    /// original of a cloned host. Gossip notices that only once both have joined.
    pub(super) async fn has_duplicate_name(&self) -> Result<bool, EnsembleError> {
        let client = self.connected_client().await?;
        let (parent, own) = (self.0.layout.presence_root(), self.own_gossip_address());
        for name in if_there(client.children(&parent).await)?.unwrap_or_default() {
            if ZnodeLayout::agent_of_presence(&name).as_ref() == Some(&self.0.me)
                && let Some((address, _)) = if_there(client.get(&format!("{parent}/{name}")).await)?
                && !address.is_empty()
                && address != own.as_bytes()
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Ends the sessions that an earlier agent with this name has left behind.
    pub(super) async fn end_orphaned_sessions(self) {
        while !self.has_left() {
            self.0.host.wait_to_succeed_namesake(self.0.session_grace).await;
            match self.try_end_orphaned_sessions().await {
                Ok(()) => return,
                Err(_) => tokio::time::sleep(RETRY_DELAY).await,
            }
        }
    }

    async fn try_end_orphaned_sessions(&self) -> Result<(), EnsembleError> {
        self.require_chosen_store().await?;
        for (id, session) in self.sessions_of(&self.0.me).await? {
            if !is_orphaned(&session, self.0.host.data_id()) {
                continue;
            }
            // The session's agent may be connected, although gossip does not reach it.
            while self.has_duplicate_name().await? {
                tokio::time::sleep(RETRY_DELAY).await;
            }
            self.end_session_of(&self.0.me, &id).await?;
            tracing::info!(session = id, "a session has ended: {ORPHANED_MESSAGE}");
        }
        Ok(())
    }

    /// Performs the keeper's requests, for as long as the agent runs.
    pub(super) async fn run_session_keeper(self) {
        let host = &self.0.host;
        while !self.has_left() {
            // Wait at most `RETRY_DELAY`, so that an outage of the ensemble is noticed within that
            // time.
            let deadline = self.lock_keeper().deadline();
            let within = deadline
                .map_or(RETRY_DELAY, |deadline| deadline.since(host.now()).min(RETRY_DELAY));
            let due = host.blocking_query(within, |registry, is_over| {
                let requests = self.lock_keeper().due_requests(host.now(), registry);
                if is_over || !requests.is_empty() {
                    Ok(requests)
                } else {
                    Err(vec![WatchTopic::Node(registry.name().to_owned())])
                }
            });
            let requests = tokio::select! {
                requests = due => requests,
                () = self.0.has_sessions.notified() => continue,
            };
            match self.perform_keeper_steps(&requests).await {
                // Each pass scans all sessions, so pause briefly to let the next requests
                // accumulate.
                Ok(()) => tokio::time::sleep(RETRY_DELAY / 20).await,
                Err(_) => {
                    tokio::time::sleep(RETRY_DELAY).await;
                    self.lock_keeper().restart_all_ttls(host.now());
                }
            }
        }
    }

    async fn perform_keeper_steps(
        &self,
        requests: &[SessionExpiryRequest],
    ) -> Result<(), EnsembleError> {
        // Do not wait for a connection: by the time it is established, the keeper's decisions would
        // be outdated.
        let client = self.client()?;
        if !client.status().is_connected() {
            return Err(Error::Unreachable.into());
        }
        self.prepare_session(&client).await?;
        let mut looks = Vec::new();
        for request in requests {
            match request {
                SessionExpiryRequest::Read(id) => looks.push(id),
                SessionExpiryRequest::End { id, version, why } => {
                    match self.end_session(&client, id, *version).await {
                        Ok(()) => tracing::info!(session = id, "a session has ended: {why}"),
                        // The session was renewed just now.
                        Err(EnsembleError::Client(Error::BadVersion)) => looks.push(id),
                        Err(error) => return Err(error),
                    }
                }
            }
        }
        for ids in looks.chunks(PIPELINE_MAX) {
            let calls: Vec<_> =
                ids.iter().map(|id| client.exists(&self.0.layout.session_path(id))).collect();
            for (id, call) in ids.iter().zip(calls) {
                let version = call.await?.map(|stat| stat.version);
                self.lock_keeper().observe_version(self.0.host.now(), id, version);
            }
        }
        Ok(())
    }

    /// After each connection to the ensemble, creates this agent's presence znode, resumes the
    /// agent's sessions, and campaigns to become a reaper.
    pub(super) async fn run_presence_and_reaper(self) {
        let mut first_connected_at = None;
        while !self.has_left() {
            let Err(error) = self.resume_and_reap_sessions(&mut first_connected_at).await;
            tracing::debug!(%error, "cannot look after sessions");
            self.lock_keeper().track_sessions_to_reap(
                self.0.host.now(),
                &BTreeMap::new(),
                &BTreeSet::new(),
            );
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    /// Replaces a session's ephemeral znode with a persistent one, if an agent of release 0.1
    /// has stored the session for this node. Otherwise the znode would soon disappear, when the
    /// ZooKeeper session of the old agent process expires.
    async fn migrate_ephemeral_session(
        &self,
        client: &Client,
        id: &str,
        old: SessionRecord,
    ) -> Result<SessionRecord, EnsembleError> {
        let is_mine = |registry: &Registry| {
            old.node == registry.name() && failed_check_message(registry, &old).is_none()
        };
        if !old.agent.is_empty() || !self.0.host.with_registry(|registry, _, _| is_mine(registry)) {
            return Ok(old);
        }
        let (new, path) =
            (SessionRecord { agent: self.0.me.clone(), ..old }, self.0.layout.session_path(id));
        let data = serde_json::to_vec(&new).expect("all keys are texts");
        client
            .multi(Transaction::new().delete(&path, None).create(
                &path,
                data,
                ZnodeMode::Persistent,
            ))
            .await?;
        Ok(new)
    }

    async fn resume_and_reap_sessions(
        &self,
        first_connected_at: &mut Option<Instant>,
    ) -> Result<Infallible, EnsembleError> {
        let (client, host) = (self.connected_client().await?, &self.0.host);
        self.create_presence_znode(&client).await?;
        // A restore or a recovery removes all presence znodes, also those of running agents. So a
        // server that has just started gives each agent its grace before it counts as gone.
        let mut grace_ends_at = *first_connected_at.get_or_insert_with(Instant::now);
        if self.0.is_embedded {
            grace_ends_at += self.0.session_grace;
        }
        // Wait until this agent has joined the cluster and no other agent has its name. If two
        // agents had the same name, the second would end the first agent's sessions, because it
        // lacks the checks that those sessions depend on.
        while host.with_registry(|registry, _, _| registry.is_partial())
            || host.with_members(swim::Swim::is_name_taken)
        {
            tokio::time::sleep(RETRY_DELAY / 10).await;
        }
        for (id, session, _) in self.list_sessions(&SessionSelector::All, None, false).await?.1 {
            let session = self.migrate_ephemeral_session(&client, &id, session).await?;
            self.lock_keeper().track(host.now(), &id, &session);
        }
        let guard =
            client.semaphore(&self.0.layout.reaper_semaphore_path(), REAPER_COUNT).take().await?;
        let mut sessions: BTreeMap<String, SessionRecord> = BTreeMap::new();
        loop {
            let (mut names, mut of_sessions) =
                client.children_watched(&self.0.layout.sessions_root()).await?;
            let ids: BTreeSet<String> =
                names.iter().filter_map(|name| ZnodeLayout::decode_name(name)).collect();
            // Do not cache a session that names no agent, because an upgraded agent may still adopt
            // it.
            sessions.retain(|id, session| ids.contains(id) && !session.agent.is_empty());
            names.retain(|name| {
                ZnodeLayout::decode_name(name).is_some_and(|id| !sessions.contains_key(&id))
            });
            let new = self.read_listed_sessions(&client, names, &SessionSelector::All).await?;
            sessions.extend(new.into_iter().map(|(id, session, _)| (id, session)));
            let (agents, mut of_agents) =
                client.children_watched(&self.0.layout.presence_root()).await?;
            let mut present: BTreeSet<String> =
                agents.iter().filter_map(|name| ZnodeLayout::agent_of_presence(name)).collect();
            let is_in_grace = Instant::now() < grace_ends_at;
            if is_in_grace {
                present.extend(sessions.values().map(|session| session.agent.clone()));
            }
            self.lock_keeper().track_sessions_to_reap(host.now(), &sessions, &present);
            self.0.has_sessions.notify_one();
            tokio::select! {
                _ = of_sessions.next() => {}
                _ = of_agents.next() => {}
                () = sleep_until(grace_ends_at), if is_in_grace => {}
                error = guard.lost() => return Err(error.into()),
            }
            // Handle a burst of changes in one pass.
            tokio::time::sleep(RETRY_DELAY / 10).await;
        }
    }
}
