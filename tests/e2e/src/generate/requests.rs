//! Draws requests and multi operations from weighted tables.
//!
//! Inputs that trigger defects in the reference are deliberately omitted (docs/compatibility.md,
//! "not copied"). These are: a createTTL or container create with the flags of another mode; a
//! deleteContainer or createSession sent by a client; and a single write with a truncated body.

use super::{CommonRequestSet, ProgramGenerator};
use crate::program::{Request, RequestField};
use wire::OpCode;

type RequestFactory = fn(&mut ProgramGenerator) -> Request;

/// The requests of bursts, with their weights.
const BURST_REQUESTS: &[(u64, RequestFactory)] = &[
    (14, |g| g.create(OpCode::Create)),
    (8, |g| g.create(OpCode::Create2)),
    (3, ProgramGenerator::create_container),
    (4, ProgramGenerator::create_ttl),
    (10, ProgramGenerator::delete),
    (10, ProgramGenerator::set_data),
    (3, ProgramGenerator::set_acl),
    (10, ProgramGenerator::multi),
    (3, ProgramGenerator::multi_read),
    (1, ProgramGenerator::reconfig),
    (8, |g| g.read_with_watch(OpCode::Exists)),
    (8, |g| g.read_with_watch(OpCode::GetData)),
    (4, |g| g.read_with_watch(OpCode::GetChildren)),
    (5, |g| g.read_with_watch(OpCode::GetChildren2)),
    (4, |g| g.path_request(OpCode::GetAcl)),
    (2, |g| g.path_request(OpCode::Sync)),
    (1, |_| Request::new(OpCode::Ping, Vec::new())),
    (2, |g| g.path_request(OpCode::GetEphemerals)),
    (2, |g| g.path_request(OpCode::GetAllChildrenNumber)),
    (1, |_| Request::new(OpCode::WhoAmI, Vec::new())),
    (4, ProgramGenerator::add_watch),
    (2, |g| g.check_or_remove_watches(OpCode::CheckWatches)),
    (2, |g| g.check_or_remove_watches(OpCode::RemoveWatches)),
    (2, ProgramGenerator::set_watches),
    (2, ProgramGenerator::truncated_request),
];
/// Watcher types for checkWatches and removeWatches. The first three are invalid. Comparisons with
/// ZooKeeper 3.8 use only these invalid types, for two reasons: 3.8 does not support the last two
/// types, and for the other valid types it finds a watch even if the watch belongs to another
/// client.
const WATCHER_TYPES: &[i32] = &[0, 6, -1, 1, 2, 3, 3, 4, 5];
/// The operations of multis, with their weights.
const IN_MULTI: &[(u64, RequestFactory)] = &[
    (6, |g| g.create(OpCode::Create)),
    (4, |g| g.create(OpCode::Create2)),
    (1, ProgramGenerator::create_container),
    (1, ProgramGenerator::create_ttl),
    (5, ProgramGenerator::delete),
    (5, ProgramGenerator::set_data),
    (5, ProgramGenerator::check_version),
];
/// Operations that are not allowed in a multi, with their weights.
const NOT_IN_MULTI: &[(u64, RequestFactory)] = &[
    (1, |g| g.read_with_watch(OpCode::GetData)),
    (1, |g| g.path_request(OpCode::Sync)),
    (1, ProgramGenerator::set_acl),
    (1, |g| Request { op: 999, ..g.delete() }),
    (1, |g| Request { op: -11, ..g.delete() }),
];
/// Requests that are sent truncated. None of them writes a log entry. All are reads, except for one
/// multi, for which the reference still allocates a zxid.
const TRUNCATED_REQUESTS: &[(u64, RequestFactory)] = &[
    (2, |g| g.read_with_watch(OpCode::GetData)),
    (2, |g| g.read_with_watch(OpCode::Exists)),
    (2, |g| g.read_with_watch(OpCode::GetChildren2)),
    (1, |g| g.path_request(OpCode::GetAcl)),
    (1, |g| g.path_request(OpCode::Sync)),
    (1, |g| g.path_request(OpCode::GetEphemerals)),
    (1, |g| g.path_request(OpCode::GetAllChildrenNumber)),
    (1, |g| g.path_and_number_request(OpCode::AddWatch, &[2])),
    (1, |g| g.path_and_number_request(OpCode::RemoveWatches, &[1])),
    (2, ProgramGenerator::set_watches),
    (2, ProgramGenerator::multi_read),
    (2, ProgramGenerator::multi),
];

impl ProgramGenerator {
    fn draw_weighted(&mut self, table: &[(u64, RequestFactory)]) -> Request {
        let total = table.iter().map(|(weight, _)| weight).sum();
        let mut left = self.rng.below(total);
        for (weight, make) in table {
            if left < *weight {
                return make(self);
            }
            left -= weight;
        }
        unreachable!("a number below the sum of the weights falls into one of them")
    }

    /// Draws a request of a burst.
    pub(super) fn draw_request(&mut self) -> Request {
        self.draw_weighted(BURST_REQUESTS)
    }

    fn create(&mut self, op: OpCode) -> Request {
        let flags = *self.rng.pick(&[0, 0, 0, 0, 0, 1, 1, 2, 2, 3, 5, 7, -1]);
        self.create_with(op, flags, None)
    }

    fn create_container(&mut self) -> Request {
        let flags = *self.rng.pick(&[4, 4, 4, 4, 0, 7]);
        self.create_with(OpCode::CreateContainer, flags, None)
    }

    fn create_ttl(&mut self) -> Request {
        let (flags, ttl) = *self.rng.pick(&[
            (5, 3_600_000),
            (5, 1_099_511_627_775),
            (6, 7_200_000),
            (5, 1_099_511_627_776),
            (5, 0),
            (5, -1),
            (6, i64::MAX),
            (0, 3_600_000),
            (1, 0),
            (9, 3_600_000),
        ]);
        self.create_with(OpCode::CreateTtl, flags, Some(ttl))
    }

    fn create_with(&mut self, op: OpCode, flags: i32, ttl: Option<i64>) -> Request {
        let sequential = matches!(flags, 2 | 3 | 6);
        let path = if sequential && self.rng.percent(90) {
            self.draw_sequential_prefix()
        } else {
            self.draw_path_to_write()
        };
        let data = self.draw_data_for(&path);
        let mut fields = vec![path, data];
        fields.extend(self.draw_acl());
        fields.push(RequestField::Int(flags));
        fields.extend(ttl.map(RequestField::Long));
        Request::new(op, fields)
    }

    fn delete(&mut self) -> Request {
        Request::new(OpCode::Delete, vec![self.draw_path_to_write(), self.draw_version()])
    }

    fn check_version(&mut self) -> Request {
        Request::new(OpCode::Check, vec![self.draw_path(), self.draw_version()])
    }

    fn set_data(&mut self) -> Request {
        let path = self.draw_path_to_write();
        let data = self.draw_data_for(&path);
        Request::new(OpCode::SetData, vec![path, data, self.draw_version()])
    }

    fn set_acl(&mut self) -> Request {
        let mut fields = vec![self.draw_path_to_write()];
        fields.extend(self.draw_acl());
        fields.push(self.draw_version());
        Request::new(OpCode::SetAcl, fields)
    }

    fn reconfig(&mut self) -> Request {
        let members = || RequestField::Text("server.2=127.0.0.1:1:2;3".to_owned());
        let fields =
            vec![members(), RequestField::Null, RequestField::Null, RequestField::Long(-1)];
        Request::new(OpCode::Reconfig, fields)
    }

    fn read_with_watch(&mut self, op: OpCode) -> Request {
        Request::new(op, vec![self.draw_path(), RequestField::Bool(self.rng.percent(60))])
    }

    fn path_request(&mut self, op: OpCode) -> Request {
        Request::new(op, vec![self.draw_path()])
    }

    fn path_and_number_request(&mut self, op: OpCode, numbers: &[i32]) -> Request {
        Request::new(op, vec![self.draw_path(), RequestField::Int(*self.rng.pick(numbers))])
    }

    /// Draws an addWatch. Comparisons with 3.8 use only invalid modes, because 3.8 keeps only one
    /// kind of watch per path and client, whereas 3.9 keeps all kinds.
    fn add_watch(&mut self) -> Request {
        const MODES: &[i32] = &[2, -1, 0, 0, 0, 1, 1, 1];
        let known = if self.dialect == CommonRequestSet::Since38 { 2 } else { MODES.len() };
        self.path_and_number_request(OpCode::AddWatch, &MODES[..known])
    }

    fn check_or_remove_watches(&mut self, op: OpCode) -> Request {
        let unknown = if self.dialect == CommonRequestSet::Since38 { 6 } else { 0 };
        self.path_and_number_request(op, &WATCHER_TYPES[..WATCHER_TYPES.len() - unknown])
    }

    /// Draws a setWatches request, as clients send after they reconnect.
    pub(super) fn set_watches(&mut self) -> Request {
        let offset = *self.rng.pick(&[0, 0, -1, -3, -10, -100, 50]);
        let mut fields = vec![match self.rng.below(12) {
            0 => RequestField::Long(0),
            1 => RequestField::Long(i64::MAX),
            2 => RequestField::Long(-1),
            _ => RequestField::Zxid(offset),
        }];
        let (op, lists) = *self.rng.pick(&[(OpCode::SetWatches, 3), (OpCode::SetWatches2, 5)]);
        for list in 0..lists {
            let is_one_shot = list < 3;
            let empty = if is_one_shot {
                self.denies_reads
            } else {
                self.dialect == CommonRequestSet::Since38
            };
            fields.extend(if empty { vec![RequestField::Int(0)] } else { self.draw_paths() });
        }
        Request::new(op, fields).with_xid(wire::xid::SET_WATCHES)
    }

    fn multi(&mut self) -> Request {
        let count = self.rng.below(6);
        let mut operations: Vec<Request> =
            (0..count).map(|_| self.draw_weighted(IN_MULTI)).collect();
        operations.retain(|operation| self.is_common_in_multi(operation));
        let count = operations.len() as u64;
        if self.rng.one_in(15) {
            let at = self.rng.below(count + 1) as usize;
            operations.insert(at, self.draw_weighted(NOT_IN_MULTI));
        }
        Request::multi(operations)
    }

    /// Whether both servers treat this operation of a multi in the same way. ZooKeeper has two
    /// defects that Quorate does not copy. First, a createTTL with the flags of another mode
    /// creates a plain znode. Second, ZooKeeper 3.9 fails on a null ACL before it assigns a zxid.
    /// In addition, ZooKeeper 3.8 answers every create variant as if it were a plain create, and
    /// detects bad flags later than 3.9 does.
    fn is_common_in_multi(&self, operation: &Request) -> bool {
        let null_list = operation.values.get(2) == Some(&RequestField::Null);
        if null_list {
            return false;
        }
        match operation.opcode() {
            Some(OpCode::CreateTtl) => {
                self.dialect == CommonRequestSet::Since39
                    && matches!(operation.values.iter().nth_back(1), Some(RequestField::Int(5..)))
            }
            Some(OpCode::Create2 | OpCode::CreateContainer)
                if self.dialect == CommonRequestSet::Since38 =>
            {
                false
            }
            Some(_) | None => {
                self.dialect == CommonRequestSet::Since39 || !super::has_invalid_flags(operation)
            }
        }
    }

    fn multi_read(&mut self) -> Request {
        let count = self.rng.below(5);
        let mut operations: Vec<Request> = (0..count)
            .map(|_| {
                let op = *self.rng.pick(&[OpCode::GetData, OpCode::GetChildren]);
                self.read_with_watch(op)
            })
            .collect();
        if self.rng.one_in(10) {
            let write = self.draw_weighted(IN_MULTI);
            operations.extend(self.is_common_in_multi(&write).then_some(write));
        }
        Request::new(OpCode::MultiRead, vec![RequestField::Operations(operations)])
    }

    fn truncated_request(&mut self) -> Request {
        let mut request = self.draw_weighted(TRUNCATED_REQUESTS);
        request.cut = self.rng.between(1, 12) as usize;
        request
    }
}
