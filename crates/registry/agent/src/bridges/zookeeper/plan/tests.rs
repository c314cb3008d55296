//! Tests of plans for fleets in which some programs register in the ensemble and others in the
//! registry.

use super::{BridgeSyncPlan, ORIGIN_META_KEY, ZnodeWrite, plan_sync};
use crate::bridges::zookeeper::BridgeTarget;
use registry::model::{Node, ServiceInstance};
use registry::view::{InstanceView, NodeView};
use std::sync::Arc;

fn instance(host: &str, service: &str, meta: &[(&str, &str)]) -> InstanceView {
    let znode = Node { address: format!("10.0.0.{}", host.len()), ..Node::default() };
    let node = NodeView {
        name: host.to_owned(),
        node: znode,
        presence: None,
        since: base::Time::ZERO,
        checks: Vec::new(),
        status: registry::model::Status::Passing,
        created: 1,
        modified: 1,
    };
    let meta = meta.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    let service = ServiceInstance {
        name: service.to_owned(),
        port: 80,
        meta: meta.collect(),
        ..ServiceInstance::default()
    };
    InstanceView {
        node: Arc::new(node),
        id: "1".to_owned(),
        service,
        checks: Vec::new(),
        note_check: None,
        status: registry::model::Status::Passing,
        is_vanished: false,
        owner: host.to_owned(),
        created: 1,
        modified: 1,
    }
}

fn target(text: &str) -> BridgeTarget {
    text.parse().expect("it is good")
}

/// Returns the plan for these znodes, and the znodes that exist after it is applied.
fn run(
    to: &str,
    nodes: &[(String, String)],
    registered: &[(&InstanceView, bool)],
) -> (BridgeSyncPlan, Vec<(String, String)>) {
    let bytes = nodes.iter().map(|(path, data)| (&**path, data.as_bytes()));
    let plan = plan_sync(&target(to), bytes, registered);
    let mut after = nodes.to_vec();
    for write in &plan.writes {
        match write {
            ZnodeWrite::Create(path, data) => {
                assert!(after.iter().all(|(other, _)| other != path), "{path} is there");
                let (parent, _) = path.rsplit_once('/').expect("a path");
                assert!(after.iter().any(|(other, _)| other == parent), "{parent} is not there");
                after.push((path.clone(), data.clone()));
            }
            ZnodeWrite::Set(path, data) => {
                let node = after.iter_mut().find(|(other, _)| other == path);
                node.expect("it is there").1.clone_from(data);
            }
            ZnodeWrite::Delete(path) => after.retain(|(other, _)| other != path),
        }
    }
    (plan, after)
}

fn native(path: &str, address: &str) -> (String, String) {
    let data = format!(r#"{{"name":"n","id":"i","address":"{address}","port":80}}"#);
    (path.to_owned(), data)
}

#[test]
fn missing_instances_are_copied_both_ways_and_never_copied_back() {
    let to = "curator:/s";
    let directory = ("/s".to_owned(), String::new());
    let nodes = [directory, ("/s/shop".to_owned(), String::new()), native("/s/shop/a", "10.9.9.9")];
    let own = instance("web", "mail", &[]);
    let (first, after) = run(to, &nodes, &[(&own, true)]);
    let imported = &first.imports[0];
    assert_eq!((first.imports.len(), &*imported.id), (1, "shop/a"));
    assert_eq!(imported.service.meta[ORIGIN_META_KEY], to);
    let (path, data) = after.last().expect("it was written");
    assert_eq!(path, "/s/mail/quorate~web~1");
    assert!(data.contains(r#""address":"10.0.0.3","port":80"#), "{data}");

    // The registry now has the import, and the ensemble has the bridge's znode.
    let bridged = instance("curator:/s", "shop", &[(ORIGIN_META_KEY, to)]);
    let (second, again) = run(to, &after, &[(&own, true), (&bridged, true)]);
    assert_eq!((second.imports, second.writes, again), (first.imports, Vec::new(), after.clone()));

    let (third, _) = run(to, &after, &[(&own, false), (&bridged, true)]);
    assert_eq!(third.writes, [ZnodeWrite::Delete(path.clone())], "it does not work any more");
}

#[test]
fn an_instance_on_both_sides_is_not_bridged() {
    let nodes = [("/s".to_owned(), String::new()), native("/s/shop/a", "10.0.0.3")];
    for is_offered in [true, false] {
        let (plan, _) = run("curator:/s", &nodes, &[(&instance("web", "shop", &[]), is_offered)]);
        assert!(plan.imports.is_empty() && plan.writes.is_empty(), "{plan:?}");
        assert!(plan.moved.contains("shop/a"));
    }
}

#[test]
fn only_dubbo_providers_are_exported_with_their_parameters() {
    let directory = [("/dubbo".to_owned(), String::new())];
    let shop = instance("web", "com.acme.Shop", &[("dubbo-protocol", "tri"), ("dubbo-group", "g")]);
    let (_, after) =
        run("dubbo:/dubbo", &directory, &[(&shop, true), (&instance("a", "b", &[]), true)]);
    let paths: Vec<&str> = after.iter().map(|(path, _)| &**path).collect();
    let url = "tri%3A%2F%2F10.0.0.3%3A80%2Fcom.acme.Shop%3Fcategory%3Dproviders%26dynamic%3Dfalse%26\
               group%3Dg%26interface%3Dcom.acme.Shop%26quorate.bridged%3Dtrue%26side%3Dprovider%26\
               weight%3D100";
    let node = format!("/dubbo/com.acme.Shop/providers/{url}");
    let directories = ["/dubbo", "/dubbo/com.acme.Shop", "/dubbo/com.acme.Shop/providers"];
    assert_eq!(paths, [&directories[..], &[&*node]].concat());
    let (again, _) = run("dubbo:/dubbo", &after, &[(&shop, true)]);
    assert_eq!(again, BridgeSyncPlan::default());
    // A program registers itself in the ensemble. Its URL is the one that the bridge wrote, without
    // the bridge's marker.
    let own = node.replace("%26quorate.bridged%3Dtrue", "");
    let (moved, _) = run("dubbo:/dubbo", &[directory[0].clone(), (own, String::new())], &[]);
    assert_eq!(moved.imports[0].service.meta["dubbo-group"], "g");
}

#[test]
fn malformed_names_and_data_do_not_break_the_bridge() {
    let path = "/s/com.acme.Shop/providers/dubbo%3A%2F%2F10.0.0.7%3A20880%2Fa%3Fb%3Dc%26weight%3D1";
    let (_, data) = native("", "10.0.0.7");
    let mut rng = base::Rng::new(1);
    for _ in 0..20_000 {
        let mut change = |text: &str| {
            let mut bytes = text.as_bytes().to_vec();
            for _ in 0..rng.below(4) {
                let at = rng.below(bytes.len() as u64) as usize;
                bytes[at] = *rng.pick(b"%/:?&=@+{}\"\\0F~ ");
            }
            bytes.truncate(rng.below(bytes.len() as u64 * 4) as usize);
            String::from_utf8(bytes).expect("all of it is ASCII")
        };
        let nodes = [("/s".to_owned(), String::new()), (change(path), change(&data))];
        for to in ["curator:/s", "dubbo:/s"] {
            let (plan, _) = run(to, &nodes, &[]);
            assert!(
                plan.writes.iter().all(|write| matches!(write, ZnodeWrite::Delete(_))),
                "{plan:?}"
            );
        }
    }
}
