//! Decodes datagrams and requests, for traces and the laboratory.

use crate::record::MemberClaim;
use crate::wire::{self, DatagramKind, GossipUpdate, Request, RequestBody, Response};
use trace::view::{MessageDescription, comma_separated};

/// Decodes a datagram. A probe is routine unless it carries updates.
#[must_use]
pub fn datagram(bytes: &[u8]) -> Option<MessageDescription> {
    let (header, updates) = wire::decode_datagram(bytes)?;
    let new = MessageDescription::new;
    let view = match DatagramKind::from_number(header.kind)? {
        DatagramKind::Ping => {
            new("Ping", "Probes one member, and carries any recent updates.").routine()
        }
        DatagramKind::Ack => {
            new("Ack", "Answers a probe, and carries any recent updates.").routine()
        }
        DatagramKind::Relay => {
            new("PingReq", "Asks a third member to probe a member that did not answer.")
        }
        DatagramKind::Nack => new("Nack", "Reports that an indirect probe got no answer either."),
        DatagramKind::Gossip => new("Gossip", "Passes recent updates to a random member."),
    };
    let is_routine = view.is_routine && updates.is_empty();
    let updates = updates.iter().map(|update| match update {
        GossipUpdate::Claim(about) => describe_claim(about),
        GossipUpdate::Rumour(rumour) => format!("update {}", rumour.number),
    });
    Some(MessageDescription { is_routine, ..view.with(&[("updates", &comma_separated(updates))]) })
}

/// Decodes a request over TCP.
#[must_use]
pub fn request(bytes: &[u8]) -> Option<MessageDescription> {
    let new = MessageDescription::new;
    Some(match minicbor::decode::<Request>(bytes).ok()?.body {
        RequestBody::Alive => new("TcpPing", "Probes over TCP, in case only datagrams are lost."),
        RequestBody::Compare(..) => {
            new("Compare", "Anti-entropy: sends digests of the member list.")
        }
        RequestBody::PushClaims(claims) => {
            new("Push", "Anti-entropy: sends the entries that differ.")
                .with(&[("members", &claims.len())])
        }
        RequestBody::Host(_) => new("Exchange", "Anti-entropy: compares the agents' registries."),
    })
}

/// Decodes the response to a request over TCP.
#[must_use]
pub fn response(bytes: &[u8]) -> Option<MessageDescription> {
    let answer = minicbor::decode::<Response>(bytes).ok()?;
    let view =
        MessageDescription::new("Response", "Answers a request with the entries that differ.");
    Some(view.with(&[("members", &answer.claims.len())]))
}

fn describe_claim(claim: &MemberClaim) -> String {
    let state = format!("{:?}", claim.state).to_lowercase();
    format!("{} is {state} (incarnation {})", claim.record.name, claim.record.incarnation)
}
