//! Reads and changes single znodes.

mod delete;
mod export;
mod import;
mod listing;
mod search;
mod walk;

pub(crate) use delete::delete_subtree;
pub(crate) use export::{export, parse_file};
pub(crate) use import::{copy, import, plan_import};
pub(crate) use listing::{ChildrenPager, largest_subtrees, list_children_page};
pub(crate) use quorate_client::subtree::child_path;
pub(crate) use search::{PausedSearches, search};

use crate::access::Caller;
use crate::api::access::FailureKind;
use crate::api::tree::{
    Acl, CreateZnode, DisplayValue, SetAcl, SetData, Stat, SubtreeSize, Znode, ZnodePathRequest,
};
use crate::failure::{Result, failure_at_path, invalid_request};
use quorate_client::{AuthId, Client, Error, perms};

pub(crate) async fn stat(
    caller: &Caller<'_>,
    ZnodePathRequest { path }: ZnodePathRequest,
) -> Result<Stat> {
    Ok(stat_existing(&caller.client().await?, &path).await?.into())
}

pub(crate) async fn read_znode(
    caller: &Caller<'_>,
    ZnodePathRequest { path }: ZnodePathRequest,
) -> Result<Znode> {
    let client = caller.client().await?;
    let (data, acl) = (client.get_or_null(&path), client.acl(&path));
    let ((data, stat), (acl, _)) =
        (data.await.map_err(failure_at_path(&path))?, acl.await.map_err(failure_at_path(&path))?);
    let value = DisplayValue::from_stored(data.as_deref().unwrap_or_default());
    Ok(Znode { stat: stat.into(), value, is_null: data.is_none(), acl: to_api_acl(acl) })
}

pub(crate) async fn subtree_size(
    caller: &Caller<'_>,
    ZnodePathRequest { path }: ZnodePathRequest,
) -> Result<SubtreeSize> {
    let descendants =
        caller.client().await?.descendant_count(&path).await.map_err(failure_at_path(&path))?;
    Ok(SubtreeSize { znodes: descendants + 1 })
}

pub(crate) async fn create(
    caller: &Caller<'_>,
    CreateZnode { path, value, acl }: CreateZnode,
) -> Result<Stat> {
    let (data, acl) = (value.into_bytes()?, to_client_acl(&path, acl)?);
    estimate_request_bytes(caller, &path, &data, &acl)?;
    let created = caller.client().await?.create(&path, data).acl(acl).await;
    Ok(created.map_err(failure_at_path(&path))?.stat.into())
}

pub(crate) async fn set_data(caller: &Caller<'_>, wanted: SetData) -> Result<Stat> {
    let SetData { path, value, czxid, version } = wanted;
    let (client, data) = (caller.client().await?, value.into_bytes()?);
    estimate_request_bytes(caller, &path, &data, &[])?;
    // A znode that was deleted and created again can have the same version.
    if format_hex_id(stat_existing(&client, &path).await?.czxid) != czxid {
        return Err(
            FailureKind::Conflict.with_message(format!("{path} was deleted and created again"))
        );
    }
    Ok(client
        .set(&path, data, Some(require_exact_version(version)?))
        .await
        .map_err(failure_at_path(&path))?
        .into())
}

pub(crate) async fn set_acl(caller: &Caller<'_>, wanted: SetAcl) -> Result<Stat> {
    let SetAcl { path, acl, aversion } = wanted;
    let acl = to_client_acl(&path, acl)?;
    estimate_request_bytes(caller, &path, &[], &acl)?;
    let stat =
        caller.client().await?.set_acl(&path, acl, Some(require_exact_version(aversion)?)).await;
    Ok(stat.map_err(failure_at_path(&path))?.into())
}

/// Rejects the version -1, which would match any version.
fn require_exact_version(version: i32) -> Result<i32> {
    Some(version)
        .filter(|version| *version != -1)
        .ok_or_else(|| invalid_request("a version is required"))
}

async fn stat_existing(client: &Client, path: &str) -> Result<quorate_client::Stat> {
    client
        .exists(path)
        .await
        .and_then(|stat| stat.ok_or(Error::NoNode))
        .map_err(failure_at_path(path))
}

/// Returns an upper bound for the size of a write. Fails if the bound exceeds the servers' request
/// size limit, because a server would close the connection on such a request.
fn estimate_request_bytes(
    caller: &Caller<'_>,
    path: &str,
    data: &[u8],
    acl: &[quorate_client::Acl],
) -> Result<usize> {
    let endpoints = caller.servers()?;
    let acl: usize = acl.iter().map(|it| 12 + it.id.scheme.len() + it.id.id.len()).sum();
    let size = 48 + endpoints.connect.chroot.as_str().len() + path.len() + data.len() + acl;
    let limit = endpoints.request_bytes_max;
    if size > limit {
        return Err(failure_at_path(path)(Error::TooLarge { size, limit }));
    }
    Ok(size)
}

fn to_api_acl(acl: Vec<quorate_client::Acl>) -> Vec<Acl> {
    let shown = |entry: quorate_client::Acl| Acl {
        permissions: perms::letters(entry.perms),
        scheme: entry.id.scheme.to_string(),
        id: entry.id.id.to_string(),
    };
    acl.into_iter().map(shown).collect()
}

/// Servers show `user:x` instead of the real digest to clients without the admin permission.
fn has_hidden_digest(entry: &Acl) -> bool {
    entry.scheme == "digest" && entry.id.ends_with(":x")
}

fn to_client_acl(path: &str, acl: Vec<Acl>) -> Result<Vec<quorate_client::Acl>> {
    let stored = |entry: Acl| {
        let (is_hidden, Acl { scheme, id, permissions }) = (has_hidden_digest(&entry), entry);
        // No password matches the placeholder.
        if is_hidden {
            return Err(invalid_request(format!(
                "{path}: the digest in {id:?} is hidden; only a user with the admin permission \
                 can read it"
            )));
        }
        let perms = perms::from_letters(&permissions);
        let perms =
            perms.map_err(|it| invalid_request(format!("{path}: {it:?} is not a permission")))?;
        Ok(quorate_client::Acl { perms, id: AuthId::new(&scheme, &id) })
    };
    acl.into_iter().map(stored).collect()
}

/// A zxid or session id, as servers print it.
pub(crate) fn format_hex_id(number: i64) -> String {
    format!("{number:#x}")
}

impl From<quorate_client::Stat> for Stat {
    fn from(stat: quorate_client::Stat) -> Stat {
        Stat {
            czxid: format_hex_id(stat.czxid),
            mzxid: format_hex_id(stat.mzxid),
            pzxid: format_hex_id(stat.pzxid),
            ctime: stat.ctime,
            mtime: stat.mtime,
            version: stat.version,
            cversion: stat.cversion,
            aversion: stat.aversion,
            ephemeral_owner: (stat.ephemeral_owner != 0)
                .then(|| format_hex_id(stat.ephemeral_owner)),
            data_length: stat.data_length,
            num_children: stat.num_children,
        }
    }
}
