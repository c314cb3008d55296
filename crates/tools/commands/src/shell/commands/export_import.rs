//! Subtrees as JSON: `export` and `import`.
//!
//! An export contains what a client can see of each node: its data, its ACL, and whether it is
//! ephemeral. Text data is written as text and any other data as base64, so both round-trip byte
//! for byte. A client cannot identify container and TTL nodes, so they are imported as persistent
//! nodes.
//!
//! An import checks the whole file before its first write. It refuses unknown fields, because a
//! value under a misspelled name would read as null data, and erase the node's value.

use crate::backup::SERVERS_OWN;
use crate::backup::counters::{raise_counter, sequence_counter, sequence_number};
use crate::connect::chroot_of;
use crate::shell::command::ParsedLine;
use crate::shell::failure::{CommandFailure, PathContext};
use crate::shell::show::print_notice;
use crate::shell::state::Shell;
use crate::shell::subtree::{self, IN_FLIGHT_MAX};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use quorate_client::{
    Acl, AuthId, Client, Error, ErrorCode, Transaction, ZnodeMode, if_there, perms,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;

/// The format version, which is stored in every file.
const FORMAT_VERSION: u32 = 1;

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ExportFile {
    quorate_export: u32,
    /// The path from which the nodes were exported.
    root: String,
    /// The nodes, parents first.
    nodes: Vec<ExportedNode>,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ExportedNode {
    /// The path relative to the root; empty for the root itself.
    path: String,
    /// The data if it is text. Null data has neither this nor `base64`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    text: Option<String>,
    /// The data if it is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    base64: Option<String>,
    acl: Vec<ExportedAclEntry>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    ephemeral: bool,
    /// Whether the parent's counter has passed the number at the end of the name. If it has not,
    /// the number is part of a name that a client chose.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    sequential: bool,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ExportedAclEntry {
    /// The permissions as bits: 1 read, 2 write, 4 create, 8 delete, 16 admin.
    perms: i32,
    scheme: String,
    id: String,
}

impl ExportedNode {
    fn new(path: &str, data: Option<&[u8]>, acl: Vec<Acl>, ephemeral: bool) -> ExportedNode {
        let text = data.and_then(|data| std::str::from_utf8(data).ok()).map(str::to_owned);
        let base64 = data.filter(|_| text.is_none()).map(|data| BASE64_STANDARD.encode(data));
        let acl = acl
            .into_iter()
            .map(|acl| ExportedAclEntry { perms: acl.perms, scheme: acl.id.scheme, id: acl.id.id })
            .collect();
        ExportedNode { path: path.to_owned(), text, base64, acl, ephemeral, sequential: false }
    }

    /// The data; `None` if it is null.
    fn data(&self) -> Result<Option<Vec<u8>>, String> {
        match (&self.text, &self.base64) {
            (Some(_), Some(_)) => Err("it has both text and base64".to_owned()),
            (Some(text), None) => Ok(Some(text.as_bytes().to_vec())),
            (None, Some(base64)) => {
                BASE64_STANDARD.decode(base64).map(Some).map_err(|error| format!("base64: {error}"))
            }
            (None, None) => Ok(None),
        }
    }

    fn check(&self) -> Result<(), String> {
        if !self.path.is_empty() && (self.path == "/" || wire::validate_path(&self.path).is_err()) {
            return Err("the path must be empty for the root, or look like /a/b".to_owned());
        }
        if self.acl.is_empty() {
            return Err("the ACL is empty".to_owned());
        }
        self.acl.iter().try_for_each(ExportedAclEntry::check)?;
        self.data().map(drop)
    }

    fn acl(&self) -> Vec<Acl> {
        let entry = |entry: &ExportedAclEntry| Acl {
            perms: entry.perms,
            id: AuthId::new(&entry.scheme, &entry.id),
        };
        self.acl.iter().map(entry).collect()
    }
}

impl ExportedAclEntry {
    fn check(&self) -> Result<(), String> {
        let ExportedAclEntry { perms, scheme, id } = self;
        if !(0..=perms::ALL).contains(perms) {
            return Err(format!("perms must be between 0 and {}, not {perms}", perms::ALL));
        }
        if scheme == "digest" && id.ends_with(":x") {
            return Err(format!("the hash in {id:?} is hidden: export with the admin permission"));
        }
        Ok(())
    }
}

impl ExportFile {
    fn parse(bytes: &[u8]) -> Result<ExportFile, String> {
        let text = text_files::decode(bytes).map_err(|it| it.to_string())?;
        let export: ExportFile = serde_json::from_str(&text).map_err(|it| it.to_string())?;
        if export.quorate_export != FORMAT_VERSION {
            return Err(format!("not in the format {FORMAT_VERSION}"));
        }
        let mut paths = BTreeSet::new();
        for node in &export.nodes {
            node.check().map_err(|why| format!("node {:?}: {why}", node.path))?;
            if !paths.insert(&node.path) {
                return Err(format!("node {:?} occurs twice", node.path));
            }
        }
        Ok(export)
    }

    /// The parents that the import needs, and has not created by then.
    fn required_parents(&self) -> BTreeSet<&str> {
        let (mut imported, mut required) = (BTreeSet::new(), BTreeSet::new());
        for node in self.nodes.iter().filter(|node| !node.ephemeral) {
            if let Some((parent, _)) = node.path.rsplit_once('/')
                && !imported.contains(parent)
            {
                required.insert(parent);
            }
            imported.insert(node.path.as_str());
        }
        required
    }

    /// For each parent of sequential nodes, the lowest number that its next child may get.
    fn sequence_counters(&self) -> BTreeMap<&str, i32> {
        let mut counters = BTreeMap::new();
        for node in self.nodes.iter().filter(|node| node.sequential && !node.ephemeral) {
            if let Some((parent, number)) = parent_and_number(&node.path) {
                let counter = counters.entry(parent).or_insert(0);
                *counter = number.saturating_add(1).max(*counter);
            }
        }
        counters
    }
}

fn parent_and_number(path: &str) -> Option<(&str, i32)> {
    let (parent, name) = path.rsplit_once('/')?;
    Some((parent, sequence_number(name)?))
}

pub(crate) async fn export(shell: &mut Shell, parsed: &ParsedLine) -> Result<(), CommandFailure> {
    let (client, root) = (shell.client()?, parsed.path_argument(0));
    let (nodes, left_out) = read_subtree(&client, root, parsed.has_flag("e")).await?;
    let count = nodes.len();
    let export = ExportFile { quorate_export: FORMAT_VERSION, root: root.to_owned(), nodes };
    let json = serde_json::to_string_pretty(&export).map_err(|error| error.to_string())?;
    match parsed.argument(1) {
        Some(file) => {
            std::fs::write(file, json + "\n").map_err(|error| format!("{file}: {error}"))?;
            print_notice(&format!("Exported {count} nodes to {file}"));
        }
        None => {
            let mut out = std::io::stdout().lock();
            writeln!(out, "{json}").map_err(|error| format!("stdout: {error}"))?;
        }
    }
    if left_out > 0 {
        print_notice(&format!("{left_out} ephemeral nodes were left out; -e exports them"));
    }
    Ok(())
}

/// Reads the subtree at `root`. Also returns the number of ephemeral nodes that were omitted.
async fn read_subtree(
    client: &Client,
    root: &str,
    with_ephemerals: bool,
) -> Result<(Vec<ExportedNode>, usize), CommandFailure> {
    let paths = subtree::list_subtree(client, root).await?;
    let (mut nodes, mut left_out) = (Vec::new(), 0);
    let mut counters = BTreeMap::new();
    for batch in paths.chunks(IN_FLIGHT_MAX) {
        let calls: Vec<_> =
            batch.iter().map(|path| (path, client.get(path), client.acl(path))).collect();
        for (path, data, acl) in calls {
            let Some((data, stat)) = if_there(data.await).at_path(path)? else { continue };
            let Some((acl, _)) = if_there(acl.await).at_path(path)? else { continue };
            let is_ephemeral = stat.ephemeral_owner != 0;
            if is_ephemeral && !with_ephemerals {
                left_out += 1;
                continue;
            }
            let data = subtree::detect_null_data(client, path, data).await;
            let below = if root == "/" { path } else { path.trim_prefix(root) };
            let below = if path == root { "" } else { below };
            let mut node = ExportedNode::new(below, data.as_deref(), acl, is_ephemeral);
            if let Some((parent, number)) = parent_and_number(below) {
                node.sequential = counters.get(parent).is_some_and(|counter| number < *counter);
            }
            if stat.num_children > 0 {
                counters.insert(below, sequence_counter(&stat));
            }
            nodes.push(node);
        }
    }
    Ok((nodes, left_out))
}

pub(crate) async fn import(shell: &mut Shell, parsed: &ParsedLine) -> Result<(), CommandFailure> {
    let file = parsed.path_argument(0);
    let bytes = std::fs::read(file).map_err(|error| format!("{file}: {error}"))?;
    let invalid = |why: String| format!("{file}: {why}; nothing was imported");
    let export = ExportFile::parse(&bytes).map_err(invalid)?;
    let root = parsed.argument(1).unwrap_or(&export.root).to_owned();
    if wire::validate_path(&root).is_err() {
        return Err(invalid(format!("the root {root:?} is not a path")).into());
    }
    let (client, overwrite) = (shell.client()?, parsed.has_flag("f"));
    for parent in export.required_parents() {
        let path = join_path(&root, parent);
        if client.exists(&path).await.at_path(&path)?.is_none() {
            return Err(invalid(format!("{path} is missing, or follows its children")).into());
        }
    }
    if let Some(node) = find_refused_acl(&client, &export, &root).await {
        return Err(invalid(format!("node {:?}: the server refuses the ACL", node.path)).into());
    }
    let (mut made, mut changed, mut left_out) = (0, 0, 0);
    for node in &export.nodes {
        if node.ephemeral {
            left_out += 1;
            continue;
        }
        let path = join_path(&root, &node.path);
        // An export of `/` contains the nodes that every server creates itself.
        if SERVERS_OWN.contains(&&*format!("{}{path}", chroot_of(&shell.servers))) {
            continue;
        }
        // The root of the tree always exists, so it is not created.
        let is_there = path == "/";
        let data = node.data()?;
        let created = if is_there {
            Err(Error::NodeExists)
        } else {
            let create = client.create(&path, data.clone().unwrap_or_default()).acl(node.acl());
            let create = if data.is_none() { create.null_data() } else { create };
            create.await.map(|_| ())
        };
        match created {
            Ok(()) => made += 1,
            Err(Error::NodeExists) if overwrite => {
                set_data(&client, &path, data).await.at_path(&path)?;
                client.set_acl(&path, node.acl(), None).await.at_path(&path)?;
                changed += 1;
            }
            Err(Error::NodeExists) if is_there => {}
            Err(error) => return Err(error).at_path(&path),
        }
    }
    for (parent, lowest) in export.sequence_counters() {
        let path = join_path(&root, parent);
        raise_counter(&client, &path, lowest).await.map_err(|error| {
            format!("{path}: new sequential nodes would collide with the imported ones: {error:#}")
        })?;
    }
    print_notice(&format!("Imported {made} nodes, changed {changed}"));
    if left_out > 0 {
        print_notice(&format!(
            "{left_out} ephemeral nodes were left out: they belong to a session"
        ));
    }
    Ok(())
}

/// Only the servers know their ACL schemes. This asks them, with transactions that cannot commit.
async fn find_refused_acl<'a>(
    client: &Client,
    export: &'a ExportFile,
    root: &str,
) -> Option<&'a ExportedNode> {
    let (path, mut tried) = (join_path(root, "/trial-"), BTreeSet::new());
    for node in &export.nodes {
        if node.ephemeral || !tried.insert(&node.acl) {
            continue;
        }
        let mode = ZnodeMode::PersistentSequential;
        let create = Transaction::new().create_with_acl(&path, "", mode, node.acl());
        let trial = client.multi(create.check("/", Some(0)).check("/", Some(1))).await;
        if let Err(Error::Transaction { index: 0, error }) = trial
            && *error == Error::Refused(ErrorCode::InvalidAcl)
        {
            return Some(node);
        }
    }
    None
}

/// Replaces a node's data. The client can write null data only in a transaction.
async fn set_data(client: &Client, path: &str, data: Option<Vec<u8>>) -> Result<(), Error> {
    match data {
        Some(data) => client.set(path, data, None).await.map(drop),
        None => client.multi(Transaction::new().set(path, "", None).null_data()).await.map(drop),
    }
}

fn join_path(root: &str, below: &str) -> String {
    match (root, below) {
        (root, "") => root.to_owned(),
        ("/", below) => below.to_owned(),
        (root, below) => format!("{root}{below}"),
    }
}

#[cfg(test)]
mod tests {
    use super::{ExportedNode, join_path};
    use quorate_client::Acl;

    #[test]
    fn data_and_acls_round_trip() {
        for data in [&b"text \xc3\xa9\n\"quoted\""[..], b"", b"\xff\x00\x80", b"\0"] {
            let node = ExportedNode::new("/a", Some(data), Acl::open(), false);
            let json = serde_json::to_string(&node).unwrap();
            let back: ExportedNode = serde_json::from_str(&json).unwrap();
            assert_eq!(back, node);
            assert_eq!(back.data().unwrap().unwrap(), data);
            assert_eq!(back.acl(), Acl::open());
        }
        let null = ExportedNode::new("/a", None, Acl::open(), false);
        assert_eq!(null.data().unwrap(), None);
        assert_eq!((null.text, null.base64), (None, None));
    }

    #[test]
    fn relative_paths_are_joined_to_any_root() {
        assert_eq!(join_path("/x", ""), "/x");
        assert_eq!(join_path("/x", "/a/b"), "/x/a/b");
        assert_eq!(join_path("/", ""), "/");
        assert_eq!(join_path("/", "/a"), "/a");
    }
}
