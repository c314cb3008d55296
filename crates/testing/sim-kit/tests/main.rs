//! Tests of the parts that the simulators share.

mod clock;
mod damage;
mod strikes;
