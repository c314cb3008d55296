//! Tests of matching, non-matching and invalid expressions.

use super::{FieldSchema, Filter, fields::FieldType};
use crate::filter::{CHECK, ENTRY, NODE, SERVICE, SERVICE_NODE};
use proptest::prelude::*;
use serde_json::{Value, json};

fn entry() -> Value {
    json!({
        "Node": {"Node": "a1", "Meta": {"rack": "r7", "instance-type": "big"}},
        "Service": {
            "ID": "web-1", "Service": "web", "Tags": ["blue", "v2"], "Port": 8080,
            "Meta": {"version": "2.1"}, "EnableTagOverride": false,
            "TaggedAddresses": {"lan": {"Address": "10.0.0.1", "Port": 80}},
            "Weights": {"Passing": 10, "Warning": 1},
        },
        "Checks": [{"CheckID": "a", "Status": "passing"}, {"CheckID": "b", "Status": "warning"}],
    })
}

#[test]
fn expressions_hold_or_do_not() {
    let entry = entry();
    for (text, expected) in [
        (r#"Service.Meta.version == "2.1""#, true),
        (r#"Service.Meta.version != "2.1""#, false),
        ("Service.Meta.version==2.1", true),
        ("Service.Service == web", true),
        (r#""blue" in Service.Tags"#, true),
        (r#""red" not in Service.Tags"#, true),
        (r#"Service.Tags contains "v2""#, true),
        (r#"Service.Tags not contains "v2""#, false),
        ("Service.Tags is empty", false),
        ("Service.Tags is not empty", true),
        (r#""rack" in Node.Meta"#, true),
        (r#"Node.Meta["instance-type"] == big"#, true),
        (r#"Service.ID matches "^web-[0-9]+$""#, true),
        (r#"Service.ID not matches `^db`"#, true),
        (r#""eb" in Service.ID"#, true),
        ("Service.Port == 8080", true),
        ("Service.EnableTagOverride == false", true),
        ("Service.TaggedAddresses.lan.Port == 80", true),
        ("Service.Weights.Passing != 10", false),
        // One matching check is enough, even with a negated operator.
        (r#"Checks.Status == "passing""#, true),
        (r#"Checks.Status != "passing""#, true),
        (r#"Checks.Status == "critical""#, false),
        ("Checks is empty", false),
        // A missing map key is not equal to any value, not even to the empty string.
        (r#"Service.Meta.zone == """#, false),
        (r#"Service.Meta.zone != "a""#, true),
        (r#"Service.Meta.zone matches ".*""#, false),
        (r#"Service.Kind == """#, true),
        ("Node.TaggedAddresses is empty", true),
        // `and` binds tighter than `or`, and `not` tighter than both.
        ("Service.Port == 1 and Service.Port == 2 or Service.Port == 8080", true),
        ("Service.Port == 1 and (Service.Port == 2 or Service.Port == 8080)", false),
        ("not Service.Port == 1 and Service.Port == 8080", true),
        ("not (Service.Port == 1 or Service.Port == 8080)", false),
        ("not not ( Service.Port == 8080 )", true),
    ] {
        let filter = Filter::parse(text, ENTRY).unwrap_or_else(|error| panic!("{text}: {error}"));
        assert_eq!(filter.matches(&entry), expected, "{text}");
    }
}

#[test]
fn an_invalid_expression_reports_the_position() {
    let deep = "(".repeat(33);
    let long = "a".repeat(4097);
    let regexes = ["Node.ID matches a"; 9].join(" or ");
    for (text, at, why) in [
        ("", 1, "a name or a value is missing"),
        ("Service.Port", 13, "==, !="),
        ("Service.Port = 1", 14, "==, !="),
        ("Service.Port == ", 17, "a name or a value is missing"),
        ("Service.Port == 1 Service", 19, "`and`, `or` or the end"),
        ("(Service.Port == 1", 19, "`)` is missing"),
        ("Service.Port == web", 14, "not an integer"),
        ("Service.port == 1", 1, "no field \"port\"; the fields are Kind, ID"),
        ("Service.ID.x == 1", 1, "no field \"x\""),
        ("Service == web", 9, "select one of its fields"),
        ("Service.Tags == web", 14, "does not support this operator"),
        ("Service.ID is empty", 12, "does not support this operator"),
        ("Service.ID is full", 15, "`is` must be followed"),
        ("\"ü\" == Service.ID", 1, "a field name"),
        ("Service.ID == \"ü", 15, "unterminated string"),
        ("Service.ID matches \"(\"", 12, "invalid regular expression"),
        ("Service.ID matches `\\w{9999}`", 12, "invalid regular expression"),
        ("Service.Meta[x] == 1", 14, "a quoted string"),
        ("ü", 1, "expected a name or a value, found 'ü'"),
        (&deep, 34, "nested more than 32 levels deep"),
        (&long, 4097, "longer than 4096 bytes"),
        (&regexes, 177, "more than 8 regular expressions"),
    ] {
        let error = Filter::parse(text, ENTRY).map(|_| ()).expect_err(text);
        assert!(error.why.contains(why), "{text}: {error}");
        assert_eq!(error.at, at, "{text}: {error}");
    }
}

/// Generates an expression on the entry above, with its expected result.
fn expressions() -> impl Strategy<Value = (String, bool)> {
    let leaf = prop_oneof![
        any::<bool>().prop_map(|is| (format!("Service.Port == {}", if is { 8080 } else { 1 }), is)),
        any::<bool>()
            .prop_map(|is| (format!("{} in Service.Tags", if is { "v2" } else { "v3" }), is)),
        any::<bool>()
            .prop_map(|is| (format!("Checks is {}empty", if is { "not " } else { "" }), is)),
    ];
    leaf.prop_recursive(8, 64, 2, |inner| {
        prop_oneof![
            inner.clone().prop_map(|(text, is)| (format!("not ({text})"), !is)),
            (inner.clone(), inner.clone())
                .prop_map(|((a, x), (b, y))| (format!("({a}) and ({b})"), x && y)),
            (inner.clone(), inner).prop_map(|((a, x), (b, y))| (format!("({a})or({b})"), x || y)),
        ]
    })
}

proptest! {
    #[test]
    fn combinations_follow_logic((text, expected) in expressions()) {
        prop_assert_eq!(Filter::parse(&text, ENTRY).unwrap().matches(&entry()), expected, "{}", text);
    }

    #[test]
    fn a_quoted_text_is_compared_as_it_is(value in "[^\\\\\"]{0,20}") {
        let filter = Filter::parse(&format!("Node.Meta.x == \"{value}\""), ENTRY).unwrap();
        let node = json!({"Node": {"Meta": {"x": value}}});
        prop_assert!(filter.matches(&node));
    }

    #[test]
    fn no_input_causes_a_panic(
        words in prop::collection::vec(
            prop_oneof![
                Just("Service.Tags"), Just("Node.Meta"), Just("=="), Just("in"), Just("not"),
                Just("("), Just(")"), Just("\""), Just("is"), Just("empty"), Just("and"),
                Just("["), Just("."), Just("ü"), Just("\\"), Just("1"), Just("matches"),
            ],
            0..12,
        ),
        space in "[ ]?",
    ) {
        if let Ok(filter) = Filter::parse(&words.join(&space), ENTRY) {
            let _ = filter.matches(&entry());
        }
    }
}

/// The field names in filters are the ones that clients see in responses.
#[test]
fn filter_fields_match_response_fields() {
    fn compare(fields: &[FieldSchema], object: &Value) {
        for (name, field_type) in fields {
            let value = &object[*name];
            match field_type {
                FieldType::Object(fields) => compare(fields, value),
                FieldType::Objects(fields) => compare(fields, &value[0]),
                FieldType::Map(fields) => compare(fields, &value["lan"]),
                FieldType::Text
                | FieldType::Number
                | FieldType::Flag
                | FieldType::Texts
                | FieldType::Lists
                | FieldType::Pairs => {}
            }
            let blank = field_type.zero_value();
            let is_alike = std::mem::discriminant(value) == std::mem::discriminant(&blank);
            assert!(is_alike, "{name}: {value}");
        }
    }
    let mut agent = crate::tests::Agent::new();
    let body = r#"{"Name":"web","Kind":"api","SocketPath":"/s","Check":{"TTL":"1s"},
        "TaggedAddresses":{"lan":{"Address":"a","Port":1}}}"#;
    agent.put("/v1/agent/service/register", body);
    let mut first = |target: &str| {
        let all: Value = serde_json::from_slice(&agent.get(target).body).unwrap();
        all[0].clone()
    };
    compare(ENTRY, &first("/v1/health/service/web"));
    compare(SERVICE_NODE, &first("/v1/catalog/service/web"));
    compare(NODE, &first("/v1/catalog/nodes"));
    compare(CHECK, &first("/v1/health/checks/web"));
    compare(SERVICE, &first("/v1/health/service/web")["Service"]);
}
