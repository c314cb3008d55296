//! The libFuzzer binary of the target `dns_query`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("dns_query", data));
