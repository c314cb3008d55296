//! The libFuzzer binary of the target `login_tokens`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("login_tokens", data));
