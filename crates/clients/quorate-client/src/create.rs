//! The builder for create requests.

use crate::call::Call;
use crate::handle::Handle;
use crate::{Acl, Error, Mode, Stat};
use bytes::Bytes;
use client_core::{Op, Reply, Request};

/// A znode that was created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Created {
    /// The path, including the sequence number if the mode is sequential.
    pub path: String,
    /// The znode's stat.
    pub stat: Stat,
}

/// A create request that has not been sent yet. By default the znode is persistent, and its ACL is
/// open to all clients.
#[must_use = "nothing is created before it is awaited or sent"]
#[derive(Debug)]
pub struct Create<'a> {
    handle: &'a Handle,
    path: String,
    data: Option<Bytes>,
    mode: Mode,
    acl: Vec<Acl>,
}

impl<'a> Create<'a> {
    pub(crate) fn new(handle: &'a Handle, path: &str, data: Bytes) -> Create<'a> {
        let (path, mode, acl) = (path.to_owned(), Mode::Persistent, Acl::open());
        Create { handle, path, data: Some(data), mode, acl }
    }

    /// Stores null instead of data. Other clients can distinguish null from empty data.
    pub fn null_data(mut self) -> Self {
        self.data = None;
        self
    }

    /// Sets the lifetime of the znode, and whether its name gets a sequence number.
    pub fn mode(mut self, mode: Mode) -> Self {
        self.mode = mode;
        self
    }

    /// Sets the ACL, which must not be empty.
    pub fn acl(mut self, acl: Vec<Acl>) -> Self {
        self.acl = acl;
        self
    }

    /// Queues the request now. Await the call to get the response.
    pub fn send(self) -> Call<Created> {
        let Create { handle, path, data, mode, acl } = self;
        let op = Op::Create { path, data, acl, mode };
        handle.submit(Request::Write(op), None, |reply, _| {
            if let Reply::Created(path, stat) = reply { Some(Created { path, stat }) } else { None }
        })
    }
}

impl IntoFuture for Create<'_> {
    type Output = Result<Created, Error>;
    type IntoFuture = Call<Created>;

    fn into_future(self) -> Call<Created> {
        self.send()
    }
}
