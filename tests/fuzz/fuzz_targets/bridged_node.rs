//! The libFuzzer binary of the target `bridged_node`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("bridged_node", data));
