//! Tests of single state machines. Each test acts as the machine's peers. Whole transactions are
//! tested in `protocol_sim::commit`.

use crate::{
    Config, Coordinator, DurableRecord, Input, Message, Outcome, Output, Participant,
    ParticipantStage, Protocol,
};
use base::{Lsn, Machine, NodeId, Time};
use std::time::Duration;

const NOW: Time = Time::from_millis(1_000);
const LATER: Time = Time::from_millis(100_000);

fn config(me: u64, protocol: Protocol) -> Config {
    Config {
        me: NodeId(me),
        coordinator: NodeId(0),
        participants: vec![NodeId(1), NodeId(2)],
        protocol,
        patience: Duration::from_millis(100),
    }
}

fn give<M: Machine<Input = Input, Output = Output>>(machine: &mut M, input: Input) -> Vec<Output> {
    let mut out = Vec::new();
    let now = if input == Input::TimerExpired { LATER } else { NOW };
    machine.handle(now, input, &mut out);
    out
}

fn message_from(from: u64, message: Message) -> Input {
    Input::Received { from: NodeId(from), message }
}

fn send(to: u64, message: Message, after: u64) -> Output {
    Output::Send { to: NodeId(to), message, after: Lsn(after) }
}

#[test]
fn commit_is_not_announced_before_it_is_durable() {
    let mut coordinator = Coordinator::new(config(0, Protocol::TwoPhase));
    let asked = give(&mut coordinator, Input::Begin);
    assert_eq!(asked, [send(1, Message::Prepare, 0), send(2, Message::Prepare, 0)]);
    assert_eq!(give(&mut coordinator, message_from(1, Message::Vote(true))), []);
    let decided = give(&mut coordinator, message_from(2, Message::Vote(true)));
    let decision = Message::Decision(Outcome::Commit);
    let expected = [
        Output::Persist { lsn: Lsn(1), record: DurableRecord::Committed },
        Output::Answer { outcome: Outcome::Commit, after: Lsn(1) },
        send(1, decision, 1),
        send(2, decision, 1),
    ];
    assert_eq!(decided, expected);
    assert_eq!(give(&mut coordinator, message_from(2, Message::Inquiry)), [send(2, decision, 1)]);
}

#[test]
fn commit_is_retransmitted_until_all_acknowledge() {
    let mut coordinator =
        Coordinator::recover(config(0, Protocol::TwoPhase), Some(DurableRecord::Committed));
    let decision = Message::Decision(Outcome::Commit);
    let told = give(&mut coordinator, Input::TimerExpired);
    assert_eq!(told, [send(1, decision, 0), send(2, decision, 0)]);
    assert_eq!(give(&mut coordinator, message_from(1, Message::Done)), []);
    assert_eq!(give(&mut coordinator, Input::TimerExpired), [send(2, decision, 0)]);
    let ended = give(&mut coordinator, message_from(2, Message::Done));
    assert_eq!(ended, [Output::Persist { lsn: Lsn(1), record: DurableRecord::Ended }]);
    assert_eq!(coordinator.deadline(), None);
}

#[test]
fn missing_record_means_abort() {
    let mut coordinator = Coordinator::recover(config(0, Protocol::TwoPhase), None);
    let answer = give(&mut coordinator, message_from(1, Message::Inquiry));
    assert_eq!(answer, [send(1, Message::Decision(Outcome::Abort), 0)]);
}

#[test]
fn duplicate_and_late_votes_are_ignored() {
    let mut coordinator = Coordinator::new(config(0, Protocol::TwoPhase));
    give(&mut coordinator, Input::Begin);
    for _ in 0..2 {
        assert_eq!(give(&mut coordinator, message_from(1, Message::Vote(true))), []);
    }
    let decided = give(&mut coordinator, Input::TimerExpired);
    assert_eq!(decided[0], Output::Answer { outcome: Outcome::Abort, after: Lsn::ZERO });
    assert_eq!(give(&mut coordinator, message_from(2, Message::Vote(true))), []);
    assert_eq!(coordinator.outcome(), Some(Outcome::Abort));
}

#[test]
fn no_vote_aborts_immediately() {
    let mut coordinator = Coordinator::new(config(0, Protocol::TwoPhase));
    give(&mut coordinator, Input::Begin);
    let decided = give(&mut coordinator, message_from(2, Message::Vote(false)));
    let abort = Message::Decision(Outcome::Abort);
    let answer = Output::Answer { outcome: Outcome::Abort, after: Lsn::ZERO };
    assert_eq!(decided, [answer, send(1, abort, 0), send(2, abort, 0)]);
    assert_eq!(coordinator.deadline(), None, "an abort needs no receipts");
}

#[test]
fn outcome_chosen_by_the_ensemble_overrides_the_proposal() {
    let mut coordinator = Coordinator::new(config(0, Protocol::Replicated));
    give(&mut coordinator, Input::Begin);
    give(&mut coordinator, message_from(1, Message::Vote(true)));
    let proposed = give(&mut coordinator, message_from(2, Message::Vote(true)));
    assert_eq!(proposed, [Output::Propose(Outcome::Commit)]);
    assert_eq!(
        give(&mut coordinator, message_from(1, Message::Inquiry)),
        [],
        "the outcome is not chosen yet"
    );
    let told = give(&mut coordinator, Input::Chosen(Outcome::Abort));
    assert_eq!(told[0], Output::Answer { outcome: Outcome::Abort, after: Lsn::ZERO });
}

#[test]
fn yes_vote_waits_for_the_disk_and_is_binding() {
    let mut participant = Participant::new(config(1, Protocol::TwoPhase), NOW);
    let voted = give(&mut participant, message_from(0, Message::Prepare));
    let record = DurableRecord::Participant(ParticipantStage::Prepared);
    let expected = [Output::Persist { lsn: Lsn(1), record }, send(0, Message::Vote(true), 1)];
    assert_eq!(voted, expected);
    assert_eq!(give(&mut participant, Input::GiveUp), [], "it must not choose any more");
    let asks = give(&mut participant, Input::TimerExpired);
    assert_eq!(asks, [send(0, Message::Inquiry, 0), send(2, Message::Inquiry, 0)]);
    assert_eq!(participant.stage(), ParticipantStage::Prepared);
}

#[test]
fn inquiry_aborts_a_participant_that_has_not_voted() {
    let mut participant = Participant::new(config(2, Protocol::TwoPhase), NOW);
    let told = give(&mut participant, message_from(1, Message::Inquiry));
    assert!(told.contains(&Output::Finish(Outcome::Abort)), "{told:?}");
    let aborted = ParticipantStage::Finished(Outcome::Abort);
    assert!(told.contains(&send(1, Message::Tells(aborted), 1)), "{told:?}");
    let late = give(&mut participant, message_from(0, Message::Prepare));
    assert_eq!(late, [send(0, Message::Vote(false), 1)], "s29");
}

#[test]
fn in_doubt_participant_learns_the_outcome_from_a_peer() {
    for outcome in [Outcome::Commit, Outcome::Abort] {
        let prepared = Some(DurableRecord::Participant(ParticipantStage::Prepared));
        let mut participant = Participant::recover(config(1, Protocol::TwoPhase), prepared);
        give(&mut participant, Input::TimerExpired);
        assert_eq!(
            give(&mut participant, message_from(2, Message::Tells(ParticipantStage::Prepared))),
            []
        );
        let told = give(
            &mut participant,
            message_from(2, Message::Tells(ParticipantStage::Finished(outcome))),
        );
        assert!(told.contains(&Output::Finish(outcome)), "{told:?}");
    }
}

#[test]
fn participant_that_lost_its_work_votes_no() {
    let mut participant = Participant::recover(config(1, Protocol::Replicated), None);
    let voted = give(&mut participant, message_from(0, Message::Prepare));
    assert_eq!(voted, [send(0, Message::Vote(false), 0)]);
}

mod managers {
    use super::{LATER, NOW};
    use crate::manager::{
        AbortReason, ClientResult, ManagerCommand, ManagerInput, TransactionManager,
    };
    use crate::{Outcome, manager::BranchIndex};
    use base::Machine;

    fn give(manager: &mut TransactionManager, input: ManagerInput) -> Vec<ManagerCommand> {
        let mut out = Vec::new();
        let now = if input == ManagerInput::TimerExpired { LATER } else { NOW };
        manager.handle(now, input, &mut out);
        out
    }

    /// A manager whose client has requested the commit, with one branch per element; `true` means
    /// that the branch has written.
    fn asked(branches: &[bool]) -> (TransactionManager, Vec<ManagerCommand>) {
        let mut manager = TransactionManager::new(LATER);
        branches.iter().for_each(|_| _ = manager.add());
        let mut commands = give(&mut manager, ManagerInput::Commit);
        for (branch, has_written) in branches.iter().enumerate() {
            commands = give(&mut manager, ManagerInput::Wrote(branch, *has_written));
        }
        (manager, commands)
    }

    const COMMITTED: ManagerCommand = ManagerCommand::Answer(ClientResult::Committed);

    fn finish(branch: BranchIndex) -> ManagerCommand {
        ManagerCommand::Finish(branch, Outcome::Commit)
    }

    #[test]
    fn read_only_transaction_is_neither_prepared_nor_recorded() {
        let (mut manager, commands) = asked(&[false, false]);
        assert_eq!(commands, [ManagerCommand::CommitAlone(0), ManagerCommand::CommitAlone(1)]);
        assert_eq!(give(&mut manager, ManagerInput::Finished(1)), []);
        assert_eq!(give(&mut manager, ManagerInput::Finished(0)), [COMMITTED]);
        assert!(manager.is_over());
    }

    #[test]
    fn single_writer_commits_in_one_phase_after_the_readers_end() {
        let (mut manager, commands) = asked(&[false, true]);
        assert_eq!(commands, [ManagerCommand::CommitAlone(0)]);
        assert_eq!(give(&mut manager, ManagerInput::Finished(0)), [ManagerCommand::CommitAlone(1)]);
        let mut lost = manager.clone();
        assert_eq!(give(&mut manager, ManagerInput::Finished(1)), [COMMITTED]);
        assert_eq!(
            give(&mut lost, ManagerInput::Unclear(1)),
            [ManagerCommand::Answer(ClientResult::Unknown)]
        );
        assert!(manager.is_over() && lost.is_over());
    }

    #[test]
    fn two_writers_commit_after_the_record_is_stored() {
        let (mut manager, commands) = asked(&[true, true]);
        assert_eq!(commands, [ManagerCommand::Prepare(0), ManagerCommand::Prepare(1)]);
        assert_eq!(give(&mut manager, ManagerInput::Prepared(0)), []);
        assert_eq!(give(&mut manager, ManagerInput::Prepared(1)), [ManagerCommand::Record]);
        assert_eq!(give(&mut manager, ManagerInput::Recorded), [finish(0), finish(1)]);
        assert_eq!(give(&mut manager, ManagerInput::Finished(0)), []);
        assert_eq!(
            give(&mut manager, ManagerInput::Finished(1)),
            [COMMITTED, ManagerCommand::Forget]
        );
        assert!(manager.is_over());
    }

    #[test]
    fn read_only_branch_skips_the_second_phase() {
        let (mut manager, commands) = asked(&[false, true, true]);
        assert_eq!(
            commands,
            [
                ManagerCommand::CommitAlone(0),
                ManagerCommand::Prepare(1),
                ManagerCommand::Prepare(2)
            ]
        );
        for input in [ManagerInput::Finished(0), ManagerInput::Prepared(1)] {
            assert_eq!(give(&mut manager, input), []);
        }
        assert_eq!(give(&mut manager, ManagerInput::Prepared(2)), [ManagerCommand::Record]);
        assert_eq!(give(&mut manager, ManagerInput::Recorded), [finish(1), finish(2)]);
    }

    #[test]
    fn a_response_after_the_deadline_aborts_before_the_timer_fires() {
        let mut asking = TransactionManager::new(LATER);
        asking.add();
        give(&mut asking, ManagerInput::Commit);
        let (clearing, _) = asked(&[true, false]);
        let (mut voting, _) = asked(&[true, true]);
        give(&mut voting, ManagerInput::Prepared(0));
        for (mut manager, response, open) in [
            (asking, ManagerInput::Wrote(0, true), 0..1),
            (clearing, ManagerInput::Finished(1), 0..1),
            (voting, ManagerInput::Prepared(1), 0..2),
        ] {
            let mut commands = Vec::new();
            manager.handle(LATER, response, &mut commands);
            let rollbacks =
                open.clone().map(|branch| ManagerCommand::Finish(branch, Outcome::Abort));
            assert_eq!(commands, Vec::from_iter(rollbacks));
            let rest = open.flat_map(|branch| give(&mut manager, ManagerInput::Finished(branch)));
            assert_eq!(
                Vec::from_iter(rest),
                [ManagerCommand::Answer(ClientResult::Aborted(AbortReason::Late))]
            );
        }
    }

    #[test]
    fn deadline_after_the_vote_aborts_only_without_a_record() {
        let (mut manager, _) = asked(&[true, true]);
        give(&mut manager, ManagerInput::Prepared(0));
        assert_eq!(give(&mut manager, ManagerInput::Prepared(1)), [ManagerCommand::Record]);
        let mut refused = manager.clone();
        // The ensemble may be storing the record at this moment.
        assert_eq!(
            give(&mut manager, ManagerInput::TimerExpired),
            [ManagerCommand::Answer(ClientResult::Unknown)]
        );
        assert_eq!(give(&mut manager, ManagerInput::Recorded), [finish(0), finish(1)]);
        assert_eq!(give(&mut refused, ManagerInput::NotRecorded), []);
        let rolled_back = [0, 1].map(|branch| ManagerCommand::Finish(branch, Outcome::Abort));
        assert_eq!(give(&mut refused, ManagerInput::TimerExpired), rolled_back);
    }

    #[test]
    fn client_does_not_wait_for_an_unreachable_database() {
        let (mut manager, _) = asked(&[true, true]);
        for input in [
            ManagerInput::Prepared(0),
            ManagerInput::Prepared(1),
            ManagerInput::Recorded,
            ManagerInput::Finished(0),
        ] {
            give(&mut manager, input);
        }
        let committing = ManagerCommand::Answer(ClientResult::Committing);
        assert_eq!(give(&mut manager, ManagerInput::Unclear(1)), [committing]);
        assert_eq!(give(&mut manager, ManagerInput::TimerExpired), [finish(1)]);
        assert_eq!(give(&mut manager, ManagerInput::Finished(1)), [ManagerCommand::Forget]);
    }

    #[test]
    fn client_waits_for_a_slow_database_even_if_another_is_down() {
        let (mut manager, _) = asked(&[true, true]);
        for input in [ManagerInput::Prepared(0), ManagerInput::Prepared(1), ManagerInput::Recorded]
        {
            give(&mut manager, input);
        }
        assert_eq!(give(&mut manager, ManagerInput::TimerExpired), []);
        assert_eq!(give(&mut manager, ManagerInput::Unclear(1)), []);
        let committing = ManagerCommand::Answer(ClientResult::Committing);
        assert_eq!(give(&mut manager, ManagerInput::Finished(0)), [committing]);
    }

    #[test]
    fn a_record_that_others_may_have_deleted_leaves_the_outcome_unknown() {
        let (mut manager, _) = asked(&[true, true]);
        give(&mut manager, ManagerInput::Prepared(0));
        give(&mut manager, ManagerInput::Prepared(1));
        let mut sure = manager.clone();
        give(&mut manager, ManagerInput::RecordUnclear);
        for manager in [&mut manager, &mut sure] {
            assert_eq!(give(manager, ManagerInput::Fenced), [ManagerCommand::LookUp]);
            let rolled_back = [0, 1].map(|branch| ManagerCommand::Finish(branch, Outcome::Abort));
            assert_eq!(give(manager, ManagerInput::Absent), rolled_back);
            give(manager, ManagerInput::Finished(0));
        }
        let unknown = [ManagerCommand::Answer(ClientResult::Unknown)];
        assert_eq!(give(&mut manager, ManagerInput::Finished(1)), unknown);
        let aborted = [ManagerCommand::Answer(ClientResult::Aborted(AbortReason::Fenced))];
        assert_eq!(give(&mut sure, ManagerInput::Finished(1)), aborted);
    }
}

mod sweeps {
    use crate::Outcome;
    use crate::sweep::{
        EnsembleSnapshot, GlobalTransactionId, PreparedByDatabase, SweepAction, TxOutcomeRecord,
        plan_sweep,
    };
    use std::collections::{BTreeMap, BTreeSet};

    const ME: u64 = 8;
    const OTHER: u64 = 7;
    const DEAD: u64 = 6;

    fn first_of(epoch: u64) -> GlobalTransactionId {
        GlobalTransactionId { epoch, number: 1 }
    }

    /// Plans a sweep over two databases, the bank and the shop, and returns its steps. For each
    /// epoch in `prepared`, the epoch's first transaction is prepared at the bank. If `recorded`
    /// names an epoch, that epoch's first transaction has a commit record with branches at both
    /// databases. `has_shop` says whether the shop responded.
    fn sweeps(
        prepared: &[u64],
        recorded: Option<u64>,
        has_shop: bool,
    ) -> Vec<SweepAction<&'static str>> {
        let branches = vec![(0, "bank"), (1, "shop")];
        let record =
            |epoch| (first_of(epoch), TxOutcomeRecord { outcome: Outcome::Commit, branches });
        let snapshot = EnsembleSnapshot {
            living: BTreeSet::from([OTHER, ME]),
            next_epoch: ME + 1,
            records: recorded.map(record).into_iter().collect(),
        };
        let bank = prepared.iter().map(|epoch| (first_of(*epoch), 0)).collect();
        let mut listed: PreparedByDatabase<&str> = BTreeMap::from([("bank", bank)]);
        if has_shop {
            listed.insert("shop", BTreeSet::new());
        }
        plan_sweep(&snapshot, &listed, &BTreeSet::from([ME]), |id| id == first_of(ME))
    }

    #[test]
    fn wiped_ensemble_leaves_branches_to_the_operator() {
        let unborn = first_of(ME + 1);
        assert_eq!(sweeps(&[ME + 1], None, true), [SweepAction::Ask("bank", unborn, 0)]);
    }

    #[test]
    fn only_branches_of_a_dead_process_are_rolled_back() {
        let expected = [SweepAction::Finish("bank", first_of(DEAD), 0, Outcome::Abort)];
        assert_eq!(sweeps(&[DEAD, OTHER, ME], None, true), expected);
    }

    #[test]
    fn record_is_kept_until_no_database_lists_its_branch() {
        let commit = SweepAction::Finish("bank", first_of(DEAD), 0, Outcome::Commit);
        assert_eq!(sweeps(&[DEAD], Some(DEAD), true), [commit]);
        assert_eq!(sweeps(&[], Some(DEAD), false), []);
        assert_eq!(sweeps(&[], Some(DEAD), true), [SweepAction::Forget(first_of(DEAD))]);
    }
}
