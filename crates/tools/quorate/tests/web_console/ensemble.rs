//! The state of an ensemble while its members stop.

use super::{Console, column};
use quorate_test::Ensemble;
use serde_json::{Value, json};

#[test]
fn the_advice_follows_a_leader_change_and_a_lost_quorum() {
    let mut ensemble = Ensemble::start().unwrap();
    let console = Console::start(ensemble.address(), &[]);
    let with_roles = |wanted: [&str; 3]| {
        console.until("ensemble", json!({}), |overview| {
            let mut roles = column(&overview["members"], "role").as_array().unwrap().clone();
            roles.sort_by_key(Value::to_string);
            roles == wanted && (wanted[1] != "follower" || overview["health"] == "healthy")
        })
    };
    let leader = |overview: &Value| {
        overview["members"]
            .as_array()
            .unwrap()
            .iter()
            .position(|it| it["role"] == "leader")
            .unwrap()
    };
    let healthy = with_roles(["follower", "follower", "leader"]);
    // The leader may restart once the followers have tested the link between them.
    console.until("ensemble", json!({}), |overview| {
        column(&overview["members"], "mayRestart") == json!([true, true, true])
    });

    let first = leader(&healthy);
    ensemble.stop(first);
    let degraded = with_roles(["follower", "leader", "unreachable"]);
    assert_eq!(degraded["members"][first]["isStale"], true);
    assert_eq!(degraded["members"][leader(&degraded)]["mayRestart"], false);
    let cause = format!("lost leader {}", healthy["members"][first]["id"].as_str().unwrap());
    let causes = |overview: &Value| column(&overview["elections"], "cause").to_string();
    console.until("ensemble", json!({}), |overview| causes(overview).contains(&cause));

    ensemble.stop(leader(&degraded));
    let down = with_roles(["notServing", "unreachable", "unreachable"]);
    assert_eq!(down["health"], "down", "{down}");
    assert!(down["problems"].to_string().contains("has no quorum: it is"), "{down}");
    console.ok("logIn", json!({ "scheme": "digest", "user": "u", "password": "p" }));
    assert_eq!(console.failure("node", json!({ "path": "/" })), "unavailable");
}
