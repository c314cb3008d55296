//! Real server processes, and the tests that compare ours with the reference, which is ZooKeeper.
//!
//! - `servers` starts and kills processes, and `raw` speaks the client protocol byte by byte.
//! - A `program` is a list of steps, from a seed (`generate`) or a file. `play` runs it against one
//!   server and writes down what its clients see. `compare` runs it against two servers and finds
//!   the first difference. `shrink` makes the program small, and `campaign` runs many programs and
//!   counts what they reached.
//! - `load` writes at random until its server is killed, and knows what must be there afterwards.
//!   `tree` reads everything back.
//! - An `ensemble` has several servers, and `faults` happen to it under load. A `network` cuts
//!   members off from each other while clients read and write `registers`; `partitions` runs both
//!   for as long as asked, and has the histories judged.
//! - `recovery` measures how long clients (`writers`) wait when a member is lost, `joining` how long
//!   they wait when a member fetches a large tree, and `outages` how long writes stop when members
//!   reach each other only in part.
//! - A `bank` moves money between two databases while everything around it fails.
//! - A `partner` is a program with Curator or kazoo that shares nodes with ours.
//!
//! Nothing here shares code with the server: requests are written and replies are read by hand.

pub mod allowed;
pub mod bank;
pub mod campaign;
pub mod compare;
pub mod coverage;
pub mod ensemble;
pub mod faults;
pub mod generate;
pub mod joining;
mod listening;
pub mod load;
mod migrating;
pub mod network;
pub mod operator;
pub mod outages;
pub mod partitions;
pub mod partner;
pub mod play;
mod ports;
pub mod program;
pub mod raw;
pub mod recovery;
pub mod registers;
pub mod servers;
pub mod shrink;
pub mod signals;
pub mod tree;
pub mod tx_server;
mod unbegun;
pub mod volume;
mod waking;
pub mod writers;
