//! Members that may not stand for election: learners, removed members, members that are still to be
//! added, and members that have lost their disk.
//!
//! They follow like any other member. They also grant votes, because the candidate may know a later
//! configuration in which they are voters. The vote of a lost member counts only after the leader
//! has readmitted it (`leader::readmission`).

use crate::candidate::CampaignKind;
use crate::engine::{Raft, Role};
use crate::follower::Follower;
use base::Time;
use broadcast::Output;

impl Raft {
    /// Whether this member may stand for election: it is a voter, has not lost its disk, and is not
    /// receiving a snapshot.
    ///
    /// If a log entry removes a voter, that voter may still stand for election until the entry is
    /// committed. The voter may be the only reachable member that has the entry, and in that case
    /// the ensemble might be unable to elect any other leader (dissertation, section 4.2.2).
    pub(crate) fn may_campaign(&self) -> bool {
        let (log, me) = (&self.core.log, self.core.me());
        let (index, now) = log.configuration();
        let voted = || index > log.committed() && log.configuration_at(index - 1).is_voter(me);
        let votes = now.is_voter(me) || voted();
        votes && self.core.votes && !self.core.snapshot_fetcher.is_active()
    }

    /// Handles an election timeout: the leader was silent, or the campaign did not succeed.
    pub(crate) fn handle_election_timeout(&mut self, now: Time, out: &mut Vec<Output>) {
        match &mut self.role {
            Role::Leader(_) | Role::Halted => return,
            Role::Follower(follower) => {
                *follower = Follower::default();
                self.core.service.report_leader_lost("the leader timed out".to_owned(), out);
            }
            Role::Candidate(_) => {}
        }
        self.report_leader_search(now, out);
        if self.may_campaign() {
            let pre = self.core.config.pre_vote;
            return self.campaign(
                if pre { CampaignKind::PreVote } else { CampaignKind::Election },
                now,
                out,
            );
        }
        self.core.last_contact = None;
        self.core.service.reset(out);
        self.core.reset_election_timer(now);
    }
}
