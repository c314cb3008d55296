//! Asks one member for its status with `qsts`, or else with ZooKeeper's own four-letter words.

use crate::{FourLetterResponse, Role, ServerEndpoint};
use base::Zxid;
use member_status::{MemberStatus, ServerMode, Word};
use std::cmp::Ordering;
use std::io;

/// A member's response to a poll.
#[derive(Clone, Debug, Default)]
pub struct MemberPollReport {
    /// The response to `qsts`, or the parts of it that ZooKeeper's words have.
    pub status: MemberStatus,
    /// Whether the status is from `qsts`.
    pub(crate) is_native: bool,
    /// The mean request latency since the server started, from `srvr`.
    pub(crate) mean_latency_ms: Option<f64>,
    /// The four-letter words that would give more data, but are missing from the server's
    /// whitelist.
    pub(crate) refused_words: Vec<Word>,
}

impl MemberPollReport {
    /// The role that the member has reported.
    #[must_use]
    pub fn role(&self) -> Role {
        match self.status.mode() {
            Some(ServerMode::Leader) => Role::Leader,
            Some(ServerMode::Follower) => Role::Follower,
            Some(ServerMode::Observer) => Role::Observer,
            Some(ServerMode::Standalone) => Role::Standalone,
            Some(ServerMode::ReadOnly) => Role::ReadOnly,
            None => Role::NotServing,
        }
    }

    pub(crate) fn zxid(&self) -> Option<Zxid> {
        i64::from_str_radix(self.status.zxid.strip_prefix("0x")?, 16).ok().map(Zxid)
    }

    /// The number of transactions up to the leader's zxid that the member has not applied.
    pub(crate) fn lag_behind(&self, head: Zxid) -> Option<u64> {
        let own = self.zxid()?;
        // A member that is serving has applied all transactions of earlier epochs. Its zxid may
        // still be from an earlier epoch, because the zxid changes only with a write.
        let has_earlier_epochs = matches!(self.role(), Role::Follower | Role::Observer);
        match own.epoch().cmp(&head.epoch()) {
            Ordering::Equal => Some(head.counter().saturating_sub(own.counter()).into()),
            Ordering::Less if has_earlier_epochs => Some(head.counter().into()),
            Ordering::Less | Ordering::Greater => None,
        }
    }

    pub(crate) fn epoch(&self) -> Option<i64> {
        let reported = self.status.elections.last().map(|election| election.epoch);
        reported.or_else(|| self.zxid().map(|zxid| i64::from(zxid.epoch())))
    }

    /// Whether the server is Quorate, and not ZooKeeper.
    #[must_use]
    pub fn is_quorate(&self) -> bool {
        self.status.version.contains("quorate")
    }
}

/// Polls one member. `before` is the response to the previous poll, or the default if there was
/// none.
///
/// # Errors
/// If the member does not respond, or not as a server does.
pub async fn poll_member(
    server: &ServerEndpoint,
    before: MemberPollReport,
) -> io::Result<MemberPollReport> {
    let mut report = MemberPollReport::default();
    // Avoid sending `qsts` to ZooKeeper, which logs a warning for an unknown word. The version in
    // `srvr` shows whether the server is Quorate. A server that is not serving does not report its
    // version. The console sends `qsts` to such a server, unless an earlier poll identified it as
    // ZooKeeper.
    let srvr = if before.is_native {
        None
    } else {
        Some(server.send_four_letter_word(Word::Srvr, &[]).await?)
    };
    match &srvr {
        Some(FourLetterResponse::Text(text)) if text.contains("\nMode: ") => {
            parse_srvr(text, &mut report)
        }
        Some(FourLetterResponse::NotServing) | None => {
            report.status.version.clone_from(&before.status.version)
        }
        Some(
            FourLetterResponse::Text(_)
            | FourLetterResponse::NotAllowed
            | FourLetterResponse::UnknownWord,
        ) => {
            let why = "no valid response to `srvr`; a port with TLS needs --client-configuration";
            return Err(io::Error::other(why));
        }
    }
    if report.is_quorate() || report.status.version.is_empty() {
        match server.send_four_letter_word(Word::Qsts, &[]).await? {
            FourLetterResponse::Text(text) => {
                let status = serde_json::from_str(&text)?;
                return Ok(MemberPollReport {
                    status,
                    is_native: true,
                    ..MemberPollReport::default()
                });
            }
            _ if srvr.is_none() => {
                return Box::pin(poll_member(server, MemberPollReport::default())).await;
            }
            FourLetterResponse::NotAllowed => report.refused_words.push(Word::Qsts),
            FourLetterResponse::NotServing | FourLetterResponse::UnknownWord => {}
        }
    }
    // Keep the id and the voters from the previous poll. They matter most when there is no quorum,
    // but the server then refuses `conf`.
    (report.status.id, report.status.membership) = (before.status.id, before.status.membership);
    if report.status.role.is_none() {
        return Ok(report);
    }
    for (word, read) in [(Word::Conf, parse_conf as fn(&str, &mut _)), (Word::Mntr, parse_mntr)] {
        match server.send_four_letter_word(word, &[]).await? {
            FourLetterResponse::Text(text) => read(&text, &mut report.status),
            FourLetterResponse::NotAllowed => report.refused_words.push(word),
            FourLetterResponse::NotServing | FourLetterResponse::UnknownWord => {}
        }
    }
    Ok(report)
}

fn parse_srvr(text: &str, report: &mut MemberPollReport) {
    let status = &mut report.status;
    for (name, value) in text.lines().filter_map(|line| line.split_once(": ")) {
        let number = value.parse().unwrap_or(0);
        match name {
            "Zookeeper version" => value.clone_into(&mut status.version),
            "Latency min/avg/max" => {
                let mean = value.split('/').nth(1).and_then(|mean| mean.parse().ok());
                report.mean_latency_ms = mean.filter(|mean: &f64| mean.is_finite());
            }
            "Received" => status.requests = number,
            "Connections" => status.connections = number,
            "Outstanding" => status.outstanding = number,
            "Zxid" => value.clone_into(&mut status.zxid),
            "Mode" => status.role = Some(value.to_owned()),
            "Node count" => status.znodes = number,
            _ => {}
        }
    }
}

fn parse_conf(text: &str, status: &mut MemberStatus) {
    let (settings, membership) = text.split_once("membership: \n").unzip();
    let value = |name: &str| {
        let mut lines = settings.unwrap_or(text).lines();
        lines.find_map(|line| line.strip_prefix(name)?.strip_prefix('='))
    };
    let size = |name| value(name).and_then(|size| size.parse::<u64>().ok());
    let log_size = if value("dataDir") == value("dataLogDir") { None } else { size("dataLogSize") };
    status.disk_used_bytes = size("dataDirSize").map(|it| it.saturating_add(log_size.unwrap_or(0)));
    status.id = value("electionPort").and(value("serverId")).and_then(|id| id.parse().ok());
    status.membership = membership.map(str::to_owned);
}

fn parse_mntr(text: &str, status: &mut MemberStatus) {
    for (name, value) in text.lines().filter_map(|line| line.split_once('\t')) {
        match name {
            "zk_ephemerals_count" => status.ephemerals = value.parse().ok(),
            "zk_watch_count" => status.watches = value.parse().ok(),
            _ => {}
        }
    }
}

/// Runs the parsers of ZooKeeper's words on arbitrary text.
pub fn fuzz_parsers(text: &str) {
    let mut report = MemberPollReport::default();
    parse_srvr(text, &mut report);
    parse_conf(text, &mut report.status);
    parse_mntr(text, &mut report.status);
    report.lag_behind(Zxid(report.epoch().unwrap_or(0)));
}

#[cfg(test)]
mod tests {
    use super::{MemberPollReport, Role, parse_conf, parse_srvr};

    #[test]
    fn zookeepers_words_are_read() {
        let mut report = MemberPollReport::default();
        parse_srvr(
            include_str!("../../../zookeeper/member-status/testdata/leader/srvr"),
            &mut report,
        );
        let conf = include_str!("../../../zookeeper/member-status/testdata/leader/conf");
        parse_conf(conf, &mut report.status);
        assert_eq!((report.role(), report.is_quorate()), (Role::Leader, false));
        assert!(report.zxid().is_some() && report.mean_latency_ms.is_some());
        assert!(report.status.id.is_some() && report.status.disk_used_bytes.is_some());
        assert!(report.status.membership.unwrap().starts_with("server.1="));
    }
}
