//! Reading and changing znodes.

use super::{Console, acl, column, text};
use quorate_client::{Transaction, ZnodeMode};
use quorate_test::Server;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// More than the console lists at once.
const LARGE: usize = 10_500;

fn create_children(console: &Console, parent: &str, count: usize) {
    console.run(console.client.create(parent, ""));
    for numbers in Vec::from_iter(0..count).chunks(1_000) {
        let create = |multi: Transaction, n| {
            multi.create(&format!("{parent}/n{n}"), "", ZnodeMode::Persistent)
        };
        console.run(console.client.multi(numbers.iter().fold(Transaction::new(), create)));
    }
}

fn page(console: &Console, path: &str, after: &Value, filter: &str) -> (Vec<String>, Value) {
    let page = console.ok("children", json!({ "path": path, "after": after, "filter": filter }));
    (serde_json::from_value(column(&page["children"], "name")).unwrap(), page["next"].clone())
}

fn all_pages(console: &Console, path: &str, filter: &str) -> Vec<String> {
    let (mut names, mut after) = page(console, path, &Value::Null, filter);
    while !after.is_null() {
        let (more, next) = page(console, path, &after, filter);
        names.extend(more);
        after = next;
    }
    names
}

#[test]
fn a_large_parent_is_paged_searched_and_deleted() {
    let server = Server::start().unwrap();
    let console = Console::start(server.address(), &["--allow-writes"]);
    create_children(&console, "/small", 400);
    create_children(&console, "/large", LARGE);
    let small = all_pages(&console, "/small", "");
    assert!(small.is_sorted() && small.len() == 400);
    let sevens = all_pages(&console, "/large", "N7");
    assert_eq!((sevens.len(), BTreeSet::from_iter(&sevens).len()), (1_111, 1_111));

    // The listing continues with the next page even if the last children of the current page have
    // been deleted.
    let (first, after) = page(&console, "/large", &Value::Null, "");
    let second = page(&console, "/large", &after, "").0;
    for name in &first[198..] {
        console.run(console.client.delete(&format!("/large/{name}"), None));
    }
    assert_eq!(page(&console, "/large", &after, "").0, second);

    console.run(console.client.create("/large/n3/deep", "a Needle"));
    let mut search = json!({ "path": "/", "text": "needle", "inNames": true, "inValues": true });
    let (mut paths, mut visited) = (Vec::new(), 0);
    while paths.is_empty() || !search["resume"].is_null() {
        let found = console.ok("search", search.clone());
        paths.extend(column(&found["matches"], "path").as_array().unwrap().clone());
        visited += found["visited"].as_u64().unwrap();
        search["resume"] = found["next"].clone();
        assert!(!paths.is_empty() || !found["next"].is_null());
    }
    assert_eq!(paths, ["/large/n3/deep"]);
    assert_eq!(console.ok("count", json!({ "path": "/" }))["znodes"], visited);
    let largest = console.until("largest", json!({ "path": "/" }), |it| it["isComplete"] == true);
    assert_eq!(largest["subtrees"][0], json!({ "path": "/large", "znodes": LARGE }));

    let delete = |znodes: u64| json!({ "path": "/large", "znodes": znodes });
    assert_eq!(console.failure("delete", delete(LARGE as u64 - 1)), "conflict");
    let mut remaining = LARGE as u64;
    while remaining > 0 {
        let step = console.ok("delete", delete(remaining));
        remaining -= step["deleted"].as_u64().unwrap();
        assert_eq!(step["isDone"], remaining == 0);
    }
    assert_eq!(all_pages(&console, "/", ""), ["small", "zookeeper"]);
    for path in ["/", "/zookeeper/quota"] {
        assert_eq!(console.failure("delete", json!({ "path": path, "znodes": 999 })), "invalid");
    }
}

#[test]
fn an_edit_needs_the_version_that_the_user_has_seen() {
    let server = Server::start().unwrap();
    let console = Console::start(server.address(), &["--allow-writes"]);
    let create = json!({ "path": "/a", "value": text("1"), "acl": acl("world", "anyone") });
    let czxid = console.ok("create", create.clone())["czxid"].clone();
    let edit =
        |value: &str| json!({ "path": "/a", "value": text(value), "czxid": czxid, "version": 0 });
    assert_eq!(console.failure("setData", edit(&"x".repeat(1 << 20))), "invalid");
    console.ok("setData", edit("2"));
    assert_eq!(console.failure("setData", edit("3")), "conflict");
    console.run(console.client.delete("/a", None));
    console.ok("create", create);
    assert_eq!(console.failure("setData", edit("4")), "conflict");
    assert_eq!(console.run(console.client.get("/a")).0, "1");
}

#[test]
fn a_subtree_survives_export_import_and_copy() {
    let server = Server::start().unwrap();
    let console = Console::start(server.address(), &["--allow-writes"]);
    let client = &console.client;
    console.run(client.create("/a", "").null_data());
    console.run(client.create("/a/b", vec![0, 255]));
    console.run(client.create("/a/b-", "größe\r\n"));
    console.run(client.create("/a/b/c", vec![b'x'; 900_000]));
    console.run(client.create("/a/gone", "").mode(ZnodeMode::Ephemeral));
    let export = |path: &str| console.ok("export", json!({ "path": path }));
    let original = export("/a");
    assert_eq!((&original["znodes"], &original["ephemerals"]), (&json!(4), &json!(1)));
    let file = original["file"].as_str().unwrap();
    let import =
        |file: &str, overwrite| json!({ "path": "/i", "file": file, "overwrite": overwrite });

    for broken in [&file[..99], &file.replace("/b/c", "/z/c"), &file.replace("cdrwa", "x")] {
        assert_eq!(console.failure("import", import(broken, false)), "invalid");
    }
    assert_eq!(console.ok("planImport", import(file, false))["created"], 4);
    assert_eq!(console.run(client.exists("/i")), None);
    console.ok("import", import(file, false));
    console.run(client.set("/i/b", "changed", None));
    assert_eq!(console.ok("import", import(file, false))["kept"], 1);
    assert_eq!(console.ok("import", import(file, true))["changed"], 1);
    assert_eq!(console.failure("copy", json!({ "from": "/a", "to": "/i" })), "conflict");
    console.ok("copy", json!({ "from": "/a", "to": "/a/b/inner" }));
    for path in ["/i", "/a/b/inner"] {
        let moved = file.replace(r#""source": "/a""#, &format!(r#""source": "{path}""#));
        assert!(moved != file && export(path)["file"] == moved, "{path}");
        assert_eq!(console.run(client.get_or_null(path)).0, None);
    }
    assert!(!export("/")["file"].as_str().unwrap().contains("zookeeper"));
}

#[test]
fn null_differs_from_empty_and_names_match_decoded() {
    let server = Server::start().unwrap();
    let console = Console::start(server.address(), &[]);
    console.run(console.client.create("/a", "text"));
    console.run(console.client.create("/a/empty", ""));
    console.run(console.client.create("/a/null%3A1", "").null_data());
    for (path, is_null) in [("/a", false), ("/a/empty", false), ("/a/null%3A1", true)] {
        assert_eq!(console.ok("node", json!({ "path": path }))["isNull"], is_null, "{path}");
    }
    let listing = console.ok("children", json!({ "path": "/a", "filter": "" }));
    assert_eq!(column(&listing["children"], "isNull"), json!([false, true]));

    assert_eq!(all_pages(&console, "/a", "L:1"), ["null%3A1"]);
    let search = json!({ "path": "/a", "text": "l:1", "inNames": true, "inValues": false });
    console.until("search", search, |it| column(&it["matches"], "path") == json!(["/a/null%3A1"]));
}
