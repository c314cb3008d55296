//! The metrics of a server that have the name, the unit and the meaning of one of Consul's.

use crate::servers::EmbeddedMember;
use consul::kv::Operation;
use consul::{ApiRequest, EnsembleAction};
use member_status::MemberProgress;
use metrics::Distribution;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The timers of one server, and what it remembers between two scrapes.
#[derive(Debug, Default)]
pub(crate) struct ServerMetrics(Mutex<BTreeMap<Timer, TimerValues>>);

/// A gauge or a counter.
pub(crate) struct ServerMetric {
    /// With dots, and without the prefix `consul`.
    pub(crate) name: &'static str,
    help: &'static str,
    pub(crate) is_counter: bool,
    pub(crate) value: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Timer {
    Commit,
    FollowerContact,
    KeyWrite,
    Transaction,
    SessionWrite,
}

#[derive(Debug, Default)]
struct TimerValues {
    all: Distribution,
    /// An earlier copy of `all`. The quantiles cover the values since then.
    window_start: Distribution,
    /// The copy that replaces it next, and when it was made.
    next_start: Option<(Distribution, Instant)>,
}

impl Timer {
    /// The timer for a client's request, if it is a write.
    pub(crate) fn of_write(request: &ApiRequest<'_>, action: &EnsembleAction) -> Option<Timer> {
        match action {
            EnsembleAction::Operations(all) if !all.iter().any(Operation::is_write) => None,
            EnsembleAction::Operations(_) if request.path == "/v1/txn" => Some(Timer::Transaction),
            EnsembleAction::Operations(_) => Some(Timer::KeyWrite),
            EnsembleAction::CreateSession(_) | EnsembleAction::EndSession(_) => {
                Some(Timer::SessionWrite)
            }
            EnsembleAction::RenewSession(_) | EnsembleAction::Sessions(_) => None,
        }
    }

    fn name_and_help(self) -> (&'static str, &'static str) {
        match self {
            Timer::Commit => ("raft_commitTime", "Time that the leader takes to commit an entry"),
            Timer::FollowerContact => {
                ("raft_leader_lastContact", "Time since the leader's last contact with a follower")
            }
            Timer::KeyWrite => ("kvs_apply", "Time to write or delete keys"),
            Timer::Transaction => ("txn_apply", "Time to apply a transaction with writes"),
            Timer::SessionWrite => ("session_apply", "Time to create or destroy a session"),
        }
    }

    /// The member measures in milliseconds, and the agent in microseconds.
    fn units_per_ms(self) -> f64 {
        if self == Timer::Commit { 1.0 } else { 1000.0 }
    }
}

impl ServerMetrics {
    pub(crate) fn record(&self, timer: Timer, took: Duration) {
        let micros = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        self.lock_timers().entry(timer).or_default().all.record(micros);
    }

    /// Returns the gauges and the counters, and updates the timers that no request feeds.
    pub(crate) async fn collect(&self, member: &EmbeddedMember) -> Vec<ServerMetric> {
        let health = member.quorum_health().await;
        let replica = member.replica();
        let progress = replica.as_ref().and_then(|it| it.progress()).unwrap_or_default();
        let counted = replica.as_ref().and_then(|it| it.metrics()).unwrap_or_default();
        if progress.is_leader {
            let followers = health.iter().flat_map(|health| health.followers());
            for age in followers.filter_map(|follower| follower.last_contact) {
                self.record(Timer::FollowerContact, age);
            }
        }
        let mut all = member_metrics(&progress, &counted);
        self.lock_timers().entry(Timer::Commit).or_default().all =
            counted.distributions.quorum_ack_latency;
        all.push(gauge(
            "autopilot.healthy",
            "1 while there is a leader, and all servers are in sync with it.",
            health.as_ref().is_some_and(|health| health.is_healthy()).into(),
        ));
        all.push(gauge(
            "autopilot.failure_tolerance",
            "Voters that may fail before the quorum is lost.",
            health.map_or(0, |health| health.failure_tolerance() as u64),
        ));
        all
    }

    /// Renders these metrics and the timers in the Prometheus text format.
    pub(crate) fn render_prometheus(&self, collected: &[ServerMetric], now: Instant) -> String {
        let mut text = String::new();
        for ServerMetric { name, help, is_counter, value } in collected {
            let kind = if *is_counter { "counter" } else { "gauge" };
            let name = format!("consul_{}", name.replace('.', "_"));
            writeln!(text, "# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}")
                .expect("memory never fails");
        }
        for (timer, values) in self.lock_timers().iter_mut() {
            values.advance_window(now);
            values.write_summary(*timer, &mut text).expect("memory never fails");
        }
        text
    }

    fn lock_timers(&self) -> MutexGuard<'_, BTreeMap<Timer, TimerValues>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl TimerValues {
    fn advance_window(&mut self, now: Instant) {
        if self.next_start.as_ref().is_some_and(|(_, at)| now - *at < WINDOW_MIN) {
            return;
        }
        if let Some((start, _)) = self.next_start.replace((self.all.clone(), now)) {
            self.window_start = start;
        }
    }

    fn write_summary(&self, timer: Timer, text: &mut String) -> std::fmt::Result {
        let (name, help) = timer.name_and_help();
        let name = format!("consul_{name}");
        let to_ms = |value: u64| value as f64 / timer.units_per_ms();
        writeln!(text, "# HELP {name} {help}, in milliseconds.\n# TYPE {name} summary")?;
        let recent = self.all.since(&self.window_start);
        for quantile in [0.5, 0.9, 0.99] {
            let is_empty = recent.summary().count() == 0;
            let value = if is_empty { f64::NAN } else { to_ms(recent.quantile(quantile)) };
            writeln!(text, "{name}{{quantile=\"{quantile}\"}} {value}")?;
        }
        let total = self.all.summary();
        writeln!(text, "{name}_sum {}\n{name}_count {}", to_ms(total.sum()), total.count())
    }
}

fn member_metrics(progress: &MemberProgress, counted: &metrics::Metrics) -> Vec<ServerMetric> {
    let [logged, applied] = [progress.logged, progress.applied].map(i64::cast_unsigned);
    // The member measures this once for each term in which it leads.
    let terms_led = counted.summaries.leader_unavailable_time.summary().count();
    let counts = &counted.counters;
    vec![
        gauge("server.isLeader", "1 while this server leads.", progress.is_leader.into()),
        gauge("raft.last_index", "The zxid of the last entry in the log.", logged),
        gauge("raft.applied_index", "The zxid of the last entry that was applied.", applied),
        counter("raft.apply", "Writes that this server has proposed.", counts.proposal_count),
        counter("raft.state.candidate", "Elections that it has started.", counts.looking_count),
        counter("raft.state.leader", "Times that it has become the leader.", terms_led),
    ]
}

fn gauge(name: &'static str, help: &'static str, value: u64) -> ServerMetric {
    ServerMetric { name, help, is_counter: false, value }
}

fn counter(name: &'static str, help: &'static str, value: u64) -> ServerMetric {
    ServerMetric { name, help, is_counter: true, value }
}

/// Quantiles cover at least this time, and with regular scrapes at most about twice as much.
const WINDOW_MIN: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests {
    use super::{Duration, Instant, ServerMetrics, Timer};

    #[test]
    fn quantiles_forget_old_values_and_totals_do_not() {
        let (metrics, start) = (ServerMetrics::default(), Instant::now());
        let scrape = |seconds| metrics.render_prometheus(&[], start + Duration::from_secs(seconds));
        metrics.record(Timer::KeyWrite, Duration::from_micros(2500));
        assert!(scrape(0).contains("\nconsul_kvs_apply{quantile=\"0.99\"} 2.5\n"));
        assert!(scrape(59).contains("\nconsul_kvs_apply{quantile=\"0.99\"} 2.5\n"));
        let later = scrape(60);
        assert!(later.contains("\nconsul_kvs_apply{quantile=\"0.99\"} NaN\n"), "{later}");
        assert!(later.ends_with("\nconsul_kvs_apply_sum 2.5\nconsul_kvs_apply_count 1\n"));
    }
}
