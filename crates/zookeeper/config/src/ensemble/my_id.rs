//! Finds this server's id: in the file `myid`, or on the command line.

use std::path::Path;
use std::sync::Arc;

use base::NodeId;
use wire::quorum::Membership;

use super::ExternalInputs;
use crate::error::{Error, SourceLocation};
use crate::settings::ResolvedSettings;

/// This server's id. If both the file `myid` and the command line have one, they must agree.
pub(super) fn my_id(
    settings: &mut ResolvedSettings,
    outside: &ExternalInputs<'_>,
    data_dir: &Path,
) -> Option<NodeId> {
    let path = data_dir.join(MY_ID_FILE);
    let id = find_my_id(outside, &path);
    id.map_err(|wrong| settings.errors.push(bad_my_id_error(&path, wrong))).ok()
}

fn find_my_id(outside: &ExternalInputs<'_>, path: &Path) -> Result<NodeId, String> {
    let bytes = (outside.read)(path)?;
    let text = bytes.map(|bytes| text_files::decode_lossy(&bytes).map(|decoded| decoded.text));
    let text = text.transpose().map_err(|wrong| wrong.to_string())?;
    let first = text.as_deref().map(|text| text.lines().next().unwrap_or_default().trim());
    let in_file = first.map(str::parse::<u64>);
    match (in_file, outside.my_id) {
        (Some(Ok(id)), None) if i64::try_from(id).is_ok() => Ok(NodeId(id)),
        (Some(Ok(id)), Some(given)) if id == given => Ok(NodeId(id)),
        (None, Some(given)) => Ok(NodeId(given)),
        (None, None) => Err("no such file, so this server does not know its id; if it has run \
                             before, check dataDir and its mount before you create one"
            .to_owned()),
        (Some(Ok(id)), Some(given)) => {
            Err(format!("the file says {id}, but the command line says {given}"))
        }
        (Some(_), _) => {
            let shown: String = first.unwrap_or_default().chars().take(MY_ID_SHOWN_CHARS).collect();
            Err(format!("{shown:?} is not a server id"))
        }
    }
}

/// Reports that the configuration has no server with this id.
pub(super) fn report_unknown_id(
    settings: &mut ResolvedSettings,
    outside: &ExternalInputs<'_>,
    data_dir: &Path,
    me: NodeId,
    committed: &Membership,
) {
    let servers: Vec<String> = committed.servers().map(|server| server.id().to_string()).collect();
    let wrong = format!(
        "this server's id is {}, but the configured servers are {}",
        me.0,
        servers.join(", ")
    );
    let mut error = bad_my_id_error(&data_dir.join(MY_ID_FILE), wrong);
    if let (Error::MyId { at: location, .. }, Some(_)) = (&mut error, outside.my_id) {
        *location = SourceLocation { source: Arc::from("command line"), line: None };
    }
    settings.errors.push(error);
}

fn bad_my_id_error(path: &Path, wrong: String) -> Error {
    let location = SourceLocation { source: Arc::from(path.to_string_lossy()), line: None };
    Error::MyId { at: location, wrong }
}

/// The file in the data directory that holds the server's id.
const MY_ID_FILE: &str = "myid";
/// How many characters of invalid content the error message shows.
const MY_ID_SHOWN_CHARS: usize = 20;
