//! Finds out which other members still run, before `quorate recover` starts a new ensemble.
//!
//! With ZAB, the operator removes the other members from `zoo.cfg` before a recovery. A server
//! therefore copies its server lines into its data directory when it starts.

use crate::peers::{ProbeResponse, ProbeResult};
use config::Config;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use storage::{StdDisk, write_text};
use wire::quorum::{Membership, ServerSpec};

/// The other members of a stopped server's ensemble, as test connections have found them.
#[derive(Debug)]
pub struct MemberProbeResults {
    memberships: Vec<Membership>,
    tests: BTreeMap<i64, ProbeResult>,
    /// The stored members that were not contacted, because the data seems to be a copy.
    skipped: BTreeSet<i64>,
}

impl MemberProbeResults {
    /// Probes the servers in the file, and then further ones in `stored`.
    /// A server's first result counts.
    pub(crate) fn collect<E>(
        me: i64,
        listed: &Membership,
        stored: Vec<Membership>,
        probe: impl Fn(&Membership) -> Result<Vec<(i64, ProbeResult)>, E>,
    ) -> Result<MemberProbeResults, E> {
        let mut skipped: BTreeSet<i64> =
            stored.iter().flat_map(Membership::servers).map(ServerSpec::id).collect();
        let mut memberships = vec![listed.clone()];
        if let Some(own) = listed.server(me) {
            memberships.extend(own_memberships(own, stored));
        }
        let mut tests = BTreeMap::new();
        for membership in &memberships {
            if membership.servers().any(|it| it.id() != me && !tests.contains_key(&it.id())) {
                for (id, result) in probe(membership)? {
                    tests.entry(id).or_insert(result);
                }
            }
        }
        skipped.retain(|id| *id != me && !tests.contains_key(id));
        Ok(MemberProbeResults { memberships, tests, skipped })
    }

    /// Each member's id, and its state as the rest of a sentence.
    pub fn describe_members(&self) -> impl Iterator<Item = (i64, String)> {
        let tested = self.tests.iter().map(|(id, result)| {
            let state = match result {
                ProbeResult::Responded(ProbeResponse { serves: true, .. }) => "is part of a quorum",
                ProbeResult::Responded(ProbeResponse { has_data: true, .. }) => {
                    "runs without a quorum"
                }
                ProbeResult::Responded(_) => "runs, but knows of no committed write",
                ProbeResult::Closed => "accepts connections, but does not report its state",
                ProbeResult::FailedOnOpenPort(reason) => {
                    return (*id, format!("accepts connections, but the test failed ({reason})"));
                }
                ProbeResult::Failed(reason) => {
                    return (*id, format!("is not reachable ({reason})"));
                }
            };
            (*id, state.to_owned())
        });
        tested.chain(self.skipped.iter().map(|id| (*id, SKIPPED_TEXT.to_owned())))
    }

    /// Why a restore must not begin: a member that runs may serve the old history, or resume it.
    #[must_use]
    pub fn reason_not_to_restore(&self) -> Option<String> {
        if let Some(id) = self.first_response_where(|response| response.serves) {
            return Some(format!(
                "member {id} is part of a serving quorum, which alone has the latest writes. This \
                 member can join it without a restore: move everything but myid out of its own \
                 data directories, and start it. A restore would give up those writes, and needs \
                 you to stop all members first"
            ));
        }
        let running = self.tests.iter().find(|(_, it)| matches!(it, ProbeResult::Responded(_)));
        let cause = match running {
            Some((id, _)) => format!("member {id} is running"),
            None if self.has_silent_quorum() => {
                "a quorum of the members accepts connections".to_owned()
            }
            None => return None,
        };
        Some(format!("{cause}: stop all members first, or pass --token if another one is restored"))
    }

    /// Whether a quorum accepts connections without reporting its state.
    fn has_silent_quorum(&self) -> bool {
        let open = self.tests.iter().filter(|(_, result)| {
            matches!(result, ProbeResult::Closed | ProbeResult::FailedOnOpenPort(_))
        });
        self.memberships.iter().any(|it| it.is_quorum(open.clone().map(|(id, _)| *id)))
    }

    /// Why no new ensemble may be started now, and what to do.
    #[must_use]
    pub fn reason_not_to_recover(&self) -> Option<String> {
        if let Some(id) = self.first_response_where(|response| response.serves) {
            return Some(format!(
                "member {id} is part of a running quorum, and a recovery would create a second \
                 ensemble: start this server normally, or stop all members first"
            ));
        }
        if self.has_silent_quorum() {
            let text = "a quorum of the members accepts connections, and may be serving: start \
                        this server normally, or stop all members first";
            return Some(text.to_owned());
        }
        let id = self.first_response_where(|response| response.has_data)?;
        Some(format!("member {id} is running, and may have newer data: stop it, and compare it"))
    }

    /// The lowest id of a member whose response meets the condition.
    fn first_response_where(&self, condition: fn(&ProbeResponse) -> bool) -> Option<i64> {
        for (id, result) in &self.tests {
            if let ProbeResult::Responded(response) = result
                && condition(response)
            {
                return Some(*id);
            }
        }
        None
    }
}

/// Copies the server lines, unless they list only this server.
pub(crate) fn save_server_lines(config: &Config) {
    let Some(ensemble) = &config.ensemble else { return };
    let (dir, lines) = (&config.storage.data_dir, &ensemble.committed);
    if lines.servers().len() > 1
        && !ensemble.is_diskless_observer()
        && saved_server_lines(dir).as_ref() != Some(lines)
        && let Err(error) = write_text(&StdDisk, &dir.join(FILE), Some(&lines.to_string()))
    {
        tracing::warn!(%error, "cannot keep a copy of the server lines for `quorate recover`");
    }
}

/// The server lines that [`save_server_lines`] has copied.
pub(crate) fn saved_server_lines(data_dir: &Path) -> Option<Membership> {
    Membership::of_text(&std::fs::read(data_dir.join(FILE)).ok()?, true)
}

/// The stored memberships whose servers may run, newest first. The newest alone is not enough,
/// because it may never have been committed. One that gives this member another address has come
/// with a copy of the data, whose original may well be running.
fn own_memberships(own: &ServerSpec, mut stored: Vec<Membership>) -> Vec<Membership> {
    stored.retain(|it| it.server(own.id()).is_none_or(|then| is_same_server(then, own)));
    if stored.iter().all(|it| it.server(own.id()).is_none()) {
        return Vec::new();
    }
    stored.sort_by_key(Membership::version);
    stored.reverse();
    stored
}

/// Whether two server lines name the same quorum port, however they spell the host.
fn is_same_server(one: &ServerSpec, other: &ServerSpec) -> bool {
    for address in one.addresses() {
        let mut same_port =
            other.addresses().iter().filter(|it| it.quorum_port == address.quorum_port);
        if same_port.any(|it| sockets::is_same_host(&it.host, &address.host)) {
            return true;
        }
    }
    false
}

const SKIPPED_TEXT: &str = "may be running: it was not contacted, because this server's address has \
                            changed, as in a test copy";
/// The name of the copy of the server lines, in `dataDir`.
const FILE: &str = "quorate.servers";

#[cfg(test)]
mod tests {
    use super::{MemberProbeResults, Membership, ProbeResponse, ProbeResult};

    /// The ids of the servers that member 1 probes.
    fn probed(listed: &str, stored: [&str; 2]) -> Vec<i64> {
        let parse = |lines: &str| Membership::of_text(lines.as_bytes(), true).unwrap();
        let (listed, stored) = (parse(listed), stored.map(parse).into());
        let results = MemberProbeResults::collect(1, &listed, stored, |membership| {
            let others = membership.servers().filter(|server| server.id() != 1);
            Ok::<_, ()>(others.map(|server| (server.id(), ProbeResult::Closed)).collect())
        });
        let results = results.unwrap();
        assert_eq!(
            results.describe_members().filter(|(id, _)| *id == 3).count(),
            1,
            "probed or not"
        );
        results.tests.into_keys().collect()
    }

    const THREE: &str = "server.1=127.0.0.1:1:2\nserver.2=b:1:2\nserver.3=c:1:2";

    #[test]
    fn the_stored_members_are_probed_unless_the_data_is_a_copy() {
        assert_eq!(probed("server.1=127.0.0.1:1:2", [THREE, THREE]), [2, 3]);
        assert_eq!(probed("server.1=127.0.0.2:1:2", [THREE, THREE]), [0; 0]);
        assert_eq!(probed("server.1=localhost:1:2", [THREE, THREE]), [2, 3]);
        let recovered_copy = "server.1=127.0.0.2:1:2\nversion=5";
        assert_eq!(probed(recovered_copy, [recovered_copy, THREE]), [0; 0]);
        assert_eq!(
            probed("server.1=127.0.0.1:1:2\nserver.4=d:1:2:observer", [THREE, THREE]),
            [2, 3, 4]
        );
    }

    #[test]
    fn both_sides_of_an_interrupted_reconfiguration_are_probed() {
        for kept in ["server.1=127.0.0.1:1:2", "server.2=b:1:2"] {
            let pending = format!("{kept}\nserver.4=d:1:2\nversion=5");
            assert_eq!(probed("server.1=127.0.0.1:1:2", [&pending, THREE]), [2, 3, 4], "{kept}");
        }
    }

    fn objection(second: ProbeResult, third: ProbeResult) -> String {
        let memberships = vec![Membership::of_text(THREE.as_bytes(), true).unwrap()];
        let others = MemberProbeResults {
            memberships,
            tests: [(2, second), (3, third)].into(),
            skipped: [].into(),
        };
        others.reason_not_to_recover().unwrap_or_default()
    }

    #[test]
    fn a_quorum_or_running_data_prevents_a_recovery() {
        let runs =
            |serves, has_data| ProbeResult::Responded(ProbeResponse { id: 0, serves, has_data });
        let down = || ProbeResult::Failed("refused".to_owned());
        assert_eq!(objection(down(), down()), "");
        assert_eq!(objection(runs(false, false), runs(false, false)), "");
        assert_eq!(objection(ProbeResult::Closed, down()), "");
        assert!(objection(ProbeResult::Closed, ProbeResult::Closed).starts_with("a quorum"));
        let rejects = ProbeResult::FailedOnOpenPort("expired certificate".to_owned());
        assert!(objection(rejects.clone(), rejects).starts_with("a quorum"));
        assert!(objection(down(), runs(true, true)).starts_with("member 3 is part of"));
        assert!(objection(runs(false, true), down()).starts_with("member 2 is running"));
    }
}
