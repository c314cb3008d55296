//! Where the nodes are.
//!
//! ```text
//! FOLDER/keys/config+/db+/url    the key `config/db/url`
//! FOLDER/sessions/ID             a session, which is ephemeral: it ends with its agent
//! FOLDER/held/ID/KEY             a key that this session has locked; stays until that is undone
//! FOLDER/delays/KEY              for how long nobody may lock the key, counted from the last write
//! FOLDER/marks/NUMBER            written whenever one of the keys with this number is deleted
//! FOLDER/marks/folders           written before a folder of keys is created
//! FOLDER/clock                   written to learn the ensemble's time
//! FOLDER/janitor                 the agents that stand in line to clean up behind the others
//! ```
//!
//! A node that is deleted and created anew begins with the version 0 again. So a version alone does
//! not say that a key is the same as before: the version of its mark must have stayed as well.

use crate::kv::escape::{FOLDER, escape, unescape};

/// The paths of all nodes, below one folder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Layout {
    root: String,
}

/// What a node in a folder of keys is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Child {
    Key(String),
    /// With the slash at its end, as keys in it begin.
    Folder(String),
}

impl Layout {
    /// The nodes below this path, which begins with a slash and does not end with one.
    #[must_use]
    pub fn new(root: &str) -> Layout {
        Layout { root: root.to_owned() }
    }

    /// Whether a key or the start of one is short enough: each slash stands for a folder, and each
    /// write of a key touches all of its folders.
    #[must_use]
    pub fn takes(key: &str) -> bool {
        key.len() <= KEY_MAX_BYTES
            && key.bytes().filter(|byte| *byte == b'/').count() <= SLASHES_MAX
    }

    /// The nodes that must always be there, each behind the one above it.
    #[must_use]
    pub fn base(&self) -> Vec<String> {
        let above = self.root.match_indices('/').skip(1).map(|(at, _)| self.root[..at].to_owned());
        let marks = format!("{}/marks", self.root);
        let below = [self.keys(), self.sessions(), self.all_held(), self.delays(), marks];
        let marks = (0..MARKS).map(|number| self.numbered(number)).chain([self.folder_mark()]);
        // The clock comes last: where it is, all others are.
        above.chain([self.root.clone()]).chain(below).chain(marks).chain([self.clock()]).collect()
    }

    /// The folder of all keys.
    #[must_use]
    pub fn keys(&self) -> String {
        format!("{}/keys", self.root)
    }

    /// The node of a key.
    #[must_use]
    pub fn key(&self, key: &str) -> String {
        let (folder, name) = key.split_at(folder_of(key).len());
        format!("{}/{}", self.folder(folder), escape(name))
    }

    /// The folder with all keys that begin with a text, and perhaps others.
    #[must_use]
    pub fn folder(&self, prefix: &str) -> String {
        let mut path = self.keys();
        for part in parts(prefix) {
            path.push('/');
            path.push_str(&escape(part));
            path.push(FOLDER);
        }
        path
    }

    /// That folder and those above it, from the top.
    pub(crate) fn folders(&self, prefix: &str) -> Vec<String> {
        let path = self.folder(prefix);
        let top = self.keys().len();
        let ends = path.match_indices('/').map(|(at, _)| at).filter(|at| *at >= top);
        ends.chain([path.len()]).map(|end| path[..end].to_owned()).collect()
    }

    /// The node that is written whenever this key is deleted, and some others.
    pub(crate) fn mark(&self, key: &str) -> String {
        let hash = key.bytes().fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
        });
        self.numbered((hash >> 32) % MARKS)
    }

    fn numbered(&self, number: u64) -> String {
        format!("{}/marks/{number}", self.root)
    }

    /// The node that must be written before a folder of keys is created.
    #[must_use]
    pub fn folder_mark(&self) -> String {
        format!("{}/marks/folders", self.root)
    }

    /// What a node in a folder stands for. `None` if it is none of these.
    pub(crate) fn child(folder: &str, name: &str) -> Option<Child> {
        Some(match name.strip_suffix(FOLDER) {
            Some(name) => Child::Folder(format!("{folder}{}/", unescape(name)?)),
            None => Child::Key(format!("{folder}{}", unescape(name)?)),
        })
    }

    /// The folder of all sessions.
    #[must_use]
    pub fn sessions(&self) -> String {
        format!("{}/sessions", self.root)
    }

    /// The node that lives as long as a session.
    #[must_use]
    pub fn session(&self, id: &str) -> String {
        format!("{}/{}", self.sessions(), escape(id))
    }

    /// The folder of what all sessions hold.
    #[must_use]
    pub fn all_held(&self) -> String {
        format!("{}/held", self.root)
    }

    /// The folder of what one session holds. It stays when the session ends.
    #[must_use]
    pub fn held(&self, id: &str) -> String {
        format!("{}/{}", self.all_held(), escape(id))
    }

    /// The node that says that a session holds a key.
    pub(crate) fn hold(&self, id: &str, key: &str) -> String {
        format!("{}/{}", self.held(id), escape(key))
    }

    /// The session or the key that a node is named after.
    #[must_use]
    pub fn named(name: &str) -> Option<String> {
        unescape(name)
    }

    /// The folder of all delays.
    #[must_use]
    pub fn delays(&self) -> String {
        format!("{}/delays", self.root)
    }

    /// The node that says for how long nobody may lock a key.
    pub(crate) fn delay(&self, key: &str) -> String {
        format!("{}/{}", self.delays(), escape(key))
    }

    /// Its last write tells the ensemble's time.
    #[must_use]
    pub fn clock(&self) -> String {
        format!("{}/clock", self.root)
    }

    /// Where agents stand in line for the office of janitor.
    #[must_use]
    pub fn janitor(&self) -> String {
        format!("{}/janitor", self.root)
    }
}

/// As many keys as share a mark are in each other's way when one of them is deleted.
const MARKS: u64 = 64;
/// The longest key.
pub const KEY_MAX_BYTES: usize = 4096;
/// The most slashes in a key.
pub const SLASHES_MAX: usize = 64;

/// The start of a key up to its last slash.
pub(crate) fn folder_of(key: &str) -> &str {
    &key[..key.rfind('/').map_or(0, |at| at + 1)]
}

/// The names of the folders in which keys with this start lie.
fn parts(prefix: &str) -> impl Iterator<Item = &str> {
    folder_of(prefix).split_terminator('/')
}

#[cfg(test)]
mod tests {
    use super::{Child, Layout};
    use proptest::prelude::*;

    #[test]
    fn a_key_has_a_node_in_folders() {
        let layout = Layout::new("/a/b");
        for (key, path) in [
            ("url", "/a/b/keys/url"),
            ("config/db/url", "/a/b/keys/config+/db+/url"),
            ("config/", "/a/b/keys/config+/%"),
            ("/x", "/a/b/keys/%+/x"),
            ("a//b", "/a/b/keys/a+/%+/b"),
            ("../..", "/a/b/keys/%2E%2E+/%2E%2E"),
        ] {
            assert_eq!(layout.key(key), path, "{key}");
        }
        let folders = ["/a/b/keys", "/a/b/keys/config+", "/a/b/keys/config+/db+"];
        assert_eq!(layout.folders("config/db/ur"), folders);
        assert_eq!(layout.folders("ur"), folders[..1]);
        assert_eq!(layout.base()[..3], ["/a", "/a/b", "/a/b/keys"]);
    }

    proptest! {
        #[test]
        fn a_node_leads_back_to_its_key(key in "[a/+%.é\u{1}]{1,12}") {
            let layout = Layout::new("/c");
            let path = layout.key(&key);
            let mut folder = String::new();
            let mut found = None;
            for name in path.strip_prefix("/c/keys/").unwrap().split('/') {
                match Layout::child(&folder, name).unwrap() {
                    Child::Folder(next) => folder = next,
                    Child::Key(key) => found = Some(key),
                }
            }
            prop_assert_eq!(found, Some(key));
        }
    }
}
