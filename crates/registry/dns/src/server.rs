//! Answers queries: decides who is in charge of a name, and writes the records of hosts and of the
//! domain.

use crate::index::Index;
use crate::place::Place;
use crate::query::{self, Query, Rcode, Received};
use crate::question::{self, Asked};
use crate::reply::{A, AAAA, At, INTERNET, QUESTION, Reply, Section};
use crate::settings::{Settings, Unusable};
use crate::zone::Zone;
use base::Rng;
use registry::Registry;
use registry::view::NodeView;
use std::net::IpAddr;
use std::time::Duration;

/// The name server of one agent.
///
/// # For its host
///
/// 1. Receive datagrams and connections at a port, 8600 with Consul. Over TCP two bytes with the
///    length stand before each message: they are the host's, here and there.
/// 2. Give each message to [`answer`](NameServer::answer), with the agent's registry, and send what
///    comes back to where the message has come from. Nothing is to be sent for `None`.
#[derive(Clone, Debug)]
pub struct NameServer {
    pub(crate) settings: Settings,
    pub(crate) zones: Vec<Zone>,
    pub(crate) index: Index,
    pub(crate) rng: Rng,
}

/// How a query has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    /// In a datagram: the answer must be one, too.
    Udp,
    /// On a connection, which takes 64 KiB.
    Tcp,
}

/// A query that is being answered.
pub(crate) struct Call<'a> {
    pub registry: &'a mut Registry,
    pub reply: Reply,
    /// The kind of records that it asks for.
    pub kind: u16,
    /// The most records of a service.
    pub answers_max: usize,
}

/// What came of a name.
pub(crate) enum Found {
    /// It exists. There may be no records of the kind.
    There,
    Missing,
    /// It is only another word for this one, which stands there.
    Alias(At, Vec<u8>),
    /// Others know.
    Refused,
}

impl NameServer {
    /// The generator chooses the order of instances.
    ///
    /// # Errors
    /// If domain or data centre cannot be part of a name.
    pub fn new(settings: Settings, rng: Rng) -> Result<NameServer, Unusable> {
        let domains = [Some(&settings.domain), settings.alternative.as_ref()].into_iter().flatten();
        let zones = domains.map(|domain| Zone::new(domain, &settings.datacenter));
        let zones = zones.collect::<Result<_, _>>()?;
        Ok(NameServer { settings, zones, index: Index::default(), rng })
    }

    /// Answers a message. `None` if nobody waits for an answer, as after one that is itself an
    /// answer.
    pub fn answer(
        &mut self,
        registry: &mut Registry,
        transport: Transport,
        message: &[u8],
    ) -> Option<Vec<u8>> {
        let query = match query::read(message) {
            Received::Noise => return None,
            Received::Rejected(header, rcode) => {
                return Some(Reply::new(header, &[], None, UDP_BYTES).refuse(rcode));
            }
            Received::Query(query) => query,
        };
        let bytes_max = match transport {
            Transport::Tcp => TCP_BYTES,
            Transport::Udp => {
                let bytes_max = query.edns.map_or(0, |edns| edns.bytes_max);
                usize::from(bytes_max.min(self.settings.udp_bytes_max)).max(UDP_BYTES)
            }
        };
        let reply = Reply::new(query.header, query.question, query.edns, bytes_max);
        if let Some(rcode) = refusal(&query) {
            return Some(reply.refuse(rcode));
        }
        let answers_max =
            if bytes_max == UDP_BYTES { self.settings.udp_answers_max } else { usize::MAX };
        let mut call = Call { registry, reply, kind: query.kind, answers_max };
        let rcode = self.look_up(&mut call, &query.labels, QUESTION, 0);
        if rcode == Rcode::Refused || rcode == Rcode::Failed {
            return Some(call.reply.refuse(rcode));
        }
        // There is no larger way to ask again.
        call.reply.is_truncated &= transport == Transport::Udp;
        Some(call.reply.finish(rcode))
    }

    /// The other data centre that a query is about, in lower case. Its agents can answer it, and
    /// [`answer`](NameServer::answer) refuses it.
    #[must_use]
    pub fn datacenter(&self, message: &[u8]) -> Option<String> {
        let Received::Query(query) = query::read(message) else { return None };
        let question = question::read(&query.labels, &self.zones, &self.settings.datacenter)?;
        if let Asked::Elsewhere(datacenter) = question.asked { Some(datacenter) } else { None }
    }

    /// Writes the records of a name that stands at `owner`. `links` have led to it.
    fn look_up(&mut self, call: &mut Call<'_>, labels: &[&[u8]], owner: At, links: u8) -> Rcode {
        let question = question::read(labels, &self.zones, &self.settings.datacenter);
        let Some(question) = question else {
            // The caller's resolver follows an alias that leads to somebody else's domain.
            return if links == 0 { Rcode::Refused } else { Rcode::NoError };
        };
        let (zone, start) = question.zone.unwrap_or_default();
        let (before, may_exist) = (call.reply.answers(), question.asked != Asked::Nothing);
        let found = match question.asked {
            Asked::Above => Found::There,
            Asked::Nothing => Found::Missing,
            Asked::Elsewhere(_) => Found::Refused,
            Asked::Domain => self.domain(call, zone, owner),
            Asked::NameServer => self.name_server(call, owner),
            Asked::Address(address) => self.address(call, owner, address),
            Asked::Reverse(address) => self.reverse(call, owner, address),
            Asked::Node(name) => self.node(call, owner, &name),
            Asked::Service { name, tag } => self.service(call, zone, owner, &name, tag.as_deref()),
        };
        let rcode = match found {
            Found::There => Rcode::NoError,
            // An agent that has just started has not heard of everything yet. What callers then
            // learn to be missing they might remember, and another agent knows better.
            Found::Missing if may_exist && call.registry.is_partial() => return Rcode::Failed,
            Found::Missing => Rcode::NoSuchName,
            Found::Refused if links == 0 => return Rcode::Refused,
            Found::Refused => return Rcode::NoError,
            Found::Alias(_, _) if links == LINKS_MAX || call.kind == CNAME || call.kind == ANY => {
                return Rcode::NoError;
            }
            Found::Alias(at, target) => {
                return self.look_up(call, &labels_of(&target), at, links + 1);
            }
        };
        let is_answered = call.reply.answers() > before || call.reply.is_truncated;
        if !is_answered && question.zone.is_some() {
            let length = |label: &&[u8]| label.len() + 1;
            let domain = At(owner.0 + labels[..start].iter().map(length).sum::<usize>());
            self.authority(call, zone, domain, Section::Authority);
        }
        rcode
    }

    /// The domain's own records.
    fn domain(&self, call: &mut Call<'_>, zone: usize, owner: At) -> Found {
        if call.wants(SOA) {
            self.authority(call, zone, owner, Section::Answer);
        }
        if call.wants(NS) {
            let ttl = seconds(self.settings.node_ttl);
            let server = [b"\x02ns", &self.zones[zone].wire[..]].concat();
            let at = call.reply.record(Section::Answer, owner, NS, ttl, |data| data.extend(server));
            if let (Some(at), Some(node)) = (at, own_node(call.registry)) {
                for address in Place::of_node(&node).addresses() {
                    call.reply.address(Section::Additional, at, ttl, address);
                }
            }
        }
        Found::There
    }

    /// The record that says who is in charge of the domain, and for how long callers may remember
    /// that something is not there.
    fn authority(&self, call: &mut Call<'_>, zone: usize, owner: At, section: Section) {
        let ttl = seconds(self.settings.negative_ttl);
        let domain = &self.zones[zone].wire[..];
        // Nobody transfers the domain. The number grows with each change all the same.
        let serial = call.registry.index() as u32;
        call.reply.record(section, owner, SOA, ttl, |data| {
            data.extend([b"\x02ns", domain, b"\x0ahostmaster", domain].concat());
            let [refresh, retry, expire] = TRANSFERS;
            data.extend([serial, refresh, retry, expire, ttl].map(u32::to_be_bytes).as_flattened());
        });
    }

    /// The name server of the domain is whoever is asked.
    fn name_server(&self, call: &mut Call<'_>, owner: At) -> Found {
        if let Some(node) = own_node(call.registry) {
            call.addresses(owner, seconds(self.settings.node_ttl), Place::of_node(&node));
        }
        Found::There
    }

    fn address(&self, call: &mut Call<'_>, owner: At, address: IpAddr) -> Found {
        if call.wants_address(address) {
            let ttl = seconds(self.settings.node_ttl);
            call.reply.address(Section::Answer, owner, ttl, address);
        }
        Found::There
    }

    /// The names of the hosts with an address.
    fn reverse(&mut self, call: &mut Call<'_>, owner: At, address: IpAddr) -> Found {
        let ttl = seconds(self.settings.node_ttl);
        let mut found = Found::Missing;
        for node in self.index.at(call.registry, address) {
            found = Found::There;
            if let Some(name) = self.zones[0].node(&node.name)
                && call.wants(PTR)
            {
                call.reply.record(Section::Answer, owner, PTR, ttl, |data| data.extend(name));
            }
        }
        found
    }

    fn node(&mut self, call: &mut Call<'_>, owner: At, name: &str) -> Found {
        let Some(node) = self.index.node(call.registry, name) else {
            let is_above = self.index.is_above_node(call.registry, name);
            return if is_above { Found::There } else { Found::Missing };
        };
        let ttl = seconds(self.settings.node_ttl);
        if call.wants(TXT) {
            for (key, value) in &node.node.meta {
                let text = text(key, value);
                call.reply.record(Section::Answer, owner, TXT, ttl, |data| data.extend(text));
            }
        }
        let place = Place::of_node(&node);
        match place.target() {
            Some(target) if call.kind != TXT => call.alias(owner, ttl, target),
            _ => {
                call.addresses(owner, ttl, place);
                Found::There
            }
        }
    }
}

impl Call<'_> {
    pub(crate) fn wants(&self, kind: u16) -> bool {
        self.kind == kind || self.kind == ANY
    }

    pub(crate) fn wants_address(&self, address: IpAddr) -> bool {
        self.wants(if address.is_ipv4() { A } else { AAAA })
    }

    /// Says that this name is another word for `target`.
    pub(crate) fn alias(&mut self, owner: At, ttl: u32, target: Vec<u8>) -> Found {
        let write = |data: &mut Vec<u8>| data.extend_from_slice(&target);
        match self.reply.record(Section::Answer, owner, CNAME, ttl, write) {
            Some(at) => Found::Alias(at, target),
            None => Found::There,
        }
    }

    fn addresses(&mut self, owner: At, ttl: u32, place: Place<'_>) {
        for address in place.addresses() {
            if self.wants_address(address) {
                self.reply.address(Section::Answer, owner, ttl, address);
            }
        }
    }
}

/// Why a well-formed query gets no answer.
fn refusal(query: &Query<'_>) -> Option<Rcode> {
    if query.edns.is_some_and(|edns| edns.version != 0) {
        return Some(Rcode::BadVersion);
    }
    let is_internet = query.class == INTERNET || query.class == ANY;
    (!is_internet || TRANSFER.contains(&query.kind)).then_some(Rcode::Refused)
}

/// This agent's host.
fn own_node(registry: &mut Registry) -> Option<std::sync::Arc<NodeView>> {
    let name = registry.name().to_owned();
    registry.node(&name).1.map(|host| host.node)
}

/// An entry of metadata as a text of DNS: RFC 1464, or the value alone if the key says so. A text
/// has parts of up to 255 bytes.
fn text(key: &str, value: &str) -> Vec<u8> {
    let text = if key.starts_with("rfc1035-") {
        value.to_owned()
    } else {
        format!("{}={value}", key.replace('`', "``").replace('=', "`="))
    };
    if text.is_empty() {
        return vec![0];
    }
    let parts = text.as_bytes().chunks(usize::from(u8::MAX));
    parts.flat_map(|part| [&[part.len() as u8], part].concat()).collect()
}

fn labels_of(mut wire: &[u8]) -> Vec<&[u8]> {
    let mut labels = Vec::new();
    while let Some((length, rest)) = wire.split_first()
        && *length > 0
    {
        let (label, rest) = rest.split_at(usize::from(*length));
        labels.push(label);
        wire = rest;
    }
    labels
}

/// What a record can say of a time: RFC 2181, section 8.
pub(crate) fn seconds(time: Duration) -> u32 {
    u32::try_from(time.as_secs()).unwrap_or(u32::MAX).min(i32::MAX as u32)
}

/// The most bytes of an answer over UDP, if the caller does not say that it takes more.
const UDP_BYTES: usize = 512;
const TCP_BYTES: usize = 65_535;
/// So many aliases are followed. More of them are a circle, or a mistake.
const LINKS_MAX: u8 = 4;
/// What the domain says to those who would copy it: refresh, retry and expire, in seconds.
const TRANSFERS: [u32; 3] = [3600, 600, 86400];
const NS: u16 = 2;
const CNAME: u16 = 5;
const SOA: u16 = 6;
const PTR: u16 = 12;
const TXT: u16 = 16;
/// Transfers of whole domains.
const TRANSFER: [u16; 2] = [251, 252];
/// All kinds, or all classes.
const ANY: u16 = 255;
