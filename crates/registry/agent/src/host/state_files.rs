//! The files in an agent's data directory: its generation number and its last known state.
//!
//! The agent also works without these files. With them it can serve queries immediately after a
//! restart, and other agents accept the restart even if its clock has moved backward.

use crate::host::start::{StartError, new_id};
use agent_core::{SavedAgentState, SavedStateVersions};
use base::WallTime;
use consul::acl::StoredAcls;
use registry::RegistrySnapshot;
use std::fmt::Display;
use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use uuid::Uuid;

/// The data directory of one agent.
#[derive(Clone, Debug)]
pub(crate) struct DataDir(PathBuf);

impl DataDir {
    /// Opens the directory, creating it if necessary.
    pub(crate) fn open(directory: &Path) -> io::Result<DataDir> {
        let directory = own_directory(directory);
        // The agent leaves the umask alone, because its scripts inherit it.
        fs::DirBuilder::new().recursive(true).mode(0o770).create(&directory)?;
        Ok(DataDir(directory))
    }

    /// Locks the directory until the file is closed.
    pub(crate) fn lock(&self) -> io::Result<File> {
        let path = self.0.join(LOCK_FILE);
        let file =
            File::options().create(true).truncate(false).write(true).mode(0o660).open(path)?;
        match file.try_lock() {
            Ok(()) => Ok(file),
            Err(TryLockError::WouldBlock) => Err(io::Error::other(
                "another agent uses it: stop that one first, or choose another data directory",
            )),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }

    /// The generation number of this start, greater than that of all earlier starts.
    pub(crate) fn next_generation(&self, now: WallTime) -> io::Result<u64> {
        let path = self.0.join(GENERATION_FILE);
        let last = match fs::read_to_string(&path) {
            Ok(text) => text.trim().parse().unwrap_or(0), // truncated: fall back to the clock
            Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
            Err(error) => return Err(error),
        };
        let next = generation_from_clock(now).max(last + 1);
        self.replace_file(GENERATION_FILE, format!("{next}\n").as_bytes())?;
        Ok(next)
    }

    /// The random id of this directory, which it gets at its first use.
    pub(crate) fn id(&self) -> Result<String, StartError> {
        if let Some(id) = self.read_own_file(DATA_ID_FILE, Uuid::try_parse_ascii)? {
            return Ok(id.to_string());
        }
        let id = new_id();
        self.replace_file(DATA_ID_FILE, id.as_bytes())
            .map_err(|error| StartError::Data(self.0.display().to_string(), error))?;
        Ok(id)
    }

    /// Loads the previous run's saved state. The catalog may be unreadable, because other agents
    /// have it too. The agent's own files may not.
    pub(crate) fn load_saved(&self) -> Result<SavedAgentState, StartError> {
        let mut all = self.read_optional_file(REGISTRY_FILE, RegistrySnapshot::decode);
        let own = self.read_own_file(OWN_RECORDS_FILE, RegistrySnapshot::decode)?;
        let name = own.as_ref().and_then(RegistrySnapshot::sole_owner).map(str::to_owned);
        if let (Some(all), Some(own), Some(name)) = (&mut all, &own, &name) {
            all.merge_newer_records(name, own);
        }
        let checks = self.read_own_file(CHECKS_FILE, |bytes| minicbor::decode(bytes))?;
        let local = self.read_own_file(LOCAL_STATE_FILE, |bytes| minicbor::decode(bytes))?;
        Ok(SavedAgentState {
            name,
            has_catalog: all.is_some(),
            state: all.or(own),
            checks: checks.unwrap_or_default(),
            local: local.unwrap_or_default(),
        })
    }

    /// When this agent last saved its own records.
    pub(crate) fn last_save_time(&self) -> Option<std::time::SystemTime> {
        fs::metadata(self.0.join(OWN_RECORDS_FILE)).ok()?.modified().ok()
    }

    /// Saves this agent's own state, of which other agents may have no copy yet. A part is skipped
    /// if its version is the same in `old` and `new`.
    pub(crate) fn save_own_state(
        &self,
        own: &SavedAgentState,
        old: SavedStateVersions,
        new: SavedStateVersions,
    ) -> io::Result<()> {
        if old.local != new.local {
            self.replace_file(
                LOCAL_STATE_FILE,
                &minicbor::to_vec(&own.local).expect("memory never fails"),
            )?;
        }
        if old.checks != new.checks {
            self.replace_file(
                CHECKS_FILE,
                &minicbor::to_vec(&own.checks).expect("memory never fails"),
            )?;
        }
        let snapshot = own.state.as_ref().filter(|_| old.own != new.own);
        snapshot.map_or(Ok(()), |snapshot| self.replace_file(OWN_RECORDS_FILE, &snapshot.encode()))
    }

    /// Saves the registry's complete state.
    pub(crate) fn save_registry(&self, snapshot: &RegistrySnapshot) -> io::Result<()> {
        self.replace_file(REGISTRY_FILE, &snapshot.encode())
    }

    /// Whether this agent's cluster has had servers. The agent then accepts the tokens in its saved
    /// copy before it has found the servers again.
    pub(crate) fn has_seen_servers(&self) -> bool {
        self.0.join(HAS_SERVERS_FILE).exists()
    }

    pub(crate) fn save_servers_seen(&self) -> io::Result<()> {
        self.replace_file(HAS_SERVERS_FILE, b"")
    }

    pub(crate) fn save_external_ensemble(&self) -> io::Result<()> {
        self.replace_file(EXTERNAL_ENSEMBLE_FILE, b"")
    }

    /// Records the id of the store that the agent serves, or that it serves none.
    pub(crate) fn save_store_id(&self, id: Option<&str>) -> io::Result<()> {
        self.replace_file(STORE_ID_FILE, id.unwrap_or_default().as_bytes())
    }

    /// The agent's copy of the ACLs in the ensemble.
    pub(crate) fn load_acl_copy(&self, datacenter: &str) -> Option<StoredAcls> {
        self.read_optional_file(ACLS_FILE, |bytes| StoredAcls::decode_copy(datacenter, bytes))
    }

    pub(crate) fn save_acl_copy(&self, copy: &StoredAcls) -> io::Result<()> {
        self.replace_file(ACLS_FILE, &copy.encode_copy())
    }

    fn replace_file(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        keyring::replace_file(&self.0.join(name), bytes)
    }

    /// Reads an optional file. `None` if it is missing or unusable.
    fn read_optional_file<T, E: Display>(
        &self,
        name: &str,
        decode: impl FnOnce(&[u8]) -> Result<T, E>,
    ) -> Option<T> {
        let path = self.0.join(name);
        read_file(&path, decode).unwrap_or_else(|error| {
            tracing::warn!(path = %path.display(), %error, "ignoring this file");
            None
        })
    }

    /// Reads a file of which no other agent has a copy. `None` if it is missing.
    fn read_own_file<T, E: Display>(
        &self,
        name: &str,
        decode: impl FnOnce(&[u8]) -> Result<T, E>,
    ) -> Result<Option<T>, StartError> {
        let path = self.0.join(name);
        read_file(&path, decode).map_err(|error| StartError::SavedState(path, error))
    }
}

/// `None` if the file is missing.
fn read_file<T, E: Display>(
    path: &Path,
    decode: impl FnOnce(&[u8]) -> Result<T, E>,
) -> io::Result<Option<T>> {
    match fs::read(path) {
        Ok(bytes) => decode(&bytes).map(Some).map_err(|error| io::Error::other(error.to_string())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Where an agent keeps its files if it is given this directory, which may be Consul's.
pub(crate) fn own_directory(given: &Path) -> PathBuf {
    let is_consuls = given.join("node-id").exists();
    if is_consuls { dir_in_consul_data_dir(given) } else { given.to_owned() }
}

/// Whether an agent has ever started with this directory.
pub(crate) fn was_used(given: &Path) -> bool {
    own_directory(given).join(GENERATION_FILE).exists()
}

/// The file that exists if the agent with this directory has used an external ensemble.
pub(crate) fn external_ensemble_file(given: &Path) -> PathBuf {
    own_directory(given).join(EXTERNAL_ENSEMBLE_FILE)
}

/// The id of the store that the agent with this directory last served.
pub(crate) fn read_store_id(given: &Path) -> Option<String> {
    let id = fs::read_to_string(own_directory(given).join(STORE_ID_FILE)).ok()?;
    // The id goes into a gossip tag, whose size is limited.
    (1..=STORE_ID_MAX_BYTES).contains(&id.len()).then_some(id)
}

/// The directory that the agent uses inside Consul's data directory. This is a subdirectory,
/// because some of the agent's files have the same names as Consul's, and Consul's files must stay
/// usable for a rollback. If `data_dir` already belongs to a Quorate agent, it is used directly.
pub(crate) fn dir_in_consul_data_dir(data_dir: &Path) -> PathBuf {
    let is_ours = data_dir.join(GENERATION_FILE).exists();
    if is_ours { data_dir.to_owned() } else { data_dir.join("quorate") }
}

/// A generation number derived from the clock alone.
pub(crate) fn generation_from_clock(now: WallTime) -> u64 {
    u64::try_from(now.0).unwrap_or(0)
}

const GENERATION_FILE: &str = "generation";
const LOCK_FILE: &str = "agent.lock";
const DATA_ID_FILE: &str = "data-id";
const LOCAL_STATE_FILE: &str = "local";
const REGISTRY_FILE: &str = "registry";
const OWN_RECORDS_FILE: &str = "own";
const ACLS_FILE: &str = "acls";
const HAS_SERVERS_FILE: &str = "has-servers";
const EXTERNAL_ENSEMBLE_FILE: &str = "has-external-ensemble";
const STORE_ID_FILE: &str = "store-id";
const STORE_ID_MAX_BYTES: usize = 64;
const CHECKS_FILE: &str = "checks";

#[cfg(test)]
mod tests {
    use super::DataDir;
    use base::WallTime;

    #[test]
    fn generations_grow_although_the_clock_goes_back() {
        let directory = tempfile::tempdir().expect("there is room");
        let dir = DataDir::open(directory.path()).expect("it can be made");
        let next = |at| dir.next_generation(WallTime(at)).expect("it can be written");
        assert_eq!((next(1000), next(900), next(900), next(5000)), (1000, 1001, 1002, 5000));
    }

    #[test]
    fn only_a_corrupt_catalog_is_ignored() {
        use super::{CHECKS_FILE, LOCAL_STATE_FILE, OWN_RECORDS_FILE, REGISTRY_FILE};
        for name in [REGISTRY_FILE, OWN_RECORDS_FILE, CHECKS_FILE, LOCAL_STATE_FILE] {
            let directory = tempfile::tempdir().expect("there is room");
            let dir = DataDir::open(directory.path()).expect("it can be made");
            assert!(dir.load_saved().expect("no file is there").state.is_none());
            std::fs::write(directory.path().join(name), b"QREG nonsense").expect("there is room");
            assert_eq!(dir.load_saved().is_ok(), name == REGISTRY_FILE, "{name}");
        }
    }
}
