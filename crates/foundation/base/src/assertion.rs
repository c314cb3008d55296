//! Assertions that are too costly for release builds.
//!
//! `debug_assert!` would not run in tests, because the test profile disables debug assertions in
//! the workspace's other crates. The profile does so because debug assertions also enable the
//! standard library's checks of its own unsafe code, and those checks slow down the simulators.

/// Whether [`test_assert!`](crate::test_assert) checks its condition.
#[doc(hidden)]
pub const TEST_ASSERTIONS: bool = cfg!(debug_assertions);

/// Like `assert!`, but only if the crate `base` is built with debug assertions, as it is in test
/// and development builds.
#[macro_export]
macro_rules! test_assert {
    ($($argument:tt)+) => {
        if $crate::TEST_ASSERTIONS {
            assert!($($argument)+);
        }
    };
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_test_profile_checks_assertions() {
        let is_release =
            std::env::current_exe().unwrap().parent().unwrap().ends_with("release/deps");
        let result = std::panic::catch_unwind(|| test_assert!(std::hint::black_box(false)));
        assert_eq!(result.is_ok(), is_release);
    }
}
