//! The table of allowed dependencies between the crates of the product. Adding a dependency is a
//! design decision.

/// Each crate with the crates of the product that it may use, in the order of the layers.
#[rustfmt::skip]
pub(crate) const LAYERS: &[(&str, &str)] = &[
    ("allocator", ""),
    ("base", ""),
    ("text-files", ""),
    ("java-config", "text-files"),
    ("jute", ""),
    ("metrics", ""),
    ("platform", ""),
    ("trace", "base"),
    ("wire", "base jute trace"),
    ("sasl", ""),
    ("kerberos", "sasl"),
    ("keyring", "base text-files"),
    ("tls", "base java-config"),
    ("broadcast", "base trace"),
    ("replication", "base trace broadcast"),
    ("paxos", "base trace broadcast replication"),
    ("raft", "base trace broadcast replication"),
    ("totem", "base trace broadcast replication"),
    ("zab", "base jute trace wire broadcast"),
    ("member-status", "base metrics trace sasl broadcast"),
    ("config", "base text-files java-config wire sasl broadcast member-status"),
    ("datagrams", "platform base keyring"),
    ("sockets", ""),
    ("tx-layout", "base"),
    ("tree", "base jute wire"),
    ("keeper", "base jute metrics trace wire sasl broadcast tree"),
    ("storage", "platform base jute wire"),
    ("node", "base jute metrics trace wire broadcast replication paxos raft totem zab \
        tx-layout tree keeper storage"),
    ("server", "platform base jute metrics trace wire sasl kerberos keyring tls broadcast \
        replication paxos totem zab config member-status datagrams tree \
        keeper storage node sockets allocator"),
    ("web", "platform base text-files tls sockets"),
    ("quorate-group", "base keyring totem datagrams"),
    ("client-core", "base jute wire sasl"),
    ("quorate-client", "base text-files java-config wire sasl kerberos tls client-core"),
    ("znode-acls", "quorate-client"),
    ("ensemble-status", "base trace wire tls broadcast member-status web client-core \
        quorate-client"),
    ("console", "base wire member-status web client-core quorate-client ensemble-status \
        text-files"),
    ("quorate-test", "config server quorate-client"),
    ("swim", "base trace"),
    ("registry", "base swim"),
    ("health", "base registry"),
    ("consul", "base registry health"),
    ("dns", "base registry"),
    ("probes", "base tls web registry health"),
    ("agent-core", "base swim registry health consul"),
    ("agent", "base keyring tls web quorate-client console swim registry health consul \
        dns probes agent-core sockets znode-acls wire member-status metrics text-files"),
    ("atomic-commit", "base"),
    ("quorate-tx", "base tls quorate-client znode-acls atomic-commit tx-layout"),
    ("saga-core", "base tx-layout"),
    ("tx-server", "base text-files web quorate-client quorate-tx saga-core tx-layout"),
    ("sim-kit", "base trace broadcast replication"),
    ("protocol-sim", "base jute trace wire broadcast replication paxos raft totem zab swim \
        registry health consul agent-core atomic-commit saga-core sim-kit"),
    ("sim", "base jute trace wire broadcast replication paxos raft totem zab \
        tree keeper storage node client-core atomic-commit sim-kit \
        protocol-sim"),
    ("bench", "platform base jute wire sasl tls sockets quorate-client"),
    ("lab", "base trace wire broadcast swim registry client-core atomic-commit sim-kit \
        protocol-sim sim"),
    ("commands", "platform base jute wire broadcast paxos member-status tree storage node web \
        quorate-group quorate-client znode-acls quorate-tx tx-server sockets tls text-files \
        tx-layout"),
    ("demo", "server web console quorate-client"),
    ("quorate", "platform allocator base metrics wire trace kerberos tls config member-status \
        storage server web ensemble-status console quorate-client quorate-test \
        agent sim bench lab demo commands sockets text-files"),
];

/// Returns an error message if the crate `from` is not allowed to depend on the crate `to`.
pub(crate) fn dependency_error(from: &str, to: &str) -> Option<String> {
    let Some((_, allowed)) = LAYERS.iter().find(|(name, _)| *name == from) else {
        return Some(format!("crate {from} has no row in the table of layers"));
    };
    let is_allowed = allowed.split(' ').any(|name| name == to);
    (!is_allowed).then(|| format!("crate {from} may not use {to}"))
}

/// Returns an error message for each use of a later module of the crate `server` in one of its
/// source files. `path` is relative to its `src`, and `front_page` is its `lib.rs`, whose table
/// gives the order.
pub(crate) fn server_module_order_errors(front_page: &str, path: &str, text: &str) -> Vec<String> {
    let rows =
        front_page.lines().filter_map(|line| line.strip_prefix("//! | `")?.split('`').next());
    let order: Vec<&str> = rows.collect();
    let own = path.split(['/', '.']).next().unwrap_or_default();
    if own == "lib" || path.contains("tests") {
        return Vec::new();
    }
    let Some(rank) = order.iter().position(|module| *module == own) else {
        return vec![format!("the table in lib.rs lacks the module {own}")];
    };
    let code = crate::tidy::lines_without_tests(text).into_iter();
    let code = code.filter(|line| !line.trim_start().starts_with("//"));
    let paths = code.flat_map(|line| line.split("crate::").skip(1));
    let used =
        paths.filter_map(|rest| rest.split(|c: char| !c.is_alphanumeric() && c != '_').next());
    let later = used.filter(|module| *module != "tests" && !order[..=rank].contains(module));
    later.map(|module| format!("the module {own} may not use crate::{module}")).collect()
}

#[cfg(test)]
mod tests {
    use super::{LAYERS, dependency_error, server_module_order_errors};

    #[test]
    fn crates_depend_only_on_earlier_layers() {
        for (at, (name, allowed)) in LAYERS.iter().enumerate() {
            for to in allowed.split_whitespace() {
                assert!(LAYERS[..at].iter().any(|(above, _)| *above == to), "{name} -> {to}");
            }
        }
    }

    #[test]
    fn modules_of_the_server_use_only_earlier_ones() {
        let table = "//! | `low` | a |\n//! | `high` | b |\n";
        let count = |path, text| server_module_order_errors(table, path, text).len();
        assert_eq!(count("high/a.rs", "use crate::low::A;\nuse crate::high::B;"), 0);
        assert_eq!(count("low.rs", "let a = crate::high::a();"), 1);
        assert_eq!(count("low.rs", "use crate::{A, B};"), 1);
        assert_eq!(count("other.rs", ""), 1);
    }

    #[test]
    fn an_edge_that_is_not_listed_is_refused() {
        assert!(dependency_error("tree", "wire").is_none());
        assert!(dependency_error("tree", "keeper").is_some());
        assert!(dependency_error("nobody", "wire").is_some());
    }
}
