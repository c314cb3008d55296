//! Tests of the parts that both simulators share.

mod clock;
mod damage;
mod strikes;
