//! Describes the znodes for the page.

use crate::recording::RecordedZnode;
use crate::systems::CLIENT_NAMES;
use sim::sandbox::ZnodeView;
use trace::view::{comma_separated, format_zxid};
use wire::{Acl, ZnodeLifetime, perms};

/// The parent of the lock's queue.
pub(super) const LOCK_PATH: &str = "/lock";

/// Siblings must be in the order of their creation, which is also the order of the lock's queue.
pub(super) fn describe(znodes: &[ZnodeView]) -> Vec<RecordedZnode> {
    let mut queue_length = 0;
    let describe = |znode: &ZnodeView| {
        let name = znode.path.strip_prefix(LOCK_PATH).and_then(|rest| rest.strip_prefix('/'));
        let sequence = name.and_then(|name| name.rsplit_once("-lock-")).map(|(_, number)| number);
        let queue = match (sequence, queue_length) {
            (None, _) => String::new(),
            (Some(_), 0) => format!("holds, token {}", format_zxid(znode.stat.czxid)),
            (Some(_), ahead) => format!("waits, {ahead} ahead"),
        };
        queue_length += usize::from(sequence.is_some());
        let fields = vec![
            ("kind", describe_lifetime(znode.lifetime)),
            ("data", znode.data.clone()),
            ("version", znode.stat.version.to_string()),
            ("owner", join_client_names(znode.owner.as_slice())),
            ("watched by", join_client_names(&znode.watchers)),
            ("lock", queue),
            ("ACL", comma_separated(znode.acl.iter().map(describe_acl))),
        ];
        // The name of a lock's znode begins with a long random id.
        let path = sequence.map_or(znode.path.clone(), |it| format!("{LOCK_PATH}/…lock-{it}"));
        RecordedZnode { path, fields }
    };
    znodes.iter().map(describe).collect()
}

fn describe_lifetime(lifetime: ZnodeLifetime) -> String {
    match lifetime {
        ZnodeLifetime::Persistent => "persistent".to_owned(),
        ZnodeLifetime::Ephemeral(_) => "ephemeral".to_owned(),
        ZnodeLifetime::Container => "container".to_owned(),
        ZnodeLifetime::Ttl(ms) => format!("TTL {ms} ms"),
    }
}

fn join_client_names(clients: &[usize]) -> String {
    clients.iter().map(|client| CLIENT_NAMES[*client]).collect::<Vec<_>>().join(", ")
}

/// The user's name without the hash of the password, and the permissions.
fn describe_acl(acl: &Acl) -> String {
    let user = acl.id.id.split(':').next().unwrap_or_default();
    match acl.perms {
        perms::ALL => format!("{user}: all"),
        perms::READ => format!("{user}: read"),
        other => format!("{user}: {}", perms::letters(other)),
    }
}
