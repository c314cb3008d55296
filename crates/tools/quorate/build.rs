//! Records the build time, for the version string that clients see. `SOURCE_DATE_EPOCH` overrides
//! the time, for reproducible builds.
//!
//! It also enables linker options that shrink a release binary, where they are supported.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::{SystemTime, UNIX_EPOCH};

fn main() {
    println!("cargo::rerun-if-env-changed=SOURCE_DATE_EPOCH");
    println!("cargo::rerun-if-changed=build.rs");
    let given = std::env::var("SOURCE_DATE_EPOCH").ok().and_then(|text| text.parse::<i64>().ok());
    let seconds = given.unwrap_or_else(|| {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        i64::try_from(since.as_secs()).unwrap_or(0)
    });
    println!("cargo::rustc-env=QUORATE_BUILT={}", utc(seconds));
    println!("cargo::rerun-if-env-changed=QUORATE_PORTABLE");
    if std::env::var("PROFILE").is_ok_and(|profile| profile == "release") {
        let is_portable = std::env::var_os("QUORATE_PORTABLE").is_some();
        let merges = probe(MERGE_FUNCTIONS).is_some();
        let runs = |program| Command::new(program).output().is_ok_and(|it| it.status.success());
        let packs = !is_portable && probe(PACK_RELOCATIONS).is_some_and(runs);
        for (option, works) in [(MERGE_FUNCTIONS, merges), (PACK_RELOCATIONS, packs)] {
            if works {
                println!("cargo::rustc-link-arg-bins={option}");
            }
        }
    }
}

/// LLD, mold and gold support this option; GNU ld rejects it.
const MERGE_FUNCTIONS: &str = "-Wl,--icf=all";
/// Only glibc 2.36 and later can load a program linked with this option, so the probe program must
/// be run as well as linked.
const PACK_RELOCATIONS: &str = "-Wl,-z,pack-relative-relocs";

/// Links a trivial program with this option. Returns the program's path if the linker of this build
/// accepts the option.
fn probe(option: &str) -> Option<PathBuf> {
    let variable = std::env::var_os;
    let program = PathBuf::from(variable("OUT_DIR")?).join("probe");
    let source = program.with_extension("rs");
    std::fs::write(&source, "fn main() {}").ok()?;
    let mut rustc = Command::new(variable("RUSTC")?);
    rustc.arg(source).arg("-o").arg(&program).arg("--target").arg(variable("TARGET")?);
    let flags = std::env::var("CARGO_ENCODED_RUSTFLAGS").unwrap_or_default();
    rustc.args(flags.split('\x1f').filter(|flag| !flag.is_empty()));
    rustc
        .args(variable("RUSTC_LINKER").map(|path| OsString::from_iter(["-Clinker=".into(), path])));
    rustc.arg(format!("-Clink-arg={option}")).stderr(Stdio::null());
    rustc.status().ok()?.success().then_some(program)
}

/// Formats a time as `2026-02-11 20:18 UTC`. Years are counted from 1 March, so that a leap day is
/// the last day of a year.
fn utc(seconds: i64) -> String {
    let (days, of_day) = (seconds.div_euclid(86_400), seconds.rem_euclid(86_400));
    let shifted = days + 719_468;
    let (era, of_era) = (shifted.div_euclid(146_097), shifted.rem_euclid(146_097));
    let year_of_era = (of_era - of_era / 1460 + of_era / 36_524 - of_era / 146_096) / 365;
    let of_year = of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let month_from_march = (5 * of_year + 2) / 153;
    let day = of_year - (153 * month_from_march + 2) / 5 + 1;
    let month = if month_from_march < 10 { month_from_march + 3 } else { month_from_march - 9 };
    let year = year_of_era + era * 400 + i64::from(month <= 2);
    let (hour, minute) = (of_day / 3600, of_day % 3600 / 60);
    format!("{year}-{month:02}-{day:02} {hour:02}:{minute:02} UTC")
}
