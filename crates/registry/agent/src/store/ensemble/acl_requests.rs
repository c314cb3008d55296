//! Executes the requests that read or change the stored ACLs.

use super::operations::{ATTEMPTS_MAX, result_zxid};
use super::{EnsembleClient, EnsembleError, REQUEST_MAX, RETRY_DELAY};
use crate::config::acl_files::parse_rules;
use crate::host::clock::wall_time;
use crate::host::start::{new_id, random_seeded_rng};
use crate::store::jwt::{check_key_download, check_key_settings};
use base::WallTime;
use consul::ApiResponse;
use consul::acl::{
    AclRequest, AclWriteInputs, AclWritePlan, RecordWrite, VerifiedJwt, bootstrap_refusal,
};
use quorate_client::{Acl, Client, Error, Stat, Transaction, ZnodeMode};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

impl EnsembleClient {
    /// Executes a client's request.
    pub(crate) async fn handle_acl_request(&self, request: &AclRequest<'_>) -> ApiResponse {
        let done = if request.is_write() {
            self.write_acls(request).await
        } else {
            self.read_acls(request).await
        };
        done.unwrap_or_else(|problem| problem.http_response(&self.0.servers))
    }

    async fn read_acls(&self, request: &AclRequest<'_>) -> Result<ApiResponse, EnsembleError> {
        drop(self.refresh_acls().await?);
        if let Some(wait) = request.wait {
            let mut index = self.0.acl_passes.index.subscribe();
            drop(timeout(wait.time, index.wait_for(|index| (*index).max(1) != wait.index)).await);
        }
        Ok(request.read(&self.0.host.acl()))
    }

    async fn write_acls(&self, request: &AclRequest<'_>) -> Result<ApiResponse, EnsembleError> {
        check_auth_method_keys(request).await.map_err(|why| {
            EnsembleError::Denied(ApiResponse::text(400, &format!("Invalid Auth Method: {why}")))
        })?;
        let jwt = if request.is_login() { Some(self.verify_jwt(request).await?) } else { None };
        loop {
            let (plan, index) = self.write_one_plan(request, jwt.as_ref()).await?;
            if plan.is_partial {
                continue;
            }
            if request.may_revoke() {
                self.0.host.save_acl_copy().await;
            }
            return Ok(request.written_response(plan, index));
        }
    }

    /// It may download keys, so it runs before the login joins the queue of writes.
    async fn verify_jwt(&self, request: &AclRequest<'_>) -> Result<VerifiedJwt, EnsembleError> {
        drop(self.refresh_acls().await?);
        let store = self.0.host.acl();
        let (jwt, rules) = request.jwt_to_verify(&store).map_err(EnsembleError::Denied)?;
        let stored = store.stored.as_ref().ok_or(EnsembleError::OpenZnodes)?;
        let verified = self.0.jwt_verifier.verify(&jwt, rules, stored).await;
        verified.map_err(|error| EnsembleError::Denied(error.http_response()))
    }

    /// Plans and commits a write, and makes it take effect on this agent. Also returns its zxid.
    async fn write_one_plan(
        &self,
        request: &AclRequest<'_>,
        jwt: Option<&VerifiedJwt>,
    ) -> Result<(AclWritePlan, u64), EnsembleError> {
        let client = self.connected_client().await?;
        let acl = self.wait_for_private_acl(&client).await?;
        let queued = timeout(QUEUE_WAIT_MAX, self.0.acl_writes.lock()).await;
        let _turn = queued.map_err(|_| {
            let text = "too many logins and other changes of ACLs are queued: try again";
            EnsembleError::Denied(ApiResponse::text(500, text))
        })?;
        for attempt in 1..=ATTEMPTS_MAX {
            let pass = self.refresh_acls().await?;
            if request.is_bootstrap() && pass.found.is_none() {
                self.require_unsecured_ensemble(&client).await?;
            }
            let (head, stat) = pass.found.clone().unzip();
            let store = self.0.host.acl();
            let is_current = store.stored.as_ref().map(consul::acl::StoredAcls::index)
                == Some(stat.map_or(0, |stat| super::operations::to_unsigned(stat.mzxid)));
            let mut rng = random_seeded_rng();
            let inputs = AclWriteInputs {
                head: head.unwrap_or_default(),
                head_written: WallTime(stat.map_or(0, |stat| stat.mtime)),
                now: wall_time(),
                id: new_id(),
                secret: new_id(),
                revision: rng.next_u64(),
                parse_rules,
                jwt: jwt.cloned(),
            };
            if is_current {
                let plan = request.plan_write(&store, &inputs).map_err(EnsembleError::Denied)?;
                if let Some(index) = self.commit_acl_plan(&client, &plan, stat, &acl).await? {
                    drop(pass);
                    // The next write here waits for this pass, so other agents get their chance.
                    self.try_refresh_acls().await;
                    return Ok((plan, index));
                }
            }
            drop(pass);
            // Agents that conflict would otherwise keep conflicting in step.
            sleep(Duration::from_millis(rng.below(2 * attempt as u64))).await;
        }
        Err(EnsembleError::Busy)
    }

    /// The agents protect the znodes shortly after they first connect.
    async fn wait_for_private_acl(&self, client: &Client) -> Result<Vec<Acl>, EnsembleError> {
        let until = Instant::now() + REQUEST_MAX;
        loop {
            match self.private_acl(client).await {
                Err(EnsembleError::OpenZnodes) if Instant::now() < until => {
                    sleep(RETRY_DELAY / 10).await
                }
                done => return done,
            }
        }
    }

    /// Refuses a bootstrap if agents that this one does not know may have tokens in their files.
    async fn require_unsecured_ensemble(&self, client: &Client) -> Result<(), EnsembleError> {
        let others = self.other_policy_znodes(client).await?;
        let Some((other, _)) = others.first() else { return Ok(()) };
        let why = if other.starts_with('+') {
            "an agent has had tokens".to_owned()
        } else {
            format!(
                "the datacenter {other:?} shares this path in the ensemble, and may have tokens"
            )
        };
        Err(EnsembleError::Denied(bootstrap_refusal(&why)))
    }

    /// Returns the zxid of the write, or `None` if another agent has written since `head`.
    pub(super) async fn commit_acl_plan(
        &self,
        client: &Client,
        plan: &AclWritePlan,
        head: Option<Stat>,
        acl: &[Acl],
    ) -> Result<Option<u64>, EnsembleError> {
        if plan.records.is_empty() {
            return Ok(Some(0));
        }
        let path = self.0.layout.acl_head_path();
        let create = |multi: Transaction, path: &str, data: &[u8]| {
            multi.create_with_acl(path, data.to_vec(), ZnodeMode::Persistent, acl.to_vec())
        };
        let mut multi = if let Some(head) = head {
            Transaction::new().set(&path, plan.head.clone(), Some(head.version))
        } else {
            let (parent, _) = path.rsplit_once('/').unwrap_or_default();
            match client.create(parent, "").acl(acl.to_vec()).await {
                Ok(_) | Err(Error::NodeExists) => create(Transaction::new(), &path, &plan.head),
                Err(error) => return Err(error.into()),
            }
        };
        for (name, write) in &plan.records {
            let path = format!("{path}/{name}");
            multi = match write {
                RecordWrite::Create(data) => create(multi, &path, data),
                RecordWrite::Replace(data) => multi.set(&path, data.clone(), None),
                RecordWrite::Delete => multi.delete(&path, None),
            };
        }
        match client.multi(multi).await {
            Ok(results) => Ok(Some(results.iter().find_map(result_zxid).unwrap_or(0))),
            Err(Error::Transaction { error, .. })
                if matches!(*error, Error::BadVersion | Error::NodeExists) =>
            {
                Ok(None)
            }
            Err(error) => Err(error.into()),
        }
    }
}

async fn check_auth_method_keys(request: &AclRequest<'_>) -> Result<(), String> {
    let Some(keys) = request.new_auth_method_keys() else { return Ok(()) };
    check_key_settings(&keys)?;
    // During a move from Consul, the issuer may be down, or its name may not resolve yet.
    if request.is_import() { Ok(()) } else { check_key_download(&keys).await }
}

/// An agent that forwards a write waits twice as long.
const QUEUE_WAIT_MAX: Duration = Duration::from_secs(30);
