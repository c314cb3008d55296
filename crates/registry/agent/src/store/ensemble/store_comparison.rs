//! Compares this agent's store with the other agents', by the rules in [`crate::store::choice`].
//!
//! A store's id is the time and the zxid at which its znodes were created. So it does not depend on
//! the servers' addresses, survives a restore, and exists in the stores of all releases.
//!
//! Invariant: a verdict holds for one ZooKeeper session, because the next may be in another store.

use super::{EnsembleClient, EnsembleError, REQUEST_MAX, RETRY_DELAY};
use crate::config::options::AgentOptions;
use crate::host::state_files::read_store_id;
use crate::store::choice::{
    ClaimStatus, StoreChoice, StoreClaim, StoreUser, choose_store, is_contested,
};
use crate::store::cluster_view::{ClusterView, ClusterWatch, StoreRole};
use agent_core::STORE_CLAIM_TAG;
use base::Time;
use consul::kv::{SessionRecord, ZnodeLayout};
use quorate_client::{Client, Error, Watch, if_there};
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;
use swim::{MemberLiveness, Swim};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};

/// Whether the agent may serve through one session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct StoreVerdict {
    session: i64,
    refusal: Option<String>,
}

pub(super) struct StoreComparison {
    ensemble: EnsembleClient,
    cluster: ClusterWatch,
    name: String,
    datacenter: String,
    claim: StoreClaim,
    /// How long after its start an agent waits for agents that know its address, before it becomes
    /// the first to serve a store.
    listen_time: Duration,
    /// The session that has read the id.
    session: i64,
    /// Fires if the store's znodes are deleted.
    deletion: Option<Watch>,
    connected_at: Instant,
}

impl EnsembleClient {
    /// Whether this agent's ensemble had the keys of its datacenter when it last had a quorum.
    pub(crate) fn has_served_store(&self) -> bool {
        self.0.has_served_store.load(Ordering::SeqCst)
    }

    /// Fails unless this agent's ensemble has the keys of its datacenter.
    pub(crate) async fn require_chosen_store(&self) -> Result<(), EnsembleError> {
        let session = self.connected_client().await?.identity().session_id;
        let mut verdict = self.0.store_verdict.borrow().clone();
        if !is_for_session(verdict.as_ref(), session) {
            self.0.needs_store_verdict.notify_one();
            let mut verdicts = self.0.store_verdict.subscribe();
            let current = verdicts.wait_for(|verdict| is_for_session(verdict.as_ref(), session));
            let Ok(Ok(current)) = timeout(VERDICT_MAX, current).await else {
                let why = "this agent has not compared its store with the other agents' yet";
                return Err(EnsembleError::NoServer(why.to_owned()));
            };
            verdict.clone_from(&current);
        }
        match verdict.and_then(|verdict| verdict.refusal) {
            Some(why) => Err(EnsembleError::OtherStore(why)),
            None => Ok(()),
        }
    }
}

/// The id of a store, from the creation of its [`ZnodeLayout::lock_records_root`].
pub(crate) fn store_id(ctime: i64, czxid: i64) -> String {
    format!("{ctime:x}-{czxid:x}")
}

fn is_for_session(verdict: Option<&StoreVerdict>, session: i64) -> bool {
    verdict.is_some_and(|verdict| verdict.session == session)
}

impl StoreComparison {
    pub(super) fn new(
        ensemble: EnsembleClient,
        cluster: ClusterWatch,
        options: &AgentOptions,
    ) -> StoreComparison {
        let is_standalone = options.config.dev && options.join.is_empty();
        StoreComparison {
            ensemble,
            cluster,
            name: options.name.clone(),
            datacenter: options.datacenter.clone(),
            claim: StoreClaim::at_start(options.data.as_deref().and_then(read_store_id)),
            listen_time: if is_standalone { Duration::ZERO } else { LISTEN_TIME },
            session: 0,
            deletion: None,
            connected_at: Instant::now(),
        }
    }

    /// Keeps the verdict current until the agent leaves.
    pub(super) async fn run(mut self) {
        let mut joined_at = Instant::now();
        while !self.ensemble.has_left() {
            let pause = self.compare().await.unwrap_or_else(|error| {
                tracing::debug!(%error, "cannot compare this agent's store with the others'");
                RETRY_DELAY
            });
            // By now the presence znode is gone, unless the whole ensemble is down.
            if self.connected_at.elapsed() > self.ensemble.0.session_grace {
                self.suspend();
            }
            self.advertise();
            if self.claim.status == ClaimStatus::Serving && joined_at.elapsed() >= RETRY_DELAY {
                joined_at = Instant::now();
                self.contact_missing_seeds();
            }
            tokio::select! {
                () = sleep(pause) => {}
                Ok(()) = self.cluster.changed() => {}
                () = self.ensemble.0.needs_store_verdict.notified() => {}
                () = next_event(self.deletion.as_mut()) => self.deletion = None,
            }
        }
    }

    /// Returns the time until the next comparison.
    async fn compare(&mut self) -> Result<Duration, EnsembleError> {
        let client = self.ensemble.connected_client().await?;
        self.connected_at = Instant::now();
        if self.deletion.is_none() || self.session != client.identity().session_id {
            self.read_id(&client).await?;
        }
        let own = self.own_user();
        let is_serving = self.claim.status == ClaimStatus::Serving;
        if is_serving && !is_contested(&own, &self.cluster.borrow().other_store_users) {
            return Ok(RETRY_DELAY);
        }
        let host = self.ensemble.0.host.clone();
        let has_listened = host.now().since(Time::ZERO) >= self.listen_time;
        // An agent that returns alone is like one that a partition has cut off all along.
        let may_begin = own.status() == ClaimStatus::Returning || host.has_joined();
        let others = ClusterView::current(&host).other_store_users;
        let present = self.read_present(&client, &others).await?;
        match choose_store(&own, &others, &present) {
            StoreChoice::Begin if !has_listened => return Ok(RETRY_DELAY / 10),
            StoreChoice::Begin if !may_begin => self.publish(Some(NOT_JOINED.to_owned())),
            StoreChoice::Begin | StoreChoice::Join => self.serve().await,
            StoreChoice::Refuse(winner) => self.refuse(&own, winner).await,
        }
        Ok(RETRY_DELAY)
    }

    async fn read_id(&mut self, client: &Client) -> Result<(), EnsembleError> {
        // A full store refuses this, and must still let clients delete keys.
        let is_present = self.ensemble.create_presence_znode(client).await.is_ok();
        // Unlike most znodes of the layout, this one is never written.
        let path = self.ensemble.0.layout.lock_records_root();
        let (stat, deletion) = client.exists_watched(&path).await?;
        let id = stat.map(|stat| store_id(stat.ctime, stat.czxid));
        let session = client.identity().session_id;
        if self.session != session || self.claim.id != id {
            self.suspend();
        }
        if self.claim.id != id {
            self.ensemble.0.has_served_store.store(false, Ordering::SeqCst);
        }
        if id.is_none() {
            return Err(Error::NoNode.into());
        }
        if self.claim.id != id {
            self.claim = StoreClaim { id, ..StoreClaim::default() };
        }
        self.claim.is_present = is_present;
        self.session = session;
        self.deletion = Some(deletion);
        Ok(())
    }

    /// Which of these agents have a presence znode in this agent's store.
    async fn read_present(
        &self,
        client: &Client,
        users: &[StoreUser],
    ) -> Result<BTreeSet<String>, Error> {
        let root = self.ensemble.0.layout.presence_root();
        let (synced, znodes) = (client.sync("/"), client.children(&root));
        synced.await?;
        let znodes = if_there(znodes.await)?.unwrap_or_default();
        let agents: BTreeSet<String> =
            znodes.iter().filter_map(|name| ZnodeLayout::agent_of_presence(name)).collect();
        let mut present = BTreeSet::new();
        for user in users {
            if agents.contains(&SessionRecord::agent_id(&user.name, &self.datacenter)) {
                present.insert(user.name.clone());
            }
        }
        Ok(present)
    }

    fn own_user(&self) -> StoreUser {
        let is_external = self.ensemble.is_external();
        StoreUser {
            name: self.name.clone(),
            started: self.ensemble.0.host.with_members(|swim| swim.me().generation),
            liveness: MemberLiveness::Alive,
            role: if is_external { StoreRole::External } else { StoreRole::Member },
            claim: Some(self.claim.clone()),
        }
    }

    async fn serve(&mut self) {
        // Requests must not wait for this agent's disk.
        self.publish(None);
        if self.claim.status != ClaimStatus::Serving {
            self.claim.status = ClaimStatus::Serving;
            self.advertise();
            self.save_id(self.claim.id.clone()).await;
        }
    }

    async fn refuse(&mut self, own: &StoreUser, winner: &StoreUser) {
        self.publish(Some(refusal_text(own, winner)));
        let has_lost = winner.status() == ClaimStatus::Serving && winner.id() != own.id();
        if has_lost && self.claim.status != ClaimStatus::New {
            // Otherwise this agent would count for its store again when the others restart.
            self.claim.status = ClaimStatus::New;
            self.save_id(None).await;
        }
        self.claim.status = self.claim.status.max(ClaimStatus::Returning);
    }

    /// Stops serving until the agent has read the id and compared it again.
    fn suspend(&mut self) {
        self.ensemble.0.store_verdict.send_replace(None);
        self.claim.status = self.claim.status.max(ClaimStatus::Returning);
        self.claim.is_present = false;
        self.deletion = None;
    }

    fn publish(&self, refusal: Option<String>) {
        self.ensemble.0.has_served_store.store(refusal.is_none(), Ordering::SeqCst);
        let verdict = StoreVerdict { session: self.session, refusal: refusal.clone() };
        let old = self.ensemble.0.store_verdict.send_replace(Some(verdict));
        match (old.and_then(|old| old.refusal), refusal) {
            (old, Some(why)) if old.as_ref() != Some(&why) => {
                tracing::error!("this agent refuses keys, sessions and ACLs: {why}");
            }
            (Some(_), None) => tracing::info!("this agent's store has the datacenter's keys"),
            _ => {}
        }
    }

    fn advertise(&self) {
        let value = self.claim.to_string();
        let host = &self.ensemble.0.host;
        host.with_core(|core, now, out| core.set_tag(now, STORE_CLAIM_TAG, Some(&value), out));
    }

    async fn save_id(&self, id: Option<String>) {
        let Some(dir) = self.ensemble.0.host.data_dir().cloned() else { return };
        let saved = spawn_blocking(move || dir.save_store_id(id.as_deref())).await;
        if let Err(error) = saved.map_err(std::io::Error::other).flatten() {
            tracing::warn!(%error, "cannot record which store this agent serves");
        }
    }

    /// An agent that starts at a join address must hear of this store within [`LISTEN_TIME`]. Gossip
    /// tries such an address every ten seconds, which is often enough only in a large cluster.
    fn contact_missing_seeds(&self) {
        let host = &self.ensemble.0.host;
        if host.with_members(Swim::live_member_count) <= SMALL_CLUSTER_MAX {
            host.feed_gossip(swim::Input::Join(Vec::new()));
        }
    }
}

async fn next_event(watch: Option<&mut Watch>) {
    match watch {
        Some(watch) => drop(watch.next().await),
        None => std::future::pending().await,
    }
}

fn refusal_text(own: &StoreUser, winner: &StoreUser) -> String {
    let name = &winner.name;
    let text = match (own.role == StoreRole::External, winner.role == StoreRole::External) {
        (true, true) => format!(
            "this datacenter's keys are in the store of the agent {name}, but this agent has another \
             ensemble or path: give both the same --ensemble. If they have the same, that ensemble \
             has lost the store, for example by a start with an empty data directory: start it on \
             its old data, or else restore a backup. To go on without the old keys, sessions and \
             ACLs, keep the old data, stop the programs that hold locks, and restart every agent"
        ),
        (true, false) => "this datacenter's servers store its keys, but this agent has another \
                          ensemble: remove its --ensemble"
            .to_owned(),
        (false, true) => format!(
            "this datacenter's keys are in the external ensemble of the agent {name}, and not in \
             the servers: restart either that agent without --ensemble, or the servers with it"
        ),
        (false, false) => format!(
            "this datacenter's keys are in the ensemble of the server {name}, but this server has \
             another: stop it, and move the directory `server` out of its data directory"
        ),
    };
    if winner.liveness.is_living() {
        return text;
    }
    format!("{text}. If {name} is gone for good, run `quorate agent force-leave --prune {name}`")
}

const NOT_JOINED: &str = "No known Consul servers: this agent has not joined its cluster yet, so it \
    does not know whether the other agents have the same ensemble";
/// Twice the interval at which an agent that serves contacts its missing join addresses.
const LISTEN_TIME: Duration = Duration::from_secs(2);
/// How long a request waits for a verdict, which also needs responses from the ensemble.
const VERDICT_MAX: Duration = LISTEN_TIME.saturating_add(REQUEST_MAX);
const SMALL_CLUSTER_MAX: usize = 50;
