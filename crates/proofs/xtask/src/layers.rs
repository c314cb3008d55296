//! The table of allowed dependencies between the crates of the workspace. A new one needs a
//! decision.

/// Each crate with the crates of the workspace that it may use, in the order of the layers.
pub(crate) const LAYERS: &[(&str, &[&str])] = &[
    // vocabulary
    ("base", &[]),
    ("java", &[]),
    ("jute", &[]),
    ("trace", &["base"]),
    ("wire", &["base", "jute", "trace"]),
    ("metrics", &["base"]),
    ("tls-options", &[]),
    ("tls", &["tls-options"]),
    ("sasl", &["base"]),
    ("kerberos", &["sasl"]),
    ("sealing", &["base"]),
    // cores
    ("words", &["base", "metrics"]),
    ("client-core", &["base", "jute", "wire", "trace", "sasl"]),
    ("broadcast", &["base", "trace"]),
    ("config", &["base", "java", "wire", "broadcast", "sasl", "tls-options"]),
    ("zab", &["base", "jute", "wire", "trace", "broadcast"]),
    ("peers", &["base", "trace", "broadcast"]),
    ("raft", &["base", "trace", "broadcast", "peers"]),
    ("paxos", &["base", "trace", "broadcast", "peers"]),
    ("totem", &["base", "trace", "broadcast", "peers"]),
    ("auth", &["base", "jute", "wire"]),
    ("tree", &["base", "jute", "wire"]),
    ("reconcile", &["base", "tree", "wire"]),
    ("storage", &["base", "jute", "wire"]),
    ("keeper", &["base", "jute", "wire", "trace", "metrics", "broadcast", "tree", "auth", "sasl"]),
    (
        "node",
        &[
            "base",
            "jute",
            "wire",
            "trace",
            "metrics",
            "broadcast",
            "zab",
            "peers",
            "raft",
            "paxos",
            "totem",
            "tree",
            "auth",
            "storage",
            "keeper",
        ],
    ),
    (
        "migration",
        &["base", "wire", "broadcast", "peers", "zab", "tree", "storage", "keeper", "node"],
    ),
    ("atomic-commit", &["base"]),
    ("swim", &["base"]),
    ("registry", &["base", "swim"]),
    ("checks", &["base", "registry"]),
    ("keys", &["base"]),
    ("consul", &["base", "registry", "checks", "keys"]),
    ("names", &["base", "registry"]),
    // shells
    ("datagrams", &["base", "sealing"]),
    ("quorate-group", &["base", "sealing", "totem", "datagrams"]),
    (
        "server",
        &[
            "base",
            "jute",
            "wire",
            "trace",
            "metrics",
            "broadcast",
            "zab",
            "peers",
            "raft",
            "paxos",
            "totem",
            "datagrams",
            "sealing",
            "tree",
            "reconcile",
            "auth",
            "storage",
            "keeper",
            "node",
            "migration",
            "config",
            "words",
            "tls",
            "sasl",
            "kerberos",
        ],
    ),
    ("probes", &["registry", "checks", "tls"]),
    ("web", &["base", "tls"]),
    ("quorate-client", &["base", "java", "jute", "wire", "client-core", "tls", "sasl", "kerberos"]),
    ("quorate-tx", &["base", "tls", "atomic-commit", "quorate-client"]),
    ("tx-service", &["probes", "web", "quorate-client", "quorate-tx"]),
    ("bridge", &["registry", "quorate-client"]),
    (
        "agent",
        &[
            "base",
            "bridge",
            "swim",
            "registry",
            "checks",
            "probes",
            "consul",
            "keys",
            "names",
            "sealing",
            "web",
            "quorate-client",
        ],
    ),
    ("admin", &["base", "wire", "metrics", "storage", "config", "words", "tls", "server", "web"]),
    ("quorate-test", &["config", "server", "quorate-client"]),
    // tools
    ("inspect", &["base", "wire", "broadcast", "paxos", "tree", "storage", "words"]),
    ("access", &["quorate-client"]),
    ("lock", &["wire", "quorate-client", "access"]),
    ("rings", &["quorate-group"]),
    ("tx", &["access", "quorate-client", "quorate-tx", "tx-service", "web"]),
    (
        "backup",
        &[
            "access",
            "base",
            "jute",
            "wire",
            "tree",
            "reconcile",
            "storage",
            "node",
            "migration",
            "quorate-client",
            "web",
        ],
    ),
    ("shell", &["base", "wire", "words", "quorate-client"]),
    ("test-env", &[]),
    ("databases", &["test-env"]),
    ("check", &["base", "trace"]),
    ("world", &["base", "broadcast"]),
    (
        "engine-sim",
        &["base", "jute", "wire", "broadcast", "peers", "zab", "raft", "paxos", "totem", "world"],
    ),
    ("room", &["base", "trace", "broadcast"]),
    ("swarm", &["base", "swim", "world"]),
    ("commit-sim", &["base", "paxos", "atomic-commit", "world"]),
    (
        "sim",
        &[
            "base",
            "jute",
            "wire",
            "trace",
            "metrics",
            "broadcast",
            "zab",
            "paxos",
            "raft",
            "peers",
            "totem",
            "tree",
            "auth",
            "storage",
            "keeper",
            "node",
            "check",
            "client-core",
            "config",
            "world",
            "engine-sim",
            "atomic-commit",
            "commit-sim",
        ],
    ),
    ("bench", &["base", "jute", "wire", "quorate-client", "tls", "sasl"]),
    (
        "quorate",
        &[
            "bench",
            "server",
            "config",
            "words",
            "base",
            "trace",
            "inspect",
            "shell",
            "sim",
            "admin",
            "agent",
            "backup",
            "lock",
            "rings",
            "tx",
            "tls",
            "web",
            "storage",
            "quorate-client",
            "quorate-test",
        ],
    ),
    (
        "e2e",
        &[
            "base",
            "jute",
            "wire",
            "broadcast",
            "storage",
            "tree",
            "node",
            "auth",
            "check",
            "world",
            "config",
            "test-env",
            "databases",
            "quorate-client",
            "quorate-tx",
        ],
    ),
    (
        "counts",
        &[
            "base",
            "jute",
            "wire",
            "broadcast",
            "zab",
            "raft",
            "totem",
            "tree",
            "storage",
            "keeper",
            "node",
        ],
    ),
    ("xtask", &["config", "wire", "words"]),
];

/// The message if `from` may not use `to`.
pub(crate) fn complaint(from: &str, to: &str) -> Option<String> {
    let Some((_, allowed)) = LAYERS.iter().find(|(name, _)| *name == from) else {
        return Some(format!("crate {from} has no row in the table of layers"));
    };
    if allowed.contains(&to) { None } else { Some(format!("crate {from} may not use {to}")) }
}

#[cfg(test)]
mod tests {
    use super::{LAYERS, complaint};

    #[test]
    fn edges_point_up_the_list_only() {
        for (at, (name, allowed)) in LAYERS.iter().enumerate() {
            for to in *allowed {
                assert!(LAYERS[..at].iter().any(|(above, _)| above == to), "{name} -> {to}");
            }
        }
    }

    #[test]
    fn an_edge_that_is_not_listed_is_refused() {
        assert!(complaint("tree", "wire").is_none());
        assert!(complaint("tree", "keeper").is_some());
        assert!(complaint("nobody", "wire").is_some());
    }
}
