//! Shows servers and clients to the observer of a trace. Nothing here changes a run.
//!
//! The observer numbers the processes: first the servers, then the checked clients, then the
//! clients that run a program.

mod clients;

pub(crate) use clients::Direction;

use crate::events::{ClientLinkOwner, Event, World};
use base::{Machine, Zxid};
use node::Output;
use sim_kit::view::{EntryProgress, LOG_ENTRIES_MAX, LogEntryView, MemberView};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use trace::view::{
    LogEntryDescription, RoleCategory, RoleDescription, comma_separated, format_zxid,
};
use wire::{Txn, TxnRecord};

/// The state of a run that only the observer needs.
#[derive(Debug, Default)]
pub(crate) struct TraceViewState {
    /// A summary of each transaction, by its key in the logged history.
    texts: BTreeMap<i64, String>,
    /// Each member's most recently logged requests, if the engine orders requests. The logged
    /// history learns of these requests only when they are applied.
    requests: BTreeMap<usize, Vec<LoggedRequestView>>,
    /// Each member's log as its engine last described it. It is shown while the member is down.
    engine_logs: BTreeMap<usize, Vec<LogEntryView>>,
    /// The messages in flight on each client connection, each with the number of its bytes that
    /// have not arrived yet.
    in_flight: BTreeMap<(u32, Direction), VecDeque<(u64, usize)>>,
}

#[derive(Clone, Copy, Debug)]
struct LoggedRequestView {
    slot: u64,
    at: Zxid,
    is_durable: bool,
}

impl World {
    /// The one process that an event can change; `None` if it can change several.
    pub(crate) fn process_affected_by(&self, event: &Event) -> Option<usize> {
        let owner = if let Event::ToClient { link } | Event::ClientLost { link } = event {
            self.links.get(link).map(|link| link.owner)
        } else if let Event::App { app, .. } = event {
            Some(ClientLinkOwner::App(*app))
        } else if let Event::Client { client } = event {
            Some(ClientLinkOwner::Client(*client))
        } else {
            None
        };
        owner.map(|owner| self.client_process_index(owner)).or_else(|| self.target_member(event))
    }

    /// Shows one process, or all.
    pub(crate) fn show_processes(&mut self, only: Option<usize>) {
        if !self.run.trace.is_observed() {
            return;
        }
        let (servers, clients) = (self.machines.len(), self.clients.len() + self.apps.len());
        for process in only.map_or(0..servers + clients, |process| process..process + 1) {
            let view = match process.checked_sub(servers) {
                None => self.server_view(process),
                Some(client) => self.client_view(client),
            };
            self.run.trace.record_state(self.now, process, view);
        }
    }

    fn server_view(&mut self, member: usize) -> MemberView {
        let log = self.engine_log_view(member).unwrap_or_else(|| self.transaction_log_view(member));
        let machine = &self.machines[member];
        let role = machine.host.as_ref().map(|state| {
            let alone = || {
                RoleDescription::new(RoleCategory::Leading, "standalone", "It is the only server.")
            };
            let mut role = state.member.role_view().unwrap_or_else(alone);
            let tree = &state.shared.0.borrow().tree;
            let x = tree.find(crate::sandbox::DISPLAYED_ZNODE).and_then(|node| tree.data(node));
            role.fields.splice(
                1.min(role.fields.len())..1.min(role.fields.len()),
                x.map(|x| ("x", shorten_for_cell(x))),
            );
            let service = tree.find(crate::sandbox::DISPLAYED_SERVICE);
            role.fields.extend(service.map(|service| {
                ("instances", comma_separated(tree.children(service).collect::<BTreeSet<_>>()))
            }));
            if let Some(members) = state.member.status().map(|status| status.configuration) {
                role.fields.push(("voters", comma_separated(members.voters())));
                let weight = members.weight(machine.node.0.cast_signed());
                let has_weights = members.voters().any(|id| members.weight(id) != 1);
                role.fields.extend(has_weights.then(|| ("weight", weight.to_string())));
            }
            role.with(&[("serves clients", &machine.serves())])
        });
        let deadline = machine.host.as_ref().and_then(|state| state.member.deadline());
        MemberView {
            is_paused: machine.host.is_some() && self.now < machine.paused_until,
            log,
            timer: deadline.map(|deadline| machine.clock.simulated_time_of(deadline)),
            ..MemberView::new("server", machine.node.0, role)
        }
    }

    /// The log of Raft or Multi-Paxos, which has its own indexes, and entries without transactions.
    fn engine_log_view(&mut self, member: usize) -> Option<Vec<LogEntryView>> {
        if let Some(state) = &self.machines[member].host {
            let applied = state.last_zxid();
            let view = |entry: LogEntryDescription| {
                let progress = match (entry.is_committed, entry.is_durable) {
                    (true, _) if entry.at.0 <= applied => EntryProgress::Applied,
                    (true, _) => EntryProgress::Committed,
                    (false, true) => EntryProgress::Durable,
                    (false, false) => EntryProgress::Logged,
                };
                let term = Some((entry.term, entry.term_label));
                LogEntryView { term, ..LogEntryView::new(entry.index, entry.text, progress) }
            };
            let log = state.member.log_view(LOG_ENTRIES_MAX as u64, record_summary)?;
            self.trace_view.engine_logs.insert(member, log.into_iter().map(view).collect());
        }
        self.trace_view.engine_logs.get(&member).cloned()
    }

    fn transaction_log_view(&self, member: usize) -> Vec<LogEntryView> {
        let (machine, history) = (&self.machines[member], &self.logged_history);
        let applied = machine.host.as_ref().map_or(0, |state| state.last_zxid());
        let committed = machine.host.as_ref().and_then(|state| state.member.committed());
        let committed = committed.unwrap_or_default().0;
        let keys = std::iter::successors(Some(machine.tip), |key| Some(history.previous_key(*key)));
        let entry = |key: i64| {
            let zxid = history.zxid_of(key);
            // Show only decided entries as applied. A restarted ZAB server replays its whole log
            // into its tree, but does not serve that tree yet.
            let progress = if zxid <= applied && history.is_decided(key) {
                EntryProgress::Applied
            } else if key > machine.durable {
                EntryProgress::Logged
            } else if zxid <= committed && (machine.serves() || history.is_decided(key)) {
                EntryProgress::Committed
            } else {
                EntryProgress::Durable
            };
            let text = self.trace_view.texts.get(&key).cloned().unwrap_or_default();
            let term = (zxid >> 32 > 0).then(|| ((zxid >> 32) as u64, String::new()));
            LogEntryView { term, ..LogEntryView::new(format_zxid(zxid), text, progress) }
        };
        let mut log: Vec<_> =
            keys.take_while(|key| *key > 0).take(LOG_ENTRIES_MAX).map(entry).collect();
        log.reverse();
        let requests = self.trace_view.requests.get(&member).into_iter().flatten();
        log.extend(requests.filter(|it| it.at.0 > history.zxid_of(machine.tip)).map(|it| {
            let progress =
                if it.is_durable { EntryProgress::Durable } else { EntryProgress::Logged };
            LogEntryView::new(it.at.0, "request", progress)
        }));
        log.split_off(log.len().saturating_sub(LOG_ENTRIES_MAX))
    }

    /// Remembers the summary of a transaction that was logged for the first time.
    pub(crate) fn remember_txn_summary(&mut self, key: i64, record: &[u8]) {
        if self.run.trace.is_observed() {
            self.trace_view.texts.insert(key, record_summary(record));
        }
    }

    /// Remembers the requests that an output logs or discards.
    pub(crate) fn remember_logged_requests(&mut self, member: usize, output: &Output) {
        if !self.run.trace.is_observed() || !self.options.orders_requests() {
            return;
        }
        let applied = self.logged_history.zxid_of(self.machines[member].tip);
        let requests = self.trace_view.requests.entry(member).or_default();
        if let Output::Slot { slot, .. } = output {
            requests.retain(|it| it.slot < slot.index && it.at.0 > applied);
            let logged = |(at, _)| LoggedRequestView { slot: slot.index, at, is_durable: false };
            requests.extend(slot.entries().map(logged));
        } else if let Output::Cut { from, .. } = output {
            requests.retain(|it| it.slot < *from);
        }
    }

    pub(crate) fn trace_disk_sync(&mut self, member: usize) {
        self.run.trace.record(self.now, || sim_kit::Event::Synced { member });
        let requests = self.trace_view.requests.get_mut(&member).into_iter().flatten();
        requests.for_each(|request| request.is_durable = true);
    }

    /// Forgets the entries that a crash or a replaced disk may have lost.
    pub(crate) fn forget_lost_entries(&mut self, member: usize, keeps_durable: bool) {
        if let Some(log) = self.trace_view.engine_logs.get_mut(&member) {
            log.retain(|entry| keeps_durable && entry.progress > EntryProgress::Logged);
            log.iter_mut().for_each(|entry| entry.progress = EntryProgress::Durable);
        }
        let requests = self.trace_view.requests.get_mut(&member);
        requests.into_iter().for_each(|all| all.retain(|it| keeps_durable && it.is_durable));
    }
}

fn record_summary(record: &[u8]) -> String {
    match TxnRecord::decode(record) {
        // A member's own request, such as its settings, is logged as a write that changes nothing.
        Ok(TxnRecord { header, txn: Txn::Error(_), .. }) if header.client_id == 0 => {
            "internal".to_owned()
        }
        Ok(record) => transaction_summary(&record.txn),
        Err(_) => String::new(),
    }
}

fn transaction_summary(txn: &Txn<'_>) -> String {
    let name =
        |path: &str| shorten_for_cell(path.rsplit('/').next().unwrap_or_default().as_bytes());
    match txn {
        Txn::SetData { reconfig: true, .. } => "members".to_owned(),
        Txn::SetData { path, data, .. } => {
            format!("{}={}", name(path), shorten_for_cell(data.unwrap_or_default()))
        }
        Txn::Create(node) => format!("create {}", name(&node.path)),
        Txn::Delete { path, .. } => format!("delete {}", name(path)),
        Txn::CreateSession { .. } => "session".to_owned(),
        Txn::CloseSession { .. } => "end session".to_owned(),
        Txn::SetAcl { .. } => "set ACL".to_owned(),
        Txn::Check { .. } => "check".to_owned(),
        Txn::Error(_) => "refused".to_owned(),
        Txn::Multi(_) => "multi".to_owned(),
    }
}

/// The end of a name or a value, short enough for a cell of a table.
fn shorten_for_cell(bytes: &[u8]) -> String {
    const BYTES_MAX: usize = 10;
    let shown = &bytes[bytes.len().saturating_sub(BYTES_MAX)..];
    let text =
        shown.iter().map(|byte| if byte.is_ascii_graphic() { char::from(*byte) } else { '?' });
    (shown.len() < bytes.len()).then_some('…').into_iter().chain(text).collect()
}
