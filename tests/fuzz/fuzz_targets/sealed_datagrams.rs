//! The libFuzzer binary of the target `sealed_datagrams`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("sealed_datagrams", data));
