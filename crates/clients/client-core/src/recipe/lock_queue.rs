//! The names of the sequential znodes that form a lock queue. Curator and kazoo name them
//! differently.
//!
//! Each recipe of those libraries waits only for names of its own kind, and no name satisfies them
//! all. So an entry can have *companions*: znodes under the other names. One request creates an
//! entry's znodes with consecutive numbers, and one deletes them. The entry thus has the same place
//! in every recipe's view of the queue, which rules out a deadlock.

use std::collections::BTreeSet;

/// The naming scheme of the znodes. Programs of Curator and kazoo see only their own scheme.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NamingScheme {
    /// The scheme of Apache Curator, for Java: `_c_UUID-lock-0000000001`.
    #[default]
    Curator,
    /// The scheme of kazoo, for Python: `UUID__lock__0000000001`.
    Kazoo,
}

/// What a contender in the queue requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockMode {
    /// An exclusive lock.
    Lock,
    /// A read lock, shared with other readers.
    Read,
    /// An exclusive write lock.
    Write,
    /// Leadership, like Curator's `LeaderLatch`. kazoo uses a plain lock for elections.
    Lead,
}

/// Describes an entry in a lock queue before it is created: the parent znode, and the name of the
/// entry's znode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockQueueEntry {
    parent: String,
    layout: NamingScheme,
    mode: LockMode,
    /// The unique prefix of the znode's name.
    tag: String,
    /// What precedes the sequence numbers in the names of the companions, in order.
    companions: Vec<String>,
}

impl LockQueueEntry {
    /// An entry in the lock queue under `directory`. `random` makes the name of its znode unique.
    #[must_use]
    pub fn new(
        directory: &str,
        scheme: NamingScheme,
        mode: LockMode,
        random: u128,
    ) -> LockQueueEntry {
        let id = uuid::Builder::from_random_bytes(random.to_be_bytes()).into_uuid();
        let tag = if scheme == NamingScheme::Curator {
            format!("_c_{}-", id.hyphenated())
        } else {
            id.simple().to_string()
        };
        let parent = directory.to_owned();
        LockQueueEntry { parent, layout: scheme, mode, tag, companions: Vec::new() }
    }

    /// Like [`LockQueueEntry::new`], but the locks and elections of both libraries wait for it.
    #[must_use]
    pub fn for_all_libraries(directory: &str, mode: LockMode, random: u128) -> LockQueueEntry {
        let entry = LockQueueEntry::new(directory, NamingScheme::Curator, mode, random);
        let tagged = |mark: &str| format!("{}{COMPANION_MARK}{mark}", entry.tag);
        let companions = match mode {
            LockMode::Lock => vec![tagged("__WRIT__"), tagged("__lock__")],
            LockMode::Write | LockMode::Lead => vec![tagged("lock-"), tagged("__lock__")],
            // Curator's mutex also waits for a name that is only a number. With `lock-`, the
            // readers of release 1.2 would take this reader for a writer.
            LockMode::Read => vec![tagged("__rlock__"), String::new()],
        };
        LockQueueEntry { companions, ..entry }
    }

    /// Filters `names` to the contenders, and sorts them in queue order.
    #[must_use]
    pub fn sorted(&self, names: Vec<String>) -> Vec<String> {
        let everybody = match self.mode {
            LockMode::Read => LockQueueEntry { mode: LockMode::Write, ..self.clone() },
            LockMode::Lock | LockMode::Write | LockMode::Lead => self.clone(),
        };
        let mut line: Vec<(i32, String)> = names
            .into_iter()
            .filter_map(|name| Some((everybody.conflicting_sequence(&name)?, name)))
            .collect();
        line.sort_unstable();
        line.into_iter().map(|(_, name)| name).collect()
    }

    /// How many of these sorted contenders hold the lock: the first one, or all readers ahead of
    /// the first non-reader.
    #[must_use]
    pub fn holders(sorted: &[String]) -> usize {
        sorted
            .iter()
            .take_while(|name| LockQueueEntry::is_reader(name))
            .count()
            .max(1)
            .min(sorted.len())
    }

    /// Whether the contender with this name requests a read lock.
    #[must_use]
    pub fn is_reader(name: &str) -> bool {
        name.contains("__READ__") || name.contains("__rlock__")
    }

    /// Whether this is the name of a companion, which is no contender of its own.
    #[must_use]
    pub fn is_companion(name: &str) -> bool {
        name.starts_with("_c_") && name.contains(COMPANION_MARK)
    }

    /// Whether this entry can hold the lock together with others.
    pub(super) fn is_shared(&self) -> bool {
        self.mode == LockMode::Read
    }

    /// The path of a child of the queue's parent znode.
    #[must_use]
    pub fn child(&self, name: &str) -> String {
        format!("{}/{name}", self.parent.trim_end_matches('/'))
    }

    /// The path of the queue's parent znode.
    #[must_use]
    pub fn parent(&self) -> &str {
        &self.parent
    }

    /// The unique prefix of the znode's name.
    pub(super) fn unique_prefix(&self) -> &str {
        &self.tag
    }

    pub(super) fn naming_scheme(&self) -> NamingScheme {
        self.layout
    }

    /// The path with which the znode is created. The server appends the sequence number.
    pub(super) fn create_path(&self) -> String {
        let mark = match (self.layout, self.mode) {
            (NamingScheme::Curator, LockMode::Lock) => "lock-",
            (NamingScheme::Curator, LockMode::Read) => "__READ__",
            (NamingScheme::Curator, LockMode::Write) => "__WRIT__",
            (NamingScheme::Curator, LockMode::Lead) => "latch-",
            (NamingScheme::Kazoo, LockMode::Read) => "__rlock__",
            (NamingScheme::Kazoo, LockMode::Lock | LockMode::Write | LockMode::Lead) => "__lock__",
        };
        self.child(&format!("{}{mark}", self.tag))
    }

    /// The paths with which the companions are created, directly after the entry's znode.
    pub(super) fn companion_create_paths(&self) -> impl Iterator<Item = String> {
        self.companions.iter().map(|prefix| self.child(prefix))
    }

    /// The names of the companions, if the entry's znode has this name.
    pub(super) fn companion_names(&self, own: &str) -> Vec<String> {
        let Some((_, number)) = wire::split_sequential(own) else { return Vec::new() };
        let name = |(offset, prefix)| format!("{prefix}{:010}", number.wrapping_add(offset));
        (1..).zip(&self.companions).map(name).collect()
    }

    /// The path of the entry's znode, if `name` is its name or that of a companion. Another client
    /// may have deleted the znode and left the companions.
    pub(super) fn own_path_from(&self, name: &str) -> Option<String> {
        if !self.is_own(name) {
            return None;
        }
        if let Some((prefix, number)) = wire::split_sequential(name)
            && let Some((offset, _)) = (1..).zip(&self.companions).find(|(_, it)| *it == prefix)
        {
            return Some(format!("{}{:010}", self.create_path(), number - offset));
        }
        Some(self.child(name))
    }

    /// The companions that are named by a number alone, and whose entry's other znodes are gone. If
    /// this entry has such a companion, only the owner shows whether one of them is its own.
    pub(super) fn orphaned_companions(&self, names: &[String]) -> Vec<String> {
        if !self.companions.iter().any(String::is_empty) {
            return Vec::new();
        }
        let sequential = names.iter().filter_map(|name| wire::split_sequential(name));
        let numbers: BTreeSet<i32> = sequential.map(|(_, number)| number).collect();
        let mut orphans = Vec::new();
        for name in names {
            if let Some(("", number)) = wire::split_sequential(name)
                && !numbers.contains(&number.wrapping_sub(1))
                && !numbers.contains(&number.wrapping_sub(2))
            {
                orphans.push(name.clone());
            }
        }
        orphans
    }

    /// The sequence number in the path of the created znode; `None` if the counter has overflowed.
    pub(super) fn own_sequence_number(&self, path: &str) -> Option<i32> {
        let digits = path.strip_prefix(&self.create_path())?;
        if !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let number: i32 = digits.parse().ok()?;
        // The companions need numbers too.
        number.checked_add(self.companions.len().try_into().ok()?)?;
        Some(number)
    }

    /// Whether this child is the entry's own znode, or a companion with its unique prefix.
    pub(super) fn is_own(&self, name: &str) -> bool {
        name.starts_with(&self.tag)
    }

    /// Returns the sequence number of the znode `name` if that znode conflicts with this entry.
    /// Returns `None` for all other znodes, including those that are not part of the queue. A
    /// conflicting znode blocks this entry if its number is lower than the entry's.
    ///
    /// Both Curator's and kazoo's znodes count as conflicting, although each library recognizes
    /// only its own. Plain locks and leaders conflict with all others. Companions do not count,
    /// because their entry's znode does.
    pub(super) fn conflicting_sequence(&self, name: &str) -> Option<i32> {
        let marks: &[&str] = match self.mode {
            LockMode::Read => &["lock-", "__lock__", "__WRIT__", "latch-"],
            LockMode::Lock | LockMode::Write | LockMode::Lead => {
                &["lock-", "__lock__", "__WRIT__", "latch-", "__READ__", "__rlock__"]
            }
        };
        let (rest, number) = wire::split_sequential(name)?;
        if LockQueueEntry::is_companion(rest) {
            return None;
        }
        marks.iter().any(|mark| rest.ends_with(mark)).then_some(number)
    }
}

/// The most znodes that one entry has.
pub(super) const ENTRY_ZNODES_MAX: u16 = 3;
/// Follows the unique prefix in the name of a companion.
const COMPANION_MARK: &str = "also-";

#[cfg(test)]
mod tests {
    use super::{LockMode, LockQueueEntry, NamingScheme};

    fn line(scheme: NamingScheme, mode: LockMode) -> LockQueueEntry {
        LockQueueEntry::new("/locks/a", scheme, mode, 0x1234_5678_9abc_def0_0fed_cba9_8765_4321)
    }

    #[test]
    fn nodes_are_named_as_curator_and_kazoo_name_theirs() {
        let path = |scheme, mode| line(scheme, mode).create_path();
        assert_eq!(
            path(NamingScheme::Curator, LockMode::Lock),
            "/locks/a/_c_12345678-9abc-4ef0-8fed-cba987654321-lock-"
        );
        assert_eq!(
            path(NamingScheme::Kazoo, LockMode::Read),
            "/locks/a/123456789abc4ef08fedcba987654321__rlock__"
        );
        assert_eq!(
            LockQueueEntry::new("/", NamingScheme::Kazoo, LockMode::Lock, 0)
                .create_path()
                .find("//"),
            None
        );
    }

    #[test]
    fn only_conflicting_sequential_znodes_are_rivals() {
        let rival = |mode, name: &str| line(NamingScheme::Curator, mode).conflicting_sequence(name);
        assert_eq!(rival(LockMode::Lock, "_c_x-lock-0000000012"), Some(12));
        assert_eq!(rival(LockMode::Lock, "x__lock__0000000012"), Some(12));
        assert_eq!(rival(LockMode::Lock, "_c_x-latch-0000000012"), Some(12));
        assert_eq!(rival(LockMode::Lead, "x__lock__0000000012"), Some(12));
        assert_eq!(rival(LockMode::Lock, "_c_x-also-__lock__0000000012"), None);
        assert_eq!(rival(LockMode::Lock, "lock-12"), None);
        assert_eq!(rival(LockMode::Lock, "config"), None);
        assert_eq!(rival(LockMode::Read, "_c_x-__READ__0000000001"), None);
        assert_eq!(rival(LockMode::Read, "_c_x-__WRIT__0000000001"), Some(1));
        assert_eq!(rival(LockMode::Read, "_c_x-lock-0000000001"), Some(1));
        for mode in [LockMode::Lock, LockMode::Write] {
            assert_eq!(rival(mode, "_c_x-__READ__0000000001"), Some(1));
        }
    }

    #[test]
    fn companions_have_the_next_numbers_unless_those_overflow() {
        let entry = LockQueueEntry::for_all_libraries("/a", LockMode::Read, 7);
        let kazoo = format!("{}also-__rlock__0000000006", entry.unique_prefix());
        assert_eq!(entry.companion_names("own-0000000005"), [kazoo, "0000000007".to_owned()]);
        let number = |text| entry.own_sequence_number(&format!("{}{text}", entry.create_path()));
        assert_eq!(number("2147483645"), Some(i32::MAX - 2));
        assert_eq!(number("2147483646"), None);
    }

    #[test]
    fn leading_readers_share_the_lock() {
        let entry = line(NamingScheme::Curator, LockMode::Read);
        let names = ["x__rlock__0000000003", "a-__READ__0000000002", "c", "b-__WRIT__0000000004"];
        let sorted = entry.sorted(names.map(str::to_owned).to_vec());
        assert_eq!(sorted, [names[1], names[0], names[3]]);
        assert_eq!(LockQueueEntry::holders(&sorted), 2);
        assert_eq!(LockQueueEntry::holders(&sorted[2..]), 1);
        assert_eq!(LockQueueEntry::holders(&[]), 0);
    }

    /// After 2147483647 the server's counter wraps to -2147483648.
    #[test]
    fn overflowed_sequence_numbers_are_rejected() {
        for (text, expected) in [
            ("0000000000", Some(0)),
            ("2147483647", Some(i32::MAX)),
            ("-2147483648", None),
            ("-2147483647", None),
            ("-000000005", None),
        ] {
            let entry = line(NamingScheme::Curator, LockMode::Lock);
            let path = format!("{}{text}", entry.create_path());
            assert_eq!(entry.own_sequence_number(&path), expected, "{text}");
            assert_eq!(
                entry.conflicting_sequence(path.rsplit('/').next().unwrap()),
                expected,
                "{text}"
            );
        }
    }
}
