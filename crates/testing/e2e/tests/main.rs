//! Tests with real ZooKeeper and Quorate processes. Each module's doc comment says what it tests.

mod compatibility;
mod ensembles;
mod operating;
mod recipes;
mod security;
mod transactions;
