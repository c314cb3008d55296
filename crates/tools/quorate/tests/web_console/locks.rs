//! Which znodes count as the holders and waiters of locks.

use super::{Console, column};
use quorate_client::ZnodeMode;
use quorate_test::Server;
use serde_json::{Value, json};

fn contend(console: &Console, parent: &str, prefixes: &[&str]) {
    console.run(console.client.create(parent, ""));
    for prefix in prefixes {
        let create = console.client.create(&format!("{parent}/{prefix}"), "");
        console.run(create.mode(ZnodeMode::EphemeralSequential));
    }
}

/// The numbers of holders and waiters, and which contenders are uncertain.
fn states(console: &Console, path: &str) -> Value {
    let lock = console.ok("lock", json!({ "path": path }));
    json!([lock["holders"], lock["waiters"], column(&lock["contenders"], "isUncertain")])
}

#[test]
fn only_the_znodes_of_recipes_are_shown_as_locks() {
    let server = Server::with(&[("4lw.commands.whitelist", "*")]).unwrap();
    let console = Console::start(server.address(), &[]);
    let provider = "dubbo%3A%2F%2F10.0.0.1%3A20880%2Fshop.Stock%3Ftimestamp%3D170";
    contend(&console, "/providers", &[provider, provider]);
    contend(&console, "/lock", &[provider, "_c_a-lock-", "_c_b-lock-", "_c_c-lock-"]);

    let all = json!({ "text": "", "offset": 0 });
    let locks = console.until("locks", all, |it| it["hints"] == json!([]));
    assert_eq!((column(&locks["locks"], "path"), &locks["total"]), (json!(["/lock"]), &json!(1)));
    assert_eq!(column(&locks["locks"][0]["contenders"], "isHolder"), json!([true, false]));
    assert_eq!(states(&console, "/lock"), json!([1, 2, [false, false, false]]));
    assert_eq!(states(&console, "/providers"), json!([0, 0, []]));
    console.run(console.client.create("/providers/lock-2024010112", ""));
    assert_eq!(states(&console, "/providers"), json!([0, 0, []]));
}

#[test]
fn a_contender_is_uncertain_if_only_its_client_knows_its_state() {
    let server = Server::start().unwrap();
    let console = Console::start(server.address(), &[]);
    contend(&console, "/downgraded", &["a-__WRIT__", "b-__WRIT__", "c-__READ__"]);
    assert_eq!(states(&console, "/downgraded"), json!([1, 1, [false, false, true]]));

    contend(&console, "/pool", &[]);
    contend(&console, "/pool/leases", &["_c_a-lease-", "_c_b-lease-"]);
    assert_eq!(states(&console, "/pool/leases"), json!([2, 0, [false, false]]));
    contend(&console, "/pool/locks", &["_c_b-lock-"]);
    assert_eq!(states(&console, "/pool/leases"), json!([1, 0, [false, true]]));
}
