//! Tests of the parts that the simulators share.

mod clock;
mod cluster_disk;
mod damage;
mod strikes;
