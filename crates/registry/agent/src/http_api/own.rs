//! The endpoints that need more than the registry: metrics, encryption keys, notes, `why` and the
//! summary of all services.

use super::HttpApi;
use crate::clock::wall_time;
use crate::{noting, rotation, telemetry, why};
use consul::acl::{Access, Resource};
use consul::{Answer, Request};
use keyring::Order;
use serde::{Deserialize, Serialize};

impl HttpApi {
    /// Handles a request if it is for one of these endpoints.
    pub(super) async fn answer_own(&self, request: &Request<'_>) -> Option<Result<Answer, Answer>> {
        Some(match &*request.path {
            KEYRING => self.rotate(request).await,
            telemetry::PATH => self.metrics(request),
            noting::PATH => self.notes(request).await,
            SERVICES => self.summarize(request),
            path => self.explain(request, path.strip_prefix(WHY)?),
        })
    }

    fn metrics(&self, request: &Request<'_>) -> Result<Answer, Answer> {
        let host = &self.0.host;
        let name = host.with_members(|swim| swim.me().name.clone());
        self.rules(request)?.check(Resource::Agent, Access::Read, &name)?;
        let is_text = request.query.iter().any(|(_, value)| value == "prometheus");
        Ok(if is_text {
            Answer::text(200, &telemetry::prometheus(host))
        } else {
            json(&telemetry::json(host))
        })
    }

    async fn notes(&self, request: &Request<'_>) -> Result<Answer, Answer> {
        let notes = noting::answer(&self.0.centres, request, &*self.rules(request)?).await;
        notes.map(|notes| json(&notes)).map_err(|(status, why)| Answer::text(status, &why))
    }

    /// Explains why each instance of a service is or is not offered to clients. Consul has no
    /// equivalent.
    fn explain(&self, request: &Request<'_>, service: &str) -> Result<Answer, Answer> {
        let (rules, wall) = (self.rules(request)?, u64::try_from(wall_time().0).unwrap_or(0));
        let explained = self
            .0
            .host
            .with_registry(|registry, now, _| why::explain(registry, service, now, wall, &rules));
        Ok(json(&explained))
    }

    fn summarize(&self, request: &Request<'_>) -> Result<Answer, Answer> {
        let rules = self.rules(request)?;
        Ok(json(&self.0.host.with_registry(|registry, _, _| why::summarize(registry, &rules))))
    }

    /// Checks that the token of a keyring request has the required access. Requests to other
    /// endpoints always pass this check.
    pub(super) fn allow_keyring(&self, request: &Request<'_>) -> Result<(), Answer> {
        if request.path != KEYRING {
            return Ok(());
        }
        self.require_known_policy()?;
        let access = if request.method == "GET" { Access::Read } else { Access::Write };
        self.rules(request)?.check(Resource::Keyring, access, "")
    }

    /// Lists the cluster's encryption keys, or installs, activates or removes a key.
    async fn rotate(&self, request: &Request<'_>) -> Result<Answer, Answer> {
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Named {
            key: String,
        }
        // Agents that know only each other can learn from the ensemble that their cluster denies.
        if let Some(ensemble) = self.0.ensemble.as_ref().filter(|it| !it.has_shared_policy())
            && !self.0.host.acl().denies()
        {
            ensemble.connect().await?;
        }
        self.allow_keyring(request)?;
        let order = match (request.method, serde_json::from_slice(request.body)) {
            ("GET", _) => Order::List,
            ("POST", Ok(Named { key })) => Order::Install(key),
            ("PUT", Ok(Named { key })) => Order::Use(key),
            ("DELETE", Ok(Named { key })) => Order::Remove(key),
            ("POST" | "PUT" | "DELETE", Err(error)) => {
                return Err(Answer::text(400, &format!("Request decode failed: {error}")));
            }
            (method, _) => return Err(Answer::text(405, &format!("method {method} not allowed"))),
        };
        if self.0.centres.depends_on_gateway() {
            // Fail the request: changing the keys only in this datacenter would cut it off from the
            // others.
            return Err(Answer::text(500, "no agent with WAN access responds"));
        }
        let is_asked = order == Order::List;
        let acl = self.0.host.acl();
        let censuses =
            rotation::rotate(&self.0.centres, order, acl.effective(request.secret())).await?;
        Ok(if is_asked { json(&censuses) } else { Answer::text(200, "") })
    }
}

fn json<T: Serialize>(value: &T) -> Answer {
    Answer::json(200, serde_json::to_vec(value).expect("all keys are texts").into())
}

/// Consul's endpoint for the cluster's encryption keys.
pub(super) const KEYRING: &str = "/v1/operator/keyring";
/// The endpoint of [`HttpApi::explain`]. The service name follows this prefix.
const WHY: &str = "/v1/quorate/why/";
/// The endpoint that returns the instance counts of all services. Without it, a client would need
/// one request per service.
const SERVICES: &str = "/v1/quorate/services";
