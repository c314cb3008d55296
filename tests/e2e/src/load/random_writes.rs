//! Draws a worker's random writes. Most succeed, but every kind of failure occurs.

use super::model::SubtreeModel;
use super::op::{ACL_COUNT, WriteOp};
use crate::generate::CommonRequestSet;
use base::Rng;
use wire::OpCode;

/// A worker that has more nodes than this creates no more until it has deleted some.
const NODES_PER_WORKER_MAX: usize = 60;
/// The limit for the data of a node, in bytes.
const DATA_SIZE_MAX: u64 = 300;

/// Draws a worker's next write. `model` is the subtree that the worker expects at that point.
pub(super) fn draw_write(
    rng: &mut Rng,
    model: &SubtreeModel,
    numbers: &mut Vec<String>,
    request_set: CommonRequestSet,
) -> WriteOp {
    match rng.below(100) {
        0..=5 => WriteOp::CreateSequential,
        6..=8 if !numbers.is_empty() => {
            let at = usize::try_from(rng.below(numbers.len() as u64)).unwrap_or(0);
            WriteOp::DeleteSequential(numbers.swap_remove(at))
        }
        9..=14 => {
            let path = draw_path(rng, model);
            let acl = rng.below(ACL_COUNT as u64) as usize;
            let version = if rng.percent(90) { -1 } else { 7 };
            WriteOp::SetAcl { path, acl, version }
        }
        15..=24 => draw_multi(rng, model, request_set),
        _ => draw_single_write(rng, model),
    }
}

fn draw_multi(rng: &mut Rng, model: &SubtreeModel, request_set: CommonRequestSet) -> WriteOp {
    let mut trial = model.clone();
    let mut ops = Vec::new();
    for _ in 0..rng.between(1, 5) {
        let mut op =
            if rng.percent(20) { draw_check(rng, &trial) } else { draw_single_write(rng, &trial) };
        // Before version 3.9, ZooKeeper treats a create2 in a multi as a plain create, and cannot
        // read such a create2 from a log.
        if let WriteOp::Create { op: op @ OpCode::Create2, .. } = &mut op
            && request_set == CommonRequestSet::Since38
        {
            *op = OpCode::Create;
        }
        // Any session id will do: the operation is applied to the trial model only so that the
        // later operations of the multi are likely to succeed.
        trial.apply(&op, i64::MAX, None);
        ops.push(op);
    }
    WriteOp::Multi(ops)
}

/// Draws a write that can also be part of a multi.
fn draw_single_write(rng: &mut Rng, model: &SubtreeModel) -> WriteOp {
    let crowded = model.paths().len() > NODES_PER_WORKER_MAX;
    match rng.below(100) {
        0..=34 if !crowded => draw_create(rng, model),
        0..=54 => {
            WriteOp::Delete { path: draw_path_to_delete(rng, model), version: draw_version(rng) }
        }
        _ => {
            let path = draw_path(rng, model);
            let version = if rng.percent(80) {
                model.version(&path).unwrap_or(-1)
            } else {
                draw_version(rng)
            };
            WriteOp::Set { path, data: draw_data(rng), version }
        }
    }
}

fn draw_check(rng: &mut Rng, model: &SubtreeModel) -> WriteOp {
    let path = draw_path(rng, model);
    let version = if rng.percent(80) { model.version(&path).unwrap_or(-1) } else { 99 };
    WriteOp::Check { path, version }
}

fn draw_create(rng: &mut Rng, model: &SubtreeModel) -> WriteOp {
    let (op, flags) = *rng.pick(&[
        (OpCode::Create, 0),
        (OpCode::Create2, 0),
        (OpCode::Create, 1),
        (OpCode::Create2, 1),
        (OpCode::Create, 2),
        (OpCode::Create2, 3),
        (OpCode::CreateContainer, 4),
        (OpCode::CreateTtl, 5),
        (OpCode::CreateTtl, 6),
    ]);
    let parent = draw_path(rng, model);
    let parent = if parent.matches('/').count() > 3 { "/missing".to_owned() } else { parent };
    let name = if matches!(flags, 2 | 3 | 6) {
        (*rng.pick(&["s-", "t-"])).to_owned()
    } else {
        format!("n{}", rng.below(12))
    };
    let acl = rng.below(ACL_COUNT as u64) as usize;
    WriteOp::Create { op, path: format!("{parent}/{name}"), data: draw_data(rng), flags, acl }
}

/// Draws the path of a znode, which usually exists.
fn draw_path(rng: &mut Rng, model: &SubtreeModel) -> String {
    let path = (*rng.pick(&model.paths())).to_owned();
    if rng.percent(5) { format!("{path}/none") } else { path }
}

/// Draws the path of a node to delete. It is never the root of the worker's subtree.
fn draw_path_to_delete(rng: &mut Rng, model: &SubtreeModel) -> String {
    let path = draw_path(rng, model);
    if path.matches('/').count() == 1 { format!("{path}/none") } else { path }
}

fn draw_version(rng: &mut Rng) -> i32 {
    *rng.pick(&[-1, -1, -1, 0, 1, 99])
}

fn draw_data(rng: &mut Rng) -> Vec<u8> {
    let length = rng.below(DATA_SIZE_MAX);
    (0..length).map(|_| b'a' + (rng.below(26) as u8)).collect()
}
