//! Tests of the parts that both simulators share.

mod clock;
mod cluster_disk;
mod damage;
mod strikes;
