//! The steps that bring one node to its wanted state.

use bytes::Bytes;
use wire::{Acl, ZnodeLifetime, perms};

/// One change of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReconcileOp {
    /// Create a node that does not exist yet.
    Create {
        /// The node's path.
        path: String,
        /// The node's data; `None` is null.
        data: Option<Bytes>,
        /// The node's ACL.
        acl: Vec<Acl>,
        /// The kind of node; never ephemeral.
        kind: ZnodeLifetime,
    },
    /// Replace the data of a node.
    Set {
        /// The node's path.
        path: String,
        /// The new data; `None` is null.
        data: Option<Bytes>,
        /// The expected version: the data version that the node had when it was compared.
        version: i32,
    },
    /// Delete a node that should not exist.
    Delete {
        /// The node's path.
        path: String,
        /// The expected version: the data version that the node had when it was compared.
        version: i32,
    },
    /// Replace the ACL of a node.
    SetAcl {
        /// The node's path.
        path: String,
        /// The new ACL.
        acl: Vec<Acl>,
        /// The expected version: the ACL version that the node had when it was compared.
        version: i32,
    },
}

impl ReconcileOp {
    /// The path of the node.
    #[must_use]
    pub fn path(&self) -> &str {
        match self {
            ReconcileOp::Create { path, .. }
            | ReconcileOp::Set { path, .. }
            | ReconcileOp::Delete { path, .. }
            | ReconcileOp::SetAcl { path, .. } => path,
        }
    }
}

/// The wanted state of a node.
#[derive(Clone, Copy, Debug)]
pub struct DesiredNode<'a> {
    /// The node's data; `None` is null.
    pub data: Option<&'a [u8]>,
    /// The node's ACL; `None` is the open ACL.
    pub acl: Option<&'a [Acl]>,
    /// The kind of node. Not ephemeral, because an ephemeral node cannot be created for another
    /// session.
    pub kind: ZnodeLifetime,
}

/// The current state of a node.
#[derive(Clone, Copy, Debug)]
pub struct CurrentNode<'a> {
    /// The node's data; `None` is null.
    pub data: Option<&'a [u8]>,
    /// The node's ACL; `None` is the open ACL.
    pub acl: Option<&'a [Acl]>,
    /// Whether the node belongs to a session.
    pub is_ephemeral: bool,
    /// The expected data version for a change of this node; -1 for any.
    pub version: i32,
    /// The expected ACL version for a change of this node; -1 for any.
    pub aversion: i32,
}

/// The steps that bring a node to its wanted state. Both fields are `None` if the node needs no
/// change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeReconcileOps {
    /// The step that creates the node or replaces its data.
    pub node: Option<ReconcileOp>,
    /// The step that replaces the node's ACL.
    pub list: Option<ReconcileOp>,
}

/// An ephemeral node occupies the path of a regular node. Its session must end first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EphemeralConflict;

/// The steps that bring the node at `path` to its wanted state. An existing node keeps its kind.
///
/// # Errors
/// [`EphemeralConflict`].
pub fn diff_node(
    path: &str,
    wanted: &DesiredNode<'_>,
    current_node: Option<&CurrentNode<'_>>,
) -> Result<NodeReconcileOps, EphemeralConflict> {
    let mut ops = NodeReconcileOps { node: None, list: None };
    let Some(current) = current_node else {
        ops.node = Some(ReconcileOp::Create {
            path: path.to_owned(),
            data: wanted.data.map(Bytes::copy_from_slice),
            acl: acl_to_write(wanted.acl),
            kind: wanted.kind,
        });
        return Ok(ops);
    };
    if current.is_ephemeral {
        return Err(EphemeralConflict);
    }
    if wanted.data != current.data {
        ops.node = Some(ReconcileOp::Set {
            path: path.to_owned(),
            data: wanted.data.map(Bytes::copy_from_slice),
            version: current.version,
        });
    }
    let are_both_open = is_open_acl(wanted.acl) && is_open_acl(current.acl);
    if wanted.acl != current.acl && !are_both_open {
        ops.list = Some(ReconcileOp::SetAcl {
            path: path.to_owned(),
            acl: acl_to_write(wanted.acl),
            version: current.aversion,
        });
    }
    Ok(ops)
}

/// A missing or empty ACL allows everything, but a client may not send one.
fn acl_to_write(acl: Option<&[Acl]>) -> Vec<Acl> {
    match acl {
        None | Some([]) => Acl::open(),
        Some(entries) => entries.to_vec(),
    }
}

/// Whether an ACL grants all permissions to every client. An empty ACL does.
fn is_open_acl(acl: Option<&[Acl]>) -> bool {
    match acl {
        None | Some([]) => true,
        Some([only]) => {
            only.perms == perms::ALL && only.id.scheme == "world" && only.id.id == "anyone"
        }
        Some(_) => false,
    }
}
