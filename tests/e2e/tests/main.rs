//! Tests with real ZooKeeper and Quorate processes. Each module's doc comment says what it tests.

mod compatibility;
mod ensembles;
mod operating;
mod recipes;
mod security;
mod stored_data;
mod transactions;

/// Declares one test for each engine that has a journal. The tests go into a module that is named
/// after the test function.
macro_rules! on_each_engine {
    ($($test:ident),* $(,)?) => {$(
        mod $test {
            use e2e::servers::ServerKind;

            #[test]
            fn over_raft() -> anyhow::Result<()> {
                super::$test(&ServerKind::RAFT)
            }

            #[test]
            fn over_paxos() -> anyhow::Result<()> {
                super::$test(&ServerKind::PAXOS)
            }

            #[test]
            fn over_totem() -> anyhow::Result<()> {
                super::$test(&ServerKind::TOTEM)
            }
        }
    )*};
}
use on_each_engine;
