//! Tests with real server processes, ZooKeeper's and ours. Each module begins with what it tests.

mod compatibility;
mod ensembles;
mod operating;
mod recipes;
mod security;
mod transactions;
