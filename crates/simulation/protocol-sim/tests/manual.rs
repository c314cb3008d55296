//! Tests in which a caller runs the simulators step by step, injects faults by command, and reads
//! the simulated state.

use atomic_commit::{Outcome, ParticipantStage, Protocol};
use protocol_sim::engines::{
    self, EngineAdapter, InitialMembership, PaxosAdapter, RaftAdapter, TotemAdapter, ZabAdapter,
    manual_simulation,
};
use protocol_sim::{commit, gossip};
use sim_kit::{Command, Event, Fault, ProcessState, RunContext, Simulation, Trace, Violation};
use std::any::type_name;
use std::time::Duration;
use swim::MemberLiveness;

const LONG: Duration = Duration::from_secs(60);

fn isolate(member: usize) -> Command {
    Command::Inject { fault: Fault::Isolate, member, lasts: LONG, seed: 0 }
}

fn survives_the_loss_of_its_leader<S: EngineAdapter>() -> Result<(), Violation> {
    let mut world = manual_simulation::<S>(InitialMembership::with_voters(3), 1);
    world.run_for(LONG)?;
    let old = world.leader().unwrap();
    let before = world.member_state(old).state.applied;

    assert!(world.apply(Command::PowerLoss { member: old })?);
    world.run_for(LONG)?;
    assert_eq!(world.member_state(old).process, ProcessState::Down, "{}", type_name::<S>());
    let new = world.leader().unwrap();
    world.apply(Command::Request { member: new })?;
    world.apply(Command::Start { member: old })?;
    world.run_for(LONG)?;

    let applied = [0, 1, 2].map(|member| world.member_state(member).state.applied);
    assert!(applied[0] > before && applied == [applied[0]; 3], "{}: {applied:?}", type_name::<S>());
    Ok(())
}

#[test]
fn every_engine_fails_over_on_command() -> Result<(), Violation> {
    survives_the_loss_of_its_leader::<ZabAdapter>()?;
    survives_the_loss_of_its_leader::<RaftAdapter>()?;
    survives_the_loss_of_its_leader::<PaxosAdapter>()?;
    survives_the_loss_of_its_leader::<TotemAdapter>()
}

/// No peer remembers an earlier disk of the late member, so only that member can tell that it may
/// have lost one.
fn admits_a_late_voter<S: EngineAdapter>() -> Result<(), Violation> {
    let (late, engine) = (2, type_name::<S>());
    let links = vec![(0, late), (late, 0), (1, late), (late, 1)];
    let mut world = manual_simulation::<S>(InitialMembership::with_voters(3), 1);
    world.apply(Command::Block { links: links.clone(), lasts: None })?;
    world.run_for(LONG * 2)?;
    let founder = world.leader().unwrap();

    world.apply(Command::PowerLoss { member: founder })?;
    world.apply(Command::Unblock { links })?;
    world.run_for(LONG)?;
    assert_eq!(world.leader(), None, "{engine}: the empty member has voted");

    world.apply(Command::Start { member: founder })?;
    world.run_for(LONG)?;
    world.apply(Command::PowerLoss { member: founder })?;
    world.run_for(LONG)?;
    assert!(world.leader().is_some(), "{engine}: the admitted member has no vote");
    Ok(())
}

#[test]
fn a_member_that_missed_the_founding_votes_only_after_its_admission() -> Result<(), Violation> {
    admits_a_late_voter::<RaftAdapter>()?;
    admits_a_late_voter::<PaxosAdapter>()?;
    admits_a_late_voter::<TotemAdapter>()?;
    admits_a_late_voter::<ZabAdapter>()
}

#[test]
fn a_message_keeps_its_id_from_sending_to_delivery() -> Result<(), Violation> {
    let mut world = manual_simulation::<RaftAdapter>(InitialMembership::with_voters(3), 1);
    *world.trace() = Trace::keeping_last(usize::MAX);
    world.run_for(LONG)?;
    let leader = world.leader().unwrap();
    let is_established = |(_, event): &(_, Event)| {
        let Event::Protocol { member, event: trace::Event::Ensemble(event) } = event else {
            return false;
        };
        *member == leader && matches!(event, trace::EnsembleEvent::Established { .. })
    };
    assert!(world.trace().take_events().iter().any(is_established));

    let (blocked, other) = ((leader + 1) % 3, (leader + 2) % 3);
    world.apply(Command::Block { links: vec![(leader, blocked)], lasts: None })?;
    world.apply(Command::Request { member: leader })?;
    let last_to = |to| world.in_flight().into_iter().rfind(|it| (it.from, it.to) == (leader, to));
    let (held, free) = (last_to(blocked).unwrap(), last_to(other).unwrap());
    assert!(!held.summary.is_empty() && !held.bytes.is_empty(), "{held:?}");

    world.run_for(Duration::from_millis(50))?;
    let events: Vec<Event> = world.trace().take_events().into_iter().map(|it| it.1).collect();
    let content = raft::decode(&held.bytes);
    assert_eq!(content[0].name, "AppendEntries");
    assert!(events.contains(&Event::Sent { id: held.id, from: leader, to: blocked, content }));
    assert!(events.contains(&Event::Delivered { id: free.id }));
    assert!(!events.contains(&Event::Delivered { id: held.id }));
    assert!(world.in_flight().contains(&held));

    world.apply(Command::Unblock { links: vec![(leader, blocked)] })?;
    world.run_for(Duration::from_millis(50))?;
    let delivered = Event::Delivered { id: held.id };
    assert!(world.trace().take_events().iter().any(|(_, event)| *event == delivered));
    Ok(())
}

#[test]
fn unknown_members_and_faults_are_refused() -> Result<(), Violation> {
    let mut world = manual_simulation::<RaftAdapter>(InitialMembership::with_voters(3), 1);
    assert!(!world.apply(isolate(3))?);
    assert!(!world.apply(Command::Block { links: vec![(0, 3)], lasts: None })?);
    assert!(!world.apply(Command::ClockRate { member: 0, rate: 0, lasts: None })?);
    let fault = Fault::SlowClient;
    assert!(!world.apply(Command::Inject { fault, member: 0, lasts: LONG, seed: 0 })?);
    Ok(())
}

#[test]
fn gossip_detects_an_isolated_member_and_takes_it_back() -> Result<(), Violation> {
    let mut cluster = gossip::GossipCluster::new_converged(swim::Config::lan("test"), 5, 1);
    let liveness = |cluster: &gossip::GossipCluster| {
        let view = cluster.member_state(0).state;
        view.into_iter().find(|(name, _)| &**name == "m4").map(|(_, liveness)| liveness)
    };
    assert!(cluster.apply(isolate(4))?);
    cluster.run_for(LONG / 2)?;
    assert_eq!(liveness(&cluster), Some(MemberLiveness::Dead));
    cluster.run_for(LONG * 2)?;
    assert_eq!(liveness(&cluster), Some(MemberLiveness::Alive));
    Ok(())
}

#[test]
fn an_isolated_participant_aborts_the_transaction() -> Result<(), Violation> {
    let mut simulation = commit::CommitSimulation::new(Protocol::TwoPhase, 2, 1);
    assert!(simulation.apply(isolate(2))? && simulation.apply(Command::Request { member: 0 })?);
    let sent: Vec<_> = simulation.in_flight().into_iter().map(|it| (it.to, it.summary)).collect();
    assert_eq!(sent, [(1, "prepare".to_owned())]);
    simulation.run_for(LONG / 2)?;
    assert_eq!(simulation.member_state(1).state, Some(ParticipantStage::Finished(Outcome::Abort)));
    Ok(())
}

#[test]
fn a_trace_does_not_change_a_run_and_faults_can_be_left_out() {
    fn check<C>(simulate: impl Fn(RunContext) -> sim_kit::Report<C>) {
        let seed = (0..20).find(|seed| simulate(RunContext::new(*seed)).faults.len() > 1).unwrap();
        let traced = simulate(RunContext::with_trace(seed, None, Trace::keeping_last(5)));
        assert_eq!((traced.hash, traced.lines.len()), (simulate(RunContext::new(seed)).hash, 5));
        let observed =
            simulate(RunContext::with_trace(seed, None, Trace::with_observer(|_, _| {})));
        assert_eq!(observed.hash, traced.hash);
        let one = simulate(RunContext::with_trace(seed, Some(vec![1]), Trace::default()));
        assert_eq!(one.faults, traced.faults[1..2]);
        assert_ne!(one.hash, traced.hash);
    }
    check(engines::simulate::<RaftAdapter>);
    check(gossip::simulate);
    check(protocol_sim::agents::simulate);
    check(protocol_sim::synod::simulate);
    check(|run| commit::run_seed(Protocol::Replicated, false, run));
    check(commit::run_applications);
}
