//! End-to-end tests with real server processes, including comparisons of Quorate with ZooKeeper
//! ("the reference").
//!
//! - `servers` starts and kills processes, and `raw` speaks the client protocol at the byte level.
//! - A `program` is a list of steps, generated from a seed (`generate`) or read from a file. `play`
//!   runs it against one server and records what its clients see. `compare` runs it against two
//!   servers and finds the first difference. `shrink` minimizes the program, and `campaign` runs
//!   many programs and counts their coverage.
//! - `load` sends random writes until its server is killed, and keeps a model of the data that has
//!   to survive. `tree` reads the whole tree back.
//! - The module `ensemble` runs several servers, and `faults` injects faults into them under load.
//!   `network` partitions members, and `registers` has clients that read and write meanwhile.
//!   `partitions` runs these two modules for a given time and checks the histories. `soak`
//!   does so for an hour, and also checks resource use.
//! - `recovery` measures how long clients (module `writers`) wait when a member fails. `joining`
//!   measures how long clients wait while a member fetches a large tree. `outages` measures how
//!   long writes are unavailable during partial partitions.
//! - `bank` transfers money between two databases while faults are injected into every component.
//! - An `interop_client` is a Curator or kazoo program that shares znodes with our clients.
//!
//! The servers under test run as separate processes. Generated requests are assembled from raw
//! values, so they can be malformed. This crate does share libraries with the server, including
//! `jute`, `wire` and `storage`.

pub mod allowed_differences;
pub mod bank;
pub mod campaign;
pub mod compare;
pub mod coverage;
pub mod ensemble;
pub mod failover;
pub mod faults;
pub mod generate;
mod headerless_logs;
pub mod http;
pub mod interop_client;
pub mod joining;
pub mod load;
mod migrate;
mod missed_commit;
pub mod network;
pub mod operator;
pub mod outages;
pub mod partitions;
pub mod play;
mod port_probes;
pub mod program;
pub mod raw;
pub mod registers;
pub mod servers;
pub mod shrink;
pub mod signals;
pub mod soak;
pub mod tree;
pub mod tx_server;
pub mod volume;
pub mod writers;
