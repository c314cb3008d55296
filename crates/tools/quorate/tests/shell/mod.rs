//! Tests `quorate shell` as a process: its output on stdout and stderr, its exit codes, and the
//! features that zkCli lacks. Everything else is compared with zkCli itself, in
//! `tests/interop/tours/shell`.

use super::{ServerProcess, command, run};
use serde_json::{Value, json};
use std::fs;
use std::io::{Read, Write};
use std::path::Path;
use std::process::Stdio;

/// A server, and a shell that is connected to it.
struct ShellFixture {
    served: ServerProcess,
    hosts: String,
    _dir: tempfile::TempDir,
}

/// The output of a command, and its exit code.
#[derive(Debug, PartialEq, Eq)]
struct ShellOutput {
    code: i32,
    out: String,
    err: String,
}

fn left(output: std::process::Output) -> ShellOutput {
    ShellOutput {
        code: output.status.code().unwrap(),
        out: String::from_utf8(output.stdout).unwrap(),
        err: String::from_utf8(output.stderr).unwrap(),
    }
}

impl ShellFixture {
    fn start() -> ShellFixture {
        let dir = tempfile::tempdir().unwrap();
        let process = ServerProcess::start(dir.path(), &[]);
        let hosts = format!("127.0.0.1:{}", process.port);
        ShellFixture { served: process, hosts, _dir: dir }
    }

    fn run(&self, words: &[&str]) -> ShellOutput {
        left(run(&[&["shell", "-server", &self.hosts], words].concat()))
    }

    /// Runs a command that must succeed, and returns its stdout.
    fn out(&self, words: &[&str]) -> String {
        let ShellOutput { code, out, err } = self.run(words);
        assert_eq!(code, 0, "{words:?}: {err}");
        out
    }

    /// Runs the shell with `lines` piped to its stdin.
    fn piped(&self, lines: &str) -> ShellOutput {
        let mut command = command(&["shell", "-server", &self.hosts]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        child.stdin.take().unwrap().write_all(lines.as_bytes()).unwrap();
        left(child.wait_with_output().unwrap())
    }

    /// Creates `/t` with nodes of every kind that an export must preserve.
    fn plant(&self) {
        for words in [
            &["create", "/t", "top"][..],
            &["create", "/t/null"],
            &["create", "/t/empty", ""],
            &["create", "/t/text", "caf\u{e9} \"quoted\"", "world:anyone:r,ip:127.0.0.1:cdrwa"],
            &["create", "/t/text/below", "x"],
            &["create", "/t/bytes"],
            &["set", "-b", "/t/bytes", "/wCA"],
        ] {
            self.out(words);
        }
    }
}

impl Drop for ShellFixture {
    fn drop(&mut self) {
        // Errors are ignored: the server may have exited already.
        let _ = self.served.child.kill();
        let _ = self.served.child.wait();
    }
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

#[test]
fn results_go_to_stdout_and_everything_else_to_stderr() {
    let shelled = ShellFixture::start();
    let ShellOutput { code, out, err } = shelled.run(&["create", "/a", "data"]);
    assert_eq!((code, out.as_str(), err.as_str()), (0, "", "Created /a\n"));
    let ShellOutput { code, out, err } = shelled.run(&["get", "/a"]);
    assert_eq!((code, out.as_str(), err.as_str()), (0, "data\n", ""));
    let ShellOutput { code, out, err } = shelled.run(&["get", "/none"]);
    let said = "Node does not exist: /none\n";
    assert_eq!((code, out.as_str(), err.as_str()), (1, "", said));
    let ShellOutput { code, out, err } = shelled.run(&["nosuch"]);
    assert_eq!((code, out.as_str()), (127, ""));
    assert!(err.contains("\n\tget [-s] [-w] [-b] [-x] path\n"), "{err}");
    assert!(err.ends_with("Command not found: Command not found nosuch\n"), "{err}");
    let ShellOutput { code, out, err } = shelled.run(&["-nosuch", "ls", "/"]);
    assert_eq!((code, out.as_str()), (2, ""));
    assert!(err.contains("unknown option -nosuch"), "{err}");
}

#[test]
fn a_pipe_gets_no_prompt_no_colours_and_the_last_exit_code() {
    let shelled = ShellFixture::start();
    let ShellOutput { code, out, err } = shelled.piped("create /a x\nget /none\nget /a\n");
    assert_eq!(code, 0);
    assert!(out.lines().any(|line| line == "x"), "{out}");
    assert!(err.contains("Node does not exist: /none"), "{err}");
    for text in [&out, &err] {
        assert!(!text.contains('\x1b') && !text.contains("[zk:"), "{text}");
    }
    assert_eq!(shelled.piped("get /a\nget /none\n").code, 1);
    assert_eq!(shelled.piped("get /none\nquit\nget /a\n").code, 1);
    assert_eq!(shelled.piped("get /a\nquit\n").code, 0);
}

#[test]
fn unreachable_server_fails_within_the_timeout() {
    let nobody = std::net::SocketAddr::from(([127, 0, 0, 1], test_env::free_port()));
    for more in [&["-waitforconnection"][..], &[]] {
        let hosts = nobody.to_string();
        let first = ["shell", "-server", hosts.as_str(), "-timeout", "300"];
        let ShellOutput { code, out, err } = left(run(&[&first, more, &["ls", "/"]].concat()));
        assert_eq!((code, out.as_str()), (1, ""));
        assert!(!err.is_empty());
    }
}

#[test]
fn data_that_is_no_text_goes_in_and_out_as_base64_and_out_as_a_hexdump() {
    let shelled = ShellFixture::start();
    shelled.out(&["create", "/a"]);
    shelled.out(&["set", "-b", "/a", "AP9oZWxsbw=="]);
    assert_eq!(shelled.out(&["get", "-b", "/a"]), "AP9oZWxsbw==\n");
    let dump = shelled.out(&["get", "-x", "/a"]);
    let row = "|00000000| 00 ff 68 65 6c 6c 6f                            |..hello         |";
    assert_eq!(dump.lines().nth(3), Some(row));
    let ShellOutput { code, err, .. } = shelled.run(&["set", "-b", "/a", "no base64"]);
    assert_eq!(code, 1);
    assert!(err.contains("invalid base64"), "{err}");
}

#[test]
fn a_subtree_is_drawn_and_searched() {
    let shelled = ShellFixture::start();
    shelled.plant();
    assert_eq!(
        shelled.out(&["tree", "/t"]),
        "/t\n├── bytes\n├── empty\n├── null\n└── text\n    └── below\n"
    );
    assert_eq!(shelled.out(&["tree", "-d", "1", "/t"]).lines().count(), 5);
    assert_eq!(shelled.out(&["find", "/t", "-name", "*t*"]), "/t\n/t/bytes\n/t/empty\n/t/text\n");
    assert_eq!(shelled.out(&["find", "/t", "-data", "quoted"]), "/t/text\n");
    assert_eq!(shelled.out(&["find", "/t", "-e"]), "");
    assert_eq!(shelled.run(&["find", "/none"]).code, 1);
    assert_eq!(shelled.run(&["tree", "-d", "x", "/t"]).code, 1);
    // With a chroot, the printed tree starts at the chroot.
    let hosts = format!("{}/t/text", shelled.hosts);
    assert_eq!(left(run(&["shell", "-server", &hosts, "tree"])).out, "/\n└── below\n");
}

#[test]
fn a_value_is_decided_once() {
    let shelled = ShellFixture::start();
    assert_eq!(shelled.out(&["decide", "/a/leader", "host 1"]), "host 1\n");
    assert_eq!(shelled.out(&["decide", "/a/leader", "host 2"]), "host 1\n");
    assert_eq!(shelled.out(&["decide", "/a/empty", ""]), "\n");
    let ShellOutput { code, out, err } = shelled.run(&["set", "/a/leader", "host 2"]);
    assert_eq!((code, &out[..], &err[..]), (1, "", "Insufficient permission : /a/leader\n"));
    shelled.out(&["create", "/open", "x"]);
    let ShellOutput { code, out, err } = shelled.run(&["decide", "/open", "y"]);
    let said = "/open: the node is writable, so it is not a decided value\n";
    assert_eq!((code, &out[..], &err[..]), (1, "", said));
    assert_eq!(shelled.run(&["decide", "/a/leader"]).code, 1);
}

#[test]
fn an_export_comes_back_byte_for_byte() {
    let shelled = ShellFixture::start();
    shelled.plant();
    let dir = tempfile::tempdir().unwrap();
    let (file, again) = (dir.path().join("export.json"), dir.path().join("again.json"));
    shelled.out(&["export", "/t", text(&file)]);
    let export: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
    let node = |path: &str| {
        let nodes = export["nodes"].as_array().unwrap();
        nodes.iter().find(|node| node["path"] == path).unwrap().clone()
    };
    let open = json!([{ "perms": 31, "scheme": "world", "id": "anyone" }]);
    assert_eq!(node("/null"), json!({ "path": "/null", "acl": open }));
    assert_eq!(node("/empty"), json!({ "path": "/empty", "text": "", "acl": open }));
    assert_eq!(node("/bytes"), json!({ "path": "/bytes", "base64": "/wCA", "acl": open }));
    assert_eq!(node("/text")["text"], "caf\u{e9} \"quoted\"");
    assert_eq!(node("/text")["acl"][1], json!({ "perms": 31, "scheme": "ip", "id": "127.0.0.1" }));

    // Import at another path, and then at the original path.
    shelled.out(&["import", text(&file), "/elsewhere"]);
    shelled.out(&["export", "/elsewhere", text(&again)]);
    let mut elsewhere: Value = serde_json::from_slice(&fs::read(&again).unwrap()).unwrap();
    assert_eq!(elsewhere["root"], "/elsewhere");
    elsewhere["root"] = json!("/t");
    assert_eq!(elsewhere, export);
    shelled.out(&["deleteall", "/t"]);
    shelled.out(&["import", text(&file)]);
    let printed: Value = serde_json::from_str(&shelled.out(&["export", "/t"])).unwrap();
    assert_eq!(printed, export);
}

#[test]
fn an_export_of_the_whole_tree_can_be_imported_into_another_server() {
    let (source, target) = (ShellFixture::start(), ShellFixture::start());
    source.plant();
    // This node comes after `/zookeeper` in the export.
    source.out(&["create", "/zz", "last"]);
    source.out(&["setquota", "-n", "100", "/t"]);
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("export.json");
    source.out(&["export", "/", text(&file)]);
    for import in [&["import", text(&file)][..], &["import", "-f", text(&file)]] {
        target.out(import);
        assert_eq!(target.out(&["export", "/"]), source.out(&["export", "/"]));
    }
}

#[test]
fn an_imported_queue_keeps_its_order() {
    let shell = ShellFixture::start();
    shell.out(&["create", "/queue"]);
    for _ in 0..3 {
        shell.run(&["create", "-s", "/queue/item-"]);
    }
    shell.out(&["delete", "/queue/item-0000000000"]);
    shell.out(&["delete", "/queue/item-0000000001"]);
    shell.out(&["create", "/queue/since-1700000000"]);
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("export.json");
    shell.out(&["export", "/queue", text(&file)]);
    shell.out(&["import", text(&file), "/copy"]);
    shell.out(&["create", "-s", "/copy/item-"]);
    assert_eq!(
        shell.out(&["ls", "/copy"]),
        "[item-0000000002, item-0000000003, since-1700000000]\n"
    );
}

#[test]
fn an_import_overwrites_only_on_request() {
    let shelled = ShellFixture::start();
    shelled.plant();
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("export.json");
    shelled.out(&["export", "/t", text(&file)]);
    shelled.out(&["set", "/t", "changed"]);
    let ShellOutput { code, err, .. } = shelled.run(&["import", text(&file)]);
    assert_eq!((code, err.as_str()), (1, "Node already exists: /t\n"));
    assert_eq!(shelled.out(&["get", "/t"]), "changed\n");
    shelled.out(&["import", "-f", text(&file)]);
    assert_eq!(shelled.out(&["get", "/t"]), "top\n");
    assert_eq!(shelled.out(&["get", "/t/null"]), "null\n");
    assert_eq!(shelled.out(&["get", "/t/empty"]), "\n");

    fs::write(&file, "{}").unwrap();
    assert_eq!(shelled.run(&["import", text(&file)]).code, 1);
    assert_eq!(shelled.run(&["import", "/no/such/file"]).code, 1);
}

#[test]
fn an_invalid_file_is_refused_before_the_first_write() {
    let shelled = ShellFixture::start();
    shelled.plant();
    let (before, dir) = (shelled.out(&["export", "/t"]), tempfile::tempdir().unwrap());
    let file = dir.path().join("export.json");
    let acl = |perms, scheme, id| json!([{ "perms": perms, "scheme": scheme, "id": id }]);
    let open = acl(31, "world", "anyone");
    for (node, cause) in [
        (json!({ "path": "/text", "data": "new", "acl": open }), "unknown field `data`"),
        (json!({ "path": "/text", "text": "a", "base64": "Yg==", "acl": open }), "both"),
        (json!({ "path": "/text", "base64": "?", "acl": open }), "base64"),
        (json!({ "path": "text", "acl": open }), "look like /a/b"),
        (json!({ "path": "", "acl": open }), "occurs twice"),
        (json!({ "path": "/none/child", "acl": open }), "/t/none is missing"),
        (json!({ "path": "/text", "acl": [] }), "the ACL is empty"),
        (json!({ "path": "/text", "acl": acl(99, "world", "anyone") }), "not 99"),
        (json!({ "path": "/text", "acl": acl(31, "World", "anyone") }), "refuses the ACL"),
        (json!({ "path": "/text", "acl": acl(31, "digest", "anna:x") }), "is hidden"),
    ] {
        let nodes = [json!({ "path": "", "text": "changed", "acl": open }), node];
        let export = json!({ "quorate_export": 1, "root": "/t", "nodes": nodes });
        fs::write(&file, export.to_string()).unwrap();
        let ShellOutput { code, err, .. } = shelled.run(&["import", "-f", text(&file)]);
        assert!(code == 1 && err.contains(cause), "{cause}: {err}");
        assert_eq!(shelled.out(&["export", "/t"]), before, "{cause}");
    }
    fs::write(&file, format!("\u{feff}{before}")).unwrap();
    shelled.out(&["import", "-f", text(&file)]);
}

#[test]
fn ephemeral_nodes_are_exported_on_request_and_never_imported() {
    let shelled = ShellFixture::start();
    let dir = tempfile::tempdir().unwrap();
    let (without, with) = (dir.path().join("without"), dir.path().join("with"));
    let lines = format!(
        "create /t\ncreate -e /t/e x\nexport /t {}\nexport -e /t {}\nfind /t -e\n",
        text(&without),
        text(&with)
    );
    let ShellOutput { code, out, err } = shelled.piped(&lines);
    assert_eq!(code, 0, "{err}");
    assert!(out.lines().any(|line| line == "/t/e"), "{out}");
    assert!(err.contains("1 ephemeral nodes were left out"), "{err}");
    let count = |file: &Path| {
        let export: Value = serde_json::from_slice(&fs::read(file).unwrap()).unwrap();
        export["nodes"].as_array().unwrap().len()
    };
    assert_eq!((count(&without), count(&with)), (1, 2));
    let ShellOutput { code, err, .. } = shelled.run(&["import", text(&with), "/u"]);
    assert_eq!(code, 0);
    assert!(err.contains("1 ephemeral nodes were left out"), "{err}");
    assert_eq!(shelled.out(&["tree", "/u"]), "/u\n");
}

#[test]
fn watch_follows_a_subtree_until_the_event_limit() {
    let shelled = ShellFixture::start();
    shelled.out(&["create", "/t"]);
    shelled.out(&["create", "/t/a"]);
    let mut watch = command(&["shell", "-server", &shelled.hosts, "watch", "-n", "3", "/t"]);
    let mut watch = watch.stdout(Stdio::piped()).spawn().unwrap();
    // The watch prints nothing before its first event, so keep making changes until it has seen
    // three.
    while watch.try_wait().unwrap().is_none() {
        shelled.out(&["set", "/t/a", "x"]);
    }
    let mut out = String::new();
    watch.stdout.take().unwrap().read_to_string(&mut out).unwrap();
    assert!(watch.wait().unwrap().success());
    assert_eq!(out.lines().count(), 3, "{out}");
    assert!(out.lines().all(|line| line.starts_with("NodeDataChanged /t/a 0x")), "{out}");
}
