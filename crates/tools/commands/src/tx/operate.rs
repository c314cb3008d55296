//! The commands that list and finish transactions. Each returns true if nothing is left in doubt.

use crate::tx::show;
use anyhow::{Result, bail, ensure};
use quorate_tx::{Coordinator, Error, parse_id};
use std::sync::Arc;
use std::time::Duration;
use tx_server::{
    InDoubtState, ManualResolution, Requests, ResolveError, SagaName, SagaRunner, SagaScope,
    Selection, State, StepChange, StuckStepAction, TccResource, outcome_name, parse_name,
};

/// A coordinator that starts no transactions of its own.
pub(crate) struct TxOperatorCommands {
    pub(crate) coordinator: Coordinator,
    pub(crate) calls: TccResource,
    pub(crate) sagas: Arc<SagaRunner>,
    /// Without databases, a command cannot see prepared branches.
    pub(crate) has_databases: bool,
    pub(crate) access: ToolAccess,
}

/// Whether a command may change the ensemble, and so registers there as a process.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ToolAccess {
    Read,
    Write,
}

impl TxOperatorCommands {
    pub(crate) async fn gather(
        &self,
        scope: &SagaScope,
        requests: Requests,
    ) -> Result<InDoubtState, Error> {
        let mut doubts = InDoubtState::gather(&self.sagas, &self.calls, scope, requests).await?;
        // A mistyped root has nothing in doubt either. A restore keeps sagas, but no leases.
        if doubts.suspended.is_empty() && !self.is_root_used().await? {
            doubts.survey.failures.push(format!(
                "no transaction server has used {} yet: check --server and --root",
                self.coordinator.session().root()
            ));
        }
        Ok(doubts)
    }

    /// The commands of operators can create the root, but leave neither a lease nor outcomes.
    async fn is_root_used(&self) -> Result<bool, Error> {
        let session = self.coordinator.session();
        let (client, _) = session.client(ROOT_CHECK_MAX).await?;
        let root = session.root();
        for child in [tx_layout::LEASES, tx_layout::OUTCOMES] {
            let stat = client.exists(&format!("{root}/{child}")).await?;
            if stat.is_some_and(|stat| stat.cversion > 0) {
                return Ok(true);
            }
        }
        // Nor does a program that retains no outcomes, which therefore counts only while it runs.
        let own = i32::from(self.access == ToolAccess::Write);
        let live = client.exists(&format!("{root}/{}", tx_layout::LIVE)).await?;
        Ok(live.is_some_and(|stat| stat.num_children > own))
    }

    pub(crate) async fn gather_in_doubt(&self) -> Result<InDoubtState, Error> {
        self.gather(&SagaScope::All, Requests::Hidden).await
    }

    /// The text of a list, which says what it does not cover.
    pub(crate) fn format_list(&self, doubts: &InDoubtState) -> String {
        let mut text = String::new();
        // Scripts look for this in the first line.
        if doubts.is_clean() {
            text += show::all_clear_line(self.has_databases);
        }
        text += &show::format_running(doubts);
        if !self.has_databases {
            text += &show::format_records(doubts);
        }
        text + &show::format_in_doubt(doubts)
    }

    pub(crate) async fn list(&self, selection: &Selection, json: bool) -> Result<bool> {
        let mut doubts = self.gather_in_doubt().await?;
        selection.retain(&mut doubts);
        if json {
            let mut all = doubts.to_json();
            all["databases_checked"] = self.has_databases.into();
            println!("{all:#}");
        } else if selection.is_everything() {
            print!("{}", self.format_list(&doubts));
        } else {
            print!("{}", show::format_selected(&doubts));
        }
        Ok(doubts.is_clean())
    }

    /// The id that an operator means by an id or a `gid`.
    pub(crate) async fn id_of(&self, text: &str) -> Result<String> {
        let is_name = parse_name(text).is_ok();
        if SagaName::of_id(text).is_some()
            || is_name && self.sagas.summarize(text).await?.state != State::NotKnown
        {
            return Ok(text.to_owned());
        }
        match self.sagas.find_by_gid(text).await? {
            Some(summary) => Ok(summary.id),
            None if is_name => Ok(text.to_owned()),
            None => bail!("{}, nor the gid of one", ResolveError::NotAName(text.to_owned())),
        }
    }

    pub(crate) async fn show_transaction(&self, name: &str, json: bool) -> Result<bool> {
        let summary = self.sagas.summarize(name).await?;
        let mut doubts = self.gather(&SagaScope::One(name.to_owned()), Requests::Shown).await?;
        doubts.retain_transaction(name);
        if json {
            let mut all = doubts.to_json();
            all["state"] = show::state_name(summary.state).into();
            all["transactions"][name] = serde_json::to_value(summary)?;
            println!("{all:#}");
        } else {
            if doubts.is_clean() && doubts.sagas.is_empty() {
                print!("{}", show::all_clear_line(self.has_databases));
            }
            print!("{}", show::format_in_doubt(&doubts));
            print!("{}", show::format_other_requests(&doubts));
            print!("{}", show::format_summary(&summary));
        }
        Ok(doubts.is_clean())
    }

    /// Runs recovery sweeps until all transactions that can be finished automatically are finished.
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
        last.failures.iter().for_each(|failure| {
            eprintln!("quorate: {}", member_status::escape_unprintable(failure))
        });
        for branch in &last.unknown {
            eprintln!("quorate: the outcome of {branch} is unknown: see `quorate tx resolve`");
        }
        let doubts = self.gather_in_doubt().await?;
        if !doubts.is_clean() {
            print!("{}", show::format_in_doubt(&doubts));
        }
        Ok(doubts.is_clean() && last.failures.is_empty())
    }

    /// Unlike `resolve`, this never decides a transaction that may have committed elsewhere.
    pub(crate) async fn abort(&self, name: &str) -> Result<bool> {
        if SagaName::of_id(name).is_some() {
            print!("{}", show::format_summary(&self.sagas.abort(name).await?));
            return Ok(true);
        }
        self.coordinator.check_history().await?;
        let state = self.sagas.summarize(name).await?.state;
        ensure!(
            state != State::NotKnown,
            "{name}: {} See `quorate tx resolve`.",
            state.description()
        );
        self.resolve(name, ManualResolution::Abort).await
    }

    pub(crate) async fn resolve(&self, name: &str, how: ManualResolution) -> Result<bool> {
        if SagaName::of_id(name).is_some() {
            print!("{}", show::format_summary(&self.sagas.resolve(name, how).await?));
            return Ok(true);
        }
        let resolved = tx_server::resolve(&self.coordinator, name, how).await;
        if let Err(ResolveError::Decided(outcome)) = resolved {
            println!("{name}: {}", outcome_name(outcome));
        }
        resolved?.inspect(|result| println!("{result}"));
        Ok(true)
    }

    pub(crate) async fn apply_step_action(
        &self,
        name: &str,
        step: &str,
        action: StuckStepAction,
    ) -> Result<bool> {
        let is_id = parse_id(name).is_some() || SagaName::of_id(name).is_some();
        ensure!(is_id, ResolveError::NotAName(name.to_owned()));
        let (id, step) = (name.to_owned(), step.to_owned());
        let change = StepChange { id, step, remedy: action, call: None };
        change.apply(&self.sagas, &self.calls).await?;
        let what = match action {
            StuckStepAction::Retry => "a server will retry it",
            StuckStepAction::GiveUp => "abandoned",
            StuckStepAction::Skip => "skipped",
        };
        println!("{name}: step {}: {what}", change.step);
        Ok(true)
    }

    pub(crate) async fn close(self) {
        self.coordinator.close(Duration::ZERO).await;
    }
}

const ROOT_CHECK_MAX: Duration = Duration::from_secs(10);
