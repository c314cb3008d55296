//! One node: what has to be done so that it is as it should be.

use bytes::Bytes;
use wire::{Acl, OwnerKind, perms};

/// One change of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// It does not exist yet.
    Create {
        /// Its path.
        path: String,
        /// Its data; `None` is null.
        data: Option<Bytes>,
        /// Its access list.
        acl: Vec<Acl>,
        /// What kind of node it is; never an ephemeral one.
        kind: OwnerKind,
    },
    /// It has other data.
    Set {
        /// Its path.
        path: String,
        /// Its new data; `None` is null.
        data: Option<Bytes>,
        /// The version of what was compared.
        version: i32,
    },
    /// It should not be there.
    Delete {
        /// Its path.
        path: String,
        /// The version of what was compared.
        version: i32,
    },
    /// It has another access list.
    SetAcl {
        /// Its path.
        path: String,
        /// The new list.
        acl: Vec<Acl>,
        /// The version of the list that was compared.
        version: i32,
    },
}

impl Step {
    /// The path of the node.
    #[must_use]
    pub fn path(&self) -> &str {
        match self {
            Step::Create { path, .. }
            | Step::Set { path, .. }
            | Step::Delete { path, .. }
            | Step::SetAcl { path, .. } => path,
        }
    }
}

/// A node as it should be.
#[derive(Clone, Copy, Debug)]
pub struct Wanted<'a> {
    /// Its data; `None` is null.
    pub data: Option<&'a [u8]>,
    /// Its access list; `None` is open to all.
    pub acl: Option<&'a [Acl]>,
    /// What kind of node it is; not an ephemeral one, for those cannot be made for others.
    pub kind: OwnerKind,
}

/// A node as it is.
#[derive(Clone, Copy, Debug)]
pub struct Present<'a> {
    /// Its data; `None` is null.
    pub data: Option<&'a [u8]>,
    /// Its access list; `None` is open to all.
    pub acl: Option<&'a [Acl]>,
    /// Whether it belongs to a session.
    pub is_ephemeral: bool,
    /// The version of its data that a change may replace; -1 for any.
    pub version: i32,
    /// The same for its access list.
    pub aversion: i32,
}

/// What makes a node as it should be: nothing if both are `None`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Steps {
    /// The node is created, or gets other data.
    pub node: Option<Step>,
    /// The node gets another access list.
    pub list: Option<Step>,
}

/// An ephemeral node is where an ordinary one should be. Its session must end before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InTheWay;

/// What makes the node at `path` as it should be. The kind of a node that is there stays.
///
/// # Errors
/// [`InTheWay`].
pub fn difference(
    path: &str,
    wanted: &Wanted<'_>,
    present: Option<&Present<'_>>,
) -> Result<Steps, InTheWay> {
    let data = || wanted.data.map(Bytes::copy_from_slice);
    let acl = || wanted.acl.filter(|list| !list.is_empty()).map_or_else(Acl::open, <[Acl]>::to_vec);
    let path = || path.to_owned();
    let Some(present) = present else {
        let node = Step::Create { path: path(), data: data(), acl: acl(), kind: wanted.kind };
        return Ok(Steps { node: Some(node), list: None });
    };
    if present.is_ephemeral {
        return Err(InTheWay);
    }
    let Present { version, aversion, .. } = *present;
    let set = || Step::Set { path: path(), data: data(), version };
    let set_acl = || Step::SetAcl { path: path(), acl: acl(), version: aversion };
    let is_same_list = wanted.acl == present.acl || (is_open(wanted.acl) && is_open(present.acl));
    Ok(Steps { node: (wanted.data != present.data).then(set), list: (!is_same_list).then(set_acl) })
}

/// Whether a list lets everyone do everything. An empty one does, too.
fn is_open(acl: Option<&[Acl]>) -> bool {
    match acl {
        None | Some([]) => true,
        Some([only]) => {
            only.perms == perms::ALL && only.id.scheme == "world" && only.id.id == "anyone"
        }
        Some(_) => false,
    }
}
