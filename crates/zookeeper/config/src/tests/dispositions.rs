//! Tests that every key behaves according to its disposition, and that the table is consistent.

use super::*;
use crate::keys::KeyDefinition;

/// Returns a valid sample value for the key. The sample differs from the default. It also differs
/// from the key's `unless` value, which causes no warning even if the key is unimplemented.
fn sample(key: &KeyDefinition) -> String {
    let text = match key.kind {
        ValueType::Text if key.name == "authProvider.*" => SASL_PROVIDER,
        ValueType::Text if key.name == "metricsProvider.className" => PROMETHEUS,
        ValueType::Text if key.name == "quorate.totem.group" => "239.192.0.2:2889",
        ValueType::LenientBool if key.name == "ssl.clientHostnameVerification" => "true",
        ValueType::LenientBool if key.name == "ssl.allowReverseDnsLookup" => "true",
        ValueType::Int { max: 65_535, .. } => "4321",
        ValueType::Int { min: 3, max: 3, .. } => "3",
        ValueType::Int { .. } if key.name == "quorate.paxos.writeQuorum" => "3",
        ValueType::Int { .. } if key.name == "syncLimit" => "7",
        ValueType::Int { .. } if key.name == "quorate.memoryBudget" => "123m",
        ValueType::Int { .. } => "12345",
        ValueType::Ratio | ValueType::Decimal => "0.5",
        ValueType::StrictBool | ValueType::LenientBool => match key.fallback {
            DefaultValue::Is("true") | DefaultValue::Derived(_) => "false",
            DefaultValue::Is(_) | DefaultValue::Unset | DefaultValue::Required => "true",
        },
        ValueType::YesNo if key.fallback == DefaultValue::Is("yes") => "no",
        ValueType::YesNo => "yes",
        ValueType::Interval => "7h",
        ValueType::Path => "/sample/path",
        ValueType::Address => "sample.example",
        ValueType::Csv if key.name.ends_with("enabledProtocols") => "TLSv1.2",
        ValueType::Csv if key.name == "4lw.commands.whitelist" => "ruok",
        ValueType::Text if key.name == "X509AuthenticationProvider.superUser" => "CN=sample",
        ValueType::Secret if key.name.ends_with("superDigest") => {
            "super:lK75jTNcA+U9vtVEw5vB51mj/w4="
        }
        ValueType::Csv => "digest",
        ValueType::Choice(words) => words.last().expect("a choice has words"),
        ValueType::Text | ValueType::Secret => "sample",
        ValueType::Member => "d:1:2;4321",
    };
    text.to_owned()
}

fn sample_name(key: &KeyDefinition) -> String {
    key.name.replace('*', "4")
}

/// Whether a key matters only in an ensemble. `peerType` duplicates the role in a server line.
fn is_of_ensembles(key: &KeyDefinition) -> bool {
    let groups = keys::GROUPS.iter().filter(|group| group.title.starts_with("Ensemble"));
    groups.flat_map(|group| group.rows).any(|row| row == key)
}

/// The base file for testing a sample, including any other keys that the key needs to take effect.
fn base(key: &KeyDefinition, line: &str) -> Vec<u8> {
    let needs = match key.name {
        "quorate.cluster" | "quorate.hostsFile" | "quorate.join" | "quorate.leaseDriftPercent" => {
            &format!("engine=raft\n{SERVERS}")
        }
        name if name.starts_with("quorate.paxos.") => &format!("engine=paxos\n{SERVERS}"),
        "quorate.totem.transport" => &format!("engine=totem\n{SERVERS}"),
        name if name.starts_with("quorate.totem.") => &format!("{MULTICAST}{SERVERS}"),
        "sslQuorum" | "portUnification" => PEER_TLS,
        _ if is_of_ensembles(key) => SERVERS,
        "admin.needClientAuth" => "admin.forceHttps=true\n",
        "metricsProvider.className" => "",
        "metricsProvider.ssl.want.client.auth" => METRICS_THAT_WANT,
        name if name.starts_with("metricsProvider.ssl.") && !name.ends_with(".location") => {
            METRICS_STORES
        }
        name if name.starts_with("metricsProvider.") => METRICS,
        "secureClientPort" | "client.portUnification" => STORES,
        "secureClientPortAddress" => SECURE_PORT,
        "ssl.crl" => "ssl.crl.location=/c\n",
        "ssl.quorum.crl" => "ssl.quorum.crl.location=/c\n",
        name if name.starts_with("ssl.quorum.") && !name.ends_with(".location") => PEER_STORES,
        name if name.starts_with("ssl.") && !name.ends_with(".location") => STORES,
        "enforce.auth.enabled" => "enforce.auth.schemes=ip\n",
        "sessionRequireClientSASLAuth" => SASL_PROVIDER_LINE,
        "ensembleAuthName" => ENSEMBLE_PROVIDER,
        "enforce.auth.schemes" => "enforce.auth.enabled=true\nenforce.auth.schemes=ip\n",
        _ => "",
    };
    format!("dataDir=/d\nclientPort=2181\n{needs}{line}\n").into_bytes()
}

/// The metrics provider that opens a port.
const PROMETHEUS: &str = "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider";
/// An ensemble in which server 5 is an observer.
const SERVERS: &str = "initLimit=10\nsyncLimit=5\nserver.1=a:1:2\nserver.2=b:1:2\n\
    server.3=c:1:2\nserver.5=e:1:2:observer\n";
const MULTICAST: &str =
    "engine=totem\nquorate.totem.transport=udp\nquorate.totem.group=239.192.0.1:2889\n";
/// Prerequisite lines for the samples: the metrics provider and, below, the TLS stores.
pub(super) const METRICS: &str = "metricsProvider.className=\
    org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider\n";
const METRICS_STORES: &str = "metricsProvider.className=\
    org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider\n\
    metricsProvider.ssl.keyStore.location=/k\nmetricsProvider.ssl.trustStore.location=/t\n";
const METRICS_THAT_WANT: &str = "metricsProvider.className=\
    org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider\n\
    metricsProvider.ssl.need.client.auth=false\n";
const STORES: &str = "ssl.keyStore.location=/k\nssl.trustStore.location=/t\n";
const PEER_STORES: &str = "ssl.quorum.keyStore.location=/k\nssl.quorum.trustStore.location=/t\n";
const SECURE_PORT: &str =
    "secureClientPort=2281\nssl.keyStore.location=/k\nssl.trustStore.location=/t\n";
const PEER_TLS: &str = "initLimit=10\nsyncLimit=5\nserver.1=a:1:2\nserver.2=b:1:2\n\
    server.3=c:1:2\nssl.quorum.keyStore.location=/k\nssl.quorum.trustStore.location=/t\n";
const SASL_PROVIDER: &str = "org.apache.zookeeper.server.auth.SASLAuthenticationProvider";
const SASL_PROVIDER_LINE: &str =
    "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n";
const ENSEMBLE_PROVIDER: &str =
    "authProvider.1=org.apache.zookeeper.server.auth.EnsembleAuthenticationProvider\n";
/// Keys that are tested elsewhere, because they need other keys or files.
const ELSEWHERE: [&str; 22] = [
    "java.security.krb5.conf",
    "java.security.krb5.realm",
    "java.security.krb5.kdc",
    "security.auth_to_local",
    "kerberos.removeHostFromPrincipal",
    "kerberos.removeRealmFromPrincipal",
    "kinit",
    "server.realm",
    "quorum.auth.kerberos.servicePrincipal",
    "group.*",
    "weight.*",
    "dynamicConfigFile",
    "ssl.crl.location",
    "ssl.quorum.crl.location",
    "java.security.auth.login.config",
    "sasl.serverconfig",
    "SASLAuthenticationProvider.superPassword",
    "quorum.auth.enableSasl",
    "quorum.auth.learnerRequireSasl",
    "quorum.auth.serverRequireSasl",
    "quorum.auth.learner.saslLoginContext",
    "quorum.auth.server.saslLoginContext",
];

fn load(text: &[u8]) -> Result<LoadedConfig, Errors> {
    let observer = text.windows(9).any(|window| window == b"peerType=");
    ConfigSources::new().file("zoo.cfg", text).my_id(if observer { 5 } else { 1 }).config()
}

/// Returns the configuration with a key's sample value, and the warnings that the sample adds.
fn try_sample(key: &KeyDefinition, name: &str) -> Result<(Config, Vec<Warning>), Errors> {
    let line = properties::write_entry(name, &sample(key));
    let loaded = load(&base(key, &line))?;
    let repeats = |warning: &Warning| warning.text.contains("already set in line");
    let is_even = |warning: &Warning| warning.text.contains("tolerate no more failures");
    let warnings = loaded.warnings.into_iter().filter(|w| !repeats(w) && !is_even(w)).collect();
    Ok((loaded.config, warnings))
}

fn without_sample(key: &KeyDefinition) -> Config {
    let line = if key.name == "peerType" { "peerType=observer" } else { "" };
    load(&base(key, line)).expect("the base is valid").config
}

#[test]
fn honoured_keys_change_the_configuration_without_a_warning() {
    let rows = || {
        keys::all()
            .filter(|key| key.disposition == KeySupport::Honoured && !ELSEWHERE.contains(&key.name))
    };
    assert!(rows().count() > 60, "the table lost its honoured rows");
    for key in rows() {
        let (config, warnings) = try_sample(key, &sample_name(key)).expect(key.name);
        assert_eq!(warnings, [], "{}", key.name);
        assert_ne!(config, without_sample(key), "{} changes nothing", key.name);
    }
}

#[test]
fn inert_keys_have_no_effect_and_no_warning() {
    for key in keys::all().filter(|key| matches!(key.disposition, KeySupport::Inert(_))) {
        let (config, warnings) = try_sample(key, key.name).expect(key.name);
        assert_eq!((config, warnings), (without_sample(key), Vec::new()), "{}", key.name);
    }
}

#[test]
fn ignored_keys_change_nothing_and_give_one_warning() {
    for key in keys::all() {
        let KeySupport::Ignored { reason, unless } = key.disposition else { continue };
        let name = sample_name(key);
        let value = match (key.kind, unless) {
            // Only `true` is unimplemented for this key, so only `true` causes the warning.
            (ValueType::LenientBool, Some("false")) => "true".to_owned(),
            _ => sample(key),
        };
        let line = properties::write_entry(&name, &value);
        let loaded = load(&base(key, &line)).expect(key.name);
        assert_eq!(loaded.warnings.len(), 1, "{name}: {:?}", loaded.warnings);
        assert_eq!(loaded.warnings[0].text, format!("{name}: has no effect: {reason}"));
        let lines = base(key, "").split(|byte| *byte == b'\n').count() - 1;
        assert_eq!(loaded.warnings[0].at.line, u32::try_from(lines).ok(), "{name}");
        assert_eq!(loaded.config, without_sample(key), "{name}");
    }
}

#[test]
fn refused_keys_are_errors_that_say_why() {
    for key in keys::all().filter(|key| key.kind != ValueType::Member) {
        let KeySupport::Refused { reason, .. } = key.disposition else { continue };
        let name = sample_name(key);
        let errors = try_sample(key, &name).expect_err(key.name);
        assert_eq!(errors.0.len(), 1, "{name}: {errors}");
        let text = errors.to_string();
        assert!(text.contains(&format!(": {name}=")), "{text}");
        assert!(text.contains(reason) && text.contains("(allowed: "), "{text}");
    }
}

#[test]
fn values_matching_actual_behaviour_cause_no_warning() {
    let mut seen = 0;
    for key in keys::all() {
        let (KeySupport::Ignored { unless: Some(value), .. }
        | KeySupport::Refused { unless: Some(value), .. }) = key.disposition
        else {
            continue;
        };
        seen += 1;
        let line = properties::write_entry(key.name, value);
        let loaded = load(&base(key, &line)).expect(key.name);
        assert_eq!((loaded.warnings, loaded.config), (Vec::new(), without_sample(key)));
    }
    assert!(seen > 8, "only {seen} rows have such a value");
}

#[test]
fn a_key_has_the_names_that_zookeeper_reads() {
    for key in keys::all().filter(|key| !key.is_prefix_key()) {
        let prefixed = format!("zookeeper.{}", key.name);
        let is_here =
            |found: Option<(&KeyDefinition, &str)>| found.is_some_and(|(row, _)| row == key);
        assert!(is_here(keys::find_in_file(key.name)), "{}", key.name);
        assert!(!is_here(keys::find_in_file(&prefixed)), "the file adds the prefix: {prefixed}");
        let as_flags = [key.name, &prefixed].map(|name| is_here(keys::find_in_flags(name)));
        let expected = match key.spelling {
            KeySpelling::Own => [false, false],
            KeySpelling::Property | KeySpelling::OwnOrProperty => [false, true],
            KeySpelling::Bare => [true, false],
            KeySpelling::Either => [true, true],
        };
        assert_eq!(as_flags, expected, "{}", key.name);
        let on_command_line = is_here(keys::find_on_command_line(&prefixed));
        assert_eq!(on_command_line, key.spelling != KeySpelling::Own, "{}", key.name);
    }
}

#[test]
fn the_table_is_sound() {
    let mut names = BTreeSet::new();
    for key in keys::all() {
        assert!(names.insert(key.name), "{} has two rows", key.name);
        assert!(!key.help.ends_with('.') && !key.help.is_empty(), "{}", key.name);
        if let DefaultValue::Is(text) = key.fallback {
            assert!(crate::value::parse(key, text).is_ok(), "default of {}", key.name);
        }
    }
}

#[test]
fn help_and_compat_rows_come_from_the_table() {
    let help = keys::describe();
    let rows = keys::compat_rows();
    assert_eq!(rows.len(), keys::all().count());
    for (key, row) in keys::all().zip(&rows) {
        let begins = |line: &str| {
            let rest = line.strip_prefix("  ").and_then(|line| line.strip_prefix(key.name));
            rest.is_some_and(|rest| rest.starts_with([':', ' ']))
        };
        assert!(help.lines().any(begins), "{}", key.name);
        assert_eq!(row.matches(" | ").count(), 5, "{row}");
    }
    expect![[r#"
        Storage
          dataDir: a path; required
              Directory for snapshots, myid and the epoch files. Honoured.
          dataLogDir: a path; default: dataDir
              Directory for transaction logs. Honoured.
          autopurge.snapRetainCount: -2147483648 to 2147483647; default 3
              Snapshots that purging keeps; less than 3 becomes 3. Honoured.
          autopurge.purgeInterval: a whole number of hours, or one with ms, s, m, h or d; default 0
              Time between purges; 0 is off. Honoured."#]]
    .assert_eq(&help.lines().take(9).collect::<Vec<_>>().join("\n"));
    let some = |name: &str| rows.iter().find(|row| row.contains(&format!("`{name}`"))).cloned();
    let shown = ["tickTime", "jute.maxbuffer", "forceSync", "server.*", "client.portUnification"];
    let shown: Vec<String> = shown.iter().filter_map(|name| some(name)).collect();
    expect![[r#"
        | `tickTime` | - | 1 to 2147483647 milliseconds | default 3000 | Honoured | Base unit of time |
        | `jute.maxbuffer` | `jute.maxbuffer` | 1 to 2147483647 bytes | default 1048575 | Honoured | Maximum request size; must be the same on servers and clients |
        | `forceSync` | `zookeeper.forceSync` | yes or no | default yes | Honoured | Whether a write waits for fsync; with no, acknowledged data can be lost |
        | `server.*` | - | host:port:port[:role][;[host:]port] | no default | Honoured | A server of the ensemble; a single one runs standalone |
        | `client.portUnification` | `zookeeper.client.portUnification` | true or false | default false | Honoured | Accepts plaintext and TLS on clientPort |"#]].assert_eq(&shown.join("\n"));
}
