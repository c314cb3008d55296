//! Builds the options of the datagram port.

use crate::settings::start_error::StartError;
use base::WallTime;
use config::EnsembleConfig;
use datagrams::{BroadcastMode, Options};
use keyring::Keyring;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;
use storage::Disk;

/// The options of the datagram port. Two options are filled in later: the address (by the engine)
/// and the [`next_incarnation`].
///
/// # Errors
/// If the keys cannot be read.
pub(super) fn options(ensemble: &EnsembleConfig) -> Result<Option<Options>, StartError> {
    let Some(udp) = &ensemble.engine.udp else { return Ok(None) };
    let mut options = Options::new(ensemble.me, 0, (Ipv4Addr::UNSPECIFIED, 0).into());
    options.group.clone_from(&ensemble.engine.cluster);
    options.probe_every = PROBE_EVERY;
    options.reach = match udp.group {
        None => BroadcastMode::Each,
        Some(SocketAddr::V4(group)) if !group.ip().is_multicast() => {
            BroadcastMode::Broadcast(group)
        }
        Some(group) => {
            BroadcastMode::Multicast { group, interface: udp.interface.clone(), hops: 1 }
        }
    };
    if let Some(path) = &udp.key_file {
        let failed = |source| StartError::Keys { path: path.clone(), source };
        options.keys = Keyring::read_file(path).map_err(failed)?;
    }
    Ok(Some(options))
}

/// Allocates the incarnation number for this run of the server. It must exceed the number of every
/// earlier run, because other members drop datagrams with a smaller number as replays. The number
/// is derived from both the clock and a file, so it still increases if the clock is set back or if
/// the file is lost.
///
/// # Errors
/// If the file in `dir` cannot be read or written.
pub(crate) fn next_incarnation<D: Disk>(
    disk: &D,
    dir: &Path,
    wall: WallTime,
) -> Result<u64, storage::Error> {
    let path = dir.join("incarnation");
    let number = storage::read_number(disk, &path)?.unwrap_or(0).saturating_add(1).max(wall.0);
    storage::write_number(disk, &path, number)?;
    Ok(number.cast_unsigned())
}

/// The interval between the datagram port's probes. The probes are not needed to detect crashes,
/// because the TCP connections do that. Their only purpose is to open a socket to a member once a
/// previously missing route to it exists.
const PROBE_EVERY: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::next_incarnation;
    use base::WallTime;
    use storage::StdDisk;

    #[test]
    fn the_incarnation_grows_when_the_clock_is_set_back() {
        let dir = tempfile::tempdir().unwrap();
        let start = |ms| next_incarnation(&StdDisk, dir.path(), WallTime(ms)).unwrap();
        assert_eq!([500, 100, 100, 900].map(start), [500, 501, 502, 900]);
    }
}
