//! The commands that change many sagas or steps, after a count and a confirmation.

use crate::tx::TxConnectOptions;
use crate::tx::operate::TxOperatorCommands;
use anyhow::{Result, anyhow, bail};
use clap::Args;
use member_status::escape_unprintable;
use std::io::{IsTerminal, Write, stdin, stdout};
use tx_server::{
    BulkAction, BulkPlan, InDoubtState, Requests, RestoredDecision, SagaScope, SelectedState,
    Selection, StepChange, StuckStepAction, UrlAllowlist,
};

/// The conditions that select sagas and steps.
#[derive(Debug, Args)]
#[group(id = "selection")]
pub(super) struct SelectionFlags {
    /// Select what waits for a call to a URL with this prefix
    #[arg(long, value_name = "URL")]
    service: Option<String>,
    /// Select what is in this state
    #[arg(long, value_enum)]
    state: Option<SelectedState>,
}

#[derive(Debug, Args)]
pub(super) struct RestoredArguments {
    /// Saga ID, or a DTM gid [default: all suspended sagas]
    id: Option<String>,
    /// Select the sagas that have a call to a URL with this prefix
    #[arg(long, value_name = "URL", conflicts_with = "id")]
    service: Option<String>,
    /// Change the sagas without asking
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    pub(super) place: TxConnectOptions,
}

impl SelectionFlags {
    pub(super) fn parse(&self) -> Result<Selection> {
        let mut selection = Selection { service: None, state: self.state };
        if let Some(url) = &self.service {
            let prefix = UrlAllowlist::new(std::slice::from_ref(url));
            selection.service = Some(prefix.map_err(|_| {
                anyhow!("--service {url}: expected a URL such as https://stock.example.com/")
            })?);
        }
        Ok(selection)
    }

    pub(super) async fn apply(
        &self,
        tool: &TxOperatorCommands,
        action: BulkAction,
        is_confirmed: bool,
    ) -> Result<bool> {
        let is_decision = matches!(action, BulkAction::Decide(_));
        if self.state == Some(SelectedState::Suspended) && !is_decision {
            bail!("suspended sagas need `quorate tx resume`, `compensate` or `discard`");
        }
        let selection = self.parse()?;
        let mut doubts = tool.gather(&SagaScope::All, Requests::Hidden).await?;
        selection.retain(&mut doubts);
        apply_to_all(tool, action, &selection, &doubts, is_confirmed).await
    }
}

impl RestoredArguments {
    pub(super) async fn decide(
        &self,
        tool: &TxOperatorCommands,
        decision: RestoredDecision,
    ) -> Result<bool> {
        let action = BulkAction::Decide(decision);
        let Some(id) = &self.id else {
            let selection = SelectionFlags { service: self.service.clone(), state: None };
            return selection.apply(tool, action, self.yes).await;
        };
        let id = tool.id_of(id).await?;
        let mut doubts = tool.gather(&SagaScope::One(id.clone()), Requests::Hidden).await?;
        doubts.retain_transaction(&id);
        if doubts.suspended.is_empty() {
            bail!("{id} is not suspended: see `quorate tx show`");
        }
        apply_to_all(tool, action, &Selection::default(), &doubts, self.yes).await
    }
}

/// Returns true if the action was applied to everything that it fits.
async fn apply_to_all(
    tool: &TxOperatorCommands,
    action: BulkAction,
    selection: &Selection,
    doubts: &InDoubtState,
    is_confirmed: bool,
) -> Result<bool> {
    for failure in &doubts.survey.failures {
        eprintln!("quorate: not checked: {}", escape_unprintable(failure));
    }
    let plan = BulkPlan::new(action, selection, doubts);
    let (count, wording) = (plan.count(), Wording::of(action));
    println!("{count} {} to {}", wording.things, wording.verb);
    for (why, count) in &plan.unfit {
        println!("{count} left alone: {why}");
    }
    if count == 0 {
        return Ok(plan.unfit.is_empty());
    }
    if plan.not_failed > 0 {
        println!("{} of them have not failed yet; --state stuck leaves those out", plan.not_failed);
    }
    println!("{}", wording.warning);
    if action == BulkAction::Decide(RestoredDecision::Compensate) && plan.without_cancel > 0 {
        println!("{} of them {WITHOUT_CANCEL}", plan.without_cancel);
    }
    if !is_confirmed && !ask_operator()? {
        println!("nothing was changed: pass --yes to apply");
        return Ok(false);
    }
    // Once a saga has ended, nothing else tells the operator which work is left to do.
    for StepChange { id, step, .. } in plan.abandoned_steps() {
        println!("{}", escape_unprintable(&format!("{id}: step {step}")));
    }
    let failures = plan.apply(&tool.sagas, &tool.calls).await;
    for (id, error) in &failures {
        eprintln!("quorate: {}", escape_unprintable(&format!("{id}: {error}")));
    }
    println!("{} changed, {} failed", count - failures.len(), failures.len());
    Ok(failures.is_empty())
}

fn ask_operator() -> Result<bool> {
    if !stdin().is_terminal() {
        return Ok(false);
    }
    print!("Continue? Type yes: ");
    stdout().flush()?;
    let mut answer = String::new();
    stdin().read_line(&mut answer)?;
    Ok(answer.trim() == "yes")
}

/// How the output names an action.
struct Wording {
    things: &'static str,
    verb: &'static str,
    warning: &'static str,
}

impl Wording {
    fn of(action: BulkAction) -> Wording {
        let steps = |verb, warning| Wording { things: "steps", verb, warning };
        let restored = |verb, warning| Wording { things: "suspended sagas", verb, warning };
        match action {
            BulkAction::Step(StuckStepAction::Retry) => steps("retry", RETRY),
            BulkAction::Step(StuckStepAction::GiveUp) => steps("give up", GIVE_UP),
            BulkAction::Step(StuckStepAction::Skip) => steps("skip", SKIP),
            BulkAction::Abort => Wording { things: "sagas", verb: "abort", warning: ABORT },
            BulkAction::Decide(RestoredDecision::Resume | RestoredDecision::Commit) => {
                restored("resume", RESUME)
            }
            BulkAction::Decide(RestoredDecision::Compensate) => restored("compensate", COMPENSATE),
            BulkAction::Decide(RestoredDecision::Discard) => restored("discard", DISCARD),
        }
    }
}

const RETRY: &str = "The servers send these calls again, with their retry counts reset.";
const GIVE_UP: &str = "The servers never send these calls, so you must do their work manually.";
const SKIP: &str = "These sagas can commit without the calls, so you must do their work manually.";
const ABORT: &str = "These sagas cancel their steps, and never commit.";
const RESUME: &str = "\
Each saga sends its completed tries again, and is compensated if a service refuses one.
Confirm that all their services use a barrier, and still have its rows from the time when these
sagas began. A service without those rows does their work twice.";
const COMPENSATE: &str = "\
Every step is cancelled, even in a saga that has committed after the backup, and whose caller was
told so. A service without a barrier also undoes work that it never did, or undoes it twice.";
const WITHOUT_CANCEL: &str = "have a step without a cancel. If it ran after the backup, its work stays while the rest is undone.";
const DISCARD: &str = "\
No service is called, so the work of these sagas stays half done unless they have ended after the
backup. A caller that repeats a key then starts its saga again, and that work is done twice.";
