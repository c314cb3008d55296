//! Checks session expiry: no member may expire a session too early or too late, given how long its
//! client was silent.

use crate::client::ConnectionPhase;
use crate::events::{MemberAction, StepResult, World};
use base::{ConnectionId, Time};
use sim_kit::checker::{SessionIdleTime, Violation};
use std::time::Duration;

/// When a member last had contact with a session's client, by the member's clock. Both an earliest
/// and a latest time are kept, because the member may date a handshake either at its arrival or at
/// its completion.
#[derive(Clone, Copy)]
pub(crate) struct LastSessionContact {
    pub(crate) earliest: Time,
    pub(crate) latest: Time,
    pub(crate) timeout: Duration,
}

impl World {
    /// Checks a member's decision to expire a session. The client's silence is measured at the time
    /// of the decision, not when the entry is logged. A leader whose window is full appends the
    /// entry much later, and may receive a request or complete the client's handshake in between.
    pub(crate) fn check_decided_expiry(&mut self, member: usize, session: i64) -> StepResult {
        if self.logged_history.session_open_zxid(session).is_none() {
            return self.check_expiry(member, session); // local sessions have no entry
        }
        self.check_expiry_not_early(member, session)?;
        if let Some(state) = &mut self.machines[member].host
            && !self.options.orders_requests()
        {
            state.contacts.remove(&session);
            state.checked_expiries.insert(session);
        }
        Ok(())
    }

    pub(crate) fn check_expiry(&mut self, member: usize, session: i64) -> StepResult {
        self.check_connected_expiry(session)?;
        let state = self.machines[member].host.as_mut();
        if state.is_some_and(|state| state.checked_expiries.remove(&session)) {
            return Ok(());
        }
        self.check_expiry_not_early(member, session)
    }

    fn check_expiry_not_early(&self, member: usize, session: i64) -> StepResult {
        if self.options.orders_requests() {
            return Ok(()); // another member may have made the decision
        }
        let Some(state) = &self.machines[member].host else { return Ok(()) };
        let Some(contact) = state.contacts.get(&session) else { return Ok(()) };
        let lasted = self.local_time(member).since(contact.earliest);
        let time = SessionIdleTime { lasted, timeout: contact.timeout };
        if sim_kit::checker::may_expire(time) {
            return Ok(());
        }
        Err(Violation::new("session.expiry", format!("{session:#x} expired early: {time:?}")))
    }

    /// Checks that, once all faults have ended, no session expires while its client is connected. A
    /// leader learns about the clients of other members only through heartbeats, so during faults
    /// it may expire such a session. Without faults it learns about each client within two ticks.
    fn check_connected_expiry(&self, session: i64) -> StepResult {
        let is_served = |id: u32| {
            let Some(link) = self.links.get(&id).filter(|link| link.server_up) else {
                return false;
            };
            let machine = &self.machines[link.member];
            // A slow fsync that began during the faults may still block the member.
            machine.serves() && !machine.is_kept_down && machine.stalled_at <= self.now
        };
        let on_the_way = self.options.tick * 2;
        let in_use = |client: &crate::client::SimClient| {
            let is_open = matches!(client.phase, ConnectionPhase::Open(link) if is_served(link));
            let silent = self.now.since(client.last_sent);
            // If the client's last request is recent, also count the silence before that request.
            // The report of the request may reach the leader too late to save the session.
            let was_silent = if silent < on_the_way { client.last_silence } else { Duration::ZERO };
            client.session == session
                && is_open
                && silent.max(was_silent) + on_the_way < client.timeout
        };
        let among_others = self.options.ensemble.is_some();
        if among_others && self.is_in_final_phase() && self.clients.iter().any(in_use) {
            let what = format!("{session:#x} expired, but its client is connected");
            return Err(Violation::new("session.peace", what));
        }
        Ok(())
    }

    /// Returns whether abandoned sessions remain, and checks that none lives too long. A session's
    /// timeout runs from its client's last request or from the start of the current leader,
    /// whichever is later. The check adds a margin, because members need a few more ticks to expire
    /// a session and their clocks differ.
    pub(crate) fn has_abandoned_sessions(&self) -> Result<bool, Violation> {
        let leader = self.healed_members.iter().find(|member| self.machines[**member].leads());
        let Some(machine) = leader.map(|leader| &self.machines[*leader]) else { return Ok(false) };
        // With an engine that has a journal, the simulator does not know when a leader started.
        let is_known = self.options.ensemble.is_some() && !self.options.has_journal();
        let (Some(state), true) = (&machine.host, is_known) else {
            return Ok(false);
        };
        let since = self.led_since.max(machine.stalled_at).max(self.healed_at);
        let mut some = false;
        for (session, ms) in state.shared.0.borrow().tree.sessions() {
            let session = session.0;
            let of_app = self.apps.iter().any(|process| process.session_id() == session);
            if of_app
                || self.clients.iter().any(|c| c.session == session && !c.has_abandoned_session)
            {
                continue;
            }
            let timeout = Duration::from_millis(ms.max(0) as u64);
            let heard = self.last_request_at.get(&session).copied().unwrap_or(Time::ZERO);
            let time = SessionIdleTime { lasted: self.now.since(since.max(heard)), timeout };
            let delay = timeout / 10 + self.options.tick * 2 + Duration::from_millis(500);
            if sim_kit::checker::is_expiry_overdue(time, self.options.tick, delay) {
                let what = format!("{session:#x} has not expired: {time:?}");
                return Err(Violation::new("session.overslept", what));
            }
            some = true;
        }
        Ok(some)
    }

    /// Closes idle connections of a member, and checks that no session lives too long.
    pub(crate) fn sweep_idle_connections(&mut self, member: usize) -> StepResult {
        let now = self.local_time(member);
        let Some(state) = &self.machines[member].host else { return Ok(()) };
        let idle: Vec<ConnectionId> = state
            .shared
            .0
            .borrow()
            .table
            .connections
            .iter()
            .filter(|(_, c)| c.idle_deadline(Duration::from_secs(10)) <= now)
            .map(|(id, _)| *id)
            .collect();
        for id in idle {
            self.close_connection(member, id);
        }
        self.wake_for_inbox(member);
        self.check_no_overdue_expiry(member)?;
        self.schedule_member_action(
            Duration::from_millis(200),
            member,
            MemberAction::SweepIdleConnections,
        );
        Ok(())
    }

    fn check_no_overdue_expiry(&self, member: usize) -> StepResult {
        let machine = &self.machines[member];
        let Some(state) = &machine.host else { return Ok(()) };
        let calm = self.now.since(machine.stalled_at) > Duration::from_millis(500);
        let among_others = self.options.ensemble.is_some();
        if among_others || state.disk_failed || !calm || state.is_syncing {
            return Ok(());
        }
        for (session, contact) in &state.contacts {
            let lasted = self.local_time(member).since(contact.latest);
            let time = SessionIdleTime { lasted, timeout: contact.timeout };
            let delay = Duration::from_millis(500);
            if sim_kit::checker::is_expiry_overdue(time, self.options.tick, delay) {
                let what = format!("{session:#x} has not expired: {time:?}");
                return Err(Violation::new("session.overslept", what));
            }
        }
        Ok(())
    }
}
