//! The libFuzzer binary of the target `gossip_member`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate_fuzz::run("gossip_member", data));
