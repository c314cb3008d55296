//! Property tests for the encoding of the replicas' messages.

use super::{
    LinkMessage, LogSummary, OrderedMessage, RingCandidates, SnapshotBase, fuzz_round_trip,
};
use base::{NodeId, Rng, Zxid};
use broadcast::ItemBatch;
use bytes::Bytes;
use replication::log::{Entry, EntryPayload};
use replication::{Configuration, EngineMessage};

/// Encodes one message of each kind, with random fields, and asserts that each round-trips.
fn bodies(rng: &mut Rng) -> Vec<Vec<u8>> {
    let [epoch, index, history] = [(); 3].map(|()| rng.next_u64() >> rng.between(1, 63));
    let item: Bytes = (0..rng.below(20)).map(|_| rng.next_u64() as u8).collect();
    let voters =
        (1..=rng.between(1, 4)).map(|id| (NodeId(id), [sim_kit::cluster::address(id)].into()));
    let known = Configuration::new(voters, []).unwrap();
    let (at, flag, members) = (Zxid(index.cast_signed()), rng.one_in(2), || known.clone());
    let mut items = Vec::new();
    ItemBatch::put([&item; 2].into_iter(), &mut items);
    let items = ItemBatch::read(items.into()).unwrap();
    let payloads =
        [EntryPayload::Items(items.clone()), EntryPayload::Configuration(members().into())];
    let entries = payloads.map(|payload| Entry::new(epoch, at, payload)).to_vec();
    let (runs, configuration) = (vec![(epoch, index), (epoch + 1, index + 1)], members());
    let said = [
        OrderedMessage::Proposed { epoch, items },
        OrderedMessage::Report(LogSummary {
            round: 3,
            epoch,
            runs,
            is_lost: flag,
            fetches: !flag,
            configuration,
        }),
        OrderedMessage::Fill { epoch, first: index, entries: entries.clone() },
        OrderedMessage::Ready { epoch },
        OrderedMessage::ReportAgain,
        OrderedMessage::Members { epoch, configuration: members() },
    ];
    let told = RingCandidates { index, decided: members(), with_added: members() };
    let messages = [
        LinkMessage::Announcement { settings: vec![format!("ä={index}")], is_back: flag },
        LinkMessage::Datagram { datagram: item.clone(), is_back: flag },
        LinkMessage::Fetch,
        LinkMessage::Subscribe { log_end: flag.then_some((index, epoch)) },
        LinkMessage::Probe { sent: base::Time(epoch) },
        LinkMessage::Reversed(Box::new(LinkMessage::Echo { sent: base::Time(epoch) })),
        LinkMessage::State(SnapshotBase { history, index, epoch, at, configuration: members() }),
        LinkMessage::Entries { first: index, entries },
        LinkMessage::Members { members: told, is_back: flag },
        LinkMessage::Reversed(Box::new(LinkMessage::Touch { message: item.clone() })),
        LinkMessage::Touch { message: item },
    ];
    let said = said.map(|said| {
        assert_eq!(OrderedMessage::decode(&said.encode()).as_ref(), Ok(&said));
        said.encode().to_vec()
    });
    let messages = messages.map(|message| {
        let mut frame = Vec::new();
        message.put(&mut frame);
        assert_eq!(LinkMessage::decode(&frame.clone().into()), Ok(message));
        frame.split_off(replication::frames::HEADER)
    });
    said.into_iter().chain(messages).collect()
}

#[test]
fn messages_round_trip_and_corrupted_ones_are_rejected_or_round_trip() {
    let mut rng = Rng::new(1);
    for _ in 0..1000 {
        for mut body in bodies(&mut rng) {
            let at = rng.below(body.len() as u64) as usize;
            fuzz_round_trip(&body[..at]);
            body[at] ^= 1 << rng.below(8);
            fuzz_round_trip(&body);
        }
    }
}
