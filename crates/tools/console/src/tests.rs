//! Checks that the page's TypeScript types match the JSON, and tests the parsers with malformed
//! input.

use crate::api;
use ts_rs::{Config, TS};

pub(crate) fn declare<T: TS>() -> String {
    // Numbers that may exceed 2^53 are sent as strings.
    let declaration = T::decl(&Config::new().with_large_int("number"));
    format!("\n{}export {declaration}\n", T::docs().unwrap_or_default())
}

/// `UPDATE_EXPECT=1` rewrites the file.
#[test]
fn the_page_has_the_types_of_the_json() {
    macro_rules! table {
        ($($access:ident $name:literal $module:ident::$handler:ident($in:ident) -> $out:ident,)*) => {
            concat!($("  ", $name, ": [", stringify!($in), ", ", stringify!($out), "];\n",)*)
        };
    }
    let text = [
        "// Generated from src/api by `UPDATE_EXPECT=1 cargo test -p web-console`.\n\n",
        "/** The arguments and the result of each call. */\nexport type Calls = {\n",
        with_calls!(table),
        "};\n",
        &api::access::declarations(),
        include_str!("../../ensemble-status/overview.d.ts"),
        &api::tree::declarations(),
        &api::sessions::declarations(),
        &api::top::declarations(),
        &api::registry::declarations(),
        &api::transactions::declarations(),
        &api::demo::declarations(),
    ];
    let lines: String =
        text.concat().lines().map(|line| format!("{}\n", line.trim_end())).collect();
    expect_test::expect_file!["../pages/types.d.ts"].assert_eq(&lines);
}

/// Fragments of the responses to four-letter words.
const FRAGMENTS: &str = "(Zxid: |0x|dataDirSize=|membership: |ephemeral nodes dump:|sid=|zk_|[-\\]\\[(),:/19f\u{e9}\0\t\n])*";

proptest::proptest! {
    #[test]
    fn no_input_causes_a_panic(text in FRAGMENTS) {
        crate::fuzz_all_parsers(text.as_bytes());
    }
}
