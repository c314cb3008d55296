//! Shows the clients, and the messages between clients and servers.

use crate::client::ConnectionPhase;
use crate::events::{ClientLinkOwner, World};
use client_core::State;
use jute::{Decode, Reader};
use sim_kit::Event;
use sim_kit::view::MemberView;
use trace::view::{
    MessageDescription, RoleCategory, RoleDescription, comma_separated, format_zxid,
};
use wire::{ConnectRequest, ErrorCode, OpCode, ReplyHeader, xid};

/// One direction of a client's connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Direction {
    ToServer,
    ToClient,
}

impl World {
    /// The number by which the observer identifies a client.
    pub(super) fn client_process_index(&self, owner: ClientLinkOwner) -> usize {
        self.machines.len()
            + match owner {
                ClientLinkOwner::Client(index) => index,
                ClientLinkOwner::App(app) => self.clients.len() + app,
            }
    }

    pub(super) fn client_view(&self, index: usize) -> MemberView {
        let (state, link, session, is_paused) = match index.checked_sub(self.clients.len()) {
            None => {
                let client = &self.clients[index];
                let is_open = matches!(client.phase, ConnectionPhase::Open(_));
                let state = if is_open { State::Connected } else { State::Connecting };
                (
                    (!client.has_abandoned_session).then_some(state),
                    client.link(),
                    client.session,
                    false,
                )
            }
            Some(app) => {
                let it = &self.apps[app];
                let state = it.recipes.as_ref().map(|recipes| recipes.session().state());
                (state, it.link(), it.session_id(), self.now < it.paused_until)
            }
        };
        let app = index.checked_sub(self.clients.len()).zip(self.program.as_ref());
        let holds = app.is_some_and(|(app, program)| program.holds_resource(app));
        let link = link.filter(|_| state == Some(State::Connected));
        let server = link
            .and_then(|link| self.links.get(&link))
            .map(|link| self.machines[link.member].node.0);
        let role = state.map(|state| {
            let mut role = client_role_view(state, holds);
            role.fields.extend(server.map(|server| ("server", server.to_string())));
            role.with(&[("session", &format!("{session:#x}"))])
        });
        let id = char::from(b'A' + index as u8);
        MemberView { is_client: true, is_paused, ..MemberView::new("client", id, role) }
    }

    /// Records the frames that one end of a client's connection sends.
    pub(crate) fn trace_sent_frames(&mut self, key: (u32, Direction), bytes: &[u8]) {
        let Some(link) = self.links.get(&key.0).filter(|_| self.run.trace.is_observed()) else {
            return;
        };
        let (client, server) = (self.client_process_index(link.owner), link.member);
        let mut is_first = !self.trace_view.in_flight.contains_key(&key);
        let (mut content, mut rest) = (Vec::new(), bytes);
        while let Some(head) = rest.first_chunk::<4>()
            && let Some((frame, after)) =
                rest.split_at_checked(4 + u32::from_be_bytes(*head) as usize)
        {
            content.push(match (key.1, std::mem::take(&mut is_first)) {
                (Direction::ToServer, true) => {
                    let about = "Opens a session, or resumes one at this server.";
                    // A client retries many times while its server cannot serve.
                    let is_routine = !self.machines[server].serves();
                    let seen = ConnectRequest::decode(&mut Reader::new(&frame[4..])).ok();
                    let seen = comma_separated(seen.map(|it| format_zxid(it.last_zxid_seen)));
                    MessageDescription { is_routine, ..MessageDescription::new("connect", about) }
                        .with(&[("last zxid", &seen)])
                }
                (Direction::ToClient, true) => MessageDescription::new(
                    "session",
                    "Confirms the session, or says that it has expired.",
                ),
                (Direction::ToServer, false) => request_view(frame),
                (Direction::ToClient, false) => reply_view(&frame[4..]),
            });
            rest = after;
        }
        let id = self.net.next_message_id();
        let (from, to) =
            if key.1 == Direction::ToServer { (client, server) } else { (server, client) };
        self.trace_view.in_flight.entry(key).or_default().push_back((id, bytes.len()));
        self.run.trace.record(self.now, || Event::Sent { id, from, to, content });
    }

    /// Records that this many bytes have reached one end of a client's connection.
    pub(crate) fn trace_arrived_bytes(
        &mut self,
        key: (u32, Direction),
        size: usize,
        is_open: bool,
    ) {
        let Some(messages) = self.trace_view.in_flight.get_mut(&key) else { return };
        messages.front_mut().into_iter().for_each(|(_, left)| *left -= size);
        if let Some((id, _)) = messages.pop_front_if(|(_, left)| *left == 0) {
            let event = if is_open { Event::Delivered { id } } else { Event::Lost { id } };
            self.run.trace.record(self.now, || event);
        }
    }
}

fn client_role_view(state: State, holds: bool) -> RoleDescription {
    let (class, name, about) = match state {
        _ if holds => (RoleCategory::Leading, "holder", "It believes that it holds the lock."),
        State::Connected | State::ReadOnly => {
            (RoleCategory::Normal, "connected", "It has a session, and a connection to one server.")
        }
        State::Connecting | State::Suspended => (
            RoleCategory::Unsettled,
            "connecting",
            "It has no connection. Its session may still be alive.",
        ),
        State::Expired | State::AuthFailed | State::Closed => (
            RoleCategory::Failed,
            "expired",
            "Its session has ended, with all its ephemeral znodes.",
        ),
    };
    RoleDescription::new(class, name, about)
}

fn request_view(frame: &[u8]) -> MessageDescription {
    let op = crate::apps::request_opcode(frame);
    let (name, about) = match op {
        Some(OpCode::Ping) => return MessageDescription::new("ping", KEEPS_ALIVE).routine(),
        Some(OpCode::SetData) => {
            ("setData", "A write, which must be ordered before it is answered.")
        }
        Some(OpCode::GetData) => ("getData", "A read, which a server answers from its own copy."),
        Some(OpCode::GetChildren | OpCode::GetChildren2) => {
            ("getChildren", "Lists a znode's children.")
        }
        Some(OpCode::Exists) => ("exists", "Reads a znode's metadata, and may set a watch."),
        Some(OpCode::Create | OpCode::Create2 | OpCode::CreateContainer) => {
            ("create", "Creates a znode.")
        }
        Some(OpCode::Delete) => ("delete", "Deletes a znode."),
        Some(OpCode::Sync) => {
            ("sync", "Makes the server catch up before it answers the next request.")
        }
        _ => {
            let view = MessageDescription::new(
                "request",
                "Another request of ZooKeeper's client protocol.",
            );
            return view.with(&[("operation", &comma_separated(op.map(|op| format!("{op:?}"))))]);
        }
    };
    let path = Reader::new(&frame[12..]).string().ok().flatten();
    MessageDescription::new(name, about).with(&[("path", &comma_separated(path))])
}

fn reply_view(frame: &[u8]) -> MessageDescription {
    let view =
        MessageDescription::new("reply", "Answers the oldest open request of this connection.");
    let Ok(header) = ReplyHeader::decode(&mut Reader::new(frame)) else { return view };
    match header.xid {
        xid::PING => MessageDescription::new("ping", KEEPS_ALIVE).routine(),
        xid::NOTIFICATION => {
            MessageDescription::new("watch event", "Says that a watched znode has changed.")
        }
        _ => {
            let error = ErrorCode::from_number(header.err).filter(|_| header.err != 0);
            let result = error.map_or_else(|| "ok".to_owned(), |error| format!("{error:?}"));
            view.with(&[("result", &result), ("zxid", &format_zxid(header.zxid))])
        }
    }
}

const KEEPS_ALIVE: &str = "Keeps an idle session alive, or answers such a ping.";
