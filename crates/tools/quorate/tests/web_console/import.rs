//! A preview predicts what the import does.

use super::{Console, acl, column, text};
use quorate_client::ZnodeMode;
use quorate_test::Server;
use serde_json::{Value, json};

/// The default of `jute.maxbuffer`.
const REQUEST_BYTES_MAX: usize = 0xf_ffff;

/// An entry of a file: a znode that is open to all, with this text or with null data.
fn open(text: Option<&str>) -> Value {
    json!({ "text": text, "acl": acl("world", "anyone") })
}

fn read_only() -> Value {
    json!([{ "scheme": "world", "id": "anyone", "permissions": "r" }])
}

/// The arguments of an import. The file has no source, like those of the release 19ecdff3.
fn request(path: &str, znodes: &Value) -> Value {
    let file = json!({ "format": "quorate-znodes-1", "znodes": znodes }).to_string();
    json!({ "path": path, "file": file, "overwrite": true })
}

/// Adds more znodes than fit into one multi. They sort before names that begin with a letter.
fn padded(mut znodes: Value) -> Value {
    for number in 0..600 {
        znodes[format!("/{number}")] = open(None);
    }
    znodes
}

fn previewed(console: &Console, mut request: Value) -> Value {
    request["fingerprint"] = console.ok("planImport", request.clone())["fingerprint"].take();
    request
}

fn whole_tree(console: &Console) -> Value {
    console.ok("export", json!({ "path": "/" }))
}

#[test]
fn a_preview_names_what_happens_to_each_znode() {
    let server = Server::start().unwrap();
    let console = Console::start(server.address(), &["--allow-writes"]);
    let client = &console.client;
    console.run(client.create("/a", "same"));
    console.run(client.create("/a/empty", ""));
    console.run(client.create("/a/live", "old").mode(ZnodeMode::Ephemeral));
    let znodes = json!({
        "": open(Some("same")), "/empty": open(None), "/live": open(Some("new")), "/b": open(None),
    });
    let (mut request, before) = (request("/a", &znodes), whole_tree(&console));

    for (overwrite, differing) in [(false, "keep"), (true, "overwrite")] {
        request["overwrite"] = json!(overwrite);
        let rows = &console.ok("planImport", request.clone())["znodes"];
        assert_eq!(column(rows, "path"), json!(["/a/empty", "/a/live", "/a/b", "/a"]));
        assert_eq!(column(rows, "action"), json!([differing, differing, "create", "unchanged"]));
        assert_eq!(column(rows, "isEphemeral"), json!([false, true, false, false]));
    }
    assert_eq!(whole_tree(&console), before);
    let done = console.ok("import", previewed(&console, request));
    assert_eq!(done, json!({ "created": 1, "changed": 2, "unchanged": 1, "kept": 0 }));
    assert_eq!(console.run(client.get_or_null("/a/empty")).0, None);
}

#[test]
fn a_znode_with_another_acl_is_not_called_equal() {
    let server = Server::start().unwrap();
    let console = Console::start(server.address(), &["--allow-writes"]);
    let with_digest = |id: &str| json!([read_only()[0], acl("digest", id)[0]]);
    console.run(console.client.create("/a", "same"));
    let guarded = json!({ "path": "/guarded", "value": text("same"), "acl": with_digest("u:abc") });
    console.ok("create", guarded);
    let reordered = json!([{ "scheme": "world", "id": "anyone", "permissions": "awrdc" }]);
    for (path, value, acl, action, has_other_acl) in [
        ("/a", "same", reordered, "unchanged", Some(false)),
        ("/a", "same", read_only(), "keep", Some(true)),
        ("/a", "new", read_only(), "overwrite", Some(true)),
        // The server hides the digest from this client.
        ("/guarded", "same", with_digest("u:abc"), "unchanged", None),
        ("/guarded", "same", with_digest("other:abc"), "keep", Some(true)),
    ] {
        let znodes = json!({ "": { "text": value, "acl": acl } });
        let row = &console.ok("planImport", request(path, &znodes))["znodes"][0];
        assert_eq!((&row["action"], &row["hasOtherAcl"]), (&json!(action), &json!(has_other_acl)));
    }
}

#[test]
fn a_preview_fails_if_the_import_would_be_refused() {
    let server = Server::with(&[("enforceQuota", "true")]).unwrap();
    let console = Console::start(server.address(), &["--allow-writes"]);
    let client = &console.client;
    console.ok("create", json!({ "path": "/fixed", "value": text("1"), "acl": read_only() }));
    console.run(client.create("/a", ""));
    console.run(client.create("/a/live", "").mode(ZnodeMode::Ephemeral));
    console.run(client.create("/small", ""));
    console.run(client.create("/zookeeper/quota/small", ""));
    let limits = "count=-1,bytes=-1=;byteHardLimit=5;countHardLimit=-1";
    console.run(client.create("/zookeeper/quota/small/zookeeper_limits", limits));
    console.run(client.create("/zookeeper/quota/small/zookeeper_stats", "count=0,bytes=0"));

    let one = json!({ "": open(Some("too large")) });
    let invalid = json!({ "": open(None), "/z": { "acl": acl("ip", "nowhere") } });
    let below_live = json!({ "": open(None), "/live": open(None), "/live/b": open(None) });
    let before = whole_tree(&console);
    for (path, znodes, kind, message) in [
        ("/no/b", one.clone(), "notFound", "/no: the parent does not exist"),
        ("/fixed", one.clone(), "denied", "/fixed: the ACL does not allow"),
        ("/fixed/b", one.clone(), "denied", "/fixed/b: the ACL of /fixed does not allow"),
        ("/a/live/b", one.clone(), "invalid", "/a/live/b: its parent is ephemeral"),
        ("/small/b", one, "invalid", "/small/b: refused by the server: Quota"),
        ("/a", padded(below_live), "invalid", "/a/live/b: its parent is ephemeral"),
        ("/new", padded(invalid), "invalid", "/new/z: the servers do not accept its ACL"),
    ] {
        for call in ["planImport", "import"] {
            let failure = &console.call(call, &request(path, &znodes))["failure"];
            let is_named = failure["message"].as_str().is_some_and(|it| it.starts_with(message));
            assert!(failure["kind"] == kind && is_named, "{call} {message}: {failure}");
            assert!(whole_tree(&console) == before, "{call} {message}");
        }
    }
}

#[test]
fn a_read_only_parent_is_imported_and_copied_with_its_children() {
    let server = Server::start().unwrap();
    let mut console = Console::start(server.address(), &["--allow-writes"]);
    let closed = json!({ "acl": read_only() });
    let small = json!({ "": closed, "/z": closed, "/z/b": open(None) });
    // The child is in a later multi than its parent.
    let mut large = padded(small.clone());
    (0..600).for_each(|number| large[format!("/z-{number}")] = open(None));
    for (path, znodes) in [("/anonymous", &small), ("/large", &large), ("/logged-in", &small)] {
        if path == "/logged-in" {
            let login = json!({ "scheme": "digest", "user": "alice", "password": "secret" });
            console.credentials = json!({ "login": console.ok("logIn", login)["login"] });
        }
        console.ok("import", previewed(&console, request(path, znodes)));
        console.ok("copy", json!({ "from": path, "to": format!("{path}-copy") }));
        for top in [path.to_owned(), format!("{path}-copy")] {
            let acl_of =
                |below| console.ok("node", json!({ "path": top.clone() + below }))["acl"].take();
            assert_eq!(
                ["", "/z", "/z/b"].map(acl_of),
                [read_only(), read_only(), acl("world", "anyone")]
            );
        }
    }
}

#[test]
fn an_export_counts_the_znodes_with_hidden_digests() {
    let server = Server::start().unwrap();
    let console = Console::start(server.address(), &["--allow-writes"]);
    assert_eq!(whole_tree(&console)["hiddenDigests"], 0);
    let acl = json!([read_only()[0], acl("digest", "alice:hash")[0]]);
    console.ok("create", json!({ "path": "/a", "value": text("1"), "acl": acl }));
    assert_eq!(whole_tree(&console)["hiddenDigests"], 1);
}

#[test]
fn a_preview_accepts_what_the_servers_accept() {
    let server = Server::with(&[("skipACL", "yes")]).unwrap();
    let console = Console::start(server.address(), &["--allow-writes"]);
    // The largest value that fits leaves no room for its ancestors in the same multi.
    let largest = "x".repeat(REQUEST_BYTES_MAX - 48 - "/a/z/b".len() - 23);
    let znodes =
        json!({ "": { "acl": read_only() }, "/z": open(None), "/z/b": open(Some(&largest)) });
    let request = previewed(&console, request("/a", &padded(znodes)));
    assert_eq!(console.run(console.client.exists("/a")), None);
    assert_eq!(console.ok("import", request)["created"], 603);
    assert_eq!(console.ok("stat", json!({ "path": "/a/z/b" }))["dataLength"], largest.len());
}

#[test]
fn an_import_fails_if_its_preview_is_outdated() {
    let server = Server::start().unwrap();
    let console = Console::start(server.address(), &["--allow-writes"]);
    let client = &console.client;
    console.run(client.create("/a", "same"));
    console.run(client.create("/a/old", "1"));
    let znodes = json!({ "": open(Some("same")), "/old": open(None), "/new": open(None) });
    let changes: [&dyn Fn(); 4] = [
        &|| _ = console.run(client.set("/a/old", "2", None)),
        &|| _ = console.run(client.create("/a/new", "by another client")),
        &|| _ = console.run(client.set("/a", "different", None)),
        &|| console.run(client.delete("/a/old", None)),
    ];
    for change in changes {
        let request = previewed(&console, request("/a", &znodes));
        change();
        let before = whole_tree(&console);
        assert_eq!(console.failure("import", request), "conflict");
        assert_eq!(whole_tree(&console), before);
    }
    let request = previewed(&console, request("/a", &znodes));
    console.run(client.create("/a/unrelated", ""));
    console.ok("import", request);
}

#[test]
fn a_read_only_console_previews_without_a_transaction() {
    let server = Server::start().unwrap();
    let console = Console::start(server.address(), &[]);
    console.ok("stat", json!({ "path": "/" }));
    let zxid = |path| console.run(console.client.create(path, "")).stat.czxid;
    let before = zxid("/before");
    assert_eq!(console.ok("planImport", request("/a", &json!({ "": open(None) })))["created"], 1);
    assert_eq!(zxid("/after"), before + 1);
}

#[test]
fn a_warning_names_a_queue_whose_new_entries_would_collide() {
    let server = Server::start().unwrap();
    let console = Console::start(server.address(), &["--allow-writes"]);
    let queue = |first: u32| {
        let mut znodes = json!({ "": open(None) });
        for number in first..first + 2 {
            znodes[format!("/entry-{number:010}")] = open(None);
        }
        znodes
    };
    let next_name = |parent: &str| {
        let create = console.client.create(&format!("{parent}/entry-"), "");
        console.runtime.block_on(create.mode(ZnodeMode::PersistentSequential).into_future())
    };
    assert_eq!(console.ok("import", request("/whole", &queue(0)))["warning"], Value::Null);
    assert!(next_name("/whole").is_ok());
    // The counter of an existing parent includes its earlier children.
    assert_eq!(console.ok("planImport", request("/whole", &queue(3)))["warning"], Value::Null);

    let consumed = request("/consumed", &queue(1));
    let copy = json!({ "from": "/consumed", "to": "/copy" });
    for (call, arguments, path) in [
        ("planImport", consumed.clone(), "/consumed"),
        ("import", consumed, "/consumed"),
        ("copy", copy, "/copy"),
    ] {
        let warning = console.ok(call, arguments)["warning"].to_string();
        assert!(warning.contains(&format!("children of {path} have")), "{warning}");
    }
    assert_eq!(next_name("/consumed").err(), Some(quorate_client::Error::NodeExists));
}
