//! Drives the simulated clients and their connections to servers. Bytes on these connections can be
//! fragmented, delayed or lost.

use crate::client::{Phase, Seen};
use crate::events::{Event, Link, Owner, Step, World};
use crate::view::Direction;
use base::Time;
use sim_kit::checker::{Fate, Op, Violation};
use std::collections::VecDeque;
use std::time::Duration;

impl World {
    /// Runs a client's next step: connect, send requests or a ping, or disconnect from an
    /// unresponsive server.
    pub(crate) fn client_wakes(&mut self, index: usize) -> Step {
        let (now, settling) = (self.now, self.is_settling());
        self.plan_greedy_client(index);
        let client = &mut self.clients[index];
        if client.gone {
            return Ok(());
        }
        if now < client.silent_until && !settling {
            let at = client.silent_until;
            self.schedule_at(at, Event::Client { client: index });
            return Ok(());
        }
        let patience = match client.phase {
            Phase::Open(_) => client.timeout * 2 / 3,
            Phase::Connecting(_) | Phase::Away => Duration::from_secs(3),
        };
        let (phase, retired, heard) = (client.phase, client.retired, client.last_heard);
        let reads_alone = client.reads_alone();
        match phase {
            Phase::Away if !retired => self.connect(index),
            Phase::Open(link) | Phase::Connecting(link)
                if now.since(heard) > patience && !self.is_held(link) =>
            {
                self.drop_link(link);
            }
            // The client leaves the read-only server, since another one may accept writes by now.
            Phase::Open(link) if reads_alone && (settling || self.rng.one_in(50)) => {
                self.drop_link(link);
            }
            Phase::Open(link) => self.client_asks(index, link, settling),
            Phase::Connecting(_) | Phase::Away => {}
        }
        let mut pause = self.around(self.options.think).max(Duration::from_micros(50));
        let client = &self.clients[index];
        if settling && !client.timeout.is_zero() {
            // A client that pings too late loses one session after another, and the run never ends.
            pause = pause.min(client.timeout / 4);
        }
        self.schedule(pause, Event::Client { client: index });
        Ok(())
    }

    fn is_held(&self, link: u32) -> bool {
        self.links.get(&link).is_some_and(|link| link.held_until > self.now)
    }

    fn client_asks(&mut self, index: usize, link: u32, settling: bool) {
        let (now, window) = (self.now, self.options.window as usize);
        let client = &mut self.clients[index];
        if client.closed || client.outstanding.back().is_some_and(|(_, op)| *op == Op::Close) {
            return; // the server reads nothing after a close
        }
        let wants = !client.operates || !client.script.is_empty();
        if client.outstanding.len() < window && !settling && wants {
            // Send some requests in bursts, so that the server sees batches.
            let burst = if self.rng.one_in(4) { self.rng.between(1, window as u64) } else { 1 };
            let mut bytes = Vec::new();
            for _ in 0..burst {
                let op = client.next_op(&mut self.rng);
                let ends = op == Op::Close;
                if matches!(op, Op::Reconfig(_)) {
                    self.changed_at = now;
                }
                let at_least = self.shown.must_see(client, &op);
                bytes.extend(client.send(op, now, at_least));
                if let (Some(_), Some(request)) = (&client.greed, client.outstanding.back()) {
                    self.admissions.sent(client.session, request, now);
                }
                let is_done = client.operates && client.script.is_empty();
                if ends || is_done || client.outstanding.len() >= window {
                    break;
                }
            }
            self.send_to_server(link, bytes);
        } else if now.since(client.last_sent) > client.timeout / 3 {
            let at_least = self.shown.must_see(client, &Op::Ping);
            let ping = client.send(Op::Ping, now, at_least);
            self.send_to_server(link, ping);
        }
    }

    /// Opens a connection to a member, which accepts it shortly after. Returns the link id.
    pub(crate) fn new_link(&mut self, owner: Owner, member: usize) -> u32 {
        let (id, now) = (self.next_link, self.now);
        self.next_link += 1;
        self.links.insert(
            id,
            Link {
                owner,
                member,
                connection: None,
                server_up: true,
                client_up: true,
                to_server: VecDeque::new(),
                to_client: VecDeque::new(),
                to_server_at: now + Duration::from_micros(31), // after the accept
                to_client_at: now,
                in_flight: 0,
                held_until: Time::ZERO,
                walled_until: Time::ZERO,
                is_deaf: false,
            },
        );
        self.schedule(Duration::from_micros(30), Event::Accept { link: id });
        id
    }

    fn connect(&mut self, index: usize) {
        let (now, member) = (self.now, self.member_for_a_client());
        let id = self.new_link(Owner::Client(index), member);
        self.reached.reconnects += u64::from(self.clients[index].session != 0);
        let at_least = self.shown.must_see(&self.clients[index], &Op::Ping);
        let logged = self.ledger.logged();
        let bytes = self.clients[index].connect(id, now, &mut self.rng, (at_least, logged));
        let alone = self.options.ensemble.is_none();
        if alone && self.sites[member].host.as_ref().is_some_and(|host| host.disk_failed) {
            self.clients[index].disk_failed();
        }
        self.send_to_server(id, bytes);
    }

    /// Draws the member to which a client connects next.
    fn member_for_a_client(&mut self) -> usize {
        let members = self.required();
        if members.len() == 1 { members[0] } else { *self.rng.pick(&members) }
    }

    /// Whether the run is in its final phase, in which clients send no new requests.
    pub(crate) fn is_settling(&self) -> bool {
        self.settle_by != Time(u64::MAX)
    }

    pub(crate) fn send_to_server(&mut self, id: u32, bytes: Vec<u8>) {
        self.show_sending((id, Direction::ToServer), &bytes);
        for piece in self.pieces(bytes) {
            let delay = self.latency();
            let Some(link) = self.links.get_mut(&id) else { return };
            let at = (self.now + delay).max(link.to_server_at).max(link.walled_until);
            link.to_server_at = at;
            link.to_server.push_back(piece);
            self.schedule_at(at, Event::ToServer { link: id });
        }
    }

    pub(crate) fn send_to_client(&mut self, id: u32, bytes: Vec<u8>) {
        self.note("out", u64::from(id), 0, &bytes);
        self.show_sending((id, Direction::ToClient), &bytes);
        for piece in self.pieces(bytes) {
            let delay = self.latency();
            let Some(link) = self.links.get_mut(&id) else { return };
            let at = (self.now + delay).max(link.to_client_at).max(link.held_until);
            link.to_client_at = at;
            link.in_flight += piece.len();
            link.to_client.push_back(piece);
            self.schedule_at(at, Event::ToClient { link: id });
        }
    }

    fn latency(&mut self) -> Duration {
        if self.net.is_steady {
            return crate::sandbox::CLIENT_LATENCY;
        }
        let high = *self.rng.pick(&[50, 50, 200, 3000]);
        self.between(Duration::from_micros(10), Duration::from_micros(high))
    }

    /// Usually returns the bytes whole, and sometimes splits them in two at a random offset.
    fn pieces(&mut self, bytes: Vec<u8>) -> Vec<Vec<u8>> {
        if bytes.len() < 2 || self.net.is_steady || !self.rng.one_in(4) {
            return vec![bytes];
        }
        let cut = self.rng.between(1, bytes.len() as u64 - 1) as usize;
        let mut rest = bytes;
        let behind = rest.split_off(cut);
        vec![rest, behind]
    }

    pub(crate) fn at_client(&mut self, id: u32) -> Step {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        if self.now < link.held_until && link.client_up {
            let at = link.held_until;
            self.schedule_at(at, Event::ToClient { link: id });
            return Ok(());
        }
        let bytes = link.to_client.pop_front().unwrap_or_default();
        link.in_flight -= bytes.len();
        let (owner, connection, member) = (link.owner, link.connection, link.member);
        let up = link.client_up && !link.is_deaf;
        self.show_arrival((id, Direction::ToClient), bytes.len(), up);
        match owner {
            Owner::App(app) if up => self.app_receives(app, id, &bytes)?,
            Owner::Client(index) if up && self.clients[index].link() == Some(id) => {
                for seen in self.clients[index].receive(&bytes, self.now)? {
                    self.client_saw(index, member, seen)?;
                }
            }
            Owner::App(_) | Owner::Client(_) => {}
        }
        // The socket buffer has space again, so the server can send more.
        match connection {
            Some(connection) => self.serve(member, connection),
            None => Ok(()),
        }
    }

    fn client_saw(&mut self, index: usize, member: usize, seen: Seen) -> Step {
        let settling = self.is_settling();
        let client = &mut self.clients[index];
        match seen {
            Seen::Opened { renewed, reads_alone } => {
                self.reached.renewals += u64::from(renewed);
                self.reached.sessions += u64::from(!renewed);
                self.reached.read_only_sessions += u64::from(reads_alone);
            }
            Seen::Refused => {
                let session = client.session;
                client.forget_session();
                self.reached.refusals += 1;
                // Skip this check for Paxos with membership changes. A Paxos leader logs nothing
                // while a reconfiguration is undecided, so the entry that ends a session may be
                // missing from the log.
                let may_change = self.options.reconfig() || !self.edited().is_empty();
                let is_known = !(self.options.votes() && may_change);
                if is_known
                    && session != 0
                    && !self.ended.contains(&session)
                    && !self.asked_while_local.contains(&session)
                    && self.knows(member, session)
                    && !self.refused_unknown.contains(&(member, session))
                {
                    let what = format!("session {session:#x} was refused, but has never ended");
                    return Err(Violation::new("session.refused", what));
                }
            }
            // A read-only server may show entries that are never decided.
            Seen::State { .. } if client.reads_alone() => {}
            Seen::State { zxid, linearizable } => {
                self.shown.record_seen(&self.ledger, zxid);
                self.reached.linearizable_reads += u64::from(linearizable);
            }
            Seen::Closed => {
                client.closed = true;
                client.retired = settling;
            }
            Seen::Nothing => {}
        }
        Ok(())
    }

    /// Whether the entry that opened the session is decided and the member has applied it.
    fn knows(&self, member: usize, session: i64) -> bool {
        let host = self.sites[member].host.as_ref();
        let opened = self.ledger.opened(session).filter(|opened| self.ledger.is_known(*opened));
        host.is_some_and(|host| opened.is_some_and(|opened| opened <= host.last()))
    }

    /// Records whether a member already knew a session when it refused to resume that session.
    pub(crate) fn note_refusal(&mut self, member: usize, session: i64) {
        if self.knows(member, session) {
            self.refused_unknown.remove(&(member, session));
        } else {
            self.refused_unknown.insert((member, session));
        }
    }

    /// Notifies a client that its connection is lost.
    pub(crate) fn client_lost(&mut self, id: u32) -> Step {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        if link.held_until > self.now && link.client_up {
            let at = link.held_until + Duration::from_micros(1);
            self.schedule_at(at, Event::ClientLost { link: id });
            return Ok(());
        }
        link.client_up = false;
        match link.owner {
            Owner::App(app) => return self.app_lost(app, id),
            Owner::Client(index) if self.clients[index].link() == Some(id) => {
                self.clients[index].disconnected(Fate::Broken);
            }
            Owner::Client(_) => {}
        }
        Ok(())
    }

    /// Closes the client's end of a connection. The server notices later, sometimes much later.
    pub(crate) fn drop_link(&mut self, id: u32) {
        self.close_client_end(id);
        if let Some(Owner::Client(index)) = self.links.get(&id).map(|link| link.owner)
            && self.clients[index].link() == Some(id)
        {
            self.clients[index].disconnected(Fate::Broken);
        }
    }

    pub(crate) fn close_client_end(&mut self, id: u32) {
        self.note("drop", u64::from(id), 0, &[]);
        let Some(link) = self.links.get_mut(&id) else { return };
        link.client_up = false;
        let sent = link.to_server_at.max(self.now);
        let delay = if self.rng.one_in(4) && !self.net.is_steady { 800 } else { 1 };
        let delay = self.around(Duration::from_millis(delay));
        // Bytes in flight arrive before the server sees the close.
        self.schedule_at(sent + delay, Event::ServerLost { link: id });
    }
}
