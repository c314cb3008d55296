//! What the page says after an action: the effect to look for, and the lesson that explains it.

use crate::layout::ProcessId;
use crate::observer::{LEADER, MASTER, ObservedRole};
use console::demo::{
    DemoAction as Action, DemoExplanation, DemoOrderKind, DemoProcessKind as Kind,
};
use server::EngineKind;

pub(crate) struct Situation {
    pub(crate) id: ProcessId,
    pub(crate) action: Action,
    pub(crate) engine: EngineKind,
    /// The process's role before the action.
    pub(crate) role: ObservedRole,
    /// The processes that run and are connected after the action.
    pub(crate) up: Vec<ProcessId>,
}

fn count(up: &[ProcessId], kind: Kind) -> usize {
    up.iter().filter(|id| id.0 == kind).count()
}

/// A lesson's id, and a text.
type Explanation = (&'static str, &'static str);

impl Situation {
    pub(crate) fn explain(&self) -> DemoExplanation {
        let ProcessId(kind, number) = self.id;
        let (lesson, text) = match kind {
            Kind::Member | Kind::Worker | Kind::TxServer if count(&self.up, Kind::Member) < 2 => {
                NO_QUORUM
            }
            Kind::Worker if count(&self.up, kind) == 0 => ("sessions", NO_WORKER),
            Kind::Agent if count(&self.up, kind) == 0 => ("gossip-detects", NO_AGENT),
            Kind::Service if !self.up.contains(&ProcessId(Kind::Agent, number)) => {
                ("sick-service", UNCHECKED)
            }
            Kind::Member => self.of_member(),
            Kind::Worker => self.of_worker(),
            Kind::Service if self.is_repair() => ("saga", SERVICE_RETURNS),
            Kind::Service => ("sick-service", SERVICE_FAILS),
            Kind::Agent if self.is_repair() => ("gossip-spreads", AGENT_RETURNS),
            Kind::Agent => ("gossip-detects", AGENT_FAILS),
            Kind::TxServer => ("replicated-commit", TX_SERVER),
        };
        let is_still_down = self.is_repair() && !self.up.contains(&self.id);
        let text = match (is_still_down, self.action == Action::Reconnect) {
            (false, _) => text,
            (true, true) => "It is still killed or paused. Press Restart or Resume too.",
            (true, false) => "It is still cut off. Press Reconnect too.",
        };
        DemoExplanation {
            title: format!("You {} {}.", past_tense(self.action), self.id),
            text,
            lesson,
        }
    }

    fn is_repair(&self) -> bool {
        matches!(self.action, Action::Restart | Action::Resume | Action::Reconnect)
    }

    fn of_member(&self) -> Explanation {
        let (election, catch_up) = match self.engine {
            EngineKind::Zab => ("why-three-servers", "zab-catch-up"),
            EngineKind::Raft => ("raft-election", "raft-replication"),
            EngineKind::Paxos => ("multi-paxos", "multi-paxos"),
            EngineKind::Totem => ("totem-four-states", "totem-merge"),
        };
        match self.action {
            Action::Restart | Action::Resume | Action::Reconnect => (catch_up, MEMBER_RETURNS),
            Action::CutOff => ("majorities", MEMBER_CUT_OFF),
            Action::Kill | Action::Pause if self.engine == EngineKind::Totem => {
                (election, RING_BREAKS)
            }
            Action::Kill if self.role == LEADER => (election, LEADER_KILLED),
            Action::Pause if self.role == LEADER => ("paused-leader", LEADER_PAUSED),
            Action::Kill | Action::Pause => ("why-three-servers", FOLLOWER_FAILS),
        }
    }

    fn of_worker(&self) -> Explanation {
        match self.action {
            Action::Restart => ("sessions", WORKER_RESTARTS),
            Action::Resume | Action::Reconnect => ("sessions", WORKER_RETURNS),
            Action::Pause => ("fencing", WORKER_PAUSED),
            Action::Kill | Action::CutOff if self.role == MASTER => ("locks", MASTER_FAILS),
            Action::Kill | Action::CutOff => ("task-done-twice", WORKER_FAILS),
        }
    }
}

pub(crate) fn of_order(number: u64, kind: DemoOrderKind, up: &[ProcessId]) -> DemoExplanation {
    let text = match kind {
        _ if count(up, Kind::Member) < 2 => {
            "It waits until two members are back: only a quorum can store a saga."
        }
        _ if count(up, Kind::TxServer) == 0 => "It waits until the transaction server is back.",
        _ if count(up, Kind::Service) < 3 => {
            "It waits at the first service that is down, until that is back."
        }
        DemoOrderKind::Deliverable => ORDER_COMMITS,
        DemoOrderKind::Undeliverable => ORDER_FAILS,
    };
    DemoExplanation { title: format!("You placed order {number}."), text, lesson: "saga" }
}

pub(crate) fn past_tense(action: Action) -> &'static str {
    match action {
        Action::Kill => "killed",
        Action::Pause => "paused",
        Action::Resume => "resumed",
        Action::Restart => "restarted",
        Action::CutOff => "cut off",
        Action::Reconnect => "reconnected",
    }
}

pub(crate) fn engine_title(engine: EngineKind) -> &'static str {
    match engine {
        EngineKind::Zab => "ZAB",
        EngineKind::Raft => "Raft",
        EngineKind::Paxos => "Multi-Paxos",
        EngineKind::Totem => "Totem",
    }
}

const NO_QUORUM: Explanation = (
    "cap",
    "Fewer than two members can reach each other, so there is no quorum. The ensemble refuses all \
     requests, and tasks and orders stop until two members are back. After six seconds the master \
     gives up its role, because it cannot be sure of it. The registry needs no quorum, and goes on.",
);
const LEADER_KILLED: &str = "The other two members are a quorum, so they elect a new leader. This \
    is a failover. Clients reconnect and keep their sessions and locks, and no acknowledged write \
    is lost.";
const LEADER_PAUSED: &str = "A paused leader closes no connection, so the others notice only after \
    a timeout of about two seconds. Then they elect a new leader. When the old one resumes, it has \
    no quorum and cannot commit anything.";
const FOLLOWER_FAILS: &str = "The other two members are still a quorum, so writes continue. The \
    clients of this member move to another one, and keep their sessions.";
const RING_BREAKS: &str = "Totem has no leader: the members pass a token around a ring. The other \
    two members form a new ring, and continue because they are a quorum. This is a failover.";
const MEMBER_CUT_OFF: &str = "The member cannot reach the other two. After a timeout it refuses \
    its clients, because one member is no quorum. The other two continue. Only one side can have a \
    quorum, so there is no split brain.";
const MEMBER_RETURNS: &str = "As soon as the member runs and reaches a quorum, it fetches the \
    writes that it has missed. Then it serves clients again.";
const MASTER_FAILS: &str = "The ensemble cannot tell a dead client from a slow one, so it waits six \
    seconds for the session to expire. Then it deletes the master's ephemeral znodes, and the next \
    worker in the queue becomes the master.";
const WORKER_FAILS: &str = "After six seconds the worker's session expires, and it loses its place \
    in the lock's queue. The master gives its task to another worker.";
const WORKER_PAUSED: &str = "After six seconds the worker's session expires, and the others take \
    over. When it resumes, it may still believe that it holds the lock, but the ensemble rejects \
    its writes.";
const NO_WORKER: &str = "No worker is left, so the tasks wait in the ensemble. The first worker \
    that returns becomes the master, once the old sessions have expired.";
const WORKER_RESTARTS: &str = "The new process opens a new session, and joins the end of the \
    queues. The old session keeps its lock and its role until six seconds after the kill.";
const WORKER_RETURNS: &str = "A worker that is back within six seconds of a pause or cut keeps its \
    session. Otherwise it opens a new session, and joins the end of the queues for the lock and \
    for the role of master.";
const SERVICE_FAILS: &str = "The health check fails within two seconds, and the registry stops \
    offering the service. Orders wait for it, because the transaction server retries their calls. \
    After a minute the server begins to compensate instead.";
const SERVICE_RETURNS: &str = "When the health check passes, the registry offers the service \
    again. Waiting orders continue at their next retry, within ten seconds.";
const AGENT_FAILS: &str = "The other agents probe this one, and declare it failed. That takes \
    longer after a pause, because silence proves nothing. Its service then counts as unhealthy. \
    Orders do not notice, because this shop calls fixed addresses.";
const NO_AGENT: &str = "No agent is left, so there is no registry to ask. Any one agent is enough \
    to bring it back.";
const UNCHECKED: &str = "This service's agent is down, so the registry notices nothing. Orders \
    wait for as long as the service itself is down.";
const AGENT_RETURNS: &str = "The agent announces that it is alive, and gossip spreads that to the \
    other agents.";
const TX_SERVER: &str = "Orders make progress only while the transaction server runs. None is lost \
    or left half done, because the server stores each saga's progress in the ensemble, and \
    continues from there.";
const ORDER_COMMITS: &str = "The transaction server calls stock, payment and shipping in turn. \
    When all three have succeeded, the saga has committed.";
const ORDER_FAILS: &str = "Stock and payment succeed, and then shipping refuses the address. The \
    transaction server compensates in reverse order: it refunds the payment, and releases the item.";

#[cfg(test)]
mod tests {
    use super::{Action, EngineKind, Kind, LEADER, MASTER, ProcessId, Situation};
    use Action::{CutOff, Kill, Pause, Reconnect, Restart, Resume};

    #[test]
    fn every_action_links_to_an_existing_lesson() {
        let files =
            std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../simulation/lab/lessons"));
        let names = files.unwrap().map(|file| file.unwrap().file_name().into_string().unwrap());
        let lessons: Vec<_> = names.map(|it| it.split_once('-').unwrap().1.to_owned()).collect();
        for (id, engine) in ProcessId::all().flat_map(|id| EngineKind::ALL.map(|it| (id, it))) {
            for action in [Kill, Pause, Resume, Restart, CutOff, Reconnect] {
                for (role, count) in [(LEADER, 13), (MASTER, 13), (LEADER, 3), (LEADER, 1)] {
                    let up = ProcessId::all().take(count).collect();
                    let lesson = Situation { id, action, engine, role, up }.explain().lesson;
                    assert!(lessons.contains(&format!("{lesson}.txt")), "{lesson}");
                }
            }
        }
    }

    #[test]
    fn an_explanation_allows_for_the_other_faults() {
        for (kind, action, down, expected) in [
            (Kind::Member, Restart, Kind::Member, "still cut off"),
            (Kind::Worker, Reconnect, Kind::Worker, "still killed"),
            (Kind::Worker, Kill, Kind::Worker, "No worker is left"),
            (Kind::Worker, Kill, Kind::Member, "no quorum"),
            (Kind::Agent, Pause, Kind::Agent, "No agent is left"),
            (Kind::Service, Kill, Kind::Agent, "notices nothing"),
        ] {
            let (id, up) =
                (ProcessId(kind, 1), ProcessId::all().filter(|id| id.0 != down).collect());
            let text =
                Situation { id, action, engine: EngineKind::Zab, role: MASTER, up }.explain().text;
            assert!(text.contains(expected), "{text}");
        }
    }
}
