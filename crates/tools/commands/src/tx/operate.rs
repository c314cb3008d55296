//! The commands that list and finish transactions. Each returns true if nothing is left in doubt.

use crate::tx::{Resolution, show};
use anyhow::{Context, Result, bail, ensure};
use quorate_tx::{Coordinator, Domain, Error, Id, Outcome, Status, parse_id, show_id};
use std::time::Duration;
use tx_service::{Calls, Doubts, Remedy, outcome_name};

/// A coordinator that starts no transactions of its own.
pub(crate) struct Tool {
    pub(crate) coordinator: Coordinator,
    pub(crate) calls: Calls,
}

impl Tool {
    pub(crate) async fn doubts(&self) -> Result<Doubts, Error> {
        Doubts::gather(&self.coordinator, &self.calls).await
    }

    pub(crate) async fn list(&self, json: bool) -> Result<bool> {
        let doubts = self.doubts().await?;
        print!("{}", if json { format!("{:#}\n", doubts.json()) } else { show::text(&doubts) });
        Ok(doubts.is_clean())
    }

    pub(crate) async fn show(&self, name: &str, json: bool) -> Result<bool> {
        let status = match parse(name)? {
            (None, id) => self.coordinator.status(id).await?,
            (Some(_), _) => Status::NotKnown,
        };
        let state = match status {
            Status::InProgress(_) => "in progress",
            Status::Committing => "committing",
            Status::Committed => "committed",
            Status::Aborted => "aborted",
            Status::NotKnown => "not known",
        };
        let mut doubts = self.doubts().await?;
        doubts.keep_only(name);
        if json {
            let mut all = doubts.json();
            all["state"] = state.into();
            println!("{all:#}");
        } else {
            println!("{}{name}: {state}", show::text(&doubts));
        }
        Ok(doubts.is_clean())
    }

    /// Runs recovery sweeps until no transaction is left that any process is allowed to finish.
    pub(crate) async fn recover(&self) -> Result<bool> {
        let (mut committed, mut rolled_back) = (0, 0);
        let last = loop {
            let swept = self.coordinator.sweep().await?;
            committed += swept.committed;
            rolled_back += swept.rolled_back;
            // Sweep once more, because a branch is reported as unknown only after two sweeps have
            // seen it.
            if swept.committed + swept.rolled_back + swept.forgotten == 0 {
                break self.coordinator.sweep().await?;
            }
        };
        println!("{committed} branches committed, {rolled_back} rolled back");
        last.failures.iter().for_each(|failure| eprintln!("quorate: {}", show::plain(failure)));
        for branch in &last.unknown {
            eprintln!("quorate: the outcome of {branch} is unknown: see `quorate tx resolve`");
        }
        let doubts = self.doubts().await?;
        if !doubts.is_clean() {
            print!("{}", show::text(&doubts));
        }
        Ok(doubts.is_clean() && last.failures.is_empty())
    }

    pub(crate) async fn resolve(&self, name: &str, how: Resolution) -> Result<bool> {
        let coordinator = &self.coordinator;
        let own = coordinator.domain().await?;
        let (domain, id) = parse(name)?;
        match (domain.filter(|domain| *domain != own), how) {
            (Some(domain), Resolution::Commit | Resolution::Abort) => {
                self.finish(domain, id, how).await?
            }
            (Some(_), _) => {
                bail!("a transaction of another domain can only be committed or aborted")
            }
            (None, Resolution::Commit | Resolution::Abort) => {
                if coordinator.status(id).await? == Status::NotKnown {
                    let mut branches = coordinator.survey().await?.branches.into_iter();
                    let is_prepared = branches.any(|branch| branch.transaction == show_id(id));
                    ensure!(
                        is_prepared,
                        "neither the ensemble nor any reachable database knows {name}"
                    );
                }
                let outcome = coordinator.resolve(id, how.outcome()).await?;
                println!("{name}: {}", outcome_name(outcome));
                ensure!(
                    outcome == how.outcome(),
                    "the transaction is already decided and cannot be changed"
                );
            }
            (None, Resolution::Discard) => {
                let is_finished = coordinator.status(id).await? == Status::Committed;
                ensure!(is_finished, "{name} is not a committed and finished transaction");
                self.finish(own, id, how).await?;
            }
            (None, Resolution::Seen) => {
                let forgotten = coordinator.forget_report(name).await;
                ensure!(
                    forgotten != Err(Error::Ensemble(quorate_client::Error::NoNode)),
                    "{name} has no report"
                );
                forgotten?;
            }
            (None, Resolution::Forget) => {
                ensure!(coordinator.forget_record(name).await?, "{name} has no record")
            }
        }
        Ok(true)
    }

    async fn finish(&self, domain: Domain, id: Id, how: Resolution) -> Result<()> {
        let count = self.coordinator.finish_branches(domain, id, how.outcome()).await?;
        ensure!(count > 0, "no database has a prepared branch of this transaction");
        println!(
            "{count} branches {}",
            if how == Resolution::Commit { "committed" } else { "rolled back" }
        );
        Ok(())
    }

    pub(crate) async fn remedy(&self, name: &str, step: &str, remedy: Remedy) -> Result<bool> {
        let id = parse_id(name).with_context(|| not_a_name(name))?;
        let is_stuck = self.calls.remedy(id, step, remedy).await?;
        ensure!(is_stuck, "{name} has no step {step:?} whose confirm or cancel has failed");
        let what = if remedy == Remedy::Retry { "a server will retry it" } else { "abandoned" };
        println!("{name}: step {step}: {what}");
        Ok(true)
    }

    pub(crate) async fn close(self) {
        self.coordinator.close(Duration::ZERO).await;
    }
}

impl Resolution {
    fn outcome(self) -> Outcome {
        if self == Resolution::Commit { Outcome::Commit } else { Outcome::Abort }
    }
}

/// Parses `ID` or `DOMAIN/ID`.
fn parse(name: &str) -> Result<(Option<Domain>, Id)> {
    let parsed = match name.split_once('/') {
        Some((domain, id)) => Domain::parse(domain).map(Some).zip(parse_id(id)),
        None => parse_id(name).map(|id| (None, id)),
    };
    parsed.with_context(|| not_a_name(name))
}

fn not_a_name(name: &str) -> String {
    format!("{name:?} is not a transaction name such as 12-345")
}
