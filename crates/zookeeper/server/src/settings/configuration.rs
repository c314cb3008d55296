//! Persists the ensemble's configuration after a reconfiguration.
//!
//! A member that was started with a configuration file stores the new configuration as ZooKeeper
//! does. The committed configuration is in a dynamic file next to the static file, and the static
//! file refers to that dynamic file. A proposed configuration is in a second dynamic file. A member
//! that was started without a configuration file stores the committed and the proposed
//! configuration as text files in the data directory. At startup, these files take precedence if
//! they are newer than the configuration from the command line.
//!
//! Invariant: the static file never refers to an incomplete dynamic file, because the member could
//! then not start.

use crate::settings::start_error::StartError;
use config::{EnsembleConfig, dynamic};
use node::{ConfigTextStore, RecoverError};
use std::fmt;
use std::path::{Path, PathBuf};
use storage::{Disk, DiskFile, Error, write_bytes, write_text};
use wire::quorum::{Address, Membership, MembershipRules};

/// Writes the dynamic files next to the static file.
pub(crate) struct DynamicConfigWriter<D> {
    disk: D,
    static_file: PathBuf,
    me: i64,
    rules: MembershipRules,
}

impl<D> fmt::Debug for DynamicConfigWriter<D> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConfigurationFiles")
            .field("static_file", &self.static_file)
            .finish_non_exhaustive()
    }
}

impl<D: Disk> DynamicConfigWriter<D> {
    /// `None` if the member was started without a configuration file.
    pub(crate) fn new(disk: D, ensemble: &EnsembleConfig) -> Option<DynamicConfigWriter<D>> {
        let static_file = &ensemble.files.as_ref()?.static_file;
        // The files refer to each other, so their paths must not depend on the working directory.
        let absolute = std::path::absolute(static_file);
        let static_file = absolute.unwrap_or_else(|_| static_file.clone());
        let me = ensemble.me.0.cast_signed();
        Some(DynamicConfigWriter { disk, static_file, me, rules: ensemble.rules })
    }

    fn write_next_file(&self, text: Option<&str>) -> Result<(), Error> {
        let text = text
            .and_then(|text| parse_membership(text, self.rules))
            .map(|next| next.next_file_text());
        write_text(&self.disk, &dynamic::next_path(&self.static_file), text.as_deref())
    }

    fn write_committed(&self, membership: &Membership) -> Result<(), Error> {
        let original = read_file_if_exists(&self.disk, &self.static_file)?.unwrap_or_default();
        self.back_up_static_file(&original)?;
        let written =
            dynamic::files_after_commit(&self.static_file, &original, membership, self.me);
        write_text(&self.disk, &written.dynamic_file, Some(&written.dynamic_text))?;
        if written.static_text != original {
            self.write_like_static_file(&self.static_file, &written.static_text)?;
        }
        let (file, version) = (written.dynamic_file.display(), membership.version());
        tracing::info!(%file, version = format!("{version:x}"), "configuration written");
        Ok(())
    }

    /// Backs up the static file before the first change, while it still lists the servers itself.
    fn back_up_static_file(&self, original: &[u8]) -> Result<(), Error> {
        if !dynamic::has_server_lines(original) {
            return Ok(());
        }
        self.write_like_static_file(&dynamic::backup_path(&self.static_file), original)
    }

    /// Gives the file the permissions of the static file, which may protect passwords.
    fn write_like_static_file(&self, path: &Path, bytes: &[u8]) -> Result<(), Error> {
        let original = std::fs::metadata(&self.static_file);
        write_bytes(&self.disk, path, Some(bytes))?;
        if let Ok(original) = original
            && let Err(error) = std::fs::set_permissions(path, original.permissions())
        {
            tracing::warn!(file = %path.display(), %error, "cannot keep the file's permissions");
        }
        Ok(())
    }
}

impl<D: Disk + Send + Sync> ConfigTextStore for DynamicConfigWriter<D> {
    fn keep(&self, name: &'static str, text: Option<&str>) -> Result<(), Error> {
        if name == wire::quorum::NEXT_CONFIGURATION {
            return self.write_next_file(text);
        }
        match text.and_then(|text| parse_membership(text, self.rules)) {
            Some(membership) => self.write_committed(&membership),
            None => Ok(()), // a committed configuration is never removed
        }
    }
}

/// For a server without a static file: uses the configuration in the data directory if it is newer
/// than the one from the command line.
///
/// # Errors
/// If the stored configuration cannot be read. Also if the stored configuration is newer than the
/// one from the command line and no longer lists this server. A removed server must not start,
/// because it could form an ensemble with other removed servers. A removed server with a static
/// file does not start either, as in ZooKeeper.
pub(crate) fn adopt_stored_config<D: Disk>(
    disk: &D,
    data_dir: &Path,
    ensemble: &mut EnsembleConfig,
) -> Result<(), StartError> {
    if ensemble.files.is_some() {
        return Ok(());
    }
    let path = data_dir.join(wire::quorum::CONFIGURATION);
    let kept = |name| -> Result<Option<Membership>, Error> {
        let bytes = read_file_if_exists(disk, &data_dir.join(name))?.unwrap_or_default();
        Ok(parse_membership(&String::from_utf8_lossy(&bytes), ensemble.rules))
    };
    let failed = |error| StartError::Recover(RecoverError::Storage(error));
    let committed = kept(wire::quorum::CONFIGURATION).map_err(failed)?;
    let next = kept(wire::quorum::NEXT_CONFIGURATION).map_err(failed)?;
    let later = |than: i64| move |kept: &Membership| kept.version() > than;
    if let Some(committed) = committed.filter(later(ensemble.committed.version())) {
        let version = format!("{:x}", committed.version());
        let me = ensemble.me.0.cast_signed();
        if committed.server(me).is_none() {
            let servers: Vec<String> = committed.servers().map(|s| s.id().to_string()).collect();
            let servers = servers.join(", ");
            return Err(StartError::Removed { me, version, servers, path });
        }
        tracing::info!(version, "using the configuration from the data directory");
        ensemble.committed = committed;
    }
    ensemble.last_seen = next.filter(later(ensemble.committed.version()));
    Ok(())
}

/// Records a new configuration, and warns about changes that take effect only after a restart.
/// Returns the new client address, if it has changed.
pub(crate) fn record_config_change(ensemble: &mut EnsembleConfig, text: &str) -> Option<Address> {
    let membership = parse_membership(text, ensemble.rules)?;
    let me = ensemble.me.0.cast_signed();
    let before = std::mem::replace(&mut ensemble.committed, membership);
    let now = ensemble.committed.server(me);
    let was_member = before.version() > 0;
    let before = before.server(me)?;
    let Some(now) = now else {
        if was_member {
            tracing::warn!(
                "this server was removed from the ensemble: it keeps running without a vote until \
                 it is stopped, and cannot be restarted as it is"
            );
        } else {
            tracing::warn!("this server is not a member: it has no vote until `reconfig` adds it");
        }
        return None;
    };
    if before.addresses() != now.addresses() {
        tracing::warn!(
            "this server's quorum or election address has changed: restart it to use the new \
             address"
        );
    }
    now.client().filter(|client| before.client() != Some(*client)).cloned()
}

/// Parses a configuration that the engine has written.
fn parse_membership(text: &str, rules: MembershipRules) -> Option<Membership> {
    let rules = MembershipRules { standalone: false, ..rules };
    Membership::parse(text, &rules).ok()
}

fn read_file_if_exists<D: Disk>(disk: &D, path: &Path) -> Result<Option<Vec<u8>>, Error> {
    let failed = |source| Error::Io { path: path.to_owned(), source };
    let file = match disk.open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(failed(error)),
    };
    let mut bytes = Vec::new();
    loop {
        let have = bytes.len();
        bytes.resize(have + CHUNK_BYTES, 0);
        let read = file.read_at(have as u64, &mut bytes[have..]).map_err(failed)?;
        bytes.truncate(have + read);
        if read == 0 {
            return Ok(Some(bytes));
        }
    }
}

/// Bytes per read. Most of these files are smaller.
const CHUNK_BYTES: usize = 16 << 10;

#[cfg(test)]
mod tests {
    use super::{DynamicConfigWriter, adopt_stored_config, record_config_change};
    use base::Rng;
    use config::{ConfigSources, EnsembleConfig};
    use node::ConfigTextStore;
    use std::path::Path;
    use storage::simulated::{DirCrashMode, DiskOperation, SimulatedDisk};
    use storage::write_text;

    const STATIC: &str = "# ours\ndataDir=/d\ninitLimit=5\nsyncLimit=5\nreconfigEnabled=true\n\
                          server.1=a:1:2;3\nserver.2=b:1:2;3\nclientPort=3\n";
    const TEXT: &str = "server.1=a:1:2:participant;0.0.0.0:3\n\
                        server.3=c:1:2:observer;0.0.0.0:3\n\
                        server.2=b:1:2:participant;0.0.0.0:3\nversion=10000000a";

    fn ensemble(file: Option<&str>) -> EnsembleConfig {
        let sources = match file {
            Some(name) => ConfigSources::new().file(name, STATIC.as_bytes()),
            None => STATIC
                .lines()
                .filter_map(|line| line.split_once('='))
                .fold(ConfigSources::new(), |sources, (key, value)| sources.option(key, value)),
        };
        sources.my_id(1).config().unwrap().config.ensemble.unwrap()
    }

    fn disk() -> SimulatedDisk {
        let disk = SimulatedDisk::new(DirCrashMode::Strict);
        storage::make_dir(&disk, Path::new("/conf")).unwrap();
        storage::make_dir(&disk, Path::new("/d")).unwrap();
        write_text(&disk, Path::new("/conf/zoo.cfg"), Some(STATIC)).unwrap();
        disk
    }

    fn text(disk: &SimulatedDisk, path: &str) -> Option<String> {
        disk.contents(Path::new(path)).map(|bytes| String::from_utf8(bytes).unwrap())
    }

    #[test]
    fn the_static_file_and_its_backup_keep_its_permissions() {
        use std::os::unix::fs::PermissionsExt;
        let directory = tempfile::tempdir().unwrap();
        let [file, backup] = ["zoo.cfg", "zoo.cfg.bak"].map(|name| directory.path().join(name));
        std::fs::write(&file, STATIC).unwrap();
        std::fs::set_permissions(&file, PermissionsExt::from_mode(0o600)).unwrap();
        let files = DynamicConfigWriter::new(storage::StdDisk, &ensemble(file.to_str())).unwrap();
        files.keep(wire::quorum::CONFIGURATION, Some(TEXT)).unwrap();
        assert_ne!(std::fs::read_to_string(&file).unwrap(), STATIC);
        let modes =
            [file, backup].map(|path| path.metadata().unwrap().permissions().mode() & 0o777);
        assert_eq!(modes, [0o600; 2]);
    }

    #[test]
    fn static_file_refers_to_a_complete_dynamic_file_after_any_disk_failure() {
        let mut failed = 0;
        for budget in 0.. {
            let disk = disk();
            let ensemble = ensemble(Some("/conf/zoo.cfg"));
            let files = DynamicConfigWriter::new(disk.clone(), &ensemble).unwrap();
            disk.fail_after(DiskOperation::Name, budget);
            let done = files
                .keep(wire::quorum::NEXT_CONFIGURATION, Some(TEXT))
                .and_then(|()| files.keep(wire::quorum::CONFIGURATION, Some(TEXT)))
                .and_then(|()| files.keep(wire::quorum::NEXT_CONFIGURATION, None));
            let after = disk.fork();
            after.crash(&mut Rng::new(budget));
            let written = text(&after, "/conf/zoo.cfg").unwrap();
            if written == STATIC {
                assert!(done.is_err());
            } else {
                let path = "/conf/zoo.cfg.dynamic.10000000a";
                assert!(written.ends_with(&format!("dynamicConfigFile={path}\n")), "{written}");
                assert!(written.starts_with("# ours\n") && !written.contains("server."));
                assert_eq!(text(&after, path).unwrap().lines().count(), 3);
                assert_eq!(text(&after, "/conf/zoo.cfg.bak").unwrap(), STATIC);
            }
            if done.is_ok() {
                assert_eq!(text(&after, "/conf/zoo.cfg.dynamic.next"), None);
                break;
            }
            failed += 1;
        }
        assert!(failed > 3);
    }

    #[test]
    fn without_a_static_file_the_newer_stored_configuration_is_used() {
        let (disk, mut ensemble) = (disk(), ensemble(None));
        assert!(DynamicConfigWriter::new(disk.clone(), &ensemble).is_none());
        let kept = Path::new("/d").join(wire::quorum::CONFIGURATION);
        adopt_stored_config(&disk, Path::new("/d"), &mut ensemble).unwrap();
        assert_eq!(ensemble.committed.version(), 0);
        write_text(&disk, &kept, Some(TEXT)).unwrap();
        adopt_stored_config(&disk, Path::new("/d"), &mut ensemble).unwrap();
        assert_eq!((ensemble.committed.version(), &ensemble.last_seen), (0x1_0000_000a, &None));
        let next = TEXT.replace("10000000a", "10000000b");
        let next_file = Path::new("/d").join(wire::quorum::NEXT_CONFIGURATION);
        write_text(&disk, &next_file, Some(&next)).unwrap();
        adopt_stored_config(&disk, Path::new("/d"), &mut ensemble).unwrap();
        assert_eq!(ensemble.last_seen.unwrap().version(), 0x1_0000_000b);
    }

    #[test]
    fn removed_server_does_not_start_with_its_old_configuration() {
        let (disk, mut ensemble) = (disk(), ensemble(None));
        let kept = Path::new("/d").join(wire::quorum::CONFIGURATION);
        let without = TEXT.replace("server.1=a", "server.4=d");
        write_text(&disk, &kept, Some(&without)).unwrap();
        let refused = adopt_stored_config(&disk, Path::new("/d"), &mut ensemble).unwrap_err();
        assert_eq!((ensemble.committed.version(), refused.exit_code()), (0, 2));
        assert_eq!(
            refused.to_string(),
            "/d/configuration: this server is 1, but configuration 10000000a lists the servers 2, \
             3, 4: it was removed. To start it as a joining server, delete that file and list the \
             current servers and this one on the command line"
        );
        write_text(&disk, &kept, None).unwrap();
        adopt_stored_config(&disk, Path::new("/d"), &mut ensemble).unwrap();
        assert_eq!(ensemble.committed.version(), 0);
    }

    #[test]
    fn changed_client_address_is_reported_once() {
        let mut ensemble = ensemble(Some("/conf/zoo.cfg"));
        assert_eq!(record_config_change(&mut ensemble, TEXT), None);
        let moved = TEXT.replacen(";0.0.0.0:3", ";h:4", 1);
        assert_eq!(record_config_change(&mut ensemble, &moved).unwrap().to_string(), "h:4");
        assert_eq!(record_config_change(&mut ensemble, &moved), None);
        let gone = moved.split_once('\n').unwrap().1;
        assert_eq!(record_config_change(&mut ensemble, gone), None);
    }
}
