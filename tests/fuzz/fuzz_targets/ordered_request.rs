//! The libFuzzer binary of the target `ordered_request`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("ordered_request", data));
