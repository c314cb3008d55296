//! Words the steps of `quorate ensemble change`, for operators and for scripts.

use ensemble_status::EnsembleStatus;
use member_status::{MemberStatus, escape_unprintable};
use serde::Serialize;
use server::member_change::{EnsembleState, Step, has_wildcard, is_elsewhere};
use wire::quorum::{Membership, ServerSpec};

/// One step. This is a line of the output with `--json`.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct Instruction {
    /// `start`, `reload`, `restart` and `stop` are for the operator. The others are `reconfigure`,
    /// `wait`, `plan`, `blocked` and `done`.
    action: &'static str,
    member: Option<i64>,
    message: String,
    /// The server lines and other settings for the member's `zoo.cfg`.
    lines: Vec<String>,
    /// All members that may reload at the same time, if there are several. The first is `member`, so
    /// a script that ignores this field reloads them one by one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    members: Vec<MemberLines>,
}

/// What one member's `zoo.cfg` gets.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct MemberLines {
    member: i64,
    lines: Vec<String>,
}

impl Instruction {
    pub(super) fn new(action: &'static str, message: String) -> Instruction {
        Instruction { action, member: None, message, lines: Vec::new(), members: Vec::new() }
    }

    pub(super) fn print(&self, is_json: bool) {
        if is_json {
            return println!("{}", serde_json::json!(self));
        }
        self.message.lines().for_each(|line| println!("{}", escape_unprintable(line)));
        if self.members.iter().all(|other| other.lines == self.lines) {
            return print_lines(&self.lines);
        }
        for MemberLines { member, lines } in &self.members {
            println!("Member {member}:");
            print_lines(lines);
        }
    }

    /// Names the members that have kept other hosts than the wanted lines state. The operator may
    /// be about to retire a name, or may want the client port on other addresses.
    pub(super) fn note_other_spellings(&mut self, reported: &EnsembleState, wanted: &Membership) {
        let mut ids = Vec::new();
        for running in reported.running.iter().filter(|it| wanted.server(it.id).is_some()) {
            if running.lines.servers().any(|line| has_other_hosts(line, wanted)) {
                ids.push(running.id.to_string());
            }
        }
        if ids.is_empty() {
            return;
        }
        let how = if reported.is_dynamic { "`reconfig -add`" } else { "a rolling restart" };
        self.message += &format!(
            "\nThe members {} have kept their own spelling of some hosts. If you need the wanted \
             spelling, change it with {how}.",
            ids.join(", ")
        );
    }
}

fn print_lines(lines: &[String]) {
    lines.iter().for_each(|line| println!("  {}", escape_unprintable(line)));
}

fn has_other_hosts(line: &ServerSpec, wanted: &Membership) -> bool {
    let Some(wanted) = wanted.server(line.id()) else { return false };
    if let (Some(one), Some(other)) = (line.client(), wanted.client())
        && !one.is_same(other)
    {
        return true;
    }
    !has_wildcard(line) && !line.has_same_quorum_addresses(wanted)
}

/// `reported` is `state` in the members' own spelling.
pub(super) fn describe_step(
    step: &Step,
    state: &EnsembleState,
    reported: &EnsembleState,
    status: &EnsembleStatus,
) -> Instruction {
    let of = |id: i64, action, message| Instruction {
        member: Some(id),
        ..Instruction::new(action, message)
    };
    let member = |id: i64| status.members.iter().find(|it| it.id == Some(id));
    match step {
        Step::Done => Instruction::new("done", describe_result(state)),
        Step::AwaitLeader => {
            Instruction::new("wait", "Waiting for the leader to put the lines in force.".to_owned())
        }
        Step::AwaitMember(id) => {
            let refusal = member(*id).and_then(|it| it.refusals.first());
            let cause = refusal.map_or_default(|it| format!(" It is refused: {}", it.message));
            of(*id, "wait", format!("Waiting for member {id} to catch up.{cause}"))
        }
        Step::Start(id, lines) => describe_start(*id, lines, status),
        Step::Reload(id, lines) => describe_reload(*id, lines, state, reported, status),
        Step::Stop(id) => {
            let mut message =
                format!("Next: stop member {id} on its old host, and disable its service there.");
            if state.members.is_voter(*id) {
                message +=
                    "\nIt counts as a failed voter until the change is done, so continue soon.";
            }
            of(*id, "stop", message)
        }
        Step::Add(server) => {
            of(server.id(), "reconfigure", format!("reconfig -add server.{}={server}", server.id()))
        }
        Step::Remove(id) => of(*id, "reconfigure", format!("reconfig -remove {id}")),
    }
}

fn describe_start(id: i64, lines: &Membership, status: &EnsembleStatus) -> Instruction {
    let mut message = format!(
        "Next: start member {id} with these lines in its zoo.cfg. A new host's dataDir needs only \
         the file myid."
    );
    if lines.server(id).is_some_and(|own| own.client().is_none() && own.secure_client().is_none()) {
        message += "\nIts line has no client port, so its zoo.cfg needs clientPort.";
    }
    let mut lines = settings(lines, status);
    lines.push("quorate.bootstrap=never".to_owned());
    Instruction { member: Some(id), lines, ..Instruction::new("start", message) }
}

fn describe_reload(
    id: i64,
    lines: &Membership,
    state: &EnsembleState,
    reported: &EnsembleState,
    status: &EnsembleStatus,
) -> Instruction {
    let mut members = Vec::new();
    for member in state.simultaneous_reloads(id, lines) {
        let running = reported.running.iter().find(|running| running.id == member);
        let own = state.in_spelling_of(running.expect("only a running server reloads"), lines);
        members.push(MemberLines { member, lines: settings(&own, status) });
    }
    let lines = members[0].lines.clone();
    let is_ready = state.running.iter().any(|it| it.id == id && it.is_ready);
    let (action, how) = if is_ready {
        ("reload", "run `quorate ensemble reload ZOO_CFG`")
    } else {
        ("restart", "restart it")
    };
    let edit = format!("replace the server lines with these, and {how}.");
    if members.len() == 1 {
        let message = format!("Next: on member {id}, {edit}");
        return Instruction { member: Some(id), lines, ..Instruction::new(action, message) };
    }
    let ids = Vec::from_iter(members.iter().map(|it| it.member.to_string())).join(", ");
    let message =
        format!("Next: on the members {ids}, {edit}\nAny order is safe, and so is all at once.");
    Instruction { action, member: Some(id), message, lines, members }
}

/// How to replace a member's wildcard address.
pub(super) fn describe_wildcard(state: &EnsembleState, id: i64) -> String {
    let how = match state.members.server(id).filter(|_| state.is_dynamic) {
        Some(server) => {
            let line = server.to_string().replacen(&server.addresses()[0].host, "HOST", 1);
            let port = if line.contains(';') { "" } else { ";CLIENT_PORT" };
            format!("in the shell, with `reconfig -add server.{id}={line}{port}`")
        }
        None => "in its zoo.cfg".to_owned(),
    };
    format!(
        "server.{id} has a wildcard address, which other hosts cannot use. Give it its real host \
         {how}. To listen on all addresses, set quorumListenOnAllIPs=true."
    )
}

/// The differences that remain between the members and the wanted lines.
pub(super) fn describe_plan(state: &EnsembleState, wanted: &Membership) -> Instruction {
    let now = &state.members;
    let changes = [
        ("add", ids_where(wanted, |server| now.server(server.id()).is_none())),
        ("move", ids_where(wanted, |server| is_elsewhere(now, server))),
        ("change the role of", ids_where(wanted, |server| has_other_role(now, server))),
        ("remove", ids_where(now, |server| wanted.server(server.id()).is_none())),
    ];
    let mut clauses = Vec::new();
    for (verb, ids) in changes {
        if !ids.is_empty() {
            clauses.push(format!("{verb} {}", ids.join(", ")));
        }
    }
    let text = if clauses.is_empty() { "none".to_owned() } else { clauses.join("; ") };
    Instruction::new("plan", format!("Remaining changes: {text}."))
}

fn ids_where(lines: &Membership, condition: impl Fn(&ServerSpec) -> bool) -> Vec<String> {
    let servers = lines.servers().filter(|server| condition(server));
    servers.map(|server| server.id().to_string()).collect()
}

fn has_other_role(now: &Membership, wanted: &ServerSpec) -> bool {
    now.server(wanted.id()).is_some_and(|current| current.role() != wanted.role())
}

/// The lines, and the settings without which a server would not start with them.
fn settings(lines: &Membership, status: &EnsembleStatus) -> Vec<String> {
    let mut all = Vec::from_iter(lines.servers().map(|it| format!("server.{}={it}", it.id())));
    let voters = lines.voters().count();
    // A single voter has this setting, and those that join it should not differ. A recovered one
    // may lack it, if its file still lists the other members.
    let is_alone = |report: &MemberStatus| {
        report.server_lines.as_ref().is_some_and(|lines| lines.matches("server.").count() == 1)
    };
    if voters == 1 || status.voters.len() == 1 && status.reports.iter().any(is_alone) {
        all.push("standaloneEnabled=false".to_owned());
    }
    if status
        .reports
        .iter()
        .any(|it| it.write_quorum.is_some_and(|size| usize::from(size) > voters))
    {
        all.push(format!("quorate.paxos.writeQuorum={voters}"));
    }
    all
}

fn describe_result(state: &EnsembleState) -> String {
    let voters = Vec::from_iter(state.members.voters().map(|id| id.to_string())).join(", ");
    let removed = state.running.iter().filter(|it| state.members.server(it.id).is_none());
    let removed = removed.map(|it| format!("\nServer {} is no longer a member: stop it.", it.id));
    format!(
        "Done: the voters are {voters}, and all members have caught up.{}",
        String::from_iter(removed)
    )
}
