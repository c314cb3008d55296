//! Tests that files are parsed, or rejected, as by Java 17.

use super::{JaasConfig, Mechanism};
use proptest::prelude::*;

/// All sections, as Java shows them.
fn shown(text: &str) -> Result<String, String> {
    let jaas = JaasConfig::parse(text).map_err(|error| error.to_string())?;
    let mut shown = String::new();
    for (name, section) in &jaas.sections {
        shown.push_str(&format!("{name}["));
        for module in &section.modules {
            let options =
                module.options.iter().map(|(key, value)| format!("{key}={}", value.reveal()));
            let options: Vec<String> = options.collect();
            shown.push_str(&format!("{}{{{}}}", module.class, options.join(", ")));
        }
        shown.push(']');
    }
    Ok(shown)
}

#[test]
fn files_are_read_as_by_java() {
    for (text, expected) in [
        ("", ""),
        ("A { x.Y required; };", "A[x.Y{}]"),
        ("A{x.Y REQUIRED a=b c=\"d e\"; x.Z optional;};\nB{};", "A[x.Y{a=b, c=d e}x.Z{}]B[]"),
        (
            "/* c\n */ A { // c\n x.Y required a=\"s\\\"e\\\\c\\101\\t\" ; };",
            "A[x.Y{a=s\"e\\cA\t}]",
        ),
        ("A { x.Y required user_bob=secret-1.2; };", "A[x.Y{user_bob=secret-1.2}]"),
        ("A { x.Y required \"user_bob@c\"=a; };", "A[x.Y{user_bob@c=a}]"),
        ("// caf\u{fffd}\nA { x.Y required; };", "A[x.Y{}]"),
        ("A { x.Y required a=\"caf\u{fffd}\"; };", "A[x.Y{a=caf\u{fffd}}]"),
        ("/ c\nA { x.Y required; };", "A[x.Y{}]"),
        ("A { x.Y required a=\"${/}b\"; };", "A[x.Y{a=/b}]"),
        ("A { x.Y required a=\"${nope\"; };", "A[x.Y{a=${nope}]"),
        ("A { x.Y required a=\"${{nope}}\"; };", "A[x.Y{a=${{nope}}}]"),
        ("A { x.Y required a=\"\"; };", "A[x.Y{a=}]"),
        ("A { x.Y required a=b a=c; };", "A[x.Y{a=c}]"),
        ("A { x.Y required a=é; };", "A[x.Y{a=é}]"),
        ("\"A b\" { x.Y required; };", "A b[x.Y{}]"),
        ("A-b.1 { x.Y required; };", "A-b.1[x.Y{}]"),
        ("A { x.Y required a=\"\\18\\400\"; };", "A[x.Y{a=\u{1}8 0}]"),
    ] {
        assert_eq!(shown(text).as_deref(), Ok(expected), "{text}");
    }
}

#[test]
fn errors_name_the_line_and_no_value() {
    for (text, expected) in [
        ("\nA { x.Y required a=1234; };", "line 2: this value must be in double quotes"),
        ("A { x.Y required a=b@c; };", "line 1: this value must be in double quotes"),
        ("A { x.Y required a='b'; };", "line 1: this value must be in double quotes"),
        ("-A { x.Y required; };", "line 1: this value must be in double quotes"),
        ("# c\nA { x.Y required; };", "line 1: a comment begins with //, not with #"),
        (
            "A {\n x.Y needed; };",
            "line 2: required, requisite, sufficient, optional expected after the class",
        ),
        (
            "A { x.Y required a=b\n};",
            "line 2: the name of an option, or a semicolon expected, not }",
        ),
        ("A { x.Y required; }", "line 1: a semicolon expected, not the end of the file"),
        (
            "A { x.Y required; };\nA { x.Y required; };",
            "line 2: the section A is already defined in line 1",
        ),
        ("A { x.Y required a=\"b\n\"; };", "line 1: the quoted string is not closed on its line"),
        (
            "A { x.Y required a=\"${nope}b\"; };",
            "line 1: ${…} refers to a property that no -D flag sets",
        ),
        ("A x.Y required; };", "line 1: { expected, not a word"),
        (
            "A { x.Y; };",
            "line 1: required, requisite, sufficient or optional expected, not a semicolon",
        ),
        ("A { x.Y required a; };", "line 1: = expected, not a semicolon"),
        ("\n/* A { x.Y required; };", "line 2: unterminated comment"),
    ] {
        assert_eq!(shown(text), Err(expected.to_owned()), "{text}");
    }
}

#[test]
fn sections_provide_users_credentials_and_mechanism() {
    let text = "\
        Server { org.apache.zookeeper.server.auth.DigestLoginModule required\n\
            user_super=\"a\" user_bob=\"b\" other=c; };\n\
        Client { org.apache.zookeeper.server.auth.DigestLoginModule required\n\
            username=\"bob\" password=\"b\"; };\n\
        Tickets { com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true; };\n\
        Other { com.example.Module required; };";
    let jaas = JaasConfig::parse(text).unwrap();
    let section = |name| jaas.section(name).unwrap();
    let users = section("Server").users();
    assert_eq!(users.keys().collect::<Vec<_>>(), ["bob", "super"]);
    assert_eq!(users["bob"].reveal(), "b");
    let (user, password) = section("Client").login().unwrap();
    assert_eq!((user, password.reveal()), ("bob", "b"));
    assert_eq!(section("Server").login(), None);
    assert_eq!(section("Server").mechanism(), Mechanism::DigestMd5);
    assert_eq!(section("Tickets").mechanism(), Mechanism::Kerberos);
    assert_eq!(section("Other").mechanism(), Mechanism::DigestMd5);
    assert!(jaas.section("Nobody").is_none());
    assert!(!format!("{jaas:?}").contains("\"b\""));
}

proptest! {
    #[test]
    fn no_file_makes_it_panic(text in "([A-Za-z0-9=;{}\"'/*\\\\$#. \n]|required|é){0,40}") {
        let _ = JaasConfig::parse(&text);
    }

    #[test]
    fn quoted_passwords_round_trip(password in "[ -~]{0,20}") {
        prop_assume!(!password.contains("${"));
        let quoted = password.replace('\\', "\\\\").replace('"', "\\\"");
        let text = format!("A {{ x.DigestLoginModule required user_a=\"{quoted}\"; }};");
        let jaas = JaasConfig::parse(&text).unwrap();
        let users = jaas.section("A").unwrap().users();
        prop_assert_eq!(users["a"].reveal(), password);
    }
}
