//! What an agent keeps on disk: the number of its start, and what it knew last.
//!
//! Without these files it works as well. With them it answers at once after a restart, and others
//! know it again even if its clock went back.

use base::WallTime;
use health::Definition;
use registry::State;
use std::fmt::Display;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// A folder of one agent.
#[derive(Clone, Debug)]
pub(crate) struct Store(PathBuf);

impl Store {
    /// Makes the folder if there is none.
    pub(crate) fn open(folder: &Path) -> io::Result<Store> {
        fs::create_dir_all(folder)?;
        Ok(Store(folder.to_owned()))
    }

    /// A number for this start, greater than all before it.
    pub(crate) fn next_generation(&self, now: WallTime) -> io::Result<u64> {
        let path = self.0.join("generation");
        let last = match fs::read_to_string(&path) {
            Ok(text) => text.trim().parse().unwrap_or(0), // it was cut: the clock is good enough
            Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
            Err(error) => return Err(error),
        };
        let next = generation(now).max(last + 1);
        self.replace("generation", format!("{next}\n").as_bytes())?;
        Ok(next)
    }

    /// What was known at the last start, if it can be read. `name` is this agent's.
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

    /// Keeps what this agent itself has registered: at once, since nobody else may know it yet.
    pub(crate) fn save_own(&self, own: &State) -> io::Result<()> {
        self.replace(OWN, &own.encode())
    }

    /// Keeps what is known now.
    pub(crate) fn save(&self, state: &State) -> io::Result<()> {
        self.replace(STATE, &state.encode())
    }

    /// The checks that callers have defined, if they can be read.
    pub(crate) fn checks(&self) -> Vec<Definition> {
        self.read(CHECKS, |bytes| minicbor::decode(bytes)).unwrap_or_default()
    }

    /// Keeps checks. They are few, and change seldom: all are written each time.
    pub(crate) fn save_checks(&self, checks: &[Definition]) -> io::Result<()> {
        let bytes = minicbor::to_vec(checks).expect("memory never fails");
        self.replace(CHECKS, &bytes)
    }

    fn replace(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        keyring::replace_file(&self.0.join(name), bytes)
    }

    /// A file that can be done without; `None` if there is none that can be used.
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

/// A number for a start by the clock alone.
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
    fn a_damaged_state_is_as_none() {
        let folder = tempfile::tempdir().expect("there is room");
        let store = Store::open(folder.path()).expect("it can be made");
        assert!(store.state("a").is_none());
        std::fs::write(folder.path().join(super::STATE), b"QREG nonsense").expect("there is room");
        assert!(store.state("a").is_none());
    }
}
