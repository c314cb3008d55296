//! Members that the test plays: it greets, says what it likes, and sees what others say.

use crate::net::Wire;
use crate::{Protocol, Room};
use base::{NodeId, Zxid};
use broadcast::{Item, LinkId};

impl<P: Protocol> Room<P> {
    /// The test plays this member: it accepts all that dial it.
    pub fn play(&mut self, id: u64) {
        self.played.insert(id);
    }

    /// Whether the test plays this member.
    #[must_use]
    pub fn is_played(&self, id: u64) -> bool {
        self.played.contains(&id)
    }

    /// The played member that was dialled greets.
    pub(crate) fn welcome(&mut self, conn: u64, id: u64) {
        let welcome = P::greeting(NodeId(id), None);
        let dialler = &mut self.net.conns.get_mut(&conn).expect("it was made")[0];
        dialler.queue.push_back(Wire::Bytes(P::frame(&welcome)));
    }

    /// A played member dials a real one, and greets.
    pub fn dial_as(&mut self, id: u64, to: u64) -> LinkId {
        let link = self.dial_silently(id, to);
        self.say(id, link, &P::greeting(NodeId(id), Some(NodeId(to))));
        self.heard(id, link);
        link
    }

    /// A played member dials, and says nothing.
    pub fn dial_silently(&mut self, id: u64, to: u64) -> LinkId {
        self.play(id);
        self.contexts += 1;
        let link = LinkId(1000 + self.contexts);
        self.net.dial((id, link), Some(to));
        self.flow();
        link
    }

    /// A played member sends a message.
    pub fn say(&mut self, id: u64, link: LinkId, message: &P::Message) {
        self.say_bytes(id, link, P::frame(message));
    }

    /// A played member sends bytes, whatever they are.
    pub fn say_bytes(&mut self, id: u64, link: LinkId, bytes: Item) {
        self.transmit(id, link, Wire::Bytes(bytes));
        self.flow();
    }

    /// What a played member has heard on a link since it was asked last; `None` if it is closed.
    pub fn heard(&mut self, id: u64, link: LinkId) -> Option<Vec<P::Message>> {
        let (conn, side) = self.net.find(id, link)?;
        let queue = std::mem::take(&mut self.net.conns.get_mut(&conn)?[side].queue);
        let mut heard = Vec::new();
        for wire in queue {
            match wire {
                Wire::Bytes(bytes) => heard.extend(P::messages(&bytes)),
                Wire::Up | Wire::State(_) => {}
                Wire::Down(_) => return None,
            }
        }
        Some(heard)
    }

    /// What a played member has heard from a real one over the connection that that has dialled.
    pub fn asked_of(&mut self, id: u64, from: u64) -> Vec<P::Message> {
        let links = self
            .net
            .conns
            .values()
            .filter(|sides| sides[1].node == id && sides[0].node == from && !sides[0].gone);
        let links: Vec<LinkId> = links.map(|sides| sides[1].link).collect();
        let heard = links.into_iter().filter_map(|link| self.heard(id, link));
        heard.collect::<Vec<_>>().concat()
    }

    /// A played member answers on the connection that a real one has dialled.
    pub fn answer_as(&mut self, id: u64, to: u64, message: &P::Message) {
        let found = self
            .net
            .conns
            .values()
            .find(|sides| sides[1].node == id && sides[0].node == to && !sides[0].gone);
        let link = found.expect("it has dialled")[1].link;
        self.say(id, link, message);
    }

    /// A played member sends a state behind all that it has said on the link.
    pub fn say_state(&mut self, id: u64, link: LinkId, state: Vec<(Zxid, Item)>) {
        self.transmit(id, link, Wire::State(state));
        self.flow();
    }
}
