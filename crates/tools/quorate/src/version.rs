//! The version of this binary, for users and for ZooKeeper's clients and scripts.

use jiff::Timestamp;

/// The release and the commit, for users.
pub(crate) const VERSION: &str =
    concat!(env!("CARGO_PKG_VERSION"), " (", env!("QUORATE_SHORT_COMMIT"), ")");

/// The version of this binary with its build time, in ZooKeeper's format.
pub(crate) fn full_version() -> String {
    let seconds = env!("QUORATE_BUILT").parse().ok();
    let built = seconds.and_then(|it| Timestamp::from_second(it).ok()).unwrap_or_default();
    let built = built.strftime("%Y-%m-%d %H:%M UTC").to_string();
    let ours = concat!(env!("CARGO_PKG_VERSION"), "-", env!("QUORATE_SHORT_COMMIT"));
    member_status::full_version(ours, &built)
}

/// What the user of a quick build must know before relying on its speed.
pub(crate) fn build_warning() -> Option<&'static str> {
    if env!("QUORATE_OPT_LEVEL") == "0" { Some(NOT_OPTIMIZED) } else { None }
}

/// Logs [`build_warning`] when a server starts.
pub(crate) fn log_build_warning() {
    if let Some(warning) = build_warning() {
        tracing::warn!("{warning}");
    }
}

const NOT_OPTIMIZED: &str = "this binary is not optimized, and is several times slower than a \
    release; for production and benchmarks, build it with `--profile release`";
