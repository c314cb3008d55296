//! Programs: step-by-step scripts for several clients. They have a text format.
//!
//! A step begins only when every client has seen all effects of the previous step, so the result
//! depends only on the program. A request is an opcode and a list of values whose encodings are
//! concatenated. This can express any record, including malformed ones.

mod requests;
mod text;

use jute::{put_bool, put_buffer, put_int, put_long};
use std::fmt;
use wire::OpCode;

/// The script that the clients run in a comparison.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Program {
    /// The steps, in order.
    pub steps: Vec<Step>,
}

/// The number of a client in a program. A client has at most one session and one connection.
pub type ClientIndex = usize;

/// An action of one client, or a restart of the server.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // the field names are self-explanatory
pub enum Step {
    /// The client connects and sends requests without waiting for the connect response.
    Connect {
        slot: ClientIndex,
        hello: ConnectParams,
        /// Requests that follow in the same write.
        requests: Vec<Request>,
    },
    /// The client sends requests in one write, and reads all replies.
    Burst { slot: ClientIndex, requests: Vec<Request> },
    /// Like `Burst`, but the client reads until the server closes the connection.
    Last { slot: ClientIndex, requests: Vec<Request> },
    /// The client closes its connection and keeps its session.
    Drop { slot: ClientIndex },
    /// The client sends bytes that must make the server close the connection.
    Garbage { slot: ClientIndex, bytes: Vec<u8> },
    /// A new connection sends these bytes, and then nothing more.
    Stray { bytes: Vec<u8> },
    /// A new connection sends a four-letter word, and reads the reply.
    Word { word: String },
    /// The server is stopped and restarted.
    Restart {
        /// Whether it is stopped with SIGKILL instead of SIGTERM.
        kill: bool,
    },
}

/// The contents of a connect request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectParams {
    /// Whether the client resumes its session instead of opening a new one.
    pub resumes_session: bool,
    /// The requested session timeout, in ms.
    pub timeout_ms: i32,
    /// The password that is sent.
    pub password: Password,
    /// The last zxid that the client claims to have seen.
    pub seen: Seen,
    /// Whether the request includes the read-only flag, which older clients do not send.
    pub form: Form,
}

impl ConnectParams {
    /// A valid request for a new session.
    #[must_use]
    pub fn new_session() -> ConnectParams {
        ConnectParams {
            resumes_session: false,
            timeout_ms: 40_000,
            password: Password::Right,
            seen: Seen::Zero,
            form: Form::New,
        }
    }

    /// A valid request to resume the client's session.
    #[must_use]
    pub fn resume_session() -> ConnectParams {
        ConnectParams { resumes_session: true, ..ConnectParams::new_session() }
    }
}

macro_rules! words {
    ($(#[$doc:meta])* $name:ident { $($(#[$item:meta])* $variant:ident = $text:literal,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $name { $($(#[$item])* $variant,)* }

        impl $name {
            /// Every value.
            pub const ALL: &[$name] = &[$($name::$variant,)*];

            /// The word for this value in the text of a program.
            #[must_use]
            pub const fn text(self) -> &'static str {
                match self { $($name::$variant => $text,)* }
            }
        }
    };
}

words! {
    /// The password of a connect request.
    Password {
        /// The session's password, or zeros for a new session.
        Right = "right",
        /// 16 bytes that are not the password.
        Wrong = "wrong",
        /// The first 15 bytes of the correct password.
        Short = "short",
        /// Null instead of a buffer.
        Null = "null",
    }
}

words! {
    /// The last zxid that a client claims to have seen.
    Seen {
        /// 0, as sent by a new client.
        Zero = "zero",
        /// The last zxid that the client has actually seen.
        Last = "last",
        /// A zxid that the server has not reached, so it must refuse the client.
        Ahead = "ahead",
        /// A negative number.
        Negative = "negative",
    }
}

words! {
    /// Whether a connect request ends with the read-only flag, which old clients do not send.
    Form {
        /// The flag is present and false.
        New = "new",
        /// The flag is present and true.
        ReadOnly = "readonly",
        /// The flag is absent, as with clients before 3.4.
        Old = "old",
    }
}

/// A request, which is sent as one frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// The opcode. It may be one that no server knows.
    pub op: i32,
    /// The xid, or `None` to use the client's next xid.
    pub xid: Option<i32>,
    /// The values that make up the body, in order.
    pub values: Vec<RequestField>,
    /// The number of bytes that are cut off at the end of the body.
    pub cut: usize,
}

/// A part of a request's body. Each variant's comment shows its syntax in the text format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequestField {
    /// A string: `"text"`.
    Text(String),
    /// A buffer, in hexadecimal digits: `x00ff`.
    Bytes(Vec<u8>),
    /// A buffer of this many equal bytes: `f300`.
    Filled(usize),
    /// A null string, buffer or vector: `null`.
    Null,
    /// An int: `i5`.
    Int(i32),
    /// A long: `l5`.
    Long(i64),
    /// A boolean: `true`.
    Bool(bool),
    /// A long whose value is this offset added to the last zxid that the client has seen: `z-3`.
    Zxid(i64),
    /// Bytes without a length prefix: `r00ff`.
    Raw(Vec<u8>),
    /// The operations of a multi, and the end mark: `{ op values ; op values }`.
    Operations(Vec<Request>),
}

impl Request {
    /// A well-formed request of a known operation.
    #[must_use]
    pub fn new(op: OpCode, fields: Vec<RequestField>) -> Request {
        Request { op: op.number(), xid: None, values: fields, cut: 0 }
    }

    /// The same request with a fixed xid.
    #[must_use]
    pub fn with_xid(mut self, xid: i32) -> Request {
        self.xid = Some(xid);
        self
    }

    /// The operation, if it is a known one.
    #[must_use]
    pub fn opcode(&self) -> Option<OpCode> {
        OpCode::from_number(self.op)
    }

    /// Whether the request may change what other clients see.
    #[must_use]
    pub fn is_write(&self) -> bool {
        let Some(op) = self.opcode() else { return true };
        matches!(
            op,
            OpCode::Create
                | OpCode::Create2
                | OpCode::CreateContainer
                | OpCode::CreateTtl
                | OpCode::Delete
                | OpCode::DeleteContainer
                | OpCode::SetData
                | OpCode::SetAcl
                | OpCode::Multi
                | OpCode::Reconfig
                | OpCode::CloseSession
        )
    }

    /// Appends the request as a frame. [`RequestField::Zxid`] counts from `last_zxid`.
    ///
    /// # Panics
    /// If the frame is longer than 2 GiB.
    pub fn encode(&self, xid: i32, last_zxid: i64, out: &mut Vec<u8>) {
        let start = out.len();
        put_int(out, 0);
        put_int(out, xid);
        put_int(out, self.op);
        let body = out.len();
        self.values.iter().for_each(|field| field.encode(last_zxid, out));
        out.truncate(out.len().saturating_sub(self.cut).max(body));
        let length = i32::try_from(out.len() - start - 4).expect("requests are small");
        out[start..start + 4].copy_from_slice(&length.to_be_bytes());
    }
}

impl RequestField {
    fn encode(&self, last_zxid: i64, out: &mut Vec<u8>) {
        match self {
            RequestField::Text(text) => put_buffer(out, Some(text.as_bytes())),
            RequestField::Bytes(bytes) => put_buffer(out, Some(bytes)),
            RequestField::Filled(size) => put_buffer(out, Some(&vec![b'x'; *size])),
            RequestField::Null => put_int(out, -1),
            RequestField::Int(n) => put_int(out, *n),
            RequestField::Long(n) => put_long(out, *n),
            RequestField::Bool(b) => put_bool(out, *b),
            RequestField::Zxid(offset) => put_long(out, last_zxid.wrapping_add(*offset)),
            RequestField::Raw(bytes) => out.extend_from_slice(bytes),
            RequestField::Operations(operations) => {
                for operation in operations {
                    write_multi_header(out, operation.op, false);
                    operation.values.iter().for_each(|field| field.encode(last_zxid, out));
                }
                write_multi_header(out, -1, true);
            }
        }
    }
}

fn write_multi_header(out: &mut Vec<u8>, op: i32, done: bool) {
    put_int(out, op);
    put_bool(out, done);
    put_int(out, -1);
}

impl Step {
    /// The requests that the step sends.
    #[must_use]
    pub fn requests(&self) -> &[Request] {
        match self {
            Step::Connect { requests, .. }
            | Step::Burst { requests, .. }
            | Step::Last { requests, .. } => requests,
            Step::Drop { .. }
            | Step::Garbage { .. }
            | Step::Stray { .. }
            | Step::Word { .. }
            | Step::Restart { .. } => &[],
        }
    }

    /// Mutable access to the requests that the step sends, or `None` if this kind of step has none.
    pub fn requests_mut(&mut self) -> Option<&mut Vec<Request>> {
        match self {
            Step::Connect { requests, .. }
            | Step::Burst { requests, .. }
            | Step::Last { requests, .. } => Some(requests),
            Step::Drop { .. }
            | Step::Garbage { .. }
            | Step::Stray { .. }
            | Step::Word { .. }
            | Step::Restart { .. } => None,
        }
    }
}

impl Program {
    /// The number of requests in the program. Each `Connect`, `Garbage`, `Stray` and `Word` step
    /// counts as one request.
    #[must_use]
    pub fn request_count(&self) -> usize {
        let own = |step: &Step| {
            usize::from(matches!(
                step,
                Step::Connect { .. }
                    | Step::Garbage { .. }
                    | Step::Stray { .. }
                    | Step::Word { .. }
            ))
        };
        self.steps.iter().map(|step| own(step) + step.requests().len()).sum()
    }

    /// Parses the format that `Display` writes. Empty lines and lines that start with `#` are
    /// skipped.
    ///
    /// # Errors
    /// If a line is neither a step nor a request. The message includes the line number.
    pub fn parse(text: &str) -> anyhow::Result<Program> {
        text::parse(text)
    }
}

impl fmt::Display for Program {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.steps.iter().try_for_each(|step| write!(f, "{step}"))
    }
}

#[cfg(test)]
mod tests {
    use super::{Program, Request, RequestField};
    use wire::OpCode;

    #[test]
    fn a_request_is_its_header_and_its_values() {
        let fields = vec![RequestField::Text("/a".into()), RequestField::Int(-1)];
        let mut request = Request::new(OpCode::Delete, fields);
        let mut out = Vec::new();
        request.encode(7, 0, &mut out);
        assert_eq!(out, b"\0\0\0\x12\0\0\0\x07\0\0\0\x02\0\0\0\x02/a\xff\xff\xff\xff");
        request.cut = 5;
        out.clear();
        request.encode(7, 0, &mut out);
        assert_eq!(out, b"\0\0\0\x0d\0\0\0\x07\0\0\0\x02\0\0\0\x02/");
    }

    #[test]
    fn program_text_round_trips() {
        let text = "connect 0 new timeout=40000 password=right seen=zero form=new\n  \
                    create \"/a\\\"\\n\\u{1}\" x00ff i1 i31 \"world\" \"anyone\" i0 cut=2\n\
                    burst 0\n  set_watches @-8 z-3 i1 \"/a\" i0 null\n  \
                    multi { create \"/a\" null null i0 ; check \"/b\" i1 }\n  op=999 rdead f300 l5 true\n\
                    last 1\n  close_session\ndrop 0\ngarbage 1 x00000000\nstray xffff\nword ruok\nrestart kill\n\
                    connect 0 again timeout=-1 password=wrong seen=ahead form=old\n";
        let program = Program::parse(text).unwrap();
        assert_eq!(program.steps.len(), 9);
        assert_eq!(program.to_string(), text);
        assert!(Program::parse("burst zero\n").is_err());
        assert!(Program::parse("burst 0\n  create \"open\n").is_err());
    }
}
