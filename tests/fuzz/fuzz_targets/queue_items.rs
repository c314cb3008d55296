//! The libFuzzer binary of the target `queue_items`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("queue_items", data));
