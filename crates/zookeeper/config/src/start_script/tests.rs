//! Tests which flags a server gets from realistic scripts.

use expect_test::{Expect, expect};
use proptest::prelude::*;

use super::evaluate::ScriptEvaluator;
use super::{ScriptFile, StartScriptKind, client_flags};
use crate::{ConfigSources, Errors, LoadedConfig};

const JAVA_ENV: &str = "/conf/java.env";

fn load(environment: &[(&str, &str)], scripts: &[(&str, &str)]) -> Result<LoadedConfig, Errors> {
    load_by(StartScriptKind::ZooKeeper, environment, scripts)
}

fn load_by(
    script_kind: StartScriptKind,
    environment: &[(&str, &str)],
    scripts: &[(&str, &str)],
) -> Result<LoadedConfig, Errors> {
    let variable = |name: &str| {
        let found = environment.iter().find(|(known, _)| *known == name);
        found.map(|(_, value)| (*value).to_owned())
    };
    let script = |(path, text): &(&str, &str)| ((*path).to_owned(), Ok(text.as_bytes().to_vec()));
    let scripts: Vec<ScriptFile> = scripts.iter().map(script).collect();
    ConfigSources::new().start_script(&variable, &scripts, script_kind).config()
}

fn snap_count(environment: &[(&str, &str)], scripts: &[(&str, &str)]) -> u32 {
    load(environment, scripts).expect("flags are valid").config.storage.snapshot_after_txns
}

/// Checks the warnings of one script and the `snapCount` that results.
fn check(script: &str, expected: Expect) {
    let loaded = load(&[("JVMFLAGS", "-Dzookeeper.snapCount=5 -Xmx1g")], &[(JAVA_ENV, script)]);
    let loaded = loaded.expect("flags are valid");
    let warnings = loaded.warnings.iter().map(|warning| format!("{warning}\n"));
    let text: String = warnings.collect();
    expected.assert_eq(&format!("{text}snapCount={}", loaded.config.storage.snapshot_after_txns));
}

#[test]
fn flags_come_in_the_order_of_the_start_script() {
    let (server, both) = ("-Dzookeeper.snapCount=10", "-Dzookeeper.snapCount=11");
    assert_eq!(snap_count(&[("SERVER_JVMFLAGS", server)], &[]), 10);
    assert_eq!(snap_count(&[("JVMFLAGS", both)], &[]), 11);
    let environment = [("SERVER_JVMFLAGS", server), ("JVMFLAGS", both)];
    assert_eq!(snap_count(&environment, &[]), 11, "the last of two holds");
    let script = "export SERVER_JVMFLAGS=-Dzookeeper.snapCount=12";
    assert_eq!(snap_count(&environment, &[(JAVA_ENV, script)]), 11);
    assert_eq!(snap_count(&environment[..1], &[(JAVA_ENV, script)]), 12);
    let script = "JVMFLAGS=-Dzookeeper.snapCount=13";
    assert_eq!(snap_count(&environment, &[(JAVA_ENV, script)]), 13);
    let first = ("/conf/zookeeper-env.sh", "COUNT=14; JVMFLAGS=-Dzookeeper.snapCount=1");
    let second = (JAVA_ENV, "JVMFLAGS=\"$JVMFLAGS$COUNT\"");
    assert_eq!(snap_count(&environment, &[first, second]), 114);
}

#[test]
fn the_variables_of_the_jvm_and_of_kafka_count_in_their_order() {
    let order = [
        "JAVA_TOOL_OPTIONS",
        "JDK_JAVA_OPTIONS",
        "KAFKA_OPTS",
        "EXTRA_ARGS",
        "JVMFLAGS",
        "_JAVA_OPTIONS",
    ];
    let flags: Vec<String> =
        (10..16).map(|count| format!("-Dzookeeper.snapCount={count}")).collect();
    let environment: Vec<_> = order.into_iter().zip(flags.iter().map(String::as_str)).collect();
    for set in 1..=order.len() {
        let loaded = load_by(StartScriptKind::Kafka, &environment[..set], &[]).expect("valid");
        assert_eq!(loaded.config.storage.snapshot_after_txns, 9 + set as u32);
    }
    let script = "export JAVA_TOOL_OPTIONS='-Dzookeeper.snapCount=\"7\"'";
    assert_eq!(snap_count(&[], &[(JAVA_ENV, script)]), 7);
}

#[test]
fn ineffective_flags_cause_warnings() {
    let environment = [
        ("KAFKA_OPTS", "-Djava.security.auth.login.config=/jaas.conf"),
        ("KAFKA_HEAP_OPTS", "-Xmx1g"),
        ("JAVA_OPTS", "-Dzookeeper.skipACL=yes"),
        ("SERVER_JVMFLAGS", "-javaagent:/jmx.jar=secret @/more -Xmx1g"),
        ("JVMFLAGS", "-Dcom.sun.management.jmxremote.port=9999"),
    ];
    let loaded = load(&environment, &[(JAVA_ENV, "JMXPORT=9999\nZOO_LOG4J_PROP=INFO,ROLLINGFILE")])
        .expect("valid");
    let warnings: String = loaded.warnings.iter().map(|warning| format!("{warning}\n")).collect();
    expect![[r#"
        /conf/java.env line 1: JMXPORT is ignored, because there is no JMX; quorate.jmxExporterNames=true serves the JMX exporter's metrics to Prometheus
        /conf/java.env line 2: ZOO_LOG4J_PROP is ignored, as are log4j.properties and logback.xml; set the level with QUORATE_LOG, and the name of the file that zkServer.sh writes with ZOO_LOG_FILE
        KAFKA_OPTS: not read: if its flags are meant for this server, pass them in SERVER_JVMFLAGS
        JAVA_OPTS: not read: if its flags are meant for this server, pass them in SERVER_JVMFLAGS
        SERVER_JVMFLAGS: -javaagent:/jmx.jar is not loaded, because there is no JVM; quorate.jmxExporterNames=true serves the JMX exporter's metrics to Prometheus
        SERVER_JVMFLAGS: @/more is not read: pass its -D flags in SERVER_JVMFLAGS
        JVMFLAGS: -Dcom.sun.management.jmxremote.port is ignored, because there is no JMX; quorate.jmxExporterNames=true serves the JMX exporter's metrics to Prometheus
    "#]].assert_eq(&warnings);
}

#[test]
fn a_client_gets_its_flags_from_the_scripts() {
    let script =
        "CLIENT_JVMFLAGS=\"$CLIENT_JVMFLAGS -Db=2 -Dc=$(cat c)\"\nSERVER_JVMFLAGS=-Dd=$(cat d)";
    let variable = |name: &str| (name == "CLIENT_JVMFLAGS").then(|| "-Da=1".to_owned());
    let (values, warnings) = client_flags(&variable, &[(JAVA_ENV.to_owned(), Ok(script.into()))]);
    assert_eq!(values[0], ("CLIENT_JVMFLAGS", "-Da=1 -Db=2 ".to_owned()));
    assert!(
        matches!(&warnings[..], [warning] if warning.text.contains("-Dc is not read")),
        "{warnings:?}"
    );
}

#[test]
fn directory_autocreation_can_be_disabled() {
    let creates = |environment: &[(&str, &str)], script: &str| {
        let loaded = load(environment, &[(JAVA_ENV, script)]).expect("valid");
        assert_eq!(loaded.warnings, []);
        loaded.config.storage.dir_autocreate
    };
    assert!(creates(&[], "") && creates(&[("ZOO_DATADIR_AUTOCREATE_DISABLE", "")], ""));
    assert!(!creates(&[("ZOO_DATADIR_AUTOCREATE_DISABLE", "1")], ""));
    assert!(!creates(&[], "ZOO_DATADIR_AUTOCREATE_DISABLE=yes"));
}

#[test]
fn plain_assignments_are_followed() {
    for (script, count) in [
        ("# ours\nexport JVMFLAGS=\"-Xms2g -Dzookeeper.snapCount=21 $JVMFLAGS\"", 5),
        ("export JVMFLAGS=\"$JVMFLAGS -Dzookeeper.snapCount=22\" # more\r\n", 22),
        ("JVMFLAGS=\"${JVMFLAGS} \\\n  -Dzookeeper.snapCount=23 \\\r\n -Xmx2g\"\r\n", 23),
        ("JVMFLAGS+=' -Dzookeeper.snapCount=24'", 24),
        ("A=2 B=5; declare -x JVMFLAGS=-Dzookeeper.snapCount=$A$B", 25),
        ("JVMFLAGS=\"-Dzookeeper.snapCount=${COUNT:-26}\"", 26),
        ("JVMFLAGS=-Dzookeeper.snapCount=27 && echo set", 5),
        ("unset JVMFLAGS\nSERVER_JVMFLAGS=-Dzookeeper.snapCount=28", 28),
        ("JVMFLAGS='-Dzookeeper.snapCount=$COUNT'", 100_000),
        ("JVMFLAGS=-Dzookeeper.snapCount=1${ZOOCFGDIR}", 100_000),
        ("\u{feff}JVMFLAGS=-Dzookeeper.snapCount=29", 29),
    ] {
        let environment = [("JVMFLAGS", "-Dzookeeper.snapCount=5")];
        assert_eq!(snap_count(&environment, &[(JAVA_ENV, script)]), count, "{script}");
    }
}

#[test]
fn unevaluated_shell_code_warns_if_flags_could_be_lost() {
    check(
        "MEMORY=$(free -g | awk '{print $2}')\nexport JVMFLAGS=\"-Xmx${MEMORY}g $JVMFLAGS\"\n\
         if [ -f /x ]; then\n  JVMFLAGS=\"-Xms1g $JVMFLAGS\"\nfi\necho \"$JVMFLAGS\"",
        expect!["snapCount=5"],
    );
    check(
        "NAME=`hostname`\nJVMFLAGS=\"$JVMFLAGS\n -Dzookeeper.superUser=$NAME -Dzookeeper.snapCount=6\"",
        expect![[r#"
            /conf/java.env line 3: JVMFLAGS: -Dzookeeper.superUser is not read, because only a shell can evaluate it; write such flags literally, or pass them in the environment
            /conf/java.env line 3: zookeeper.snapCount: set twice; the last value is used
            snapCount=6"#]],
    );
    check(
        "if [ -n \"$A\" ]\nthen\n  JVMFLAGS=\"$JVMFLAGS -Dzookeeper.snapCount=7\"\nfi",
        expect![[r#"
            /conf/java.env line 3: JVMFLAGS: not read, because it depends on a condition; write such flags literally, or pass them in the environment
            snapCount=5"#]],
    );
    check(
        "[ -n \"$A\" ] && JVMFLAGS=-Dzookeeper.snapCount=7",
        expect![[r#"
        /conf/java.env line 1: JVMFLAGS: not read, because it depends on a condition; write such flags literally, or pass them in the environment
        snapCount=5"#]],
    );
    check(
        ". /etc/default/zookeeper\nJVMFLAGS=$(cat flags)",
        expect![[r#"
        /conf/java.env line 1: . is not run: flags that it sets are not read; write such flags literally, or pass them in the environment
        /conf/java.env line 2: JVMFLAGS: this value is not read, because only a shell can evaluate it; write such flags literally, or pass them in the environment
        snapCount=100000"#]],
    );
    check(
        "add() {\n JVMFLAGS=\"$JVMFLAGS $1\"\n}\nadd -Dzookeeper.snapCount=7",
        expect![[r#"
        /conf/java.env line 2: JVMFLAGS: not read, because it depends on a condition; write such flags literally, or pass them in the environment
        /conf/java.env line 4: add is not run: flags that it sets are not read; write such flags literally, or pass them in the environment
        snapCount=5"#]],
    );
    check(
        "JVMFLAGS=-Dzookeeper.snapCount=7\nA='open",
        expect![[r#"
        /conf/java.env line 2: cannot parse the quote, bracket or here-document (<<) that starts here: later flags are not read
        snapCount=7"#]],
    );
    check(
        "cat > x <<END\nJVMFLAGS=-Dzookeeper.snapCount=7\nEND",
        expect![[r#"
        /conf/java.env line 1: cannot parse the quote, bracket or here-document (<<) that starts here: later flags are not read
        snapCount=5"#]],
    );
    check(
        "JVMFLAGS=(-Dzookeeper.snapCount=7)",
        expect![[r#"
        /conf/java.env line 1: JVMFLAGS: this value is not read, because only a shell can evaluate it; write such flags literally, or pass them in the environment
        snapCount=100000"#]],
    );
}

#[test]
fn each_command_that_is_not_run_causes_a_warning() {
    check(
        "ID=$(hostname | tr -dc 0-9)\nmkdir -p /data 2>/dev/null\necho $ID >\"$DATA/myid\"\n\
         ulimit -n 100; umask 077\nPASSWORD=secret $HOME/fetch-keys --all >/dev/null 2>&1\n\
         [ -f /x ] || { echo 1; } >> /x",
        expect![[r#"
            /conf/java.env line 2: mkdir is not run; do that before the server starts
            /conf/java.env line 3: echo is not run, so $DATA/myid is not written; do that before the server starts
            /conf/java.env line 4: ulimit is not run; do that before the server starts
            /conf/java.env line 4: umask is not run; do that before the server starts
            /conf/java.env line 5: $HOME/fetch-keys is not run; do that before the server starts
            /conf/java.env line 6: a command is not run, so /x is not written; do that before the server starts
            snapCount=5"#]],
    );
}

#[test]
fn shell_syntax_without_an_effect_causes_no_warning() {
    check(
        "#!/bin/bash\nset -eu\necho starting >&2; echo x >/dev/null 2>&1\n\
         case $OS in\n  Linux|GNU) HEAP=1 ;;\n  *) : ;;\nesac\ncase $A in a|b) true;; esac\n\
         log() { echo \"$1\"; }\nfunction other {\n local A\n return\n}\n\
         for f in a b; do B=$f; done\nJVMFLAGS=-Dzookeeper.snapCount=7",
        expect!["snapCount=7"],
    );
}

#[test]
fn flags_in_a_case_are_read_with_a_warning() {
    check(
        "case $A in\n a) JVMFLAGS=-Dzookeeper.snapCount=7;;\nesac",
        expect![[r#"
            /conf/java.env line 2: JVMFLAGS: read although the pattern of its case is not checked; write such flags literally, or pass them in the environment
            snapCount=7"#]],
    );
}

#[test]
fn warnings_name_the_line_of_the_flag() {
    check(
        "export JVMFLAGS=\"\n -Dzookeeper.snapCount=x\n -Dzookeeper.foo=1\n -Dsnapcount=7\"",
        expect![[r#"
            /conf/java.env line 2: zookeeper.snapCount=x: not a whole number, so it is treated as unset (default 100000)
            /conf/java.env line 3: zookeeper.foo: unknown key, ignored
            /conf/java.env line 4: no effect, because there is no JVM: -Dsnapcount
            snapCount=100000"#]],
    );
    check(
        "JVMFLAGS='-Dzookeeper.skipACL=\"yes\" -Dzookeeper.readonlymode.enabled=true'",
        expect![[r#"
            /conf/java.env line 1: zookeeper.skipACL: the quotes are part of the value, as in ZooKeeper
            /conf/java.env line 1: zookeeper.readonlymode.enabled: unknown key, ignored; did you mean readonlymode.enabled?
            /conf/java.env line 1: zookeeper.skipACL="yes": read as no, because any value other than yes means no
            snapCount=100000"#]],
    );
}

#[test]
fn value_growth_is_bounded() {
    let script = format!(
        "A=0123456789\n{}JVMFLAGS=\"-Dzookeeper.snapCount=8 -Da=$A\"",
        "A=$A$A\n".repeat(5000)
    );
    check(
        &script,
        expect![[r#"
            /conf/java.env line 5002: JVMFLAGS: -Da is not read, because only a shell can evaluate it; write such flags literally, or pass them in the environment
            snapCount=8"#]],
    );
}

proptest! {
    #[test]
    fn any_script_is_read(script in "(JVMFLAGS|A|-D|if|fi|then|export| |=|[\\\\$(){}'\"`;&|<>#\n1]){0,40}") {
        let _ = load(&[("A", "-Da=b")], &[(JAVA_ENV, &script)]);
    }

    #[test]
    fn quoted_text_is_preserved(text in "[ -~]{0,30}") {
        let text = text.replace('\'', "");
        let script = format!("A='{text}'\nexport B=\"<$A>\" # text\n");
        let scripts = [(JAVA_ENV.to_owned(), Ok(script.into_bytes()))];
        let evaluator = ScriptEvaluator::evaluate_scripts(&|_| None, &scripts, &["JVMFLAGS"]);
        let value = evaluator.variable_value("B").into_iter().filter_map(|fragment| fragment.text);
        prop_assert_eq!(value.collect::<String>(), format!("<{text}>"));
        prop_assert_eq!(evaluator.into_warnings(), []);
    }
}

#[test]
fn variables_have_their_value_after_the_last_script() {
    let environment = |name: &str| (name == "HOME").then(|| "/home/zk".to_owned());
    let script = |name: &str, text: &str| (name.to_owned(), Ok(text.as_bytes().to_vec()));
    let scripts = [
        script("/c/zookeeper-env.sh", "ZOO_LOG_DIR=$HOME/logs\nZOOPIDFILE=$(date)\n"),
        script("/c/java.env", "export ZOO_LOG_DIR=\"$ZOO_LOG_DIR/new\"\n"),
    ];
    let after = |name| super::variable_after_scripts(&environment, &scripts, name);
    assert_eq!(after("ZOO_LOG_DIR"), "/home/zk/logs/new");
    assert_eq!(after("HOME"), "/home/zk");
    assert_eq!((after("ZOOPIDFILE"), after("ZOOCFG")), (String::new(), String::new()));
}
