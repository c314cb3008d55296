//! Searches for the smallest program on which two servers still differ.
//!
//! This is delta debugging. It removes chunks of steps, then chunks of each step's requests, and
//! then operations of multis. It starts with halves and ends with single items, until nothing more
//! can be removed. Source: Zeller, Hildebrandt, "Simplifying and isolating failure-inducing input",
//! 2002.

use crate::program::{Program, Request, RequestField};

/// Returns the smallest program found for which `fails` is still true. Removing any single step,
/// request or operation from the result makes `fails` false, unless the search stopped early after
/// `attempts_max` attempts.
pub fn shrink(
    program: &Program,
    attempts_max: usize,
    mut fails: impl FnMut(&Program) -> bool,
) -> Program {
    let mut best = program.clone();
    let mut attempts = 0;
    let mut still_fails = |candidate: &Program| {
        attempts += 1;
        attempts <= attempts_max && fails(candidate)
    };
    loop {
        let before = best.clone();
        let steps = remove_chunks(best.steps.clone(), |steps| {
            still_fails(&Program { steps: steps.to_vec() })
        });
        best = Program { steps };
        for at in 0..best.steps.len() {
            shrink_requests(&mut best, at, &mut still_fails);
        }
        if best == before {
            return best;
        }
    }
}

fn shrink_requests(best: &mut Program, at: usize, still_fails: &mut impl FnMut(&Program) -> bool) {
    let with = |program: &Program, requests: &[Request]| {
        let mut candidate = program.clone();
        if let Some(slot) = candidate.steps[at].requests_mut() {
            *slot = requests.to_vec();
        }
        candidate
    };
    let requests = best.steps[at].requests().to_vec();
    let mut requests = remove_chunks(requests, |fewer| still_fails(&with(best, fewer)));
    for index in 0..requests.len() {
        for value in 0..requests[index].values.len() {
            let RequestField::Operations(operations) = requests[index].values[value].clone() else {
                continue;
            };
            let operations = remove_chunks(operations, |fewer| {
                let mut candidate = requests.clone();
                candidate[index].values[value] = RequestField::Operations(fewer.to_vec());
                still_fails(&with(best, &candidate))
            });
            requests[index].values[value] = RequestField::Operations(operations);
        }
    }
    *best = with(best, &requests);
}

/// Removes chunks of `items` as long as `still_fails` is true: first halves, and finally single
/// items.
fn remove_chunks<T: Clone>(mut items: Vec<T>, mut still_fails: impl FnMut(&[T]) -> bool) -> Vec<T> {
    let mut chunk = items.len().div_ceil(2);
    while chunk > 0 {
        let mut at = 0;
        while at < items.len() {
            let mut fewer = items.clone();
            fewer.drain(at..(at + chunk).min(items.len()));
            if still_fails(&fewer) {
                items = fewer;
            } else {
                at += chunk;
            }
        }
        chunk = if chunk == 1 { 0 } else { chunk.div_ceil(2) };
    }
    items
}

#[cfg(test)]
mod tests {
    use super::shrink;
    use crate::program::Program;

    const LONG: &str = "connect 0 new\nword ruok\nburst 0\n  ping\n  delete \"/a\" i0\n  \
                        multi { check \"/b\" i1 ; check \"/c\" i2 ; delete \"/d\" i3 }\n\
                        drop 0\nrestart kill\nburst 0\n  ping\n";

    #[test]
    fn irrelevant_steps_and_operations_are_removed() {
        let program = Program::parse(LONG).unwrap();
        let fails = |p: &Program| {
            let text = p.to_string();
            text.contains("connect 0") && text.contains("check \"/c\"")
        };
        let small = shrink(&program, 1000, fails).to_string();
        let expected = "connect 0 new timeout=40000 password=right seen=zero form=new\n\
                        burst 0\n  multi { check \"/c\" i2 }\n";
        assert_eq!(small, expected);
    }

    #[test]
    fn attempts_are_bounded() {
        let program = Program::parse(LONG).unwrap();
        let mut attempts = 0;
        let small = shrink(&program, 3, |_| {
            attempts += 1;
            false
        });
        assert_eq!((small, attempts), (program, 3));
    }
}
