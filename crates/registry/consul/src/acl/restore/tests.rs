//! Restores into a map in place of the ensemble.

use super::{STEP_RECORDS_MAX, SavedAcls};
use crate::acl::records::{AclRecord, PolicyContent, RecordContent, server_management_token};
use crate::acl::{
    AccessLevel, AclFetchStep, AclHead, Policy, RecordWrite, ResourceKind, StoredAcls, hash_secret,
};
use std::collections::{BTreeMap, BTreeSet};

type Znodes = BTreeMap<String, Vec<u8>>;

fn token(id: &str, secret: &str, policy: &str) -> AclRecord {
    let mut record = server_management_token(hash_secret(secret));
    if let RecordContent::Token(token) = &mut record.content {
        token.grants.policies = vec![policy.to_owned()];
    }
    AclRecord { id: id.to_owned(), ..record }
}

fn policy(id: &str, access: AccessLevel) -> AclRecord {
    let rules = Policy::for_all_resources(access).to_rules();
    let policy = PolicyContent { text: String::new(), rules, datacenters: Vec::new() };
    AclRecord { content: RecordContent::Policy(policy), ..token(id, "", "") }
}

fn znodes(records: impl IntoIterator<Item = AclRecord>) -> Znodes {
    let encode = |record: AclRecord| (record.znode_name(), serde_json::to_vec(&record).unwrap());
    records.into_iter().map(encode).collect()
}

fn read_copy(znodes: &Znodes, head: &AclHead, copy: &mut StoredAcls) {
    let mut fetch = copy.begin_fetch();
    loop {
        let names = match fetch.next_step(head) {
            AclFetchStep::Done(update) => {
                copy.apply_update(update);
                return;
            }
            AclFetchStep::Read(names) => names,
            AclFetchStep::ReadAll => znodes.keys().cloned().collect(),
        };
        for (name, data) in names.iter().filter_map(|name| znodes.get_key_value(name)) {
            assert!(fetch.add_record(name, data, (7, 9)));
        }
    }
}

/// Restores for the token with the secret `caller`. Returns the copy after each step.
fn restore(mut current: Znodes, wanted: &Znodes) -> Vec<StoredAcls> {
    let mut saved = SavedAcls::default();
    wanted.iter().for_each(|(name, data)| assert!(saved.add_record(name, data)));
    let (mut head, mut copy) = (AclHead::default(), StoredAcls::new("east"));
    read_copy(&current, &head, &mut copy);
    let mut copies = Vec::new();
    for revision in 1..20 {
        let plan = saved.plan_step(&copy, &head, &hash_secret("caller"), revision);
        if plan.records.is_empty() {
            break;
        }
        let mut bytes = plan.head.len();
        for (name, write) in plan.records {
            let (old, is_new) = match write.clone() {
                RecordWrite::Create(data) => (current.insert(name.clone(), data), true),
                RecordWrite::Replace(data) => (current.insert(name.clone(), data), false),
                RecordWrite::Delete => (current.remove(&name), false),
            };
            assert_eq!(old.is_none(), is_new, "{name}: {write:?}");
            bytes += name.len() + current.get(&name).map_or(0, Vec::len);
        }
        assert!(bytes < 1_000_000, "a multi of {bytes} bytes");
        head = AclHead::decode(&plan.head, revision).unwrap();
        read_copy(&current, &head, &mut copy);
        copies.push(copy.clone());
    }
    assert!(current == *wanted, "the znodes differ from the snapshot's");
    copies
}

fn may_write(copy: &StoredAcls, secret: &str) -> bool {
    copy.token(&hash_secret(secret)).is_some_and(|token| {
        copy.permissions(token, false).allows(ResourceKind::Acl, AccessLevel::Write, "")
    })
}

#[test]
fn a_few_differences_take_one_step_and_none_take_no_step() {
    let (read, write) = (AccessLevel::Read, AccessLevel::Write);
    let same = token("same", "1", "p");
    let current = [policy("p", read), policy("new", read), token("t", "2", "new"), same.clone()];
    let wanted = znodes([policy("p", write), token("t", "2", "p"), token("old", "3", "p"), same]);
    assert_eq!(restore(znodes(current), &wanted).len(), 1);
    assert_eq!(restore(wanted.clone(), &wanted).len(), 0);
    assert_eq!(restore(wanted, &Znodes::new()).len(), 1);
}

#[test]
fn between_steps_only_the_caller_keeps_its_permissions_and_no_token_gains_any() {
    let (read, write) = (AccessLevel::Read, AccessLevel::Write);
    let many = |prefix: &'static str| {
        let numbers = 0..STEP_RECORDS_MAX - 2;
        numbers.map(move |number| token(&format!("{prefix}{number}"), &number.to_string(), "none"))
    };
    let current = [
        policy("admin", write),
        policy("p", read),
        token("a-caller", "caller", "admin"),
        token("z-changed", "changed", "p"),
        token("z-revoked", "revoked", "p"),
    ];
    let wanted =
        [policy("p", write), token("b-twin", "caller", "p"), token("z-changed", "changed", "none")];
    let current = znodes(many("new").chain(current));
    let copies = restore(current, &znodes(many("old").chain(wanted)));
    assert!(copies.len() > 2, "{} steps", copies.len());
    for copy in &copies {
        assert!(may_write(copy, "caller"));
        assert!(!may_write(copy, "changed") && !may_write(copy, "revoked"));
        let mut secrets = BTreeSet::new();
        for token in copy.znodes().filter_map(|(_, record)| record.as_token()) {
            assert!(secrets.insert(token.secret_hash), "two tokens have one secret");
        }
    }
}

#[test]
fn large_records_take_several_steps() {
    let large = |id| AclRecord { description: "d".repeat(600_000), ..token(id, id, "p") };
    assert_eq!(restore(Znodes::new(), &znodes(["a", "b", "c"].map(large))).len(), 3);
}

#[test]
fn an_unknown_record_is_not_accepted() {
    let data = serde_json::to_vec(&token("t", "1", "p")).unwrap();
    assert!(!SavedAcls::default().add_record("token-other", &data));
    assert!(!SavedAcls::default().add_record("binding-1", br#"{"id":"1"}"#));
}
