//! Integration tests of agents on this machine, over real sockets.

mod agents;
mod bridges;
mod callers;
mod client;
mod datacenters;
mod finders;
mod keys;
