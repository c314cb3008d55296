//! Estimates what a write costs, from the request and the current tree, without expanding it.
//!
//! The writes in flight may change whether this write succeeds, so the estimate assumes that it
//! does. A write that is malformed costs nothing, and fails later with its own error.

use super::{
    ClientWrite, FailedMultiOp, LimitViolation, SMALL_COST_MAX, WriteAdmission, WriteLimitKind,
};
use crate::Config;
use crate::prepare::{SubRequest, decode_multi};
use jute::{Decode, Reader};
use std::ops::{AddAssign, SubAssign};
use tree::{NODE_MEMORY, NodeHandle, Tree, acl_memory};
use wire::{
    CreateMode, CreateRequest, DeleteRequest, EncodedAclList, OpCode, SetAclRequest,
    SetDataRequest, ZnodeLifetime,
};

/// What a write adds, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct WriteCost {
    /// To the tree's memory.
    pub(super) growth: usize,
    /// To the ephemeral znodes of its session.
    pub(super) ephemeral: usize,
    /// To the work in flight, beyond the size of the request.
    pub(super) extra_work: usize,
}

/// What frees the memory that a write adds. A multi counts as the last variant that it has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum GrowthLifetime {
    /// The server deletes a container after its last child.
    Container,
    /// The server deletes ephemeral znodes with their session.
    Session,
    Lasting,
}

/// An upper bound for the growth that a write causes, and for the size of its transaction and of
/// each of its ACLs. In the worst case the body consists of ACL entries, each of which is `auth`.
#[inline]
pub(super) fn growth_upper_bound(ClientWrite { op, body, ids, .. }: ClientWrite<'_>) -> usize {
    if op == OpCode::SetData || op == OpCode::Delete {
        return TXN_OVERHEAD + body.len();
    }
    let expanded: usize = ids.iter().map(|id| acl_memory(1, id.scheme.len() + id.id.len())).sum();
    TXN_OVERHEAD + body.len() * (GROWTH_PER_BYTE_MAX + expanded / AUTH_ENTRY_SIZE_MIN)
}

/// The check of one write.
pub(super) struct WriteCostCheck<'a> {
    pub(super) admission: &'a WriteAdmission,
    pub(super) config: &'a Config,
    pub(super) tree: &'a Tree,
    pub(super) write: ClientWrite<'a>,
}

/// The sums over the operations of a request.
struct RequestCostTotals {
    /// The cost, before `freed` is subtracted from its growth.
    cost: WriteCost,
    /// The memory of the znodes and data that the request deletes or replaces.
    freed: usize,
    /// An upper bound for the size of the transaction.
    txn_size: usize,
    lifetime: GrowthLifetime,
}

impl RequestCostTotals {
    fn net_cost(&self) -> WriteCost {
        WriteCost { growth: self.cost.growth.saturating_sub(self.freed), ..self.cost }
    }
}

impl WriteCostCheck<'_> {
    /// Returns the cost of the write, or the first limit that it exceeds.
    pub(super) fn run(&self) -> Result<WriteCost, LimitViolation> {
        let ClientWrite { op, body, .. } = self.write;
        let mut reader = Reader::with_length_max(body, self.config.field_size_max);
        let txn_size = TXN_OVERHEAD + body.len();
        let lifetime =
            if op == OpCode::SetAcl { GrowthLifetime::Lasting } else { GrowthLifetime::Container };
        let mut totals =
            RequestCostTotals { cost: WriteCost::default(), freed: 0, txn_size, lifetime };
        let added = if op == OpCode::Multi {
            return self.check_multi(&decode_multi(reader).unwrap_or_default(), totals);
        } else if op == OpCode::SetAcl {
            SetAclRequest::decode(&mut reader)
                .map(|request| self.add_acl_cost(request.acl, &mut totals))
        } else if op == OpCode::SetData {
            let request = SetDataRequest::decode(&mut reader);
            request
                .map(|request| self.add_operation_cost(&SubRequest::SetData(request), &mut totals))
        } else if matches!(op, OpCode::Create | OpCode::Create2 | OpCode::CreateContainer) {
            CreateRequest::decode(&mut reader)
                .map(|request| self.add_create_cost(&request, &mut totals))
        } else if op == OpCode::CreateTtl {
            CreateRequest::decode_ttl(&mut reader)
                .map(|request| self.add_create_cost(&request, &mut totals))
        } else {
            return Ok(WriteCost::default());
        };
        let checked = added.unwrap_or(Ok(())).and_then(|()| self.check_totals(&totals));
        checked
            .map(|()| totals.net_cost())
            .map_err(|limit| LimitViolation { limit, in_multi: None })
    }

    fn check_multi(
        &self,
        requests: &[SubRequest<'_>],
        mut totals: RequestCostTotals,
    ) -> Result<WriteCost, LimitViolation> {
        if self.tree.memory() < self.admission.tree_ceiling() {
            for request in requests {
                if let SubRequest::Delete(DeleteRequest { path, .. }) = request
                    && let Some(data) = self.existing_data_size(path)
                {
                    totals.freed += NODE_MEMORY + path.len() + data;
                }
            }
        }
        let count = u32::try_from(requests.len()).expect("counts are bounded by frames");
        for (index, request) in (0..).zip(requests) {
            let checked = self
                .add_operation_cost(request, &mut totals)
                .and_then(|()| self.check_totals(&totals));
            checked.map_err(|limit| LimitViolation {
                limit,
                in_multi: Some(FailedMultiOp { index, count }),
            })?;
        }
        Ok(totals.net_cost())
    }

    fn check_totals(&self, totals: &RequestCostTotals) -> Result<(), WriteLimitKind> {
        if totals.txn_size > self.admission.limits.transaction_bytes {
            return Err(WriteLimitKind::Transaction);
        }
        self.admission
            .exceeded_limit(self.tree, self.write, totals.net_cost(), totals.lifetime)
            .map_or(Ok(()), Err)
    }

    fn add_operation_cost(
        &self,
        request: &SubRequest<'_>,
        totals: &mut RequestCostTotals,
    ) -> Result<(), WriteLimitKind> {
        match request {
            SubRequest::Create(_, request) => return self.add_create_cost(request, totals),
            SubRequest::SetData(SetDataRequest { path, data, .. }) => {
                let growth =
                    data_size(*data).saturating_sub(self.existing_data_size(path).unwrap_or(0));
                totals.cost.growth += growth;
                if growth > 0 {
                    let lifetime = self.data_lifetime(path, data_size(*data), totals);
                    totals.lifetime = totals.lifetime.max(lifetime);
                }
                self.add_recount_work(path, totals);
            }
            SubRequest::Delete(_) | SubRequest::Check(_) => {}
        }
        Ok(())
    }

    fn add_create_cost(
        &self,
        request: &CreateRequest<'_>,
        totals: &mut RequestCostTotals,
    ) -> Result<(), WriteLimitKind> {
        let Some(mode) = CreateMode::from_flags(request.flags) else { return Ok(()) };
        let suffix = if mode.sequential { SEQUENCE_DIGITS } else { 0 };
        let node = NODE_MEMORY + request.path.len() + suffix;
        let growth_before = totals.cost.growth;
        self.add_acl_cost(request.acl, totals)?;
        self.add_recount_work(&request.path, totals);
        totals.txn_size += suffix;
        if mode.ephemeral {
            totals.lifetime = totals.lifetime.max(GrowthLifetime::Session);
        } else if !mode.container {
            totals.lifetime = GrowthLifetime::Lasting;
        }
        totals.cost.ephemeral += if mode.ephemeral { node } else { 0 };
        totals.cost.growth += node + data_size(request.data);
        // Clients make sure that a znode exists by creating it, so they must get `NodeExists` even
        // when the tree is full. Such a create succeeds only if an earlier delete frees the znode.
        if !mode.sequential
            && totals.freed == 0
            && let Some(data) = self.existing_data_size(&request.path)
        {
            let has_other_acl = request.acl != Some(EncodedAclList::OPEN);
            if !has_other_acl || self.tree.memory() < self.admission.tree_ceiling() {
                totals.cost.growth = growth_before + data_size(request.data).saturating_sub(data);
            }
        }
        Ok(())
    }

    /// Kafka registers a broker by a multi that creates an empty ephemeral znode and then sets its
    /// data. It elects its controller by a multi that creates one and raises a persistent epoch.
    fn data_lifetime(&self, path: &str, size: usize, totals: &RequestCostTotals) -> GrowthLifetime {
        let follows_ephemeral = totals.cost.ephemeral > 0;
        let is_registration = match self.existing_znode(path).map(|node| self.tree.owner(node)) {
            Some(ZnodeLifetime::Ephemeral(_)) => size <= SMALL_COST_MAX,
            Some(_) => follows_ephemeral && size <= EPOCH_DIGITS_MAX,
            None => follows_ephemeral,
        };
        if is_registration { GrowthLifetime::Session } else { GrowthLifetime::Lasting }
    }

    fn existing_data_size(&self, path: &str) -> Option<usize> {
        Some(data_size(self.tree.data(self.existing_znode(path)?)))
    }

    /// Far from the tree's limit, the estimate is not worth the lookup, and the result is `None`.
    fn existing_znode(&self, path: &str) -> Option<NodeHandle> {
        let WriteAdmission { limits, reserved, .. } = self.admission;
        let is_filling = self.tree.memory() + reserved.growth >= limits.tree_bytes / 2;
        is_filling.then(|| self.tree.find(path)).flatten()
    }

    fn add_acl_cost(
        &self,
        acl: Option<EncodedAclList<'_>>,
        totals: &mut RequestCostTotals,
    ) -> Result<(), WriteLimitKind> {
        let Some(acl) = acl.filter(|acl| *acl != EncodedAclList::OPEN) else { return Ok(()) };
        let Ok(stored) = self.config.auth.measure_acl(acl, self.write.ids) else { return Ok(()) };
        if stored.bytes > self.admission.limits.acl_bytes {
            return Err(WriteLimitKind::Acl);
        }
        let expansion = stored.bytes.saturating_sub(acl.encoded_size());
        totals.txn_size += expansion;
        totals.cost.extra_work += expansion;
        totals.cost.growth += acl_memory(stored.entries, stored.bytes);
        Ok(())
    }

    /// Adds the work of counting a subtree, if writing this znode makes the tree do that. One count
    /// is always allowed, whatever the size of the subtree.
    fn add_recount_work(&self, path: &str, totals: &mut RequestCostTotals) {
        let Some(top) = self.tree.recounted_subtree(path) else { return };
        let work = self.tree.descendants(top) * RECOUNT_WORK_PER_NODE;
        totals.cost.extra_work += work.min(self.admission.limits.extra_work_bytes / 2);
    }
}

impl AddAssign for WriteCost {
    fn add_assign(&mut self, other: WriteCost) {
        self.growth += other.growth;
        self.ephemeral += other.ephemeral;
        self.extra_work += other.extra_work;
    }
}

impl SubAssign for WriteCost {
    fn sub_assign(&mut self, other: WriteCost) {
        self.growth -= other.growth;
        self.ephemeral -= other.ephemeral;
        self.extra_work -= other.extra_work;
    }
}

fn data_size(data: Option<&[u8]>) -> usize {
    data.map_or(0, <[u8]>::len)
}

/// The most that a transaction has beyond its request: the header, the digest, and a few fields.
const TXN_OVERHEAD: usize = 64;
/// The densest request is a create with a short path and a short ACL that the tree does not have.
const GROWTH_PER_BYTE_MAX: usize = 24;
/// The encoded size of an ACL entry with the scheme `auth` and an empty id.
const AUTH_ENTRY_SIZE_MIN: usize = 16;
/// The length of the number in the name of a sequential znode.
const SEQUENCE_DIGITS: usize = 10;
/// Visiting a znode takes about as long as processing this many bytes of a transaction.
const RECOUNT_WORK_PER_NODE: usize = 8;
/// The length of the largest 64-bit number as text.
const EPOCH_DIGITS_MAX: usize = 20;
