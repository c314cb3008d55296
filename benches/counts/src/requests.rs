//! The requests of the batches, in the frames that clients send.

use jute::{Encode, put_int};
use std::borrow::Cow;
use wire::{
    ConnectRequest, CreateRequest, DeleteRequest, EncodedAclList, MULTI_END, MultiHeader, OpCode,
    PathWatchRequest, RequestHeader, SetDataRequest,
};

/// A request of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BenchmarkRequest {
    /// Reads the data of a node.
    Get,
    /// Reads the data of a node, and sets a watch.
    Watch,
    /// Lists the children of the nodes' parent.
    Children,
    /// Writes the data of a node.
    Set,
    /// Creates a node.
    Create,
    /// Deletes a node.
    Delete,
    /// Creates [`OPS_PER_MULTI`] nodes at once.
    Multi,
    /// Writes the data of [`OPS_PER_MULTI`] nodes at once.
    MultiSet,
    /// Ends the session.
    Close,
}

impl BenchmarkRequest {
    /// The operation of the request.
    pub(crate) fn op(self) -> OpCode {
        match self {
            BenchmarkRequest::Get | BenchmarkRequest::Watch => OpCode::GetData,
            BenchmarkRequest::Children => OpCode::GetChildren,
            BenchmarkRequest::Set => OpCode::SetData,
            BenchmarkRequest::Create => OpCode::Create,
            BenchmarkRequest::Delete => OpCode::Delete,
            BenchmarkRequest::Multi | BenchmarkRequest::MultiSet => OpCode::Multi,
            BenchmarkRequest::Close => OpCode::CloseSession,
        }
    }

    /// Appends the body of the request. `number` chooses the node.
    pub(crate) fn append_body(self, number: usize, out: &mut Vec<u8>) {
        let path = Cow::Owned(existing_path(number));
        match self {
            BenchmarkRequest::Get => PathWatchRequest { path, watch: false }.encode(out),
            BenchmarkRequest::Watch => PathWatchRequest { path, watch: true }.encode(out),
            BenchmarkRequest::Children => {
                PathWatchRequest { path: Cow::Borrowed(PARENT), watch: false }.encode(out);
            }
            BenchmarkRequest::Set => append_set_data(number, out),
            BenchmarkRequest::Create => append_create(number, out),
            BenchmarkRequest::Delete => DeleteRequest { path, version: -1 }.encode(out),
            BenchmarkRequest::Multi => append_multi(OpCode::Create, append_create, number, out),
            BenchmarkRequest::MultiSet => {
                append_multi(OpCode::SetData, append_set_data, number, out)
            }
            BenchmarkRequest::Close => {}
        }
    }

    /// Appends the request as a frame.
    pub(crate) fn append_frame(self, xid: i32, number: usize, out: &mut Vec<u8>) {
        append_framed(out, |out| {
            RequestHeader { xid, op: self.op().number() }.encode(out);
            self.append_body(number, out);
        });
    }
}

/// Returns `count` frames, one for each node, starting at number 0.
pub(crate) fn request_frames(request: BenchmarkRequest, count: usize) -> Vec<u8> {
    let mut out = Vec::new();
    (0..count).for_each(|number| request.append_frame(1, number, &mut out));
    out
}

/// Appends the frame that opens a session.
pub(crate) fn append_connect_frame(out: &mut Vec<u8>) {
    let request = ConnectRequest::new_session(30_000);
    append_framed(out, |out| request.encode(out));
}

/// The path of a node that exists.
pub(crate) fn existing_path(number: usize) -> String {
    format!("{PARENT}/node-{number:06}")
}

/// The path of a node that does not exist.
pub(crate) fn unused_path(number: usize) -> String {
    format!("{PARENT}/new-{number:06}")
}

fn append_create(number: usize, out: &mut Vec<u8>) {
    CreateRequest {
        path: Cow::Owned(unused_path(number)),
        data: Some(&DATA),
        acl: Some(EncodedAclList::OPEN),
        flags: 0,
        ttl_ms: -1,
    }
    .encode(out);
}

fn append_set_data(number: usize, out: &mut Vec<u8>) {
    let path = Cow::Owned(existing_path(number));
    SetDataRequest { path, data: Some(&OTHER_DATA), version: -1 }.encode(out);
}

fn append_multi(op: OpCode, part: fn(usize, &mut Vec<u8>), number: usize, out: &mut Vec<u8>) {
    for at in 0..OPS_PER_MULTI {
        MultiHeader { op: op.number(), done: false, err: -1 }.encode(out);
        part(number * OPS_PER_MULTI + at, out);
    }
    MULTI_END.encode(out);
}

fn append_framed(out: &mut Vec<u8>, payload: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    put_int(out, 0);
    payload(out);
    let length = i32::try_from(out.len() - start - 4).expect("requests are small");
    out[start..start + 4].copy_from_slice(&length.to_be_bytes());
}

/// The parent of all nodes in requests.
pub(crate) const PARENT: &str = "/app/members";
/// The data of each node: 100 bytes, as in `quorate bench`.
pub(crate) const DATA: [u8; 100] = [0x5a; 100];
const OTHER_DATA: [u8; 100] = [0xa5; 100];
/// The number of operations in a multi.
pub(crate) const OPS_PER_MULTI: usize = 10;
