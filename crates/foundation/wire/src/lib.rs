//! Types for every ZooKeeper record that is sent over a socket or stored in a log or snapshot.
//!
//! Records are decoded in place: strings and buffers borrow from the input bytes.
//! Source: ZooKeeper's `zookeeper.jute`, versions 3.4 to 3.10.
//!
//! # Invariants
//!
//! - A decoded record is always well-formed.
//! - This crate never decides whether a request is legal. The `keeper` crate makes those checks,
//!   and defines their order.

mod acl;
mod connect;
mod create_mode;
mod error_code;
mod event;
mod excerpt;
mod header;
mod multi;
mod numbered;
mod opcode;
mod owner;
mod page;
mod path;
pub mod quorum;
mod request;
mod snapshot;
mod stat;
mod txn;

#[cfg(test)]
mod tests;

pub use acl::{Acl, AclRef, AuthId, EncodedAclList, OPEN_ACL_ID, perms};
pub use connect::{ConnectRequest, ConnectResponse, PASSWORD_SIZE};
pub use create_mode::CreateMode;
pub use error_code::ErrorCode;
pub use event::{AddWatchMode, EventType, WatcherType, encode_event};
pub use excerpt::{LockQueueFilter, split_sequential};
pub use header::{REPLY_HEADER_SIZE, ReplyHeader, RequestHeader, xid};
pub use multi::{MULTI_END, MultiHeader, MultiIter};
pub use opcode::OpCode;
pub use owner::{CONTAINER_OWNER, EphemeralOwnerCodec, TTL_MAX_MS, ZnodeLifetime};
pub use page::ChildrenPageRequest;
pub use path::{PathError, parent_and_name, validate as validate_path};
pub use request::{
    AddWatchRequest, AuthPacket, CheckVersionRequest, CheckWatchesRequest, CreateRequest,
    DeleteRequest, EncodedStringList, PathRequest, PathWatchRequest, ReconfigRequest,
    SetAclRequest, SetDataRequest, SetWatchesRequest,
};
pub use snapshot::{FileHeader, NodeRecord};
pub use stat::{Stat, StatPersisted};
pub use txn::{CreateKind, CreateTxn, MultiTxn, Txn, TxnDigest, TxnHeader, TxnRecord};
