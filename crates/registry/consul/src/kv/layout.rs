//! The paths of the znodes.
//!
//! ```text
//! ROOT/keys/config+/db+/url  the key `config/db/url`
//! ROOT/sessions/ID           a session
//! ROOT/agents/AGENT@NUMBER   ephemeral: an agent's gossip address, for each of its connections
//! ROOT/held/ID/KEY           a key that this session has locked; stays until it is released
//! ROOT/delays/KEY            the key's lock delay, counted from this znode's last write
//! ROOT/marks/NUMBER          written whenever a key that hashes to this number is deleted
//! ROOT/marks/folders         written before a directory of keys is created
//! ROOT/marks/bridged         exists once a bridge has left the keys with a running Consul
//! ROOT/marks/restorer        ephemeral: the lock that allows one restore of a snapshot at a time
//! ROOT/marks/restoring       exists from the first change of a restore until it is complete
//! ROOT/marks/index-offset    what indexes exceed their zxids by, if anything
//! ROOT/clock                 written to learn the ensemble's time
//! ROOT/janitor               the election of the agent that cleans up after other agents
//! ROOT/reapers               the semaphore of the agents that end the sessions of other agents
//! ROOT/policy/DATACENTER     a counter that is odd while the datacenter denies by default
//! ROOT/policy/+acls/KIND-ID  a token, a policy or a role
//! ROOT/policy/+files         exists once any agent has had tokens in its files
//! ```
//!
//! A znode that is deleted and recreated restarts at version 0. The version alone therefore does
//! not prove that a key is unchanged: the version of the key's *mark* must be unchanged as well.
//! The mark is the znode under `ROOT/marks` that is written whenever the key is deleted.

use crate::kv::escape::{DIRECTORY_SUFFIX, escape, unescape};
use fnv::FnvHasher;
use std::hash::Hasher;

/// The paths of all znodes below one root.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ZnodeLayout {
    root: String,
}

/// The meaning of a znode in a directory of keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DirectoryChild {
    Key(String),
    /// A subdirectory, as the prefix of its keys including the trailing slash.
    Directory(String),
}

impl ZnodeLayout {
    /// The children that agents create in the root. Stores of release 0.1 still have a `reaper`.
    pub const CHILDREN: &[&str] = &[
        "keys", "sessions", "agents", "held", "delays", "marks", "clock", "janitor", "reaper",
        "reapers", "bridges", "policy",
    ];

    /// The layout below `root`, which must start with a slash and must not end with one.
    #[must_use]
    pub fn new(root: &str) -> ZnodeLayout {
        ZnodeLayout { root: root.to_owned() }
    }

    /// Whether a key or prefix is within the limits. The number of slashes is limited because each
    /// slash adds a directory, and writing a key updates every directory above it.
    #[must_use]
    pub fn is_within_limits(key: &str) -> bool {
        key.len() <= KEY_MAX_BYTES
            && key.bytes().filter(|byte| *byte == b'/').count() <= SLASHES_MAX
    }

    /// The znodes that must always exist, each listed after its parent.
    #[must_use]
    pub fn base_znodes(&self) -> Vec<String> {
        let above = self.root.match_indices('/').skip(1).map(|(at, _)| self.root[..at].to_owned());
        let marks = format!("{}/marks", self.root);
        let below = [
            self.keys_root(),
            self.sessions_root(),
            self.lock_records_root(),
            self.lock_delays_root(),
            marks,
        ];
        let marks = (0..DELETION_MARKER_COUNT)
            .map(|number| self.marker_path(number))
            .chain([self.directory_marker()]);
        // The clock znode is created last, so if it exists, all the other znodes exist too.
        above
            .chain([self.root.clone()])
            .chain(below)
            .chain(marks)
            .chain([self.clock_path()])
            .collect()
    }

    /// The root directory of all keys.
    #[must_use]
    pub fn keys_root(&self) -> String {
        format!("{}/keys", self.root)
    }

    /// The znode of a key.
    #[must_use]
    pub fn key_path(&self, key: &str) -> String {
        let (directory, name) = key.split_at(directory_of(key).len());
        format!("{}/{}", self.directory_path(directory), escape(name))
    }

    /// The directory that contains all keys with this prefix, and possibly other keys.
    #[must_use]
    pub fn directory_path(&self, prefix: &str) -> String {
        let mut path = self.keys_root();
        for part in directory_names(prefix) {
            path.push('/');
            path.push_str(&escape(part));
            path.push(DIRECTORY_SUFFIX);
        }
        path
    }

    /// The directory of a prefix and its ancestors, from the top down.
    pub(crate) fn directory_chain(&self, prefix: &str) -> Vec<String> {
        let path = self.directory_path(prefix);
        let top = self.keys_root().len();
        let ends = path.match_indices('/').map(|(at, _)| at).filter(|at| *at >= top);
        ends.chain([path.len()]).map(|end| path[..end].to_owned()).collect()
    }

    /// A key's mark: the znode that is written whenever the key is deleted. Several keys share a
    /// mark.
    pub(crate) fn deletion_marker(&self, key: &str) -> String {
        let mut hasher = FnvHasher::default();
        hasher.write(key.as_bytes());
        self.marker_path((hasher.finish() >> 32) % DELETION_MARKER_COUNT)
    }

    fn marker_path(&self, number: u64) -> String {
        format!("{}/marks/{number}", self.root)
    }

    /// The znode that must be written before a directory of keys is created.
    #[must_use]
    pub fn directory_marker(&self) -> String {
        format!("{}/marks/folders", self.root)
    }

    /// The znode that exists once a bridge has left the keys with a running Consul.
    #[must_use]
    pub fn bridge_marker(&self) -> String {
        format!("{}/marks/bridged", self.root)
    }

    /// The ephemeral znode of the restore that is running.
    #[must_use]
    pub fn restore_lock_path(&self) -> String {
        format!("{}/marks/restorer", self.root)
    }

    /// The znode with the [progress](crate::kv::RestoreProgress) of an unfinished restore.
    #[must_use]
    pub fn restore_marker(&self) -> String {
        format!("{}/marks/restoring", self.root)
    }

    /// The znode with the [`IndexOffset`](crate::kv::IndexOffset), if that is not 0.
    #[must_use]
    pub fn index_offset_path(&self) -> String {
        format!("{}/marks/index-offset", self.root)
    }

    /// The key that a znode holds. `None` if it is not the znode of a key.
    #[must_use]
    pub fn key_of_path(&self, path: &str) -> Option<String> {
        let mut names = path.strip_prefix(&self.keys_root())?.strip_prefix('/')?.split('/');
        let mut directory = String::new();
        loop {
            match ZnodeLayout::parse_child(&directory, names.next()?)? {
                DirectoryChild::Directory(below) => directory = below,
                DirectoryChild::Key(key) => return names.next().is_none().then_some(key),
            }
        }
    }

    /// About how many bytes the write of a key adds to a multi, which also updates each directory
    /// above the key. An escaped character takes three times its bytes.
    #[must_use]
    pub fn write_size(key: &str, value_bytes: usize) -> usize {
        let depth = 1 + key.matches('/').count();
        depth * (3 * key.len() + 100) + value_bytes
    }

    /// Interprets the name of a znode in a directory. `None` if it is neither a key nor a
    /// directory.
    pub(crate) fn parse_child(directory: &str, name: &str) -> Option<DirectoryChild> {
        Some(match name.strip_suffix(DIRECTORY_SUFFIX) {
            Some(name) => DirectoryChild::Directory(format!("{directory}{}/", unescape(name)?)),
            None => DirectoryChild::Key(format!("{directory}{}", unescape(name)?)),
        })
    }

    /// The parent of all session znodes.
    #[must_use]
    pub fn sessions_root(&self) -> String {
        format!("{}/sessions", self.root)
    }

    /// The znode that exists for as long as a session does.
    #[must_use]
    pub fn session_path(&self, id: &str) -> String {
        format!("{}/{}", self.sessions_root(), escape(id))
    }

    /// The parent znode under which the locks of all sessions are recorded.
    #[must_use]
    pub fn lock_records_root(&self) -> String {
        format!("{}/held", self.root)
    }

    /// The parent znode under which one session's locks are recorded. It outlives the session.
    #[must_use]
    pub fn session_lock_records(&self, id: &str) -> String {
        format!("{}/{}", self.lock_records_root(), escape(id))
    }

    /// The znode that records a session's lock on a key.
    pub(crate) fn lock_record_path(&self, id: &str, key: &str) -> String {
        format!("{}/{}", self.session_lock_records(id), escape(key))
    }

    /// The session id or key that a znode name encodes.
    #[must_use]
    pub fn decode_name(name: &str) -> Option<String> {
        unescape(name)
    }

    /// The parent of all lock delays.
    #[must_use]
    pub fn lock_delays_root(&self) -> String {
        format!("{}/delays", self.root)
    }

    /// The znode that holds a key's lock delay.
    pub(crate) fn lock_delay_path(&self, key: &str) -> String {
        format!("{}/{}", self.lock_delays_root(), escape(key))
    }

    /// The znode that serves as the ensemble's clock. To learn the time, an agent writes this znode
    /// and reads its modification time.
    #[must_use]
    pub fn clock_path(&self) -> String {
        format!("{}/clock", self.root)
    }

    /// The znode with the epoch of a datacenter's default ACL policy.
    #[must_use]
    pub fn policy_epoch_path(&self, datacenter: &str) -> String {
        format!("{}/policy/{}", self.root, escape(datacenter))
    }

    /// The head of the stored ACLs. It shares `policy` with the epochs, whose escaped names never
    /// contain a `+`.
    #[must_use]
    pub fn acl_head_path(&self) -> String {
        format!("{}/policy/+acls", self.root)
    }

    /// The znode that exists once any agent has had tokens in its files.
    #[must_use]
    pub fn acl_files_marker_path(&self) -> String {
        format!("{}/policy/+files", self.root)
    }

    /// The parent of the znodes that show which agents are connected. It is not part of
    /// [`base`](ZnodeLayout::base_znodes), because it is missing in a layout that the previous
    /// release created.
    #[must_use]
    pub fn presence_root(&self) -> String {
        format!("{}/agents", self.root)
    }

    /// The presence znode, which shows that an agent is connected through this ZooKeeper session.
    #[must_use]
    pub fn presence_path(&self, agent: &str, connection: i64) -> String {
        format!("{}/{}@{connection:x}", self.presence_root(), escape(agent))
    }

    /// The agent that the name of a [`presence`](ZnodeLayout::presence_path) znode refers to.
    #[must_use]
    pub fn agent_of_presence(name: &str) -> Option<String> {
        unescape(name.rsplit_once('@')?.0)
    }

    /// The path of the reapers' semaphore.
    #[must_use]
    pub fn reaper_semaphore_path(&self) -> String {
        format!("{}/reapers", self.root)
    }

    /// The path of the janitor election.
    #[must_use]
    pub fn janitor_election_path(&self) -> String {
        format!("{}/janitor", self.root)
    }
}

/// The number of marks. Deleting a key conflicts with concurrent writes of all keys that share its
/// mark.
const DELETION_MARKER_COUNT: u64 = 64;
/// The maximum length of a key, in bytes.
pub const KEY_MAX_BYTES: usize = 4096;
/// The maximum number of slashes in a key.
pub const SLASHES_MAX: usize = 64;

/// The prefix of a key up to and including its last slash.
pub(crate) fn directory_of(key: &str) -> &str {
    &key[..key.rfind('/').map_or(0, |at| at + 1)]
}

/// The names of the directories on the path to the keys with this prefix.
fn directory_names(prefix: &str) -> impl Iterator<Item = &str> {
    directory_of(prefix).split_terminator('/')
}

#[cfg(test)]
mod tests {
    use super::ZnodeLayout;
    use proptest::prelude::*;

    /// Agents of all releases must agree on a key's marker.
    #[test]
    fn deletion_markers_are_stable() {
        let layout = ZnodeLayout::new("/a");
        let markers = ["", "service/web/leader", "größe"].map(|key| layout.deletion_marker(key));
        assert_eq!(markers, ["/a/marks/36", "/a/marks/18", "/a/marks/30"]);
    }

    #[test]
    fn a_key_maps_to_a_znode_in_nested_directories() {
        let layout = ZnodeLayout::new("/a/b");
        for (key, path) in [
            ("url", "/a/b/keys/url"),
            ("config/db/url", "/a/b/keys/config+/db+/url"),
            ("config/", "/a/b/keys/config+/%"),
            ("/x", "/a/b/keys/%+/x"),
            ("a//b", "/a/b/keys/a+/%+/b"),
            ("../..", "/a/b/keys/%2E%2E+/%2E%2E"),
        ] {
            assert_eq!(layout.key_path(key), path, "{key}");
        }
        let directories = ["/a/b/keys", "/a/b/keys/config+", "/a/b/keys/config+/db+"];
        assert_eq!(layout.directory_chain("config/db/ur"), directories);
        assert_eq!(layout.directory_chain("ur"), directories[..1]);
        assert_eq!(layout.base_znodes()[..3], ["/a", "/a/b", "/a/b/keys"]);
    }

    proptest! {
        #[test]
        fn a_znode_path_decodes_to_its_key(key in "[a/+%.é\u{1}]{1,12}") {
            let layout = ZnodeLayout::new("/c");
            let path = layout.key_path(&key);
            prop_assert_eq!(layout.key_of_path(&layout.directory_path(&key)), None);
            prop_assert_eq!(layout.key_of_path(&format!("{path}/child")), None);
            prop_assert_eq!(layout.key_of_path(&path), Some(key));
        }
    }
}
