//! The member's interface to the client connections of its server.

use crate::Connection;
use base::{ConnectionId, Time};

/// This server's client connections, as the keeper sees them. The methods are called only while the
/// tree cannot change.
pub trait ClientConnections {
    /// Runs `act` on a connection, if it still exists. The implementation then sends the
    /// connection's output and checks again whether the connection accepts more input.
    fn with(&mut self, connection: ConnectionId, act: &mut dyn FnMut(&mut Connection));

    /// When the connection last received data from its client; `None` if it no longer exists.
    fn last_heard(&mut self, connection: ConnectionId) -> Option<Time> {
        let mut heard = None;
        self.with(connection, &mut |c| heard = Some(c.last_heard()));
        heard
    }

    /// Visits every connection, in an order that depends only on their ids.
    fn look_at_all(&mut self, look: &mut dyn FnMut(&Connection));

    /// As [`ClientConnections::with`], for every connection.
    fn with_all(&mut self, act: &mut dyn FnMut(&mut Connection)) {
        let mut ids = Vec::new();
        self.look_at_all(&mut |connection| ids.push(connection.id()));
        ids.into_iter().for_each(|id| self.with(id, act));
    }

    /// Closes every connection, because this member has stopped serving. By the time the first
    /// client sees its connection close, the server must already report that it is not serving.
    fn close_all(&mut self) {
        self.with_all(&mut |connection| connection.close());
    }
}

/// An empty set of connections. It is used, for example, when a tool replays a member's data
/// offline.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoClients;

impl ClientConnections for NoClients {
    fn with(&mut self, _: ConnectionId, _: &mut dyn FnMut(&mut Connection)) {}

    fn look_at_all(&mut self, _: &mut dyn FnMut(&Connection)) {}
}
