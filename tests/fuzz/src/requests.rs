//! Well-formed requests. They use a small set of paths, so that the requests affect each other.

use arbitrary::Arbitrary;
use jute::{Encode, Writer, put_buffer, put_int, put_long, put_string};
use wire::{Acl, AuthId, MULTI_END, MultiHeader, OpCode, perms};

/// One step of a fuzzed scenario.
#[derive(Arbitrary, Debug)]
pub(crate) enum Step {
    Ask(u8, Request),
    Open(u8),
    Reconnect(u8),
    Steal(u8, u8),
    Drop(u8),
    Take(u8),
    Prepare,
    Deliver(u8),
    Wait(u8),
    BeginSnapshot,
    WalkSnapshot(u8),
}

/// A client's request.
#[derive(Arbitrary, Debug)]
pub(crate) enum Request {
    One(Op, OpArguments),
    Multi(Vec<(Op, OpArguments)>),
    MultiRead(Vec<(Op, OpArguments)>),
}

/// The operation of a request, with its number on the wire.
#[derive(Arbitrary, Clone, Copy, Debug)]
#[repr(i32)]
pub(crate) enum Op {
    Create = OpCode::Create.number(),
    Create2 = OpCode::Create2.number(),
    CreateContainer = OpCode::CreateContainer.number(),
    CreateTtl = OpCode::CreateTtl.number(),
    Delete = OpCode::Delete.number(),
    SetData = OpCode::SetData.number(),
    SetAcl = OpCode::SetAcl.number(),
    Check = OpCode::Check.number(),
    Reconfig = OpCode::Reconfig.number(),
    CloseSession = OpCode::CloseSession.number(),
    Exists = OpCode::Exists.number(),
    GetData = OpCode::GetData.number(),
    GetAcl = OpCode::GetAcl.number(),
    GetChildren = OpCode::GetChildren.number(),
    GetChildren2 = OpCode::GetChildren2.number(),
    GetAllChildrenNumber = OpCode::GetAllChildrenNumber.number(),
    GetEphemerals = OpCode::GetEphemerals.number(),
    Sync = OpCode::Sync.number(),
    Ping = OpCode::Ping.number(),
    WhoAmI = OpCode::WhoAmI.number(),
    AddWatch = OpCode::AddWatch.number(),
    CheckWatches = OpCode::CheckWatches.number(),
    RemoveWatches = OpCode::RemoveWatches.number(),
    SetWatches = OpCode::SetWatches.number(),
    SetWatches2 = OpCode::SetWatches2.number(),
    Auth = OpCode::Auth.number(),
    Sasl = OpCode::Sasl.number(),
}

/// The arguments of an operation. Each operation uses the fields that it needs.
#[derive(Arbitrary, Clone, Copy, Debug, Default)]
pub(crate) struct OpArguments {
    path: u8,
    number: i8,
    data: u8,
    list: u8,
}

impl Request {
    /// Encodes the request as a frame.
    pub(crate) fn frame(&self, xid: i32) -> Vec<u8> {
        let mut out = Vec::new();
        match self {
            Request::One(op, arguments) => {
                Writer::new(&mut out).int(xid).int(*op as i32);
                op.put(*arguments, &mut out);
            }
            Request::Multi(op_arguments) => put_parts(xid, OpCode::Multi, op_arguments, &mut out),
            Request::MultiRead(op_arguments) => {
                put_parts(xid, OpCode::MultiRead, op_arguments, &mut out)
            }
        }
        out
    }
}

fn put_parts(xid: i32, op: OpCode, arguments: &[(Op, OpArguments)], out: &mut Vec<u8>) {
    Writer::new(out).int(xid).int(op.number());
    for (op, op_arguments) in arguments {
        MultiHeader { op: *op as i32, done: false, err: -1 }.encode(out);
        op.put(*op_arguments, out);
    }
    MULTI_END.encode(out);
}

impl Op {
    fn put(self, arguments: OpArguments, out: &mut Vec<u8>) {
        let number = i32::from(arguments.number);
        match self {
            Op::Create | Op::Create2 | Op::CreateContainer | Op::CreateTtl => {
                arguments.put_path(out);
                arguments.put_data(out);
                arguments.put_list(out);
                put_int(out, self.flags(number));
                if matches!(self, Op::CreateTtl) {
                    put_long(out, i64::from(arguments.number) * 500);
                }
            }
            Op::Delete | Op::Check => {
                arguments.put_path(out);
                put_int(out, number);
            }
            Op::SetData => {
                arguments.put_path(out);
                arguments.put_data(out);
                put_int(out, number);
            }
            Op::SetAcl => {
                arguments.put_path(out);
                arguments.put_list(out);
                put_int(out, number);
            }
            Op::Exists | Op::GetData | Op::GetChildren | Op::GetChildren2 => {
                arguments.put_path(out);
                out.push(u8::from(arguments.number < 0));
            }
            Op::GetAcl | Op::Sync | Op::GetAllChildrenNumber | Op::GetEphemerals => {
                arguments.put_path(out);
            }
            Op::AddWatch | Op::CheckWatches | Op::RemoveWatches => {
                arguments.put_path(out);
                put_int(out, number.rem_euclid(8));
            }
            Op::SetWatches | Op::SetWatches2 => {
                put_long(out, i64::from(arguments.number));
                let vectors = if matches!(self, Op::SetWatches) { 3 } else { 5 };
                (0..vectors).for_each(|nth| arguments.put_paths(nth, out));
            }
            Op::Reconfig => {
                for text in ["server.1=127.0.0.1:1:2;3", "", ""] {
                    put_string(out, text);
                }
                put_long(out, i64::from(arguments.number));
            }
            Op::Auth => {
                put_int(out, 0);
                put_string(out, if arguments.number < 100 { "digest" } else { "ip" });
                let user = format!("user{}:word", arguments.data % 3);
                put_buffer(out, Some(user.as_bytes()));
            }
            Op::Sasl => put_buffer(out, Some(&[arguments.data])),
            Op::CloseSession | Op::Ping | Op::WhoAmI => {}
        }
    }

    fn flags(self, number: i32) -> i32 {
        if matches!(self, Op::CreateTtl) {
            5 + (number & 1)
        } else if matches!(self, Op::CreateContainer) {
            4
        } else {
            number.rem_euclid(8)
        }
    }
}

impl OpArguments {
    fn path(self) -> &'static str {
        PATHS[usize::from(self.path) % PATHS.len()]
    }

    fn put_path(self, out: &mut Vec<u8>) {
        put_string(out, self.path());
    }

    fn put_paths(self, nth: u8, out: &mut Vec<u8>) {
        let count = (self.list >> nth) & 1;
        put_int(out, i32::from(count));
        if count == 1 {
            put_string(out, PATHS[usize::from(self.path.wrapping_add(nth)) % PATHS.len()]);
        }
    }

    fn put_data(self, out: &mut Vec<u8>) {
        match self.data {
            0 => put_buffer(out, None),
            1..=15 => put_string(out, LIMITS[usize::from(self.data) % LIMITS.len()]),
            _ => put_buffer(out, Some(&vec![b'd'; usize::from(self.data) - 16])),
        }
    }

    fn put_list(self, out: &mut Vec<u8>) {
        let acl = |perms, scheme: &str, id: &str| Acl { perms, id: AuthId::new(scheme, id) };
        let list = match self.list {
            0 => return put_int(out, -1),
            1 => vec![],
            2 => Acl::read_only(),
            3 => vec![acl(perms::ALL, "auth", "")],
            4 => vec![acl(perms::ALL, "ip", "127.0.0.1/8"), acl(perms::READ, "world", "anyone")],
            5 => vec![acl(perms::ALL, "digest", "user0:nobody knows")],
            6 => vec![acl(perms::ALL, "digest", "no hash")],
            _ => Acl::open(),
        };
        Writer::new(out).vector(&list);
    }
}

/// Nested paths, sequential paths, paths with quotas, and invalid paths.
const PATHS: [&str; 22] = [
    "/",
    "/a",
    "/a/b",
    "/a/b/c",
    "/a/s",
    "/a/s0000000000",
    "/a/s0000000001",
    "/q",
    "/q/in",
    "/q/in/deep",
    "/acl",
    "/container",
    "/container/c",
    "/ttl",
    "/zookeeper",
    "/zookeeper/config",
    "/zookeeper/quota/q",
    "/zookeeper/quota/q/zookeeper_limits",
    "/zookeeper/quota/q/zookeeper_stats",
    "",
    "/a/",
    "no slash",
];

const LIMITS: [&str; 4] =
    ["count=2,bytes=10", "count=-1,bytes=-1=;byteHardLimit=40;countHardLimit=3", "", "count=x"];
