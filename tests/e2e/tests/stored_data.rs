//! The data that each release has stored opens whole.
//!
//! Each test unpacks one directory of an archive in `testdata/releases`, and opens it with today's
//! binary. It compares the contents with what the old release reported, writes, restarts, and
//! compares them again.

mod fixture;
mod registry;
mod transactions;
mod trees;

/// Declares a test for each directory of a release's archive.
macro_rules! release {
    ($module:ident, $release:literal, [$($directory:ident),* $(,)?]) => {
        mod $module {
            use super::fixture;

            $(
                #[test]
                fn $directory() -> anyhow::Result<()> {
                    super::check($release, stringify!($directory))
                }
            )*

            #[test]
            fn every_directory_has_a_test() -> anyhow::Result<()> {
                let tested = [$(stringify!($directory).to_owned()),*];
                assert_eq!(fixture::directories($release)?, tested.into());
                Ok(())
            }
        }
    };
}

release! { release_8bae2c0, "0.1.0-8bae2c0", [standalone, zab, raft] }

release! { release_7b95caa, "0.1.0-7b95caa", [
    standalone, zab, raft, paxos, totem, backup, agent, transactions,
] }

release! { release_19ecdff3, "0.1.0-19ecdff3", [
    standalone, zab, raft, paxos, totem, backup, console_export, agent, transactions,
] }

release! { release_1_0, "1.0.0", [
    standalone, zab, raft, paxos, totem, zab_missing_founder, raft_missing_founder, backup,
    console_export, agent, transactions,
] }

release! { release_1_1, "1.1.0", [
    standalone, zab, raft, paxos, totem, zab_missing_founder, raft_missing_founder, long_log,
    restored, backup, console_export, agent, transactions,
] }

release! { release_1_2, "1.2.0", [
    standalone, zab, raft, paxos, totem, zab_missing_founder, raft_missing_founder, long_log,
    restored, backup, console_export, agent, servers, consul_export, transactions, suspended_sagas,
] }

fn check(release: &str, directory: &str) -> anyhow::Result<()> {
    let fixture = fixture::Fixture::unpack(release, directory)?;
    match directory {
        "standalone" | "zab" | "raft" | "paxos" | "totem" | "restored" => {
            trees::check_ensemble(&fixture)
        }
        "zab_missing_founder" | "raft_missing_founder" => trees::check_missing_founder(&fixture),
        "long_log" => trees::check_long_log(&fixture),
        "backup" => trees::check_backup(&fixture),
        "console_export" => trees::check_console_export(&fixture),
        "agent" => registry::check_agent(&fixture),
        "servers" => registry::check_servers(&fixture),
        "consul_export" => registry::check_consul_export(&fixture),
        "transactions" | "suspended_sagas" => transactions::check(&fixture),
        _ => anyhow::bail!("{directory} has no check"),
    }
}
