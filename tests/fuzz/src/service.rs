//! Clients of a keeper: frames of arbitrary bytes, and well-formed requests in arbitrary order.

use crate::harness::Harness;
use crate::requests::{OpArguments, Request, Step};
use crate::trees;
use crate::txns::{Chunk, Chunks};
use arbitrary::{Arbitrary, Unstructured};
use std::time::Duration;
use wire::OpCode;

/// Sends frames of arbitrary bytes, in any phase of a connection. The first byte of the input
/// selects the tree and the configuration. The rest consists of frames, each prefixed with two
/// length bytes, interleaved with steps of the harness. Each frame is sent by the most recently
/// selected client.
pub(crate) fn connection(data: &[u8]) {
    let Some((options, data)) = data.split_first() else { return };
    let mut fixture = new_harness(*options);
    let mut slot = 0;
    for chunk in Chunks(data).take(STEPS_MAX) {
        match chunk {
            Chunk::Bytes(frame) => fixture.send(slot, frame),
            Chunk::Mark(mark) => {
                let (step, with) = (mark >> 4, mark & 0xf);
                match step {
                    0 | 1 => slot = with,
                    2 => fixture.open(with),
                    3 => fixture.reconnect(with),
                    4 => fixture.resume_foreign_session(with, with >> 2),
                    5 => fixture.drop_connection(with),
                    6 => fixture.drain_output(with),
                    7 | 8 => fixture.prepare(),
                    9 | 10 => fixture.deliver(usize::from(with) + 1),
                    11 => fixture.advance_clock(Duration::from_secs(u64::from(with) * 2)),
                    12 => fixture.begin_snapshot(),
                    13 => fixture.walk_snapshot(usize::from(with) + 1),
                    14 => {
                        fixture.prepare();
                        fixture.deliver(usize::MAX);
                    }
                    _ => fixture.fail_disk(),
                }
            }
        }
    }
    fixture.run_to_completion();
}

/// Well-formed requests of several clients, interleaved with steps of the harness.
pub(crate) fn session(data: &[u8]) {
    let mut input = Unstructured::new(data);
    let Ok(options) = u8::arbitrary(&mut input) else { return };
    let mut fixture = new_harness(options);
    fixture.open(0);
    fixture.open(1);
    let mut xid = 0;
    for _ in 0..STEPS_MAX {
        if input.is_empty() {
            break;
        }
        let Ok(step) = Step::arbitrary(&mut input) else { break };
        match step {
            Step::Ask(slot, request) => {
                xid += 1;
                fixture.send(slot, &request.frame(xid));
            }
            Step::Open(slot) => {
                fixture.drop_connection(slot);
                fixture.open(slot);
            }
            Step::Reconnect(slot) => fixture.reconnect(slot),
            Step::Steal(slot, from) => fixture.resume_foreign_session(slot, from),
            Step::Drop(slot) => fixture.drop_connection(slot),
            Step::Take(slot) => fixture.drain_output(slot),
            Step::Prepare => fixture.prepare(),
            Step::Deliver(count) => fixture.deliver(usize::from(count)),
            Step::Wait(seconds) => fixture.advance_clock(Duration::from_secs(u64::from(seconds))),
            Step::BeginSnapshot => fixture.begin_snapshot(),
            Step::WalkSnapshot(nodes) => fixture.walk_snapshot(usize::from(nodes)),
        }
    }
    fixture.run_to_completion();
}

/// The body of a multi.
pub(crate) fn multi(data: &[u8]) {
    one_frame(OpCode::Multi, data);
}

/// The body of a multiRead.
pub(crate) fn multi_read(data: &[u8]) {
    one_frame(OpCode::MultiRead, data);
}

fn one_frame(op: OpCode, body: &[u8]) {
    let mut fixture = new_harness(FILLED);
    fixture.open(0);
    let mut frame = Vec::new();
    jute::Writer::new(&mut frame).int(1).int(op.number());
    frame.extend_from_slice(body);
    fixture.send(0, &frame);
    fixture
        .send(0, &Request::One(crate::requests::Op::GetChildren, OpArguments::default()).frame(2));
    fixture.run_to_completion();
}

fn new_harness(options: u8) -> Harness {
    let tree = if options & FILLED == 0 { trees::empty() } else { trees::filled() };
    Harness::new(tree, |config| {
        config.enforce_quota = options & 2 != 0;
        config.reconfig_enabled = options & 4 != 0;
        config.close_session_txn = options & 8 == 0;
        config.auth.skip_acl = options & 16 != 0;
        config.throttled_op_wait = (options & 32 != 0).then_some(Duration::from_secs(3));
        config.reaper.never_used = (options & 64 != 0).then_some(Duration::from_secs(10));
        config.field_size_max = if options & 128 == 0 { 1 << 20 } else { 64 };
    })
}

/// The option bit that makes the harness start with a populated tree.
const FILLED: u8 = 1;
/// The limit on steps per input. Longer inputs only cost more time.
const STEPS_MAX: usize = 2000;
