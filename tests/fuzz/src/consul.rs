//! Consul's API: the input that any client can send to an agent.

use base::{Rng, Time, WallTime};
use consul::acl::{
    AccessLevel, AclFetchStep, AclHead, AclRequest, AclWriteInputs, Policy, RecordWrite,
    StoredAcls, TokenStore,
};
use consul::{AgentInfo, ApiContext, ApiRequest, Filter, ResponseBodyCache, ResponseOrWait};
use registry::model::{Node, RecordKey, RecordValue, ServiceInstance};
use registry::{Config, Registry};

/// A filter expression on instances. A parse error must name a position within the expression.
pub(crate) fn filter(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else { return };
    if let Err(wrong) = Filter::of_instances(text) {
        assert!(wrong.at <= text.chars().count() + 1, "{wrong}");
    }
}

/// A request to an agent that has one service: the method and target in the first line, then the
/// body. A repeated GET must give the same response, and a rejected write must have no effect.
pub(crate) fn request(data: &[u8]) {
    let end = data.iter().position(|byte| *byte == b'\n').unwrap_or(data.len());
    let (line, body) = (&data[..end], data.get(end + 1..).unwrap_or_default());
    let Some((method, target)) = std::str::from_utf8(line).ok().and_then(|l| l.split_once(' '))
    else {
        return;
    };
    let Ok(request) = ApiRequest::new(method, target, body) else { return };

    let now = Time::from_millis(1000);
    let mut registry = Registry::new(Config::new("a1", 0), now, Rng::new(1));
    let (mut out, mut acts, mut cache) = (Vec::new(), Vec::new(), ResponseBodyCache::default());
    let web = ServiceInstance {
        name: "web".into(),
        tags: vec!["a".into()],
        ..ServiceInstance::default()
    };
    let records = [
        (RecordKey::Node("a1".into()), RecordValue::Node(Node::default())),
        (RecordKey::Service("a1".into(), "web".into()), RecordValue::Service(web)),
    ];
    registry.register(now, &records, &mut out).expect("they are within the limits");
    let agent_info = AgentInfo {
        datacenter: "east".into(),
        name: "a1".into(),
        address: "10.0.0.1".into(),
        port: 8301,
        version: "0.1.0".into(),
        ..AgentInfo::default()
    };
    out.clear();
    let mut ask = || {
        let (registry, cache) = (&mut registry, &mut cache);
        let (agent_info, wall, out, side_effects) = (&agent_info, WallTime(0), &mut out, &mut acts);
        ApiContext { registry, cache, agent_info, now, wall, out, side_effects }
            .handle_request(&request)
    };
    let (first, second) = (ask(), ask());
    if method == "GET" {
        assert_eq!(first, second);
        assert!(out.is_empty() && acts.is_empty(), "a question changes nothing");
    } else if let ResponseOrWait::Now(answer) = &first
        && answer.status != 200
    {
        assert!(out.is_empty() && acts.is_empty(), "what is refused changes nothing");
    }
}

/// A write of a token, a policy or a role: the path below `/v1/acl/` in the first line, then the
/// body. Other agents must be able to read whatever is accepted, also from their files.
pub(crate) fn acl_write(data: &[u8]) {
    let Some((path, body)) = std::str::from_utf8(data).ok().and_then(|it| it.split_once('\n'))
    else {
        return;
    };
    let target = format!("/v1/acl/{path}");
    let Ok(request) = ApiRequest::new("PUT", &target, body.as_bytes()) else { return };
    let (mut store, mut copy) = (TokenStore::new(false), StoredAcls::new("east"));
    store.add_token(None, "anonymous", &[("all", &Policy::for_all_resources(AccessLevel::Write))]);
    store.stored = Some(copy.clone());
    let agent_info = AgentInfo { acl: store.into(), ..AgentInfo::default() };
    let inputs = AclWriteInputs {
        head: AclHead::default(),
        head_written: WallTime(0),
        now: WallTime(0),
        id: "11111111-1111-1111-1111-111111111111".to_owned(),
        secret: "22222222-2222-2222-2222-222222222222".to_owned(),
        revision: 1,
        parse_rules: agent::parse_rules,
        jwt: None,
    };
    let Some(Ok(parsed)) = AclRequest::parse(&request, &agent_info, Time::ZERO) else { return };
    let Ok(plan) = parsed.plan_write(&agent_info.acl, &inputs) else { return };
    let (head, mut fetch) =
        (AclHead::decode(&plan.head, 1).expect("it is a head"), copy.begin_fetch());
    fetch.next_step(&head);
    for (name, write) in &plan.records {
        let RecordWrite::Create(data) = write else { panic!("the ensemble is empty") };
        assert!(fetch.add_record(name, data, (1, 1)) && !name.contains('/'), "{name}");
    }
    let AclFetchStep::Done(update) = fetch.next_step(&head) else { panic!("nothing has changed") };
    copy.apply_update(update);
    let loaded = StoredAcls::decode_copy("east", &copy.encode_copy()).expect("it is a copy");
    assert_eq!(loaded.encode_copy(), copy.encode_copy());
}
