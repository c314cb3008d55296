//! Tasks shared among the members of a group, as in `quorate-client`. Each client has a member
//! znode, a cache of the group, and a znode for each task assigned to it.
//!
//! Invariants:
//! - No task has two owners at the same time. Each client judges by its own clock whether it still
//!   owns a task.
//! - An external store sees only the fencing tokens of a task. A client that counts as the owner
//!   never offers the store a token that is smaller than any token the store has already seen.
//! - After all faults have ended, every client sees the same group and owns all tasks assigned to
//!   it.

use super::{ProgramContext, ROOT, RecipeProgram, StepResult, create_request};
use base::Rng;
use bytes::Bytes;
use client_core::{
    ANY_VERSION, Cache, CacheDepth, CacheSnapshot, EphemeralZnode, Error, MultiWriteOp, RecipeId,
    RecipeUpdate, Reply, Request, WatchStrategy, assign_tasks,
};
use sim_kit::checker::Violation;
use std::collections::BTreeMap;
use wire::Acl;

pub(super) fn new_program(_: &mut Rng, clients: usize) -> Box<dyn RecipeProgram> {
    let clients = (0..clients).map(|_| TaskClient::default()).collect();
    Box::new(TaskSharingProgram { clients, store: [0; TASKS.len()], deletions: BTreeMap::new() })
}

const TASKS: [&str; 5] = ["a", "b", "c", "d", "e"];

#[derive(Debug)]
struct TaskSharingProgram {
    clients: Vec<TaskClient>,
    /// The greatest token that the store has seen for each task.
    store: [i64; TASKS.len()],
    /// The manual deletions in flight, by client and request.
    deletions: BTreeMap<(usize, u64), String>,
}

#[derive(Debug, Default)]
struct TaskClient {
    member: Option<EphemeralZnodeClaim>,
    cache: Option<RecipeId>,
    /// The group and its tasks, while the cache is current.
    nodes: Option<CacheSnapshot>,
    tasks: BTreeMap<usize, EphemeralZnodeClaim>,
    /// The request that creates this client's marker znode. The marker shows that the client has
    /// seen all members and owns all its tasks.
    mark: Option<u64>,
    is_done: bool,
}

#[derive(Debug)]
struct EphemeralZnodeClaim {
    id: RecipeId,
    path: String,
    is_held: bool,
    is_stopped: bool,
    /// Whether its znode may have been deleted manually.
    may_be_deleted: bool,
    /// The last zxid that was decided when a manual deletion of its path ended. A paused client can
    /// learn only after that deletion that it had created the znode.
    deleted_up_to: i64,
}

mod alarm {
    pub(super) const CONTINUE: u64 = 0;
    /// Fires periodically, because the client may receive no event when the faults end.
    pub(super) const LOOK: u64 = 1;
}

fn member_path(at: usize) -> String {
    format!("member-{at}")
}

fn seen_marker_path(at: usize) -> String {
    format!("{ROOT}/group/seen-{at}")
}

impl TaskSharingProgram {
    fn start_claim(&self, path: String, cx: &mut ProgramContext<'_>) -> EphemeralZnodeClaim {
        let znode = EphemeralZnode { path: path.clone(), data: Bytes::new(), acl: Acl::open() };
        let id = cx.start_recipe(znode.recipe());
        EphemeralZnodeClaim {
            id,
            path,
            is_held: false,
            is_stopped: false,
            may_be_deleted: false,
            deleted_up_to: 0,
        }
    }

    /// Starts and stops recipes to match the current view of the group.
    fn reconcile_tasks(&mut self, at: usize, cx: &mut ProgramContext<'_>) {
        let count = self.clients.len();
        if self.clients[at].is_done {
            return;
        }
        if self.clients[at].member.is_none() {
            let path = format!("{ROOT}/group/members/{}", member_path(at));
            self.clients[at].member = Some(self.start_claim(path, cx));
        }
        if self.clients[at].cache.is_none() {
            let cache =
                Cache::new(&format!("{ROOT}/group"), CacheDepth::Subtree, WatchStrategy::Recursive);
            self.clients[at].cache = Some(cx.start_recipe(cache));
        }
        let is_member = self.clients[at].member.as_ref().is_some_and(|member| member.is_held);
        let Some(snapshot) = self.clients[at].nodes.clone() else { return };
        let parent_path = format!("{ROOT}/group/members");
        let members: Vec<&str> = snapshot.children(&parent_path).map(|(name, _)| name).collect();
        let own =
            assign_tasks(&members, &TASKS).remove(member_path(at).as_str()).unwrap_or_default();
        for (task, name) in TASKS.iter().enumerate() {
            let is_wanted = is_member && own.contains(name);
            match self.clients[at].tasks.get_mut(&task) {
                None if is_wanted => {
                    let claim = self.start_claim(format!("{ROOT}/group/tasks/{name}"), cx);
                    self.clients[at].tasks.insert(task, claim);
                }
                Some(claim) if !is_wanted && !claim.is_stopped => {
                    claim.is_stopped = true;
                    cx.stop_recipe(claim.id);
                }
                _ => {}
            }
        }
        let client = &mut self.clients[at];
        let held = client.tasks.values().filter(|claim| claim.is_held && !claim.is_stopped).count();
        let has_all = is_member && members.len() == count && held == own.len();
        if cx.have_faults_ended && has_all && client.mark.is_none() {
            client.mark = Some(cx.send_request(create_request(seen_marker_path(at), "")));
        }
        if cx.have_faults_ended
            && (0..count).all(|at| snapshot.get(&seen_marker_path(at)).is_some())
        {
            client.is_done = true;
            cx.count_coverage("seen by all");
            let claims = client.tasks.values_mut().chain(&mut client.member);
            for claim in claims.filter(|claim| !claim.is_stopped) {
                claim.is_stopped = true;
                cx.stop_recipe(claim.id);
            }
            client.cache.iter().for_each(|id| cx.stop_recipe(*id));
        }
    }

    /// Records that this znode may have been deleted manually, whichever client owns it now.
    fn record_manual_delete(&mut self, path: &str, cx: &ProgramContext<'_>) {
        let clients = self.clients.iter_mut();
        let claims = clients.flat_map(|client| client.tasks.values_mut().chain(&mut client.member));
        for claim in claims.filter(|claim| claim.path == path) {
            (claim.may_be_deleted, claim.deleted_up_to) = (true, cx.decided_zxid);
        }
    }

    fn find_claim(
        &mut self,
        at: usize,
        id: RecipeId,
    ) -> Option<(Option<usize>, &mut EphemeralZnodeClaim)> {
        let client = &mut self.clients[at];
        let tasks = client.tasks.iter_mut().map(|(task, claim)| (Some(*task), claim));
        let mut claims = tasks.chain(client.member.iter_mut().map(|claim| (None, claim)));
        claims.find(|(_, claim)| claim.id == id)
    }
}

impl EphemeralZnodeClaim {
    fn is_surely_held(&self, at: usize, cx: &ProgramContext<'_>) -> bool {
        self.is_held
            && !self.is_stopped
            && !self.may_be_deleted
            && cx.is_session_surely_alive(at)
            && cx.has_even_clocks
    }
}

impl RecipeProgram for TaskSharingProgram {
    fn on_session_start(&mut self, at: usize, cx: &mut ProgramContext<'_>) -> StepResult {
        let ended = Vec::from_iter(self.deletions.extract_if(.., |(client, _), _| *client == at));
        ended.iter().for_each(|(_, path)| self.record_manual_delete(path, cx));
        let is_done = self.clients[at].is_done;
        self.clients[at] = TaskClient { is_done, ..TaskClient::default() };
        cx.send_request(create_request(ROOT.to_owned(), ""));
        cx.set_alarm(cx.pace, alarm::LOOK);
        Ok(())
    }

    #[allow(clippy::wildcard_enum_match_arm)] // other events belong to other recipes
    fn on_recipe_event(
        &mut self,
        at: usize,
        id: RecipeId,
        update: RecipeUpdate,
        cx: &mut ProgramContext<'_>,
    ) -> StepResult {
        if let RecipeUpdate::Copied { nodes: snapshot, is_current, .. } = update {
            self.clients[at].nodes = is_current.then_some(snapshot);
            self.reconcile_tasks(at, cx);
            return Ok(());
        }
        let deletions: Vec<String> = self.deletions.values().cloned().collect();
        let Some((task, claim)) = self.find_claim(at, id) else { return Ok(()) };
        match update {
            RecipeUpdate::HeldAll { token, .. } => {
                claim.is_held = true;
                let is_late = token <= claim.deleted_up_to;
                claim.may_be_deleted = is_late || deletions.contains(&claim.path);
                let counts = claim.is_surely_held(at, cx);
                if let Some(task) = task {
                    cx.count_coverage("task begun");
                    let greatest = &mut self.store[task];
                    if is_late && token < *greatest {
                        cx.count_coverage("task begun after its successor");
                    }
                    if counts && token < *greatest {
                        let what = format!("client {at} has {token:#x} after {greatest:#x}");
                        return Err(Violation::new("task.token", what));
                    }
                    *greatest = token.max(*greatest);
                }
                self.reconcile_tasks(at, cx);
            }
            RecipeUpdate::Lost(_) => {
                cx.count_coverage("lost");
                (claim.is_held, claim.is_stopped) = (false, true);
                cx.stop_recipe(claim.id);
                self.reconcile_tasks(at, cx);
            }
            RecipeUpdate::Waiting { .. } => cx.count_coverage("waiting"),
            RecipeUpdate::Left => {}
            RecipeUpdate::Failed(loss) if super::is_legitimate_failure(&loss) => {}
            other => return Err(Violation::new("task.failed", format!("client {at}: {other:?}"))),
        }
        Ok(())
    }

    fn on_recipe_end(
        &mut self,
        at: usize,
        id: RecipeId,
        cx: &mut ProgramContext<'_>,
    ) -> StepResult {
        let client = &mut self.clients[at];
        client.tasks.retain(|_, claim| claim.id != id);
        client.member.take_if(|member| member.id == id);
        if client.cache.take_if(|cache| *cache == id).is_some() {
            client.nodes = None;
        }
        cx.set_alarm(cx.pace / 4, alarm::CONTINUE);
        Ok(())
    }

    fn on_reply(
        &mut self,
        at: usize,
        ask: u64,
        outcome: Result<Reply, Error>,
        cx: &mut ProgramContext<'_>,
    ) -> StepResult {
        // A deletion whose response was lost can still take effect, as long as the sender's session
        // is alive.
        if outcome != Err(Error::Unknown)
            && let Some(path) = self.deletions.remove(&(at, ask))
        {
            self.record_manual_delete(&path, cx);
        }
        let exists = Err(Error::Refused(wire::ErrorCode::NodeExists));
        let client = &mut self.clients[at];
        if client.mark == Some(ask) && outcome.is_err() && outcome != exists {
            client.mark = None;
            cx.set_alarm(cx.pace / 4, alarm::CONTINUE);
        }
        Ok(())
    }

    fn on_alarm(&mut self, at: usize, name: u64, cx: &mut ProgramContext<'_>) -> StepResult {
        if name == alarm::LOOK && !self.clients[at].is_done {
            cx.set_alarm(cx.pace, alarm::LOOK);
        }
        self.reconcile_tasks(at, cx);
        Ok(())
    }

    fn delete_recipe_znode(&mut self, at: usize, cx: &mut ProgramContext<'_>) {
        let path = match cx.rng.one_in(2) {
            true => format!("{ROOT}/group/tasks/{}", cx.rng.pick(&TASKS)),
            false => format!("{ROOT}/group/members/{}", member_path(at)),
        };
        self.record_manual_delete(&path, cx);
        let delete = MultiWriteOp::Delete { path: path.clone(), version: ANY_VERSION };
        self.deletions.insert((at, cx.send_request(Request::Write(delete))), path);
    }

    fn check_invariants(&self, cx: &ProgramContext<'_>) -> StepResult {
        for task in 0..TASKS.len() {
            let turns = self.clients.iter().enumerate();
            let claims = turns.filter_map(|(at, client)| Some((at, client.tasks.get(&task)?)));
            let owners: Vec<_> =
                claims.filter(|(at, claim)| claim.is_surely_held(*at, cx)).collect();
            if owners.len() > 1 {
                return Err(Violation::new("task.owners", format!("{owners:?}")));
            }
        }
        Ok(())
    }

    fn is_done(&self, at: usize) -> bool {
        let TaskClient { member, cache, tasks, is_done, .. } = &self.clients[at];
        *is_done && member.is_none() && cache.is_none() && tasks.is_empty()
    }

    fn describe_client(&self, at: usize) -> String {
        format!("{:?}", self.clients[at])
    }
}

#[cfg(test)]
mod tests {
    use super::{ProgramContext, RecipeProgram, StepResult, TaskClient, TaskSharingProgram};
    use base::Rng;
    use client_core::RecipeUpdate;
    use std::collections::BTreeMap;
    use std::time::Duration;

    /// A task's znode is deleted manually at zxid 15, and another client takes the task with the
    /// token 20. Then a paused client learns that it has created the znode with this token.
    fn learn_late_of_own_znode(token: i64) -> StepResult {
        let mut cx = ProgramContext {
            rng: &mut Rng::new(0),
            pace: Duration::from_secs(1),
            have_faults_ended: false,
            has_even_clocks: true,
            surely_alive: vec![true],
            decided_zxid: 15,
            last_id: &mut 0,
            commands: Vec::new(),
            marks: Vec::new(),
        };
        let clients = vec![TaskClient::default()];
        let mut program =
            TaskSharingProgram { clients, store: [20, 0, 0, 0, 0], deletions: BTreeMap::new() };
        let claim = program.start_claim("/task".to_owned(), &mut cx);
        let id = claim.id;
        program.clients[0].tasks.insert(0, claim);
        program.record_manual_delete("/task", &cx);
        let held = RecipeUpdate::HeldAll { paths: vec!["/task".to_owned()], token };
        program.on_recipe_event(0, id, held, &mut cx)
    }

    #[test]
    fn an_outdated_token_is_excused_only_if_its_znode_may_have_been_deleted() {
        assert!(learn_late_of_own_znode(15).is_ok());
        assert!(learn_late_of_own_znode(16).is_err());
    }
}
