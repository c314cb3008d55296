//! The handle of a registered instance, and its background task.

use super::http::{self, encode};
use super::offer::Offer;
use super::tenure::{Outcome, Registrar, Step};
use super::{Error, Settings};
use crate::clock;
use base::Rng;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{oneshot, watch};

/// An instance that stays registered for as long as this value lives.
///
/// Dropping it deregisters the instance in the background. [`Registration::deregister`] waits for
/// the deregistration, which a program should do before it exits.
#[derive(Debug)]
pub struct Registration {
    /// Sending on this channel, or dropping it, deregisters the instance.
    leaves: oneshot::Sender<oneshot::Sender<Result<(), Error>>>,
    state: watch::Receiver<State>,
}

/// The latest result of the registration.
#[derive(Clone, Debug, Default)]
enum State {
    #[default]
    Pending,
    Registered,
    Failed(Error),
}

impl Registration {
    pub(super) fn start(settings: Arc<Settings>, offer: Offer, seed: u64) -> Registration {
        let (sender, state) = watch::channel(State::default());
        let (leaves, leaving) = oneshot::channel::<oneshot::Sender<_>>();
        tokio::spawn(async move {
            let agents = settings.agents.len();
            let mut tenure = Registrar::new(agents, offer.ttl, Rng::new(seed));
            let caller = tokio::select! {
                () = keep(&settings, &offer, &mut tenure, &sender) => return,
                caller = leaving => caller,
            };
            let left = leave(&settings, &offer, &tenure).await;
            if let Ok(caller) = caller {
                // The caller may have stopped waiting.
                let _ = caller.send(left);
            }
        });
        Registration { leaves, state }
    }

    /// Waits until an agent has accepted the instance.
    ///
    /// # Errors
    /// All agents were tried, and none accepted the instance. The error is not final: the task
    /// keeps retrying until this value is dropped.
    pub async fn ready(&self) -> Result<(), Error> {
        let mut state = self.state.clone();
        let settled = state.wait_for(|state| !matches!(state, State::Pending)).await;
        match settled.as_deref() {
            Ok(State::Failed(error)) => Err(error.clone()),
            // If the task has ended, the runtime is shutting down.
            Ok(State::Registered | State::Pending) | Err(_) => Ok(()),
        }
    }

    /// Why the instance is currently not registered with any agent; `None` if it is registered, or
    /// the first attempts are still in progress.
    #[must_use]
    pub fn trouble(&self) -> Option<Error> {
        match &*self.state.borrow() {
            State::Failed(error) => Some(error.clone()),
            State::Registered | State::Pending => None,
        }
    }

    /// Deregisters the instance, and waits until that is complete.
    ///
    /// # Errors
    /// The instance's agent does not respond. Callers then still discover the instance until its
    /// TTL expires.
    pub async fn deregister(self) -> Result<(), Error> {
        let (sender, left) = oneshot::channel();
        // If the task has ended, the runtime is shutting down.
        let _ = self.leaves.send(sender);
        left.await.unwrap_or(Ok(()))
    }
}

/// Keeps the instance registered. Never returns.
async fn keep(
    settings: &Settings,
    offer: &Offer,
    tenure: &mut Registrar,
    state: &watch::Sender<State>,
) {
    // Keep the last rejection: it is a more informative error than a later agent's lack of
    // response.
    let mut refusal = None;
    loop {
        let step = tenure.step(clock::now());
        let (agent, target, body) = match step {
            Step::Wait(until) => {
                tokio::time::sleep_until(clock::instant(until)).await;
                continue;
            }
            Step::Register(agent) => {
                (agent, "/v1/agent/service/register".to_owned(), offer.to_json())
            }
            Step::Report(agent) => {
                let check = encode(&offer.check_id());
                (agent, format!("/v1/agent/check/pass/{check}"), String::new())
            }
        };
        let answer = http::ask(settings, agent, "PUT", &target, body, Duration::ZERO).await;
        let outcome = match &answer {
            Ok(_) => Outcome::Done,
            Err(Error::Refused { .. }) => Outcome::Refused,
            Err(_) => Outcome::Silent,
        };
        tenure.take(clock::now(), step, outcome);
        match answer {
            Ok(_) => {
                refusal = None;
                state.send_replace(State::Registered);
            }
            Err(error) => {
                if outcome == Outcome::Refused {
                    refusal = Some(error.clone());
                }
                if tenure.is_alone() {
                    state.send_replace(State::Failed(refusal.take().unwrap_or(error)));
                }
            }
        }
    }
}

async fn leave(settings: &Settings, offer: &Offer, tenure: &Registrar) -> Result<(), Error> {
    // If no agent is known to hold the instance, a registration may still have been in flight.
    // Assume that it went to the first agent.
    let agent = tenure.holder().unwrap_or(0);
    let target = format!("/v1/agent/service/deregister/{}", encode(&offer.own_id()));
    match http::ask(settings, agent, "PUT", &target, String::new(), Duration::ZERO).await {
        // The agent does not know the instance.
        Ok(_) | Err(Error::Refused { status: 404, .. }) => Ok(()),
        Err(error) => Err(error),
    }
}
