//! Double barriers: a fixed number of members enter together and leave together.
//!
//! Each member creates a child of the barrier znode. Once there are enough members, one of them
//! creates the child `ready`, which lets all members enter. To leave, the members delete their
//! znodes. The member with the lowest name deletes its znode last, so that every other member waits
//! for only one znode.
//!
//! The znodes are compatible with Curator and kazoo. This recipe avoids two bugs that both
//! libraries have:
//! - A stale `ready`, left by members that died, does not open the barrier: `ready` counts only for
//!   members whose znodes are older than `ready`. The last member deletes `ready` together with its
//!   own znode, unless a later round has replaced `ready`.
//! - A leaving member waits only for the members that entered with it, not for members that have
//!   already re-entered. Otherwise the leaving and the re-entered member would wait for each other.

use super::async_recipe::{AsyncRecipe, RecipeContext, to_failure_update};
use super::{LockMode, LockQueueEntry, LossReason, NamingScheme, Recipe, RecipeUpdate};
use crate::{ANY_VERSION, Error, MultiWriteOp, Request, ZnodeMode};
use bytes::Bytes;
use wire::{Acl, ErrorCode};

/// The maximum number of members of a double barrier. It is limited because one multi request must
/// check the znodes of all members.
pub const MEMBERS_MAX: u32 = 1000;

/// The parameters of one member of a double barrier.
#[derive(Clone, Debug)]
pub struct DoubleBarrier {
    /// The path of the barrier.
    pub path: String,
    /// Which library's naming scheme the znodes follow.
    pub layout: NamingScheme,
    /// How many members enter together, up to [`MEMBERS_MAX`].
    pub size: u32,
    /// The data of this member's znode, which identifies the member.
    pub data: Bytes,
    /// The ACL of the znodes.
    pub acl: Vec<Acl>,
    /// A random number that is unique to this member.
    pub random: u128,
}

/// How many versions `ready` cycles through. Each step of a version is an operation in a multi.
const READY_VERSIONS: i32 = 16;

const OWN_ZNODE_WATCH: u32 = 0;
const READY_WATCH: u32 = 1;
const OTHER_MEMBER_WATCH: u32 = 2;

impl DoubleBarrier {
    /// The recipe that enters the barrier. If the caller stops the recipe after it has entered, the
    /// recipe waits until all other members have left.
    #[must_use]
    pub fn recipe(self) -> impl Recipe + 'static {
        AsyncRecipe::new(|context| self.run(context))
    }

    async fn run(self, context: RecipeContext) -> RecipeUpdate {
        let own = [self.child_path(&self.znode_name())];
        let (inside, opened) = match self.enter(&context).await {
            Ok(inside) => inside,
            Err(update) => {
                return context.delete(&own).await.map_or_else(RecipeUpdate::Stuck, |()| update);
            }
        };
        match context.report_held_and_watch(&own, OWN_ZNODE_WATCH..OWN_ZNODE_WATCH + 1).await {
            Ok(()) | Err(RecipeUpdate::Left) => {}
            Err(update) => return update,
        }
        self.leave(&context, inside, opened)
            .await
            .map_or_else(RecipeUpdate::Stuck, |()| RecipeUpdate::Left)
    }

    /// Waits until there are enough members. Returns their names and the zxid of `ready`.
    async fn enter(&self, context: &RecipeContext) -> Result<(Vec<String>, i64), RecipeUpdate> {
        let path = self.child_path(&self.znode_name());
        context
            .create_if_missing(&path, &self.data, &self.acl, ZnodeMode::Ephemeral)
            .await
            .or_else(to_failure_update)?;
        loop {
            let own = context.exists(OWN_ZNODE_WATCH, path.clone());
            let ready = context.exists(READY_WATCH, self.child_path("ready"));
            let names = context.list_children(&self.path);
            let Some(own) = own.await.or_else(to_failure_update)? else {
                return Err(RecipeUpdate::Failed(LossReason::Deleted));
            };
            let ready = ready.await.or_else(to_failure_update)?;
            let mut names = names.await.or_else(to_failure_update)?.unwrap_or_default();
            names.retain(|name| is_member(name));
            if let Some(ready) = ready.filter(|ready| ready.czxid > own.czxid) {
                return Ok((names, ready.czxid));
            }
            if names.len() >= self.size as usize {
                self.create_ready_znode(context, ready.map(|stat| stat.version), &names)
                    .await
                    .or_else(to_failure_update)?;
                continue;
            }
            let ahead = self.size as usize - names.len();
            context.report_update(RecipeUpdate::Waiting { ahead, holder: self.path.clone() });
            context.wait_for_change(OWN_ZNODE_WATCH..READY_WATCH + 1).await?;
        }
    }

    /// Creates `ready`, provided that the znodes of `members` still exist. Without that check,
    /// members that have withdrawn could count towards the barrier's size. If a stale `ready`
    /// exists, it is deleted and created again, because a waiting member ignores a `ready` that is
    /// older than the member's own znode. The new `ready` gets another version, so that a delete
    /// that is in flight for the stale one fails.
    async fn create_ready_znode(
        &self,
        context: &RecipeContext,
        stale_version: Option<i32>,
        members: &[String],
    ) -> Result<(), Error> {
        let check = |name: &String| MultiWriteOp::Check {
            path: self.child_path(name),
            version: ANY_VERSION,
        };
        let path = self.child_path("ready");
        let delete =
            stale_version.map(|version| MultiWriteOp::Delete { path: path.clone(), version });
        let data = Some(Bytes::new());
        let increment = MultiWriteOp::SetData { path: path.clone(), data, version: ANY_VERSION };
        let version = stale_version.map_or(0, |stale| stale.wrapping_add(1) % READY_VERSIONS);
        let increments = (0..version).map(|_| increment.clone());
        let create = MultiWriteOp::create(path, &Bytes::new(), &self.acl, ZnodeMode::Persistent);
        let checks = members.iter().take(self.size as usize).map(check);
        let ops = checks.chain(delete).chain([create]).chain(increments).collect();
        let is_passing = |code| {
            // A member has left, or another member created `ready` first.
            [ErrorCode::NoNode, ErrorCode::NodeExists, ErrorCode::BadVersion]
                .map(ErrorCode::number)
                .contains(&code)
        };
        match context.send_request(Request::Multi(ops)).await {
            Ok(_) | Err(Error::Unknown) => Ok(()),
            Err(Error::MultiRefused { code, .. }) if is_passing(code) => Ok(()),
            Err(Error::MultiRefused { code, .. }) => Err(Error::of_code(code)),
            Err(error) => Err(error),
        }
    }

    /// Waits until every member that entered has left, including this member.
    async fn leave(
        &self,
        context: &RecipeContext,
        mut inside: Vec<String>,
        opened: i64,
    ) -> Result<(), Error> {
        let own = self.znode_name();
        loop {
            let names = context.list_children(&self.path).await?.unwrap_or_default();
            inside.retain(|name| names.contains(name));
            inside.sort();
            let is_there = inside.contains(&own);
            let others = || inside.iter().filter(|name| **name != own);
            let Some(lowest) = others().next() else {
                return if is_there {
                    self.leave_as_last_member(context, opened).await
                } else {
                    Ok(())
                };
            };
            let awaited = if is_there && own < *lowest { others().next_back() } else { None };
            if is_there && awaited.is_none() {
                context.delete(&[self.child_path(&own)]).await?;
            }
            let awaited = awaited.unwrap_or(lowest).clone();
            match context.exists(OTHER_MEMBER_WATCH, self.child_path(&awaited)).await? {
                // The awaited member has already re-entered, and is now waiting for this member.
                Some(stat) if stat.czxid > opened => inside.retain(|name| *name != awaited),
                Some(_) => context.wait_for_watch_ignoring_stop(OTHER_MEMBER_WATCH).await,
                None => {}
            }
        }
    }

    /// The last member deletes its znode and `ready`. The `ready` of a later round stays while that
    /// round has members, because some of them may not have seen it yet.
    async fn leave_as_last_member(
        &self,
        context: &RecipeContext,
        opened: i64,
    ) -> Result<(), Error> {
        let own = self.child_path(&self.znode_name());
        let ready = context.exists(READY_WATCH, self.child_path("ready"));
        let names = context.list_children(&self.path);
        let (ready, names) = (ready.await?, names.await?.unwrap_or_default());
        let is_alone = names.iter().filter(|name| is_member(name)).count() <= 1;
        if let Some(ready) = ready.filter(|ready| ready.czxid == opened || is_alone) {
            let ops = vec![
                MultiWriteOp::Delete { path: self.child_path("ready"), version: ready.version },
                MultiWriteOp::Delete { path: own.clone(), version: ANY_VERSION },
            ];
            while context.send_request(Request::Multi(ops.clone())).await == Err(Error::Unknown) {}
        }
        // A multi that was refused has deleted nothing.
        context.delete(&[own]).await
    }

    fn child_path(&self, name: &str) -> String {
        format!("{}/{name}", self.path)
    }

    /// The name of this member's znode: a UUID.
    fn znode_name(&self) -> String {
        let entry = LockQueueEntry::new(&self.path, self.layout, LockMode::Lock, self.random);
        entry.unique_prefix().trim_start_matches("_c_").trim_end_matches('-').to_owned()
    }
}

/// Whether a znode represents a member: its name is a UUID, with or without Curator's hyphens.
fn is_member(name: &str) -> bool {
    matches!(name.len(), 32 | 36) && name.bytes().all(|b| b.is_ascii_hexdigit() || b == b'-')
}

#[cfg(test)]
mod tests {
    use super::{DoubleBarrier, is_member};
    use crate::recipe::harness::{Harness, Scenario, children, run_seeds};
    use crate::recipe::{NamingScheme, Recipe, RecipeUpdate};
    use bytes::Bytes;
    use wire::Acl;

    const SIZE: u32 = 3;

    struct DoubleBarrierScenario(NamingScheme);

    impl Scenario for DoubleBarrierScenario {
        const CANCEL_ODDS: u64 = 20;

        fn begin(harness: &mut Harness<DoubleBarrierScenario>, _: usize) -> Box<dyn Recipe> {
            let barrier = DoubleBarrier {
                path: "/a/b".to_owned(),
                layout: harness.scenario.0,
                size: SIZE,
                data: Bytes::new(),
                acl: Acl::open(),
                random: harness.random(),
            };
            Box::new(barrier.recipe())
        }

        fn handle_update(
            harness: &mut Harness<DoubleBarrierScenario>,
            at: usize,
            update: &RecipeUpdate,
        ) {
            if let RecipeUpdate::HeldAll { .. } = update {
                let mut since = harness.trees_since_start(at).map(|tree| children(tree, "/a/b"));
                assert!(since.any(are_enough), "client {at} is early");
            }
        }

        /// `ready` stays until all members for which it was created have left.
        fn check(harness: &Harness<DoubleBarrierScenario>) {
            let (before, after) = (harness.previous_tree(), harness.latest_tree());
            if let (Some(ready), None) = (before.get("/a/b/ready"), after.get("/a/b/ready")) {
                let mut members = after.values().filter(|znode| znode.owner.is_some());
                assert!(members.all(|member| member.czxid > ready.czxid), "{before:?}");
            }
        }

        /// Leaves a stale `ready` znode, as dead members would.
        fn meddle(harness: &mut Harness<DoubleBarrierScenario>) {
            if harness.child_names("/a/b").is_empty() {
                harness.create_externally("/a/b/ready");
            }
        }

        /// A client is also done if the others have ended and too few members remain.
        fn is_done(harness: &Harness<DoubleBarrierScenario>, at: usize) -> bool {
            harness.clients[at].held.is_some() || !are_enough(harness.child_names("/a/b"))
        }
    }

    fn are_enough(names: Vec<String>) -> bool {
        names.iter().filter(|name| is_member(name)).count() >= SIZE as usize
    }

    #[test]
    fn members_enter_together_and_none_is_stuck() {
        for scheme in [NamingScheme::Curator, NamingScheme::Kazoo] {
            let coverage = run_seeds(400, 2000, || DoubleBarrierScenario(scheme));
            let reached = [coverage.held, coverage.doubtful, coverage.stopped, coverage.unknown];
            assert!(reached.iter().all(|mark| *mark > 50), "{coverage:?}");
        }
    }
}
