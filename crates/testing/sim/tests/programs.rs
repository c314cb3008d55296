//! Tests of single programs, without an ensemble. The test acts as the simulator.

use base::Rng;
use client_core::{Error, Op, Request};
use sim::programs::{ALL, Order, ProgramContext};
use std::time::Duration;

#[test]
fn final_znode_does_not_depend_on_writes_made_during_faults() {
    let (_, make) = ALL.iter().find(|(name, _)| *name == "caches").unwrap();
    let mut program = make(&mut Rng::new(0), 1);
    let mut cx = ProgramContext {
        rng: &mut Rng::new(0),
        pace: Duration::from_secs(1),
        is_calm: false,
        has_even_clocks: true,
        certain: vec![true],
        numbers: &mut 0,
        orders: Vec::new(),
        marks: Vec::new(),
    };
    program.begin(0, &mut cx).unwrap();
    let mut alarms = Vec::new();
    for order in std::mem::take(&mut cx.orders) {
        match order {
            Order::Ask(ask, _) => program.answer(0, ask, Err(Error::Unknown), &mut cx).unwrap(),
            Order::Alarm(_, name) => alarms.push(name),
            Order::Begin(..) | Order::Stop(_) => {}
        }
    }
    cx.is_calm = true;
    for name in alarms {
        program.alarm(0, name, &mut cx).unwrap();
    }
    let created = cx.orders.into_iter().filter_map(|order| {
        let Order::Ask(_, Request::Write(Op::Create { path, .. })) = order else { return None };
        Some(path)
    });
    assert_eq!(created.collect::<Vec<_>>(), ["/recipes", "/recipes/tree", "/recipes/tree/last-0"]);
}
