//! How the member reaches the connections of its server.

use crate::Connection;
use base::{ConnectionId, Time};

/// The connections of this server, as the member's half of the service reaches them. Only called
/// while the tree stands still.
pub trait Clients {
    /// Runs `act` on a connection, if it still exists. The implementation then sends its output,
    /// and asks again whether it takes more.
    fn with(&mut self, connection: ConnectionId, act: &mut dyn FnMut(&mut Connection));

    /// When the connection last heard its client; `None` if it is gone.
    fn last_heard(&mut self, connection: ConnectionId) -> Option<Time> {
        let mut heard = None;
        self.with(connection, &mut |c| heard = Some(c.last_heard()));
        heard
    }

    /// Shows every connection, in an order that depends on nothing but their ids.
    fn look_at_all(&mut self, look: &mut dyn FnMut(&Connection));

    /// As [`Clients::with`], for every connection.
    fn with_all(&mut self, act: &mut dyn FnMut(&mut Connection)) {
        let mut ids = Vec::new();
        self.look_at_all(&mut |connection| ids.push(connection.id()));
        ids.into_iter().for_each(|id| self.with(id, act));
    }

    /// Closes every connection, because this member serves nobody for now. When the first client
    /// learns of that, the server must already answer that it does not serve.
    fn close_all(&mut self) {
        self.with_all(&mut |connection| connection.close());
    }
}

/// The connections of a member that has none, such as one whose data a tool replays.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoClients;

impl Clients for NoClients {
    fn with(&mut self, _: ConnectionId, _: &mut dyn FnMut(&mut Connection)) {}

    fn look_at_all(&mut self, _: &mut dyn FnMut(&Connection)) {}
}
