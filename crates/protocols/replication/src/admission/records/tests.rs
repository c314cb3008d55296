//! Folded records are read, also those of 1.0, which has no ids in full.

use crate::admission::{AdmissionOutputs, AdmissionState};
use crate::introduction::MemberIntroduction;
use crate::{Configuration, JournalSequencer, ReplicationLimits};
use base::{NodeId, Rng, Time};
use broadcast::{Output, Record, RecoveredJournal};

/// A member of a confirmed ensemble, which starts from its journal for each step.
struct Fixture {
    me: NodeId,
    voters: Configuration,
    journal: RecoveredJournal,
}

impl Fixture {
    fn new(me: u64, voters: &[u64], registers: &[(&str, u64)]) -> Fixture {
        let member = |id: &u64| (NodeId(*id), [format!("host{id}:1")].into());
        let voters = Configuration::new(voters.iter().map(member), []).unwrap();
        let identity = [("disk", me << 40), ("founder0", 7), ("identity", 0x201)];
        let all = identity.iter().chain(registers);
        let registers = all.map(|(name, it)| ((*name).to_owned(), it.cast_signed())).collect();
        let journal = RecoveredJournal { registers, ..RecoveredJournal::default() };
        Fixture { me: NodeId(me), voters, journal }
    }

    fn start(&self) -> AdmissionState {
        let member = (self.me, &self.voters, &ReplicationLimits::default());
        let (rng, sequencer) = (&mut Rng::new(1), &mut JournalSequencer::default());
        AdmissionState::recover(member, &self.journal, rng, sequencer, &mut Vec::new())
    }

    fn introduction_of_1_0(&self, to: NodeId) -> MemberIntroduction {
        let (mut introduction, _) = self.start().introduction_for(to);
        introduction.shared.as_mut().unwrap().full = None;
        introduction
    }

    fn meet_1_0(&mut self, peer: &Fixture) {
        let (introduction, mut out) = (peer.introduction_of_1_0(self.me), Vec::new());
        let effects =
            &mut AdmissionOutputs { journal: &mut JournalSequencer::default(), out: &mut out };
        self.start()
            .handle_introduction((peer.me, true), &introduction, Time::ZERO, effects)
            .unwrap();
        let registers = &mut self.journal.registers;
        for output in out {
            let Output::Persist { record, .. } = output else { continue };
            if let Record::Register { name, value } = record {
                registers.insert(name.to_owned(), value);
            } else if let Record::Text { text: Some(text), .. } = record {
                registers.retain(|name, _| !name.contains('.'));
                registers.extend(broadcast::parse_extra_registers(&text).unwrap());
            }
        }
    }

    fn missing(&self) -> Vec<u64> {
        self.start().provisional.missing.iter().map(|node| node.0).collect()
    }

    fn seen(&self, id: u64) -> u64 {
        self.start().generations.latest_of(NodeId(id))
    }
}

/// A generation as 1.0 encodes it.
fn generation(id: u64, count: u64) -> u64 {
    id << 40 | count << 16 | (id / 24 % 16) << 12
}

#[test]
fn registers_of_1_0_are_assigned_to_the_listed_members() {
    let (of_25, of_1000) = (generation(25, 3), generation(1000, 4));
    let registers =
        [("missing", 1 << 36), ("rivals", 1 << 36), ("seen1", of_25), ("seen16", of_1000)];
    let member = Fixture::new(2, &[1, 2, 25, 100, 1000], &registers);
    assert_eq!(member.missing(), [100]);
    assert_eq!(member.start().provisional.conflicts, [NodeId(100)].into());
    assert_eq!([1, 25, 1000].map(|id| member.seen(id)), [0, of_25, of_1000]);
}

#[test]
fn a_generation_from_before_1_0_has_no_tag() {
    let untagged = generation(1, 3) | 0xbeef;
    assert_eq!(Fixture::new(2, &[1, 2, 3], &[("seen1", untagged)]).seen(1), untagged);
}

#[test]
fn a_peer_on_1_0_ends_the_wait_for_a_voter_only_if_no_other_has_its_bit() {
    let voters = [1, 2, 3, 65, 100];
    let mut member = Fixture::new(1, &voters, &[("missing", 1 << 1 | 1 << 36)]);
    assert_eq!(member.missing(), [65, 100]);
    member.meet_1_0(&Fixture::new(2, &voters, &[]));
    assert_eq!((member.missing(), member.journal.registers["missing"]), (vec![65], 1 << 1));
    member.meet_1_0(&Fixture::new(65, &voters, &[]));
    assert_eq!((member.missing(), member.journal.registers["missing"]), (vec![], 0));
}

#[test]
fn what_1_0_learns_during_a_rollback_is_added_to_the_full_ids() {
    let voters = [1, 2, 25, 65, 100];
    let registers = [("missing", 1 << 1 | 1 << 36), ("missing.65", 1), ("missing.100", 1)];
    let mut member = Fixture::new(2, &voters, &registers);
    for (id, count) in [(25, 5), (1, 3)] {
        let registers = [registers[0], ("start", generation(id, count))];
        member.meet_1_0(&Fixture::new(id, &voters, &registers));
    }
    assert_eq!(member.missing(), [65, 100]);
    let registers = &mut member.journal.registers;
    assert_eq!(registers["seen1"].cast_unsigned(), generation(25, 5));
    registers.insert("seen1".to_owned(), generation(25, 6).cast_signed());
    registers.insert("missing".to_owned(), 0);
    assert_eq!([1, 25].map(|id| member.seen(id)), [generation(1, 3), generation(25, 6)]);
    assert_eq!(member.missing(), [65]);
}

#[test]
fn small_ids_need_only_the_records_of_1_0() {
    let mut member = Fixture::new(1, &[1, 2, 23], &[("missing", 1 << 23)]);
    member.meet_1_0(&Fixture::new(23, &[1, 2, 23], &[("start", generation(23, 1))]));
    assert_eq!(member.seen(23), generation(23, 1));
    assert!(member.journal.registers.keys().all(|name| !name.contains('.')));
    assert_eq!(member.start().gossip().full, None);
}
