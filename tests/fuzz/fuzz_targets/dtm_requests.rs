//! The libFuzzer binary of the target `dtm_requests`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("dtm_requests", data));
