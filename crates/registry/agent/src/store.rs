//! The files in an agent's data directory: its generation number and its last known state.
//!
//! The agent also works without these files. With them it can serve queries immediately after a
//! restart, and other agents accept the restart even if its clock has moved backward.

use base::WallTime;
use health::Definition;
use registry::State;
use std::fmt::Display;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// The data directory of one agent.
#[derive(Clone, Debug)]
pub(crate) struct Store(PathBuf);

impl Store {
    /// Opens the directory, creating it if necessary.
    pub(crate) fn open(folder: &Path) -> io::Result<Store> {
        fs::create_dir_all(folder)?;
        Ok(Store(folder.to_owned()))
    }

    /// The generation number of this start, greater than that of all earlier starts.
    pub(crate) fn next_generation(&self, now: WallTime) -> io::Result<u64> {
        let path = self.0.join("generation");
        let last = match fs::read_to_string(&path) {
            Ok(text) => text.trim().parse().unwrap_or(0), // truncated: fall back to the clock
            Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
            Err(error) => return Err(error),
        };
        let next = generation(now).max(last + 1);
        self.replace("generation", format!("{next}\n").as_bytes())?;
        Ok(next)
    }

    /// The state saved by the previous run, if it can be read. `name` is this agent's name.
    pub(crate) fn state(&self, name: &str) -> Option<State> {
        let (all, own) = (self.read(STATE, State::decode), self.read(OWN, State::decode));
        match (all, own) {
            (Some(mut all), Some(own)) => {
                all.renew(name, &own);
                Some(all)
            }
            (all, own) => all.or(own),
        }
    }

    /// Saves this agent's own registrations. This is done immediately, since no other agent may
    /// have them yet.
    pub(crate) fn save_own(&self, own: &State) -> io::Result<()> {
        self.replace(OWN, &own.encode())
    }

    /// Saves the registry's complete state.
    pub(crate) fn save(&self, state: &State) -> io::Result<()> {
        self.replace(STATE, &state.encode())
    }

    /// The checks that clients have defined, if they can be read.
    pub(crate) fn checks(&self) -> Vec<Definition> {
        self.read(CHECKS, |bytes| minicbor::decode(bytes)).unwrap_or_default()
    }

    /// Saves the checks. They are few and rarely change, so all of them are rewritten each time.
    pub(crate) fn save_checks(&self, checks: &[Definition]) -> io::Result<()> {
        let bytes = minicbor::to_vec(checks).expect("memory never fails");
        self.replace(CHECKS, &bytes)
    }

    fn replace(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        keyring::replace_file(&self.0.join(name), bytes)
    }

    /// Reads an optional file. `None` if it is missing or unusable.
    fn read<T, E: Display>(
        &self,
        name: &str,
        decode: impl FnOnce(&[u8]) -> Result<T, E>,
    ) -> Option<T> {
        let path = self.0.join(name);
        let unused = |error: &dyn Display| {
            tracing::warn!(path = %path.display(), %error, "ignoring this file");
        };
        match fs::read(&path) {
            Ok(bytes) => decode(&bytes).inspect_err(|error| unused(error)).ok(),
            Err(error) => {
                if error.kind() != io::ErrorKind::NotFound {
                    unused(&error);
                }
                None
            }
        }
    }
}

/// A generation number derived from the clock alone.
pub(crate) fn generation(now: WallTime) -> u64 {
    u64::try_from(now.0).unwrap_or(0)
}

const STATE: &str = "registry";
const OWN: &str = "own";
const CHECKS: &str = "checks";

#[cfg(test)]
mod tests {
    use super::Store;
    use base::WallTime;

    #[test]
    fn generations_grow_although_the_clock_goes_back() {
        let folder = tempfile::tempdir().expect("there is room");
        let store = Store::open(folder.path()).expect("it can be made");
        let next = |at| store.next_generation(WallTime(at)).expect("it can be written");
        assert_eq!((next(1000), next(900), next(900), next(5000)), (1000, 1001, 1002, 5000));
    }

    #[test]
    fn a_corrupt_state_file_is_ignored() {
        let folder = tempfile::tempdir().expect("there is room");
        let store = Store::open(folder.path()).expect("it can be made");
        assert!(store.state("a").is_none());
        std::fs::write(folder.path().join(super::STATE), b"QREG nonsense").expect("there is room");
        assert!(store.state("a").is_none());
    }
}
