//! The libFuzzer binary of the target `http_requests`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("http_requests", data));
