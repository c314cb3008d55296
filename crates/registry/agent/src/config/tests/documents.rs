//! Tests of the JSON and HCL readers.

use super::host;
use crate::config::{
    DEPTH_MAX, DOCUMENT_SIZE_MAX_BYTES, DocumentNode, Format, Value, load_text, parse_document,
};
use proptest::prelude::*;

fn show(element: &DocumentNode) -> String {
    match &element.value {
        Value::Null => "null".to_owned(),
        Value::Bool(flag) => flag.to_string(),
        Value::Number(number) => number.clone(),
        Value::Text(text) => format!("<{text}>"),
        Value::List(items) => format!("[{}]", items.iter().map(show).collect::<Vec<_>>().join(" ")),
        Value::Object(members) => {
            let members = members.iter().map(|(name, element)| format!("{name}={}", show(element)));
            format!("{{{}}}", members.collect::<Vec<_>>().join(" "))
        }
    }
}

#[test]
fn hcl_1_and_json_are_read() {
    for (text, expected) in [
        ("", "{}"),
        ("\u{feff}a = 1\r\nb = -1.5 # c", "{a=1 b=-1.5}"),
        (r#""a b" = true, c.d = 0x10 /* x */ e = 010, // y"#, "{a b=true c.d=16 e=8}"),
        ("a { b = 1 } a = { b = 2, b { } },", "{a={b=1} a={b=2 b={}}}"),
        (r#"key "" { p = "r" } key "a" b {}"#, "{key={={p=<r>}} key={a={b={}}}}"),
        ("a = [\n{ b = 1 },\n{ b = [] }, # c\n]", "{a=[{b=1} {b=[]}]}"),
        (r#"a = "${f("x")} $${y} %{z} \"\\\u00e9""#, r#"{a=<${f("x")} $${y} %{z} "\é>}"#),
        ("a = <<E\n \"${x}\\\nE\nb = <<-E\n   y\n  E\n", "{a=< \"${x}\\\n> b=< y\n>}"),
        (r#" {"a": [1, null, "\ud83d\ude00"], "a": {"": false}}"#, "{a=[1 null <😀>] a={=false}}"),
    ] {
        assert_eq!(show(&parse_document(text, Format::Hcl).unwrap()), expected, "{text}");
    }
}

#[test]
fn errors_have_a_line_and_a_column() {
    for (text, line, column) in [
        ("a = 1\nb = c", 2, 5),
        ("a {\n  b = 1\n", 1, 3),
        ("a = 1\n}", 2, 1),
        ("a = \"b\nc = 1", 1, 5),
        ("a = [1 -1]", 1, 8),
        ("a = [1,,2]", 1, 8),
        ("a = 1\nb = \"\\q\"", 2, 5),
        ("a = 1 b", 1, 7),
        ("a: 1", 1, 2),
        ("{\n \"a\": 1,\n}", 3, 1),
    ] {
        let position = parse_document(text, Format::Hcl).unwrap_err().position;
        assert_eq!((position.line, position.column), (line, column), "{text}");
    }
}

#[test]
fn items_of_a_list_have_their_own_lines() {
    for text in [
        "services = [\n{ name = \"a\" },\n\n{ name = \"b\" }]",
        "{\"services\": [\n{\"name\": \"a\"},\n\n{\"name\": \"b\"}]}",
    ] {
        let lines: Vec<_> = super::config(text).definitions.iter().map(|d| d.origin.line).collect();
        assert_eq!(lines, [Some(2), Some(4)]);
    }
}

#[test]
fn size_and_nesting_are_limited() {
    for (depth, is_ok) in [(DEPTH_MAX - 1, true), (DEPTH_MAX, false), (100_000, false)] {
        let lists = "[".repeat(depth) + &"]".repeat(depth);
        let blocks = "a {".repeat(depth) + &"}".repeat(depth);
        for text in [
            format!("a = {lists}"),
            format!("{{\"a\": {lists}}}"),
            blocks,
            "a ".repeat(depth) + "{}",
        ] {
            assert_eq!(parse_document(&text, Format::Hcl).is_ok(), is_ok, "{text:.40}");
        }
    }
    assert!(parse_document(" ".repeat(DOCUMENT_SIZE_MAX_BYTES + 1), Format::Hcl).is_err());
}

proptest! {
    #[test]
    fn a_string_means_the_same_in_json_and_hcl(text in "[ -#%-~é\n]{0,20}") {
        let quoted = serde_json::to_string(&text).unwrap();
        let hcl = parse_document(format!("{quoted} = [{quoted}]"), Format::Hcl).unwrap();
        let json = parse_document(format!("{{{quoted}: [{quoted}]}}"), Format::Json).unwrap();
        prop_assert_eq!(show(&hcl), show(&json));
        prop_assert_eq!(show(&hcl), format!("{{{text}=[<{text}>]}}"));
    }

    #[test]
    fn no_text_panics(
        text in r#"(service|ports|watches|name|"a"|"é|\$\{|<<-?E\n|E|-1|[\[\]{}=,:"\\# \n]){0,24}"#
    ) {
        drop(load_text("a", &text, Format::Hcl, &host()));
    }

    #[test]
    fn no_template_panics(
        text in r#"\{\{(GetAllInterfaces|include|sort|attr|name|é|[-|"` ]){0,12}\}\}"#
    ) {
        drop(crate::config::sockaddr::expand_templates(&text, &host()));
    }
}

#[test]
fn an_encoding_error_names_the_line_of_the_first_bad_byte() {
    let files: [(&[u8], _); 2] =
        [(b"a = 1\r\n\r\nb = \"caf\xe9\"\n", (3, 9)), (b"a\0\n\0\xe9\0", (1, 1))];
    for (file, expected) in files {
        let position = parse_document(file, Format::Hcl).unwrap_err().position;
        assert_eq!((position.line, position.column), expected, "{file:?}");
    }
}
