//! Answers queries: decides whether the server is authoritative for a name, and writes the records
//! of hosts and of the domain.

use crate::index::HostLookupIndex;
use crate::location::HostAddresses;
use crate::query::{self, ParsedMessage, Query, Rcode};
use crate::question::{self, LookupTarget};
use crate::reply::{A, AAAA, CLASS_IN, NameOffset, QUESTION_OFFSET, ResponseWriter, Section};
use crate::settings::{InvalidSetting, Settings};
use crate::zone::Zone;
use base::Rng;
use registry::Registry;
use registry::view::NodeView;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

/// The DNS server of one agent.
///
/// # Duties of the host
///
/// 1. Listen for UDP and TCP on a port, which is 8600 in Consul. Over TCP each message has a
///    two-byte length prefix, which the host strips from queries and adds to responses.
/// 2. Pass each message to [`answer`](NameServer::answer_query) with the agent's registry, and send
///    the result back to the sender. Send nothing for `None`.
#[derive(Clone, Debug)]
pub struct NameServer {
    pub(crate) settings: Settings,
    pub(crate) zones: Vec<Zone>,
    pub(crate) index: HostLookupIndex,
    pub(crate) rng: Rng,
    access: Option<Arc<dyn RecordVisibility>>,
}

/// Decides which records the server may reveal.
pub trait RecordVisibility: std::fmt::Debug + Send + Sync {
    /// Whether queries may find a node, or an instance of a service on that node.
    fn allows(&self, node: &str, service: Option<&str>) -> bool;

    /// Whether the host knows which records are visible. If it does not, queries for them fail.
    fn is_known(&self) -> bool {
        true
    }
}

/// The transport over which a query arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    /// UDP: the response must fit in one datagram.
    Udp,
    /// TCP: the response may be up to 64 KiB.
    Tcp,
}

/// The state of a query that is being answered.
pub(crate) struct QueryContext<'a> {
    pub registry: &'a mut Registry,
    pub reply: ResponseWriter,
    /// The requested record type.
    pub kind: u16,
    /// The maximum number of answer records for a service.
    pub answers_max: usize,
    /// A TXT record that tells clients how the mass-failure guard has changed the result. The pair
    /// holds the record's owner name and its data.
    pub caveat: Option<(NameOffset, Vec<u8>)>,
}

/// The result of looking up a name.
pub(crate) enum LookupResult {
    /// The name exists, though it may have no records of the requested type.
    Exists,
    Missing,
    /// The name is an alias (CNAME). Holds the offset of the target in the message, and the target.
    Alias(NameOffset, Vec<u8>),
    /// The name belongs to another server.
    Refused,
}

impl NameServer {
    /// Creates a server. `rng` shuffles the order of instances.
    ///
    /// # Errors
    /// If the domain or the datacenter is not valid in a DNS name.
    pub fn new(settings: Settings, rng: Rng) -> Result<NameServer, InvalidSetting> {
        let domains = [Some(&settings.domain), settings.alt_domain.as_ref()].into_iter().flatten();
        let zones = domains.map(|domain| Zone::new(domain, &settings.datacenter));
        let zones = zones.collect::<Result<_, _>>()?;
        Ok(NameServer { settings, zones, index: HostLookupIndex::default(), rng, access: None })
    }

    /// Hides the records that `visibility` does not allow, as if they did not exist. `None` hides
    /// nothing.
    pub fn restrict_visibility(&mut self, visibility: Option<Arc<dyn RecordVisibility>>) {
        self.access = visibility;
    }

    pub(crate) fn allows(&self, node: &str, service: Option<&str>) -> bool {
        self.access.as_ref().is_none_or(|visibility| visibility.allows(node, service))
    }

    /// Whether a query is for a name outside this server's domains. That includes reverse lookups.
    #[must_use]
    pub fn is_outside_domains(&self, message: &[u8]) -> bool {
        let ParsedMessage::Query(query) = query::parse_message(message) else { return false };
        let question =
            question::interpret_name(&query.labels, &self.zones, &self.settings.datacenter);
        rejection_rcode(&query).is_none() && question.is_none_or(|question| question.zone.is_none())
    }

    /// Returns the response to a message. `None` if the message needs no response, for example
    /// because it is itself a response.
    pub fn answer_query(
        &mut self,
        registry: &mut Registry,
        transport: Transport,
        message: &[u8],
    ) -> Option<Vec<u8>> {
        let query = match query::parse_message(message) {
            ParsedMessage::Ignored => return None,
            ParsedMessage::Rejected(header, rcode) => {
                return Some(
                    ResponseWriter::new(header, &[], None, UDP_BYTES).finish_with_error(rcode),
                );
            }
            ParsedMessage::Query(query) => query,
        };
        let bytes_max = match transport {
            Transport::Tcp => TCP_BYTES,
            Transport::Udp => {
                let bytes_max = query.edns.map_or(0, |edns| edns.bytes_max);
                usize::from(bytes_max.min(self.settings.udp_bytes_max)).max(UDP_BYTES)
            }
        };
        let writer = ResponseWriter::new(query.header, query.question, query.edns, bytes_max);
        if let Some(rcode) = rejection_rcode(&query) {
            return Some(writer.finish_with_error(rcode));
        }
        let answers_max =
            if bytes_max == UDP_BYTES { self.settings.udp_answers_max } else { usize::MAX };
        let mut context =
            QueryContext { registry, reply: writer, kind: query.kind, answers_max, caveat: None };
        let rcode = self.look_up(&mut context, &query.labels, QUESTION_OFFSET, 0);
        if rcode == Rcode::Refused || rcode == Rcode::Failed {
            return Some(context.reply.finish_with_error(rcode));
        }
        if let Some((owner, text)) = context.caveat {
            context
                .reply
                .write_record(Section::Additional, owner, TXT, 0, |data| data.extend(text));
        }
        // Over TCP the TC bit is useless, since there is no larger transport to retry on.
        context.reply.is_truncated &= transport == Transport::Udp;
        Some(context.reply.finish(rcode))
    }

    /// If a query refers to another datacenter, returns that datacenter's name in lowercase.
    /// [`answer`](NameServer::answer_query) refuses such a query, but that datacenter's agents can
    /// answer it.
    #[must_use]
    pub fn remote_datacenter(&self, message: &[u8]) -> Option<String> {
        let ParsedMessage::Query(query) = query::parse_message(message) else { return None };
        let question =
            question::interpret_name(&query.labels, &self.zones, &self.settings.datacenter)?;
        if let LookupTarget::OtherDatacenter(datacenter) = question.target {
            Some(datacenter)
        } else {
            None
        }
    }

    /// Writes the records of the name at offset `owner`. `links` is the number of aliases followed
    /// so far.
    fn look_up(
        &mut self,
        context: &mut QueryContext<'_>,
        labels: &[&[u8]],
        owner: NameOffset,
        links: u8,
    ) -> Rcode {
        let question = question::interpret_name(labels, &self.zones, &self.settings.datacenter);
        let Some(question) = question else {
            // If an alias leads outside this server's domains, leave it to the client's resolver to
            // follow the alias.
            return if links == 0 { Rcode::Refused } else { Rcode::NoError };
        };
        let (zone, start) = question.zone.unwrap_or_default();
        let (before, may_exist) =
            (context.reply.answer_count(), question.target != LookupTarget::Nothing);
        let can_answer = context.registry.has_catalog()
            && self.access.as_ref().is_none_or(|visibility| visibility.is_known());
        let result = match question.target {
            LookupTarget::Reverse(_) | LookupTarget::Node(_) | LookupTarget::Service(_)
                if !can_answer =>
            {
                return Rcode::Failed;
            }
            LookupTarget::EmptyNonTerminal => LookupResult::Exists,
            LookupTarget::Nothing => LookupResult::Missing,
            LookupTarget::OtherDatacenter(_) => LookupResult::Refused,
            LookupTarget::Domain => self.write_apex_records(context, zone, owner),
            LookupTarget::NameServer => self.write_ns(context, owner),
            LookupTarget::Address(address) => self.look_up_address(context, owner, address),
            LookupTarget::Reverse(address) => self.look_up_reverse(context, owner, address),
            LookupTarget::Node(name) => self.look_up_node(context, owner, &name),
            LookupTarget::Service(service) => self.look_up_service(context, zone, owner, &service),
        };
        let rcode = match result {
            LookupResult::Exists => Rcode::NoError,
            // An agent that has just started may not know all records yet, so it returns SERVFAIL.
            // If it returned NXDOMAIN, clients might cache that instead of asking another agent.
            LookupResult::Missing if may_exist && context.registry.is_partial() => {
                return Rcode::Failed;
            }
            LookupResult::Missing => Rcode::NoSuchName,
            LookupResult::Refused if links == 0 => return Rcode::Refused,
            LookupResult::Refused => return Rcode::NoError,
            LookupResult::Alias(_, _)
                if links == LINKS_MAX || context.kind == CNAME || context.kind == ANY =>
            {
                return Rcode::NoError;
            }
            LookupResult::Alias(offset, target) => {
                return self.look_up(context, &labels_of(&target), offset, links + 1);
            }
        };
        let is_answered = context.reply.answer_count() > before || context.reply.is_truncated;
        if !is_answered && question.zone.is_some() {
            let length = |label: &&[u8]| label.len() + 1;
            let domain = NameOffset(owner.0 + labels[..start].iter().map(length).sum::<usize>());
            self.write_soa(context, zone, domain, Section::Authority);
        }
        rcode
    }

    /// Writes the records of the domain itself.
    fn write_apex_records(
        &self,
        context: &mut QueryContext<'_>,
        zone: usize,
        owner: NameOffset,
    ) -> LookupResult {
        if context.wants_type(SOA) {
            self.write_soa(context, zone, owner, Section::Answer);
        }
        if context.wants_type(NS) {
            let ttl = ttl_seconds(self.settings.node_ttl);
            let server = [b"\x02ns", &self.zones[zone].wire[..]].concat();
            let offset = context
                .reply
                .write_record(Section::Answer, owner, NS, ttl, |data| data.extend(server));
            if let (Some(offset), Some(node)) = (offset, own_node(context.registry)) {
                for address in HostAddresses::of_node(&node).addresses() {
                    context.reply.write_address(Section::Additional, offset, ttl, address);
                }
            }
        }
        LookupResult::Exists
    }

    /// Writes the SOA record, which names the domain's authority and sets the TTL of negative
    /// responses.
    fn write_soa(
        &self,
        context: &mut QueryContext<'_>,
        zone: usize,
        owner: NameOffset,
        section: Section,
    ) {
        let ttl = ttl_seconds(self.settings.negative_ttl);
        let domain = &self.zones[zone].wire[..];
        // There are no zone transfers, but the serial still increases with each change.
        let serial = context.registry.index() as u32;
        context.reply.write_record(section, owner, SOA, ttl, |data| {
            data.extend([b"\x02ns", domain, b"\x0ahostmaster", domain].concat());
            let [refresh, retry, expire] = SOA_TIMERS;
            data.extend([serial, refresh, retry, expire, ttl].map(u32::to_be_bytes).as_flattened());
        });
    }

    /// Each agent reports itself as the domain's name server.
    fn write_ns(&self, context: &mut QueryContext<'_>, owner: NameOffset) -> LookupResult {
        if let Some(node) = own_node(context.registry) {
            context.write_addresses(
                owner,
                ttl_seconds(self.settings.node_ttl),
                HostAddresses::of_node(&node),
            );
        }
        LookupResult::Exists
    }

    fn look_up_address(
        &self,
        context: &mut QueryContext<'_>,
        owner: NameOffset,
        address: IpAddr,
    ) -> LookupResult {
        if context.wants_address(address) {
            let ttl = ttl_seconds(self.settings.node_ttl);
            context.reply.write_address(Section::Answer, owner, ttl, address);
        }
        LookupResult::Exists
    }

    /// Answers a reverse lookup: writes the names of the hosts that have this address.
    fn look_up_reverse(
        &mut self,
        context: &mut QueryContext<'_>,
        owner: NameOffset,
        address: IpAddr,
    ) -> LookupResult {
        let ttl = ttl_seconds(self.settings.node_ttl);
        let mut result = LookupResult::Missing;
        let visibility = self.access.as_ref();
        let nodes = self.index.nodes_with_address(context.registry, address);
        for node in nodes.filter(|node| visibility.is_none_or(|it| it.allows(&node.name, None))) {
            result = LookupResult::Exists;
            if let Some(name) = self.zones[0].node_name(&node.name)
                && context.wants_type(PTR)
            {
                context
                    .reply
                    .write_record(Section::Answer, owner, PTR, ttl, |data| data.extend(name));
            }
        }
        result
    }

    fn look_up_node(
        &mut self,
        context: &mut QueryContext<'_>,
        owner: NameOffset,
        name: &str,
    ) -> LookupResult {
        let node = self.index.node(context.registry, name);
        let Some(node) = node.filter(|node| self.allows(&node.name, None)) else {
            let is_above = self.index.is_node_name_suffix(context.registry, name);
            return if is_above { LookupResult::Exists } else { LookupResult::Missing };
        };
        let ttl = ttl_seconds(self.settings.node_ttl);
        if context.wants_type(TXT) {
            for (key, value) in &node.node.meta {
                let text = txt_data(key, value);
                context
                    .reply
                    .write_record(Section::Answer, owner, TXT, ttl, |data| data.extend(text));
            }
        }
        let place = HostAddresses::of_node(&node);
        match place.wire_host_name() {
            Some(target) if context.kind != TXT => context.write_cname(owner, ttl, target),
            _ => {
                context.write_addresses(owner, ttl, place);
                LookupResult::Exists
            }
        }
    }
}

impl QueryContext<'_> {
    pub(crate) fn wants_type(&self, kind: u16) -> bool {
        self.kind == kind || self.kind == ANY
    }

    pub(crate) fn wants_address(&self, address: IpAddr) -> bool {
        self.wants_type(if address.is_ipv4() { A } else { AAAA })
    }

    /// Writes a CNAME record that points to `target`.
    pub(crate) fn write_cname(
        &mut self,
        owner: NameOffset,
        ttl: u32,
        target: Vec<u8>,
    ) -> LookupResult {
        let write = |data: &mut Vec<u8>| data.extend_from_slice(&target);
        match self.reply.write_record(Section::Answer, owner, CNAME, ttl, write) {
            Some(offset) => LookupResult::Alias(offset, target),
            None => LookupResult::Exists,
        }
    }

    fn write_addresses(&mut self, owner: NameOffset, ttl: u32, place: HostAddresses<'_>) {
        for address in place.addresses() {
            if self.wants_address(address) {
                self.reply.write_address(Section::Answer, owner, ttl, address);
            }
        }
    }
}

/// The error code with which a well-formed query must be rejected; `None` if the query can be
/// answered.
fn rejection_rcode(query: &Query<'_>) -> Option<Rcode> {
    if query.edns.is_some_and(|edns| edns.version != 0) {
        return Some(Rcode::BadVersion);
    }
    let is_internet = query.class == CLASS_IN || query.class == ANY;
    (!is_internet || ZONE_TRANSFER_TYPES.contains(&query.kind)).then_some(Rcode::Refused)
}

/// This agent's host.
fn own_node(registry: &mut Registry) -> Option<std::sync::Arc<NodeView>> {
    let name = registry.name().to_owned();
    registry.node(&name).1.map(|host| host.node)
}

/// Encodes a metadata entry as TXT data. The format is `key=value` as in RFC 1464, or only the
/// value if the key starts with `rfc1035-`. The data is split into strings of up to 255 bytes.
pub(crate) fn txt_data(key: &str, value: &str) -> Vec<u8> {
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

/// Converts a duration to a TTL in the valid range: RFC 2181, section 8.
pub(crate) fn ttl_seconds(time: Duration) -> u32 {
    u32::try_from(time.as_secs()).unwrap_or(u32::MAX).min(i32::MAX as u32)
}

/// The maximum size of a UDP response, unless the client advertises more with EDNS.
const UDP_BYTES: usize = 512;
const TCP_BYTES: usize = 65_535;
/// The maximum number of aliases that are followed. A longer chain is a loop or a mistake.
const LINKS_MAX: u8 = 4;
/// The SOA timers for secondary servers: refresh, retry and expire, in seconds.
const SOA_TIMERS: [u32; 3] = [3600, 600, 86400];
const NS: u16 = 2;
const CNAME: u16 = 5;
const SOA: u16 = 6;
const PTR: u16 = 12;
const TXT: u16 = 16;
/// The query types of zone transfers: IXFR and AXFR.
const ZONE_TRANSFER_TYPES: [u16; 2] = [251, 252];
/// The wildcard for all types or all classes.
const ANY: u16 = 255;
