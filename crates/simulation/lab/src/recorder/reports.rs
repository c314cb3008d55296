//! Words the events of an ensemble in the terms of its protocol's paper. A server's log uses ZAB's
//! terms for all engines, because operators search for them.

use crate::recording::{ProcessKind, Recording};
use base::{NodeId, SessionId};
use broadcast::EngineKind;
use trace::view::{comma_separated, format_zxid};
use trace::{EnsembleEvent as Event, SyncMethod};

/// `None` if the event's own text will do.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other events use no protocol's terms")]
pub(super) fn describe(
    engine: EngineKind,
    recording: &Recording,
    event: &trace::Event,
) -> Option<String> {
    match event {
        trace::Event::SessionExpired { session, timeout_ms } => {
            let client = client_of(recording, *session)?;
            Some(format!("session of {client} expired after {timeout_ms} ms"))
        }
        trace::Event::NodeReaped { path } => Some(format!("deletes {path}")),
        trace::Event::SnapshotStarted { .. } | trace::Event::SnapshotTaken { .. } => {
            Some(event.message().to_owned())
        }
        trace::Event::Ensemble(event) => describe_ensemble_event(engine, event),
        _ => None,
    }
}

/// The id of the client that has had this session.
fn client_of(recording: &Recording, session: SessionId) -> Option<&str> {
    let field = ("session", format!("{:#x}", session.0));
    let has_it = |(_, state): &(u64, usize)| recording.states[*state].fields.contains(&field);
    let mut clients = recording.members.iter().filter(|it| it.kind == ProcessKind::Client);
    clients.find(|client| client.states.iter().any(has_it)).map(|client| &*client.id)
}

fn describe_ensemble_event(engine: EngineKind, event: &Event) -> Option<String> {
    use EngineKind::{Paxos, Raft, Totem, Zab};
    let ids = |nodes: &[NodeId]| comma_separated(nodes.iter().map(|node| node.0));
    let period = |number: &i64| match engine {
        Zab => format!("epoch {number}"),
        Raft => format!("term {number}"),
        Paxos => format!("ballot round {number}"),
        Totem => "its ring".to_owned(),
    };
    Some(match (engine, event) {
        (Zab, Event::ElectionStarted { round, zxid, .. }) => {
            format!("starts election round {round}, with last zxid {}", format_zxid(zxid.0))
        }
        (Paxos, Event::ElectionStarted { round, .. }) => format!("prepares {}", period(round)),
        (_, Event::ElectionStarted { round, .. }) => format!("is a candidate in {}", period(round)),
        (_, Event::VoteChanged { leader, zxid, .. }) => {
            format!("votes for {}, whose last zxid is {}", leader.0, format_zxid(zxid.0))
        }
        (_, Event::ElectionStalled { missing, .. }) => {
            format!("has no quorum; it misses {}", ids(missing))
        }
        (Zab, Event::ElectionDecided { leader, supporters, .. }) => {
            format!("counts votes from {} for {}", ids(supporters), leader.0)
        }
        (Paxos, Event::ElectionDecided { round, supporters, .. }) => {
            format!("has promises for {} from {}", period(round), ids(supporters))
        }
        (_, Event::ElectionDecided { round, supporters, .. }) => {
            format!("wins {} with votes from {}", period(round), ids(supporters))
        }
        (Zab, Event::EpochPromised { leader, epoch }) => {
            format!("promises epoch {epoch} to {}", leader.0)
        }
        (_, Event::EpochPromised { leader, epoch }) => {
            format!("follows {} in {}", leader.0, period(epoch))
        }
        (_, Event::EpochProposed { epoch }) => format!("proposes epoch {epoch}"),
        (_, Event::EpochAgreed { epoch, promised }) => {
            format!("has promises for epoch {epoch} from {}", ids(promised))
        }
        (Zab, Event::LearnerSynced { learner, method, .. }) => {
            format!("synchronizes {} with {}", learner.0, method.name())
        }
        (_, Event::LearnerSynced { learner, method: SyncMethod::Snap, .. }) => {
            format!("sends a snapshot to {}", learner.0)
        }
        (_, Event::LearnerSynced { learner, .. }) => {
            format!("has found where the log of {} matches its own", learner.0)
        }
        (Totem, Event::Established { supporters, .. }) => {
            format!("accepts writes in the ring of {}", ids(supporters))
        }
        (_, Event::Established { epoch, .. }) => format!("accepts writes in {}", period(epoch)),
        (_, Event::LearnerJoined { learner }) => format!("sees that {} has caught up", learner.0),
        (_, Event::LearnerLost { learner, reason }) => format!("loses {}: {reason}", learner.0),
        (Totem, Event::SteppedDown { reason, .. }) => format!("stops accepting writes: {reason}"),
        (_, Event::SteppedDown { epoch, reason }) => {
            format!("stops leading {}: {reason}", period(epoch))
        }
        (_, Event::Joined { leader, .. }) => format!("has caught up with {}", leader.0),
        (_, Event::LeaderLost { leader, reason }) => {
            format!("stops following {}: {reason}", leader.0)
        }
        _ => return None,
    })
}
