//! Limits the length of source files. A file with one job may be longer if it is listed here, so
//! that the limit is never a reason to compress code.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// A file that may exceed the limit.
pub(super) struct LongFile {
    /// Relative to the root of the repository.
    path: &'static str,
    /// The file's one job, and why a split would make it harder to read.
    reason: &'static str,
}

/// The files that may exceed the limit.
pub(super) const ACCEPTED: &[LongFile] = &[LongFile {
    path: "crates/protocols/totem/src/replica/epochs.rs",
    reason: "The life of an epoch. Its safety depends on the order of the phases, which a reviewer \
             checks from top to bottom.",
}];

/// Complains about long files that are not accepted, and about entries that are no longer needed.
/// `line_counts` has every source file, with its number of lines without tests.
pub(super) fn check(line_counts: &BTreeMap<PathBuf, usize>, accepted: &[LongFile]) -> Vec<String> {
    let mut complaints = Vec::new();
    for (path, lines) in line_counts {
        let is_accepted = accepted.iter().any(|file| Path::new(file.path) == path);
        if *lines > LINES_MAX && !is_accepted {
            complaints.push(format!(
                "{}: {lines} lines without its tests; split it by role, or if it has one job, \
                 list it in {LIST}",
                path.display()
            ));
        }
    }
    for LongFile { path, reason } in accepted {
        let lines = line_counts.get(Path::new(path)).copied().unwrap_or(0);
        if lines <= LINES_MAX {
            complaints
                .push(format!("{path}: is missing or within the limit; remove it from {LIST}"));
        } else if reason.trim().is_empty() {
            complaints.push(format!("{path}: has no reason in {LIST}"));
        }
    }
    complaints
}

/// The maximum number of lines of a file, excluding its tests.
const LINES_MAX: usize = 500;
const LIST: &str = "xtask/src/tidy/long_files.rs";

#[cfg(test)]
mod tests {
    use super::{LongFile, check};
    use std::collections::BTreeMap;

    fn complaints(lines: usize, accepted: &[LongFile]) -> String {
        check(&BTreeMap::from([("src/a.rs".into(), lines)]), accepted).join("\n")
    }

    #[test]
    fn a_long_file_needs_an_entry_with_a_reason() {
        assert_eq!(complaints(500, &[]), "");
        assert!(complaints(501, &[]).starts_with("src/a.rs: 501 lines"));
        assert_eq!(complaints(501, &[LongFile { path: "src/a.rs", reason: "One table." }]), "");
        let unexplained = LongFile { path: "src/a.rs", reason: " " };
        assert!(complaints(501, &[unexplained]).starts_with("src/a.rs: has no reason"));
    }

    #[test]
    fn an_entry_for_a_short_or_missing_file_is_stale() {
        for path in ["src/a.rs", "src/b.rs"] {
            let text = complaints(500, &[LongFile { path, reason: "One table." }]);
            assert!(text.starts_with(&format!("{path}: is missing or within")), "{text}");
        }
    }

    #[test]
    fn an_entry_covers_only_its_own_path() {
        let text = complaints(501, &[LongFile { path: "a.rs", reason: "One table." }]);
        assert!(text.starts_with("src/a.rs: 501 lines"), "{text}");
    }
}
