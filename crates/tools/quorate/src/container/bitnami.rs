//! Recognizes the volumes and the server list of Bitnami's ZooKeeper image.
//!
//! That image keeps its data in another directory, and has another syntax for `ZOO_SERVERS`. A
//! server that overlooked them would serve an empty tree, or leave its ensemble. The entrypoint
//! names the settings that fix this, and does not apply them itself: the other variables of that
//! image, such as those for authentication, need the operator's attention too.

use crate::config_sources::DATABASE_DIRS;
use config::properties;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// A data directory of Bitnami's image that the server is not configured to use.
pub(super) struct UnusedData {
    path: PathBuf,
    /// The server's `dataDir`.
    own: PathBuf,
}

impl UnusedData {
    /// Looks for such a directory beside the server that has this `zoo.cfg`.
    pub(super) fn find(zoo_cfg: &[u8]) -> Option<UnusedData> {
        let own = directory_setting(zoo_cfg, "dataDir")?;
        let own_log = directory_setting(zoo_cfg, "dataLogDir").unwrap_or_else(|| own.clone());
        for path in possible_data_dirs(&own) {
            let is_used = is_same_directory(&path, &own) || is_same_directory(&path, &own_log);
            if has_database(&path) && !is_used {
                return Some(UnusedData { path, own });
            }
        }
        None
    }

    /// Fails unless the server has data of its own.
    pub(super) fn refuse_empty_start(&self) -> Result<(), String> {
        if has_database(&self.own) {
            return Ok(());
        }
        let path = self.path.display();
        let log_dir = if has_file(&self.path.join("version-2"), "log.") {
            path.to_string()
        } else {
            format!("(the directory with version-2/log.*; {path} only if there is none)")
        };
        Err(format!(
            "{path} has ZooKeeper's data, as Bitnami's image stores it, but the server would start \
             with an empty tree in {}. To use that data, set these variables, or dataDir and \
             dataLogDir in your own zoo.cfg:\n  ZOO_DATA_DIR={path}\n  ZOO_DATA_LOG_DIR={log_dir}\n\
             With Quorate's Helm chart, set fromBitnami=true instead. {MANUAL}",
            self.own.display()
        ))
    }
}

/// The volume was mounted at one of three levels, and may now be at another one, or at `own`.
fn possible_data_dirs(own: &Path) -> Vec<PathBuf> {
    let mut mounts = Vec::from_iter(Path::new(DATA_DIR).ancestors().take(3));
    mounts.push(own);
    if own.starts_with(VOLUME_ROOT) {
        mounts.push(Path::new(super::DATA_DIR));
    }
    let mut dirs = Vec::new();
    for mount in mounts {
        dirs.extend([mount.to_owned(), mount.join("data"), mount.join("zookeeper/data")]);
    }
    dirs
}

/// Whether the `dataDir` of this `zoo.cfg` has the place or the owner that Bitnami's image gives it,
/// and no release of Quorate has served it yet.
pub(super) fn is_data_dir_taken_over(zoo_cfg: &[u8]) -> bool {
    let Some(own) = directory_setting(zoo_cfg, "dataDir") else { return false };
    if own.join("quorate.lock").exists() {
        return false;
    }
    let database = own.join("version-2").metadata();
    own.starts_with(VOLUME_ROOT) || database.is_ok_and(|about| about.uid() == USER_ID)
}

/// The directory of Bitnami's image that the server with this `zoo.cfg` ignores. An empty volume
/// counts, because its owner expects the data to be stored there.
pub(super) fn ignored_directory(zoo_cfg: &[u8]) -> Option<PathBuf> {
    if let Some(data) = UnusedData::find(zoo_cfg) {
        return Some(data.path);
    }
    let own = directory_setting(zoo_cfg, "dataDir")?;
    let volume = Path::new(VOLUME_ROOT);
    if volume.exists() && !own.starts_with(volume) && !is_same_directory(&own, DATA_DIR.as_ref()) {
        return Some(volume.to_owned());
    }
    None
}

/// Fails if `ZOO_SERVERS` lists an ensemble as `HOST:PORT:PORT[:ROLE][::ID]`. In `zoo.cfg`, these
/// would be unknown keys, and each member would run alone.
pub(super) fn check_servers(servers: &str) -> Result<(), String> {
    let entries = server_entries(servers);
    if entries.len() < 2 || !entries.iter().all(|entry| is_bare_address(entry)) {
        return Ok(());
    }
    let mut lines = Vec::new();
    for (index, entry) in entries.iter().enumerate() {
        lines.push(match entry.split_once("::") {
            Some((address, id)) => format!("server.{id}={address};2181"),
            None => format!("server.{}={entry};2181", index + 1),
        });
    }
    Err(format!(
        "ZOO_SERVERS has the syntax of Bitnami's image. Rename ZOO_SERVER_ID to ZOO_MY_ID, and \
         set:\n  ZOO_SERVERS='{}'\n{MANUAL}",
        lines.join(" ")
    ))
}

/// Whether `ZOO_SERVERS` has one entry, in the syntax of Bitnami's image.
pub(super) fn is_single_server(servers: &str) -> bool {
    matches!(server_entries(servers).as_slice(), [entry] if is_bare_address(entry))
}

fn server_entries(servers: &str) -> Vec<&str> {
    servers.split([',', ';', ' ', '\n']).filter(|it| !it.is_empty()).collect()
}

fn is_bare_address(entry: &str) -> bool {
    let is_port = |text: &str| text.parse::<u16>().is_ok();
    let parts = Vec::from_iter(entry.split(':'));
    !entry.contains('=') && parts.len() >= 3 && is_port(parts[1]) && is_port(parts[2])
}

pub(super) fn directory_setting(zoo_cfg: &[u8], key: &str) -> Option<PathBuf> {
    let entries = properties::read("zoo.cfg", zoo_cfg).entries;
    let entry = entries.iter().rfind(|entry| entry.key == key)?;
    Some(PathBuf::from(entry.value.trim()))
}

/// Compares inodes, because one volume can be mounted twice.
pub(super) fn is_same_directory(left: &Path, right: &Path) -> bool {
    let (Ok(left), Ok(right)) = (left.metadata(), right.metadata()) else { return false };
    (left.dev(), left.ino()) == (right.dev(), right.ino())
}

fn has_database(dir: &Path) -> bool {
    DATABASE_DIRS.iter().any(|name| has_file(&dir.join(name), ""))
}

fn has_file(dir: &Path, prefix: &str) -> bool {
    let mut entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries.any(|entry| entry.file_name().to_string_lossy().starts_with(prefix))
}

/// The volume of Bitnami's image is this directory, or its subdirectory `zookeeper`.
const VOLUME_ROOT: &str = "/bitnami";
const DATA_DIR: &str = "/bitnami/zookeeper/data";
pub(super) const CONFIG_DIR: &str = "/opt/bitnami/zookeeper/conf";
const USER_ID: u32 = 1001;
pub(super) const MANUAL: &str = "See docs/operating/bitnami.md.";

#[cfg(test)]
mod tests {
    use super::check_servers;

    #[test]
    fn a_list_in_bitnamis_syntax_is_refused_with_its_translation() {
        for (servers, translation) in [
            ("0.0.0.0:1:2,b:1:2", "'server.1=0.0.0.0:1:2;2181 server.2=b:1:2;2181'"),
            ("a:1:2::7 b:1:2:observer::9 ", "'server.7=a:1:2;2181 server.9=b:1:2:observer;2181'"),
        ] {
            let refusal = check_servers(servers).unwrap_err();
            assert!(refusal.contains(translation), "{refusal}");
        }
    }

    #[test]
    fn lines_of_zoo_cfg_are_accepted() {
        for servers in ["", "server.1=a:1:2;3 server.2=b:1:2;3", "server.1:a:1:2 server.2:b:1:2"] {
            assert_eq!(check_servers(servers), Ok(()), "{servers}");
        }
    }
}
