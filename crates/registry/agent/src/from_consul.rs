//! What an agent takes over from Consul: the files on its host, and the ACLs and keys of its
//! datacenter.

pub(crate) mod acl_import;
pub(crate) mod key_move;
pub(crate) mod maintenance;
pub(crate) mod registrations;
pub(crate) mod tokens;
