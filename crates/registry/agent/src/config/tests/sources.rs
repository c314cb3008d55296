//! Tests of flags, the environment, directories and the merge order.

use super::host;
use crate::config::{
    AgentConfigSources, Error, LoadedConfig, LogLevel, flag_takes_next_argument, is_consul_flag,
};
use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::symlink;

fn load(args: &[&str], env: &[(&str, &str)]) -> Result<LoadedConfig, Error> {
    let args: Vec<OsString> = args.iter().map(Into::into).collect();
    let env = |name: &str| env.iter().find(|pair| pair.0 == name).map(|pair| pair.1.to_owned());
    AgentConfigSources::parse(&args, &env)?.load(&host())
}

#[test]
fn flags_are_parsed_as_in_go() {
    let args = [
        "-node",
        "a",
        "--datacenter=West",
        "-ui",
        "-log-json=false",
        "-node-meta",
        "k:v:w",
        "-dev",
        "-read-replica",
    ];
    let LoadedConfig { config, warnings } = load(&args, &[]).unwrap();
    assert_eq!(
        (config.node_name.unwrap(), config.datacenter.unwrap()),
        ("a".into(), "west".into())
    );
    assert_eq!((config.ui, config.dev, config.log_json), (true, true, Some(false)));
    assert_eq!((&*config.node_meta["k"], config.log_level), ("v:w", Some(LogLevel::Debug)));
    assert!(
        warnings.len() == 1
            && warnings[0].to_string().starts_with("-read-replica: has no effect: ")
    );
    assert!(is_consul_flag("--config-dir=x") && !is_consul_flag("--name") && !is_consul_flag("ui"));
    assert_eq!(["-node", "-node=a", "-ui"].map(flag_takes_next_argument), [true, false, false]);
}

#[test]
fn wrong_flags_are_named() {
    for (args, expected) in [
        (&["-retry-jon=a"][..], "-retry-jon: unknown flag; did you mean retry-join?"),
        (&["-node"], "-node: needs a value"),
        (&["-ui", "true"], "argument 2: expected a flag"),
        (&["-http-port=x"], "-http-port: expected an integer"),
        (&["-hcl", "a ="], "-hcl:1:1: the key has no value"),
        (&["-config-dir", "/nonexistent"], "/nonexistent: cannot be read"),
    ] {
        let error = load(args, &[]).unwrap_err().to_string();
        assert!(error.starts_with(expected), "{error}");
    }
}

#[test]
fn sources_merge_in_consuls_order() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    fs::create_dir(path("..data")).unwrap();
    for (name, text) in [
        (
            "10.hcl",
            r#"retry_join = ["10"] domain = "10" node_meta { a = 10 b = 10 } bind_addr = "x""#,
        ),
        ("9.json", r#"{"retry_join": ["9"], "domain": "9", "node_meta": {"b": "9"}}"#),
        ("..data/z.hcl", r#"retry_join = ["z"] node_name = "z" alt_domain = "z""#),
        ("notes.txt", "not a configuration"),
    ] {
        fs::write(path(name), text).unwrap();
    }
    symlink("..data/z.hcl", path("z.hcl")).unwrap();
    let env = [
        ("CONSUL_CONFIG_DIR", directory.path().to_str().unwrap()),
        ("CONSUL_LOCAL_CONFIG", r#"{"retry_join": ["local"]}"#),
        ("CONSUL_BIND_INTERFACE", "eth0"),
        ("CONSUL_CLIENT", "-client=10.0.0.7"),
    ];
    let args = ["-hcl", r#"alt_domain = "hcl""#, "-alt-domain=flag", "-node=flag", "-join=flag"];
    let LoadedConfig { config, warnings } = load(&args, &env).unwrap();
    assert_eq!(config.retry_join, ["flag", "10", "9", "local", "z"]);
    assert_eq!(
        [config.domain, config.node_name, config.alt_domain].map(Option::unwrap),
        ["9", "flag", "hcl"]
    );
    assert_eq!(config.node_meta.values().collect::<Vec<_>>(), ["10", "9"]);
    assert_eq!(config.bind_addr, "10.0.0.5".parse().ok());
    assert_eq!(config.client_addr, Some(vec![[10, 0, 0, 7].into()]));
    assert!(warnings.len() == 1 && warnings[0].origin.file.ends_with("notes.txt"));
}

#[test]
fn each_load_reads_the_files_again() {
    let directory = tempfile::tempdir().unwrap();
    let (sources, file) =
        (AgentConfigSources::of_paths([directory.path()]), directory.path().join("a.hcl"));
    assert_eq!(sources.load(&host()).unwrap().config, crate::config::Config::default());
    fs::write(&file, "service {\n  port = = 1\n}").unwrap();
    let expected = format!("{}:2:10: expected a value", file.display());
    assert_eq!(sources.load(&host()).unwrap_err().to_string(), expected);
}
