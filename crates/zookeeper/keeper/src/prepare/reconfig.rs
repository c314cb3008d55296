//! reconfig: the primary turns a reconfiguration request into the text of the next configuration.
//!
//! The zxid of the transaction is the configuration's version. As in ZooKeeper, the data version of
//! the configuration znode is not incremented: it stays -1.

use super::{PrepareResult, WritePreparer, data_size, put_txn_body};
use tree::CONFIG_PATH;
use wire::quorum::{Membership, MembershipRules};
use wire::{ErrorCode, OpCode, ReconfigRequest, Txn, perms};

/// The constant version of the configuration znode.
const CONFIG_ZNODE_VERSION: i32 = -1;

impl WritePreparer<'_> {
    pub(super) fn reconfig(
        &mut self,
        request: &ReconfigRequest<'_>,
        out: &mut Vec<u8>,
    ) -> PrepareResult<OpCode> {
        if !self.config.reconfig_enabled {
            return Err(ErrorCode::ReconfigDisabled);
        }
        self.check_session()?;
        let context = (self.members)().ok_or(ErrorCode::Unimplemented)?;
        let last_seen = context.last_seen.version();
        if self.reconfiguring || last_seen != context.committed {
            return Err(ErrorCode::ReconfigInProgress);
        }
        if request.config_id != -1 && request.config_id != last_seen {
            return Err(ErrorCode::BadVersion);
        }
        let next = next_members(request, &context.last_seen, &self.config.membership)?;
        if next.has_groups() && !context.knows_groups {
            return Err(ErrorCode::BadArguments);
        }
        if !next.is_quorum_where(|id| context.synced.contains(&id))
            && !added_second_voter(&context.last_seen, &next).is_some_and(self.is_joiner)
        {
            return Err(ErrorCode::NewConfigNoQuorum);
        }
        let (mut node, place) = self.pending_node(CONFIG_PATH)?;
        self.check_permission(&node.acl, perms::WRITE)?;
        let text = next.with_version(self.zxid.0).to_string();
        let old_digest = node.digest;
        let data = Some(text.as_bytes());
        node.stat.version = CONFIG_ZNODE_VERSION;
        node.stat.mzxid = self.zxid.0;
        node.stat.mtime = self.time.0;
        node.data_size = data_size(data);
        node.compute_digest(CONFIG_PATH, data);
        self.changes.record_change(
            self.tree,
            self.zxid,
            (CONFIG_PATH, place),
            old_digest,
            Some(node),
        );
        let path = CONFIG_PATH.into();
        Ok(put_txn_body(
            out,
            &Txn::SetData { path, data, version: CONFIG_ZNODE_VERSION, reconfig: true },
            false,
        ))
    }
}

/// The membership after the reconfiguration.
pub(crate) fn next_members(
    request: &ReconfigRequest<'_>,
    last_seen: &Membership,
    rules: &MembershipRules,
) -> PrepareResult<Membership> {
    let (joining, leaving) = (request.joining.as_deref(), request.leaving.as_deref());
    let next = match request.members.as_deref() {
        Some(members) => Membership::from_new_members(members, rules),
        None => last_seen.with_joiners_leavers(joining, leaving, rules),
    };
    next.map_err(|error| error.problem.error_code())
}

/// The new voter, if the change only adds it to an ensemble of one member. Every quorum then
/// includes that member, so the new voter can count before it has caught up.
pub(crate) fn added_second_voter(before: &Membership, next: &Membership) -> Option<i64> {
    let members: Vec<i64> = before.voters().chain(before.observers()).collect();
    let [only] = members[..] else { return None };
    let is_pair = next.voters().count() == 2 && next.is_voter(only);
    next.voters().find(|id| is_pair && *id != only)
}
