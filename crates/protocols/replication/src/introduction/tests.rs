//! Control frames survive encoding, and no other bytes make the decoder panic.

use super::{
    AdmissionGossip, AdmissionMessage, ControlFrame, MemberIntroduction, VotersAndLearners,
    fuzz_control_frame,
};
use crate::admission::{FoldedRecords, MemberRecords, MissingInitialVoters};
use crate::frames::HEADER;
use crate::identity::{EnsembleIdentity, IdentityStage};
use base::{NodeId, Rng};
use trace::RefusalReason;

fn draw(rng: &mut Rng) -> ControlFrame {
    let mut roles = || VotersAndLearners {
        voters: (0..rng.below(5)).map(|_| NodeId(rng.next_u64())).collect(),
        learners: (0..rng.below(3)).map(NodeId).collect(),
    };
    let (initial, file) = (roles(), roles());
    let (index, period) = (rng.next_u64(), rng.next_u64());
    let stage =
        *rng.pick(&[IdentityStage::Empty, IdentityStage::Tentative, IdentityStage::Confirmed]);
    match rng.below(8) {
        0 => ControlFrame::Refusal(
            RefusalReason::from_number(rng.below(12) as u8)
                .with_text("é".repeat(rng.below(50) as usize)),
        ),
        1 => ControlFrame::Note(AdmissionMessage::Readmission { period }),
        2 => ControlFrame::Note(AdmissionMessage::Decided { period, index, name: [index / 3, 7] }),
        3 => ControlFrame::Note(AdmissionMessage::Diverged { index }),
        _ => ControlFrame::Introduction(Box::new(MemberIntroduction {
            identity: EnsembleIdentity {
                stage,
                tokens: (0..rng.between(1, 24)).map(|n| n ^ index).collect(),
            },
            is_lost: rng.one_in(2),
            generation: index,
            seen: period,
            write_quorum: rng.below(9) as u16,
            initial,
            file: rng.one_in(2).then_some(file),
            origin: vec![7; rng.below(30) as usize].into(),
            addresses: format!("host{index}:2888"),
            settings: (0..rng.below(4)).map(|n| format!("key{n}={index}")).collect(),
            shared: rng.one_in(2).then(|| AdmissionGossip {
                folded: FoldedRecords {
                    missing: index,
                    conflicts: period,
                    generations: std::array::from_fn(|_| rng.next_u64()),
                },
                full: rng.one_in(2).then(|| MemberRecords {
                    provisional: MissingInitialVoters {
                        missing: [index, period].map(NodeId).into(),
                        conflicts: [NodeId(period)].into(),
                    },
                    generations: (0..rng.below(4)).map(|n| (NodeId(n ^ index), period)).collect(),
                }),
            }),
        })),
    }
}

#[test]
fn control_frames_round_trip_and_corrupt_ones_do_not_panic() {
    let mut rng = Rng::new(1);
    for _ in 0..2000 {
        let (control, mut frame) = (draw(&mut rng), Vec::new());
        control.put(&mut frame);
        assert!(ControlFrame::is_control_frame(&frame));
        assert_eq!(ControlFrame::decode(&frame.clone().into()), Ok(control));
        let mut body = frame.split_off(HEADER);
        let at = rng.below(body.len() as u64) as usize;
        fuzz_control_frame(&body[..at]);
        body[at] = rng.next_u64() as u8;
        fuzz_control_frame(&body);
    }
}

#[test]
fn a_refusal_of_1_0_or_of_a_later_release_keeps_its_text() {
    for number in [None, Some(200)] {
        let mut frame = Vec::new();
        crate::frames::put_frame(&mut frame, |out| {
            out.push(super::REFUSAL);
            crate::frames::put_bytes(out, b"no");
            out.extend(number);
        });
        let expected = ControlFrame::Refusal(RefusalReason::Unknown.with_text("no"));
        assert_eq!(ControlFrame::decode(&frame.into()), Ok(expected));
    }
}
